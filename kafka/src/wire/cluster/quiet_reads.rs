//! Moves reads to and from the channel for quiet partitions. `wire/quiet.rs` explains why and when.

use std::time::Instant;

use super::Cluster;
use crate::client::batches::RequestId;
use crate::wire::connection_selector::ChannelId;
use crate::wire::quiet::READS_MIN;

impl Cluster {
    /// Moves quiet reads to their broker's channel for quiet partitions, if that can send a request now.
    pub(super) fn move_quiet_reads(&mut self, now: Instant) {
        let mut busy_ids = Vec::new();
        for (id, channel) in self.channels.iter().filter(|(_, channel)| channel.quiet_reads > 0) {
            let already_moved = self.channels.get(&ChannelId::quiet(id.broker)).map_or(0, |quiet| quiet.reads.len());
            if channel.quiet_reads + already_moved >= READS_MIN {
                busy_ids.push(*id);
            }
        }
        for busy_id in busy_ids {
            let quiet_id = ChannelId::quiet(busy_id.broker);
            // This creates the channel if it does not exist yet.
            self.channel(quiet_id);
            let quiet = self.channels.get_mut(&quiet_id).expect("the channel was just created");
            let is_ready = quiet.prepare_quiet_fetch(&mut self.last_connection_id, &self.context, now);
            if is_ready {
                let busy = self.channel(busy_id);
                busy.quiet_reads = 0;
                let reads = Vec::from_iter(busy.reads.extract_if(.., |_, read| read.is_quiet()));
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

    /// See `BatchClient::at_end_as_of`.
    pub(in crate::wire) fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        self.channels.values().find_map(|channel| channel.at_end_as_of(request_id, now))
    }
}
