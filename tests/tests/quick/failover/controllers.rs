//! Controllers die and return: no partition moves or pauses, even if all controllers are down.
//!
//! An election takes less time than a busy machine may stall, so only a timed run notices a pause during one. In all
//! runs, the second test shows that workers copy without a leader: it starts no controller until they have.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::process::is_full;
use replisome_tests::wait;
use replisome_tests::with_both_engines;

use super::Scene;

/// Longest time after the leader's death until a change succeeds.
const CHANGE_DEADLINE: Duration = Duration::from_secs(5);
/// How long the fleet runs without any controller.
const LEADERLESS: Duration = Duration::from_secs(10);

with_both_engines!(a_killed_leader_moves_and_pauses_nothing_and_the_next_one_accepts_changes_at_once_timed);
fn a_killed_leader_moves_and_pauses_nothing_and_the_next_one_accepts_changes_at_once_timed(engine: Engine) {
    let mut scene = Scene::new("failover-leaders", engine);
    let admin = Admin::new(shared().0.bootstrap());
    let mut has_led = BTreeSet::new();
    for round in 0..if is_full() { 10 } else { 3 } {
        let topic = format!("{}-added-{round}", scene.route);
        admin.create_topic(&topic, 1, &[]);
        let leader = scene.fleet.leader();
        has_led.insert(leader);
        let before = scene.table();
        let from = scene.flow.wait_for_baseline();
        let fault = Instant::now();
        scene.fleet.controllers[leader].kill();
        scene.fleet.ok(&["topic", "add", "--route", scene.route, &topic]);
        let changed = fault.elapsed();
        let next = scene.fleet.leader();
        assert_ne!(next, leader, "a killed controller leads");
        before.assert_unmoved(&scene.fleet.wait_until_copying(before.rows.len() + 1));
        scene.wait_until_caught_up();
        let silences = scene.flow.silences(from, fault, Instant::now(), &BTreeSet::new());
        eprintln!(
            "round {round}: kill -9 of the leading controller-{}: `topic add` done after {changed:?}, {silences}",
            leader + 1
        );
        time_limit::check("a change after the leader's death", changed, CHANGE_DEADLINE);
        silences.check_others("a leader's death");
        scene.fleet.controllers[leader].start();
        let applied = scene.fleet.wait_until_alike();
        eprintln!("round {round}: all controllers have applied {applied}");
        before.assert_unmoved(&scene.table());
    }
    eprintln!("controllers that have led: {has_led:?}");
    assert_eq!(scene.judge(), 0, "no worker has failed, so no record may arrive twice");
}

with_both_engines!(copying_continues_without_controllers_and_nothing_moves_when_they_return_timed);
fn copying_continues_without_controllers_and_nothing_moves_when_they_return_timed(engine: Engine) {
    let mut scene = Scene::new("failover-all-controllers", engine);
    let before = scene.table();
    let from = scene.flow.wait_for_baseline();
    let fault = Instant::now();
    scene.fleet.kill_controllers();
    wait::pass(LEADERLESS);
    scene.flow.wait_for_more(&scene.flow.counts());
    let alone_silences = scene.flow.silences(from, fault, Instant::now(), &BTreeSet::new());
    eprintln!("all controllers killed, for {LEADERLESS:?}: {alone_silences}");
    let returned = Instant::now();
    scene.fleet.start_controllers();
    let led = returned.elapsed();
    let after = scene.fleet.wait_until_copying(before.rows.len());
    scene.wait_until_caught_up();
    let silences = scene.flow.silences(from, fault, Instant::now(), &BTreeSet::new());
    eprintln!("controllers started again: a leader after {led:?}, {silences}");
    before.assert_unmoved(&after);
    alone_silences.check_others("no controllers");
    silences.check_others("controllers return");
    scene.fleet.wait_until_alike();
    before.assert_unmoved(&scene.table());
    assert_eq!(scene.judge(), 0, "no worker has failed, so no record may arrive twice");
}
