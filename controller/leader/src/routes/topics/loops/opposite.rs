//! Finds other mirrors and fleets that copy the same topics in the opposite direction. Together, both would copy each
//! record back and forth without end. This module only reads; its caller stops a topic.
//!
//! # Terms
//!
//! | term | meaning |
//! | --- | --- |
//! | copier | another mirror or fleet that copies one of our target topics into its source topic |
//! | session | the id under which a process commits its offsets. A newer session has a greater id |
//! | claim | the commit with which a session takes over a partition |
//! | announcement | the commit that a mirror makes before it copies a topic; see [`announcement`](super::announcement) |
//! | search | fetching the committed offsets of the target's consumer groups that have no members |
//!
//! A copier reads our target cluster, so it commits its offsets there. The metadata of those commits has the ids of both
//! topics, by which a search finds it. The offsets remain after it has ended, for example when an operator reverses the
//! direction. So only a copier whose offsets *move* is a conflict:
//!
//! ```text
//! found ──> Idle ──its offsets move──> Moving ──we must yield──> Conflicting ──it has ended──> forgotten
//! ```
//!
//! - We yield if we do not copy the topic yet, or have the newer session. If the copier is newer but does not stop,
//!   because its version is too old, we yield after `YIELD_TIMEOUT`.
//! - A copier has ended once it has left records uncopied for `ENDED_AFTER`.
//! - A mirror copies nothing before it has announced the topic and searched. Of two that have announced, the older one
//!   starts first, and the newer one sees its claim. One that runs responds to an announcement with a new claim, which
//!   shows that it has not ended.
//!
//! # Example
//!
//! We are to copy topic `t` from west to east. At east, the group `theirs` has an offset whose metadata says that
//! session 5 copies `t` from east to west.
//!
//! | time | offset of `theirs` | verdict |
//! | --- | --- | --- |
//! | 0 s | 7, found by a search | `Unknown`: the copier may be running |
//! | 1.5 s | still 7 | `Clear`: we start to copy, with session 6 |
//! | 2 s | 8 | `Conflict`: it does run, and our session is the newer one |
//! | 32 s | still 8, while the log ends at 9 | `Clear`: it has ended |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::backoff::Backoff;
use common::by_side::BySide;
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

/// How long a copier is watched before its topic is copied: it commits once a second.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(1500);

/// The same after our announcement: a copier that runs needs an inspection and a claim to respond to it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);

/// The same if the copier has only announced, and is newer: it may have missed our announcement, and claims at once then.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(2500);

/// How long an announced topic waits for a search that reads all groups.
const COMPLETE_SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the older of two copiers waits for the newer one to stop.
const YIELD_TIMEOUT: Duration = Duration::from_secs(10);

/// A copier that leaves records uncopied for so long has ended.
const ENDED_AFTER: Duration = Duration::from_secs(30);

/// The pause between two searches. Copiers that start together find each other soon.
const SEARCH_PAUSE: Backoff = Backoff::from_millis(1_000, 60_000);

/// The maximum duration of one search. The next one starts with the groups that were not reached.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);

/// How many groups one OffsetFetch request has.
const GROUPS_MAX: usize = 500;

