//! What a switch would leave behind, as one list of checks.

use std::collections::BTreeSet;

use common::failover::{UNCOUNTED, qualifier, rolling_lag};
use common::plural::{counted_with, grouped};
use common::states::OffsetsState;

use super::check::{Check, checks_of};
use super::group_conditions;
use super::observation::Observation;
use crate::condition::{Code, Condition, ConditionState};
use crate::table::SwitchPlan;

/// All checks, with what the `clusters` have shown.
pub(super) fn readiness(observed: &Observation, clusters: &[Condition], plan: &SwitchPlan) -> Vec<Check> {
    let matters = |condition: &&Condition| plan.is_failover() || condition.code != Code::NotConsistent;
    let of_clusters = checks_of(clusters.iter().filter(matters), plan);
    let conditions = if plan.starts_rolling() {
        rolling_start_conditions(observed)
    } else {
        switch_conditions(observed, clusters, plan)
    };
    let mut checks = checks_of(&conditions, plan);
    // What the clusters say about a subject is more recent than a good result from the workers or the tasks.
    checks.retain(|check| {
        check.condition.state != ConditionState::Ok || of_clusters.iter().all(|found| found.name() != check.name())
    });
    let preexisting = observed.preexisting_records().map(|text| Condition::ok(Code::PreexistingRecords, text));
    [checks, checks_of(&preexisting, plan), of_clusters].concat()
}

/// No group moves at the start, and the applications keep running.
fn rolling_start_conditions(observed: &Observation) -> Vec<Condition> {
    let topics = &observed.topics;
    let findings = [
        (topics.paused.clone(), Code::RollingRefused, "paused", "resume copying, or choose other topics with --topic"),
        (
            &topics.waiting - &topics.paused,
            Code::CopyingWaits,
            "not all partitions are being copied",
            "see `replisome status`",
        ),
        (&topics.behind - &topics.waiting, Code::RecordsBehind, "the lag is high or unknown", "let the route catch up"),
    ];
    let found = findings.into_iter().filter(|(names, ..)| !names.is_empty());
    let mut conditions =
        Vec::from_iter(found.map(|(names, code, detail, remedy)| Condition::failed(code, detail, remedy).about(names)));
    conditions.extend(unread_topics(observed));
    conditions.extend(lost_copies(observed));
    if conditions.is_empty() {
        conditions.push(Condition::ok(Code::RecordsBehind, "all partitions are being copied, with a low lag"));
    }
    if observed.may_leave_groups {
        let detail = "the route keeps no groups, so consumers cannot take their offsets along";
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, ""));
    }
    conditions.push(writers(observed));
    conditions.extend(filter(observed));
    conditions
}

fn switch_conditions(observed: &Observation, clusters: &[Condition], plan: &SwitchPlan) -> Vec<Condition> {
    let states =
        |code| clusters.iter().filter(move |found| found.code == code && found.is_check()).map(|found| found.state);
    let lacks_source = states(Code::SourceReplaced).any(|state| state == ConditionState::Unknown);
    // Unread copies that the target has deleted are counted by their offsets, with markers and other routes' records.
    let is_shared = states(Code::SharedTarget).next().is_some();
    let unread_bound = if is_shared || !observed.topics.offsets.is_empty() { "at most " } else { "" };
    let mut conditions = group_conditions::split(observed);
    conditions.extend(records(observed, plan));
    if plan.is_failover() && lacks_source {
        // The check of the source says that, and the line about the records has the last known lag.
        conditions.retain(|condition| condition.code != Code::InspectionFailed);
    }
    conditions.extend(offsets(observed, plan));
    conditions.extend(group_conditions::all(observed, plan, lacks_source, unread_bound));
    // Nobody sees other producers at a target that does not respond.
    let lacks_target = states(Code::TargetReplaced).any(|state| state == ConditionState::Unknown);
    conditions.extend(Some(writers(observed)).filter(|found| !lacks_target || found.state != ConditionState::Ok));
    conditions.extend(filter(observed));
    if plan.is_failover() && !states(Code::NotConsistent).any(|state| state == ConditionState::Ok) {
        conditions.extend(streams(observed));
        conditions.extend(transactions(observed));
    }
    let are_ids_checked = states(Code::WrongSchemaIds).any(|state| state != ConditionState::Unknown);
    if observed.translates_since_update && !are_ids_checked {
        let detail = "copies from before --schemas translate or --translate-keys on have the ids of the source, so \
                      consumers can misread them";
        conditions.push(Condition::failed(Code::SchemaIds, detail, "check all copies with `replisome verify`"));
    }
    conditions
}

