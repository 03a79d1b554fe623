//! Builds the result of one check of a route.

use std::fmt::Display;

use proto::v1::{CheckOutcome, RouteCheck};

/// How many findings one check returns.
const FINDINGS_MAX: usize = 1_000;

pub fn passed(subject: &str, summary: impl Display) -> RouteCheck {
    RouteCheck { outcome: CheckOutcome::Passed.into(), ..unknown(subject, summary) }
}

pub fn unknown(subject: &str, summary: impl Display) -> RouteCheck {
    RouteCheck { subject: subject.to_owned(), summary: summary.to_string(), ..RouteCheck::default() }
}

pub fn failed(
    subject: &str,
    summary: String,
    findings: impl IntoIterator<Item = impl Display>,
    remedy: impl Display,
) -> RouteCheck {
    RouteCheck {
        outcome: CheckOutcome::Failed.into(),
        findings: findings.into_iter().take(FINDINGS_MAX).map(|finding| finding.to_string()).collect(),
        remedy: remedy.to_string(),
        ..unknown(subject, summary)
    }
}
