use std::time::{Duration, Instant};

use common::lag::{Basis, Lag};
use common::states::GroupState::Synced;
use common::states::RouteState;

use super::fixtures::{group, plan, route};
use super::progress::RouteProgress;
use super::readiness_test::condition;
use super::*;
use crate::condition::{Code, ConditionState};
use crate::table::{Phase, SwitchPlan};

pub(super) struct Switch {
    pub machine: Machine,
    pub plan: SwitchPlan,
    pub start: Instant,
    target: ConditionState,
}

impl Switch {
    pub fn new(now: bool) -> Self {
        Self { machine: Machine::default(), plan: plan(now, &[]), start: Instant::now(), target: ConditionState::Ok }
    }

    pub fn at(&mut self, seconds: u64, stage: Stage, progress: &RouteProgress) -> Step {
        self.observe(seconds, stage, Observation::of(progress, &self.plan))
    }

    pub fn observe(&mut self, seconds: u64, stage: Stage, observed: Observation) -> Step {
        let now = self.start + Duration::from_secs(seconds);
        let mut step = self.machine.next(stage, &self.plan, &observed, now);
        if step == Step::CheckClusters {
            self.machine.on_cluster_checks(vec![condition(Code::TargetReplaced, self.target)], now);
            step = self.machine.next(stage, &self.plan, &observed, now);
        }
        if matches!(step, Step::CheckReplicas | Step::ReadTarget) {
            self.machine.on_result(step, None);
            step = self.machine.next(stage, &self.plan, &observed, now);
        }
        step
    }
}

pub(super) fn released(lag: Lag) -> RouteProgress {
    let mut progress = route(lag, Vec::new());
    progress.state = RouteState::Paused;
    progress.topics[0].phase = Phase::Paused;
    progress.partition().has_worker = false;
    progress
}

#[track_caller]
pub(super) fn assert_waits(step: Step, text: &str) {
    assert!(matches!(&step, Step::Stay(Obstacle::WaitingFor(why)) if why.contains(text)), "{step:?}");
}

#[track_caller]
pub(super) fn assert_refuses(step: Step, text: &str) {
    assert!(matches!(&step, Step::Stay(Obstacle::Refusal(why)) if why.contains(text)), "{step:?}");
}

#[test]
fn each_record_and_each_commit_starts_the_quiet_time_again() {
    let mut switch = Switch::new(false);
    let mut progress = route(Lag::ZERO, vec![group("g", Synced, 50, 0)]);
    assert_eq!(switch.at(0, Stage::Draining, &progress), Step::Stay(Obstacle::QuietFor(Duration::from_millis(6_000))));
    progress.partition().next_offset = Some(51);
    assert_waits(switch.at(6, Stage::Draining, &progress), "still receive records or are being copied: a");
    progress.synced().all[0].offsets[0].source_offset = 51;
    assert_waits(switch.at(12, Stage::Draining, &progress), "consumer groups still commit offsets");
    assert_eq!(switch.at(13, Stage::Draining, &progress), Step::Stay(Obstacle::QuietFor(Duration::from_millis(6_000))));
    progress.synced().age = Some(Duration::from_millis(7_000));
    assert_waits(switch.at(19, Stage::Draining, &progress), "were not read before the timeout");
    progress.synced().age = Some(Duration::from_millis(100));
    assert_eq!(switch.at(20, Stage::Draining, &progress), Step::Pause);
}

#[test]
fn the_quiet_time_lasts_until_a_sync_could_show_the_next_automatic_commit() {
    let mut switch = Switch::new(false);
    let mut progress = route(Lag::ZERO, vec![group("g", Synced, 50, 0)]);
    switch.at(0, Stage::Draining, &progress);
    progress.synced().age = Some(Duration::from_millis(1_900));
    let observed = Observation::of(&progress, &switch.plan);
    let now = switch.start + Duration::from_secs(6);
    assert_eq!(switch.machine.refresh(Stage::Draining, &switch.plan, &observed, now), Some(Refresh::Groups));
    assert_eq!(switch.at(6, Stage::Draining, &progress), Step::Stay(Obstacle::QuietFor(Duration::from_millis(100))));
    progress.synced().age = Some(Duration::from_millis(7_900));
    assert_waits(switch.at(12, Stage::Draining, &progress), "were not read before the timeout");
    progress.synced().age = Some(Duration::from_millis(7_000));
    assert_eq!(switch.at(13, Stage::Draining, &progress), Step::Pause);
}

#[test]
fn a_paused_switch_completes_only_when_the_source_confirms_it() {
    let mut switch = Switch::new(false);
    for seconds in [0, 100] {
        assert_waits(switch.at(seconds, Stage::Paused, &route(Lag::ZERO, Vec::new())), "have released");
    }
    for lag in [Lag::UNKNOWN, Lag::new(0, Basis::LastKnown), Lag::new(3, Basis::LastKnown)] {
        assert_waits(switch.at(101, Stage::Paused, &released(lag)), "has not confirmed");
    }
    assert_eq!(switch.at(102, Stage::Paused, &released(Lag::ZERO)), Step::Complete);
}

#[test]
fn late_records_are_copied_unless_the_cutover_has_begun_or_an_operator_has_paused() {
    let mut switch = Switch::new(false);
    let late = released(Lag::new(3, Basis::Current));
    assert_eq!(switch.at(0, Stage::Paused, &late), Step::Drain);
    assert_refuses(switch.at(0, Stage::CutOver, &late), "since their pause: a");
    assert_refuses(switch.at(0, Stage::Draining, &late), "resume it first");
}

