//! Finds other mirrors and fleets that copy the same topics in the opposite direction. Together, both would copy each record back
//! and forth without end.
//!
//! Such a copier stores its offsets on our target cluster, and its commit metadata contains the ids of both topics. The offsets
//! remain after it has ended, for example when an operator reverses the direction. So only offsets that move are a conflict:
//!
//! ```text
//! found --a while--> offsets moved? --no--> copy, and look often --moved--> conflict: the topic waits, here or there
//!                          \--yes--> conflict: the topic waits here
//! ```
//!
//! The copier with the newer session waits. If it does not, because its version is too old, the other one waits after a while. A
//! waiting topic continues once the other copier has left records uncopied for a while, because then it has ended.
//!
//! A mirror copies nothing before it has [announced](super::announcement) the topic and searched. Of two that have announced, the older
//! one starts first, and the newer one sees its claim. A copier that runs answers an announcement with a new claim, which shows that it
//! has not ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::backoff::Backoff;
use common::identity::{CommittedBy, CommittedOffset, Owner};
use common::ids::{SessionId, TopicId, TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::Error;
use tokio::time::Instant;

use super::announcement::is_announced;
use crate::clusters::Cluster;
use crate::routes::topics::requests::each;

/// How long a copier is watched before its topic is copied: it stores offsets once a second.
const WATCHED: Duration = Duration::from_millis(1500);

/// The same after an announcement: a copier that runs needs an inspection and a claim to respond to it.
const AFTER_ANNOUNCEMENT: Duration = Duration::from_secs(6);

/// The same if the other one has only announced, and is newer: it may have missed our announcement, and claims at once then.
const CLAIMED: Duration = Duration::from_millis(2500);

/// How long an announced topic waits for a search that reads all groups.
const COMPLETED: Duration = Duration::from_secs(10);

/// How long the older of two copiers waits for the newer one to stop.
const NEWER_STOPS: Duration = Duration::from_secs(10);

/// A copier that leaves records uncopied for so long has ended.
const ENDED: Duration = Duration::from_secs(30);

/// The pause between two searches. Copiers that start together find each other soon.
const SEARCH_PAUSE: Backoff = Backoff::from_millis(1_000, 60_000);

/// The maximum duration of one search. The next one starts with the groups that were not reached.
const SEARCH_MAX: Duration = Duration::from_secs(2);

/// The topic ids at the source and at the target.
pub type Ids = (TopicId, TopicId);

/// How many groups one request asks for.
const GROUPS_MAX: usize = 500;

/// The known copiers in the opposite direction.
#[derive(Debug, Default)]
pub struct Opposite {
    /// By our source topic and its group.
    copiers: BTreeMap<(TopicName, String), Copier>,
    /// When the offsets of each group were read last.
    read: BTreeMap<String, Instant>,
    /// When the next search is due, and how many were made for the current topics.
    search: Option<(Instant, u32)>,
    /// The topics that we copy or will copy.
    topics: BTreeMap<TopicName, Ids>,
    /// The session of our announcements, if we make any.
    session: Option<SessionId>,
    /// When each topic was announced.
    announced: BTreeMap<TopicName, Instant>,
    /// Whether some groups were not read since the last new topic, although they may respond.
    is_incomplete: bool,
}

/// A copier of one topic.
#[derive(Debug)]
struct Copier {
    offsets: BTreeMap<TopicPartition, (NextOffset, Owner)>,
    /// When it was found, or has announced the topic again.
    found: Instant,
    /// Whether it waits for our response.
    awaits_response: bool,
    /// When its offsets were first and last seen to move.
    moved: Option<(Instant, Instant)>,
    conflicts: bool,
}

/// The result for a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// It can be copied.
    Clear,
    /// It can be copied, but not all groups were searched in time.
    Unchecked,
    /// It is copied, and must be claimed again for a copier that has announced it.
    Respond,
    /// A copier was just found, and it is not known yet whether it runs.
    Unknown,
    /// It has to wait for the copier with this consumer group.
    Conflict(String),
}

impl Opposite {
    pub fn new(session: Option<SessionId>) -> Self {
        Self { session, ..Self::default() }
    }

    /// The session of our announcements, if we make any.
    pub fn session(&self) -> Option<SessionId> {
        self.session
    }

    pub fn has_announced(&self, topic: &TopicName) -> bool {
        self.announced.contains_key(topic)
    }

    /// Notes announcements. Only what is read after them counts.
    pub fn announced(&mut self, topics: BTreeSet<TopicName>) {
        for topic in topics {
            self.topics.remove(&topic);
            self.announced.insert(topic, Instant::now());
        }
    }

