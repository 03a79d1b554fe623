//! What a switch would leave behind, as one list. Pure.

use std::collections::BTreeMap;

use clap::ValueEnum;
use common::plural::{counted, counted_with};
use proto::v1::{CheckOutcome, Group, GroupOffset, RouteCheck};
use serde::Serialize;

use super::readiness::{Observation, is_behind, listed};
use crate::output::grouped;
use crate::output::print::Row;

/// What can lose or skip records, and does not pass with time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
pub enum Risk {
    /// A group has greater offsets at the target than it should have
    GroupsAhead,
    /// The target lacks records that a group has not read
    UnreadRecords,
    /// The target has lost records that the engine `records` does not copy again
    LostRecords,
    /// A cluster does not have the topics that the route knew, or does not tell
    OtherCluster,
    /// A group reads topics that move and topics that stay
    SplitGroups,
    /// The route has --offsets identical, but some offsets are not
    OffsetsDiffer,
}

/// What the operator has accepted.
pub struct Accepted<'a> {
    pub risks: &'a [Risk],
    /// The source is lost, so nothing can be repaired. Only the target must be the right one.
    pub now: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The switch is refused, unless the risk is accepted.
    Stop,
    /// The switch waits until this has passed.
    Wait,
    /// One of the two above, with a flag against it.
    Accepted,
    Warning,
    Ok,
}

/// A line of the list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Check {
    pub check: String,
    pub result: Verdict,
    pub detail: String,
    /// The topics, groups, permissions or users that it is about.
    pub names: Vec<String>,
    #[serde(skip)]
    risk: Option<Risk>,
}

impl Row for Check {
    const COLUMNS: &'static [&'static str] = &["CHECK", "RESULT", "DETAIL~"];

    fn cells(&self) -> Vec<String> {
        vec![self.check.clone(), format!("{:?}", self.result).to_lowercase(), self.text()]
    }
}

impl Check {
    fn new(check: &str, result: Verdict, detail: impl Into<String>) -> Self {
        Self { check: check.to_owned(), result, detail: detail.into(), names: Vec::new(), risk: None }
    }

    fn stop(check: &str, risk: Risk, detail: impl Into<String>) -> Self {
        Self { risk: Some(risk), ..Self::new(check, Verdict::Stop, detail) }
    }

    fn about<'a>(self, names: impl IntoIterator<Item = &'a String>) -> Self {
        Self { names: names.into_iter().cloned().collect(), ..self }
    }

    pub fn text(&self) -> String {
        if self.names.is_empty() { self.detail.clone() } else { format!("{}: {}", listed(&self.names), self.detail) }
    }
}

/// All checks. `clusters` is empty if the leader is of a release that cannot check them.
pub fn list(observed: &Observation, clusters: Vec<RouteCheck>, accepted: &Accepted<'_>) -> Vec<Check> {
    let mut checks =
        [split(observed), records(observed), offsets(observed), groups(observed), vec![writers(observed)]].concat();
    if clusters.is_empty() {
        let detail = "unknown: clusters, permissions and users are checked after all controllers are upgraded";
        checks.push(Check::new("clusters", Verdict::Warning, detail));
    }
    checks.extend(clusters.into_iter().map(of_cluster));
    for check in checks.iter_mut().filter(|check| check.result < Verdict::Accepted) {
        if accepted.now && check.check != "target" || check.risk.is_some_and(|risk| accepted.risks.contains(&risk)) {
            check.result = Verdict::Accepted;
        }
    }
    checks
}

/// Why the switch is refused. `None` if nothing stands in its way.
pub fn refusal(checks: &[Check]) -> Option<String> {
    /// The list above the message has all.
    const NAMED_MAX: usize = 3;
    let obstacles: Vec<&Check> = checks.iter().filter(|check| check.result < Verdict::Accepted).collect();
    let mut texts: Vec<String> = obstacles.iter().take(NAMED_MAX).map(|check| check.text()).collect();
    let mut risks: Vec<_> = obstacles.iter().filter_map(|check| check.risk?.to_possible_value()).collect();
    risks.sort_by(|one, other| one.get_name().cmp(other.get_name()));
    risks.dedup();
    if !risks.is_empty() {
        let names: Vec<&str> = risks.iter().map(|risk| risk.get_name()).collect();
        texts.push(format!("to switch although records can be lost or skipped, add --accept {}", names.join(",")));
    }
    (!texts.is_empty()).then(|| texts.join("; "))
}