#[test]
fn a_failover_needs_the_target_but_no_worker() {
    let mut switch = Switch::new(true);
    let lost = route(Lag::UNKNOWN, Vec::new());
    switch.target = ConditionState::Unknown;
    assert_waits(switch.at(0, Stage::Draining, &lost), "unknown");
    switch.target = ConditionState::Ok;
    assert_eq!(switch.at(4, Stage::Draining, &lost), Step::Pause);
    assert_waits(switch.at(4, Stage::Paused, &lost), "have released");
    assert_eq!(switch.at(7, Stage::Paused, &lost), Step::Complete);
}

#[test]
fn checks_during_the_quiet_time_count_only_if_they_pass_and_it_lasts() {
    let quiet = route(Lag::ZERO, Vec::new());
    let checked_early = |outcome| {
        let mut switch = Switch { target: outcome, ..Switch::new(false) };
        switch.at(0, Stage::Draining, &quiet);
        assert_eq!(switch.at(4, Stage::Draining, &quiet), Step::Stay(Obstacle::QuietFor(Duration::from_millis(2_000))));
        switch
    };
    let at_end = |mut switch: Switch, seconds| {
        let now = switch.start + Duration::from_secs(seconds);
        switch.machine.next(Stage::Draining, &switch.plan, &Observation::of(&quiet, &switch.plan), now)
    };
    assert_eq!(at_end(checked_early(ConditionState::Ok), 6), Step::Pause);
    assert_eq!(at_end(checked_early(ConditionState::Unknown), 6), Step::CheckClusters);
    let mut disturbed = checked_early(ConditionState::Ok);
    disturbed.at(5, Stage::Draining, &route(Lag::new(1, Basis::Current), Vec::new()));
    disturbed.at(6, Stage::Draining, &quiet);
    assert_eq!(at_end(disturbed, 12), Step::CheckClusters);
}

#[test]
fn only_a_planned_switch_requests_the_results_that_it_waits_for() {
    let refresh = |switch: &Switch, stage, progress: &RouteProgress| {
        switch.machine.refresh(stage, &switch.plan, &Observation::of(progress, &switch.plan), switch.start)
    };
    let mut switch = Switch::new(false);
    let mut copied = route(Lag::ZERO, vec![group("g", Synced, 50, 0)]);
    assert_eq!(refresh(&switch, Stage::Draining, &copied), Some(Refresh::Groups));
    switch.at(0, Stage::Draining, &copied);
    assert_eq!(refresh(&switch, Stage::Draining, &copied), None);
    copied.synced().all[0].offsets[0].target_offset = None;
    assert_eq!(refresh(&switch, Stage::Draining, &copied), Some(Refresh::Groups));
    assert_eq!(refresh(&switch, Stage::Paused, &released(Lag::UNKNOWN)), Some(Refresh::Lag));
    assert_eq!(refresh(&switch, Stage::Paused, &released(Lag::ZERO)), None);
    assert_eq!(refresh(&Switch::new(true), Stage::Paused, &released(Lag::UNKNOWN)), None);
}

#[test]
fn a_topic_that_waits_for_a_recovery_does_not_keep_the_checks_from_refusing() {
    let mut switch = Switch::new(false);
    let mut progress = route(Lag::new(200, Basis::Current), Vec::new());
    progress.partition().lag_records = 200;
    progress.partition().waits_for_stranded = true;
    assert_waits(switch.at(0, Stage::Draining, &progress), "dismissed their stranded records: a");
    let stranded = condition(Code::StrandedRecords, ConditionState::Failed);
    switch.machine.on_cluster_checks(vec![stranded], switch.start);
    assert_refuses(switch.at(1, Stage::Draining, &progress), "--accept stranded-records");
}

#[test]
fn a_planned_switch_closes_the_source_and_then_checks_its_replicas_before_each_attempt() {
    let Switch { mut machine, plan, start, .. } = Switch::new(false);
    let mut progress = released(Lag::ZERO);
    progress.settings.options.fence = true;
    let mut observed = Observation::of(&progress, &plan);
    machine.on_cluster_checks(Vec::new(), start);
    let mut after = |result: Option<(Step, Option<Obstacle>)>, observed: &Observation| {
        result.into_iter().for_each(|(step, obstacle)| machine.on_result(step, obstacle));
        machine.next(Stage::Paused, &plan, observed, start)
    };
    let obstacle = Obstacle::WaitingFor("a broker".to_owned());
    assert_eq!(after(None, &observed), Step::CloseSource);
    assert_eq!(after(Some((Step::CloseSource, Some(obstacle.clone()))), &observed), Step::Stay(obstacle.clone()));
    observed.is_source_open = false;
    assert_eq!(after(Some((Step::CloseSource, None)), &observed), Step::CheckReplicas);
    assert_eq!(after(Some((Step::CheckReplicas, Some(obstacle.clone()))), &observed), Step::Stay(obstacle));
    assert_eq!(after(Some((Step::CheckReplicas, None)), &observed), Step::Complete);
    assert_eq!(after(None, &observed), Step::CheckReplicas);
}

#[test]
fn a_switch_drains_again_only_if_no_producer_has_started_at_the_target() {
    let Switch { mut machine, plan, start, .. } = Switch::new(false);
    let mut observed = Observation::of(&released(Lag::new(5, Basis::Current)), &plan);
    assert_eq!(machine.next(Stage::Paused, &plan, &observed, start), Step::ReadTarget);
    machine.on_result(Step::ReadTarget, None);
    assert_eq!(machine.next(Stage::Paused, &plan, &observed, start), Step::Drain);
    observed.add_shared(&["a".parse().unwrap()].into());
    machine.on_result(Step::ReadTarget, None);
    assert_refuses(machine.next(Stage::Paused, &plan, &observed, start), "since their pause");
}
