//! What a switch would leave behind, as one list of checks.

use std::collections::BTreeMap;

use common::failover::{UNCOUNTED, qualifier};
use common::plural::{counted, counted_with, grouped, listed};
use common::states::{GroupState, OffsetsState};
use proto::v1::{CheckOutcome, GroupOffset, RouteCheck};

use super::check::Check;
use super::observation::{Group, Observation};
use crate::condition::{Code, Condition, Effect};
use crate::state::SwitchPlan;

/// All checks. `clusters` is the response to `CheckRoute`.
pub fn readiness(observed: &Observation, clusters: &[RouteCheck], plan: &SwitchPlan) -> Vec<Check> {
    let lacks_source = clusters.iter().any(|found| {
        Code::parse(&found.code) == Some(Code::SourceReplaced) && found.outcome() == CheckOutcome::Unknown
    });
    // Unread copies that the target has deleted are counted by their offsets, with markers and other routes' records.
    let is_shared = clusters.iter().any(|found| Code::parse(&found.code) == Some(Code::SharedTarget));
    let unread_bound = if is_shared || !observed.topics.offsets.is_empty() { "at most " } else { "" };
    let mut conditions = split(observed);
    conditions.extend(records(observed, plan));
    conditions.extend(offsets(observed, plan));
    conditions.extend(groups(observed, lacks_source, unread_bound));
    conditions.push(writers(observed));
    conditions.extend(filter(observed));
    conditions.extend(streams(observed, plan));
    let are_ids_checked = clusters.iter().any(|found| {
        Code::parse(&found.code) == Some(Code::WrongSchemaIds) && found.outcome() != CheckOutcome::Unknown
    });
    if observed.translates_since_update && !are_ids_checked {
        let detail = "copies from before --schemas translate or --translate-keys on have the ids of the source, so \
                      consumers can misread them; the leader checks only samples, and `replisome verify` reads all";
        conditions.push(Condition::failed(Code::SchemaIds, detail, ""));
    }
    // What the clusters say about a subject is more recent than a good result from the lists.
    let is_outdated = |listed: &RouteCheck| {
        listed.outcome() == CheckOutcome::Passed && clusters.iter().any(|found| found.subject == listed.subject)
    };
    let of_lists = conditions.iter().filter_map(Condition::check).filter(|listed| !is_outdated(listed));
    of_lists.chain(clusters.iter().cloned()).map(|found| Check::judge(found, plan)).collect()
}

/// A planned switch waits until records and group offsets have all arrived.
fn streams(observed: &Observation, plan: &SwitchPlan) -> Option<Condition> {
    let changelogs = &observed.topics.changelogs;
    if !plan.now || changelogs.is_empty() {
        return None;
    }
    let detail = "the state of Kafka Streams can be wrong, even with exactly-once: changelogs and group offsets are \
                  copied separately, so records can count twice or not at all";
    let remedy = "to rebuild it from the input, start the application with a new application.id; see \
                  docs/disaster-recovery.md";
    Some(Condition::failed(Code::StreamsState, detail, remedy).about(changelogs))
}

fn filter(observed: &Observation) -> Option<Condition> {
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
    Some(Condition::failed(Code::RecordsFiltered, detail, ""))
}

fn records(observed: &Observation, plan: &SwitchPlan) -> Vec<Condition> {
    let topics = &observed.topics;
    let mut conditions = Vec::new();
    if !topics.behind.is_empty() || observed.lag.records() > 0 {
        let detail = match observed.lag.records() {
            0 => "it is not known whether all records are at the target".to_owned(),
            missing => {
                let bound = qualifier(missing);
                let known =
                    format!("{bound} {} not at the target", counted_with(grouped(missing), "record", ["is", "are"]));
                if plan.now || observed.lag.current().is_none() { format!("{known}, {UNCOUNTED}") } else { known }
            }
        };
        let is_copying = observed.lag.current().is_some() && !observed.has_stalls && !observed.is_preparing;
        let code = if is_copying { Code::RecordsInFlight } else { Code::RecordsBehind };
        conditions.push(Condition::failed(code, detail, "").about(&topics.behind));
    }
    if observed.may_lack_topics {
        let unread = Condition::unknown(Code::InspectionFailed, "the topics of the source could not be read");
        conditions.push(unread.with_remedy("see `replisome status`"));
    }
    // Without its source, each topic waits.
    if !topics.waiting.is_empty() && !plan.now {
        let waiting = Condition::failed(Code::CopyingWaits, "waiting or paused", "see `replisome topic list`");
        conditions.push(waiting.about(&topics.waiting));
    }
    if !topics.damaged.is_empty() {
        let detail = "the target has lost records, which are not copied again";
        conditions.push(Condition::failed(Code::CopiesLost, detail, "see `replisome status`").about(&topics.damaged));
    }
    if conditions.is_empty() {
        conditions.push(Condition::ok(Code::RecordsBehind, "all records are at the target"));
    }
    conditions
}

fn split(observed: &Observation) -> Vec<Condition> {
    let check = |group: &Group| {
        let detail = format!("also reads topics that stay: {}", listed(&group.staying));
        Condition::failed(Code::SplitGroups, detail, "add them to --topic").about([&group.name])
    };
    observed.groups().filter(|group| !group.staying.is_empty()).map(check).collect()
}

