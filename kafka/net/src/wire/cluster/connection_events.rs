//! Handles the events of connections: passes each response to its handler, and cleans up when a connection ends.
//!
//! A *channel* is one connection to a broker, with its queues. A *read* is a pending fetch of one partition. A *write*
//! is one batch to produce, or one DeleteRecords or WriteTxnMarkers operation. *Quiet* partitions rarely get records,
//! and are fetched in a fetch session on a channel of their own.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use kafka_core::client::batches::Event;
use kafka_core::error::{Error, ErrorKind};

use super::offset_lookups::decode_lookups;
use super::{Cluster, RACK_PAUSE};
use crate::wire::broker::{InFlightRequest, report_failed_writes};
use crate::wire::connection::ConnectionEvent;
use crate::wire::connection_selector::ChannelId;
use crate::wire::read_ahead::Transfer;

impl Cluster {
    /// Handles an event of a connection. Events of connections that were closed in the meantime are ignored.
    pub(in crate::wire) fn on_event(
        &mut self,
        connection_id: u64,
        event: ConnectionEvent,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) {
        if self.metadata.connection.has_id(connection_id) {
            self.on_metadata_event(event, now, events);
            return;
        }
        let entry = self.channels.iter_mut().find(|(_, channel)| channel.connection.has_id(connection_id));
        let Some((&channel_id, channel)) = entry else {
            self.read_ahead.on_event(connection_id, event, &self.context, now);
            return;
        };
        match event {
            ConnectionEvent::Opened { versions, round_trip, .. } => {
                channel.round_trip = round_trip;
                channel.connection.on_opened(versions, now);
            }
            ConnectionEvent::Response { correlation_id, response, first_byte_at } => {
                channel.connection.on_response(now);
                self.last_error = None;
                let result = self.on_response(channel_id, correlation_id, response, first_byte_at, now, events);
                if let Err(reason) = result {
                    self.on_protocol_error(channel_id, reason, now, events);
                }
            }
            ConnectionEvent::Closed(error) if channel.connection.versions.is_none() => {
                self.on_connect_error(channel_id, error, now, events);
            }
            ConnectionEvent::Closed(error) => self.close_channel(channel_id, error, now, events),
        }
    }

    /// Passes a response to the handler for its request. After an error, the connection must be closed.
    fn on_response(
        &mut self,
        channel_id: ChannelId,
        correlation_id: i32,
        response: Bytes,
        first_byte_at: Instant,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let isolation_level = self.context.isolation_level;
        let channel = self.channels.get_mut(&channel_id).expect("channels are never removed");
        let Some(request) = channel.in_flight.remove(&correlation_id) else { return Ok(()) };
        match request {
            InFlightRequest::Fetch(fetch) => {
                let bytes = response.len();
                let finished = channel.on_fetch_response(&fetch, response, isolation_level, first_byte_at, now)?;
                let duration = now.saturating_duration_since(first_byte_at);
                let transfer = Transfer { bytes, round_trip: channel.round_trip, duration };
                self.spread_backlogs(channel_id, &finished, transfer, now);
                self.on_finished_reads(channel_id, finished, now, events);
                Ok(())
            }
            InFlightRequest::QuietFetch { sent_at, version } => {
                let finished = channel.on_quiet_fetch_response(sent_at, version, response, isolation_level, now)?;
                self.on_finished_reads(channel_id, finished, now, events);
                Ok(())
            }
            InFlightRequest::Lookups(kind, ids) => {
                for (request_id, result) in decode_lookups(&channel.connection, kind, ids, response)? {
                    self.on_lookup_result(channel_id, correlation_id, request_id, result, now, events);
                }
                Ok(())
            }
            InFlightRequest::Produce(ids) => self.on_produce_response(channel_id, ids, response, now, events),
            InFlightRequest::DeleteRecords(ids) => self.on_delete_records_response(channel_id, ids, response, events),
            InFlightRequest::WriteTxnMarkers => self.on_markers_response(channel_id, correlation_id, response, events),
            InFlightRequest::EndOffsetsAfterMarkers(ids) => {
                self.on_end_offsets_response(channel_id, ids, response, events)
            }
        }
    }

