//! Decides whether a controller that asks was removed from the fleet. Pure.

use proto::v1::{LogPosition, ProbeRequest};

use crate::types::{LeaderId, LogId, StoredMembership};

/// Whether the asker was removed: the `committed` membership does not contain its store, and the asker knows no later
/// membership. A removed store is never added again, so no later membership can contain it.
pub(crate) fn is_removed(request: &ProbeRequest, committed: &StoredMembership) -> bool {
    let Some(LogPosition { term, leader, index }) = request.membership else { return false };
    let known = LogId { leader_id: LeaderId { term, node_id: leader }, index };
    Some(known) <= *committed.log_id()
        && committed.membership().nodes().all(|(_, member)| member.store != request.store)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::Member;

    fn membership(index: u64, stores: &[&str]) -> StoredMembership {
        let nodes: BTreeMap<u64, Member> = (1..)
            .zip(stores)
            .map(|(id, store)| (id, Member { address: String::new(), store: (*store).into() }))
            .collect();
        let log_id = LogId { leader_id: LeaderId { term: 3, node_id: 1 }, index };
        StoredMembership::new(
            Some(log_id),
            openraft::Membership::new(vec![nodes.keys().copied().collect()], nodes).unwrap(),
        )
    }

    fn request(store: &str, membership: Option<(u64, u64)>) -> ProbeRequest {
        let membership = membership.map(|(term, index)| LogPosition { term, leader: 1, index });
        ProbeRequest { store: store.into(), membership }
    }

    #[test]
    fn a_node_is_removed_only_by_a_newer_membership_without_its_store() {
        let now = membership(10, &["a", "b"]);
        assert!(is_removed(&request("c", Some((3, 9))), &now));
        assert!(is_removed(&request("c", Some((3, 10))), &now), "a leader that removed itself");
        assert!(
            is_removed(&request("c", Some((2, 30))), &now),
            "a later index from an earlier term was never committed"
        );
        assert!(!is_removed(&request("b", Some((3, 9))), &now), "it is a member");
        assert!(!is_removed(&request("c", Some((3, 11))), &now), "it knows a later membership");
        assert!(!is_removed(&request("c", None), &now), "it has no log yet");
        assert!(
            !is_removed(&request("c", Some((3, 9))), &StoredMembership::default()),
            "the asked member knows no membership"
        );
    }
}