    /// Reads the groups of known copiers and the new groups of the target cluster, except `own`. Reads all if a search is due or there
    /// are new topics.
    pub fn search(
        &mut self,
        target: &Cluster,
        topics: BTreeMap<TopicName, Ids>,
        own: &BTreeSet<String>,
        now: Instant,
    ) -> Result<(), Error> {
        // A search can find the group of a new reverse route before it knows that route.
        self.copiers.retain(|(topic, group), _| topics.contains_key(topic) && !own.contains(group));
        self.announced.retain(|topic, _| topics.contains_key(topic));
        if topics.iter().any(|(topic, ids)| self.topics.get(topic) != Some(ids)) {
            self.read.clear();
            self.search = None;
        }
        self.topics = topics;
        let groups = target.empty_groups().inspect_err(|error| self.is_incomplete = error.is_retryable())?;
        let groups = groups.iter().filter(|group| !own.contains(*group));
        let is_due = self.search.is_none_or(|(due, _)| now >= due);
        if !is_due && self.copiers.is_empty() && self.read.keys().eq(groups.clone()) {
            self.is_incomplete = false;
            return Ok(());
        }
        let groups: BTreeSet<&String> = groups.collect();
        let copiers: BTreeSet<String> = self.copiers.keys().map(|(_, group)| group.clone()).collect();
        self.read.retain(|group, _| groups.contains(group) && !copiers.contains(group));
        let mut open: Vec<String> =
            groups.iter().copied().filter(|group| is_due || !self.read.contains_key(*group)).cloned().collect();
        open.sort_by_cached_key(|group| (!copiers.contains(group), self.read.get(group).copied()));
        let by_ids = self.by_ids();
        for some in open.chunks(GROUPS_MAX).take_while(|_| now.elapsed() <= SEARCH_MAX) {
            for (group, offsets) in some.iter().zip(each(target.offsets_of_groups(some), some.len())) {
                match offsets {
                    Ok(offsets) => _ = self.take_in(group, &offsets, &by_ids),
                    Err(error) if error.is_retryable() => continue,
                    // The permission is optional.
                    Err(_) => {}
                }
                self.read.insert(group.clone(), Instant::now());
            }
        }
        self.is_incomplete = self.read.len() < groups.len();
        if is_due {
            let searches = self.search.map_or(0, |(_, searches)| searches);
            self.search = Some((Instant::now() + SEARCH_PAUSE.delay(searches), searches.saturating_add(1)));
        }
        Ok(())
    }

    /// Whether a search is due, or the target has a new group. A copier that starts expects its response soon.
    pub fn needs_search(&self, target: &Cluster, own: &BTreeSet<String>, now: Instant) -> Result<bool, Error> {
        let is_due = self.search.is_none_or(|(due, _)| now >= due);
        Ok(target
            .empty_groups()?
            .iter()
            .any(|group| !own.contains(group) && (is_due || !self.read.contains_key(group))))
    }

    /// Whether to read the offsets of copiers often.
    pub fn is_watching(&self) -> bool {
        self.copiers.values().any(|copier| !copier.conflicts)
    }

    /// Reads the offsets of the known copiers again. Returns whether one of them changed.
    pub fn watch(&mut self, target: &dyn ClusterAdmin) -> bool {
        let groups: BTreeSet<String> = self.copiers.keys().map(|(_, group)| group.clone()).collect();
        let groups = Vec::from_iter(groups);
        let by_ids = self.by_ids();
        let mut has_moved = false;
        for (group, offsets) in groups.iter().zip(each(target.offsets_of_groups(&groups), groups.len())) {
            let Ok(offsets) = offsets else { continue };
            has_moved |= self.take_in(group, &offsets, &by_ids);
        }
        has_moved
    }

    /// The topics whose ids are known on both sides.
    fn by_ids(&self) -> BTreeMap<Ids, TopicName> {
        let known = self.topics.iter().filter(|(_, ids)| ids.0 != TopicId::NONE && ids.1 != TopicId::NONE);
        known.map(|(topic, ids)| (*ids, topic.clone())).collect()
    }

