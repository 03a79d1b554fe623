//! What a switch would leave behind, as one list of checks.

use std::collections::{BTreeMap, BTreeSet};

use common::failover::qualifier;
use common::plural::{counted, counted_with, grouped, listed};
use common::states::{GroupState, OffsetsState};
use proto::v1::{self, CheckOutcome, GroupOffset, RouteCheck};

use super::observation::{Group, Observation};
use crate::state::{Risk, SwitchPlan};

/// All checks. `clusters` is the response to `CheckRoute`.
pub fn readiness(observed: &Observation, clusters: &[RouteCheck], plan: &SwitchPlan) -> Vec<Check> {
    let mut checks =
        [split(observed), records(observed, plan), offsets(observed, plan), groups(observed), vec![writers(observed)]]
            .concat();
    checks.extend(filter(observed));
    if observed.translates_since_update {
        let detail = "copies from before --schemas translate have the ids of the source, so consumers can misread them";
        checks.push(Check::new("schema-ids", Verdict::Warning, detail));
    }
    // What the clusters say about a subject is more recent than a good result from the lists.
    checks.retain(|check| check.result != Verdict::Ok || clusters.iter().all(|found| found.subject != check.check));
    checks.extend(clusters.iter().cloned().map(of_cluster));
    with_plan(checks, plan)
}

/// Why these checks alone refuse a switch.
pub fn refusal_by(found: Vec<RouteCheck>, plan: &SwitchPlan) -> Option<String> {
    refusal(&with_plan(found.into_iter().map(of_cluster).collect(), plan))
}

/// Applies `--accept` and `--now`.
fn with_plan(mut checks: Vec<Check>, plan: &SwitchPlan) -> Vec<Check> {
    for check in &mut checks {
        let subject = Subject::parse(&check.check);
        let is_accepted = check.risk.is_some_and(|risk| plan.accepted.contains(&risk));
        if check.is_obstacle() && (is_accepted || plan.now && subject != Some(Subject::Target)) {
            check.result = Verdict::Accepted;
        } else if plan.now && subject == Some(Subject::Readers) {
            // Routes that read a lost source get nothing.
            check.result = Verdict::Warning;
        }
    }
    checks
}

common::named_enums! {
    /// The most severe first.
    Verdict {
        /// The switch is refused, unless the risk is accepted.
        Stop = "stop",
        /// The switch waits until this has passed.
        Wait = "wait",
        /// One of the two above, with a flag against it.
        Accepted = "accepted",
        Warning = "warning",
        Ok = "ok",
    }

    /// The subjects of `RouteCheck` that have rules of their own.
    Subject {
        Source = "source",
        Target = "target",
        Stranded = "stranded",
        Readers = "readers",
    }
}

/// A line of the list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Check {
    pub check: String,
    pub result: Verdict,
    pub detail: String,
    /// The topics, groups, permissions or users that it is about.
    pub names: Vec<String>,
    risk: Option<Risk>,
}

impl From<Check> for v1::SwitchCheck {
    fn from(Check { check, result, detail, names, risk }: Check) -> Self {
        let risk = risk.map(|risk| risk.to_string()).unwrap_or_default();
        Self { check, result: result.to_string(), detail, names, risk }
    }
}

