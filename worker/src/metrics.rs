//! The worker's metrics. A partition has series while it runs here, and a route (a replication flow) while one of its
//! partitions does. Only the counters of *incidents* (other producers' records at the target, and lost records) stay a
//! little longer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::{Incident, Phase, Progress};
use common::ids::{Epoch, PoolName, RouteName, RoutePartition, WorkerId};
use common::pace::display_interval;
use common::scrape::{Collector, Label, Scrape};
use tokio::time::Instant;

use crate::engine::{Engine, Status};

common::families! {
    /// Always 1; the labels name the worker of this process
    /// To get them for the other series, join on `instance`.
    INFO = gauge("replisome_worker_info", worker, pool);
    /// First source offset that is not yet at the target
    NEXT_OFFSET = gauge("replisome_partition_next_offset", route, topic, partition);
    /// First source offset that is not yet at the target, as committed in the consumer group
    COMMITTED_OFFSET = gauge("replisome_partition_stored_offset", route, topic, partition);
    /// Source records that are not yet at the target; NaN while unknown
    LAG_RECORDS = gauge("replisome_partition_lag_records", route, topic, partition);
    /// Age of the last copied record while there is lag, else 0; NaN while unknown
    /// It is at most the time since the partition last had no lag.
    LAG_SECONDS = gauge("replisome_partition_lag_seconds", route, topic, partition);
    /// Source records behind an open transaction
    OPEN_TRANSACTION_RECORDS = gauge("replisome_partition_open_transaction_records", route, topic, partition);
    /// Records that this worker has copied
    /// It starts at 0 when the process gets the partition.
    RECORDS_TOTAL = counter("replisome_partition_records_total", route, topic, partition);
    /// Bytes that this worker has copied
    /// It starts at 0 when the process gets the partition.
    BYTES_TOTAL = counter("replisome_partition_bytes_total", route, topic, partition);
    /// Records that the route's filter has dropped on this worker
    /// There is no series without a filter.
    DROPPED_RECORDS_TOTAL = counter("replisome_partition_dropped_records_total", route, topic, partition);
    /// Records of other producers that this worker has noticed in the target partition
    /// There is no series while it is 0. The series stays for five minutes after a move.
    FOREIGN_RECORDS_TOTAL = counter("replisome_partition_foreign_records_total", route, topic, partition);
    /// Acknowledged records that the target has lost and does not get again
    /// There is no series while it is 0. The series stays for five minutes after a move.
    LOST_RECORDS_TOTAL = counter("replisome_partition_lost_records_total", route, topic, partition);
    /// 1 for the current state of the partition, 0 for all others
    /// The states are `claiming`, `copying`, `held` and `draining`.
    STATE = gauge("replisome_partition_state", route, topic, partition, state);
    /// 1 while the partition is held for this reason
    /// See the [reasons](conditions.md#reasons).
    HELD = gauge("replisome_partition_held", route, topic, partition, reason);
    /// 1 while the cluster on this side slows the partition down because of a quota
    THROTTLED = gauge("replisome_partition_throttled", route, topic, partition, side);
    /// With identical offsets: 1 if all copied records have their source offsets, else 0
    OFFSETS_IDENTICAL = gauge("replisome_partition_offsets_identical", route, topic, partition);
    /// With identical offsets: the first offset that differs, if one does
    OFFSETS_DIFFER_FROM = gauge("replisome_partition_offsets_differ_from", route, topic, partition);
    /// With identical offsets: how many the target must still pass before the next record
    OFFSETS_TO_FILL = gauge("replisome_partition_offsets_to_fill", route, topic, partition);
    /// Records that this worker has copied again, or has found a second time at the target
    /// This is a lower bound, because it can miss what an earlier owner wrote. `verify` finds all.
    REPEATED_RECORDS_TOTAL = counter("replisome_route_repeated_records_total", route);
}

/// The values of the label `state`.
const STATES: [&str; 4] = ["claiming", "copying", "held", "draining"];

/// The minimum interval between updates of the metrics. The interval is longer with many partitions.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(500);

/// How long the counters of incidents outlast their partition, so that a scrape sees an incident that occurred just
/// before a reassignment.
const INCIDENT_RETENTION: Duration = Duration::from_secs(300);

