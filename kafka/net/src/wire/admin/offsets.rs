//! Reads and commits the offsets of groups, without being a member.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::{LeaderEpoch, NextOffset};
use kafka_core::client::admin::GroupOffsets;
use kafka_core::client::offsets::{GroupOffset, OffsetStore};
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::ResponseError::UnstableOffsetCommit;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, TopicName as WireName,
};
use tokio::time::Instant;

use super::coordinators::{self, Query};
use super::pool::{Pool, is_unreachable};
use super::responses::{READ_TIMEOUT, check_code, deadline_after, in_order, key, omitted_error, str_bytes};
use super::{groups, topics};
use crate::wire::messages::{Versioned, by_topic, topic_partition, wire_name};

/// The timeout of a commit of `WireOffsets`, and of reading a whole group. It exceeds the brokers' `offsets.commit.timeout.ms`.
const STORE_TIMEOUT: Duration = Duration::from_secs(8);
/// What each group adds to a timeout. A commit waits for the replicas.
const EXTRA_TIMEOUT_PER_GROUP: Duration = Duration::from_millis(5);
/// The maximum number of offsets in one OffsetCommit request.
const COMMIT_OFFSETS_MAX: usize = 500;
/// The maximum size of one commit. The coordinator writes it as one batch, and rejects more than 1 MiB by default.
const COMMIT_BYTES_MAX: usize = 256 << 10;
/// The size of a record in `__consumer_offsets` without its strings, rounded up.
const STORED_OFFSET_BYTES: usize = 64;
/// The first version of OffsetFetch with `RequireStable`.
const REQUIRE_STABLE_VERSION: i16 = 7;

/// An offset with its group and partition.
type CommitEntry<'a> = (&'a str, &'a TopicPartition, GroupOffset);

/// The offset store of a real cluster.
pub struct WireOffsets(pub(super) Pool);

impl WireOffsets {
    /// librdkafka's mock brokers have OffsetFetch only up to version 6.
    fn may_be_mock(&self) -> bool {
        self.0.last_version::<OffsetFetchRequest>().is_none_or(|version| version < OffsetFetch::FIRST_BATCHED_VERSION)
    }
}

