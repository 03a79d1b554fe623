//! Measures when records arrive, with an independent consumer of the target and its own clock.
//!
//! Records pauses and the progress so far. `audit` checks the content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use common::ids::TopicPartition;
use kafka_core::error::Error;
use kafka_net::librdkafka::mock::PlainReader;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::producer;
use crate::output::failure::Failure;

/// How often the reader checks whether it must stop.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// The arrivals of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arrived {
    /// The number of records, including repeated ones.
    pub records: u64,
    /// The number of the first record that has not arrived.
    pub next: u64,
    /// The arrival times, without duplicates.
    times: Vec<Instant>,
}

impl Arrived {
    /// Adds a record with this number.
    pub fn add(&mut self, number: Option<u64>, now: Instant) {
        self.records += 1;
        self.next = self.next.max(number.map_or(0, |number| number + 1));
        // Pauses are measured in milliseconds.
        if self.times.last().is_none_or(|last| now.duration_since(*last) >= Duration::from_millis(1)) {
            self.times.push(now);
        }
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
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<(), Error>>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    log: Mutex<Log>,
}

impl Arrivals {
    /// Starts to measure.
    pub fn watch(reader: PlainReader) -> Self {
        let shared = Arc::new(Shared::default());
        let thread = thread::spawn({
            let shared = Arc::clone(&shared);
            move || follow(&reader, &shared)
        });
        Self { shared, thread: Some(thread) }
    }

    /// The arrivals so far. The reader waits while the lock is held.
    pub fn log(&self) -> MutexGuard<'_, Log> {
        self.shared.log.lock()
    }

    /// Returns the error of the reader if it has stopped by itself.
    pub fn check(&mut self) -> Result<(), Failure> {
        if self.thread.as_ref().is_some_and(JoinHandle::is_finished) { self.stop() } else { Ok(()) }
    }

    /// Stops measuring. Returns the error of the reader, even if it has stopped before.
    pub fn stop(&mut self) -> Result<(), Failure> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let ended = self.thread.take().map_or(Ok(Ok(())), JoinHandle::join);
        Ok(ended.map_err(|_| Failure::failed("the consumer of the target panicked"))??)
    }
}

impl Drop for Arrivals {
    fn drop(&mut self) {
        // The result is no longer needed.
        let _ = self.stop();
    }
}

fn follow(reader: &PlainReader, shared: &Shared) -> Result<(), Error> {
    while !shared.stop.load(Ordering::Relaxed) {
        reader.next(POLL_TIMEOUT, |partition, record| {
            let (number, now) = (producer::number(record.key), Instant::now());
            let mut log = shared.log.lock();
            log.entry(partition).or_default().add(number, now);
        })?;
    }
    Ok(())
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
            times.iter().zip(0..).for_each(|(time, number)| arrived.add(Some(number), at(*time)));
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
            arrived.add(Some(number), now);
        }
        assert_eq!((arrived.records, arrived.next), (6, 4));
    }
}