    fn on_protocol_error(&mut self, channel_id: ChannelId, reason: String, now: Instant, events: &mut VecDeque<Event>) {
        if channel_id.is_quiet() {
            tracing::debug!(broker = channel_id.broker, why = reason, "reading without a fetch session for a while");
            self.give_up_quiet_connection(channel_id.broker, now);
        } else {
            self.close_channel(channel_id, Error::new(ErrorKind::Protocol, reason), now, events);
        }
    }

    /// Handles a connection that could not be established. The broker may limit the number of connections, so the
    /// client falls back to fewer.
    fn on_connect_error(&mut self, channel_id: ChannelId, error: Error, now: Instant, events: &mut VecDeque<Event>) {
        let broker = channel_id.broker;
        self.read_ahead.give_up(broker, now);
        if channel_id.is_quiet() {
            self.give_up_quiet_connection(broker, now);
            return;
        }
        if channel_id == ChannelId::main(broker) {
            self.give_up_quiet_connection(broker, now);
        }
        let substitute =
            self.channels_to(broker).find(|(_, other)| other.connection.versions.is_some() && other.quiet.is_none());
        if let Some((substitute_id, _)) = substitute {
            self.selector.replace(channel_id, substitute_id);
        }
        self.close_channel(channel_id, error, now, events);
    }

    /// Closes the connection of a channel, fails its writes, and makes its reads wait for new metadata.
    pub(super) fn close_channel(
        &mut self,
        channel_id: ChannelId,
        error: Error,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) {
        let Some(channel) = self.channels.get_mut(&channel_id) else { return };
        channel.connection.on_closed(&self.context, now);
        channel.is_fetching = false;
        channel.quiet_read_count = 0;
        channel.busy_session.on_failure(now);
        if let Some(quiet) = &mut channel.quiet {
            quiet.on_failure(now);
        }
        tracing::debug!(side = %self.context.side, broker = channel_id.broker, %error, "a connection has ended");
        for request in std::mem::take(&mut channel.in_flight).into_values() {
            match request {
                InFlightRequest::Produce(request_ids)
                | InFlightRequest::DeleteRecords(request_ids)
                | InFlightRequest::EndOffsetsAfterMarkers(request_ids) => {
                    report_failed_writes(request_ids.into_values(), &error, events);
                }
                // The broker may have been reading from slow storage, so the next request gets a longer timeout.
                InFlightRequest::Fetch(fetch) => {
                    for read in channel.reads.values_mut().filter(|read| read.may_have_lag()) {
                        read.partition_state.broker_time = now - fetch.sent_at;
                    }
                }
                InFlightRequest::QuietFetch { .. }
                | InFlightRequest::Lookups(..)
                | InFlightRequest::WriteTxnMarkers => {}
            }
        }
        // The queued writes fail too, because they must not overtake the failed ones.
        channel.fail_writes(&error, events);
        self.unrouted_reads.append(&mut channel.reads);
        for (request_id, lookup) in std::mem::take(&mut channel.lookups) {
            self.unrouted_reads.insert(request_id, lookup.read);
        }
        self.forget_partitions_of(channel_id.broker, now);
        self.metadata.reset_backoff();
        self.set_last_error(error.to_string(), now);
    }

    /// Forgets for which partitions a failed broker is the leader or the preferred read replica.
    fn forget_partitions_of(&mut self, broker: i32, now: Instant) {
        for (partition, leader) in self.leaders.extract_if(.., |_, leader| leader.broker == broker) {
            self.failed_leader_epochs.insert(partition, leader.epoch);
        }
        for leader in self.leaders.values_mut() {
            if leader.preferred_read_replica == Some(broker) {
                leader.preferred_read_replica = None;
                self.rack_paused_until = Some(now + RACK_PAUSE);
            }
        }
    }
}
