//! Deletes single committed offsets of consumer groups (KIP-496).

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use common::ids::TopicPartition;
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::ResponseError::{GroupIdNotFound, GroupSubscribedToTopic};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

use super::coordinators::{Query, query_all};
use super::pool::Pool;
use super::responses::{CHANGE_TIMEOUT, check_code, deadline_after, in_order, key, str_bytes};
use crate::wire::messages::{Versioned, by_topic, wire_name};

/// Returns one result for each group: the first error of its partitions.
pub(super) fn delete(pool: &Pool, deletions: &[(String, Vec<TopicPartition>)]) -> Vec<Result<(), Error>> {
    let queries =
        deletions.iter().map(|(group, partitions)| OffsetDelete { group, partitions: partitions.iter().collect() });
    query_all(pool, &Vec::from_iter(queries), deadline_after(CHANGE_TIMEOUT))
}

struct OffsetDelete<'a> {
    group: &'a str,
    partitions: BTreeSet<&'a TopicPartition>,
}

impl Versioned for OffsetDeleteRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=0;
}

impl Query for OffsetDelete<'_> {
    type Request = OffsetDeleteRequest;
    type Output = ();
    const ACTION: &'static str = "deleting offsets of";
    const ACL_OPERATION: &'static str = "Delete";

    fn group(&self) -> &str {
        self.group
    }

    fn request(queries: &[&Self], _: i16) -> Self::Request {
        let partition = |(index, ()): (i32, ())| OffsetDeleteRequestPartition::default().with_partition_index(index);
        let partitions = queries[0].partitions.iter().map(|partition| (*partition, ()));
        let topics = by_topic(partitions).map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(partition).collect();
            OffsetDeleteRequestTopic::default().with_name(wire_name(topic)).with_partitions(partitions)
        });
        Self::Request::default().with_group_id(str_bytes(queries[0].group).into()).with_topics(topics.collect())
    }

    fn results(queries: &[&Self], response: OffsetDeleteResponse, _: i16) -> Vec<Result<(), Error>> {
        if response.error_code != 0 {
            return vec![check_deletion(response.error_code)];
        }
        let mut results = Vec::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                results.push(((topic.name.as_str(), partition.partition_index), check_deletion(partition.error_code)));
            }
        }
        vec![in_order(queries[0].partitions.iter().copied().map(key), results).into_iter().collect()]
    }
}

fn check_deletion(code: i16) -> Result<(), Error> {
    if code == GroupSubscribedToTopic.code() {
        return Err(Error::new(ErrorKind::GroupHasMembers, "a member subscribes to the topic"));
    }
    if code == GroupIdNotFound.code() { Ok(()) } else { check_code(code) }
}
