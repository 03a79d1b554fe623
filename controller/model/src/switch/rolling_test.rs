use std::time::Duration;

use common::by_side::BySide;
use common::ids::{RouteName, TopicId};
use common::lag::{Basis, Lag};
use common::reason::Reason;
use common::states::GroupState::{Copying, Failing};
use kafka_core::client::admin::TopicDescription;

use super::fixtures::{group, plan, route};
use super::machine_test::{Switch, assert_refuses, assert_waits, released};
use super::progress::{RouteProgress, TopicProgress};
use super::request::Validity;
use super::rolling::{ClusterTopic, Selection};
use super::*;
use crate::table::{SwitchKind, SwitchPlan};
use crate::topology::fixtures::{Table, name};

const IN_FLIGHT: Lag = Lag::new(20, Basis::Current);

fn start() -> Switch {
    let mut switch = Switch::new(false);
    switch.plan.kind = SwitchKind::RollingStart;
    switch
}

fn under_load() -> RouteProgress {
    let mut progress = route(IN_FLIGHT, vec![group("g", Copying, 50, 0)]);
    progress.lag_time = Some(Duration::from_millis(500));
    progress
}

/// A rolling topic that always has some offsets to pass.
fn rolling_at(next_offset: i64, sequence: u64) -> RouteProgress {
    let mut progress = route(IN_FLIGHT, Vec::new());
    progress.topics[0].is_rolling = true;
    progress.partition().next_offset = Some(next_offset);
    progress.partition().sequence = Some(sequence);
    progress.partition().lag_records = IN_FLIGHT.records();
    progress
}

#[test]
fn the_start_needs_claimed_partitions_and_a_low_lag_but_no_quiet_source() {
    let first_step = |progress: &RouteProgress| start().at(0, Stage::Draining, progress);
    let mut progress = under_load();
    assert_eq!(first_step(&progress), Step::Pause);
    progress.lag_time = Some(Duration::from_secs(600));
    assert_waits(first_step(&progress), "the lag is high");
    progress.records_per_second = Some(100);
    assert_eq!(first_step(&progress), Step::Pause, "only the timestamps are old");
    progress.partition().next_offset = None;
    assert_waits(first_step(&progress), "not all partitions are being copied");
    assert_refuses(first_step(&released(Lag::ZERO)), "a: paused");
}

#[test]
fn the_pause_of_the_start_allows_new_records_and_is_limited() {
    let mut switch = start();
    assert_waits(switch.at(0, Stage::Paused, &under_load()), "have released");
    assert_eq!(switch.at(1, Stage::Paused, &released(IN_FLIGHT)), Step::Complete);
    assert_eq!(switch.at(46, Stage::CutOver, &released(IN_FLIGHT)), Step::Drain);
    assert_waits(switch.at(47, Stage::Draining, &under_load()), "copies again");
    assert_eq!(switch.at(49, Stage::Draining, &under_load()), Step::Pause);
}

#[test]
fn the_pause_of_an_end_with_one_way_topics_is_limited_until_their_cutover() {
    let mut progress = rolling_at(100, 7);
    progress.topics.push(TopicProgress { name: name("table"), is_rolling: false, ..progress.topics[0].clone() });
    let late_step = |stage| {
        let mut switch = Switch::new(false);
        assert_waits(switch.at(0, stage, &progress), "have released");
        switch.at(46, stage, &progress)
    };
    assert_eq!(late_step(Stage::Paused), Step::Drain);
    assert_waits(late_step(Stage::CutOver), "have released");
}

#[test]
fn only_a_copied_record_restarts_the_quiet_time_of_the_end() {
    let mut switch = Switch::new(false);
    switch.at(0, Stage::Draining, &rolling_at(100, 7));
    assert_waits(switch.at(5, Stage::Draining, &rolling_at(200, 8)), "applications still write");
    assert_eq!(
        switch.at(6, Stage::Draining, &rolling_at(300, 8)),
        Step::Stay(Obstacle::QuietFor(Duration::from_millis(6_000)))
    );
    assert_eq!(switch.at(12, Stage::Draining, &rolling_at(900, 8)), Step::Pause);
}

#[test]
fn an_open_transaction_at_the_source_is_not_taken_for_silence() {
    let mut switch = Switch::new(false);
    switch.at(0, Stage::Draining, &rolling_at(100, 7));
    assert_waits(switch.at(30, Stage::Draining, &rolling_at(100, 7)), "open transaction");
}

