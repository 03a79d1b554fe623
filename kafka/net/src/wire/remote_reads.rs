//! Limits how many partitions of a Fetch request may need tiered storage, while the broker cannot keep up. It does no
//! I/O.
//!
//! From Kafka 4.2 on, a broker starts a task for each such partition (KAFKA-14915). By default, all its clients share
//! 10 threads and a queue of 100, and a further task fails with UNKNOWN_SERVER_ERROR. A client cannot see which offsets
//! are remote, so the limit begins with the first sign of overload.

use std::time::{Duration, Instant};

/// Leaves most of the broker's queue to other clients.
const READS_MAX: usize = 30;
/// A little less than the default of `remote.fetch.max.wait.ms`, after which a broker responds with what it has.
const TIMED_OUT_AFTER: Duration = Duration::from_millis(450);
/// A broker reads `READS_MAX` local partitions in less time.
const REMOTE_AFTER: Duration = Duration::from_millis(50);
/// How long the limit outlasts the last sign of remote reads.
const LIMITED_FOR: Duration = Duration::from_secs(5);

/// The limit of one connection.
#[derive(Debug, Default)]
pub(super) struct RemoteReads {
    limited_until: Option<Instant>,
}

impl RemoteReads {
    pub fn limit(&self, now: Instant) -> Option<usize> {
        self.limited_until.is_some_and(|until| now < until).then_some(READS_MAX)
    }

    pub fn on_overload(&mut self, now: Instant) {
        self.limited_until = Some(now + LIMITED_FOR);
    }

    /// `unserved` partitions have got none of their records, although the response had room.
    pub fn on_response(&mut self, broker_time: Duration, unserved: usize, now: Instant) {
        let has_timed_out = broker_time >= TIMED_OUT_AFTER && unserved > READS_MAX;
        let is_still_remote = broker_time >= REMOTE_AFTER && self.limit(now).is_some();
        if has_timed_out || is_still_remote {
            self.on_overload(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_begins_with_an_overload_and_ends_when_responses_are_quick() {
        let start = Instant::now();
        let mut reads = RemoteReads::default();
        for (second, broker_ms, unserved, is_limited) in [
            (0, 900, 0, false),
            (1, 5, 90, false),
            (2, 500, 90, true),
            (6, 150, 0, true),
            (10, 5, 0, true),
            (11, 5, 0, false),
        ] {
            let now = start + Duration::from_secs(second);
            reads.on_response(Duration::from_millis(broker_ms), unserved, now);
            assert_eq!(reads.limit(now).is_some(), is_limited, "at second {second}");
        }
    }
}
