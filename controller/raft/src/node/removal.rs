//! Detects whether this node was removed from its fleet. No leader replicates to a removed controller. If it was down
//! during the removal, it would wait for a leader or request votes forever.
//!
//! Therefore a node without a leader asks the other members, and they respond by the rule in `membership::removal`. The node drops the
//! response when a leader contacts it, because a node that is just being added may have asked a member that did not know
//! about it yet.

use std::collections::BTreeMap;
use std::time::Duration;

use common::command;
use proto::v1::{LogPosition, ProbeRequest};
use tokio::time::sleep;

use super::inner::Inner;
use crate::membership::status::Absence;
use crate::types::LogId;

/// How often a node without a leader asks. The first time is before its first election.
const INTERVAL: Duration = Duration::from_secs(1);

/// Asks the other members while this node hears no leader. If it was removed, it reports this and requests no votes.
pub(crate) async fn watch(node: &Inner) -> ! {
    loop {
        let has_leader = node.heard.recent_leader().is_some() || node.status.borrow().leads.is_some();
        let known = node.absence.borrow().clone();
        let absence = match &known {
            _ if has_leader => None,
            Some(known) => Some(known.clone()),
            None => reported_by(node).await.map(|member| removal_notice(node, member)),
        };
        if absence != known {
            node.raft.runtime_config().elect(absence.is_none());
            node.absence.send_replace(absence);
        }
        sleep(INTERVAL).await;
    }
}

/// The address of a member that says that this node was removed, if there is one.
async fn reported_by(node: &Inner) -> Option<String> {
    let metrics = node.metrics();
    let others = metrics.membership_config.nodes().filter(|(id, _)| **id != node.own.node);
    let others: BTreeMap<u64, String> = others.map(|(id, member)| (*id, member.address.clone())).collect();
    let mut replies = node.probe(&others).await.into_values().flatten();
    replies.find(|reply| reply.removed).map(|reply| reply.address)
}

fn removal_notice(node: &Inner, member: String) -> Absence {
    let id = node.own.node;
    let address = &node.settings.advertise;
    let why = format!(
        "controller {id} was removed from the fleet: stop it. To add it again, empty its data directory, start it, and \
         run: {}",
        command!("replisome controller add {} --address {}", id, address)
    );
    Absence { referral: Some(member), ..Absence::because(why) }
}

impl Inner {
    /// The request with which this node asks other members.
    pub fn probe_request(&self) -> ProbeRequest {
        let position =
            |at: LogId| LogPosition { term: at.leader_id.term, leader: at.leader_id.node_id, index: at.index };
        let membership = self.metrics().membership_config.log_id().map(position);
        ProbeRequest { store: self.own.store.clone(), membership }
    }
}
