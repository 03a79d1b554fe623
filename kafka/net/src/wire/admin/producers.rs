//! Finds the producers of open transactions, with one DescribeProducers request to each partition leader.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use common::ids::TopicPartition;
use kafka_core::client::admin::ActiveProducer;
use kafka_core::error::Error;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::PartitionResponse;
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};

use super::leaders::Leaders;
use super::pool::{Broker, Pool};
use super::responses::{READ_TIMEOUT, check_code_and_message, deadline_after, in_order, key};
use crate::wire::messages::{Versioned, by_topic, wire_name};

type ProducerResult = Result<Option<ActiveProducer>, Error>;

impl Versioned for DescribeProducersRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=0;
}

pub(super) fn oldest_transactions(pool: &Pool, partitions: &[TopicPartition]) -> Result<Vec<ProducerResult>, Error> {
    let deadline = deadline_after(READ_TIMEOUT);
    let leaders = Leaders::look_up(pool, partitions, deadline)?;
    let mut results = Vec::new();
    let mut by_leader = BTreeMap::<&Broker, Vec<&TopicPartition>>::new();
    for partition in partitions {
        match leaders.of(partition) {
            Ok(leader) => by_leader.entry(leader).or_default().push(partition),
            Err(error) => results.push((partition, Err(error))),
        }
    }
    let calls = by_leader.iter().map(|(leader, led)| (Some(*leader), move |_version| vec![request(led)]));
    for (led, reply) in by_leader.values().zip(pool.request_each(calls, deadline)) {
        let described = match reply {
            Ok(reply) => decode(led, &reply.responses[0]),
            Err(error) => vec![Err(error); led.len()],
        };
        results.extend(led.iter().copied().zip(described));
    }
    Ok(in_order(partitions, results))
}

fn request(partitions: &[&TopicPartition]) -> DescribeProducersRequest {
    let topics = by_topic(partitions.iter().map(|partition| (*partition, ()))).map(|(topic, partitions)| {
        let indexes = partitions.into_iter().map(|(index, ())| index).collect();
        TopicRequest::default().with_name(wire_name(topic)).with_partition_indexes(indexes)
    });
    DescribeProducersRequest::default().with_topics(topics.collect())
}

fn decode(partitions: &[&TopicPartition], response: &DescribeProducersResponse) -> Vec<ProducerResult> {
    let described = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|entry| ((topic.name.as_str(), entry.partition_index), oldest(entry)))
    });
    in_order(partitions.iter().map(|partition| key(partition)), described)
}

fn oldest(partition: &PartitionResponse) -> ProducerResult {
    check_code_and_message(partition.error_code, &partition.error_message)?;
    let open = partition.active_producers.iter().filter(|producer| producer.current_txn_start_offset >= 0);
    Ok(open.min_by_key(|producer| producer.current_txn_start_offset).map(|producer| ActiveProducer {
        id: producer.producer_id.0,
        transaction_start_offset: producer.current_txn_start_offset,
        last_sequence: producer.last_sequence,
        last_timestamp_ms: producer.last_timestamp,
    }))
}
