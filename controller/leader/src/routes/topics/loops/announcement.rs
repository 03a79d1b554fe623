//! Stores the offsets of a mirror's new topics before any record is copied, so that a mirror in the opposite direction finds them. Each
//! of two mirrors searches after it has announced, so at least one finds the other.
//!
//! An announcement has the position and the epoch that a claim would find anyway. Its session is older than any real one. So it replaces
//! no owner, and to an owner it looks like a late commit of a previous one.

use std::collections::{BTreeMap, BTreeSet};

use common::identity::{CommittedBy, CommittedOffset, Identity, Owner};
use common::ids::{Epoch, SessionId, TopicId, TopicName, TopicPartition};
use common::offsets::{Position, StartPosition};
use kafka_core::client::admin::OffsetQuery;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::Error;
use model::table::TopicFacts;
use model::table::command::Finding;

use crate::clusters::Cluster;
use crate::routes::topics::offsets::{offsets, parse};
use crate::routes::topics::outcome::Findings;
use crate::routes::topics::view::RouteView;

/// A session id begins with the time in 48 bits (ULID). They are zero in an announcement.
const TIME_BITS: u32 = 48;

/// The session under which a session announces. The order of sessions is kept.
pub(crate) fn session(real: SessionId) -> SessionId {
    SessionId::from_number(ulid::Ulid::from(real).0 >> TIME_BITS)
}

/// Whether an offset was only announced.
pub(crate) fn is_announced(owner: Owner) -> bool {
    owner.session < SessionId::from_number(1 << (u128::BITS - TIME_BITS))
}

/// Whether an offset was announced for a partition that had none. It counts as missing: a mirror that only waited has not begun.
pub fn is_provisional(stored: &CommittedOffset) -> bool {
    stored.owner().is_some_and(|owner| owner.epoch == Epoch(0) && is_announced(owner))
}

/// Announces the topics that are ready and `is_new`, and returns them. Offsets of other tools and foreign offsets stay as they are. A
/// refusal is left to the claim, which reports the reason.
///
/// # Errors
/// If the source does not respond.
pub(crate) fn store(
    view: &RouteView,
    source: &Cluster,
    session: SessionId,
    findings: &Findings,
    is_new: impl Fn(&TopicName) -> bool,
) -> Result<BTreeSet<TopicName>, Error> {
    let mut new = BTreeMap::new();
    for (topic, finding) in findings.iter().filter(|(topic, _)| is_new(topic)) {
        let Finding::Ready { facts, new_partitions, .. } = finding else { continue };
        // The other mirror recognises a topic by its ids.
        if facts.source_topic_id != TopicId::NONE && facts.target_topic_id != TopicId::NONE {
            new.extend(
                new_partitions.iter().map(|(at, new)| (TopicPartition::new(topic.clone(), *at), (facts, new.start))),
            );
        }
    }
    if new.is_empty() {
        return Ok(BTreeSet::new());
    }
    let places: Vec<TopicPartition> = new.keys().cloned().collect();
    let earliest = unless_refused(offsets(source.admin(), places.iter().cloned(), OffsetQuery::Earliest))?;
    // Read last: a mirror with the same group may just have stored its final offsets.
    let mut group = source.group(&view.settings.group);
    let stored = group.read(&places)?;
    let announce = |((place, (facts, start)), stored): ((TopicPartition, (&TopicFacts, _)), Option<GroupOffset>)| {
        let stored = stored.map(|offset| parse(&offset)).filter(|stored| !is_provisional(stored));
        let identity = Identity {
            fleet: view.fleet.clone(),
            route_incarnation: view.incarnation,
            source_topic_id: facts.source_topic_id,
            target_topic_id: facts.target_topic_id,
            owner: Owner { epoch: stored.as_ref().map(CommittedOffset::epoch).unwrap_or_default(), session },
        };
        let is_own = |stored: &CommittedOffset| {
            stored.owner().is_some() && identity.mismatch(&stored.committed_by, view.incarnation).is_none()
        };
        let committed_by = CommittedBy::Us(identity.clone());
        let at = |offset| CommittedOffset::new(Position::at(offset), committed_by.clone());
        let announcement = match (stored, start) {
            (Some(stored), _) if is_own(&stored) => CommittedOffset { committed_by, ..stored },
            (None, StartPosition::Offset(offset)) => at(offset),
            (None, StartPosition::Earliest) => at(earliest.get(&place)?.clone().ok()?),
            (Some(_), _) | (None, StartPosition::Latest | StartPosition::Time(_)) => return None,
        };
        Some((place, announcement.into()))
    };
    let announced: Vec<(TopicPartition, GroupOffset)> = new.into_iter().zip(stored).filter_map(announce).collect();
    if !announced.is_empty() {
        unless_refused(group.commit(&announced))?.into_iter().try_for_each(unless_refused)?;
    }
    Ok(places.into_iter().map(|place| place.topic).collect())
}

/// Keeps only the errors that may pass.
fn unless_refused<T: Default>(response: Result<T, Error>) -> Result<T, Error> {
    response.or_else(|error| if error.is_retryable() { Err(error) } else { Ok(T::default()) })
}