impl OffsetStore for WireOffsets {
    fn read(&mut self, keys: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>> {
        let mut groups = BTreeMap::<&str, BTreeSet<&TopicPartition>>::new();
        for (group, partition) in keys {
            groups.entry(group).or_default().insert(partition);
        }
        let fetches: Vec<_> = groups
            .iter()
            .map(|(group, partitions)| OffsetFetch { group, partitions: Some(partitions), requires_stable: false })
            .collect();
        let outcomes = coordinators::query_all(&self.0, &fetches, deadline(READ_TIMEOUT, groups.len()));
        let mut results = Vec::with_capacity(keys.len());
        for ((group, partitions), outcome) in groups.iter().zip(&outcomes) {
            match outcome {
                Ok(fetched) => results.extend(fetched.iter().map(|FetchedOffset { topic, index, offset, .. }| {
                    ((*group, (topic.as_str(), *index)), offset.clone())
                })),
                Err(error) => {
                    results.extend(partitions.iter().map(|partition| ((*group, key(partition)), Err(error.clone()))))
                }
            }
        }
        in_order(keys.iter().map(|(group, partition)| (*group, key(partition))), results)
    }

    fn commit(&mut self, offsets: &[CommitEntry<'_>]) -> Vec<Result<(), Error>> {
        commit(&self.0, offsets, STORE_TIMEOUT)
    }

    fn read_all(&mut self, group: &str) -> Result<GroupOffsets, Error> {
        match read_groups(&self.0, &[group], STORE_TIMEOUT).remove(0) {
            Ok(offsets) if offsets.is_empty() && self.may_be_mock() => {}
            Err(error) if error.kind == ErrorKind::Protocol => {}
            offsets => return offsets,
        }
        // librdkafka's mock brokers cannot list all offsets of a group, and an empty result would make the caller
        // assume that nothing has been copied yet. So each partition is requested explicitly.
        let mut partitions = Vec::new();
        for (topic, count) in topics::list(&self.0)?.partition_counts {
            partitions.extend((0..count).map(|index| TopicPartition::new(topic.clone(), Partition(index))));
        }
        let offsets = self.read(&Vec::from_iter(partitions.iter().map(|partition| (group, partition))));
        let offsets = offsets.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok(partitions.into_iter().zip(offsets).filter_map(|(partition, offset)| Some((partition, offset?))).collect())
    }

    fn renew(&mut self, group: &str, topic: &TopicName) -> Result<(), Error> {
        groups::renew(&self.0, group, topic)
    }
}

/// Returns all committed offsets of each group. The group names must be distinct.
pub(super) fn read_groups(pool: &Pool, groups: &[&str], timeout: Duration) -> Vec<Result<GroupOffsets, Error>> {
    let fetches: Vec<_> =
        groups.iter().map(|group| OffsetFetch { group, partitions: None, requires_stable: false }).collect();
    // The offsets of all groups share one copy of each name.
    let mut names = BTreeSet::<TopicName>::new();
    let mut offsets = |fetched: Vec<FetchedOffset>| {
        let mut offsets = Vec::with_capacity(fetched.len());
        for FetchedOffset { topic, index, offset, .. } in fetched {
            let Some((mut partition, offset)) = topic_partition(&topic, index).zip(offset?) else { continue };
            match names.get(&partition.topic) {
                Some(name) => partition.topic = name.clone(),
                None => _ = names.insert(partition.topic.clone()),
            }
            offsets.push((partition, offset));
        }
        Ok(offsets)
    };
    let outcomes = coordinators::query_all(pool, &fetches, deadline(timeout, groups.len()));
    outcomes.into_iter().map(|outcome| offsets(outcome?)).collect()
}

/// A request for all partitions would omit one whose first offset is pending.
pub(super) fn find_pending(pool: &Pool, groups: &[(String, Vec<TopicPartition>)]) -> Vec<Result<bool, Error>> {
    let groups = Vec::from_iter(groups.iter().map(|(group, partitions)| (group, BTreeSet::from_iter(partitions))));
    let fetches = groups.iter().map(|(group, all)| OffsetFetch { group, partitions: Some(all), requires_stable: true });
    let has_pending = |fetched: Vec<FetchedOffset>| {
        if fetched.iter().any(|one| one.is_pending) {
            return Ok(true);
        }
        fetched.into_iter().try_for_each(|one| one.offset.map(drop)).map(|()| false)
    };
    let outcomes = coordinators::query_all(pool, &Vec::from_iter(fetches), deadline(READ_TIMEOUT, groups.len()));
    outcomes.into_iter().map(|outcome| has_pending(outcome?)).collect()
}

/// Commits offsets for groups. The result of a group is the first error of its partitions.
pub(super) fn commit_groups(pool: &Pool, groups: &[(String, GroupOffsets)]) -> Vec<Result<(), Error>> {
    let mut entries = Vec::new();
    for (group, offsets) in groups {
        // An epoch of another cluster would make consumers assume a truncation.
        let without_epoch = |offset: &GroupOffset| GroupOffset { leader_epoch: None, ..offset.clone() };
        entries.extend(offsets.iter().map(|(partition, offset)| (group.as_str(), partition, without_epoch(offset))));
    }
    let mut results = commit(pool, &entries, READ_TIMEOUT).into_iter();
    groups.iter().map(|(_, offsets)| results.by_ref().take(offsets.len()).fold(Ok(()), Result::and)).collect()
}

fn commit(pool: &Pool, entries: &[CommitEntry<'_>], timeout: Duration) -> Vec<Result<(), Error>> {
    let mut sorted: Vec<_> = entries.iter().enumerate().collect();
    sorted.sort_by_key(|(_, (group, partition, _))| (*group, *partition));
    let (indexes, sorted): (Vec<usize>, Vec<&CommitEntry<'_>>) = sorted.into_iter().unzip();
    let commits: Vec<_> = sorted.chunk_by(|a, b| a.0 == b.0).flat_map(split_into_commits).collect();
    let outcomes = coordinators::query_all(pool, &commits, deadline(timeout, commits.len()));
    let entry_results = commits.iter().zip(outcomes);
    let entry_results =
        entry_results.flat_map(|(commit, outcome)| outcome.unwrap_or_else(|error| vec![Err(error); commit.0.len()]));
    let mut results = vec![Err(omitted_error()); entries.len()];
    for (index, result) in indexes.into_iter().zip(entry_results) {
        results[index] = result;
    }
    results
}

/// Splits the offsets of a group into parts that a coordinator accepts in one request.
fn split_into_commits<'a>(mut entries: &'a [&'a CommitEntry<'a>]) -> impl Iterator<Item = OffsetCommit<'a>> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let mut count: usize = 0;
        for (group, partition, offset) in entries.iter().copied().take(COMMIT_OFFSETS_MAX) {
            bytes += STORED_OFFSET_BYTES + group.len() + partition.topic.as_str().len() + offset.metadata.len();
            if bytes > COMMIT_BYTES_MAX {
                break;
            }
            count += 1;
        }
        entries.split_off(..count.max(1)).map(OffsetCommit)
    })
}

