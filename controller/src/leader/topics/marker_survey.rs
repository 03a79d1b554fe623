//! Measures the markers that identical offsets add to a topic. Changes nothing. Blocks.
//!
//! ```text
//!   source   |------- compared -------|---- predicts the rest ----|
//!   target   |------- measured -------|
//! ```
//!
//! The source alone does not tell: records that were copied before compaction removed them have left no markers.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::{NextOffset, StartPosition};
use common::reason::Side;
use kafka::batch::Footprint;
use kafka::client::admin::{ClusterAdmin, OffsetQuery, TopicConfigs};
use kafka::client::batches::BatchClient;
use kafka::client::reader::Reader;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::offsets::offsets;
use super::view::RouteView;

const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The fetches for a range of offsets, if the size of the copy matters, and if it only matters whether there are
/// markers. The first half reads from the start. The second half takes samples of the rest.
const FETCHES_FOR_SIZE: u64 = 32;
const FETCHES_FOR_PRESENCE: u64 = 6;

/// A topic to measure.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Subject {
    pub topic: TopicName,
    pub target: TopicName,
    pub partitions: u32,
    /// 0 if the target topic does not exist.
    pub target_partitions: u32,
    pub retention: Retention,
}

/// The settings of a target topic on which markers and their effect depend.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Retention {
    /// Whether it can delete fillers. Otherwise markers fill its start, too.
    pub deletes: bool,
    pub bytes: Option<u64>,
}

impl Retention {
    pub fn of(configs: &TopicConfigs) -> Self {
        Self { deletes: configs.deletes(), bytes: configs.retention_bytes() }
    }
}

/// The result for the first partitions of a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Survey {
    pub partitions: u32,
    /// The markers that the target has or gets, and the source lacks.
    pub added_markers: u64,
    /// The greatest `Footprint::retention_bytes_min`.
    pub retention_bytes_min: u64,
    /// Whether some offsets were not read.
    pub is_sampled: bool,
}

impl Survey {
    /// The limit, if markers push records out with it.
    pub fn exceeded(&self, retention: Retention) -> Option<u64> {
        retention.bytes.filter(|limit| self.retention_bytes_min > *limit)
    }
}

/// The offsets of one partition on both clusters.
struct Extent {
    source: Range<i64>,
    target: Range<i64>,
    /// Where copying continues, as far as the source tells.
    next_offset: i64,
}

pub(super) struct Surveyor<'a> {
    view: &'a RouteView,
    source: &'a dyn ClusterAdmin,
    target: &'a dyn ClusterAdmin,
    reader: Reader,
    committed: BTreeMap<TopicPartition, NextOffset>,
    /// Whether a scan has skipped offsets since this was last reset.
    has_skipped: bool,
}

impl<'a> Surveyor<'a> {
    pub fn new(
        view: &'a RouteView,
        source: &'a dyn ClusterAdmin,
        target: &'a dyn ClusterAdmin,
        client: Box<dyn BatchClient>,
    ) -> Result<Self, Error> {
        // Before the ends of the target, so that a running route does not seem to have skipped offsets.
        let committed = source.group_offsets(&view.settings.group)?.into_iter();
        let committed = committed.map(|(partition, offset)| (partition, offset.next_offset)).collect();
        Ok(Self { view, source, target, reader: Reader::new(client, READ_TIMEOUT), committed, has_skipped: false })
    }

    pub fn read_bytes(&self) -> u64 {
        self.reader.bytes
    }

    /// Adds at least one further partition to a survey, and more until the deadline.
    pub fn advance(&mut self, subject: &Subject, survey: &mut Survey, deadline: Instant) -> Result<(), Error> {
        for extent in self.extents(subject, survey.partitions)? {
            self.has_skipped = false;
            let footprint = self.measure(subject, Partition(survey.partitions), extent)?;
            survey.partitions += 1;
            survey.added_markers = survey.added_markers.saturating_add(footprint.added_markers);
            survey.retention_bytes_min = survey.retention_bytes_min.max(footprint.retention_bytes_min());
            survey.is_sampled |= self.has_skipped;
            if Instant::now() >= deadline {
                break;
            }
        }
        Ok(())
    }

