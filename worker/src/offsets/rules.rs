//! Decides what a stored offset means for a partition's owner. Pure: contains all rules for claims and for stored
//! offsets.

use common::bug::{self, Bug};
use common::continuation::{Continuation, StartPolicy, continuation};
use common::identity::{CommittedBy, CommittedOffset, Identity};
use common::offsets::{NextOffset, Position};
use common::reason::Reason;

/// Decides where a claim by `mine` starts, or why it is refused. A detached worker claims no partition that it did not
/// copy before: it may have lost the partition, and without another owner's claim it could not detect that.
pub(super) fn claim(
    mine: &Identity,
    stored: Option<&CommittedOffset>,
    policy: StartPolicy,
    detached: bool,
) -> Result<Continuation, Reason> {
    if detached && !restarts(mine, stored) {
        return Err(claims_nothing());
    }
    if let Some(stored) = stored {
        superseded(mine, stored)?;
    }
    continuation(stored, Some(mine), policy)
}

/// Whether the same owner stored the offset, perhaps before its route was updated. Then nobody has taken over since, and
/// the claim only continues what `keep` allows.
pub(super) fn restarts(mine: &Identity, stored: Option<&CommittedOffset>) -> bool {
    let is_own = |theirs: &Identity| {
        (&theirs.fleet, theirs.owner) == (&mine.fleet, mine.owner) && theirs.route_incarnation <= mine.route_incarnation
    };
    matches!(stored.map(|stored| &stored.committed_by), Some(CommittedBy::Us(theirs)) if is_own(theirs))
}

/// Why a detached worker claims no further partition.
pub(super) fn claims_nothing() -> Reason {
    let text = "no controller serves this worker, and without one it starts no further partitions";
    Reason::Waiting { text: text.to_owned() }
}

/// What to do with the floor.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Keep {
    Store,
    /// Keep the stored offset.
    Leave(NextOffset),
}

/// Decides whether an owner must store its floor, or why it must not. With `again`, the floor is stored even if it is
/// unchanged. A missing offset tells a detached owner that the route may have been removed, so it stops. An attached owner
/// stores the offset again.
pub(super) fn keep(
    mine: &Identity,
    stored: Option<&CommittedOffset>,
    acked_offset: Position,
    (store, again): (bool, bool),
    detached: bool,
) -> Result<Keep, Reason> {
    let Some(stored) = stored else {
        let text = "its stored offset is missing, and no controller confirms that the partition must still be copied";
        return if detached { Err(Reason::Waiting { text: text.to_owned() }) } else { Ok(Keep::Store) };
    };
    superseded(mine, stored)?;
    let next_offset = stored.position.next_offset;
    // A lower pair is a late commit of a previous owner. Overwrite it.
    let is_mine = is_mine(mine, &stored.committed_by) || bug::is(Bug::LateStoreStays);
    let moved = next_offset != acked_offset.next_offset;
    Ok(if again || !is_mine || (store && moved) { Keep::Store } else { Keep::Leave(next_offset) })
}

/// The position to keep for a partition that waits for an operator's decision. It is the stored offset, which the
/// operator may have changed, unless a previous owner stored it late.
pub(super) fn watched(mine: &Identity, stored: Option<&CommittedOffset>, acked_offset: Position) -> Position {
    match stored {
        Some(CommittedOffset { position, committed_by, .. })
            if is_mine(mine, committed_by) || !matches!(committed_by, CommittedBy::Us(_)) =>
        {
            *position
        }
        _ => acked_offset,
    }
}

/// Refuses if a greater pair is stored, because then another owner has taken over. A later incarnation of the route is
/// greater than any epoch of an earlier one.
fn superseded(mine: &Identity, stored: &CommittedOffset) -> Result<(), Reason> {
    let rank = |identity: &Identity| (identity.route_incarnation, identity.owner);
    match &stored.committed_by {
        CommittedBy::Us(_) if bug::is(Bug::NoEpochCheck) => Ok(()),
        CommittedBy::Us(theirs) if theirs.fleet == mine.fleet && rank(theirs) > rank(mine) => {
            Err(Reason::Superseded { epoch: theirs.owner.epoch, session: Some(theirs.owner.session) })
        }
        CommittedBy::Us(_) | CommittedBy::OtherTool | CommittedBy::Unreadable(_) => Ok(()),
    }
}

