//! Produces load on source topics, in bulk or at a steady pace. Every value contains a unique number. Never reads the
//! results.

use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::produce::{NewRecord, Producer};
use crate::threads::Threads;
use crate::wait;

/// A load notices its stop after at most this time.
const STOP_DELAY_MAX: Duration = Duration::from_millis(50);

/// The pace of a steady load.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The time between two batches.
    pub interval: Duration,
    /// Records per partition in one batch.
    pub batch: usize,
    /// Minimum size of a value, in bytes.
    pub value_len: usize,
    /// The age of the timestamps.
    pub age: Duration,
}

/// One record every 20 ms per partition; used to measure silences.
pub const STEADY: Pace = Pace { interval: Duration::from_millis(20), batch: 1, value_len: 0, age: Duration::ZERO };

/// The usual pace. A timed run needs frequent records to measure silences. Other runs send fewer requests, because each one
/// costs CPU time in the brokers and in the product.
pub fn usual_pace() -> Pace {
    if time_limit::is_enforced() { STEADY } else { Pace { interval: 10 * STEADY.interval, batch: 5, ..STEADY } }
}

/// A producer that runs until it is stopped or dropped.
#[derive(Debug)]
pub struct Load(Threads<u64>);

/// A record with a value that is unique in this process.
pub fn numbered(partition: i32, value_len: usize) -> NewRecord {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    NewRecord::new(partition, format!("key {number}"), format!("value {number} {}", "x".repeat(value_len)))
}

/// A timestamp of this age.
pub fn millis_ago(age: Duration) -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is right");
    (since_epoch - age).as_millis() as i64
}

/// Sends `per_partition` records to each of the first `partitions` partitions, and waits until the broker has stored
/// them.
pub fn fill(bootstrap: &str, topic: &str, partitions: i32, per_partition: usize, value_len: usize) {
    let producer = Producer::with(bootstrap, &[("linger.ms", "5")]);
    for _ in 0..per_partition {
        for partition in 0..partitions {
            producer.send(topic, &numbered(partition, value_len));
        }
    }
    producer.flush();
}

impl Load {
    /// Starts producing to `places`, and returns when the broker has the first records of each.
    pub fn start(bootstrap: &str, places: &[(&str, i32)], pace: Pace) -> Self {
        let producer = Producer::with(bootstrap, &[("linger.ms", if pace.batch > 1 { "5" } else { "0" })]);
        let places: Vec<(String, i32)> =
            places.iter().map(|(topic, partition)| ((*topic).into(), *partition)).collect();
        let send_round = move |producer: &Producer| {
            for (topic, partition) in &places {
                for _ in 0..pace.batch {
                    let timestamp = (!pace.age.is_zero()).then(|| millis_ago(pace.age));
                    producer.send(topic, &NewRecord { timestamp, ..numbered(*partition, pace.value_len) });
                }
            }
            places.len() as u64 * pace.batch as u64
        };
        let mut sent = send_round(&producer);
        producer.flush();
        let mut thread = Threads::default();
        thread.spawn(move |goes_on| {
            let mut due = Instant::now() + pace.interval;
            while goes_on() {
                let now = Instant::now();
                if now < due {
                    wait::pass((due - now).min(STOP_DELAY_MAX));
                } else {
                    sent += send_round(&producer);
                    due += pace.interval;
                }
            }
            producer.flush();
            sent
        });
        Self(thread)
    }

    /// Stops the load, waits until the broker has stored all records, and returns their number.
    pub fn stop(mut self) -> u64 {
        mem::take(&mut self.0).try_stop().expect("the load reached the broker")[0]
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let ended = mem::take(&mut self.0).try_stop();
        assert!(std::thread::panicking() || ended.is_ok(), "the load did not reach the broker");
    }
}