/// Publishes the state and the progress of all running partitions, even without a leader. Never returns.
pub(crate) async fn publish(id: &WorkerId, pool: &PoolName, engine: &impl Engine) -> ! {
    let id = id.clone();
    let pool = pool.clone();
    let _info = Collector::new(move |scrape| scrape.add(INFO, &[("worker", &id), ("pool", &pool)], 1));
    let collector = Collector::default();
    let mut metrics = Arc::new(Metrics::default());
    loop {
        tokio::time::sleep(PUBLISH_INTERVAL.max(display_interval(metrics.partitions.len()))).await;
        metrics = Arc::new(metrics.next(engine.statuses(), Instant::now()));
        let published = metrics.clone();
        collector.set(move |scrape| published.write(scrape));
    }
}

/// The values of all metrics at one time.
#[derive(Default)]
struct Metrics {
    partitions: BTreeMap<RoutePartition, RunningPartition>,
    repeated: BTreeMap<RouteName, u64>,
    /// The partitions with foreign or lost records, including those that have recently left this worker.
    incidents: BTreeMap<RoutePartition, RetainedCounters>,
}

struct RunningPartition {
    status: Status,
    counters: Counters,
}

#[derive(Clone, Copy)]
struct RetainedCounters {
    counters: Counters,
    last_ran_at: Instant,
}

/// The counts in `Progress` restart at 0 with each assignment. These keep growing as long as the partition runs here.
#[derive(Clone, Copy, Default)]
struct Counters {
    records: Counter,
    bytes: Counter,
    dropped: Counter,
    foreign: Counter,
    lost: Counter,
    repeated: Counter,
}

#[derive(Clone, Copy, Default)]
struct Counter {
    total: u64,
    /// The last value in the progress, and its epoch.
    last_value: u64,
    last_epoch: Epoch,
}

impl Metrics {
    fn next(&self, statuses: Vec<Status>, now: Instant) -> Self {
        let mut next = Self { incidents: self.incidents.clone(), ..Self::default() };
        next.incidents.retain(|_, retained| now < retained.last_ran_at + INCIDENT_RETENTION);
        for status in statuses {
            let id = status.running.partition.clone();
            let before = self.partitions.get(&id).map(|partition| partition.counters);
            let before = before.or_else(|| Some(next.incidents.get(&id)?.counters)).unwrap_or_default();
            let counters = status.progress.as_ref().map_or(before, |progress| before.after(progress));
            let previous_total = self.repeated.get(&id.route).copied().unwrap_or_default();
            *next.repeated.entry(id.route.clone()).or_insert(previous_total) +=
                counters.repeated.total - before.repeated.total;
            if counters.foreign.total > 0 || counters.lost.total > 0 {
                next.incidents.insert(id.clone(), RetainedCounters { counters, last_ran_at: now });
            }
            next.partitions.insert(id, RunningPartition { status, counters });
        }
        next
    }

    fn write(&self, scrape: &mut Scrape) {
        for RunningPartition { status, counters } in self.partitions.values() {
            write_partition(scrape, status, counters);
        }
        for (id, retained) in &self.incidents {
            let Counters { foreign, lost, .. } = retained.counters;
            for (family, counter) in [(FOREIGN_RECORDS_TOTAL, foreign), (LOST_RECORDS_TOTAL, lost)] {
                if counter.total > 0 {
                    scrape.add(family, &labels(id), counter.total as f64);
                }
            }
        }
        for (route, repeated) in &self.repeated {
            scrape.add(REPEATED_RECORDS_TOTAL, &[("route", route)], *repeated as f64);
        }
    }
}

impl Counters {
    fn after(self, progress: &Progress) -> Self {
        let records = |incident: Option<Incident>| incident.map_or(0, |incident| incident.records);
        Self {
            records: self.records.after(progress.epoch, progress.records),
            bytes: self.bytes.after(progress.epoch, progress.bytes),
            dropped: self.dropped.after(progress.epoch, progress.dropped.unwrap_or(0)),
            foreign: self.foreign.after(progress.epoch, records(progress.foreign)),
            lost: self.lost.after(progress.epoch, records(progress.lost)),
            repeated: self.repeated.after(progress.epoch, progress.repeated),
        }
    }
}

impl Counter {
    /// A value that has fallen shows that the partition has restarted under the same epoch.
    fn after(self, epoch: Epoch, value: u64) -> Self {
        let added = value.checked_sub(self.last_value).filter(|_| epoch == self.last_epoch).unwrap_or(value);
        Self { total: self.total.saturating_add(added), last_value: value, last_epoch: epoch }
    }
}

fn labels(RoutePartition { route, topic, partition }: &RoutePartition) -> [Label<'_>; 3] {
    [("route", route), ("topic", topic), ("partition", partition)]
}

