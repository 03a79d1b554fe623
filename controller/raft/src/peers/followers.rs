//! What a leader knows about its followers from its requests and their responses. Pure.
//!
//! The leader's lease rests on this. openraft's `millis_since_quorum_ack` would be too low: it counts from the attempt
//! that received a response, and `peer` may have sent the request several attempts earlier.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use crate::types::{Member, Membership, Vote};

/// By store id, because a node id can return with another store.
#[derive(Debug, Default)]
pub(crate) struct Followers(BTreeMap<String, Follower>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Follower {
    /// The latest append request in which it accepted this node as the leader.
    ack: Option<Ack>,
    /// The vote with which it last rejected this node as the leader.
    pub higher_vote: Option<Vote>,
    pub heartbeat_sent_at: Option<Instant>,
    /// Whether it refused the last entries or snapshot, for example because it does not support their format.
    pub refuses_data: bool,
    /// How much of a snapshot it has received; 0 once that is complete.
    pub snapshot_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Ack {
    term: u64,
    sent_at: Instant,
}

impl Followers {
    pub fn get(&self, member: &Member) -> Follower {
        self.0.get(&member.store).copied().unwrap_or_default()
    }

    pub fn get_mut(&mut self, member: &Member) -> &mut Follower {
        self.0.entry(member.store.clone()).or_default()
    }

    /// The latest time at or after which a quorum has accepted `leader` in `term`. The leader accepts itself `now`.
    pub fn quorum_acked_at(&self, membership: &Membership, leader: u64, term: u64, now: Instant) -> Option<Instant> {
        let mut acks = vec![(now, leader)];
        for (id, member) in membership.nodes() {
            if let Some(ack) = self.get(member).ack.filter(|ack| ack.term == term) {
                acks.push((ack.sent_at, *id));
            }
        }
        acks.sort();
        let mut acked = BTreeSet::new();
        for (sent_at, id) in acks.into_iter().rev() {
            acked.insert(id);
            if is_quorum(membership, &acked) {
                return Some(sent_at);
            }
        }
        None
    }
}

impl Follower {
    pub fn has_acked(&self) -> bool {
        self.ack.is_some()
    }

    /// Responses can arrive in any order.
    pub fn record_ack(&mut self, term: u64, sent_at: Instant) {
        self.ack = self.ack.max(Some(Ack { term, sent_at }));
    }
}

/// Whether these nodes are a majority of the voters; during a membership change, of both sets of voters.
pub(crate) fn is_quorum(membership: &Membership, nodes: &BTreeSet<u64>) -> bool {
    membership.get_joint_config().iter().all(|voters| voters.intersection(nodes).count() > voters.len() / 2)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// When a quorum last accepted node 1 in term 7, seen at second 100. An ack is a node, a term and a second.
    fn acked_at(voters: &[&[u64]], acks: &[(u64, u64, u64)]) -> Option<u64> {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let member = |id: u64| Member { address: String::new(), store: id.to_string() };
        let nodes: BTreeMap<_, _> = (1..=5).map(|id| (id, member(id))).collect();
        let membership = Membership::new(voters.iter().map(|ids| ids.iter().copied().collect()).collect(), nodes);
        let mut followers = Followers::default();
        for &(id, term, second) in acks {
            followers.get_mut(&member(id)).record_ack(term, at(second));
        }
        followers.quorum_acked_at(&membership, 1, 7, at(100)).map(|time| (time - start).as_secs())
    }

    #[test]
    fn the_lease_starts_with_the_oldest_request_that_the_quorum_needs() {
        let acks = [(2, 7, 20), (3, 7, 30), (4, 7, 40)];
        assert_eq!(acked_at(&[&[1, 2, 3]], &acks), Some(30), "a learner does not count");
        assert_eq!(acked_at(&[&[1, 2, 3, 4, 5]], &acks), Some(30));
        assert_eq!(acked_at(&[&[1, 2, 3], &[1, 2]], &acks), Some(20), "both sets of voters count");
        assert_eq!(acked_at(&[&[2, 3, 5]], &acks), Some(20), "the leader has removed itself");
        assert_eq!(acked_at(&[&[1, 5]], &acks), None);
    }

    #[test]
    fn late_responses_and_earlier_terms_do_not_change_the_lease() {
        assert_eq!(acked_at(&[&[1, 2, 3]], &[(2, 6, 90)]), None);
        assert_eq!(acked_at(&[&[1, 2, 3]], &[(2, 7, 50), (2, 7, 40), (2, 6, 30)]), Some(50));
    }
}
