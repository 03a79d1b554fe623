//! The smoothed rate of each partition in bytes per second, from the reports of its owners. A meter is kept when its partition
//! moves, so the load of the new owner is known at once.

use std::collections::BTreeMap;
use std::time::Duration;

use common::assignment::Progress;
use common::ids::{Epoch, RoutePartition};
use common::offsets::OptionalOffset;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::search_hint::SearchHint;

/// The interval of measurements.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// A new sample has a weight of one in so many. A rate then follows a change within a minute, and a burst hardly affects it.
const SMOOTHING: u8 = 4;

/// The meters of all partitions, in the order of the table. A vector needs less memory than a map.
#[derive(Debug, Default)]
pub(crate) struct Meters(Mutex<Sorted>);

#[derive(Debug, Default)]
struct Sorted {
    rows: Vec<(RoutePartition, Option<Meter>)>,
    hint: SearchHint,
}

/// The rate of one partition.
#[derive(Clone, Debug)]
pub(crate) struct Meter {
    /// The epoch it was last reported under.
    pub epoch: Epoch,
    /// When that epoch was first seen here.
    granted: Instant,
    /// The greater of the copied and the arriving bytes per second. So a worker counts as busy if it falls behind, and if it
    /// catches up.
    pub rate: u64,
    /// The number of samples in `rate`, up to `SMOOTHING`. The first sample takes two reports.
    samples: u8,
    sampled: Instant,
    bytes: u64,
    end: OptionalOffset,
    /// The mean size of its records; 0 if unknown.
    record_bytes: u64,
}

impl Meters {
    /// Adds and removes meters to match these partitions, which must be in order.
    pub fn align<'a>(&self, all: impl Iterator<Item = &'a RoutePartition> + Clone) {
        let meters = &mut self.0.lock().rows;
        if meters.iter().map(|(partition, _)| partition).eq(all.clone()) {
            return;
        }
        let mut before = std::mem::take(meters).into_iter().peekable();
        meters.extend(all.map(|partition| {
            while before.next_if(|(known, _)| known < partition).is_some() {}
            let meter = before.next_if(|(known, _)| known == partition).and_then(|(_, meter)| meter);
            (partition.clone(), meter)
        }));
        meters.shrink_to_fit();
    }

    /// Takes a sample from the reports of a session. Ignores reports under an earlier epoch.
    pub fn observe(&self, reported: &[Progress], now: Instant) {
        let mut meters = self.0.lock();
        for progress in reported {
            let Some(meter) = meters.get_mut(&progress.partition) else { continue };
            match meter {
                Some(meter) if meter.epoch <= progress.epoch => meter.observe(progress, now),
                Some(_) => {}
                None => *meter = Some(Meter::new(progress, now)),
            }
        }
    }

    /// The rate of each measured partition.
    pub fn rates(&self) -> BTreeMap<RoutePartition, u64> {
        let rate = |(partition, meter): &(RoutePartition, Option<Meter>)| {
            Some((partition.clone(), meter.as_ref().filter(|meter| meter.samples > 0)?.rate))
        };
        self.0.lock().rows.iter().filter_map(rate).collect()
    }

    pub fn of(&self, partition: &RoutePartition) -> Option<Meter> {
        self.0.lock().get_mut(partition)?.clone()
    }
}

impl Sorted {
    fn get_mut(&mut self, partition: &RoutePartition) -> Option<&mut Option<Meter>> {
        let index = self.hint.search(&self.rows, partition, |row| &row.0).ok()?;
        Some(&mut self.rows[index].1)
    }
}

impl Meter {
    fn new(progress: &Progress, now: Instant) -> Self {
        let epoch = progress.epoch;
        let bytes = progress.bytes;
        let end = progress.source_end.into();
        Self { epoch, granted: now, rate: 0, samples: 0, sampled: now, bytes, end, record_bytes: 0 }
    }

