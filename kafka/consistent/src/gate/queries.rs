//! The requests of a gate that block, and that another thread therefore sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::ids::{Partition, TopicName, TopicPartition};
use kafka_core::client::admin::{ClusterAdmin, GroupType, KEYS_MAX, OffsetQuery};
use kafka_core::client::reader::Reader;
use kafka_core::error::{Error, ErrorKind};

use crate::commits::{Groups, OffsetCommit, offsets_topic};
use crate::journal::{Journal, Tail};

#[derive(Debug)]
pub struct Query(pub(super) Request);

#[derive(Debug)]
pub struct Answer(pub(super) Result<Response, Error>);

#[derive(Debug)]
pub(super) enum Request {
    Journal(TopicPartition),
    Groups(Groups),
    Barrier(Arc<[TopicPartition]>),
}

#[derive(Debug)]
pub(super) enum Response {
    Journal(Tail),
    Groups(GroupStart),
    Barrier(Vec<i64>),
    /// The topic has partitions that the route does not know yet, so there is no barrier.
    Grown(TopicName),
}

/// Where the reading of `__consumer_offsets` begins, and the offsets that groups had afterwards.
#[derive(Debug)]
pub(super) struct GroupStart {
    pub logs: Vec<(TopicPartition, i64)>,
    pub commits: Vec<OffsetCommit>,
}

/// A blocking call that stores its own result.
pub type Call<'a> = &'a mut (dyn FnMut() + Send);

/// The clients with which queries are answered.
pub struct Clusters<'a> {
    pub source: &'a dyn ClusterAdmin,
    pub target: &'a dyn ClusterAdmin,
    /// Opens a reader of the target with `read_uncommitted`.
    pub open_reader: &'a dyn Fn() -> Result<Reader, Error>,
    /// Makes calls at the same time.
    pub run_together: &'a dyn Fn(&mut [Call<'_>]),
}

impl Query {
    pub fn answer(self, clusters: &Clusters<'_>) -> Answer {
        Answer(match self.0 {
            Request::Journal(partition) => (clusters.open_reader)()
                .and_then(|reader| Journal { partition: &partition, admin: clusters.target, reader: &reader }.tail())
                .map(Response::Journal),
            Request::Groups(groups) => group_start(clusters.source, &groups).map(Response::Groups),
            Request::Barrier(partitions) => barrier(clusters, &partitions),
        })
    }
}

fn group_start(source: &dyn ClusterAdmin, groups: &Groups) -> Result<GroupStart, Error> {
    let topic = offsets_topic();
    let count = source.describe_topics(std::slice::from_ref(&topic))?.remove(0)?.partitions;
    let partitions = Vec::from_iter((0..count).map(|number| TopicPartition::new(topic.clone(), Partition(number))));
    // The offsets of a transaction that is still open lie behind these.
    let starts = offsets(source, &partitions, OffsetQuery::LastStable)?;
    let mut start = GroupStart { logs: partitions.into_iter().zip(starts).collect(), commits: Vec::new() };
    let listed = source.list_groups()?.into_iter().filter(|group| group.group_type == GroupType::Consumer);
    let names = BTreeSet::from_iter(listed.map(|group| group.name).filter(|name| groups.selects(name)));
    for names in Vec::from_iter(names).chunks(KEYS_MAX) {
        for (group, offsets) in names.iter().zip(source.offsets_of_groups(names)?) {
            // The route keeps no offsets of a group that it may not read.
            let offsets =
                offsets.or_else(|error| (error.kind == ErrorKind::GroupDenied).then(Vec::new).ok_or(error))?;
            start.commits.extend(offsets.into_iter().map(|(partition, offset)| OffsetCommit {
                group: group.clone(),
                topic: partition.topic.into(),
                partition: partition.partition.0,
                offset: Some(offset.next_offset.0),
                metadata: offset.metadata,
                written_at: -1,
            }));
        }
    }
    Ok(start)
}

/// Unlike a Fetch response, ListOffsets never shows the outdated high watermark of a new leader (KIP-207).
fn barrier(clusters: &Clusters<'_>, partitions: &[TopicPartition]) -> Result<Response, Error> {
    let counts = BTreeMap::from_iter(partitions.iter().map(|one| (&one.topic, one.partition.0 + 1)));
    let topics = Vec::from_iter(counts.keys().copied().cloned());
    let source = clusters.source;
    let (mut ends, mut described) = (Ok(Vec::new()), Ok(Vec::new()));
    (clusters.run_together)(&mut [&mut || ends = offsets(source, partitions, OffsetQuery::HighWatermark), &mut || {
        described = source.describe_topics(&topics)
    }]);
    for (topic, description) in topics.iter().zip(described?) {
        if description?.partitions > counts[topic] {
            return Ok(Response::Grown(topic.clone()));
        }
    }
    ends.map(Response::Barrier)
}

fn offsets(source: &dyn ClusterAdmin, partitions: &[TopicPartition], query: OffsetQuery) -> Result<Vec<i64>, Error> {
    source.partition_offsets(partitions, query)?.into_iter().map(|offset| Ok(offset?.0)).collect()
}
