//! Reports the results of a Fetch response to the caller, or routes its reads again.
//!
//! A *read* is a pending fetch of one partition. To *route* it is to queue it on a *channel*, one of the connections to
//! a broker.
//!
//! With `client.rack`, a leader can redirect a read to a preferred read replica (KIP-392). The client accepts only
//! batches from such a replica. After an error, or when the replica falls behind, the read returns to the leader.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use common::reason::Side;
use kafka_core::client::batches::{Event, RequestId};

use super::{Cluster, RACK_PAUSE};
use crate::wire::broker::LookupKind;
use crate::wire::connection_selector::ChannelId;
use crate::wire::read_ahead::Transfer;
use crate::wire::reads::{FinishedRead, Outcome, Read};

impl Cluster {
    /// Handles the reads that a Fetch response has removed from a channel.
    pub(super) fn on_finished_reads(
        &mut self,
        channel_id: ChannelId,
        finished: Vec<FinishedRead>,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) {
        let channel = &self.channels[&channel_id];
        // Reads that return at the end offset only inspect a partition. The others replicate it.
        let is_replicating = finished.iter().any(|finished| !finished.read.position.returns_at_end);
        if is_replicating && !channel.can_detect_truncation() && !self.has_warned_of_missing_epochs {
            self.has_warned_of_missing_epochs = true;
            tracing::warn!(
                broker = %channel.address,
                "the source has no leader epochs: if it loses records and accepts others in their place, those are skipped"
            );
        }
        if channel.quiet.is_none() {
            let delay = channel.reads.values().find_map(|read| read.delay.as_ref());
            self.last_error = delay.map(|delay| delay.reason.clone());
        }
        let broker = channel_id.broker;
        for FinishedRead { request_id, read, outcome } in finished {
            match outcome {
                Outcome::Done(Ok(fetched)) => {
                    self.on_successful_read(&read);
                    events.push_back(Event::Fetched { request_id, outcome: Ok(fetched) });
                }
                // The read has left the channel for quiet (mostly idle) partitions, and needs another one.
                Outcome::Pending => self.route_read(request_id, read),
                _ if read.is_at_follower => self.fall_back_to_leader(request_id, read, now),
                Outcome::PreferredReplica(replica) if replica != broker && self.is_known_broker(replica) => {
                    if let Some(leader) = self.leaders.get_mut(&read.partition) {
                        leader.preferred_read_replica = Some(replica);
                    }
                    self.route_read(request_id, read);
                }
                Outcome::PreferredReplica(_) => self.fall_back_to_leader(request_id, read, now),
                Outcome::Retriable(error) => self.retry_after_metadata(request_id, read, error, now),
                Outcome::OffsetOutOfRange => {
                    self.channel(ChannelId::main(broker)).queue_lookup(request_id, read, LookupKind::LogStart);
                }
                Outcome::Done(Err(error)) => events.push_back(Event::Fetched { request_id, outcome: Err(error) }),
            }
        }
    }

    /// Gives the backlogs of a far cluster more connections, after a response has shown them.
    pub(super) fn spread_backlogs(
        &mut self,
        channel_id: ChannelId,
        finished: &[FinishedRead],
        transfer: Transfer,
        now: Instant,
    ) {
        if !self.selector.is_far() {
            return;
        }
        let channel = self.channels.get_mut(&channel_id).expect("channels are never removed");
        for FinishedRead { read, outcome, .. } in finished {
            if let Outcome::Done(Ok(fetched)) = outcome
                && !channel.is_paced(now)
            {
                self.read_ahead.on_fetched((channel_id.broker, &channel.address), read, fetched, transfer, now);
            }
        }
        if channel_id == ChannelId::main(channel_id.broker) {
            for (request_id, read) in Vec::from_iter(channel.reads.extract_if(.., |_, read| read.has_backlog())) {
                self.route_read(request_id, read);
            }
        }
    }

    fn on_successful_read(&mut self, read: &Read) {
        if let Some(leader) = self.leaders.get_mut(&read.partition) {
            leader.partition_state = read.partition_state;
        }
        // At the target, only a write shows that the leader works: a broker that is partitioned from its cluster still
        // serves Fetch requests.
        if self.context.side == Side::Source {
            self.failed_leader_epochs.remove(&read.partition);
        }
    }

    /// Routes a read to the leader, because its preferred read replica cannot be used.
    fn fall_back_to_leader(&mut self, request_id: RequestId, mut read: Read, now: Instant) {
        if let Some(leader) = self.leaders.get_mut(&read.partition) {
            leader.preferred_read_replica = None;
        }
        self.rack_paused_until = Some(now + RACK_PAUSE);
        read.pause(Duration::ZERO, now);
        self.route_read(request_id, read);
    }
}
