//! The random mode: runs all scenarios again and again in a shuffled order, several at a time. The seed decides the order and the
//! victims. How the scenarios overlap also depends on the machine.

use std::collections::BTreeSet;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use replisome_tests::random::Random;
use replisome_tests::wait;

use super::kinds::{self, Part};
use super::scenario::Scenario;
use super::world::World;

const AT_A_TIME: usize = 3;
/// The longest pause between the starts of two scenarios, in milliseconds.
const PAUSE_MS_MAX: u64 = 6_000;
/// After so many scenarios, all faults end, and each partition must be copied again.
const RECOVER_AFTER: usize = 8;
/// One fault can leave another one without an effect, such as a cut of a dead worker. This many must have had one.
const EFFECTIVE_PERCENT_MIN: usize = 80;

type Running<'a> = (BTreeSet<Part>, ScopedJoinHandle<'a, Result<(), String>>);

pub fn mix(scenarios: &[Scenario], time: Duration, world: &World<'_>, random: &mut Random) -> Result<(), String> {
    let (began, mut deck) = (Instant::now(), Vec::new());
    let (mut started, mut effective) = (0, 0);
    thread::scope(|scope| {
        let mut running: Vec<Running<'_>> = Vec::new();
        let mut finish = |(_, thread): Running<'_>| effective += usize::from(kinds::join(thread).is_ok());
        while began.elapsed() < time {
            if deck.is_empty() {
                deck.extend(scenarios);
            }
            let scenario = deck.swap_remove(random.below(deck.len() as u64) as usize);
            let parts = scenario.parts();
            running
                .extract_if(.., |(taken, thread)| thread.is_finished() || !taken.is_disjoint(&parts))
                .for_each(&mut finish);
            running.drain(..running.len().saturating_sub(AT_A_TIME - 1)).for_each(&mut finish);
            let mut own = Random::new(random.next_u64());
            running.push((parts, scope.spawn(move || kinds::inject(scenario, world, &mut own, false))));
            started += 1;
            wait::pass(Duration::from_millis(random.below(PAUSE_MS_MAX)));
            if started % RECOVER_AFTER == 0 {
                running.drain(..).for_each(&mut finish);
                world.wait_for_progress("between the faults");
            }
        }
        running.into_iter().for_each(finish);
    });
    let summary = format!("{effective} of {started} scenarios had their effect");
    world.timeline.summarise(&summary);
    if effective * 100 >= started * EFFECTIVE_PERCENT_MIN { Ok(()) } else { Err(summary) }
}
