use common::lag::Lag;
use common::states::GroupState::{Ahead, Copying, InUse, Incomplete, Synced};
use common::states::{CheckResult, OffsetsState, RouteState};

use super::check::refusal;
use super::fixtures::{group, plan, route, untranslated};
use super::progress::{GroupProgress, RouteProgress};
use super::readiness::readiness;
use super::{Check, Observation};
use crate::condition::ConditionState::{self, Failed, Unknown};
use crate::condition::{Code, Condition};
use crate::table::{Risk, SwitchPlan};

pub(super) fn condition(code: Code, state: ConditionState) -> Condition {
    Condition { state, ..Condition::ok(code, "…") }
}

/// What a switch makes of this finding at the clusters.
fn result(code: Code, state: ConditionState, plan: SwitchPlan) -> CheckResult {
    let observed = Observation::of(&route(Lag::ZERO, Vec::new()), &plan);
    readiness(&observed, &[condition(code, state)], &plan).pop().unwrap().result
}

fn checks(progress: &RouteProgress, plan: &SwitchPlan) -> Vec<Check> {
    readiness(&Observation::of(progress, plan), &[], plan)
}

fn lines(progress: &RouteProgress, plan: &SwitchPlan, check: &str) -> Vec<String> {
    let found = checks(progress, plan).into_iter().filter(|found| found.name() == check);
    found.map(|found| format!("{} {}", found.result, found.text())).collect()
}

#[test]
fn a_failover_without_the_source_says_how_old_the_results_for_groups_are() {
    let plan = plan(true, &[]);
    let observed = Observation::of(&route(Lag::ZERO, vec![group("a", Synced, 50, 0)]), &plan);
    let lost = condition(Code::SourceReplaced, Unknown);
    let first = readiness(&observed, &[lost], &plan).into_iter().find(|found| found.name() == "groups").unwrap();
    assert_eq!(first.text(), "a: what it has read since the source last responded is read again");
}

#[test]
fn each_group_is_named_with_what_it_would_lose() {
    let groups = vec![
        group("a", Synced, 50, 0),
        group("b", Ahead, 90, 0),
        group("c", Incomplete, 50, 1),
        group("d", Copying, 50, 0),
        group("e", InUse, 90, 5),
        group("f", Synced, 50, 0),
        group("g", InUse, 50, 1),
    ];
    let progress = route(Lag::ZERO, groups);
    let expected = [
        "stop c, g: 1 unread record is not at the target",
        "stop b: ahead at the target, and skips 40 records unless it has read that far there",
        "wait d: behind: the offsets are not at the target yet",
        "ok e, g: runs at the target already",
        "ok a, f: synced",
    ];
    assert_eq!(lines(&progress, &plan(false, &[]), "groups"), expected);
    let refusal = |now, accepted| refusal(&checks(&progress, &plan(now, accepted)));
    assert!(refusal(false, &[]).unwrap().ends_with("add --accept groups-ahead,unread-records"));
    assert_eq!(
        refusal(false, &[Risk::GroupsAhead, Risk::UnreadRecords]).unwrap(),
        "d: behind: the offsets are not at the target yet"
    );
    assert_eq!(refusal(true, &[]), None);
}

#[test]
fn only_the_groups_of_the_named_topics_count_and_those_that_would_be_split_are_found() {
    let behind_in_b = untranslated("b");
    let stays = GroupProgress { offsets: vec![behind_in_b.clone()], ..group("stays", Copying, 50, 0) };
    let mut split = GroupProgress { move_refusal: Some("no home".into()), ..group("split", Copying, 50, 0) };
    split.offsets.push(behind_in_b);
    let progress = route(Lag::ZERO, vec![group("moves", Synced, 50, 0), stays, split]);
    let only_a = SwitchPlan { topics: ["a".parse().unwrap()].into(), ..plan(false, &[]) };
    let expected = ["stop split: also reads topics that stay: b; add them to --topic", "ok moves, split: synced"];
    assert_eq!(lines(&progress, &only_a, "groups"), expected);
    let expected = ["wait stays, split: behind: the offsets are not at the target yet", "ok moves: synced"];
    assert_eq!(lines(&progress, &plan(false, &[]), "groups"), expected);
}

#[test]
fn what_was_not_read_is_not_taken_for_none() {
    let mut progress = route(Lag::ZERO, Vec::new());
    progress.synced().unread = Some("no response".into());
    progress.state = RouteState::Starting;
    progress.topics.clear();
    let plan = plan(false, &[]);
    assert_eq!(lines(&progress, &plan, "groups"), ["wait unknown: no response"]);
    assert!(matches!(&lines(&progress, &plan, "records")[..], [line] if line.starts_with("wait unknown")));
    assert_eq!(Observation::of(&progress, &plan).lag, Lag::UNKNOWN);
}

#[test]
fn a_check_with_a_risk_stops_or_waits_until_that_risk_is_accepted() {
    for (state, expected) in [(Failed, CheckResult::Stop), (Unknown, CheckResult::Wait)] {
        assert_eq!(result(Code::FedSource, state, plan(false, &[Risk::SharedTarget])), expected);
        assert_eq!(result(Code::FedSource, state, plan(false, &[Risk::FedSource])), CheckResult::Accepted);
        assert_eq!(result(Code::FedSource, state, plan(true, &[])), CheckResult::Accepted);
        assert_eq!(result(Code::RollingRefused, state, plan(false, Risk::ALL)), expected, "no risk stands for it");
    }
}

#[test]
fn a_failover_warns_that_identical_offsets_end_with_the_last_copy() {
    let mut progress = route(Lag::ZERO, Vec::new());
    assert!(lines(&progress, &plan(true, &[]), "offsets").is_empty());
    progress.partition().offsets = Some(OffsetsState::Identical);
    assert_eq!(lines(&progress, &plan(false, &[]), "offsets"), ["ok the copied records have identical offsets"]);
    let found = lines(&progress, &plan(true, &[]), "offsets").concat();
    assert!(found.starts_with("warning an offset outside Kafka can be beyond the last copy"), "{found}");
}

#[test]
fn only_the_target_can_stop_a_failover() {
    for (code, state, usually, now) in [
        (Code::SourceReplaced, ConditionState::Ok, CheckResult::Ok, CheckResult::Ok),
        (Code::SourceReplaced, Unknown, CheckResult::Wait, CheckResult::Accepted),
        (Code::TargetReplaced, Unknown, CheckResult::Wait, CheckResult::Wait),
        (Code::TargetReplaced, Failed, CheckResult::Stop, CheckResult::Stop),
        (Code::StrandedRecords, Failed, CheckResult::Stop, CheckResult::Accepted),
        (Code::StrandedRecords, Unknown, CheckResult::Wait, CheckResult::Accepted),
        (Code::SourceReaders, ConditionState::Ok, CheckResult::Ok, CheckResult::Warning),
        (Code::UsersMissing, Failed, CheckResult::Stop, CheckResult::Accepted),
        (Code::UsersMissing, Unknown, CheckResult::Warning, CheckResult::Warning),
    ] {
        let result = |plan| result(code, state, plan);
        assert_eq!((result(plan(false, &[])), result(plan(true, &[]))), (usually, now), "{code} {state}");
        let accepted = result(plan(false, &[Risk::OtherCluster, Risk::StrandedRecords]));
        assert!(accepted >= CheckResult::Accepted || code.rule().risk.is_none(), "{code} {state}");
    }
}