fn records(observed: &Observation) -> Vec<Check> {
    let (backlog, mut checks) = (&observed.backlog, Vec::new());
    if !backlog.behind.is_empty() {
        let detail = match backlog.missing {
            0 => "it is not known whether all records are at the target".to_owned(),
            missing => {
                format!("at least {} not at the target", counted_with(grouped(missing), "record", ["is", "are"]))
            }
        };
        checks.push(Check::new("records", Verdict::Wait, detail).about(&backlog.behind));
    }
    if observed.may_lack_topics {
        let detail = "unknown: the topics of the source could not be read; see `replisome status`";
        checks.push(Check::new("records", Verdict::Wait, detail));
    }
    if !backlog.waiting.is_empty() {
        let detail = "waiting or paused; see `replisome topic list`";
        checks.push(Check::new("records", Verdict::Wait, detail).about(&backlog.waiting));
    }
    if !observed.damaged.is_empty() {
        let detail = "the target has lost records, which are not copied again; see `replisome status`";
        checks.push(Check::stop("records", Risk::LostRecords, detail).about(&observed.damaged));
    }
    if checks.is_empty() {
        checks.push(Check::new("records", Verdict::Ok, "all records are at the target"));
    }
    checks
}

fn split(observed: &Observation) -> Vec<Check> {
    let check = |(group, staying)| {
        let detail = format!("also reads topics that stay: {}; add them to --topic", listed(staying));
        Check::stop("groups", Risk::SplitGroups, detail).about([group])
    };
    observed.split.iter().map(check).collect()
}

/// A partition that is prepared counts as not copied.
fn offsets(observed: &Observation) -> Vec<Check> {
    let findings =
        [("differ", "some offsets are not identical"), ("unknown", "unknown: no worker has reported the offsets")];
    let check = |(state, finding): (&str, &str)| {
        let detail = format!("{finding}; use `replisome offset translate` for offsets outside Kafka");
        Some(Check::stop("offsets", Risk::OffsetsDiffer, detail).about(observed.offsets.get(state)?))
    };
    let mut checks: Vec<Check> = findings.into_iter().filter_map(check).collect();
    if checks.is_empty() && observed.offsets.contains_key("identical") {
        checks.push(Check::new("offsets", Verdict::Ok, "the copied records have identical offsets"));
    }
    checks
}

/// One line for the groups with the same finding, the most severe ones first.
fn groups(observed: &Observation) -> Vec<Check> {
    if !observed.keeps_groups {
        let detail = "the route has no --groups, so consumers do not continue at the target where they stopped";
        return vec![Check::new("groups", Verdict::Warning, detail)];
    }
    let mut found: BTreeMap<(Verdict, String), Check> = BTreeMap::new();
    for group in &observed.groups {
        for check in findings(group) {
            found.entry((check.result, check.detail.clone())).or_insert(check).names.push(group.name.clone());
        }
    }
    let unread = observed.unread.iter().map(|why| Check::new("groups", Verdict::Wait, format!("unknown: {why}")));
    let checks: Vec<Check> = unread.chain(found.into_values()).collect();
    if checks.is_empty() {
        return vec![Check::new(
            "groups",
            Verdict::Warning,
            "no group matches --groups and reads a topic of the route",
        )];
    }
    checks
}

fn findings(group: &Group) -> Vec<Check> {
    let (mut checks, is_in_use) = (Vec::new(), group.state == "in-use");
    let lead = |offset: &GroupOffset| {
        u64::try_from(offset.stored_offset? - offset.target_offset?).ok().filter(|lead| *lead > 0)
    };
    let ahead: u64 = group.offsets.iter().filter_map(lead).sum();
    if is_in_use {
        checks.push(Check::new(
            "groups",
            Verdict::Warning,
            "in use at the target, so the offsets there are left alone",
        ));
    } else if ahead > 0 || group.state == "ahead" {
        let detail = format!("ahead at the target, and can skip {}", counted(grouped(ahead), "record"));
        checks.push(Check::stop("groups", Risk::GroupsAhead, detail));
    }
    // A group that has moved has read further than the source knows.
    let unmoved = group.offsets.iter().filter(|offset| !is_in_use || lead(offset).is_none());
    let missing: u64 = unmoved.map(|offset| offset.missing_records).sum();
    if missing > 0 {
        let detail = format!("{} not at the target", counted_with(grouped(missing), "unread record", ["is", "are"]));
        checks.push(Check::stop("groups", Risk::UnreadRecords, detail));
    }
    if group.state == "failing" {
        checks.push(Check::new("groups", Verdict::Wait, format!("failing: {}", group.trouble)));
    } else if is_behind(group) {
        checks.push(Check::new("groups", Verdict::Wait, "behind: the offsets are not at the target yet"));
    }
    if !group.left_out.is_empty() {
        let detail = format!("offsets in topics that the route does not copy stay behind: {}", listed(&group.left_out));
        checks.push(Check::new("groups", Verdict::Warning, detail));
    }
    if checks.is_empty() {
        checks.push(Check::new("groups", Verdict::Ok, "synced"));
    }
    checks
}

fn writers(observed: &Observation) -> Check {
    if observed.shared.is_empty() {
        return Check::new("writers", Verdict::Ok, "no other producer was seen at the target");
    }
    let detail = "other producers have written to the target; the way back does not copy those records";
    Check::new("writers", Verdict::Warning, detail).about(&observed.shared)
}

