//! Records the racks of sessions and of target partitions, and the moves that a change of them allows.
//!
//! Moves to a rack use the budget for balancing (`balance.rs`). The end of a session adds nothing to it, so only that
//! session's partitions move. The table keeps the racks of partitions because Kafka does not report the rack of a
//! stopped broker, and the next leader must still know it.

use std::collections::BTreeMap;

use common::ids::{PoolName, RouteName, SessionId, TopicName};
use common::rack::Rack;

use crate::table::rows::State;
use crate::table::types::event::Stamp;
use crate::table::types::leader_racks::LeaderRacks;
use crate::table::types::outcome::{Effect, Rejection};

/// A partition that moves to its rack can displace another one there.
const MOVES_PER_CHANGE: u32 = 2;

impl State {
    /// A process has one rack for its whole life, so a known one stays.
    pub(super) fn record_rack(&mut self, stamp: &Stamp, id: SessionId, rack: Rack) -> Result<Effect, Rejection> {
        let session = self.sessions.get(&id).ok_or(Rejection::UnknownSession(id))?;
        if session.rack.is_some() {
            return Ok(Effect::Exists);
        }
        self.workers.set_rack(&session.worker, rack.clone());
        self.sessions.set_rack(id, rack);
        self.sessions.add_owed(id, self.share(id), stamp.revision);
        Ok(Effect::Done)
    }

    /// Replaces the racks of a known topic. For each partition that is now led from another rack than its owner's, a
    /// session of that rack is owed moves.
    pub(super) fn record_leader_racks(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        name: &TopicName,
        racks: LeaderRacks,
    ) {
        let topic = &self.topics[&(route.clone(), name.clone())];
        let mut moves = BTreeMap::<&Rack, u32>::new();
        for (id, row) in self.partitions_of(route, name) {
            if let Some(rack) = racks.of(id.partition)
                && topic.leader_rack(id.partition) != Some(rack)
                && let Some((owner, _)) = row.assignment.owner()
                && self.sessions[&owner].rack.as_ref() != Some(rack)
            {
                *moves.entry(rack).or_default() += MOVES_PER_CHANGE;
            }
        }
        for (rack, moves) in moves {
            if let Some(session) = self.first_working_in(&self.routes[route].settings.pool, rack) {
                self.sessions.add_owed(session, moves, stamp.revision);
            }
        }
        self.topics.set_leader_racks(route, name, racks);
    }

    /// The number of a pool's partitions whose preferred leader is in a rack.
    pub(super) fn partitions_led_from(&self, pool: &PoolName, rack: &Rack) -> usize {
        let topics = self.routes_in(pool).flat_map(|(route, _)| self.topics_of(route));
        topics.filter_map(|(_, topic)| topic.leader_racks.as_ref()).map(|racks| racks.count_in(rack)).sum()
    }

    fn first_working_in(&self, pool: &PoolName, rack: &Rack) -> Option<SessionId> {
        let of_rack =
            self.sessions.iter().filter(|(_, session)| session.pool == *pool && session.rack.as_ref() == Some(rack));
        of_rack.map(|(id, _)| *id).find(|id| !self.is_draining(*id))
    }
}
