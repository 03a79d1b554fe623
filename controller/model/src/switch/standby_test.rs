use common::states::ReadinessState::{self, NotReady, Ready, Unknown};
use proto::v1::Route;

use super::standby::{Finding, evaluate, failures};
use crate::condition::{Code, Condition, ConditionState, Effect};

fn healthy() -> Route {
    Route {
        topics: 1,
        lag_state: "current".into(),
        rpo_seconds: Some(2.0),
        recovery_point_ms: Some(8_000),
        source_seen_ms: Some(10_000),
        groups: vec![".*".into()],
        chosen: vec!["groups".into()],
        groups_not_current: Some(0),
        group_age_seconds: Some(3.0),
        ..Route::default()
    }
}

fn state(route: &Route, findings: &[Finding]) -> ReadinessState {
    evaluate(route, false, findings.iter().copied()).state()
}

#[test]
fn only_lasting_harm_to_applications_counts() {
    use Code::*;
    for code in [AclsMissing, UsersMissing, ChangelogsExcluded, SchemasMissing, CopiesDeleted, GroupsUnselected] {
        assert_eq!(state(&healthy(), &[(code, ConditionState::Failed)]), NotReady, "{code}");
        assert_eq!(state(&healthy(), &[(code, ConditionState::Unknown)]), Unknown, "{code}");
    }
    for code in [RecordsInFlight, GroupsBehind, StreamsState, TransactionsTorn, QuotasMissing, AclsExtra, TopicsExposed]
    {
        assert_eq!(state(&healthy(), &[(code, ConditionState::Failed)]), Ready, "{code}");
    }
}

#[test]
fn a_route_that_is_behind_is_not_ready_and_one_without_figures_is_unknown() {
    for (route, expected) in [
        (Route { lag_records: 900, groups_not_current: Some(1), ..healthy() }, Ready),
        (Route { rpo_seconds: Some(301.0), ..healthy() }, NotReady),
        (Route { group_age_seconds: Some(301.0), ..healthy() }, NotReady),
        (Route { stalled_partitions: 1, ..healthy() }, NotReady),
        (Route { topics: 0, ..healthy() }, NotReady),
        (Route { rpo_seconds: None, ..healthy() }, Unknown),
        (Route { groups_not_current: None, ..healthy() }, Unknown),
    ] {
        assert_eq!(state(&route, &[]), expected, "{route:?}");
    }
}

#[test]
fn the_loss_of_the_source_does_not_change_the_verdict() {
    let lost = Route {
        lag_state: "last-known".into(),
        rpo_seconds: Some(900.0),
        group_age_seconds: Some(900.0),
        stalled_partitions: 1,
        ..healthy()
    };
    let failures = [Code::InspectionFailed, Code::GroupSyncFailed].map(|code| (code, ConditionState::Failed));
    assert_eq!(state(&lost, &failures), Ready);
    assert_eq!(state(&healthy(), &failures[..1]), NotReady, "the target is lost");
    assert_eq!(state(&Route { source_seen_ms: Some(400_000), ..lost }, &failures), NotReady);
}

#[test]
fn a_dry_run_adds_its_failures_and_keeps_the_last_results() {
    let dry_run = |last: &[Finding], fresh: Condition| state(&healthy(), &[last, &failures(&[fresh])].concat());
    let timeout = || Condition::unknown(Code::UsersMissing, "timeout");
    assert_eq!(dry_run(&[], timeout()), Ready);
    assert_eq!(dry_run(&[(Code::UsersMissing, ConditionState::Unknown)], timeout()), Unknown);
    assert_eq!(dry_run(&[(Code::UsersMissing, ConditionState::Failed)], timeout()), NotReady);
    assert_eq!(dry_run(&[], Condition::failed(Code::SchemasMissing, "absent", "")), NotReady);
}

#[test]
fn what_makes_a_route_not_ready_stops_its_planned_switch() {
    let is_not_ready = |code: &&Code| state(&healthy(), &[(**code, ConditionState::Failed)]) == NotReady;
    let passes = |code: &&Code| !matches!(code.rule().if_failed, Effect::Stop | Effect::Wait);
    let exceptions = Vec::from_iter(Code::ALL.iter().filter(is_not_ready).filter(passes).copied());
    assert_eq!(exceptions, [Code::GroupsDiverged, Code::NotConsistent]);
}