fn deadline(timeout: Duration, groups: usize) -> Instant {
    deadline_after(timeout + EXTRA_TIMEOUT_PER_GROUP * groups as u32)
}

/// Reads the offsets of a group for some partitions, or for all.
struct OffsetFetch<'a> {
    group: &'a str,
    partitions: Option<&'a BTreeSet<&'a TopicPartition>>,
    /// The same for all groups of a request.
    requires_stable: bool,
}

/// The committed offset of one partition in an OffsetFetch response.
#[derive(Clone)]
struct FetchedOffset {
    topic: WireName,
    index: i32,
    offset: Result<Option<GroupOffset>, Error>,
    /// Whether the error is that an unfinished transaction has a newer offset.
    is_pending: bool,
}

impl Versioned for OffsetFetchRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 2..=8;
}

/// Builds the topics of an OffsetFetch request. This is a macro because the single-group and the batched versions have
/// different types with the same fields.
macro_rules! topics_of {
    ($fetch:expr, $topic:ty) => {
        $fetch.partitions.map(|partitions| {
            let topics = by_topic(partitions.iter().map(|partition| (*partition, ()))).map(|(topic, partitions)| {
                let indexes = partitions.into_iter().map(|(index, ())| index).collect();
                <$topic>::default().with_name(wire_name(topic)).with_partition_indexes(indexes)
            });
            topics.collect()
        })
    };
}

/// Extracts the offsets of a group from either version of an OffsetFetch response.
macro_rules! offsets_in {
    ($name:expr, $group:expr) => {
        check_code($group.error_code).map(|()| {
            let mut fetched = Vec::new();
            for topic in &$group.topics {
                for partition in &topic.partitions {
                    let offset = GroupOffset {
                        next_offset: NextOffset(partition.committed_offset),
                        leader_epoch: Some(LeaderEpoch(partition.committed_leader_epoch)).filter(|epoch| epoch.0 >= 0),
                        metadata: partition.metadata.as_deref().unwrap_or_default().to_owned(),
                    };
                    let index = partition.partition_index;
                    let offset = match check_code(partition.error_code) {
                        Ok(()) => Ok((partition.committed_offset >= 0).then_some(offset)),
                        Err(error) if error.kind == ErrorKind::UnknownTopic => Ok(None),
                        Err(error) => {
                            let action =
                                format_args!("reading the offset of {}/{index} of group {}", topic.name.0, $name);
                            Err(error.context(action).with_acl_hint("Describe"))
                        }
                    };
                    let is_pending = partition.error_code == UnstableOffsetCommit.code();
                    fetched.push(FetchedOffset { topic: topic.name.clone(), index, offset, is_pending });
                }
            }
            fetched
        })
    };
}

impl Query for OffsetFetch<'_> {
    type Request = OffsetFetchRequest;
    type Output = Vec<FetchedOffset>;
    const ACTION: &'static str = "reading the offsets of";
    const ACL_OPERATION: &'static str = "Describe";
    const FIRST_BATCHED_VERSION: i16 = 8;

    fn group(&self) -> &str {
        self.group
    }

    fn request(queries: &[&Self], version: i16) -> Self::Request {
        let requires_stable = queries[0].requires_stable && version >= REQUIRE_STABLE_VERSION;
        let request = Self::Request::default().with_require_stable(requires_stable);
        if version < Self::FIRST_BATCHED_VERSION {
            let request = request.with_group_id(str_bytes(queries[0].group).into());
            return request.with_topics(topics_of!(queries[0], OffsetFetchRequestTopic));
        }
        let group = |fetch: &&Self| {
            let group = OffsetFetchRequestGroup::default().with_group_id(str_bytes(fetch.group).into());
            group.with_topics(topics_of!(fetch, OffsetFetchRequestTopics))
        };
        request.with_groups(queries.iter().map(group).collect())
    }

    fn results(
        queries: &[&Self],
        response: OffsetFetchResponse,
        version: i16,
    ) -> Vec<Result<Vec<FetchedOffset>, Error>> {
        if version < Self::FIRST_BATCHED_VERSION {
            return vec![offsets_in!(queries[0].group, response)];
        }
        let fetched =
            response.groups.iter().map(|group| (group.group_id.as_str(), offsets_in!(group.group_id.0, group)));
        in_order(queries.iter().map(|fetch| fetch.group), fetched)
    }
}

