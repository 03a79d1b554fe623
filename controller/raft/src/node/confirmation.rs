//! Lets any member find out that its table is current, with one probe to each of the others.
//!
//! Heartbeats cannot show that: a deposed leader keeps sending them to its minority, and a follower that is catching up gets
//! them too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::states::ControllerRole;
use proto::v1::ProbeReply;
use tokio::time::Instant;

use super::RaftNode;
use crate::types::{Membership, Metrics};

/// How long a follower may take to apply what the leader has applied. It learns of a commit with the next heartbeat.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Confirmation {
    /// The local table has each change that the leader had applied at this time.
    pub as_of: Instant,
    /// The log index up to which every member has applied; `None` if one has not responded.
    pub applied_by_all: Option<u64>,
}

impl RaftNode {
    /// `None` without responses from a leader and a quorum, or while this node is behind. Takes two seconds at most.
    pub async fn confirm_table(&self) -> Option<Confirmation> {
        let as_of = Instant::now();
        let stored = self.0.metrics().membership_config;
        let members = stored.membership();
        let addresses = members.nodes().map(|(id, member)| (*id, member.address.clone())).collect();
        let replies = self.0.probe(&addresses).await.into_iter().filter_map(|(id, reply)| Some((id, reply.ok()?)));
        let Progress { term, applied, applied_by_all } = progress(members, replies.collect())?;
        // A new leader knows what its predecessors have committed only once it has committed an entry itself.
        let has_caught_up =
            |own: &Metrics| own.last_applied.is_some_and(|last| last.leader_id.term >= term && last.index >= applied);
        self.0.raft.wait(Some(APPLY_TIMEOUT)).metrics(has_caught_up, "the leader's entries").await.ok()?;
        Some(Confirmation { as_of, applied_by_all })
    }
}

#[derive(PartialEq, Eq, Debug)]
struct Progress {
    term: u64,
    applied: u64,
    applied_by_all: Option<u64>,
}

/// The progress of the current leader. If a later one existed, a member of each quorum would have its term.
fn progress(members: &Membership, mut replies: BTreeMap<u64, ProbeReply>) -> Option<Progress> {
    replies.retain(|id, reply| !reply.removed && members.get_node(id).is_some_and(|known| known.store == reply.store));
    let term = replies.values().map(|reply| reply.term).max()?;
    let has_leader = replies.values().any(|reply| reply.term == term && reply.role == ControllerRole::Leader.name());
    if !has_leader || !is_quorum(members, &BTreeSet::from_iter(replies.keys().copied())) {
        return None;
    }
    let applied = || replies.values().map(|reply| reply.applied);
    let applied_by_all = applied().min().filter(|_| replies.len() == members.nodes().count());
    Some(Progress { term, applied: applied().max()?, applied_by_all })
}

/// Whether these nodes are a majority of the voters; during a membership change, of both sets of voters.
fn is_quorum(members: &Membership, nodes: &BTreeSet<u64>) -> bool {
    members.get_joint_config().iter().all(|voters| voters.intersection(nodes).count() > voters.len() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Member;

    /// A reply is a node, its role, its term and its applied index. Node 5 responds with another store.
    fn of_five(replies: &[(u64, &str, u64, u64)]) -> Option<Progress> {
        let member = |id: u64| (id, Member { address: String::new(), store: id.to_string() });
        let members = Membership::new(vec![(1..=5).collect()], BTreeMap::from_iter((1..=5).map(member))).unwrap();
        let reply = |&(id, role, term, applied): &(u64, &str, u64, u64)| {
            (id, ProbeReply { store: (id % 5).to_string(), role: role.into(), term, applied, ..ProbeReply::default() })
        };
        progress(&members, replies.iter().map(reply).collect())
    }

    #[test]
    fn only_a_leader_with_a_quorum_that_knows_no_later_term_counts() {
        let (leader, follower) = ((1, "leader", 7, 90), (2, "follower", 7, 80));
        let confirmed = Progress { term: 7, applied: 90, applied_by_all: None };
        assert_eq!(of_five(&[leader, follower, (3, "follower", 6, 10)]), Some(confirmed));
        assert_eq!(of_five(&[leader, follower]), None, "a minority");
        assert_eq!(of_five(&[leader, follower, (3, "follower", 8, 95)]), None, "a deposed leader");
        assert_eq!(of_five(&[leader, follower, (5, "follower", 7, 80)]), None, "a replaced disk");
        assert_eq!(of_five(&[follower, (3, "follower", 7, 80), (4, "follower", 7, 80)]), None, "no leader");
    }
}
