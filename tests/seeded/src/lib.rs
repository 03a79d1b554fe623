//! Seeds property tests, so that a failure can be repeated.

use std::hash::{BuildHasher, RandomState};

use proptest::test_runner::{Config, RngSeed};

/// A proptest configuration with this number of cases. Prints the seed, with the command that repeats the run.
pub fn cases(cases: u32) -> Config {
    let mut config = Config { cases, failure_persistence: None, ..Config::default() };
    let seed = match config.rng_seed {
        RngSeed::Fixed(seed) => seed,
        RngSeed::Random => RandomState::new().hash_one(cases),
    };
    println!("seed {seed}; repeat with PROPTEST_RNG_SEED={seed} make test");
    config.rng_seed = RngSeed::Fixed(seed);
    config
}
