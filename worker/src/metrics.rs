//! The names of the worker's metrics, and their publication. Only running partitions have current values.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use common::assignment::{Incident, Phase};
use common::ids::{Epoch, RoutePartition};
use common::pace::report_interval;
use common::shown::Shown;

use crate::engine::{Engine, Status};

/// The first source offset that the target has not acknowledged.
pub const NEXT_OFFSET: &str = "replisome_partition_next_offset";
/// The last stored value of that offset.
pub const STORED_OFFSET: &str = "replisome_partition_stored_offset";
/// Source records that are not at the target, including those behind an open transaction; NaN while unknown.
pub const LAG_RECORDS: &str = "replisome_partition_lag_records";
/// The age of the last copied record in seconds, while there is lag.
pub const LAG_SECONDS: &str = "replisome_partition_lag_seconds";
/// Source records behind an open transaction, which consumers of committed records cannot read yet.
pub const OPEN_TRANSACTION_RECORDS: &str = "replisome_partition_open_transaction_records";
/// Records copied by this process.
pub const RECORDS_TOTAL: &str = "replisome_partition_records_total";
/// Bytes of keys, values and headers copied by this process.
pub const BYTES_TOTAL: &str = "replisome_partition_bytes_total";
/// Records of other producers that this process has noticed in the target partition. Missing while there are none.
pub const FOREIGN_RECORDS_TOTAL: &str = "replisome_partition_foreign_records_total";
/// Acknowledged records that the target has lost and does not get again. Missing while there are none.
pub const LOST_RECORDS_TOTAL: &str = "replisome_partition_lost_records_total";
/// 1 for the current state of a partition, 0 for all others.
pub const STATE: &str = "replisome_partition_state";

/// 1 while a partition is held for this reason.
pub const HELD: &str = "replisome_partition_held";

/// 1 while the cluster on this side pauses the connections that carry a partition, because of a quota.
pub const THROTTLED: &str = "replisome_partition_throttled";

/// The values of the label `state`.
const STATES: [&str; 4] = ["claiming", "copying", "held", "draining"];

/// How often metrics are published. For many partitions, lanes report less often.
const PUBLISH_EVERY: Duration = Duration::from_millis(500);

/// Publishes the state and the progress of all running partitions, even without a leader. Never returns.
pub(crate) async fn publish(engine: &impl Engine) -> Infallible {
    let mut counted: BTreeMap<RoutePartition, Counted> = BTreeMap::new();
    let (mut held, mut throttled) = (Shown::default(), Shown::default());
    loop {
        tokio::time::sleep(PUBLISH_EVERY.max(report_interval(counted.len()))).await;
        let statuses = engine.statuses();
        let running: BTreeSet<&RoutePartition> = statuses.iter().map(|status| &status.running.partition).collect();
        counted.retain(|partition, _| {
            let runs = running.contains(partition);
            if !runs {
                withdraw(partition);
            }
            runs
        });
        show_held(&statuses, &mut held);
        show_throttled(&statuses, &mut throttled);
        for status in statuses {
            let counted = counted.entry(status.running.partition.clone()).or_default();
            if counted.shown.as_ref() != Some(&status) {
                show(&status);
                count(&status, counted);
                counted.shown = Some(status);
            }
        }
    }
}

/// The part of a grant's progress that the counters already include.
#[derive(Default)]
struct Counted {
    epoch: Epoch,
    records: u64,
    bytes: u64,
    foreign: u64,
    lost: u64,
    /// What was published last. Most partitions of a large fleet are idle, and each metric costs a lookup.
    shown: Option<Status>,
}