    /// Records the offsets of a group. Returns whether they have changed.
    fn take_in(
        &mut self,
        group: &str,
        offsets: &[(TopicPartition, GroupOffset)],
        topics: &BTreeMap<Ids, TopicName>,
    ) -> bool {
        let now = Instant::now();
        let mut found = BTreeMap::<&TopicName, BTreeMap<TopicPartition, (NextOffset, Owner)>>::new();
        for (partition, offset) in offsets {
            let stored = CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata);
            let CommittedBy::Us(identity) = stored.committed_by else { continue };
            // Its source is our target.
            let Some(topic) = topics.get(&(identity.target_topic_id, identity.source_topic_id)) else { continue };
            found.entry(topic).or_default().insert(partition.clone(), (offset.next_offset, identity.owner));
        }
        let mut has_moved = false;
        for (topic, offsets) in found {
            let awaits_response = offsets.values().any(|(_, owner)| is_announced(*owner));
            let new =
                || Copier { offsets: offsets.clone(), found: now, awaits_response, moved: None, conflicts: false };
            let copier = self.copiers.entry((topic.clone(), group.to_owned())).or_insert_with(new);
            for (_, (_, owner)) in offsets.iter().filter(|(place, offset)| copier.offsets.get(*place) != Some(*offset))
            {
                if is_announced(*owner) {
                    (copier.found, copier.awaits_response) = (now, true);
                } else {
                    copier.moved = Some((copier.moved.map_or(now, |(first, _)| first), now));
                }
                has_moved = true;
            }
            copier.offsets = offsets;
        }
        has_moved
    }

    /// Decides about a topic. `session` is ours, if we copy it already.
    pub fn judge(&mut self, topic: &TopicName, session: Option<SessionId>, now: Instant) -> Verdict {
        let announced = self.announced.get(topic);
        let mut verdict = match announced.filter(|_| session.is_none() && self.is_incomplete) {
            Some(since) if now - *since < COMPLETED => Verdict::Unknown,
            Some(_) => Verdict::Unchecked,
            None => Verdict::Clear,
        };
        for ((_, group), copier) in self.copiers.iter_mut().filter(|((of, _), _)| of == topic) {
            if copier.conflicts_with(session) {
                return Verdict::Conflict(group.clone());
            }
            if std::mem::take(&mut copier.awaits_response) && session.is_some() {
                verdict = Verdict::Respond;
            }
            if session.is_none() && now - copier.found < copier.timeout(announced.and(self.session)) {
                verdict = Verdict::Unknown;
            }
        }
        verdict
    }

    /// Forgets copiers that have ended: their offsets have not moved for a while, although there are more records.
    pub fn forget_ended(&mut self, target: &dyn ClusterAdmin, now: Instant) {
        let is_still = |copier: &Copier| copier.conflicts && copier.moved.is_some_and(|(_, last)| now - last >= ENDED);
        let still = self.copiers.iter().filter(|(_, copier)| is_still(copier));
        let places =
            still.flat_map(|(key, copier)| copier.offsets.iter().map(move |(place, (next, _))| (key, place, *next)));
        let places: Vec<_> = places.map(|(key, place, next)| (key.clone(), place.clone(), next)).collect();
        let partitions = Vec::from_iter(places.iter().map(|(_, partition, _)| partition.clone()));
        let Ok(ends) = target.partition_offsets(&partitions, OffsetQuery::LastStable) else { return };
        for ((key, _, next), end) in places.iter().zip(ends) {
            if end.is_ok_and(|end| end > *next) {
                self.copiers.remove(key);
            }
        }
    }

    /// Forgets the copiers of a topic that an operator has resumed.
    pub fn forget(&mut self, topic: &TopicName) {
        self.copiers.retain(|(of, _), _| of != topic);
    }
}

impl Copier {
    /// Whether the topic has to wait for this copier. `session` is ours, if we copy it already.
    fn conflicts_with(&mut self, session: Option<SessionId>) -> bool {
        if let (false, Some((first, last))) = (self.conflicts, self.moved) {
            let theirs = self.owners().filter(|owner| !is_announced(*owner)).map(|owner| owner.session).min();
            let is_newer = |ours| theirs.is_some_and(|theirs| ours > theirs);
            self.conflicts = session.is_none_or(is_newer) || last - first >= NEWER_STOPS;
        }
        self.conflicts
    }

    /// How long its offsets must stay unchanged before the topic is copied. `ours` is the session of our announcement, if there is one.
    fn timeout(&self, ours: Option<SessionId>) -> Duration {
        match ours {
            None => WATCHED,
            Some(ours) if self.owners().all(|owner| is_announced(owner) && owner.session > ours) => CLAIMED,
            Some(_) => AFTER_ANNOUNCEMENT,
        }
    }

    fn owners(&self) -> impl Iterator<Item = Owner> {
        self.offsets.values().map(|(_, owner)| *owner)
    }
}

#[cfg(test)]
#[path = "opposite_test.rs"]
mod tests;