/// The known copiers in the opposite direction.
#[derive(Debug, Default)]
pub struct Opposite {
    /// By our source topic and the copier's consumer group.
    copiers: BTreeMap<(TopicName, String), Copier>,
    /// When the offsets of each group were last fetched.
    fetched_at: BTreeMap<String, Instant>,
    /// `None` until the current topics have had their first search.
    schedule: Option<Schedule>,
    /// The topics that we copy or will copy.
    topics: BTreeMap<TopicName, TopicIds>,
    /// The session of our announcements, if we make any.
    session: Option<SessionId>,
    announced_at: BTreeMap<TopicName, Instant>,
    /// Whether some groups were not fetched since the last new topic, although they may respond.
    is_incomplete: bool,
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

/// The ids of a topic at our source and our target.
type TopicIds = BySide<TopicId>;

#[derive(Clone, Copy, Debug)]
struct Schedule {
    /// When all groups are searched again.
    due_at: Instant,
    /// How often that was done for the current topics.
    searches: u32,
}

/// A copier of one topic.
#[derive(Debug)]
struct Copier {
    commits: Commits,
    /// When it was found, or has announced the topic again.
    found_at: Instant,
    /// Whether it has announced the topic since the last verdict.
    awaits_response: bool,
    state: CopierState,
}

/// By partition at our target.
type Commits = BTreeMap<TopicPartition, Commit>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Commit {
    next_offset: NextOffset,
    owner: Owner,
}

#[derive(Clone, Copy, Debug)]
enum CopierState {
    /// Its offsets have not moved since it was found. It may have ended long ago.
    Idle,
    /// Its offsets have moved, but our topic does not wait for it.
    Moving { first_moved_at: Instant, last_moved_at: Instant },
    /// Our topic waits for it.
    Conflicting { last_moved_at: Instant },
}

impl Opposite {
    /// Decides whether a topic can be copied. `session` is ours, if we copy it already. A conflict lasts until its copier
    /// is forgotten, and each announcement gets `Respond` only once.
    pub fn judge(&mut self, topic: &TopicName, session: Option<SessionId>, now: Instant) -> Verdict {
        let mut verdict = if session.is_none() { self.verdict_of_search(topic, now) } else { Verdict::Clear };
        let announced_as = if self.has_announced(topic) { self.session } else { None };
        for ((_, group), copier) in self.copiers.iter_mut().filter(|((of, _), _)| of == topic) {
            copier.detect_conflict(session);
            if copier.is_conflicting() {
                return Verdict::Conflict(group.clone());
            }
            if session.is_some() && copier.awaits_response {
                verdict = Verdict::Respond;
            }
            if session.is_none() && now - copier.found_at < copier.timeout(announced_as) {
                verdict = Verdict::Unknown;
            }
            copier.awaits_response = false;
        }
        verdict
    }

    /// An announced topic waits for a complete search before it starts, but not for ever.
    fn verdict_of_search(&self, topic: &TopicName, now: Instant) -> Verdict {
        match self.announced_at.get(topic) {
            Some(since) if self.is_incomplete && now - *since < COMPLETE_SEARCH_TIMEOUT => Verdict::Unknown,
            Some(_) if self.is_incomplete => Verdict::Unchecked,
            _ => Verdict::Clear,
        }
    }

    /// Fetches the offsets of known copiers and of the target's new groups, except `own`. Fetches those of all groups if
    /// a search is due, or there are new topics. `topics` has the id at the source, and then that at the target.
    pub fn search(
        &mut self,
        target: &Cluster,
        topics: BTreeMap<TopicName, (TopicId, TopicId)>,
        own: &BTreeSet<String>,
        now: Instant,
    ) -> Result<(), Error> {
        self.set_topics(
            topics.into_iter().map(|(topic, (source, target))| (topic, BySide { source, target })).collect(),
        );
        // A search can find the group of a new reverse route before it knows that route.
        self.copiers.retain(|(_, group), _| !own.contains(group));
        let listed = match target.empty_groups() {
            Ok(listed) => listed,
            Err(error) => {
                self.is_incomplete = error.is_retryable();
                return Err(error);
            }
        };
        let groups = listed.iter().filter(|group| !own.contains(*group));
        let is_due = self.is_search_due(now);
        if !is_due && self.copiers.is_empty() && self.fetched_at.keys().eq(groups.clone()) {
            self.is_incomplete = false;
            return Ok(());
        }
        let groups: BTreeSet<&String> = groups.collect();
        let copiers = self.groups_of_copiers();
        // The groups of copiers count as new, so that each search fetches them.
        self.fetched_at.retain(|group, _| groups.contains(group) && !copiers.contains(group));
        let wanted = groups.iter().copied().filter(|group| is_due || !self.fetched_at.contains_key(*group));
        let mut wanted: Vec<String> = wanted.cloned().collect();
        wanted.sort_by_cached_key(|group| (!copiers.contains(group), self.fetched_at.get(group).copied()));
        self.fetch_groups(target, &wanted, now);
        self.is_incomplete = self.fetched_at.len() < groups.len();
        if is_due {
            self.schedule_next_search();
        }
        Ok(())
    }

    /// Fetches the offsets of the known copiers again. Returns whether one of them has changed.
    pub fn watch(&mut self, target: &dyn ClusterAdmin) -> bool {
        let groups = Vec::from_iter(self.groups_of_copiers());
        let topics = self.topics_by_ids();
        let mut has_changed = false;
        for (group, offsets) in groups.iter().zip(each(target.offsets_of_groups(&groups), groups.len())) {
            let Ok(offsets) = offsets else { continue };
            has_changed |= self.update_copiers(group, &offsets, &topics);
        }
        has_changed
    }

