//! Detects whether this node was removed from its fleet. No leader replicates to a removed controller. If it was down
//! during the removal, it would wait for a leader or request votes forever.
//!
//! Therefore a node without a leader asks the other members, and they answer by the rule below. The node drops the
//! answer when a leader contacts it, because a node that is just being added may have asked a member that did not know
//! about it yet.

use common::command;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use openraft::CommittedLeaderId;
use proto::v1::{LogPosition, ProbeRequest};
use tokio::time::sleep;

use super::standing::Absence;
use crate::raft::node::Inner;
use crate::raft::types::{EffectiveMembership, LogId};

/// How often a node without a leader asks. The first time is before its first election.
const INTERVAL: Duration = Duration::from_secs(1);

/// Whether the asker was removed: the `committed` membership does not contain its store, and the asker knows no later
/// membership. A removed store is never added again, so no later membership can contain it.
pub(crate) fn is_removed(asker: &ProbeRequest, committed: &EffectiveMembership) -> bool {
    let Some(LogPosition { term, leader, index }) = asker.membership else { return false };
    let known = LogId { leader_id: CommittedLeaderId::new(term, leader), index };
    Some(known) <= *committed.log_id() && committed.membership().nodes().all(|(_, member)| member.store != asker.store)
}

/// Asks the other members while this node hears no leader. If it was removed, it reports this and requests no votes.
pub(crate) async fn watch(node: &Inner) -> Infallible {
    loop {
        let has_leader = node.heard.recent_leader().is_some() || node.standing.borrow().leads.is_some();
        let known = node.absence.borrow().clone();
        let absence = match &known {
            _ if has_leader => None,
            Some(known) => Some(known.clone()),
            None => told_by(node).await.map(|member| farewell(node, member)),
        };
        if absence != known {
            node.raft.runtime_config().elect(absence.is_none());
            node.absence.send_replace(absence);
        }
        sleep(INTERVAL).await;
    }
}

/// The address of a member that says that this node was removed, if there is one.
async fn told_by(node: &Inner) -> Option<String> {
    let metrics = node.metrics();
    let others = metrics.membership_config.nodes().filter(|(id, _)| **id != node.own.node);
    let others: BTreeMap<u64, String> = others.map(|(id, member)| (*id, member.address.clone())).collect();
    let mut replies = node.ask(&others).await.into_values().flatten();
    replies.find(|reply| reply.removed).map(|reply| reply.address)
}

fn farewell(node: &Inner, member: String) -> Absence {
    let (id, address) = (node.own.node, &node.settings.advertise);
    let why = format!(
        "controller {id} was removed from the fleet: stop it. To add it again, empty its data directory, start it, and \
         run: {}",
        command!("replisome controller add {} --address {}", id, address)
    );
    Absence { referral: Some(member), ..Absence::because(why) }
}

impl Inner {
    /// The request with which this node asks other members.
    pub fn asker(&self) -> ProbeRequest {
        let position =
            |at: LogId| LogPosition { term: at.leader_id.term, leader: at.leader_id.node_id, index: at.index };
        let membership = self.metrics().membership_config.log_id().map(position);
        ProbeRequest { store: self.own.store.clone(), membership }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::Member;

    fn membership(index: u64, stores: &[&str]) -> EffectiveMembership {
        let nodes: BTreeMap<u64, Member> = (1..)
            .zip(stores)
            .map(|(id, store)| (id, Member { address: String::new(), store: (*store).into() }))
            .collect();
        let log_id = LogId { leader_id: CommittedLeaderId::new(3, 1), index };
        EffectiveMembership::new(Some(log_id), openraft::Membership::new(vec![nodes.keys().copied().collect()], nodes))
    }

    fn asker(store: &str, membership: Option<(u64, u64)>) -> ProbeRequest {
        let membership = membership.map(|(term, index)| LogPosition { term, leader: 1, index });
        ProbeRequest { store: store.into(), membership }
    }

    #[test]
    fn a_node_is_removed_only_by_a_newer_membership_without_its_store() {
        let now = membership(10, &["a", "b"]);
        assert!(is_removed(&asker("c", Some((3, 9))), &now));
        assert!(is_removed(&asker("c", Some((3, 10))), &now), "a leader that removed itself");
        assert!(is_removed(&asker("c", Some((2, 30))), &now), "a later index from an earlier term was never committed");
        assert!(!is_removed(&asker("b", Some((3, 9))), &now), "it is a member");
        assert!(!is_removed(&asker("c", Some((3, 11))), &now), "it knows a later membership");
        assert!(!is_removed(&asker("c", None), &now), "it has no log yet");
        assert!(
            !is_removed(&asker("c", Some((3, 9))), &EffectiveMembership::default()),
            "the asked member knows no membership"
        );
    }
}