    /// The partitions from `first` on.
    fn extents(&self, subject: &Subject, first: u32) -> Result<Vec<Extent>, Error> {
        let list = |admin: &dyn ClusterAdmin, topic: &TopicName, count: u32, query| -> Result<Vec<i64>, Error> {
            let partitions = (first..count).map(|index| TopicPartition::new(topic.clone(), Partition(index)));
            offsets(admin, partitions, query)?.into_values().map(|found| found.map(|offset| offset.0)).collect()
        };
        let at_source = |query| list(self.source, &subject.topic, subject.partitions, query);
        let at_target = |query| list(self.target, &subject.target, subject.target_partitions, query);
        let target_starts = at_target(OffsetQuery::Earliest)?;
        let target_ends = at_target(OffsetQuery::LastStable)?;
        let starts = at_source(OffsetQuery::Earliest)?;
        let ends = at_source(OffsetQuery::LastStable)?;
        let first_offsets = match self.start(&subject.topic) {
            StartPosition::Earliest => starts.clone(),
            StartPosition::Latest => ends.clone(),
            StartPosition::Time(time) => at_source(OffsetQuery::Time(time))?,
            StartPosition::Offset(offset) => vec![offset.0; starts.len()],
        };
        let extent = |(index, partition): (usize, u32)| {
            let committed = self.committed.get(&TopicPartition::new(subject.topic.clone(), Partition(partition)));
            Extent {
                source: starts[index]..ends[index],
                target: target_starts.get(index).map_or(0..0, |start| *start..target_ends[index]),
                next_offset: committed.map_or(first_offsets[index], |offset| offset.0),
            }
        };
        Ok((first..subject.partitions).enumerate().map(extent).collect())
    }

    /// Where partitions start without a committed offset.
    fn start(&self, topic: &TopicName) -> StartPosition {
        let is_later = self.view.surveyed && self.view.facts(topic).is_none();
        let of_route = if is_later { StartPosition::Earliest } else { self.view.settings.start };
        self.view.topics.get(topic).and_then(|known| known.start).unwrap_or(of_route)
    }

    fn measure(&mut self, subject: &Subject, partition: Partition, extent: Extent) -> Result<Footprint, Error> {
        let Extent { source, target, next_offset } = extent;
        let fetches = if subject.retention.bytes.is_some() { FETCHES_FOR_SIZE } else { FETCHES_FOR_PRESENCE };
        let original = Log { side: Side::Source, partition: TopicPartition::new(subject.topic.clone(), partition) };
        let copy = Log { side: Side::Target, partition: TopicPartition::new(subject.target.clone(), partition) };
        let copied = source.start.max(target.start)..source.end.min(target.end);
        let mut footprint = Footprint::default();
        if !copied.is_empty() {
            // Markers may have pushed the first records out already.
            footprint.has_record = self.scan(&original, source.start..copied.start, 1, footprint)?.has_record;
            let before = footprint;
            footprint = self.scan(&original, copied.clone(), fetches, before)?;
            if footprint.added_markers > 0 {
                let found = self.scan(&copy, copied, fetches, before)?;
                let surplus = found.source_markers.saturating_sub(footprint.source_markers);
                footprint.added_markers = footprint.added_markers.min(surplus);
                footprint.record_bytes = found.record_bytes;
                footprint.marker_bytes = found.hidden_bytes;
            }
        }
        if !subject.retention.deletes || target.end < next_offset {
            let earlier = self.scan(&copy, target.start..target.end.min(source.start), 1, Footprint::default())?;
            if !earlier.has_record {
                footprint.added_markers = footprint.added_markers.saturating_add(earlier.source_markers);
            }
            let takes_fillers = subject.retention.deletes && !earlier.has_record && !footprint.has_record;
            if !takes_fillers {
                footprint.add_gap(NextOffset(target.end).lag_to(NextOffset(next_offset)));
            }
        }
        self.scan(&original, next_offset.max(target.end).max(source.start)..source.end, fetches, footprint)
    }

    /// Adds these offsets of a log to a footprint, with at most so many fetches.
    fn scan(&mut self, log: &Log, offsets: Range<i64>, fetches: u64, mut sum: Footprint) -> Result<Footprint, Error> {
        let mut next = offsets.start;
        for fetches_left in (1..=fetches).rev() {
            if next >= offsets.end {
                break;
            }
            let fetched = self.reader.read(log.side, &log.partition, next)?;
            if fetched.log_start_offset > next {
                next = fetched.log_start_offset;
                continue;
            }
            let mut sample = Footprint { has_record: sum.has_record, ..Footprint::default() };
            let read = sample.add_batches(fetched.batches, &fetched.aborted, next..offsets.end).abs_diff(next);
            if read == 0 {
                let text = format!("{} has a damaged batch at offset {next}", log.partition);
                return Err(Error::new(ErrorKind::Corrupt, text));
            }
            let takes_samples = fetches_left <= fetches.div_ceil(2);
            let step = if takes_samples { read.max(offsets.end.abs_diff(next) / fetches_left) } else { read };
            self.has_skipped |= step > read;
            sum.add_sample(&sample, step as f64 / read as f64);
            next = next.saturating_add_unsigned(step);
        }
        Ok(sum)
    }
}

struct Log {
    side: Side,
    partition: TopicPartition,
}