fn is_mine(mine: &Identity, committed_by: &CommittedBy) -> bool {
    let is_same = |theirs: &Identity| {
        (&theirs.fleet, theirs.route_incarnation, theirs.owner) == (&mine.fleet, mine.route_incarnation, mine.owner)
    };
    matches!(committed_by, CommittedBy::Us(theirs) if is_same(theirs))
}

#[cfg(test)]
mod tests {
    use common::identity::Owner;
    use common::ids::{Epoch, FleetId, Revision, SessionId, TopicId};
    use common::offsets::StartPosition;
    use common::reason::Side;

    use super::*;

    fn id(number: u128) -> TopicId {
        TopicId(uuid::Uuid::from_u128(number))
    }

    fn identity(epoch: u64, session: u128) -> Identity {
        Identity {
            fleet: FleetId::new("f").expect("legal"),
            route_incarnation: Revision(1),
            source_topic_id: id(1),
            target_topic_id: id(2),
            owner: Owner { epoch: Epoch(epoch), session: SessionId::from_number(session) },
        }
    }

    fn stored(next: i64, by: Identity) -> CommittedOffset {
        CommittedOffset {
            position: Position::at(NextOffset(next)),
            offset_syncs: None,
            committed_by: CommittedBy::Us(by),
        }
    }

    const EARLIEST: StartPosition = StartPosition::Earliest;
    const POLICY: StartPolicy =
        StartPolicy { start: EARLIEST, noted_offset: None, offsets_since: Revision(1), accept_foreign: false };
    const ACCEPTING: StartPolicy = StartPolicy { accept_foreign: true, ..POLICY };

    #[test]
    fn a_claim_continues_from_the_last_owners_offset() {
        let start = claim(&identity(2, 1), Some(&stored(40, identity(1, 9))), POLICY, false);
        assert_eq!(start, Ok(Continuation::At(Position::at(NextOffset(40)))));
    }

    #[test]
    fn a_restored_route_continues_from_any_epoch_of_earlier_incarnations() {
        let stored = stored(40, Identity { route_incarnation: Revision(5), ..identity(9, 9) });
        let mine = Identity { route_incarnation: Revision(7), ..identity(2, 1) };
        let claim =
            |since| claim(&mine, Some(&stored), StartPolicy { offsets_since: Revision(since), ..POLICY }, false);
        assert_eq!(claim(4), Ok(Continuation::At(Position::at(NextOffset(40)))));
        assert!(matches!(claim(7), Err(Reason::ForeignOffset { .. })), "of a route that was removed before");
    }

    #[test]
    fn a_claim_without_a_stored_offset_requests_its_start() {
        assert_eq!(
            claim(&identity(1, 1), None, StartPolicy { start: StartPosition::Latest, ..POLICY }, false),
            Ok(Continuation::Latest)
        );
    }

    #[test]
    fn a_detached_worker_claims_no_further_partition_until_it_is_attached_again() {
        for found in [None, Some(stored(40, identity(1, 9))), Some(stored(40, identity(2, 0)))] {
            let waits = claim(&identity(2, 1), found.as_ref(), POLICY, true).unwrap_err();
            assert!(waits.heals(), "{waits}");
        }
    }

    #[test]
    fn a_detached_worker_restarts_its_own_partition_after_an_update_of_the_route() {
        let updated = Identity { route_incarnation: Revision(2), ..identity(2, 1) };
        let start = claim(&updated, Some(&stored(40, identity(2, 1))), POLICY, true);
        assert_eq!(start, Ok(Continuation::At(Position::at(NextOffset(40)))));
        let outdated = claim(&identity(2, 1), Some(&stored(40, updated)), POLICY, true);
        assert!(outdated.is_err(), "it has not seen the update");
    }

    #[test]
    fn a_claim_is_refused_if_a_greater_pair_is_stored() {
        for (epoch, session) in [(3, 1), (2, 2)] {
            let refused = claim(&identity(2, 1), Some(&stored(40, identity(epoch, session))), ACCEPTING, false);
            assert!(matches!(refused, Err(Reason::Superseded { .. })), "{epoch} {session}");
        }
    }

