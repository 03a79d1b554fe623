//! Creates the fleet, once: the initial member with the lowest id does it when all initial members have answered that
//! they are empty.
//!
//! If this member has lost its directory, it is empty too, but its peers are not, so it creates no second fleet. A node
//! without `initial-members` creates no fleet either; it waits until a fleet adds it.

use common::command;
use std::collections::BTreeMap;
use std::time::Duration;

use proto::v1::ProbeReply;
use tokio::time::sleep;
use tracing::info;

use super::standing::Absence;
use crate::raft::node::Inner;
use crate::raft::storage::data_dir::lost;
use crate::raft::types::Member;

/// The interval between attempts.
const INTERVAL: Duration = Duration::from_millis(300);

/// The result of asking the initial members.
#[derive(PartialEq, Debug)]
enum FoundingCheck {
    Found(BTreeMap<u64, Member>),
    Trouble(String),
}

/// Waits until this node belongs to a fleet. Creates the fleet if this is the node's task.
pub(crate) async fn found(node: &Inner) {
    let initial = &node.settings.initial_members;
    let founds = initial.keys().next() == Some(&node.own.node);
    loop {
        match node.service.who(&node.asker()).await {
            Ok(own) if !own.empty => break,
            Ok(_) if founds => {
                node.absence.send_replace(try_to_found(node).await.map(absent));
            }
            Ok(_) if initial.is_empty() => {
                node.absence.send_replace(Some(absent(waits(node.own.node, &node.settings.advertise))));
            }
            // Another node creates the fleet, or the log has stopped, which also ends the whole node.
            Ok(_) | Err(_) => {}
        }
        sleep(INTERVAL).await;
    }
    node.absence.send_replace(None);
}

fn absent(why: String) -> Absence {
    Absence { why, referral: None }
}

fn waits(node: u64, address: &str) -> String {
    format!(
        "controller {node} waits until a fleet adds it: {}; to create a new fleet instead, set initial-members",
        command!("replisome controller add {} --address {}", node, address)
    )
}

async fn try_to_found(node: &Inner) -> Option<String> {
    let answers = node.ask(&node.settings.initial_members).await;
    let members = match judge(node.own.node, &node.settings.initial_members, &answers) {
        FoundingCheck::Found(members) => members,
        FoundingCheck::Trouble(trouble) => return Some(trouble),
    };
    match node.raft.initialize(members).await {
        Ok(()) => {
            info!(controller = node.own.node, "fleet founded");
            None
        }
        Err(error) => Some(format!("the fleet cannot be created: {error}")),
    }
}

fn judge(
    own: u64,
    initial: &BTreeMap<u64, String>,
    answers: &BTreeMap<u64, Result<ProbeReply, String>>,
) -> FoundingCheck {
    let mut members = BTreeMap::new();
    let (mut silent, mut taken) = (Vec::new(), Vec::new());
    for (id, address) in initial {
        match answers.get(id) {
            Some(Ok(reply)) if reply.node != *id => {
                return FoundingCheck::Trouble(format!(
                    "{address} answers as controller {}, but initial-members lists it as {id}: correct initial-members",
                    reply.node
                ));
            }
            Some(Ok(reply)) if !reply.empty => taken.push(format!("{id} ({address})")),
            Some(Ok(reply)) => {
                members.insert(*id, Member { address: address.clone(), store: reply.store.clone() });
            }
            Some(Err(error)) => silent.push(format!("{id} ({address}): {error}")),
            None => silent.push(format!("{id} ({address})")),
        }
    }
    if !taken.is_empty() {
        FoundingCheck::Trouble(format!(
            "this data directory is empty, but controller {} already has a log: controller {own} lost its directory or \
             uses another one, so it creates no new fleet. Put the old directory back; {}. If this fleet never ran, \
             empty the data directories of all its controllers",
            taken.join(", "),
            lost(own)
        ))
    } else if !silent.is_empty() {
        FoundingCheck::Trouble(format!(
            "the fleet is created when all initial members answer; no answer from: {}",
            silent.join(", ")
        ))
    } else {
        FoundingCheck::Found(members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn initial() -> BTreeMap<u64, String> {
        BTreeMap::from([1, 2, 3].map(|id| (id, format!("host:{id}"))))
    }

    fn empty(node: u64) -> ProbeReply {
        ProbeReply { node, store: format!("store{node}"), empty: true, ..ProbeReply::default() }
    }

    fn check(of: [(u64, Result<ProbeReply, String>); 3]) -> FoundingCheck {
        judge(1, &initial(), &BTreeMap::from(of))
    }

    #[test]
    fn a_fleet_is_created_only_when_all_initial_members_are_empty() {
        let all = check([(1, Ok(empty(1))), (2, Ok(empty(2))), (3, Ok(empty(3)))]);
        let member = |id| (id, Member { address: format!("host:{id}"), store: format!("store{id}") });
        assert_eq!(all, FoundingCheck::Found(BTreeMap::from([1, 2, 3].map(member))));

        let silent = check([(1, Ok(empty(1))), (2, Err("refused".into())), (3, Ok(empty(3)))]);
        assert!(matches!(silent, FoundingCheck::Trouble(text) if text.contains("2 (host:2): refused")));

        let taken = ProbeReply { empty: false, ..empty(3) };
        let lost = check([(1, Ok(empty(1))), (2, Err("refused".into())), (3, Ok(taken))]);
        assert!(matches!(lost, FoundingCheck::Trouble(text) if text.contains("controller 1 lost its directory")));
    }

    #[test]
    fn a_wrong_address_of_an_initial_member_is_reported() {
        let crossed = check([(1, Ok(empty(1))), (2, Ok(empty(3))), (3, Ok(empty(3)))]);
        assert!(matches!(crossed, FoundingCheck::Trouble(text) if text.contains("host:2 answers as controller 3")));
    }
}