fn of_cluster(found: RouteCheck) -> Check {
    let outcome = found.outcome();
    let RouteCheck { subject, summary, findings, remedy, .. } = found;
    let summary = if outcome == CheckOutcome::Unknown { format!("unknown: {summary}") } else { summary };
    let detail = if remedy.is_empty() { summary } else { format!("{summary}; {remedy}") };
    let check = match (outcome, subject.as_str()) {
        (CheckOutcome::Passed, _) => Check::new(&subject, Verdict::Ok, detail),
        (_, "source" | "target") => Check::stop(&subject, Risk::OtherCluster, detail),
        _ => Check::new(&subject, Verdict::Warning, detail),
    };
    check.about(&findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group that belongs at offset 50.
    fn group(name: &str, state: &str, stored: i64, missing_records: u64) -> Group {
        let offset =
            GroupOffset { target_offset: Some(50), stored_offset: Some(stored), missing_records, ..Default::default() };
        Group { name: name.to_owned(), state: state.to_owned(), offsets: vec![offset], ..Group::default() }
    }

    fn cluster(subject: &str, outcome: CheckOutcome) -> RouteCheck {
        RouteCheck {
            subject: subject.to_owned(),
            outcome: outcome.into(),
            summary: "…".to_owned(),
            ..Default::default()
        }
    }

    fn lines(checks: &[Check], check: &str) -> Vec<String> {
        checks.iter().filter(|found| found.check == check).map(|found| found.cells()[1..].join(" ")).collect()
    }

    #[test]
    fn each_group_is_named_with_what_it_would_lose() {
        let groups = vec![
            group("a", "synced", 50, 0),
            group("b", "ahead", 90, 0),
            group("c", "incomplete", 50, 1),
            group("d", "copying", 50, 0),
            group("e", "in-use", 90, 5),
            group("f", "synced", 50, 0),
            group("g", "in-use", 50, 1),
        ];
        let observed = Observation { keeps_groups: true, groups, ..Observation::default() };
        let checks = list(&observed, Vec::new(), &Accepted { risks: &[], now: false });
        let expected = [
            "stop c, g: 1 unread record is not at the target",
            "stop b: ahead at the target, and can skip 40 records",
            "wait d: behind: the offsets are not at the target yet",
            "warning e, g: in use at the target, so the offsets there are left alone",
            "ok a, f: synced",
        ];
        assert_eq!(lines(&checks, "groups"), expected);
        assert!(refusal(&checks).unwrap().ends_with("add --accept groups-ahead,unread-records"));
        let checks =
            list(&observed, Vec::new(), &Accepted { risks: &[Risk::GroupsAhead, Risk::UnreadRecords], now: false });
        assert_eq!(refusal(&checks).unwrap(), "d: behind: the offsets are not at the target yet");
        assert_eq!(refusal(&list(&observed, Vec::new(), &Accepted { risks: &[], now: true })), None);
    }

    #[test]
    fn groups_that_were_not_read_are_not_taken_for_none() {
        let observed =
            Observation { keeps_groups: true, unread: Some("no answer".to_owned()), ..Observation::default() };
        let checks = list(&observed, Vec::new(), &Accepted { risks: &[], now: false });
        assert_eq!(lines(&checks, "groups"), ["wait unknown: no answer"]);
    }

    #[test]
    fn topics_that_were_not_read_are_not_taken_for_copied() {
        let observed = Observation { may_lack_topics: true, ..Observation::default() };
        let checks = list(&observed, Vec::new(), &Accepted { risks: &[], now: false });
        assert!(matches!(&lines(&checks, "records")[..], [line] if line.starts_with("wait unknown")), "{checks:?}");
    }

    #[test]
    fn only_the_source_may_be_another_cluster_in_an_emergency() {
        use CheckOutcome::{Failed, Passed, Unknown};
        for (subject, outcome, usually, now) in [
            ("source", Passed, Verdict::Ok, Verdict::Ok),
            ("source", Unknown, Verdict::Stop, Verdict::Accepted),
            ("target", Unknown, Verdict::Stop, Verdict::Stop),
            ("target", Failed, Verdict::Stop, Verdict::Stop),
            ("users", Failed, Verdict::Warning, Verdict::Warning),
            ("users", Unknown, Verdict::Warning, Verdict::Warning),
        ] {
            let result = |risks, now| {
                list(&Observation::default(), vec![cluster(subject, outcome)], &Accepted { risks, now })
                    .pop()
                    .unwrap()
                    .result
            };
            assert_eq!((result(&[], false), result(&[], true)), (usually, now), "{subject} {outcome:?}");
            assert!(result(&[Risk::OtherCluster], false) >= Verdict::Accepted);
        }
    }
}
