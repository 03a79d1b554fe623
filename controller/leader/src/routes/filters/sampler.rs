//! Applies the filter of a route to a bounded number of records. Blocks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use common::by_side::BySide;
use common::config::{ClusterConfig, RouteConfig};
use common::ids::{TopicName, TopicPartition};
use common::reason::Side;
use common::record_rules::{RecordRules, RuleHistory};
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{Budget, IsolationLevel, ReadClusters};
use kafka_core::error::Error;
use kafka_core::transform::{Provenance, Transform};
use logs::compare::filtered::Sample;
use logs::compare::{Log, readable_offsets};

use crate::clusters::ClusterAccess;

/// The partitions of one sample share these.
pub(super) const OFFSETS_MAX: usize = 50_000;
const BYTES_MAX: usize = 16 << 20;
/// Enough to judge a partition that has a transaction marker after each record.
const PARTITION_OFFSETS_MIN: usize = 50;
/// Whole batches exceed the shares, but not this limit.
const FETCHED_BYTES_MAX: u64 = 64 << 20;
/// Leaves time to return a partial result within the timeout of a probe.
const RUN_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type Samples = BTreeMap<TopicName, Sample>;

#[derive(Clone)]
pub struct Sampler {
    pub(super) route: RouteConfig,
    access: Arc<dyn ClusterAccess>,
}

impl Sampler {
    /// `None` if the route has no filter.
    pub fn new(route: &RouteConfig, access: Arc<dyn ClusterAccess>) -> Option<Self> {
        let has_filter = !route.options.record_filter().is_empty();
        has_filter.then(|| Self { route: route.clone(), access })
    }

    pub(super) fn clusters(&self) -> BySide<ClusterConfig> {
        BySide { source: self.route.source.clone(), target: self.route.target.clone() }
    }

    /// Samples the newest records within these ranges of one cluster. Each of their topics gets a result.
    pub(super) fn read(
        &self,
        side: Side,
        admin: &dyn ClusterAdmin,
        mut ranges: Vec<(TopicPartition, Range<i64>)>,
    ) -> Result<Samples, Error> {
        let mut samples = Samples::new();
        if ranges.is_empty() {
            return Ok(samples);
        }
        // Each topic gets its turn before one gets a second.
        ranges.sort_by_key(|(partition, _)| partition.partition);
        let partitions = Vec::from_iter(ranges.iter().map(|(partition, _)| partition.clone()));
        let clusters = match side {
            Side::Source => ReadClusters::Source(&self.route.source),
            Side::Target => ReadClusters::Target(&self.route.target, IsolationLevel::ReadCommitted),
        };
        let reader = self.access.reader("filter", clusters)?;
        let mut logs = Vec::new();
        for ((partition, wanted), readable) in ranges.into_iter().zip(readable_offsets(admin, &partitions)?) {
            let sample = samples.entry(partition.topic.clone()).or_default();
            match readable.map(|readable| readable.start.max(wanted.start)..readable.end.min(wanted.end)) {
                Err(error) => sample.merge(Sample::failed(error)),
                Ok(offsets) if offsets.is_empty() => {}
                Ok(offsets) => {
                    let log = Log::new(&reader, side, &partition, offsets);
                    logs.push((log, self.transform(side, &partition.topic)?, partition.topic));
                }
            }
        }
        let offsets: i64 = logs.iter().map(|(log, ..)| log.offsets.end - log.offsets.start).sum();
        let shares = logs.len().max(1);
        let offsets_max = if offsets <= OFFSETS_MAX as i64 {
            offsets
        } else {
            (OFFSETS_MAX / shares).max(PARTITION_OFFSETS_MIN) as i64
        };
        let budget = Budget { bytes: FETCHED_BYTES_MAX, run_timeout: Some(RUN_TIMEOUT), ..Budget::default() };
        let searches =
            logs.iter().map(|(log, transform, _)| Sample::read(log, transform, offsets_max, BYTES_MAX / shares));
        for (sample, (_, _, topic)) in reader.run(&budget, searches).into_iter().zip(&logs) {
            samples.entry(topic.clone()).or_default().merge(sample);
        }
        Ok(samples)
    }

    /// Source records that would loop never reach the filter. No header is written, so the target's name is not needed.
    fn transform(&self, side: Side, topic: &TopicName) -> Result<Transform, Error> {
        let provenance = match side {
            Side::Source => Provenance::of(&self.route).map(|provenance| provenance.for_topic(topic, topic)),
            Side::Target => None,
        };
        let rules = RecordRules { filter: self.route.options.record_filter(), ..RecordRules::default() };
        Ok(Transform::new(provenance, &RuleHistory::constant(rules))?)
    }
}
