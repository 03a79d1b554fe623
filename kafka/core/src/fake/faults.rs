//! Random faults of an in-memory cluster, generated from a seed.

use crate::error::ErrorKind;

/// The rate of each random fault in thousandths. The default is 0 for all.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Faults {
    /// The seed of the random numbers. The same seed and the same calls give the same results.
    pub seed: u64,
    /// A queued record, and all later ones of its partition, are not written in this call of `serve`.
    pub write_delay: u32,
    /// A written record, and all later ones of its partition, are not acknowledged in this call of `serve`.
    pub acknowledgement_delay: u32,
    /// A record is permanently refused with one of `refusals`.
    pub refused: u32,
    pub refusals: Vec<ErrorKind>,
    /// The record after a refused one was in the same batch and fails with the same error.
    pub same_batch: u32,
    /// A queued record is written although its sink has ended (fatal error, purge or drop).
    pub late_write: u32,
    /// The connection ends after a batch was written, and all batches on their way have no response.
    pub connection_lost: u32,
    /// A read of whole batches returns none although there are some, as from a remote store that is too slow.
    pub empty_answer: u32,
    /// A commit fails and stores nothing.
    pub commit_lost: u32,
    /// A commit stores everything but reports a failure.
    pub commit_unknown: u32,
}

impl Faults {
    /// No faults.
    pub fn none() -> Self {
        Self {
            seed: 0,
            write_delay: 0,
            acknowledgement_delay: 0,
            refused: 0,
            refusals: vec![ErrorKind::RecordTooLarge],
            same_batch: 0,
            late_write: 0,
            connection_lost: 0,
            empty_answer: 0,
            commit_lost: 0,
            commit_unknown: 0,
        }
    }

    /// Delays, late writes, empty responses and failed commits, and sometimes a refused record.
    pub fn rough(seed: u64) -> Self {
        Self {
            seed,
            write_delay: 300,
            acknowledgement_delay: 300,
            refused: 5,
            refusals: vec![ErrorKind::RecordTooLarge, ErrorKind::InvalidRecord, ErrorKind::InvalidTimestamp],
            same_batch: 300,
            late_write: 500,
            connection_lost: 50,
            empty_answer: 400,
            commit_lost: 100,
            commit_unknown: 100,
        }
    }
}

impl Default for Faults {
    fn default() -> Self {
        Self::none()
    }
}

/// How a commit fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommitFault {
    /// Nothing is stored.
    Lost,
    /// Everything is stored, but the response is lost.
    Unknown,
    /// The response is lost, and everything is stored later, when the test calls `store_late_commits`.
    Late,
}

/// A xorshift generator: small, and with the same results on every machine.
#[derive(Debug)]
pub(super) struct Dice(u64);

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        // Zero is a fixed point of xorshift, and small seeds would start with similar numbers.
        Self((seed ^ 0x9E37_79B9_7F4A_7C15).wrapping_mul(0xD134_2543_DE82_EF95) | 1)
    }

    /// Returns true in `rate` of a thousand cases. Draws no number if the rate is 0.
    pub(super) fn hits(&mut self, rate: u32) -> bool {
        rate > 0 && self.draw() % 1000 < u64::from(rate)
    }

    /// One of these items, if there are any.
    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        let count = u64::try_from(choices.len()).ok().filter(|count| *count > 0)?;
        choices.get(usize::try_from(self.draw() % count).ok()?).copied()
    }

    fn draw(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 16
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_kept_and_a_seed_repeats_itself() {
        let draws = |seed| {
            let mut dice = Dice::new(seed);
            (0..10_000).map(|_| dice.hits(300)).collect::<Vec<_>>()
        };
        for seed in [0, 1, 2, u64::MAX] {
            let hits = draws(seed).iter().filter(|hit| **hit).count();
            assert!((2_700..3_300).contains(&hits), "seed {seed}: {hits}");
        }
        assert_eq!(draws(7), draws(7));
        assert_ne!(draws(7), draws(8));
    }
}