    /// Forgets copiers that have ended: their offsets have not moved for a while, although there are more records.
    pub fn forget_ended(&mut self, target: &dyn ClusterAdmin, now: Instant) {
        let mut partitions = Vec::new();
        let mut committed = Vec::new();
        for (key, copier) in self.copiers.iter().filter(|(_, copier)| copier.may_have_ended(now)) {
            for (partition, commit) in &copier.commits {
                partitions.push(partition.clone());
                committed.push((key.clone(), commit.next_offset));
            }
        }
        let Ok(ends) = target.partition_offsets(&partitions, OffsetQuery::LastStable) else { return };
        for ((key, next_offset), end) in committed.into_iter().zip(ends) {
            if end.is_ok_and(|end| end > next_offset) {
                self.copiers.remove(&key);
            }
        }
    }

    /// Forgets the copiers of a topic that an operator has resumed.
    pub fn forget(&mut self, topic: &TopicName) {
        self.copiers.retain(|(of, _), _| of != topic);
    }

    /// Notes our announcements. Only what is fetched after them counts.
    pub fn announced(&mut self, topics: BTreeSet<TopicName>) {
        for topic in topics {
            self.topics.remove(&topic);
            self.announced_at.insert(topic, Instant::now());
        }
    }

    /// Whether a search is due, or the target has a new group. A copier that starts expects its response soon.
    pub fn needs_search(&self, target: &Cluster, own: &BTreeSet<String>, now: Instant) -> Result<bool, Error> {
        let is_due = self.is_search_due(now);
        let groups = target.empty_groups()?;
        Ok(groups.iter().any(|group| !own.contains(group) && (is_due || !self.fetched_at.contains_key(group))))
    }

    /// Whether `watch` should be called often.
    pub fn is_watching(&self) -> bool {
        self.copiers.values().any(|copier| !copier.is_conflicting())
    }

    pub fn has_announced(&self, topic: &TopicName) -> bool {
        self.announced_at.contains_key(topic)
    }

    /// The session of our announcements, if we make any.
    pub fn session(&self) -> Option<SessionId> {
        self.session
    }

    pub fn new(session: Option<SessionId>) -> Self {
        Self { session, ..Self::default() }
    }

    /// Forgets the topics that are gone. A new one can have a copier in any group, so all are fetched again.
    fn set_topics(&mut self, topics: BTreeMap<TopicName, TopicIds>) {
        self.copiers.retain(|(topic, _), _| topics.contains_key(topic));
        self.announced_at.retain(|topic, _| topics.contains_key(topic));
        if topics.iter().any(|(topic, ids)| self.topics.get(topic) != Some(ids)) {
            self.fetched_at.clear();
            self.schedule = None;
        }
        self.topics = topics;
    }

    /// Fetches the offsets of these groups in order, as far as the time limit of a search allows.
    fn fetch_groups(&mut self, target: &Cluster, groups: &[String], started_at: Instant) {
        let topics = self.topics_by_ids();
        for chunk in groups.chunks(GROUPS_MAX).take_while(|_| started_at.elapsed() <= SEARCH_TIME_MAX) {
            for (group, offsets) in chunk.iter().zip(each(target.offsets_of_groups(chunk), chunk.len())) {
                match offsets {
                    Ok(offsets) => _ = self.update_copiers(group, &offsets, &topics),
                    Err(error) if error.is_retryable() => continue,
                    // The permission is optional.
                    Err(_) => {}
                }
                self.fetched_at.insert(group.clone(), Instant::now());
            }
        }
    }

    /// Takes the committed offsets of a group. Returns whether those of a known copier have changed.
    fn update_copiers(
        &mut self,
        group: &str,
        offsets: &[(TopicPartition, GroupOffset)],
        topics: &BTreeMap<TopicIds, TopicName>,
    ) -> bool {
        let now = Instant::now();
        let mut has_changed = false;
        for (topic, commits) in opposite_commits(offsets, topics) {
            let key = (topic.clone(), group.to_owned());
            match self.copiers.get_mut(&key) {
                Some(copier) => has_changed |= copier.update(commits, now),
                None => _ = self.copiers.insert(key, Copier::new(commits, now)),
            }
        }
        has_changed
    }

    fn is_search_due(&self, now: Instant) -> bool {
        self.schedule.is_none_or(|schedule| now >= schedule.due_at)
    }

