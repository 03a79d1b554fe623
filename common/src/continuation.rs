//! Decides at which source offset the copying of a partition continues. The module does no I/O.
//!
//! A worker applies this rule when it claims (takes ownership of) a partition. The controller leader and the `mirror`
//! command apply it to count the records that remain. The first of these that exists decides:
//!
//! 1. the offset that is committed in the consumer group of the route (the replication flow),
//! 2. the *noted offset*, which is the controllers' copy of the committed offset, because Kafka may have expired the
//!    commit,
//! 3. the configured start position.

use crate::identity::{CommittedOffset, Identity};
use crate::ids::Revision;
use crate::offsets::{NextOffset, Position, StartPosition};
use crate::reason::{Reason, Side};

/// Where copying continues. `identity` describes the route and its topics. A caller that does not know them passes
/// `None`, and any committed offset then counts as the route's own.
///
/// # Errors
/// If the offset was committed by another route or for other topics, and the policy does not accept such offsets. An
/// operator must then decide.
pub fn continuation(
    committed: Option<&CommittedOffset>,
    identity: Option<&Identity>,
    policy: StartPolicy,
) -> Result<Continuation, Reason> {
    let Some(committed) = committed else {
        return Ok(match policy.noted_offset.map_or(policy.start, StartPosition::Offset) {
            StartPosition::Offset(offset) => Continuation::At(Position::at(offset)),
            StartPosition::Earliest => Continuation::Earliest,
            StartPosition::Latest => Continuation::Latest,
            StartPosition::Time(timestamp_ms) => Continuation::Time(timestamp_ms),
        });
    };
    match identity.and_then(|identity| identity.mismatch(&committed.committed_by, policy.offsets_since)) {
        Some(reason) if !policy.accept_foreign => Err(reason),
        // Offsets of a deleted topic do not apply to a new topic with the same name.
        Some(Reason::TopicRecreated { side: Side::Source, .. }) => Ok(Continuation::Earliest),
        Some(_) | None => Ok(Continuation::At(committed.position)),
    }
}

/// The next source record to copy. All variants but `At` need a ListOffsets request to become an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Continuation {
    At(Position),
    /// The log start offset.
    Earliest,
    /// The last stable offset at the time when a worker claims the partition.
    Latest,
    /// The first record with this timestamp or a later one, in milliseconds since the Unix epoch.
    Time(i64),
}

/// Which committed offsets a partition accepts, and where it starts without one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StartPolicy {
    /// The start if no offset was ever committed.
    pub start: StartPosition,
    /// The start if the committed offset has expired.
    pub noted_offset: Option<NextOffset>,
    /// The first incarnation (version) of the route whose commits count as its own. Earlier ones belong to a removed
    /// route with the same name.
    pub offsets_since: Revision,
    /// Whether an offset that was committed by another deployment or route, or for other topic ids, is accepted.
    pub accept_foreign: bool,
}

impl StartPolicy {
    /// A policy without a noted offset. It accepts the offsets of all earlier incarnations, but no foreign ones.
    pub const fn starting_at(start: StartPosition) -> Self {
        Self { start, noted_offset: None, offsets_since: Revision(0), accept_foreign: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{CommittedBy, Owner};
    use crate::ids::{Epoch, FleetId, SessionId, TopicId};
    use crate::offsets::LeaderEpoch;

    const POSITION: Position = Position { next_offset: NextOffset(40), leader_epoch: Some(LeaderEpoch(3)) };
    const STRICT: StartPolicy = StartPolicy {
        start: StartPosition::Latest,
        noted_offset: Some(NextOffset(30)),
        offsets_since: Revision(5),
        accept_foreign: false,
    };
    const ACCEPTING: StartPolicy = StartPolicy { accept_foreign: true, ..STRICT };

    fn topic_id(number: u128) -> TopicId {
        TopicId(uuid::Uuid::from_u128(number))
    }

    fn identity() -> Identity {
        Identity {
            fleet: FleetId::new("f").expect("legal"),
            route_incarnation: Revision(7),
            source_topic_id: topic_id(1),
            target_topic_id: topic_id(2),
            owner: Owner { epoch: Epoch(2), session: SessionId::from_number(1) },
        }
    }

    fn offset_of(committed_by: CommittedBy) -> CommittedOffset {
        CommittedOffset::new(POSITION, committed_by)
    }

    #[test]
    fn without_any_offset_the_start_position_applies() {
        for (start, expected) in [
            (StartPosition::Earliest, Continuation::Earliest),
            (StartPosition::Latest, Continuation::Latest),
            (StartPosition::Time(9), Continuation::Time(9)),
            (StartPosition::Offset(NextOffset(4)), Continuation::At(Position::at(NextOffset(4)))),
        ] {
            assert_eq!(continuation(None, Some(&identity()), StartPolicy::starting_at(start)), Ok(expected));
        }
    }

    #[test]
    fn the_noted_offset_replaces_an_expired_commit() {
        assert_eq!(continuation(None, Some(&identity()), STRICT), Ok(Continuation::At(Position::at(NextOffset(30)))));
    }

    #[test]
    fn an_offset_of_the_route_or_of_another_tool_wins_over_the_noted_offset() {
        let before_update = Identity { route_incarnation: Revision(5), ..identity() };
        for committed_by in [CommittedBy::Us(identity()), CommittedBy::Us(before_update), CommittedBy::OtherTool] {
            let committed = offset_of(committed_by);
            let result = continuation(Some(&committed), Some(&identity()), STRICT);
            assert_eq!(result, Ok(Continuation::At(POSITION)), "{committed:?}");
        }
    }

    #[test]
    fn a_foreign_offset_applies_only_if_it_is_accepted_or_the_identity_is_unknown() {
        for committed_by in [
            CommittedBy::Us(Identity { fleet: FleetId::new("other").expect("legal"), ..identity() }),
            CommittedBy::Us(Identity { route_incarnation: Revision(4), ..identity() }),
            CommittedBy::Us(Identity { target_topic_id: topic_id(9), ..identity() }),
            CommittedBy::Unreadable("metadata of an application".to_owned()),
        ] {
            let committed = offset_of(committed_by);
            assert!(continuation(Some(&committed), Some(&identity()), STRICT).is_err(), "{committed:?}");
            assert_eq!(continuation(Some(&committed), Some(&identity()), ACCEPTING), Ok(Continuation::At(POSITION)));
            assert_eq!(continuation(Some(&committed), None, STRICT), Ok(Continuation::At(POSITION)));
        }
    }

    #[test]
    fn a_recreated_source_topic_is_copied_from_its_start_once_it_is_accepted() {
        let committed = offset_of(CommittedBy::Us(Identity { source_topic_id: topic_id(9), ..identity() }));
        let refusal = continuation(Some(&committed), Some(&identity()), STRICT);
        assert!(matches!(refusal, Err(Reason::TopicRecreated { side: Side::Source, .. })), "{refusal:?}");
        assert_eq!(continuation(Some(&committed), Some(&identity()), ACCEPTING), Ok(Continuation::Earliest));
    }
}