/// Offsets of one group, sorted by partition.
struct OffsetCommit<'a>(&'a [&'a CommitEntry<'a>]);

impl Versioned for OffsetCommitRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 2..=8;
}

impl Query for OffsetCommit<'_> {
    type Request = OffsetCommitRequest;
    /// One result for each offset.
    type Output = Vec<Result<(), Error>>;
    const ACTION: &'static str = "committing the offsets of";
    const ACL_OPERATION: &'static str = "Read";
    const QUERIES_PER_CONNECTION: usize = 25;

    fn group(&self) -> &str {
        self.0[0].0
    }

    fn request(queries: &[&Self], _: i16) -> Self::Request {
        let partition = |(index, offset): (i32, &GroupOffset)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(index)
                .with_committed_offset(offset.next_offset.0)
                .with_committed_leader_epoch(offset.leader_epoch.map_or(-1, |epoch| epoch.0))
                .with_committed_metadata(Some(str_bytes(&offset.metadata)))
        };
        let offsets = queries[0].0.iter().map(|(_, partition, offset)| (*partition, offset));
        let topics = by_topic(offsets).map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(partition).collect();
            OffsetCommitRequestTopic::default().with_name(wire_name(topic)).with_partitions(partitions)
        });
        let request = Self::Request::default().with_group_id(str_bytes(queries[0].group()).into());
        request.with_generation_id_or_member_epoch(-1).with_topics(topics.collect())
    }

    fn results(queries: &[&Self], response: OffsetCommitResponse, _: i16) -> Vec<Result<Self::Output, Error>> {
        let fetched = response.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|entry| ((topic.name.as_str(), entry.partition_index), check_code(entry.error_code)))
        });
        let results = in_order(queries[0].0.iter().map(|entry| key(entry.1)), fetched);
        // The response has no field for an error of the group. It repeats the error for the partitions.
        let group_error = results.iter().find(|result| {
            let group_level_errors = [ErrorKind::GroupDenied, ErrorKind::GroupHasMembers];
            is_unreachable(result) || result.as_ref().is_err_and(|error| group_level_errors.contains(&error.kind))
        });
        if let Some(Err(error)) = group_error {
            return vec![Err(error.clone())];
        }
        let results_with_context = results.into_iter().zip(queries[0].0).map(|(result, (group, partition, offset))| {
            let action = format_args!("committing the offset of {partition} of group {group}");
            result.map_err(|error| explain_metadata_limit(error, offset).context(action).with_acl_hint("Read"))
        });
        vec![Ok(results_with_context.collect())]
    }
}

fn explain_metadata_limit(error: Error, offset: &GroupOffset) -> Error {
    if error.kind != ErrorKind::MetadataTooLarge {
        return error;
    }
    let bytes = offset.metadata.len();
    Error::new(
        error.kind,
        format_args!("the brokers refuse its {bytes} bytes of metadata; raise their offset.metadata.max.bytes"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_bounded_by_offsets_and_by_bytes() {
        let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
        let lengths = |count, metadata_bytes| {
            let metadata = "m".repeat(metadata_bytes);
            let entry = ("g", &partition, GroupOffset { next_offset: NextOffset(0), leader_epoch: None, metadata });
            split_into_commits(&vec![&entry; count]).map(|commit| commit.0.len()).collect::<Vec<_>>()
        };
        assert_eq!(lengths(0, 0), [0; 0]);
        assert_eq!(lengths(1_001, 100), [500, 500, 1]);
        assert_eq!(lengths(100, 4_096), [62, 38]);
        assert_eq!(lengths(2, 1 << 20), [1, 1]);
    }
}