impl From<v1::SwitchCheck> for Check {
    fn from(v1::SwitchCheck { check, result, detail, names, risk }: v1::SwitchCheck) -> Self {
        Self {
            check,
            result: Verdict::parse(&result).unwrap_or(Verdict::Stop),
            detail,
            names,
            risk: Risk::parse(&risk),
        }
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

    fn is_obstacle(&self) -> bool {
        matches!(self.result, Verdict::Stop | Verdict::Wait)
    }

    pub fn text(&self) -> String {
        if self.names.is_empty() { self.detail.clone() } else { format!("{}: {}", listed(&self.names), self.detail) }
    }
}

/// Why the switch is refused. `None` if nothing stands in its way.
pub fn refusal(checks: &[Check]) -> Option<String> {
    /// The list above the message has all.
    const NAMED_MAX: usize = 3;
    let obstacles: Vec<&Check> = checks.iter().filter(|check| check.is_obstacle()).collect();
    let mut texts: Vec<String> = obstacles.iter().take(NAMED_MAX).map(|check| check.text()).collect();
    let risks: BTreeSet<&str> = obstacles.iter().filter_map(|check| check.risk).map(Risk::name).collect();
    if !risks.is_empty() {
        let names = Vec::from_iter(risks);
        texts.push(format!("to switch although records can be lost or skipped, add --accept {}", names.join(",")));
    }
    (!texts.is_empty()).then(|| texts.join("; "))
}

fn filter(observed: &Observation) -> Option<Check> {
    let cause = match (observed.filter.is_empty(), observed.had_filter) {
        (true, false) => return None,
        (true, true) => "an earlier filter".to_owned(),
        (false, false) => observed.filter.to_string(),
        (false, true) => format!("{} or an earlier filter", observed.filter),
    };
    let detail = format!(
        "the target lacks the records that {cause} has dropped, and groups continue after them; a new reverse route \
         has no filter"
    );
    Some(Check::new("filter", Verdict::Warning, detail))
}

fn records(observed: &Observation, plan: &SwitchPlan) -> Vec<Check> {
    let topics = &observed.topics;
    let mut checks = Vec::new();
    if !topics.behind.is_empty() || observed.lag.records() > 0 {
        let detail = match observed.lag.records() {
            0 => "it is not known whether all records are at the target".to_owned(),
            missing => {
                let bound = qualifier(observed.estimates_loss);
                format!("{bound} {} not at the target", counted_with(grouped(missing), "record", ["is", "are"]))
            }
        };
        checks.push(Check::new("records", Verdict::Wait, detail).about(&topics.behind));
    }
    if observed.may_lack_topics {
        let detail = "unknown: the topics of the source could not be read; see `replisome status`";
        checks.push(Check::new("records", Verdict::Wait, detail));
    }
    // Without its source, each topic waits.
    if !topics.waiting.is_empty() && !plan.now {
        let detail = "waiting or paused; see `replisome topic list`";
        checks.push(Check::new("records", Verdict::Wait, detail).about(&topics.waiting));
    }
    if !topics.damaged.is_empty() {
        let detail = "the target has lost records, which are not copied again; see `replisome status`";
        checks.push(Check::stop("records", Risk::LostRecords, detail).about(&topics.damaged));
    }
    if checks.is_empty() {
        checks.push(Check::new("records", Verdict::Ok, "all records are at the target"));
    }
    checks
}

fn split(observed: &Observation) -> Vec<Check> {
    let check = |group: &Group| {
        let detail = format!("also reads topics that stay: {}; add them to --topic", listed(&group.staying));
        Check::stop("groups", Risk::SplitGroups, detail).about([&group.name])
    };
    observed.groups().filter(|group| !group.staying.is_empty()).map(check).collect()
}

/// A partition that is prepared counts as not copied.
fn offsets(observed: &Observation, plan: &SwitchPlan) -> Vec<Check> {
    let findings = [
        (OffsetsState::Differ, "some offsets are not identical"),
        (OffsetsState::Unknown, "unknown: no worker has reported the offsets"),
    ];
    let check = |(state, finding): (OffsetsState, &str)| {
        let detail = format!("{finding}; use `replisome offset translate` for offsets outside Kafka");
        Some(Check::stop("offsets", Risk::OffsetsDiffer, detail).about(observed.topics.offsets.get(&state)?))
    };
    let mut checks: Vec<Check> = findings.into_iter().filter_map(check).collect();
    // Even without a known lag, an application can have read records after the last response of the source.
    if plan.now && !observed.topics.offsets.is_empty() {
        let detail = "an offset outside Kafka can be beyond the last copy, and would skip new records; use `replisome \
                      offset translate` before producers start";
        checks.push(Check::new("offsets", Verdict::Warning, detail));
    }
    if checks.is_empty() && observed.topics.offsets.contains_key(&OffsetsState::Identical) {
        checks.push(Check::new("offsets", Verdict::Ok, "the copied records have identical offsets"));
    }
    checks
}

/// One line for the groups with the same finding, the most severe ones first.
fn groups(observed: &Observation) -> Vec<Check> {
    let Some(groups) = &observed.groups else {
        let detail = "the route has no --groups, so consumers do not continue at the target where they stopped";
        return vec![Check::new("groups", Verdict::Warning, detail)];
    };
    let mut found: BTreeMap<(Verdict, String), Check> = BTreeMap::new();
    for group in &groups.all {
        for check in findings(group) {
            found.entry((check.result, check.detail.clone())).or_insert(check).names.push(group.name.clone());
        }
    }
    let unread = groups.unread.iter().map(|why| Check::new("groups", Verdict::Wait, format!("unknown: {why}")));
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
    if group.is_unsupported {
        let detail = format!("the offsets cannot move, so unread records can be skipped: {}", group.trouble);
        return vec![Check::stop("groups", Risk::UnreadRecords, detail)];
    }
    let mut checks = Vec::new();
    let is_in_use = group.state == GroupState::InUse;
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
    } else if ahead > 0 || group.has_own_state(GroupState::Ahead) {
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
    if group.state == GroupState::Failing {
        checks.push(Check::new("groups", Verdict::Wait, format!("failing: {}", group.trouble)));
    } else if group.is_behind() {
        checks.push(Check::new("groups", Verdict::Wait, "behind: the offsets are not at the target yet"));
    }
    if !is_in_use && let Some(offset) = group.offsets.iter().find(|offset| !offset.repeats.is_empty()) {
        checks.push(Check::new("groups", Verdict::Warning, format!("can read records again: {}", offset.repeats)));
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
    if observed.topics.shared.is_empty() {
        return Check::new("writers", Verdict::Ok, "no other producer was seen at the target");
    }
    let detail = "other producers have written to the target; the reverse route may not copy those records";
    Check::new("writers", Verdict::Warning, detail).about(&observed.topics.shared)
}

fn of_cluster(found: RouteCheck) -> Check {
    let outcome = found.outcome();
    let RouteCheck { subject, summary, findings, remedy, risk, .. } = found;
    let summary = if outcome == CheckOutcome::Unknown { format!("unknown: {summary}") } else { summary };
    let detail = if remedy.is_empty() { summary } else { format!("{summary}; {remedy}") };
    let check = match (outcome, Subject::parse(&subject)) {
        (CheckOutcome::Passed, _) => Check::new(&subject, Verdict::Ok, detail),
        (_, Some(Subject::Source | Subject::Target)) => Check::stop(&subject, Risk::OtherCluster, detail),
        (CheckOutcome::Failed, Some(Subject::Stranded)) => Check::stop(&subject, Risk::StrandedRecords, detail),
        (_, Some(Subject::Stranded)) => {
            Check { result: Verdict::Wait, ..Check::stop(&subject, Risk::StrandedRecords, detail) }
        }
        _ if risk.is_empty() => Check::new(&subject, Verdict::Warning, detail),
        (CheckOutcome::Failed, _) => Check { risk: Risk::parse(&risk), ..Check::new(&subject, Verdict::Stop, detail) },
        (CheckOutcome::Unknown, _) => Check { risk: Risk::parse(&risk), ..Check::new(&subject, Verdict::Wait, detail) },
    };
    check.about(&findings)
}
