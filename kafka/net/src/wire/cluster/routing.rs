//! Queues each read and write on a channel to the right broker, or as unrouted until its leader is known.
//!
//! A *read* is a pending fetch of one partition. A *write* is a batch to produce, or a `LogOperation` (DeleteRecords or
//! WriteTxnMarkers). A *channel* is one connection to a broker with its queues. The *main* channel is the default.

use std::time::Instant;

use common::ids::TopicPartition;
use kafka_core::client::batches::{FetchPosition, RequestId};
use kafka_core::error::Error;

use super::Cluster;
use crate::wire::broker::{BrokerChannel, LookupKind, Write, WriteContent};
use crate::wire::connection_selector::ChannelId;
use crate::wire::reads::{PartitionState, Read};

impl Cluster {
    /// Starts a read without a rate limit.
    pub(in crate::wire) fn fetch(
        &mut self,
        request_id: RequestId,
        partition: &TopicPartition,
        position: FetchPosition,
    ) {
        self.read(request_id, Read::new(partition.clone(), position));
    }

    /// Starts a read that the caller has built.
    pub(in crate::wire) fn read(&mut self, request_id: RequestId, read: Read) {
        let Some(read) = self.read_ahead.read(request_id, read) else { return };
        self.route_read(request_id, read);
        if self.unrouted_reads.contains_key(&request_id) {
            self.metadata.reset_backoff();
        }
    }

    pub(in crate::wire) fn cancel(&mut self, request_id: RequestId) {
        self.unrouted_reads.remove(&request_id);
        self.read_ahead.cancel(request_id);
        for channel in self.channels.values_mut() {
            channel.reads.remove(&request_id);
            channel.lookups.remove(&request_id);
        }
    }

    pub(in crate::wire) fn write(&mut self, request_id: RequestId, partition: &TopicPartition, content: WriteContent) {
        let partition = partition.clone();
        let Some(broker) = self.leaders.get(&partition).map(|leader| leader.broker) else {
            self.unrouted_writes.push_back(Write { request_id, partition, content });
            self.metadata.reset_backoff();
            return;
        };
        let channel_id = self.channel_for_write(broker, &partition, &content);
        let channel = self.channel(channel_id);
        match content {
            WriteContent::Batch(content) => channel.writes.push_back(Write { request_id, partition, content }),
            WriteContent::LogOperation(content) => {
                channel.log_operations.push_back(Write { request_id, partition, content });
            }
        }
    }

    /// Slow writes (batches that pad offset gaps, DeleteRecords, long runs of markers) get a channel of their own, so
    /// that records do not wait behind them.
    fn channel_for_write(&mut self, broker: i32, partition: &TopicPartition, content: &WriteContent) -> ChannelId {
        if content.is_slow() {
            return self.selector.for_slow_write(broker);
        }
        let WriteContent::Batch(batch) = content else { return ChannelId::main(broker) };
        let has_pending_batch =
            |id: ChannelId| self.channels.get(&id).is_some_and(|channel| channel.is_writing(partition));
        self.selector.for_write(broker, partition, batch.records.len(), has_pending_batch)
    }

    /// Queues a read for a Fetch request, or for the offset lookup that it needs first. A read with `returns_at_end`
    /// completes at the end offset instead of waiting for records, and always goes to the leader. Other reads may go to
    /// a follower (KIP-392), which `is_at_follower` records.
    pub(super) fn route_read(&mut self, request_id: RequestId, mut read: Read) {
        let Some(&leader) = self.leaders.get(&read.partition) else {
            self.unrouted_reads.insert(request_id, read);
            return;
        };
        read.current_leader_epoch = leader.epoch;
        read.topic_id = leader.topic_id;
        read.is_at_follower = false;
        // A new read inherits the end offset and the idle time from the partition's last response.
        if read.partition_state == PartitionState::default() {
            read.partition_state = leader.partition_state;
        }
        let main = ChannelId::main(leader.broker);
        if read.position.returns_at_end && !leader.has_high_watermark {
            // Unlike Fetch, ListOffsets fails until the high watermark of a new leader has caught up (KIP-207).
            self.channel(main).queue_lookup(request_id, read, LookupKind::End { log_start_offset: None });
        } else if let Some(epoch) = leader.epoch_to_validate(read.position)
            && self.channels[&main].needs_epoch_lookup()
        {
            self.channel(main).queue_lookup(request_id, read, LookupKind::EpochEnd(epoch));
        } else {
            let broker = match leader.preferred_read_replica {
                Some(replica) if !read.position.returns_at_end => replica,
                _ => leader.broker,
            };
            read.is_at_follower = broker != leader.broker;
            let channel_id = self.channel_for_read(broker, &read);
            self.channel(channel_id).reads.insert(request_id, read);
        }
    }

    /// A read has a *backlog* if its lag is at least `BACKLOG_LAG_MIN`. It is *quiet* if it is at the end offset and
    /// its partition has had no new records for a while.
    fn channel_for_read(&mut self, broker: i32, read: &Read) -> ChannelId {
        let quiet = ChannelId::quiet(broker);
        if read.has_backlog() {
            self.selector.for_backlog(broker, &read.partition)
        } else if read.is_quiet() && self.channels.get(&quiet).is_some_and(BrokerChannel::is_between_fetches) {
            quiet
        } else {
            ChannelId::main(broker)
        }
    }

    /// Forgets the leader that has rejected a read. The read stays unrouted until the next Metadata response, and keeps
    /// the error as the reason for its delay.
    pub(super) fn retry_after_metadata(&mut self, request_id: RequestId, mut read: Read, error: Error, now: Instant) {
        self.leaders.remove(&read.partition);
        let previous_epoch = self.failed_leader_epochs.insert(read.partition.clone(), read.current_leader_epoch);
        // The backoff keeps growing while the same leader fails repeatedly.
        if previous_epoch != Some(read.current_leader_epoch) {
            self.metadata.reset_backoff();
        }
        read.record_delay(error.to_string().into(), now);
        self.unrouted_reads.insert(request_id, read);
    }
}
