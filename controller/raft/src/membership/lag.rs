//! Decides whether a follower stays behind: it lacks an entry that the leader has had for ten seconds. Pure.
//!
//! The number of missing entries alone cannot tell: in a busy fleet, a distant follower always lacks the latest ones.

use std::collections::VecDeque;
use std::time::Duration;

pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// They span ten seconds: much longer than the largest entry needs on the slowest supported link.
const SAMPLES: usize = 11;

/// The last index of the leader's log at each recent sample, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct LogHistory(VecDeque<u64>);

impl LogHistory {
    /// Adds a sample; `None` while this node does not lead.
    pub fn record(&mut self, last_index: Option<u64>) {
        match last_index {
            Some(index) => self.0.push_back(index),
            None => self.0.clear(),
        }
        if self.0.len() > SAMPLES {
            self.0.pop_front();
        }
    }

    /// How many entries a follower lacks that has the log up to `matched`; 0 unless it stays behind.
    pub fn entries_behind(&self, matched: u64) -> u64 {
        if self.0.len() == SAMPLES && matched < self.0[0] { self.0[SAMPLES - 1].saturating_sub(matched) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_behind_if_it_lacks_an_entry_for_ten_seconds_of_one_leadership() {
        let mut history = LogHistory::default();
        for second in 1..=10 {
            history.record(Some(second * 100));
        }
        assert_eq!(history.entries_behind(0), 0);
        history.record(Some(1_100));
        assert_eq!(history.entries_behind(99), 1_001);
        assert_eq!(history.entries_behind(100), 0);
        history.record(Some(1_200));
        assert_eq!(history.entries_behind(100), 1_100);
        history.record(None);
        history.record(Some(1_300));
        assert_eq!(history.entries_behind(100), 0);
    }
}
