//! Writes the same number of records to each partition, at a constant rate that is slow enough to watch.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use common::ids::TopicPartition;
use kafka_core::error::Error;
use kafka_net::librdkafka::mock::{PlainRecord, PlainWriter};
use tokio::time::Instant;

use super::clusters::{self, Clusters};
use crate::output::failure::Failure;

/// The pace of the script. An embedded broker stores 5 MiB per partition, which is enough for three minutes.
pub const BRISK: Pace = Pace { records_per_second: 200, interval: Duration::from_millis(100) };
/// The pace of a fleet that is kept. A route can be paused for a quarter of an hour before the source drops its records.
pub const GENTLE: Pace = Pace { records_per_second: 40, interval: Duration::from_millis(200) };
/// The size of each value in bytes.
const RECORD_BYTES: usize = 100;

/// How fast each partition is written.
#[derive(Clone, Copy)]
pub struct Pace {
    pub records_per_second: u32,
    /// The interval between writes. An embedded broker serves one batch per partition at a time, and scans all batches to find it.
    interval: Duration,
}

/// How long the producer collects a batch.
const LINGER: Duration = Duration::from_millis(20);

/// A running producer. Dropping it stops it.
pub struct Producer {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<(), Error>>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    /// The number of records written to each partition.
    records: AtomicU64,
}

impl Producer {
    /// Starts to write to all partitions of the source.
    pub fn start(clusters: &Clusters, pace: Pace) -> Result<Self, Failure> {
        let writer = clusters.writer(LINGER)?;
        let shared = Arc::new(Shared::default());
        let thread = thread::spawn({
            let shared = Arc::clone(&shared);
            move || produce(writer, &clusters::partitions(), pace, &shared)
        });
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The number of records written to each partition so far.
    pub fn records(&self) -> u64 {
        self.shared.records.load(Ordering::Relaxed)
    }

    /// Stops the producer and waits until all records are written. Returns its error, even if it has stopped before.
    pub fn stop(&mut self) -> Result<(), Failure> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let ended = self.thread.take().map_or(Ok(Ok(())), JoinHandle::join);
        Ok(ended.map_err(|_| Failure::failed("the producer panicked"))??)
    }

    /// Returns the error of the producer if it has stopped by itself.
    pub fn check(&mut self) -> Result<(), Failure> {
        if self.thread.as_ref().is_some_and(JoinHandle::is_finished) { self.stop() } else { Ok(()) }
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        // The demo has ended, so errors of the producer no longer matter.
        let _ = self.stop();
    }
}

fn produce(writer: PlainWriter, partitions: &[TopicPartition], pace: Pace, shared: &Shared) -> Result<(), Error> {
    let (started, mut random) = (Instant::now(), 0x9E37_79B9_7F4A_7C15_u64);
    while !shared.stop.load(Ordering::Relaxed) {
        let due = started.elapsed().as_millis() * u128::from(pace.records_per_second) / 1_000;
        for number in shared.records.load(Ordering::Relaxed)..u64::try_from(due).unwrap_or(u64::MAX) {
            let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let timestamp_ms = i64::try_from(since_epoch.as_millis()).unwrap_or(0);
            for partition in partitions {
                let (key, value) = (number.to_string(), value(&mut random));
                writer.write(partition, PlainRecord { timestamp_ms, key: key.as_bytes(), value: &value })?;
            }
            shared.records.store(number + 1, Ordering::Relaxed);
        }
        thread::sleep(pace.interval);
    }
    writer.finish()
}

/// The number of a record within its partition, from its key.
pub fn number(key: Option<&[u8]>) -> Option<u64> {
    std::str::from_utf8(key?).ok()?.parse().ok()
}

/// A unique value.
fn value(random: &mut u64) -> Vec<u8> {
    let mut value = Vec::with_capacity(RECORD_BYTES);
    while value.len() < RECORD_BYTES {
        // xorshift: random enough that compression does not shrink the records.
        *random ^= *random << 13;
        *random ^= *random >> 7;
        *random ^= *random << 17;
        value.push(b' ' + u8::try_from(*random % 95).unwrap_or(0));
    }
    value
}
