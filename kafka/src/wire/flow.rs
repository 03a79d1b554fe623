//! How much a Fetch request asks for, how long a broker may wait before it answers, and how long answers may lie unread. Pure.
//!
//! One request is open at a time. So the longer an answer takes, over a long link or from tiered storage, the more is requested.
//!
//! A dense stream of small records would cause a request for each record. So the broker gathers them for a moment. Idle
//! partitions would cause requests without any result, each with a list of all partitions. So the broker waits longer.
//!
//! Waking up costs more than handling an answer, and brokers send an answer in several parts. So the client *rests* after a
//! request for a dense stream: it sleeps without watching its connections, and then reads all answers at once.

use std::time::Duration;

use super::connection::ANSWER_BYTES_MAX;
use super::settings::FetchSettings;

/// How long a broker gathers records, unless it has `GATHER_BYTES` earlier.
const GATHER: Duration = Duration::from_millis(1);
const GATHER_BYTES: i32 = 16 << 10;
/// The rest after such a request: the gathering, and the time that the broker needs for its answer.
const GATHER_REST: Duration = Duration::from_millis(2);
/// A stream is dense if the broker had records within this time.
const DENSE_WITHIN: Duration = Duration::from_millis(4);
/// After so many empty answers, the partitions of a broker count as idle.
const IDLE_AFTER: u32 = 10;
/// A partition that is new to a connection waits for the open request. This is the default of Java's consumer.
const IDLE_WAIT_MAX: Duration = Duration::from_millis(500);
/// How much is read in one round trip at least. Little memory stays in the processor's cache. The memory of an answer is free only
/// when all its batches are written.
const FETCH_BYTES_MIN: u64 = 512 << 10;
/// What a connection can transfer in a second, so that one request at a time keeps it busy.
const BYTES_PER_SECOND: u64 = 400_000_000;
/// A broker that needs longer for an answer reads from slow storage. Shorter times vary with the load of both machines.
const SLOW: Duration = Duration::from_millis(50);
/// The least and the greatest time for reading records that exist. Kafka 3.6 and 3.7 give up a read from tiered storage after the
/// wait of the request. The first value is the default of later releases.
const READ_WAITS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

/// What the reads of a request need.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Wanted {
    pub partitions: usize,
    /// Whether records are known to exist.
    pub has_lag: bool,
    /// The longest wait for new records.
    pub wait_max: Option<Duration>,
    /// How long the broker has worked on the last answer for them.
    pub effort: Duration,
    /// The limit under a quota.
    pub bytes_max: Option<i32>,
    /// The size of a batch that must fit.
    pub batch_bytes: usize,
}

/// How records arrive at a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flow {
    /// The last answer was large. More may be waiting.
    Bulk,
    Dense,
    Sparse,
    /// So many answers in a row were empty.
    Empty(u32),
}

impl Flow {
    /// The flow after an answer with so many bytes of batches, for which the broker has waited so long.
    pub(super) fn after(self, bytes: usize, waited: Duration) -> Self {
        match (bytes, self) {
            (0, Self::Empty(answers)) => Self::Empty(answers.saturating_add(1)),
            (0, _) => Self::Empty(1),
            _ if bytes >= GATHER_BYTES as usize => Self::Bulk,
            _ if waited <= DENSE_WITHIN => Self::Dense,
            _ => Self::Sparse,
        }
    }

    /// The rest after the next Fetch request.
    pub(super) fn rest(self) -> Option<Duration> {
        (self == Self::Dense).then_some(GATHER_REST)
    }

    /// The settings for the next request on one of so many connections.
    pub(super) fn request(
        self,
        settings: FetchSettings,
        wanted: Wanted,
        round_trip: Duration,
        connections: usize,
    ) -> FetchSettings {
        let time = round_trip + if wanted.effort >= SLOW { wanted.effort } else { Duration::ZERO };
        let in_transit = BYTES_PER_SECOND * time.as_millis() as u64 / 1_000;
        let share = in_transit.min(settings.bytes_max.unsigned_abs().into()) / connections.max(1) as u64;
        let bytes = share.max(FETCH_BYTES_MIN) as i32;
        let bytes = bytes.min(settings.bytes_max).min(wanted.bytes_max.unwrap_or(i32::MAX));
        let batch = wanted.batch_bytes.min(ANSWER_BYTES_MAX / 2) as i32;
        let (bytes_max, partition_bytes_max) = (bytes.max(batch), settings.partition_bytes_max.min(bytes).max(batch));
        let settings = self.adjust(FetchSettings { bytes_max, partition_bytes_max, ..settings }, wanted.partitions);
        match wanted.has_lag {
            // Without a minimum size, the broker waits only for its storage.
            true => FetchSettings { wait: patience(wanted.effort).max(READ_WAITS.0), bytes_min: 0, ..settings },
            false => FetchSettings { wait: settings.wait.min(wanted.wait_max.unwrap_or(Duration::MAX)), ..settings },
        }
    }