    #[test]
    fn a_recreated_source_is_claimed_only_on_request_and_then_from_its_start() {
        let mut before = identity(1, 1);
        before.source_topic_id = id(7);
        let refused = claim(&identity(2, 1), Some(&stored(40, before.clone())), POLICY, false);
        assert!(matches!(refused, Err(Reason::TopicRecreated { side: Side::Source, .. })));
        let policy = StartPolicy { start: StartPosition::Latest, ..ACCEPTING };
        let accepted = claim(&identity(2, 1), Some(&stored(40, before)), policy, false);
        assert_eq!(accepted, Ok(Continuation::Earliest));
    }

    #[test]
    fn a_recreated_target_is_claimed_only_on_request_and_then_continues() {
        let mut before = identity(1, 1);
        before.target_topic_id = id(7);
        let refused = claim(&identity(2, 1), Some(&stored(40, before.clone())), POLICY, false);
        assert!(matches!(refused, Err(Reason::TopicRecreated { side: Side::Target, .. })));
        let accepted = claim(&identity(2, 1), Some(&stored(40, before)), ACCEPTING, false);
        assert_eq!(accepted, Ok(Continuation::At(Position::at(NextOffset(40)))));
    }

    #[test]
    fn a_floor_is_stored_if_it_moved_if_due_and_over_a_lower_pair() {
        let acked_offset = Position::at(NextOffset(40));
        let mine = identity(2, 5);
        let judge = |found: Option<CommittedOffset>, store, again| {
            keep(&mine, found.as_ref(), acked_offset, (store, again), false)
        };
        let leave = |offset| Ok(Keep::Leave(NextOffset(offset)));
        assert_eq!(judge(Some(stored(40, mine.clone())), true, false), leave(40));
        assert_eq!(judge(Some(stored(40, mine.clone())), false, true), Ok(Keep::Store));
        assert_eq!(judge(Some(stored(39, mine.clone())), true, false), Ok(Keep::Store));
        assert_eq!(judge(Some(stored(39, mine.clone())), false, false), leave(39));
        assert_eq!(judge(None, false, false), Ok(Keep::Store));
        assert_eq!(judge(Some(stored(40, identity(1, 9))), false, false), Ok(Keep::Store), "lower epoch");
        assert_eq!(judge(Some(stored(40, identity(2, 4))), false, false), Ok(Keep::Store), "older session");
        assert!(judge(Some(stored(40, identity(2, 6))), false, false).is_err(), "newer session");
    }

    #[test]
    fn an_operators_offset_is_kept_and_a_late_commit_is_not() {
        let (mine, acked_offset) = (identity(2, 5), Position::at(NextOffset(40)));
        let position = Position::at(NextOffset(60));
        let by_hand = CommittedOffset { position, offset_syncs: None, committed_by: CommittedBy::OtherTool };
        let kept = |stored: Option<CommittedOffset>| watched(&mine, stored.as_ref(), acked_offset).next_offset.0;
        assert_eq!(kept(Some(by_hand)), 60);
        assert_eq!(kept(Some(stored(60, mine.clone()))), 60, "it was taken over before");
        assert_eq!(kept(Some(stored(60, identity(1, 9)))), 40);
        assert_eq!(kept(None), 40);
    }

    #[test]
    fn a_later_incarnation_of_the_route_beats_every_epoch_of_an_earlier_one() {
        let acked_offset = Position::at(NextOffset(40));
        let (old, new) = (identity(9, 9), Identity { route_incarnation: Revision(2), ..identity(1, 1) });
        let judge = |mine: &Identity, theirs: &Identity| {
            keep(mine, Some(&stored(40, theirs.clone())), acked_offset, (true, false), false)
        };
        assert!(matches!(judge(&old, &new), Err(Reason::Superseded { .. })), "an outdated worker stops");
        assert_eq!(judge(&new, &old), Ok(Keep::Store), "its late commit is overwritten");
    }

    #[test]
    fn a_missing_offset_stops_only_a_detached_owner() {
        let acked_offset = Position::at(NextOffset(40));
        assert_eq!(keep(&identity(1, 1), None, acked_offset, (false, false), false), Ok(Keep::Store));
        let stopped = keep(&identity(1, 1), None, acked_offset, (false, false), true).unwrap_err();
        assert!(stopped.heals(), "it resumes when a leader renews the lease: {stopped}");
    }
}
