//! Measures when records arrive, with an independent consumer of the target and its own clock.
//!
//! Records pauses and the progress so far. `audit` checks the content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::clock::now_ms;
use common::ids::TopicPartition;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::background::Background;
use super::producer;
use super::reader::Reader;

/// The longest pause of each partition.
pub type Silences = BTreeMap<TopicPartition, Duration>;

/// The arrivals of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arrived {
    /// The number of records, including repeated ones.
    pub records: u64,
    /// The number of the first record that has not arrived.
    pub next: u64,
    /// The arrival times, without duplicates.
    times: Vec<Instant>,
    /// For each of them, the age of the first record in milliseconds.
    latencies_ms: Vec<u32>,
}

impl Arrived {
    /// Adds a record with this number.
    pub fn add(&mut self, number: Option<u64>, latency_ms: u32, now: Instant) {
        self.records += 1;
        self.next = self.next.max(number.map_or(0, |number| number + 1));
        // Pauses are measured in milliseconds.
        if self.times.last().is_none_or(|last| now.duration_since(*last) >= Duration::from_millis(1)) {
            self.times.push(now);
            self.latencies_ms.push(latency_ms);
        }
    }

    pub fn latencies_ms_since(&self, from: Instant) -> &[u32] {
        &self.latencies_ms[self.times.partition_point(|time| *time < from)..]
    }

    /// The longest interval without an arrival that overlaps the time between `from` and `to`.
    pub fn longest_silence(&self, from: Instant, to: Instant) -> Duration {
        let before = self.times.iter().rev().find(|time| **time <= from).copied().unwrap_or(from);
        let inside = self.times.iter().copied().filter(|time| (from..=to).contains(time)).chain([to]);
        let gaps = inside.scan(before, |last, time| Some(time.duration_since(std::mem::replace(last, time))));
        gaps.max().unwrap_or_default()
    }
}

/// The arrivals of all partitions.
pub type Log = BTreeMap<TopicPartition, Arrived>;

/// Measures arrivals until it is dropped.
pub struct Arrivals {
    pub thread: Background,
    log: Arc<Mutex<Log>>,
}

impl Arrivals {
    /// Starts to measure.
    pub fn watch(mut reader: Reader) -> Self {
        let log = Arc::new(Mutex::new(Log::new()));
        let shared = Arc::clone(&log);
        let thread = Background::start(move |may_go_on| {
            while may_go_on() {
                reader.next(|partition, record| {
                    let now = Instant::now();
                    let latency_ms = record.timestamp_ms.and_then(|sent_ms| u32::try_from(now_ms() - sent_ms).ok());
                    let mut log = shared.lock();
                    log.entry(partition.clone()).or_default().add(
                        producer::number(record),
                        latency_ms.unwrap_or(0),
                        now,
                    );
                })?;
            }
            Ok(())
        });
        Self { thread, log }
    }

    /// The arrivals so far. The reader waits while the lock is held.
    pub fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock()
    }

    pub fn silences(&self, from: Instant) -> Silences {
        let now = Instant::now();
        self.log().iter().map(|(name, arrived)| (name.clone(), arrived.longest_silence(from, now))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_includes_intervals_at_both_ends_of_the_window() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let silence = |times: &[u64], from, to| {
            let mut arrived = Arrived::default();
            times.iter().zip(0..).for_each(|(time, number)| arrived.add(Some(number), 0, at(*time)));
            arrived.longest_silence(at(from), at(to)).as_millis()
        };
        assert_eq!(silence(&[], 0, 70), 70);
        assert_eq!(silence(&[40, 50], 0, 70), 40);
        assert_eq!(silence(&[10, 20], 0, 70), 50);
        assert_eq!(silence(&[10, 100, 110], 50, 120), 90);
        assert_eq!(silence(&[10, 40, 200], 30, 60), 30);
    }

    #[test]
    fn repeated_records_count_but_make_no_progress() {
        let (mut arrived, now) = (Arrived::default(), Instant::now());
        for number in [0, 1, 2, 1, 2, 3] {
            arrived.add(Some(number), 0, now);
        }
        assert_eq!((arrived.records, arrived.next), (6, 4));
    }
}
