use std::time::{Duration, Instant};

use common::lag::{Basis, Lag};
use proto::v1::CheckOutcome;
use proto::v1::advance_switch_reply::Obstacle;

use super::readiness_test::{cluster, group, listing, plan};
use super::*;
use crate::table::SwitchPlan;

pub(super) struct Switch {
    pub machine: Machine,
    pub plan: SwitchPlan,
    pub start: Instant,
    target: CheckOutcome,
}

impl Switch {
    pub fn new(now: bool) -> Self {
        Self { machine: Machine::default(), plan: plan(now, &[]), start: Instant::now(), target: CheckOutcome::Passed }
    }

    pub fn at(&mut self, seconds: u64, stage: Stage, listing: &Listing) -> Step {
        self.observe(seconds, stage, Observation::of(listing, &self.plan))
    }

    pub fn observe(&mut self, seconds: u64, stage: Stage, observed: Observation) -> Step {
        let now = self.start + Duration::from_secs(seconds);
        match self.machine.next(stage, &self.plan, &observed, now) {
            Step::CheckClusters => {
                self.machine.on_cluster_checks(vec![cluster("target", self.target)], now);
                self.machine.next(stage, &self.plan, &observed, now)
            }
            step => step,
        }
    }
}

pub(super) fn released(lag: Lag) -> Listing {
    let mut listing = listing(lag, Vec::new());
    listing.route.state = "paused".into();
    listing.topics[0].state = "paused".into();
    listing.partitions[0].worker.clear();
    listing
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
    let mut listing = listing(Lag::ZERO, vec![group("g", "synced", 50, 0)]);
    assert_eq!(switch.at(0, Stage::Draining, &listing), Step::Stay(Obstacle::QuietLeftMs(6_000)));
    listing.partitions[0].next_offset = Some(51);
    assert_waits(switch.at(6, Stage::Draining, &listing), "still receive records or are being copied: a");
    listing.groups.groups[0].offsets[0].source_offset = 51;
    assert_waits(switch.at(12, Stage::Draining, &listing), "consumer groups still commit offsets");
    assert_eq!(switch.at(13, Stage::Draining, &listing), Step::Stay(Obstacle::QuietLeftMs(6_000)));
    listing.groups.age_ms = Some(7_000);
    assert_waits(switch.at(19, Stage::Draining, &listing), "were not read before the timeout");
    listing.groups.age_ms = Some(100);
    assert_eq!(switch.at(20, Stage::Draining, &listing), Step::Pause);
}

#[test]
fn the_quiet_time_lasts_until_a_sync_could_show_the_next_automatic_commit() {
    let mut switch = Switch::new(false);
    let mut listing = listing(Lag::ZERO, vec![group("g", "synced", 50, 0)]);
    switch.at(0, Stage::Draining, &listing);
    listing.groups.age_ms = Some(1_900);
    let observed = Observation::of(&listing, &switch.plan);
    let now = switch.start + Duration::from_secs(6);
    assert_eq!(switch.machine.refresh(Stage::Draining, &switch.plan, &observed, now), Some(Refresh::Groups));
    assert_eq!(switch.at(6, Stage::Draining, &listing), Step::Stay(Obstacle::QuietLeftMs(100)));
    listing.groups.age_ms = Some(7_900);
    assert_waits(switch.at(12, Stage::Draining, &listing), "were not read before the timeout");
    listing.groups.age_ms = Some(7_000);
    assert_eq!(switch.at(13, Stage::Draining, &listing), Step::Pause);
}

#[test]
fn a_paused_switch_completes_only_when_the_source_confirms_it() {
    let mut switch = Switch::new(false);
    for seconds in [0, 100] {
        assert_waits(switch.at(seconds, Stage::Paused, &listing(Lag::ZERO, Vec::new())), "have released");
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
    let lost = listing(Lag::UNKNOWN, Vec::new());
    switch.target = CheckOutcome::Unknown;
    assert_waits(switch.at(0, Stage::Draining, &lost), "unknown");
    switch.target = CheckOutcome::Passed;
    assert_eq!(switch.at(4, Stage::Draining, &lost), Step::Pause);
    assert_waits(switch.at(4, Stage::Paused, &lost), "have released");
    assert_eq!(switch.at(7, Stage::Paused, &lost), Step::Complete);
}

#[test]
fn checks_during_the_quiet_time_count_only_if_they_pass_and_it_lasts() {
    let quiet = listing(Lag::ZERO, Vec::new());
    let checked_early = |outcome| {
        let mut switch = Switch { target: outcome, ..Switch::new(false) };
        switch.at(0, Stage::Draining, &quiet);
        assert_eq!(switch.at(4, Stage::Draining, &quiet), Step::Stay(Obstacle::QuietLeftMs(2_000)));
        switch
    };
    let at_end = |mut switch: Switch, seconds| {
        let now = switch.start + Duration::from_secs(seconds);
        switch.machine.next(Stage::Draining, &switch.plan, &Observation::of(&quiet, &switch.plan), now)
    };
    assert_eq!(at_end(checked_early(CheckOutcome::Passed), 6), Step::Pause);
    assert_eq!(at_end(checked_early(CheckOutcome::Unknown), 6), Step::CheckClusters);
    let mut disturbed = checked_early(CheckOutcome::Passed);
    disturbed.at(5, Stage::Draining, &listing(Lag::new(1, Basis::Current), Vec::new()));
    disturbed.at(6, Stage::Draining, &quiet);
    assert_eq!(at_end(disturbed, 12), Step::CheckClusters);
}

#[test]
fn only_a_planned_switch_requests_the_results_that_it_waits_for() {
    let refresh = |switch: &Switch, stage, listing: &Listing| {
        switch.machine.refresh(stage, &switch.plan, &Observation::of(listing, &switch.plan), switch.start)
    };
    let mut switch = Switch::new(false);
    let mut copied = listing(Lag::ZERO, vec![group("g", "synced", 50, 0)]);
    assert_eq!(refresh(&switch, Stage::Draining, &copied), Some(Refresh::Groups));
    switch.at(0, Stage::Draining, &copied);
    assert_eq!(refresh(&switch, Stage::Draining, &copied), None);
    copied.groups.groups[0].offsets[0].target_offset = None;
    assert_eq!(refresh(&switch, Stage::Draining, &copied), Some(Refresh::Groups));
    assert_eq!(refresh(&switch, Stage::Paused, &released(Lag::UNKNOWN)), Some(Refresh::Lag));
    assert_eq!(refresh(&switch, Stage::Paused, &released(Lag::ZERO)), None);
    assert_eq!(refresh(&Switch::new(true), Stage::Paused, &released(Lag::UNKNOWN)), None);
}
