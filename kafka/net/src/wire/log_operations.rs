//! DeleteRecords and WriteTxnMarkers, which advance the log start offset and the end offset of target partitions.
//!
//! Each abort marker occupies one offset, so markers can reproduce a gap in the offsets of the source.
//!
//! A WriteTxnMarkers response has no offsets, and only one result for all markers of a producer id. So a ListOffsets
//! request for the end offsets follows at once. A broker handles the requests of a connection in order.

use std::collections::BTreeMap;

use common::ids::TopicPartition;
use kafka_core::batch::marker_epoch;
use kafka_core::client::batches::LogOperation;
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    DeleteRecordsRequest, DeleteRecordsResponse, ListOffsetsResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use super::messages::{REPLICATION_TIMEOUT, by_topic, topic_partition, wire_name};
use crate::code::Code;

/// At most one operation for each partition.
pub(super) type LogOperations = BTreeMap<TopicPartition, LogOperation>;

/// The offset of each partition in a response, or the error.
pub(super) type OffsetResults = Vec<(TopicPartition, Result<i64, Code>)>;

pub(super) fn delete_records(log_operations: &LogOperations) -> DeleteRecordsRequest {
    let deletions = log_operations.iter().filter_map(|(partition, operation)| match operation {
        LogOperation::Delete { before } => Some((partition, *before)),
        LogOperation::Markers { .. } => None,
    });
    let partition = |(index, before)| DeleteRecordsPartition::default().with_partition_index(index).with_offset(before);
    let topics = by_topic(deletions).map(|(topic, partitions)| {
        DeleteRecordsTopic::default()
            .with_name(wire_name(topic))
            .with_partitions(partitions.into_iter().map(partition).collect())
    });
    DeleteRecordsRequest::default()
        .with_topics(topics.collect())
        .with_timeout_ms(REPLICATION_TIMEOUT.as_millis() as i32)
}

pub(super) fn write_txn_markers(log_operations: &LogOperations) -> WriteTxnMarkersRequest {
    let mut markers = Vec::new();
    for (partition, operation) in log_operations {
        let LogOperation::Markers { producer, producer_epoch, offsets } = operation else { continue };
        let topic = WritableTxnMarkerTopic::default()
            .with_name(wire_name(&partition.topic))
            .with_partition_indexes(vec![partition.partition.0 as i32]);
        let abort = WritableTxnMarker::default()
            .with_producer_id((*producer).into())
            .with_producer_epoch(*producer_epoch)
            .with_transaction_result(false)
            .with_topics(vec![topic]);
        markers.extend(offsets.clone().map(|offset| abort.clone().with_coordinator_epoch(marker_epoch(offset))));
    }
    WriteTxnMarkersRequest::default().with_markers(markers)
}

/// The new log start offset of each partition.
pub(super) fn log_start_offsets(response: &DeleteRecordsResponse) -> OffsetResults {
    let results = response.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|data| (topic_partition(&topic.name, data.partition_index), data.error_code, data.low_watermark))
    });
    offset_results(results)
}

/// The partitions whose markers were rejected.
pub(super) fn marker_errors(response: &WriteTxnMarkersResponse) -> OffsetResults {
    let results = response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| {
        topic.partitions.iter().map(|data| (topic_partition(&topic.name, data.partition_index), data.error_code, 0))
    });
    offset_results(results.filter(|(_, code, _)| *code != 0))
}

/// The new end offset of each partition.
pub(super) fn end_offsets(response: &ListOffsetsResponse) -> OffsetResults {
    let results = response.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|data| (topic_partition(&topic.name, data.partition_index), data.error_code, data.offset))
    });
    offset_results(results)
}

/// Recognizes the errors of brokers that advertise these APIs but reject them for every topic or every client.
pub(super) fn classify_unsupported(code: Code, error: Error) -> Error {
    match code {
        Code::TOPIC_EXCEPTION | Code::INVALID_REQUEST => Error { kind: ErrorKind::Unsupported, ..error },
        _ => error,
    }
}

fn offset_results(results: impl Iterator<Item = (Option<TopicPartition>, i16, i64)>) -> OffsetResults {
    let result = |code: i16, offset| if code == 0 { Ok(offset) } else { Err(Code(code.into())) };
    results.filter_map(|(partition, code, offset)| Some((partition?, result(code, offset)))).collect()
}