    /// Sets the wait for new records. With `fetch.min.bytes`, the user has decided how long they may wait.
    fn adjust(self, settings: FetchSettings, partitions: usize) -> FetchSettings {
        match self {
            _ if settings.bytes_min > 1 => settings,
            Self::Bulk | Self::Dense => {
                FetchSettings { wait: settings.wait.min(GATHER), bytes_min: GATHER_BYTES, ..settings }
            }
            Self::Empty(IDLE_AFTER..) => {
                let longer = Duration::from_millis(partitions as u64 / 2).min(IDLE_WAIT_MAX);
                FetchSettings { wait: settings.wait.max(longer), ..settings }
            }
            Self::Sparse | Self::Empty(_) => settings,
        }
    }
}

/// The settings while the answers of all brokers may have only so many bytes.
pub(super) fn within(settings: FetchSettings, bytes: Option<usize>) -> FetchSettings {
    let limit = bytes.and_then(|bytes| i32::try_from(bytes).ok()).unwrap_or(i32::MAX);
    FetchSettings { bytes_max: settings.bytes_max.min(limit.max(FETCH_BYTES_MIN as i32)), ..settings }
}

/// How long a broker may work on an answer, if the last one took so long.
pub(super) fn patience(effort: Duration) -> Duration {
    effort.saturating_mul(4).min(READ_WAITS.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The wait in milliseconds and the minimum size for 1,000 partitions, after answers with or without records.
    fn request(bytes_min: i32, answers: &[(bool, u64)]) -> (u128, i32) {
        let wait = Duration::from_millis(100);
        let settings = FetchSettings { wait, bytes_min, bytes_max: 1 << 20, partition_bytes_max: 1 << 20 };
        let after = |flow: Flow, &(has_records, ms): &(bool, u64)| {
            flow.after(usize::from(has_records), Duration::from_millis(ms))
        };
        let adjusted = answers.iter().fold(Flow::Sparse, after).adjust(settings, 1_000);
        (adjusted.wait.as_millis(), adjusted.bytes_min)
    }

    #[test]
    fn a_request_and_its_wait_grow_with_the_time_of_answers() {
        let wait = Duration::from_millis(100);
        let settings = FetchSettings { wait, bytes_min: 1, bytes_max: 12 << 20, partition_bytes_max: 4 << 20 };
        let request = |ms| {
            let wanted = Wanted { has_lag: true, effort: Duration::from_millis(ms), ..Wanted::default() };
            let request = Flow::Bulk.request(settings, wanted, Duration::ZERO, 1);
            (request.partition_bytes_max >> 10, request.wait.as_millis(), request.bytes_min)
        };
        let expected = [(512, 500, 0), (4_096, 1_200, 0), (4_096, 30_000, 0)];
        assert_eq!([2, 300, 20_000].map(request), expected);
    }

    #[test]
    fn a_lack_of_memory_makes_requests_smaller_but_not_empty() {
        let settings = FetchSettings { wait: GATHER, bytes_min: 1, bytes_max: 24 << 20, partition_bytes_max: 4 << 20 };
        let kib = |bytes| within(settings, bytes).bytes_max >> 10;
        assert_eq!([None, Some(usize::MAX), Some(6 << 20), Some(0)].map(kib), [24 << 10, 24 << 10, 6 << 10, 512]);
    }

    #[test]
    fn only_a_dense_stream_is_gathered() {
        assert_eq!(request(1, &[(true, 1)]), (GATHER.as_millis(), GATHER_BYTES));
        assert_eq!(request(1, &[(true, 1), (false, 1)]), (100, 1));
        assert_eq!(request(1, &[(true, 50)]), (100, 1));
    }

    #[test]
    fn neither_a_backlog_nor_a_single_record_waits_for_a_rest() {
        let rest = |bytes, ms| Flow::Sparse.after(bytes, Duration::from_millis(ms)).rest();
        assert_eq!([rest(100, 1), rest(100, 50), rest(64 << 10, 1), rest(0, 1)], [Some(GATHER_REST), None, None, None]);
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