/// A planned switch waits until records and group offsets have all arrived.
fn streams(observed: &Observation) -> Option<Condition> {
    let changelogs = &observed.topics.changelogs;
    if changelogs.is_empty() {
        return None;
    }
    let detail = "the state of Kafka Streams can be wrong, even with exactly-once: records can count twice or not at \
                  all";
    let remedy = "to rebuild it from the input, start the application with a new application.id; see docs/recipes.md#kafka-streams";
    Some(Condition::failed(Code::StreamsState, detail, remedy).about(changelogs))
}

/// Kafka does not tell which groups commit in transactions, so those are named that read transactional topics.
fn transactions(observed: &Observation) -> Vec<Condition> {
    let code = Code::TransactionsTorn;
    let topics = &observed.topics;
    let mut conditions = Vec::new();
    if !topics.transactional.is_empty() {
        let detail = "written in transactions, of which the target can have only a part, and which an application can \
                      write again";
        conditions.push(Condition::failed(code, detail, "check their last records").about(&topics.transactional));
    }
    // The state of Kafka Streams has its own check.
    let uncertain = &topics.maybe_transactional - &topics.changelogs;
    if !uncertain.is_empty() {
        let detail = "compaction or an option of the route hides whether they are written in transactions";
        conditions
            .push(Condition::unknown(code, detail).with_remedy("if so, check their last records").about(uncertain));
    }
    let readers = observed
        .groups()
        .filter(|group| group.offsets.iter().any(|offset| topics.transactional.contains(&offset.topic)));
    let readers = BTreeSet::from_iter(readers.map(|group| &group.name));
    if !readers.is_empty() {
        let detail = "these groups read such topics, and repeat their last work even if they commit in transactions";
        conditions.push(Condition::failed(code, detail, "check their output for duplicates").about(readers));
    }
    conditions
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
    if !topics.behind.is_empty() || observed.lag.records() > 0 && observed.rolling.names.is_empty() {
        let may_lack_writes = plan.is_failover() || observed.lag.current().is_none();
        let detail = match observed.lag.records() {
            0 => "it is not known whether all records are at the target".to_owned(),
            lag if observed.has_rolling_topics && may_lack_writes => {
                format!("it is not known whether all records are at the target: {}", rolling_lag(lag))
            }
            missing => {
                let bound = if observed.has_rolling_topics { "at most" } else { qualifier(missing) };
                let known =
                    format!("{bound} {} not at the target", counted_with(grouped(missing), "record", ["is", "are"]));
                if may_lack_writes { format!("{known}, {UNCOUNTED}") } else { known }
            }
        };
        let is_copying = observed.lag.current().is_some() && !observed.has_stalls && !observed.is_preparing;
        let code = if is_copying { Code::RecordsInFlight } else { Code::RecordsBehind };
        conditions.push(Condition::failed(code, detail, "").about(&topics.behind));
    }
    conditions.extend(unread_topics(observed));
    // Without its source, each topic waits.
    if !plan.is_failover() {
        conditions.extend(observed.missing_partitions());
        let names = topics.waiting_otherwise();
        if !names.is_empty() {
            let waiting = Condition::failed(Code::CopyingWaits, "waiting or paused", "see `replisome topic list`");
            conditions.push(waiting.about(names));
        }
    } else if !topics.uncopied.is_empty() {
        let waiting =
            Condition::failed(Code::CopyingWaits, "nothing of it is copied yet", "see `replisome topic list`");
        conditions.push(waiting.about(&topics.uncopied));
    }
    conditions.extend(lost_copies(observed));
    if conditions.is_empty() {
        let detail = if observed.rolling.names.is_empty() || observed.rolling.are_confirmed {
            "all records are at the target"
        } else {
            "no topic is waiting or has failed; the switch waits until no application writes to the source"
        };
        conditions.push(Condition::ok(Code::RecordsBehind, detail));
    }
    conditions
}

fn unread_topics(observed: &Observation) -> Option<Condition> {
    let unread = Condition::unknown(Code::InspectionFailed, "the topics of the source could not be read");
    observed.may_lack_topics.then(|| unread.with_remedy("see `replisome status`"))
}

fn lost_copies(observed: &Observation) -> Option<Condition> {
    let damaged = &observed.topics.damaged;
    let detail = "the target has lost records, which are not copied again";
    (!damaged.is_empty()).then(|| Condition::failed(Code::CopiesLost, detail, "see `replisome status`").about(damaged))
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
    if plan.is_failover() && !topics.is_empty() {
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

fn writers(observed: &Observation) -> Condition {
    if observed.topics.shared.is_empty() {
        let exception = if observed.has_rolling_topics { ", apart from the rolling topics" } else { "" };
        let since = if observed.preexisting_records().is_some() { " since the route began" } else { "" };
        return Condition::ok(
            Code::OtherProducer,
            format!("no other producer was seen at the target{since}{exception}"),
        );
    }
    let detail = "other producers have written to the target; the reverse route may not copy those records";
    Condition::failed(Code::OtherProducer, detail, "").about(&observed.topics.shared)
}
