//! Creates the fleet, once: the initial member with the lowest id does it when all initial members have responded that
//! they are empty.
//!
//! If this member has lost its directory, it is empty too, but its peers are not, so it creates no second fleet. A majority of
//! empty members would not be enough: the silent one may have the only log. A node without `initial-members` creates no fleet
//! either; it waits until a fleet adds it.

use std::collections::BTreeMap;
use std::time::Duration;

use common::command;
use proto::v1::ProbeReply;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::inner::Inner;
use crate::membership::status::Absence;
use crate::storage::data_dir::lost;
use crate::types::{Member, Metrics};

/// The interval between attempts.
const INTERVAL: Duration = Duration::from_millis(300);
/// After this time, initial members that do not respond are late. By then, members that start together have created their fleet,
/// and an existing fleet has contacted this node: its elections take up to two seconds.
const LATE_AFTER: Duration = Duration::from_secs(3);

/// The result of asking the initial members.
#[derive(PartialEq, Debug)]
enum FoundingCheck {
    /// All are empty.
    Found(BTreeMap<u64, Member>),
    /// These do not respond, and the others are empty.
    Silent(String),
    /// These have a log.
    Taken(String),
    /// One responds with another id.
    Crossed(String),
}

/// Waits until this node belongs to a fleet. Creates the fleet if this is the node's task.
pub(crate) async fn found(node: &Inner) {
    let started = Instant::now();
    let mut knows_a_fleet = false;
    loop {
        match node.service.who(&node.probe_request()).await {
            Ok(own) if !own.empty => break,
            Ok(_) => {
                let absence = attempt(node, started.elapsed() >= LATE_AFTER, &mut knows_a_fleet).await;
                node.absence.send_replace(absence);
            }
            // The log has stopped, which also ends the whole node.
            Err(_) => {}
        }
        sleep(INTERVAL).await;
    }
    node.absence.send_replace(None);
}

/// Warns once if this node is the only initial member, but its fleet has grown. With an empty directory, it would ask nobody.
pub(crate) async fn warn_if_outgrown(node: &Inner) -> ! {
    let has_grown = |metrics: &Metrics| metrics.membership_config.nodes().count() > 1;
    if node.settings.initial_members.len() == 1
        && node.raft.wait(None).metrics(has_grown, "a second member").await.is_ok()
    {
        warn!(
            "initial-members names only this controller, so it would create a second fleet if it lost its data directory: \
             list all controllers there, or remove the key"
        );
    }
    std::future::pending().await
}

/// Asks the initial members, and creates the fleet if it may. Returns why this node does not belong to a fleet yet.
/// `knows_a_fleet` remembers any sign of an existing fleet, because its members may fall silent.
async fn attempt(node: &Inner, is_late: bool, knows_a_fleet: &mut bool) -> Option<Absence> {
    let own = node.own.node;
    let initial = &node.settings.initial_members;
    let add = command!("replisome controller add {} --address {}", own, &node.settings.advertise);
    let waits = format!("controller {own} waits until a fleet adds it: {add}");
    let Some(&founder) = initial.keys().next() else {
        return Some(Absence::because(format!("{waits}; to create a new fleet instead, set initial-members")));
    };
    let check = decide(initial, &node.probe(initial).await);
    *knows_a_fleet |= matches!(check, FoundingCheck::Taken(_)) || node.heard.recent_mistake().is_some();
    let awaits = |why| Some(Absence { awaits_others: is_late, ..Absence::because(why) });
    let why = match check {
        // The founder is probably at work.
        _ if own != founder && !is_late => return None,
        FoundingCheck::Crossed(why) => why,
        FoundingCheck::Taken(taken) if own == founder => format!(
            "this data directory is empty, but controller {taken} already has a log: controller {own} lost its directory \
             or uses another one, so it creates no new fleet. Put the old directory back; {}. If this fleet never ran, \
             stop all its controllers and empty their data directories",
            lost(own)
        ),
        FoundingCheck::Taken(_) => waits,
        _ if *knows_a_fleet => {
            format!("{waits}; it has heard of an existing fleet, so it creates no new one until it restarts")
        }
        FoundingCheck::Silent(silent) => {
            return awaits(format!(
                "the fleet is created when all initial members respond; no response from: {silent}"
            ));
        }
        FoundingCheck::Found(_) if own != founder => {
            return awaits(format!("controller {founder} creates the fleet when it reaches all initial members"));
        }
        FoundingCheck::Found(members) => match node.raft.initialize(members).await {
            Ok(()) => {
                info!(controller = own, "fleet founded");
                return None;
            }
            Err(error) => format!("the fleet cannot be created: {error}"),
        },
    };
    Some(Absence::because(why))
}

fn decide(initial: &BTreeMap<u64, String>, responses: &BTreeMap<u64, Result<ProbeReply, String>>) -> FoundingCheck {
    let mut members = BTreeMap::new();
    let mut silent = Vec::new();
    let mut taken = Vec::new();
    for (id, address) in initial {
        match responses.get(id) {
            Some(Ok(reply)) if reply.node != *id => {
                return FoundingCheck::Crossed(format!(
                    "{address} responds as controller {}, but initial-members lists it as {id}: correct initial-members",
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
        FoundingCheck::Taken(taken.join(", "))
    } else if !silent.is_empty() {
        FoundingCheck::Silent(silent.join(", "))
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
        decide(&initial(), &BTreeMap::from(of))
    }

    #[test]
    fn a_fleet_is_created_only_when_all_initial_members_are_empty() {
        let all = check([(1, Ok(empty(1))), (2, Ok(empty(2))), (3, Ok(empty(3)))]);
        let member = |id| (id, Member { address: format!("host:{id}"), store: format!("store{id}") });
        assert_eq!(all, FoundingCheck::Found(BTreeMap::from([1, 2, 3].map(member))));

        let silent = check([(1, Ok(empty(1))), (2, Err("refused".into())), (3, Ok(empty(3)))]);
        assert_eq!(silent, FoundingCheck::Silent("2 (host:2): refused".into()));

        let taken = ProbeReply { empty: false, ..empty(3) };
        let lost = check([(1, Ok(empty(1))), (2, Err("refused".into())), (3, Ok(taken))]);
        assert_eq!(lost, FoundingCheck::Taken("3 (host:3)".into()));
    }

    #[test]
    fn a_wrong_address_of_an_initial_member_is_reported() {
        let crossed = check([(1, Ok(empty(1))), (2, Ok(empty(3))), (3, Ok(empty(3)))]);
        assert!(matches!(crossed, FoundingCheck::Crossed(text) if text.contains("host:2 responds as controller 3")));
    }
}
