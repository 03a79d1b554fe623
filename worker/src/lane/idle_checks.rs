//! When the idle partitions of a lane are checked. Pure.
//!
//! A check reads the committed offset and the metadata of both topics, which is about 300 bytes for each partition. An
//! idle partition writes and commits nothing, and its next record makes it part of each check again. So the more there
//! are, the longer they wait, but only while nothing suggests that another owner may exist.
//!
//! Only a check can tell a mirror that another one has replaced it. So a lane without any request checks a *sample*.

use tokio::time::Instant;

use crate::lane::claim::CHECK_EVERY;

const PARTITIONS_PER_ROUND: usize = 100;
const ROUNDS_MAX: usize = 60;
/// The same under suspicion.
const SUSPECTED_PER_ROUND: usize = 500;
const SUSPECTED_ROUNDS_MAX: usize = 2;

/// A *round* is one `CHECK_EVERY`, counted from the start of the lane.
#[derive(Debug)]
pub struct IdleChecks {
    started: Instant,
    checked_round: usize,
    /// The last round with any request.
    requested_round: usize,
    /// The round in which the last suspicion arose.
    suspected_round: Option<usize>,
}

impl IdleChecks {
    pub(super) fn new(started: Instant) -> Self {
        Self { started, checked_round: 0, requested_round: 0, suspected_round: None }
    }

    /// Brings the next check forward: the worker has no leader, or a check has found what may concern all partitions.
    pub fn suspect(&mut self, now: Instant) {
        self.suspected_round = Some(self.round(now));
    }

    /// Whether the idle ones of so many partitions are checked in this round.
    pub(super) fn take_turn(&mut self, partitions: usize, now: Instant) -> bool {
        let rounds = if self.suspected_round >= Some(self.checked_round) {
            partitions.div_ceil(SUSPECTED_PER_ROUND).min(SUSPECTED_ROUNDS_MAX)
        } else {
            (partitions / PARTITIONS_PER_ROUND).min(ROUNDS_MAX)
        };
        let round = self.round(now);
        if round >= self.checked_round + rounds {
            self.checked_round = round;
        }
        round == self.checked_round
    }

    /// The number of the sample to check, if the last round had no request.
    pub(super) fn sample(&self, now: Instant) -> Option<usize> {
        let round = self.round(now);
        (round >= self.requested_round + 2).then_some(round / 2)
    }

    pub(super) fn note_request(&mut self, now: Instant) {
        self.requested_round = self.round(now);
    }

    fn round(&self, now: Instant) -> usize {
        ((now - self.started).as_nanos() / CHECK_EVERY.as_nanos()) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of the first three checks.
    fn checks(partitions: usize, is_suspected: fn(u32) -> bool) -> Vec<u32> {
        let started = Instant::now();
        let mut checks = IdleChecks::new(started);
        let is_checked = |second: &u32| {
            let now = started + CHECK_EVERY * *second;
            let is_checked = checks.take_turn(partitions, now);
            if is_suspected(*second) {
                checks.suspect(now);
            }
            is_checked
        };
        (1..).filter(is_checked).take(3).collect()
    }

    #[test]
    fn many_partitions_wait_longer_unless_something_is_suspected() {
        assert_eq!(
            [199, 2_000, 9_000].map(|count| checks(count, |_| false)),
            [[1, 2, 3], [20, 40, 60], [60, 120, 180]]
        );
        assert_eq!([500, 9_000].map(|count| checks(count, |_| true)), [[2, 3, 4], [2, 4, 6]]);
        assert_eq!(checks(9_000, |second| second == 7), [8, 68, 128]);
    }
}
