//! Simulates a few fleets: no invariant may be violated, and a repeated seed must give the same result. `make test-long`
//! runs a hundred, and checks that each kind of fault has an effect.
//!
//! The seeds start at `REPLISOME_TEST_SEED` (default 1).

use std::process::{Command, Stdio};

const SEEDS: &str = "5";
/// One in this number of seeds runs twice.
const TWICE_EACH: &str = "5";

#[test]
fn seeds_violate_no_invariant_and_are_deterministic() {
    let first = std::env::var("REPLISOME_TEST_SEED").unwrap_or_else(|_| "1".to_owned());
    let output = Command::new(env!("CARGO_BIN_EXE_replisome-sim"))
        .args(["--seed", &first, "--seeds", SEEDS, "--twice-each", TWICE_EACH])
        .stderr(Stdio::inherit())
        .output()
        .expect("the simulation runs");
    let said = String::from_utf8_lossy(&output.stdout);
    println!("seeds from {first}: {said}");
    assert!(output.status.success(), "{said}");
}
