//! How long a broker may wait before it answers a Fetch request. This follows from its last answers. Pure.
//!
//! A dense stream of small records would cause a request for each record. So the broker gathers them for a moment. Idle
//! partitions would cause requests without any result, each with a list of all partitions. So the broker waits longer.

use std::time::Duration;

use super::settings::FetchSettings;

/// How long a broker gathers records, unless it has `GATHER_BYTES` earlier.
const GATHER: Duration = Duration::from_millis(1);
const GATHER_BYTES: i32 = 16 << 10;
/// A stream is dense if the broker had records within this time.
const DENSE_WITHIN: Duration = Duration::from_millis(4);
/// After so many empty answers, the partitions of a broker count as idle.
const IDLE_AFTER: u32 = 10;
/// A partition that is new to a connection waits for the open request. This is the default of Java's consumer.
const IDLE_WAIT_MAX: Duration = Duration::from_millis(500);

/// How records arrive at a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flow {
    Dense,
    Sparse,
    /// So many answers in a row were empty.
    Empty(u32),
}

impl Flow {
    /// The flow after an answer for which the broker has waited so long.
    pub(super) fn after(self, has_records: bool, waited: Duration) -> Self {
        match (has_records, self) {
            (true, _) if waited <= DENSE_WITHIN => Self::Dense,
            (true, _) => Self::Sparse,
            (false, Self::Empty(answers)) => Self::Empty(answers.saturating_add(1)),
            (false, _) => Self::Empty(1),
        }
    }

    /// The settings for the next request. With `fetch.min.bytes`, the user has decided how long records may wait.
    pub(super) fn adjust(self, settings: FetchSettings, partitions: usize) -> FetchSettings {
        match self {
            _ if settings.bytes_min > 1 => settings,
            Self::Dense => FetchSettings { wait: settings.wait.min(GATHER), bytes_min: GATHER_BYTES, ..settings },
            Self::Empty(IDLE_AFTER..) => {
                let longer = Duration::from_millis(partitions as u64 / 2).min(IDLE_WAIT_MAX);
                FetchSettings { wait: settings.wait.max(longer), ..settings }
            }
            Self::Sparse | Self::Empty(_) => settings,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The wait in milliseconds and the minimum size for 1,000 partitions, after answers with or without records.
    fn request(bytes_min: i32, answers: &[(bool, u64)]) -> (u128, i32) {
        let wait = Duration::from_millis(100);
        let settings = FetchSettings { wait, bytes_min, bytes_max: 1 << 20, partition_bytes_max: 1 << 20 };
        let after = |flow: Flow, &(has_records, ms): &(bool, u64)| flow.after(has_records, Duration::from_millis(ms));
        let adjusted = answers.iter().fold(Flow::Sparse, after).adjust(settings, 1_000);
        (adjusted.wait.as_millis(), adjusted.bytes_min)
    }

    #[test]
    fn only_a_dense_stream_is_gathered() {
        assert_eq!(request(1, &[(true, 1)]), (GATHER.as_millis(), GATHER_BYTES));
        assert_eq!(request(1, &[(true, 1), (false, 1)]), (100, 1));
        assert_eq!(request(1, &[(true, 50)]), (100, 1));
    }

    #[test]
    fn idle_partitions_wait_longer_but_their_next_record_does_not() {
        assert_eq!(request(1, &[(false, 100); 9]), (100, 1));
        assert_eq!(request(1, &[(false, 100); 10]), (500, 1));
    }

    #[test]
    fn a_minimum_size_of_the_user_stays() {
        assert_eq!(request(9_000, &[(true, 1)]), (100, 9_000));
        assert_eq!(request(9_000, &[(false, 100); 10]), (100, 9_000));
    }
}