/// A partition that is prepared counts as not copied.
fn offsets(observed: &Observation, plan: &SwitchPlan) -> Vec<Condition> {
    let topics = &observed.topics.offsets;
    let remedy = "use `replisome offset translate` for offsets outside Kafka";
    let mut conditions = Vec::new();
    if let Some(topics) = topics.get(&OffsetsState::Differ) {
        conditions.push(Condition::failed(Code::OffsetsDiffer, "some offsets are not identical", remedy).about(topics));
    }
    if let Some(topics) = topics.get(&OffsetsState::Unknown) {
        let unreported = Condition::unknown(Code::OffsetsDiffer, "no worker has reported the offsets");
        conditions.push(unreported.with_remedy(remedy).about(topics));
    }
    // Even without a known lag, an application can have read records after the last response of the source.
    if plan.now && !topics.is_empty() {
        conditions.push(Condition::failed(
            Code::OffsetsBeyondCopies,
            "an offset outside Kafka can be beyond the last copy, and would skip new records",
            "use `replisome offset translate` before producers start",
        ));
    }
    if conditions.is_empty() && topics.contains_key(&OffsetsState::Identical) {
        conditions.push(Condition::ok(Code::OffsetsDiffer, "the copied records have identical offsets"));
    }
    conditions
}

/// One line for the groups with the same finding, the most severe ones first.
fn groups(observed: &Observation, lacks_source: bool, unread_bound: &str) -> Vec<Condition> {
    let Some(groups) = &observed.groups else {
        let detail = "the route has no --groups, so consumers do not continue at the target where they stopped";
        return vec![Condition::failed(Code::GroupsLeftBehind, detail, "")];
    };
    // The check of the source has the details of its outage.
    let outage = lacks_source.then_some("no response from the source");
    let mut found: BTreeMap<(Effect, String), Condition> = BTreeMap::new();
    for group in &groups.all {
        for condition in findings(group, outage, unread_bound) {
            let key = (condition.code.rule().effect(condition.state), condition.detail.clone());
            found.entry(key).or_insert(condition).scope.names.push(group.name.clone());
        }
    }
    // The last sync can have succeeded just before the outage, and groups can have committed since.
    let unread = outage.or(groups.unread.as_deref()).map(|why| Condition::unknown(Code::GroupSyncFailed, why));
    let mut conditions: Vec<Condition> = unread.into_iter().chain(found.into_values()).collect();
    if conditions.is_empty() {
        let detail = "no group matches --groups and reads a topic of the route";
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, ""));
    }
    conditions
}

fn findings(group: &Group, outage: Option<&str>, unread_bound: &str) -> Vec<Condition> {
    if group.is_unsupported {
        let detail = format!("the offsets cannot move, so unread records can be skipped: {}", group.trouble);
        return vec![Condition::failed(Code::UnreadRecords, detail, "")];
    }
    let mut conditions = Vec::new();
    let is_in_use = group.state == GroupState::InUse;
    let lead = |offset: &GroupOffset| {
        u64::try_from(offset.stored_offset? - offset.target_offset?).ok().filter(|lead| *lead > 0)
    };
    let ahead: u64 = group.offsets.iter().filter_map(lead).sum();
    if is_in_use {
        conditions.push(Condition::failed(
            Code::GroupsInUse,
            "in use at the target, so the offsets there are left alone",
            "",
        ));
    } else if ahead > 0 || group.has_own_state(GroupState::Ahead) {
        let detail = format!("ahead at the target, and can skip {}", counted(grouped(ahead), "record"));
        conditions.push(Condition::failed(Code::GroupsAhead, detail, ""));
    }
    // A group that has moved has read further than the source knows.
    let unmoved = group.offsets.iter().filter(|offset| !is_in_use || lead(offset).is_none());
    let missing: u64 = unmoved.map(|offset| offset.missing_records).sum();
    if missing > 0 {
        let unread = counted_with(grouped(missing), "unread record", ["is", "are"]);
        let detail = format!("{unread_bound}{unread} not at the target");
        conditions.push(Condition::failed(Code::UnreadRecords, detail, ""));
    }
    if group.state == GroupState::Failing {
        conditions.push(Condition::failed(
            Code::GroupSyncFailed,
            format!("failing: {}", outage.unwrap_or(&group.trouble)),
            "",
        ));
    } else if group.is_behind() {
        conditions.push(Condition::failed(Code::GroupsBehind, "behind: the offsets are not at the target yet", ""));
    }
    let can_repeat = |offset: &&GroupOffset| {
        !offset.repeats.is_empty() && (!is_in_use || offset.stored_offset < offset.target_offset)
    };
    if let Some(offset) = group.offsets.iter().find(can_repeat) {
        conditions.push(Condition::failed(
            Code::GroupsRepeat,
            format!("can read records again: {}", offset.repeats),
            "",
        ));
    }
    if !group.left_out.is_empty() {
        let detail = format!("offsets in topics that the route does not copy stay behind: {}", listed(&group.left_out));
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, ""));
    }
    if conditions.is_empty() {
        conditions.push(Condition::ok(Code::GroupsBehind, "synced"));
    }
    conditions
}

fn writers(observed: &Observation) -> Condition {
    if observed.topics.shared.is_empty() {
        return Condition::ok(Code::OtherProducer, "no other producer was seen at the target");
    }
    let detail = "other producers have written to the target; the reverse route may not copy those records";
    Condition::failed(Code::OtherProducer, detail, "").about(&observed.topics.shared)
}