    fn schedule_next_search(&mut self) {
        let searches = self.schedule.map_or(0, |schedule| schedule.searches);
        let due_at = Instant::now() + SEARCH_PAUSE.delay(searches);
        self.schedule = Some(Schedule { due_at, searches: searches.saturating_add(1) });
    }

    fn groups_of_copiers(&self) -> BTreeSet<String> {
        self.copiers.keys().map(|(_, group)| group.clone()).collect()
    }

    /// The topics whose ids are known on both sides.
    fn topics_by_ids(&self) -> BTreeMap<TopicIds, TopicName> {
        let known = self.topics.iter().filter(|(_, ids)| ids.source != TopicId::NONE && ids.target != TopicId::NONE);
        known.map(|(topic, ids)| (*ids, topic.clone())).collect()
    }
}

/// Selects the offsets that a copier of one of our topics has committed. Returns them by our source topic.
fn opposite_commits<'a>(
    offsets: &[(TopicPartition, GroupOffset)],
    topics: &'a BTreeMap<TopicIds, TopicName>,
) -> BTreeMap<&'a TopicName, Commits> {
    let mut by_topic = BTreeMap::<&TopicName, Commits>::new();
    for (partition, offset) in offsets {
        let committed = CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata);
        let CommittedBy::Us(theirs) = committed.committed_by else { continue };
        let ours = BySide { source: theirs.target_topic_id, target: theirs.source_topic_id };
        let Some(topic) = topics.get(&ours) else { continue };
        let commit = Commit { next_offset: offset.next_offset, owner: theirs.owner };
        by_topic.entry(topic).or_default().insert(partition.clone(), commit);
    }
    by_topic
}

impl Copier {
    fn new(commits: Commits, now: Instant) -> Self {
        let awaits_response = commits.values().any(|commit| is_announced(commit.owner));
        Self { commits, found_at: now, awaits_response, state: CopierState::Idle }
    }

    /// Takes its current commits. Returns whether any of them is new.
    fn update(&mut self, commits: Commits, now: Instant) -> bool {
        let previous = std::mem::replace(&mut self.commits, commits);
        let mut has_changed = false;
        for (_, commit) in self.commits.iter().filter(|(partition, commit)| previous.get(*partition) != Some(*commit)) {
            if is_announced(commit.owner) {
                self.found_at = now;
                self.awaits_response = true;
            } else {
                self.state = self.state.after_move(now);
            }
            has_changed = true;
        }
        has_changed
    }

    /// Enters `Conflicting` if our topic must yield. `session` is ours, if we copy it already.
    fn detect_conflict(&mut self, session: Option<SessionId>) {
        let CopierState::Moving { first_moved_at, last_moved_at } = self.state else { return };
        let theirs = self.owners().filter(|owner| !is_announced(*owner)).map(|owner| owner.session).min();
        let is_newer = |ours| theirs.is_some_and(|theirs| ours > theirs);
        if session.is_none_or(is_newer) || last_moved_at - first_moved_at >= YIELD_TIMEOUT {
            self.state = CopierState::Conflicting { last_moved_at };
        }
    }

    fn is_conflicting(&self) -> bool {
        matches!(self.state, CopierState::Conflicting { .. })
    }

    /// It can also have nothing to copy.
    fn may_have_ended(&self, now: Instant) -> bool {
        matches!(self.state, CopierState::Conflicting { last_moved_at } if now - last_moved_at >= ENDED_AFTER)
    }

    /// How long its offsets must stay unchanged before the topic is copied. `announced_as` is the session of our
    /// announcement, if there is one.
    fn timeout(&self, announced_as: Option<SessionId>) -> Duration {
        match announced_as {
            None => COMMIT_TIMEOUT,
            Some(ours) if self.owners().all(|owner| is_announced(owner) && owner.session > ours) => CLAIM_TIMEOUT,
            Some(_) => RESPONSE_TIMEOUT,
        }
    }

    fn owners(&self) -> impl Iterator<Item = Owner> {
        self.commits.values().map(|commit| commit.owner)
    }
}

impl CopierState {
    fn after_move(self, now: Instant) -> Self {
        match self {
            Self::Idle => Self::Moving { first_moved_at: now, last_moved_at: now },
            Self::Moving { first_moved_at, .. } => Self::Moving { first_moved_at, last_moved_at: now },
            Self::Conflicting { .. } => Self::Conflicting { last_moved_at: now },
        }
    }
}

#[cfg(test)]
#[path = "opposite_test.rs"]
mod tests;
