//! Stores the offsets of a mirror's new topics before any record is copied, so that a mirror in the opposite direction finds them. Each
//! of two mirrors searches after it has announced, so at least one finds the other.
//!
//! An announcement has the position and the epoch that a claim would find anyway. Its session is older than any real one. So it replaces
//! no owner, and to an owner it looks like a late commit of a previous one.

use std::collections::{BTreeMap, BTreeSet};

use common::identity::{Identity, Owner, StoredBy, StoredOffset};
use common::ids::{SessionId, TopicId, TopicName, TopicPartition};
use common::offsets::{Position, StartPosition};
use kafka::admin::OffsetQuery;
use kafka::error::{Error, ErrorKind};

use super::clusters::RouteClients;
use super::look::Findings;
use super::view::RouteView;
use crate::state::command::Finding;

/// A session id begins with the time in 48 bits (ULID). They are zero in an announcement.
const TIME_BITS: u32 = 48;

/// The session under which a session announces. The order of sessions is kept.
pub(super) fn session(real: SessionId) -> SessionId {
    SessionId::from_number(ulid::Ulid::from(real).0 >> TIME_BITS)
}

/// Whether an offset was only announced.
pub(super) fn is_announced(owner: Owner) -> bool {
    owner.session < SessionId::from_number(1 << (u128::BITS - TIME_BITS))
}

/// Announces the topics that are ready and `is_new`, and returns them. A partition that cannot be announced is left to its claim, which
/// reports the reason.
///
/// # Errors
/// If the source does not answer.
pub(super) fn store(
    view: &RouteView,
    clients: &mut RouteClients,
    session: SessionId,
    stored: &BTreeMap<TopicPartition, StoredOffset>,
    findings: &Findings,
    is_new: impl Fn(&TopicName) -> bool,
) -> Result<BTreeSet<TopicName>, Error> {
    let (mut topics, mut offsets, mut queries, mut owners) = (BTreeSet::new(), Vec::new(), Vec::new(), Vec::new());
    let at = |next_offset, identity| StoredOffset {
        position: Position::at(next_offset),
        trail: None,
        stored_by: StoredBy::Us(identity),
    };
    for (topic, finding) in findings.iter().filter(|(topic, _)| is_new(topic)) {
        let Finding::Ready { facts, new_partitions, .. } = finding else { continue };
        // The other mirror recognises a topic by its ids.
        if facts.source_topic_id == TopicId::NONE || facts.target_topic_id == TopicId::NONE {
            continue;
        }
        topics.insert(topic.clone());
        for (partition, new) in new_partitions {
            let place = TopicPartition::new(topic.clone(), *partition);
            let stored = stored.get(&place);
            let identity = Identity {
                fleet: view.fleet.clone(),
                route_incarnation: view.incarnation,
                source_topic_id: facts.source_topic_id,
                target_topic_id: facts.target_topic_id,
                owner: Owner { epoch: stored.map(StoredOffset::epoch).unwrap_or_default(), session },
            };
            match (stored, new.start) {
                (Some(stored), _) if identity.mismatch(&stored.stored_by, view.incarnation).is_some() => {}
                (Some(stored), _) => {
                    offsets.push((place, StoredOffset { stored_by: StoredBy::Us(identity), ..stored.clone() }.into()));
                }
                (None, StartPosition::Offset(offset)) => offsets.push((place, at(offset, identity).into())),
                (None, StartPosition::Earliest) => {
                    queries.push((place, OffsetQuery::Earliest));
                    owners.push(identity);
                }
                (None, StartPosition::Latest | StartPosition::Time(_)) => {}
            }
        }
    }
    if !queries.is_empty() {
        let starts = unless_refused(clients.source.offsets(&queries))?;
        let found = queries.into_iter().zip(owners).zip(starts);
        offsets.extend(found.filter_map(|(((place, _), owner), start)| Some((place, at(start.ok()?, owner).into()))));
    }
    if !offsets.is_empty() {
        let outcomes = unless_refused(clients.offsets.commit(&offsets))?;
        outcomes.into_iter().try_for_each(unless_refused)?;
    }
    Ok(topics)
}

/// Keeps only the errors of a cluster that does not answer.
fn unless_refused<T: Default>(answer: Result<T, Error>) -> Result<T, Error> {
    answer.or_else(|error| if error.kind == ErrorKind::Unreachable { Err(error) } else { Ok(T::default()) })
}
