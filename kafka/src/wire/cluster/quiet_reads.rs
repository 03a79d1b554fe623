//! Moves reads between the two connections to a broker. `wire/quiet.rs` says why and when.

use std::time::Instant;

use super::Cluster;
use crate::client::batches::RequestId;
use crate::wire::connection_selector::QUIET;
use crate::wire::quiet::READS_MIN;

impl Cluster {
    /// Moves quiet reads to each connection for them that is about to send a request.
    pub(super) fn move_quiet_reads(&mut self, now: Instant) {
        let is_worthwhile = |id, reads| {
            reads > 0 && reads + self.channels.get(&(id, QUIET)).map_or(0, |quiet| quiet.reads.len()) >= READS_MIN
        };
        let channels = self.channels.iter().filter(|((id, _), broker)| is_worthwhile(*id, broker.quiet_reads));
        for channel @ (id, _) in Vec::from_iter(channels.map(|(channel, _)| *channel)) {
            self.channel((id, QUIET));
            let quiet = self.channels.get_mut(&(id, QUIET)).expect("it was just added");
            if quiet.prepare_quiet_fetch(&mut self.last_connection_id, &self.context, now) {
                let busy = self.channel(channel);
                busy.quiet_reads = 0;
                let reads = Vec::from_iter(busy.reads.extract_if(.., |_, read| read.is_quiet()));
                self.channel((id, QUIET)).reads.extend(reads);
            }
        }
    }

    /// Lets all reads share the first connection for a while, because the broker refuses a second one or its requests.
    pub(super) fn give_up_quiet_connection(&mut self, id: i32, now: Instant) {
        let Some(broker) = self.channels.get_mut(&(id, QUIET)) else { return };
        broker.connection.close();
        broker.in_flight.clear();
        broker.is_fetching = false;
        if let Some(quiet) = &mut broker.quiet {
            quiet.on_refusal(now);
        }
        let mut reads = std::mem::take(&mut broker.reads);
        self.channel((id, 0)).reads.append(&mut reads);
    }

    /// See `BatchClient::at_end_as_of`.
    pub(in crate::wire) fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        self.channels.values().find_map(|broker| broker.at_end_as_of(request_id, now))
    }
}