fn write_partition(scrape: &mut Scrape, Status { running, progress, .. }: &Status, counters: &Counters) {
    let labels = labels(&running.partition);
    let [route, topic, partition] = labels;
    let current = match &running.phase {
        Phase::Claiming => "claiming",
        Phase::Copying => "copying",
        Phase::Held(_) => "held",
        Phase::Draining => "draining",
    };
    for state in STATES {
        scrape.add(STATE, &[route, topic, partition, ("state", &state)], state == current);
    }
    if let Phase::Held(reason) = &running.phase {
        scrape.add(HELD, &[route, topic, partition, ("reason", &reason.kind())], 1);
    }
    let Some(progress) = progress else { return };
    for side in progress.throttled() {
        scrape.add(THROTTLED, &[route, topic, partition, ("side", &side)], 1);
    }
    let lag = progress.lag();
    let behind_transaction = progress.source_end.zip(progress.source_high_watermark);
    let diverged = progress.offset_syncs.and_then(|offset_syncs| offset_syncs.diverged);
    let values = [
        (OFFSETS_IDENTICAL, diverged.map(|diverged| f64::from(diverged.is_empty()))),
        (OFFSETS_DIFFER_FROM, diverged.filter(|it| !it.is_empty()).map(|diverged| diverged.from as f64)),
        (OFFSETS_TO_FILL, diverged.map(|_| progress.offsets_to_fill as f64)),
        (NEXT_OFFSET, progress.next_offset.map(|offset| offset.0 as f64)),
        (COMMITTED_OFFSET, progress.stored_offset.map(|offset| offset.0 as f64)),
        (LAG_RECORDS, Some(lag.gauge())),
        (LAG_SECONDS, Some(lag.certain().map_or(f64::NAN, |_| progress.lag_time.as_secs_f64()))),
        (OPEN_TRANSACTION_RECORDS, behind_transaction.map(|(end, high)| end.lag_to(high) as f64)),
        (RECORDS_TOTAL, Some(counters.records.total as f64)),
        (BYTES_TOTAL, Some(counters.bytes.total as f64)),
        (DROPPED_RECORDS_TOTAL, progress.dropped.map(|_| counters.dropped.total as f64)),
    ];
    for (family, value) in values {
        if let Some(value) = value {
            scrape.add(family, &labels, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use common::assignment::Running;
    use common::ids::{Partition, TopicName};

    use super::*;

    fn status(partition: u32, epoch: u64, records: u64, repeated: u64) -> Status {
        let route = RouteName::new("r").unwrap();
        let topic = TopicName::new("t").unwrap();
        let partition = RoutePartition { route, topic, partition: Partition(partition) };
        let epoch = Epoch(epoch);
        let progress = Some(Progress { records, repeated, ..Progress::unknown(partition.clone(), epoch) });
        Status {
            running: Running { partition, epoch, phase: Phase::Copying },
            stopping: false,
            progress,
            caught_up_at: None,
        }
    }

    fn text(metrics: &Metrics) -> String {
        let mut scrape = Scrape::default();
        metrics.write(&mut scrape);
        scrape.to_string()
    }

    #[test]
    fn counters_go_on_under_a_new_grant_and_a_partition_that_has_left_has_no_series() {
        let now = Instant::now();
        let both = Metrics::default().next(vec![status(0, 1, 10, 1), status(1, 1, 5, 2)], now);
        assert!(text(&both).contains(r#"replisome_partition_lag_records{route="r",topic="t",partition="1"} NaN"#));
        let one = both.next(vec![status(0, 2, 20, 4)], now).next(vec![status(0, 2, 21, 4)], now);
        assert!(text(&one).contains("replisome_partition_records_total{route=\"r\",topic=\"t\",partition=\"0\"} 31\n"));
        assert!(text(&one).contains("replisome_route_repeated_records_total{route=\"r\"} 7\n"));
        assert!(!text(&one).contains(r#"partition="1""#));
        assert_eq!(text(&one.next(Vec::new(), now)), "");
    }

    #[test]
    fn a_loss_is_shown_for_a_while_after_its_partition_has_left() {
        let mut status = status(0, 1, 10, 0);
        let now = Instant::now();
        status.progress.as_mut().unwrap().lost = Some(Incident { records: 3, at_ms: 0 });
        let left = Metrics::default().next(vec![status], now).next(Vec::new(), now + INCIDENT_RETENTION / 2);
        assert!(text(&left).contains("lost_records_total{route=\"r\",topic=\"t\",partition=\"0\"} 3\n"));
        assert_eq!(text(&left.next(Vec::new(), now + INCIDENT_RETENTION)), "");
    }
}
