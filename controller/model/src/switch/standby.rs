//! Whether a route is ready for a failover. Pure.
//!
//! ```text
//!   the leader's last results ──┬──> evaluate ──> the row of the route ──> status, console, metric, dry run
//!   the failures of a dry run ──┘
//! ```
//!
//! What makes a route not ready also stops its planned switch, but no failover. Traffic, and what every failover does to
//! applications, do not count. Neither does the silence of the source: the verdict then stays what it was at the last response.

use std::collections::BTreeSet;

use proto::v1::{Readiness, Route};

use crate::condition::{Code, Condition, ConditionState, Effect};

/// A copy or a group that is further behind does not keep up. The alerts for lag have the same limit.
const BEHIND_SECONDS_MAX: f64 = 300.0;

pub type Finding = (Code, ConditionState);

/// The verdict by the figures of a route, and by what its checks have found. `no_standby` stays empty.
pub fn evaluate(route: &Route, has_waiting_topic: bool, findings: impl IntoIterator<Item = Finding>) -> Readiness {
    let has_source = route.failover_loss().is_some_and(|loss| !loss.is_lower_bound());
    let counts = |&(code, state): &Finding| match code {
        // A lost source causes these, too.
        Code::InspectionFailed | Code::GroupSyncFailed => has_source && state == ConditionState::Failed,
        // A dry run can notice that before the leader does.
        Code::SourceReplaced => state == ConditionState::Failed,
        _ => harms_applications(code),
    };
    let waits = has_waiting_topic.then_some((Code::CopyingWaits, ConditionState::Failed));
    let findings = findings.into_iter().filter(counts).chain(findings_in_figures(route, has_source)).chain(waits);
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

/// Whether a lasting finding means that applications could not start at the target, or would get wrong records there.
fn harms_applications(code: Code) -> bool {
    let rule = code.rule();
    match code {
        // A planned switch waits until the target is consistent and has the schemas. For groups, it has codes of its own.
        Code::NotConsistent | Code::SchemasPending | Code::GroupsDiverged => true,
        // The rules below would leave these out.
        Code::WritesDenied | Code::TargetReplaced => true,
        _ if rule.is_for_standbys => rule.if_failed == Effect::Stop,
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
        None if route.lag_seconds > Some(BEHIND_SECONDS_MAX) => {
            findings.push((Code::RecordsBehind, ConditionState::Failed))
        }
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
        (Some(0), None) => findings.push((Code::GroupsBehind, ConditionState::Unknown)),
        (_, Some(seconds)) if has_source && seconds > BEHIND_SECONDS_MAX => {
            findings.push((Code::GroupsBehind, ConditionState::Failed));
        }
        _ => {}
    }
    findings
}
