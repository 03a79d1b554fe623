//! Handles the OffsetForLeaderEpoch and ListOffsets responses that reads wait for.
//!
//! A *read* is a pending fetch of one partition. To *route* it is to queue it on a *channel*, one of the connections to
//! a broker.
//!
//! The responses show whether the log was truncated before the fetch offset (KIP-320), whether the fetch offset is out
//! of range, and whether the high watermark of a new leader has caught up (KIP-207).

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use bytes::Bytes;
use kafka_core::client::batches::{BEHIND_END, Event, FetchPosition, Fetched, RequestId};
use kafka_protocol::messages::{ListOffsetsRequest, OffsetForLeaderEpochRequest};

use super::{Cluster, EpochEnd, Leader};
use crate::code::Code;
use crate::wire::broker::{Lookup, LookupKind, RequestIds};
use crate::wire::connection::Connection;
use crate::wire::connection_selector::ChannelId;
use crate::wire::messages::topic_partition;
use crate::wire::reads::{Read, is_retriable, partition_error};

/// The fields that both kinds of response have for a partition.
pub(super) struct LookupResult {
    error_code: i16,
    leader_epoch: i32,
    offset: i64,
}

impl Cluster {
    pub(super) fn on_lookup_result(
        &mut self,
        channel_id: ChannelId,
        correlation_id: i32,
        request_id: RequestId,
        result: LookupResult,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) {
        let channel = self.channels.get_mut(&channel_id).expect("channels are never removed");
        // The read may have left this channel and returned with another lookup. This response is then outdated.
        if channel.lookups.get(&request_id).is_none_or(|lookup| lookup.correlation_id != Some(correlation_id)) {
            return;
        }
        let Lookup { read, kind, .. } = channel.lookups.remove(&request_id).expect("the lookup was just found");
        if result.error_code != 0 {
            let error = partition_error(Code(result.error_code.into()), &read.partition);
            if is_retriable(result.error_code) || error.is_retryable() {
                self.retry_after_metadata(request_id, read, error, now);
            } else {
                events.push_back(Event::Fetched { request_id, outcome: Err(error) });
            }
            return;
        }
        match kind {
            LookupKind::EpochEnd(epoch) => self.check_truncation(request_id, read, epoch, &result, events),
            _ if result.offset < 0 => {
                let error = partition_error(Code::LEADER_NOT_AVAILABLE, &read.partition);
                self.retry_after_metadata(request_id, read, error, now);
            }
            LookupKind::LogStart => {
                channel.queue_lookup(request_id, read, LookupKind::End { log_start_offset: Some(result.offset) });
            }
            LookupKind::End { log_start_offset } => {
                self.on_end_offset(request_id, read, log_start_offset, result.offset, events);
            }
        }
    }

    /// Fails the read if the leader's log lacks the last fetched epoch, or if that epoch ends before the fetch offset.
    /// Otherwise the read can be fetched.
    fn check_truncation(
        &mut self,
        request_id: RequestId,
        mut read: Read,
        last_fetched_epoch: i32,
        result: &LookupResult,
        events: &mut VecDeque<Event>,
    ) {
        if result.offset < 0 {
            // The broker has no information on the epoch, so the position cannot be validated.
            read.position.leader_epoch = None;
        } else if result.leader_epoch < last_fetched_epoch || result.offset < read.position.offset {
            events.push_back(Event::Fetched { request_id, outcome: Err(read.truncation_error()) });
            return;
        } else if let Some(leader) = self.unchanged_leader(&read) {
            leader.validated_epoch = Some(EpochEnd { epoch: last_fetched_epoch, end_offset: result.offset });
        }
        self.route_read(request_id, read);
    }

    /// Handles the end offset of a partition. `log_start_offset` is set if the lookup follows OFFSET_OUT_OF_RANGE. A
    /// read that is still out of range then gets both offsets and no batches.
    fn on_end_offset(
        &mut self,
        request_id: RequestId,
        mut read: Read,
        log_start_offset: Option<i64>,
        end_offset: i64,
        events: &mut VecDeque<Event>,
    ) {
        if let Some(leader) = self.unchanged_leader(&read) {
            leader.has_high_watermark = true;
        }
        read.partition_state.end_offset = Some(end_offset);
        if let Some(log_start_offset) = log_start_offset {
            if !(log_start_offset..=end_offset).contains(&read.position.offset) {
                let fetched = Fetched { log_start_offset, last_stable_offset: end_offset, ..Fetched::default() };
                events.push_back(Event::Fetched { request_id, outcome: Ok(fetched) });
                return;
            }
            // Either the log has grown to the offset in the meantime, or the broker returned OFFSET_OUT_OF_RANGE
            // because it does not know the last fetched epoch.
            read.position.leader_epoch = None;
        } else if read.position.offset == BEHIND_END {
            // The next read needs its lag for its place in the request.
            if let Some(leader) = self.unchanged_leader(&read) {
                leader.partition_state = read.partition_state;
            }
            let fetched = Fetched { last_stable_offset: end_offset, ..Fetched::default() };
            events.push_back(Event::Fetched { request_id, outcome: Ok(fetched) });
            return;
        }
        self.route_read(request_id, read);
    }

    /// The leader of a read's partition, unless the leader epoch has changed since the read was routed.
    fn unchanged_leader(&mut self, read: &Read) -> Option<&mut Leader> {
        self.leaders.get_mut(&read.partition).filter(|leader| leader.epoch == read.current_leader_epoch)
    }
}

impl Leader {
    /// The last fetched epoch of a position, unless this leader's log is known not to diverge before that position.
    pub(super) fn epoch_to_validate(&self, position: FetchPosition) -> Option<i32> {
        let epoch = position.leader_epoch?.0;
        let is_validated =
            self.validated_epoch.is_some_and(|end| end.epoch == epoch && position.offset <= end.end_offset);
        if epoch == self.epoch || is_validated { None } else { Some(epoch) }
    }
}

/// Returns the result of each lookup of a request.
pub(super) fn decode_lookups(
    connection: &Connection,
    kind: LookupKind,
    request_ids: RequestIds,
    response: Bytes,
) -> Result<Vec<(RequestId, LookupResult)>, String> {
    let mut results = BTreeMap::new();
    if let LookupKind::EpochEnd(_) = kind {
        for topic in connection.decode_response::<OffsetForLeaderEpochRequest>(response)?.topics {
            for data in &topic.partitions {
                let result = LookupResult {
                    error_code: data.error_code,
                    leader_epoch: data.leader_epoch,
                    offset: data.end_offset,
                };
                results.insert(topic_partition(&topic.topic, data.partition), result);
            }
        }
    } else {
        for topic in connection.decode_response::<ListOffsetsRequest>(response)?.topics {
            for data in &topic.partitions {
                let result =
                    LookupResult { error_code: data.error_code, leader_epoch: data.leader_epoch, offset: data.offset };
                results.insert(topic_partition(&topic.name, data.partition_index), result);
            }
        }
    }
    let found = request_ids.into_iter().map(|(partition, id)| Some((id, results.remove(&Some(partition))?)));
    found.collect::<Option<_>>().ok_or_else(|| "the broker's response omits the partition".to_owned())
}