#[test]
fn the_paused_end_follows_the_batches_of_the_source_and_not_the_lag() {
    let step = |stage, lag, writes: SourceWrites| {
        let mut switch = Switch::new(false);
        let mut progress = released(lag);
        progress.topics[0].is_rolling = true;
        let mut observed = Observation::of(&progress, &switch.plan);
        assert!(observed.needs_source_writes());
        observed.on_source_writes(writes);
        switch.observe(0, stage, observed)
    };
    for stage in [Stage::Paused, Stage::CutOver] {
        assert_eq!(step(stage, IN_FLIGHT, Ok([].into())), Step::Complete);
        assert_eq!(step(stage, Lag::ZERO, Ok(["a".parse().unwrap()].into())), Step::Drain);
        assert_waits(step(stage, Lag::ZERO, Err("timeout".into())), "only copies: timeout");
    }
}

#[test]
fn a_topic_that_cannot_roll_stays_one_way_unless_it_was_named() {
    let description = TopicDescription {
        id: TopicId(uuid::Uuid::from_u128(1)),
        partitions: 1,
        replication_factor: None,
        may_read: true,
        may_write: true,
        reports_authorized_operations: true,
        leader_racks: Default::default(),
    };
    let plain =
        ClusterTopic { cluster: "west".parse().unwrap(), description: description.clone(), is_compacted: false };
    let compacted = ClusterTopic { is_compacted: true, ..plain.clone() };
    let denied =
        ClusterTopic { description: TopicDescription { may_write: false, ..description.clone() }, ..plain.clone() };
    let wider = ClusterTopic { description: TopicDescription { partitions: 2, ..description }, ..plain.clone() };
    for (name, side, is_named, expected) in [
        ("a", &plain, true, None),
        ("a", &compacted, false, Some("one-way-topics")),
        ("a", &compacted, true, Some("rolling-refused")),
        ("a-repartition", &plain, false, Some("one-way-topics")),
        ("a", &denied, false, Some("rolling-refused")),
        ("a", &wider, false, Some("rolling-refused")),
    ] {
        let plan = SwitchPlan { topics: is_named.then(|| name.parse().unwrap()).into_iter().collect(), ..start().plan };
        for (source, target) in [(plain.clone(), side.clone()), (side.clone(), plain.clone())] {
            let sides = BySide { source, target };
            let selection = Selection::of(&plan, [(name.parse().unwrap(), sides)].into());
            assert_eq!(selection.conditions.first().map(|found| found.code.name()), expected, "{name} {side:?}");
            assert_eq!(selection.topics.is_empty(), expected.is_some());
        }
    }
}

#[test]
fn either_route_can_end_a_rolling_switch_and_only_the_forward_one_can_repeat_its_start() {
    let table = Table::rolling();
    let check = |route, reverse_route, kind| {
        let plan = SwitchPlan { reverse_route: name(reverse_route), kind, ..plan(false, &[]) };
        request::check(table.state(), &name(route), &table.state().routes()[&name::<RouteName>(route)], &plan).ok()
    };
    assert_eq!(check("ab", "ba", SwitchKind::Planned), Some(Validity::Open));
    assert_eq!(check("ba", "ab", SwitchKind::Planned), Some(Validity::Open));
    assert_eq!(check("ab", "ba", SwitchKind::RollingStart), Some(Validity::Done));
    assert_eq!(check("ba", "ab", SwitchKind::RollingStart), None);
    assert_eq!(check("ab", "third", SwitchKind::Planned), None);
}

#[test]
fn a_cancel_waits_for_groups_that_only_the_forward_route_selects() {
    let mut progress = route(Lag::ZERO, vec![group("g", Failing, 50, 0)]);
    progress.settings.groups = None;
    progress.is_rolling = true;
    progress.synced().age = Some(Duration::from_millis(0));
    assert_eq!(Observation::of(&progress, &Switch::new(false).plan).groups_left().count(), 1);
}

#[test]
fn a_cancel_names_missing_partitions_even_if_they_are_empty() {
    let mut progress = route(Lag::ZERO, Vec::new());
    progress.settings.target = name("west");
    progress.topics[0].is_rolling = true;
    progress.topics[0].reason = Some(Reason::TooFewPartitions { topic: "a".parse().unwrap(), source: 3, target: 2 });
    assert_waits(Switch::new(false).at(0, Stage::Draining, &progress), "cluster west has too few partitions: a; add");
    assert_eq!(Switch::new(true).at(0, Stage::Draining, &progress), Step::Pause);
}
