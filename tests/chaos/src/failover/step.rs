//! Runs one step of one round: watches the undisturbed flow, applies the act, waits for the result, then measures and
//! checks it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use replisome_tests::fleet::{Change, Place, TIMEOUT, Table};
use replisome_tests::random::Random;
use replisome_tests::wait;

use super::act::act;
use super::report::Outcome;
use super::scenario::{Moves, Scenario, Step};
use super::scene::{ROWS, Scene};
use super::victims::Victims;

/// What one step passes on to the next.
#[derive(Debug)]
pub struct Past {
    /// Chooses the victims.
    pub random: Random,
    /// The victims of the previous step.
    pub victims: Victims,
    /// Time of the previous act.
    pub done: Instant,
    /// The assignments after the previous step.
    pub table: Table,
}

/// Runs the step.
///
/// # Panics
/// If a check fails.
#[track_caller]
pub fn take(step: &Step, round: usize, scenario: &Scenario, scene: &mut Scene, past: &mut Past) -> Outcome {
    let before = std::mem::take(&mut past.table);
    let earlier = std::mem::take(&mut past.victims);
    let victims = &Victims::choose(step.whom, round, &scene.fleet, &before, &mut past.random, earlier);
    let own = victims.own(&before);
    let twice_before = scene.flow.twice();
    // The flow must be steady before the act, even if a victim is already down: then the other workers copy all
    // partitions.
    let from = scene.flow.wait_for_baseline();
    wait::pass(Duration::from_secs(step.after_s).saturating_sub(past.done.elapsed()));

    let fault = Instant::now();
    past.done = fault;
    act(step.act, victims, &mut scene.fleet, &scene.route, &before);
    let after = settle(step.moves, scene, victims, &before);
    let settled = fault.elapsed();
    wait::pass(Duration::from_secs(step.lasts_s).saturating_sub(fault.elapsed()));
    if let Some(after) = &after {
        // The progress of unreachable victims is unknown.
        if step.moves != Moves::Held {
            scene.wait_until_caught_up();
        }
        // The assignments must be stable now.
        after.assert_unmoved(&scene.fleet.table());
    }

    let until = Instant::now();
    // Without a running controller there is no table; the next step then checks the assignments.
    let after = after.unwrap_or_else(|| before.clone());
    let changed = changed(step.moves, scene, victims, &before, &own, &after);
    let concerned: BTreeSet<Place> = own.union(&changed).cloned().collect();
    let silences = scene.flow.silences(from, fault, until, &concerned);
    let twice = scene.flow.twice().values().sum::<u64>() - twice_before.values().sum::<u64>();
    let outcome = Outcome { silences, moved: changed.len(), twice, settled };
    let what = format!("{} ({victims})", step.title());
    eprintln!("round {}: {what}: {outcome}", round + 1);
    silences.check_others(&what);
    if let Some(most) = step.silence_ms {
        silences.check_concerned(&what, Duration::from_millis(most));
    }
    if let Some(most) = step.twice_ms {
        let most = concerned.len() as u64 * most * scenario.records_per_second / 1_000;
        assert!(twice <= most, "more than {most} records came twice: {what}");
    }
    past.victims = victims.clone();
    past.table = after;
    outcome
}

/// Waits until the assignments are as expected. Returns `None` if no controller runs.
#[track_caller]
fn settle(moves: Moves, scene: &mut Scene, victims: &Victims, before: &Table) -> Option<Table> {
    if !scene.fleet.controllers.iter_mut().any(|node| node.is_running()) {
        return None;
    }
    let own = victims.own(before);
    let fleet = &scene.fleet;
    let wait = |what: &str, wanted: &dyn Fn(&Table) -> bool| fleet.wait_for_table(what, TIMEOUT, wanted);
    Some(match moves {
        Moves::None => fleet.wait_until_copying(ROWS),
        Moves::ToThem => scene.wait_until_spread(),
        Moves::Theirs => wait("other workers copy the victims' partitions", &|table| {
            let is_elsewhere = |place: &Place| table.rows[place].owner.worker != before.rows[place].owner.worker;
            table.is_copying(ROWS) && own.iter().all(is_elsewhere)
        }),
        Moves::Again => wait("the victims copy their own partitions again", &|table| {
            table.is_copying(ROWS)
                && own.iter().all(|place| table.rows[place].owner.epoch > before.rows[place].owner.epoch)
        }),
        Moves::Held => {
            victims.workers.iter().for_each(|worker| fleet.wait_for_worker(worker, "suspect"));
            fleet.table()
        }
    })
}

/// Checks that exactly the expected partitions changed their owner or epoch, and returns them.
#[track_caller]
fn changed(
    moves: Moves,
    scene: &Scene,
    victims: &Victims,
    before: &Table,
    own: &BTreeSet<Place>,
    after: &Table,
) -> BTreeSet<Place> {
    let changes = before.changes(after);
    let places: BTreeSet<Place> = changes.iter().map(|change| change.place.clone()).collect();
    let is_theirs =
        |change: &Change| change.after.as_ref().is_some_and(|after| victims.workers.contains(&after.worker));
    match moves {
        Moves::None | Moves::Held => before.assert_unmoved(after),
        Moves::Theirs => {
            assert_eq!(&places, own, "the moved partitions must be the victims' partitions");
            assert!(changes.iter().all(Change::is_one_move), "{changes:#?}");
        }
        Moves::Again => {
            assert_eq!(&places, own, "the changed partitions must be the victims' partitions");
            assert!(changes.iter().all(is_theirs), "{changes:#?}");
        }
        Moves::ToThem => {
            // If several victims join, the first may pass on a partition that it has just received.
            let is_fine = |change: &Change| is_theirs(change) && (change.is_one_move() || victims.workers.len() > 1);
            assert!(changes.iter().all(is_fine), "{changes:#?}");
            let share = victims.workers.len() * ROWS.div_ceil(scene.fleet.workers.len());
            assert!(changes.len() <= share, "{} moves for a share of {share}", changes.len());
        }
    }
    places
}
