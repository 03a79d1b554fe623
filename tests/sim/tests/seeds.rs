//! Simulates a few fleets: no invariant may be violated, and a repeated seed must give the same result. `make test-long`
//! runs a hundred, and checks that each kind of fault has an effect.
//!
//! The seeds start at `REPLISOME_TEST_SEED` (default 1), and those with a switch that far behind `SWITCH_FROM`.

use std::process::{Command, Stdio};

const SEEDS: &str = "5";
/// One in this number of seeds runs twice.
const TWICE_EACH: &str = "5";
/// As in `src/scenario.rs`.
const SWITCH_FROM: u64 = 2_000_000;

#[test]
fn seeds_violate_no_invariant_and_are_deterministic() {
    simulate(first_seed());
}

#[test]
fn interrupted_switches_violate_no_invariant_and_are_deterministic() {
    simulate(SWITCH_FROM + first_seed());
}

fn first_seed() -> u64 {
    std::env::var("REPLISOME_TEST_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"))
}

fn simulate(first: u64) {
    let output = Command::new(env!("CARGO_BIN_EXE_replisome-sim"))
        .args(["--seed", &first.to_string(), "--seeds", SEEDS, "--twice-each", TWICE_EACH])
        .stderr(Stdio::inherit())
        .output()
        .expect("the simulation runs");
    let said = String::from_utf8_lossy(&output.stdout);
    println!("seeds from {first}: {said}");
    assert!(output.status.success(), "{said}");
}
