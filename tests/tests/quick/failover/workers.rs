//! Workers die and return.
//!
//! A failover takes less time than a busy machine may stall, so only a timed run can tell from the length of a silence
//! that others have paused. For all runs, a second test keeps the failover from ending until the others have copied.

use std::time::Instant;

use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT, Table};
use replisome_tests::process::is_full;
use replisome_tests::random::Random;
use replisome_tests::with_both_engines;

use super::{ROWS, SHARE, Scene, places};

with_both_engines!(
    a_killed_worker_moves_its_own_partitions_and_a_returning_one_takes_its_share_and_no_others_pause_timed
);
fn a_killed_worker_moves_its_own_partitions_and_a_returning_one_takes_its_share_and_no_others_pause_timed(
    engine: Engine,
) {
    let mut random = Random::for_test();
    let mut scene = Scene::new("failover-workers", engine);
    for round in 0..if is_full() { 10 } else { 2 } {
        let victim = format!("w{}", 1 + random.below(3));
        lose(&mut scene, round, &victim);
        regain(&mut scene, round, &victim);
    }
    engine.assert_duplicates_after_crash(scene.judge());
}

fn lose(scene: &mut Scene, round: usize, victim: &str) {
    let before = scene.table();
    let own = before.of(victim);
    assert_eq!(own.len(), SHARE, "{before:#?}");
    let from = scene.flow.wait_for_baseline();
    let fault = Instant::now();
    scene.fleet.worker(victim).kill();
    let after = scene.fleet.wait_for_table("other workers copy the killed worker's partitions", TIMEOUT, |table| {
        table.of(victim).is_empty() && table.is_copying(ROWS)
    });
    scene.wait_until_caught_up();
    let until = Instant::now();
    let silences = scene.flow.silences(from, fault, until, &own);
    eprintln!("round {round}: kill -9 of {victim}: {silences}");
    let changes = before.changes(&after);
    assert_eq!(places(&changes), own, "the changed partitions must be those of {victim}");
    assert!(changes.iter().all(|change| change.is_one_move() && change.before.worker == victim), "{changes:#?}");
    after.assert_unmoved(&scene.table());
    silences.check_others(&format!("kill -9 of {victim}"));
}

fn regain(scene: &mut Scene, round: usize, id: &str) {
    let before = scene.table();
    let from = scene.flow.wait_for_baseline();
    let fault = Instant::now();
    scene.fleet.worker(id).start();
    let after = scene.wait_until_spread();
    scene.wait_until_caught_up();
    let until = Instant::now();
    let changes = before.changes(&after);
    let moved = places(&changes);
    let silences = scene.flow.silences(from, fault, until, &moved);
    eprintln!("round {round}: {id} is back: {} moves, {silences}", moved.len());
    assert!(moved.len() <= ROWS.div_ceil(3), "{} moves", moved.len());
    let is_to_the_joiner =
        |change: &replisome_tests::fleet::Change| change.after.as_ref().is_some_and(|after| after.worker == id);
    assert!(changes.iter().all(|change| change.is_one_move() && is_to_the_joiner(change)), "{changes:#?}");
    after.assert_unmoved(&scene.table());
    silences.check_others(&format!("{id} is back"));
}

with_both_engines!(no_others_pause_while_the_partitions_of_a_killed_worker_wait_and_move);
fn no_others_pause_while_the_partitions_of_a_killed_worker_wait_and_move(engine: Engine) {
    // A single controller, because a new leader would end the victim's session early.
    let mut fleet = Fleet::prepare(1, 3);
    // Both outlast the test, so the victim's partitions are silent until it starts again.
    fleet.controllers[0].set_environment("REPLISOME_TIMING_LEASE", "1h");
    fleet.controllers[0].set_environment("REPLISOME_TIMING_RECONNECT_GRACE", "1h");
    let mut scene = Scene::on(fleet, "failover-silence", engine);
    let victim = "w2";
    let before = scene.table();
    let own = before.of(victim);
    assert_eq!(own.len(), SHARE, "{before:#?}");

    scene.fleet.worker(victim).kill();
    scene.fleet.wait_for_worker(victim, "suspect");
    eprintln!("the leader misses {victim}; the others must copy");
    scene.wait_for_new_records(&own);
    before.assert_unmoved(&scene.table());

    // A drain begins the moves. They cannot end, because a dead worker releases nothing.
    let are_moving = |table: &Table| own.iter().all(|place| table.rows[place].state == "releasing");
    scene.fleet.ok(&["worker", "drain", victim]);
    scene.fleet.wait_for_table("the killed worker's partitions begin to move", TIMEOUT, are_moving);
    eprintln!("the partitions of {victim} are moving; the others must copy");
    scene.wait_for_new_records(&own);
    let moving = scene.table();
    assert!(are_moving(&moving), "{moving:#?}");

    // The restart ends the old session, and the drained worker gets no partition back.
    scene.fleet.worker(victim).start();
    let after = scene.fleet.wait_for_table("other workers copy the killed worker's partitions", TIMEOUT, |table| {
        table.of(victim).is_empty() && table.is_copying(ROWS)
    });
    assert_eq!(places(&before.changes(&after)), own, "the changed partitions must be those of {victim}");
    engine.assert_duplicates_after_crash(scene.judge());
}