/// Updates the counters. Progress starts at 0 with each grant, but the counters cover the whole process.
fn count(status: &Status, counted: &mut Counted) {
    let Some(progress) = &status.progress else { return };
    if counted.epoch != progress.epoch {
        *counted = Counted { epoch: progress.epoch, ..Counted::default() };
    }
    let labels = labels(&progress.partition);
    metrics::counter!(RECORDS_TOTAL, &labels).increment(progress.records.saturating_sub(counted.records));
    metrics::counter!(BYTES_TOTAL, &labels).increment(progress.bytes.saturating_sub(counted.bytes));
    (counted.records, counted.bytes) = (progress.records, progress.bytes);
    for (name, incident, counted) in [
        (FOREIGN_RECORDS_TOTAL, progress.foreign, &mut counted.foreign),
        (LOST_RECORDS_TOTAL, progress.lost, &mut counted.lost),
    ] {
        let Some(Incident { records, .. }) = incident else { continue };
        metrics::counter!(name, &labels).increment(records.saturating_sub(std::mem::replace(counted, records)));
    }
}

fn labels(partition: &RoutePartition) -> [(&'static str, String); 3] {
    let RoutePartition { route, topic, partition } = partition;
    [("route", route.to_string()), ("topic", topic.to_string()), ("partition", partition.to_string())]
}

/// Clears the gauges of a partition that no longer runs here: all states are 0, all other values NaN.
fn withdraw(partition: &RoutePartition) {
    show_state(partition, None);
    for name in [NEXT_OFFSET, STORED_OFFSET, LAG_RECORDS, LAG_SECONDS, OPEN_TRANSACTION_RECORDS] {
        metrics::gauge!(name, &labels(partition)).set(f64::NAN);
    }
}

fn show_state(partition: &RoutePartition, state: Option<&str>) {
    for other in STATES {
        let [route, topic, partition] = labels(partition);
        let value = if state == Some(other) { 1.0 } else { 0.0 };
        metrics::gauge!(STATE, &[route, topic, partition, ("state", other.to_owned())]).set(value);
    }
}

/// Publishes the reasons of held partitions.
fn show_held(statuses: &[Status], shown: &mut Shown<(RoutePartition, &'static str)>) {
    let why = |status: &Status| match &status.running.phase {
        Phase::Held(reason) => Some(((status.running.partition.clone(), reason.kind()), 1.0)),
        Phase::Claiming | Phase::Copying | Phase::Draining => None,
    };
    shown.show(statuses.iter().filter_map(why), |(partition, reason), value| {
        let [route, topic, partition] = labels(partition);
        metrics::gauge!(HELD, &[route, topic, partition, ("reason", (*reason).to_owned())]).set(value);
    });
}

fn show_throttled(statuses: &[Status], shown: &mut Shown<(RoutePartition, String)>) {
    let known = statuses.iter().filter_map(|status| status.progress.as_ref());
    let series =
        known.flat_map(|known| known.throttled().map(|side| ((known.partition.clone(), side.to_string()), 1.0)));
    shown.show(series, |(partition, side), value| {
        let [route, topic, partition] = labels(partition);
        metrics::gauge!(THROTTLED, &[route, topic, partition, ("side", side.clone())]).set(value);
    });
}

fn show(status: &Status) {
    let Status { running, progress, .. } = status;
    let state = match running.phase {
        Phase::Claiming => "claiming",
        Phase::Copying => "copying",
        Phase::Held(_) => "held",
        Phase::Draining => "draining",
    };
    show_state(&running.partition, Some(state));
    let Some(progress) = progress else { return };
    let (lag, behind_transaction) = (progress.lag(), progress.source_end.zip(progress.source_high_watermark));
    let gauges = [
        (NEXT_OFFSET, progress.next_offset.map(|offset| offset.0 as f64)),
        (STORED_OFFSET, progress.stored_offset.map(|offset| offset.0 as f64)),
        (LAG_RECORDS, Some(lag.gauge())),
        (LAG_SECONDS, Some(lag.certain().map_or(f64::NAN, |_| progress.lag_time.as_secs_f64()))),
        (OPEN_TRANSACTION_RECORDS, behind_transaction.map(|(end, high)| end.lag_to(high) as f64)),
    ];
    let labels = labels(&running.partition);
    for (name, value) in gauges {
        if let Some(value) = value {
            metrics::gauge!(name, &labels).set(value);
        }
    }
}
