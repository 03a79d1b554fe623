//! Reports the results of Produce, DeleteRecords and WriteTxnMarkers requests.
//!
//! A *write* is one partition's part of such a request. A *log operation* is a write other than a Produce batch.
//!
//! Invariant: each write gets exactly one event, even if the response omits its partition or cannot be decoded.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use common::ids::TopicPartition;
use kafka_core::client::batches::{Event, RequestId, Written};
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{DeleteRecordsRequest, ListOffsetsRequest, ProduceRequest, WriteTxnMarkersRequest};

use super::Cluster;
use crate::code::Code;
use crate::wire::broker::{InFlightRequest, RequestIds, report_failed_writes};
use crate::wire::connection_selector::ChannelId;
use crate::wire::reads::partition_error;
use crate::wire::{log_operations, messages};

/// librdkafka's mock cluster returns this append time for every batch.
const MOCK_APPEND_TIME_MS: i64 = 1234;

impl Cluster {
    pub(super) fn on_produce_response(
        &mut self,
        channel_id: ChannelId,
        mut request_ids: RequestIds,
        response: Bytes,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let connection = &mut self.channel(channel_id).connection;
        let response = connection.decode_response::<ProduceRequest>(response);
        if let Ok(response) = &response {
            connection.throttle(response.throttle_time_ms, now);
            for topic in &response.responses {
                for data in &topic.partition_responses {
                    let Some(partition) = messages::topic_partition(&topic.name, data.index) else { continue };
                    let Some(request_id) = request_ids.remove(&partition) else { continue };
                    let outcome = produce_outcome(data, &partition, self.is_mock);
                    self.finish_write(request_id, partition, outcome, events);
                }
            }
        }
        fail_omitted_writes(request_ids, events);
        response.map(drop)
    }

    pub(super) fn on_delete_records_response(
        &mut self,
        channel_id: ChannelId,
        mut request_ids: RequestIds,
        response: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let response = self.channels[&channel_id].connection.decode_response::<DeleteRecordsRequest>(response);
        if let Ok(response) = &response {
            self.finish_log_operations(log_operations::log_start_offsets(response), &mut request_ids, events);
        }
        fail_omitted_writes(request_ids, events);
        response.map(drop)
    }

    /// Reports the transaction markers that the broker has rejected. The others get their result from the ListOffsets
    /// request with the next correlation id.
    pub(super) fn on_markers_response(
        &mut self,
        channel_id: ChannelId,
        correlation_id: i32,
        response: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let channel = self.channel(channel_id);
        let response = channel.connection.decode_response::<WriteTxnMarkersRequest>(response)?;
        let next_request = channel.in_flight.get_mut(&correlation_id.wrapping_add(1));
        let Some(InFlightRequest::EndOffsetsAfterMarkers(pending_ids)) = next_request else { return Ok(()) };
        let errors = log_operations::marker_errors(&response);
        let mut failed_ids = RequestIds::new();
        for (partition, _) in &errors {
            if let Some((partition, request_id)) = pending_ids.remove_entry(partition) {
                failed_ids.insert(partition, request_id);
            }
        }
        self.finish_log_operations(errors, &mut failed_ids, events);
        Ok(())
    }

    /// Handles the ListOffsets response that follows WriteTxnMarkers.
    pub(super) fn on_end_offsets_response(
        &mut self,
        channel_id: ChannelId,
        mut request_ids: RequestIds,
        response: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let response = self.channels[&channel_id].connection.decode_response::<ListOffsetsRequest>(response);
        if let Ok(response) = &response {
            self.finish_log_operations(log_operations::end_offsets(response), &mut request_ids, events);
        }
        fail_omitted_writes(request_ids, events);
        response.map(drop)
    }

    /// Reports each result, and removes its partition from `request_ids`.
    fn finish_log_operations(
        &mut self,
        results: log_operations::OffsetResults,
        request_ids: &mut RequestIds,
        events: &mut VecDeque<Event>,
    ) {
        for (partition, result) in results {
            let Some(request_id) = request_ids.remove(&partition) else { continue };
            let outcome = match result {
                Ok(offset) => Ok(Written { offset, is_repeated: false }),
                Err(code) => Err(log_operations::classify_unsupported(code, write_error(code, &partition))),
            };
            self.finish_write(request_id, partition, outcome, events);
        }
    }

    /// Reports the outcome of a write, and forgets the leader if the error suggests that it has moved.
    fn finish_write(
        &mut self,
        request_id: RequestId,
        partition: TopicPartition,
        outcome: Result<Written, Error>,
        events: &mut VecDeque<Event>,
    ) {
        match &outcome {
            Ok(_) => {
                self.failed_leader_epochs.remove(&partition);
            }
            Err(error) if error.kind == ErrorKind::Unreachable => {
                if let Some(leader) = self.leaders.remove(&partition) {
                    self.failed_leader_epochs.insert(partition, leader.epoch);
                }
            }
            Err(_) => {}
        }
        events.push_back(Event::Written { request_id, outcome });
    }
}

/// Fails the writes for which a response had no result.
fn fail_omitted_writes(request_ids: RequestIds, events: &mut VecDeque<Event>) {
    if !request_ids.is_empty() {
        let error = Error::new(ErrorKind::Protocol, "the broker's response has no result for a batch");
        report_failed_writes(request_ids.into_values(), &error, events);
    }
}

pub(super) fn produce_outcome(
    data: &PartitionProduceResponse,
    partition: &TopicPartition,
    is_mock: bool,
) -> Result<Written, Error> {
    let code = Code(data.error_code.into());
    if code != Code::NONE {
        let mut error = write_error(code, partition);
        error.kind = match code {
            Code::UNSUPPORTED_COMPRESSION_TYPE | Code::UNSUPPORTED_FOR_MESSAGE_FORMAT => ErrorKind::UnsupportedCodec,
            Code::POLICY_VIOLATION => code.produce_kind(),
            _ => error.kind,
        };
        if let Some(message) = &data.error_message {
            error.text = format!("{}: {message}", error.text);
        }
        return Err(error);
    }
    let is_mock_append_time = is_mock && data.log_append_time_ms == MOCK_APPEND_TIME_MS;
    // A broker returns an append time only for a duplicate batch, or if the topic uses `LogAppendTime`.
    let is_repeated = data.log_append_time_ms >= 0 && !is_mock_append_time;
    Ok(Written { offset: data.base_offset, is_repeated })
}

/// Maps the error code of a write. An unknown topic counts as a temporary error, because a broker may not have the
/// metadata of a new topic yet, and has none while it restarts. Only reads decide that a topic does not exist.
pub(super) fn write_error(code: Code, partition: &TopicPartition) -> Error {
    let error = partition_error(code, partition);
    let kind = if error.kind == ErrorKind::UnknownTopic { ErrorKind::Unreachable } else { error.kind };
    Error { kind, ..error }
}
