//! Measures how many seeds it takes to find each planted bug, which shows how good the simulation is.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use common::bug::Bug;

use crate::batch::Batch;
use crate::scenario::{CONSISTENT_FROM, ROLLING_FROM, SWITCH_FROM};

/// The distance between the first seeds of two searches for a bug.
const SEARCH_DISTANCE: u64 = 1_000;
/// The maximum number of seeds per search.
const SEEDS_MAX: u64 = 100;
/// The simulation does not judge the regular sync of groups, and has no schema registries.
const NOT_SIMULATED: [Bug; 2] = [Bug::GroupAhead, Bug::BareSchemaId];

/// The results for one bug.
struct Hunt {
    bug: Bug,
    searches: u8,
    /// The violated invariant and the number of seeds, per search.
    finds: Vec<(String, u64)>,
}

/// Searches for each bug whose name starts with `prefix` and prints a table. Fails if a search finds nothing.
pub fn run(prefix: &str, searches: u8, jobs: usize) -> ExitCode {
    let bugs: Vec<Bug> =
        Bug::ALL.iter().filter(|bug| bug.name().starts_with(prefix) && !NOT_SIMULATED.contains(bug)).copied().collect();
    let next = AtomicUsize::new(0);
    let hunt = || {
        let mut hunts = Vec::new();
        while let Some(bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
            hunts.push(Hunt::of(*bug, searches));
        }
        hunts
    };
    let mut hunts: Vec<Hunt> = thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(hunt)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a hunt does not panic")).collect()
    });
    hunts.sort_by_key(|hunt| bugs.iter().position(|bug| *bug == hunt.bug));
    println!("| bug | seeds needed | median | found as |\n| --- | --- | --- | --- |");
    hunts.iter().for_each(|hunt| println!("{}", hunt.row()));
    if hunts.iter().all(Hunt::is_always_found) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl Hunt {
    fn of(bug: Bug, searches: u8) -> Self {
        let scenario_from = match bug {
            Bug::SwitchAtCurrentEnd | Bug::SwitchUnconfirmed => SWITCH_FROM,
            Bug::UntaggedSuccessor => ROLLING_FROM,
            Bug::WholeAtMarker | Bug::UnclosedCut => CONSISTENT_FROM,
            _ => 0,
        };
        let find = |search: u64| {
            let first = scenario_from + search * SEARCH_DISTANCE + 1;
            let batch = Batch { first, seeds: SEEDS_MAX, jobs: 1, twice_each: None, stops: true, bug: Some(bug) };
            batch.first_violation().map(|(seed, invariant)| (invariant, seed - first + 1))
        };
        let hunt = Self { bug, searches, finds: (0..searches.into()).filter_map(find).collect() };
        eprintln!("{}", hunt.row());
        hunt
    }

    fn is_always_found(&self) -> bool {
        self.finds.len() == usize::from(self.searches)
    }

    fn row(&self) -> String {
        let mut seeds: Vec<u64> = self.finds.iter().map(|(_, seeds)| *seeds).collect();
        let list = seeds.iter().map(u64::to_string).collect::<Vec<_>>().join(" ");
        seeds.sort_unstable();
        let median = seeds.get(seeds.len() / 2).filter(|_| self.is_always_found());
        let median = median.map_or_else(|| "not always found".to_owned(), u64::to_string);
        let mut invariants = BTreeMap::<&str, usize>::new();
        self.finds.iter().for_each(|(invariant, _)| *invariants.entry(invariant).or_default() += 1);
        let invariants: Vec<String> = invariants.iter().map(|(name, times)| format!("{name} {times}×")).collect();
        format!("| {} | {list} | {median} | {} |", self.bug.name(), invariants.join(", "))
    }
}
