//! Simulates a few fleets: no invariant may be violated, and a repeated seed must give the same result. `make test-long`
//! runs a hundred, and checks that each kind of fault has an effect.
//!
//! The seeds start at `REPLISOME_TEST_SEED` (default 1), and those with a switch that far behind the first seed of
//! their scenario.

use std::process::{Command, Stdio};

/// As in `src/scenario.rs`.
const SWITCH_FROM: u64 = 2_000_000;
const ROLLING_FROM: u64 = 3_000_000;
const CONSISTENT_FROM: u64 = 4_000_000;

#[test]
fn seeds_violate_no_invariant_and_are_deterministic() {
    simulate(first_seed(), "5");
}

#[test]
fn interrupted_switches_violate_no_invariant_and_are_deterministic() {
    simulate(SWITCH_FROM + first_seed(), "5");
}

#[test]
fn rolling_switches_violate_no_invariant_and_are_deterministic() {
    simulate(ROLLING_FROM + first_seed(), "2");
}

#[test]
fn consistent_failovers_violate_no_invariant_and_are_deterministic() {
    simulate(CONSISTENT_FROM + first_seed(), "3");
}

fn first_seed() -> u64 {
    std::env::var("REPLISOME_TEST_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"))
}

/// One of the seeds runs twice.
fn simulate(first: u64, seeds: &str) {
    let output = Command::new(env!("CARGO_BIN_EXE_replisome-sim"))
        .args(["--seed", &first.to_string(), "--seeds", seeds, "--twice-each", seeds])
        .stderr(Stdio::inherit())
        .output()
        .expect("the simulation runs");
    let said = String::from_utf8_lossy(&output.stdout);
    println!("seeds from {first}: {said}");
    assert!(output.status.success(), "{said}");
}