    fn observe(&mut self, progress: &Progress, now: Instant) {
        if self.epoch != progress.epoch {
            // The counters start at 0 under each epoch.
            (self.epoch, self.granted, self.bytes) = (progress.epoch, now, 0);
        }
        self.record_bytes = progress.bytes.checked_div(progress.records).unwrap_or(self.record_bytes);
        let before = self.end.get();
        let end = progress.source_end;
        let passed = before.zip(end).map_or(0, |(before, end)| before.lag_to(end));
        let copied = progress.bytes.saturating_sub(self.bytes);
        let millis = now.saturating_duration_since(self.sampled).as_millis();
        if millis == 0 {
            return;
        }
        let brought = u128::from(copied.max(passed.saturating_mul(self.record_bytes)));
        let sample = u64::try_from(brought * 1_000 / millis).unwrap_or(u64::MAX);
        // The first samples get equal weights. Otherwise the initial 0 would keep the rate too low for a minute.
        self.samples = SMOOTHING.min(self.samples + 1);
        let divisor = u64::from(self.samples);
        // Dividing first prevents an overflow.
        self.rate = self.rate - self.rate / divisor + sample / divisor;
        (self.sampled, self.bytes, self.end) = (now, progress.bytes, end.or(before).into());
    }

    /// Whether the partition has had its owner for `cool_down`.
    pub fn has_cooled(&self, now: Instant, cool_down: Duration) -> bool {
        now.saturating_duration_since(self.granted) >= cool_down
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::ids::{Partition, RouteName, TopicName};
    use common::offsets::NextOffset;

    fn id() -> RoutePartition {
        let route = RouteName::new("r").unwrap();
        let topic = TopicName::new("t").unwrap();
        RoutePartition { route, topic, partition: Partition(0) }
    }

    fn report(epoch: u64, records: u64, end: i64) -> [Progress; 1] {
        [Progress {
            source_end: Some(NextOffset(end)),
            records,
            bytes: records * 100,
            ..Progress::unknown(id(), Epoch(epoch))
        }]
    }

    /// The rate after five minutes in which so many records are copied and arrive each second.
    fn after(copied: u64, arrive: i64) -> u64 {
        let meters = Meters::default();
        let begin = Instant::now();
        meters.align([&id()].into_iter());
        for observe in 0..=30 {
            let seconds = observe * 10;
            let reports = report(1, copied * seconds, arrive * i64::try_from(seconds).unwrap());
            meters.observe(&reports, begin + Duration::from_secs(seconds));
        }
        meters.of(&id()).unwrap().rate
    }

    #[test]
    fn a_rate_is_what_is_copied_or_what_arrives_whichever_is_more() {
        let is_about = |rate: u64, expected: u64| rate.abs_diff(expected) <= expected / 50;
        for (copied, arrive, expected) in [(1_000, 1_000, 100_000), (1_000, 3_000, 300_000), (3_000, 1_000, 300_000)] {
            assert!(is_about(after(copied, arrive), expected), "{copied} {arrive}: {}", after(copied, arrive));
        }
        assert_eq!(after(0, 0), 0);
    }

    #[test]
    fn a_steady_rate_is_right_from_the_first_sample_and_a_burst_is_smoothed() {
        let meters = Meters::default();
        let begin = Instant::now();
        meters.align([&id()].into_iter());
        meters.observe(&report(1, 0, 0), begin);
        assert!(meters.rates().is_empty());
        for seconds in [10, 20, 30, 40, 50] {
            meters.observe(&report(1, 1_000 * seconds, 0), begin + Duration::from_secs(seconds));
            assert_eq!(meters.rates()[&id()], 100_000, "after {seconds} s");
        }
        meters.observe(&report(1, 100_000, 0), begin + Duration::from_secs(60));
        assert_eq!(meters.rates()[&id()], 200_000, "a sample of 500,000 has a weight of one quarter");
    }

    #[test]
    fn a_partition_that_moved_is_as_busy_as_before_and_cools_down() {
        let meters = Meters::default();
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        meters.align([&id()].into_iter());
        let cool_down = Duration::from_secs(100);
        meters.observe(&report(1, 0, 0), at(0));
        meters.observe(&report(1, 10_000, 10_000), at(10));
        let before = meters.of(&id()).unwrap();
        assert!(
            before.rate == 100_000 && before.has_cooled(at(100), cool_down) && !before.has_cooled(at(99), cool_down)
        );
        meters.observe(&report(2, 0, 10_000), at(100));
        let after = meters.of(&id()).unwrap();
        assert!(after.rate == 50_000 && !after.has_cooled(at(199), cool_down) && after.has_cooled(at(200), cool_down));
        meters.observe(&report(1, 20_000, 20_000), at(110));
        assert_eq!(meters.of(&id()).unwrap().rate, after.rate, "what its owner before says comes too late");
        meters.align([&id()].into_iter());
        assert!(meters.of(&id()).is_some());
        meters.align([].into_iter());
        assert!(meters.of(&id()).is_none());
    }
}
