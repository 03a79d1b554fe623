//! Moves reads to and from the channel for quiet partitions. `wire/quiet.rs` explains why and when.
//!
//! A *read* is a pending fetch of one partition. A *channel* is one connection to a broker, with its queues. *Quiet*
//! partitions rarely get records, and are fetched in a fetch session on a channel of their own.

use std::time::Instant;

use kafka_core::client::batches::RequestId;

use super::Cluster;
use crate::wire::connection_selector::ChannelId;
use crate::wire::quiet::READS_MIN;

impl Cluster {
    /// Moves quiet reads to their broker's channel for quiet partitions, if that can send a request now.
    pub(super) fn move_quiet_reads(&mut self, now: Instant) {
        let mut origin_ids = Vec::new();
        for (id, channel) in self.channels.iter().filter(|(_, channel)| channel.quiet_read_count > 0) {
            let already_moved = self.channels.get(&ChannelId::quiet(id.broker)).map_or(0, |quiet| quiet.reads.len());
            if channel.quiet_read_count + already_moved >= READS_MIN {
                origin_ids.push(*id);
            }
        }
        for origin_id in origin_ids {
            let quiet_id = ChannelId::quiet(origin_id.broker);
            // This creates the channel if it does not exist yet.
            self.channel(quiet_id);
            let quiet = self.channels.get_mut(&quiet_id).expect("the channel was just created");
            let is_ready = quiet.prepare_quiet_fetch(&mut self.last_connection_id, &self.context, now);
            if is_ready {
                let origin = self.channel(origin_id);
                origin.quiet_read_count = 0;
                let reads = Vec::from_iter(origin.reads.extract_if(.., |_, read| read.is_quiet()));
                self.channel(quiet_id).reads.extend(reads);
            }
        }
    }

    /// Lets all reads share the main connection for a while, because the broker refuses a second one or its requests.
    pub(super) fn give_up_quiet_connection(&mut self, broker: i32, now: Instant) {
        let Some(channel) = self.channels.get_mut(&ChannelId::quiet(broker)) else { return };
        channel.connection.close();
        channel.in_flight.clear();
        channel.is_fetching = false;
        if let Some(quiet) = &mut channel.quiet {
            quiet.on_refusal(now);
        }
        let mut reads = std::mem::take(&mut channel.reads);
        self.channel(ChannelId::main(broker)).reads.append(&mut reads);
    }

    /// Returns a recent time at which the read was at the end offset of its partition.
    pub(in crate::wire) fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        self.channels.values().find_map(|channel| channel.at_end_as_of(request_id, now))
    }
}
