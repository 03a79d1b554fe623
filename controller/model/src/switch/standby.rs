//! Whether a route is ready for a failover, and whether it is meant for one. Pure.
//!
//! ```text
//!   the leader's last results ──┬──> evaluate ──> the row of the route ──> status, console, metric, dry run
//!   the failures of a dry run ──┘
//! ```
//!
//! The verdict stops no failover. Traffic, and what every failover does to applications, do not count. Neither does
//! the silence of the source: the verdict then stays what it was at the last response.

use std::collections::BTreeSet;

use common::protection::Protection;
use proto::v1::{Readiness, Route};

use crate::condition::{Code, Condition, ConditionState, Effect};

/// A copy or a group that is further behind does not keep up. The alerts for lag have the same limit.
const BEHIND_SECONDS_MAX: f64 = 300.0;

pub type Finding = (Code, ConditionState);

/// What the table and the clusters show about the use of a route's target.
#[derive(Clone, Copy, Default)]
pub struct TargetUse {
    /// Whether another route writes one of its topics.
    pub is_shared: bool,
    /// Whether groups that the source does not have read the copies.
    pub has_own_readers: bool,
}

/// The verdict by the figures of a route, and by what its checks have found. `no_standby` stays empty.
pub fn evaluate(route: &Route, findings: impl IntoIterator<Item = Finding>) -> Readiness {
    let has_source = route.failover_loss().is_some_and(|loss| !loss.is_lower_bound());
    let counts = |&(code, state): &Finding| match code {
        // A lost source causes these, too.
        Code::InspectionFailed | Code::GroupSyncFailed => has_source && state == ConditionState::Failed,
        _ => harms_applications(code),
    };
    let findings = findings.into_iter().filter(counts).chain(findings_in_figures(route, has_source));
    let mut failed = BTreeSet::new();
    let mut unknown = BTreeSet::new();
    for (code, state) in findings {
        match state {
            ConditionState::Failed if code != Code::SchemasPending => _ = failed.insert(code),
            ConditionState::Failed | ConditionState::Unknown => _ = unknown.insert(code),
            ConditionState::Ok => {}
        }
    }
    let names = |codes: BTreeSet<Code>| codes.iter().map(ToString::to_string).collect();
    Readiness { unknown: names(&unknown - &failed), failed: names(failed), no_standby: String::new() }
}

/// What the checks of a dry run add to the leader's last results. Where a check has no response, those results stand.
pub fn failures<'a>(conditions: impl IntoIterator<Item = &'a Condition>) -> Vec<Finding> {
    let failed = conditions.into_iter().filter(|condition| condition.state == ConditionState::Failed);
    failed.map(|condition| (condition.code, condition.state)).collect()
}

/// Why applications are not expected to move to the target. An option that only a standby needs outweighs what the
/// clusters suggest.
pub fn why_no_standby(route: &Route, target: TargetUse) -> Option<&'static str> {
    let options = route.spec().options;
    let keeps_groups = !route.groups.is_empty();
    let names_groups = keeps_groups && !route.chosen.iter().any(|name| name == Protection::Groups.name());
    if route.drill().is_some() {
        Some("it belongs to a drill")
    } else if options.fence {
        None
    } else if !route.rename.is_empty() {
        Some("it renames topics")
    } else if !options.record_filter().is_empty() {
        Some("it filters records")
    } else if target.is_shared {
        Some("other routes write the same topics")
    } else if names_groups || options.keeps_offsets() {
        None
    } else if !keeps_groups {
        Some("it keeps no groups")
    } else if target.has_own_readers && route.way_back_of.is_empty() {
        Some("other groups read the copies, and it has no --groups")
    } else {
        None
    }
}

/// Whether a lasting finding means that applications could not start at the target, or would get wrong records there.
fn harms_applications(code: Code) -> bool {
    let rule = code.rule();
    match code {
        // The rules below would leave these out.
        Code::AclsMissing
        | Code::UsersMissing
        | Code::WritesDenied
        | Code::ChangelogsExcluded
        | Code::NotConsistent
        | Code::SchemasPending
        | Code::GroupsDiverged
        | Code::TargetReplaced => true,
        // What stops a switch without a risk to records, as a wider audience does, is no concern in a disaster.
        _ if rule.is_acceptable && rule.risk.is_none() => false,
        _ => rule.if_failed == Effect::Stop && (rule.severity.is_some() || rule.is_noted),
    }
}

fn findings_in_figures(route: &Route, has_source: bool) -> Vec<Finding> {
    if route.copies_nothing() {
        return vec![(Code::NoTopics, ConditionState::Failed)];
    }
    let mut findings = Vec::new();
    let at_last_response = route.source_seen_ms.zip(route.recovery_point_ms);
    let rpo_seconds = match has_source {
        true => route.rpo_seconds,
        false => at_last_response.map(|(seen_ms, point_ms)| (seen_ms - point_ms) as f64 / 1e3),
    };
    match rpo_seconds {
        None => findings.push((Code::RecordsBehind, ConditionState::Unknown)),
        Some(seconds) if seconds > BEHIND_SECONDS_MAX => findings.push((Code::RecordsBehind, ConditionState::Failed)),
        Some(_) => {}
    }
    if has_source && route.stalled_partitions > 0 {
        findings.push((Code::CopyingWaits, ConditionState::Failed));
    }
    match (route.groups_not_current, route.group_age_seconds) {
        (None, _) if !route.groups.is_empty() => findings.push((Code::GroupsBehind, ConditionState::Unknown)),
        // One of them has never been current.
        (Some(1..), None) => findings.push((Code::GroupsBehind, ConditionState::Failed)),
        (_, Some(seconds)) if has_source && seconds > BEHIND_SECONDS_MAX => {
            findings.push((Code::GroupsBehind, ConditionState::Failed));
        }
        _ => {}
    }
    findings
}
