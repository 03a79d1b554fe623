//! The fill level of each session, and which session is the fullest or the least full.
//!
//! A session's level is its number of partitions divided by its weight. Each partition goes to the session with the
//! lowest level after adding it (list scheduling on machines of different speeds; for seats in a parliament, D'Hondt's
//! method). This minimises the highest level, and with equal weights counts differ by at most one.
//!
//! ```text
//! Loads: count partitions that stay or have a destination --> Placing: place the rest --> Shifting: balance
//! ```
//!
//! Nearly every partition stays on its session, so counting one must be cheap: two pushes. The orders are built from
//! the counts afterwards.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::SessionId;
use common::weight::Weight;

use super::input::{Candidate, PlanInput};
use super::level::Level;
use crate::table::DesiredState;

/// The index of a session among those that accept partitions, ordered by age.
type SessionIndex = usize;

/// The index of a topic in the input.
pub(super) type TopicNumber = usize;

/// The loads of the sessions that accept partitions.
pub(super) struct Loads<'a> {
    /// Sorted, for binary search.
    sessions: Vec<SessionId>,
    loads: Vec<Load<'a>>,
    /// For each topic, the session of each of its partitions.
    of_topic: Vec<Vec<SessionIndex>>,
}

struct Load<'a> {
    weight: Weight,
    /// The partitions that it has or will get.
    count: usize,
    /// How many of these are pinned to it.
    pinned: usize,
    /// The partitions that it runs and could release.
    running: Vec<(TopicNumber, &'a Candidate)>,
}

impl Load<'_> {
    fn level(&self, count: usize) -> Level {
        Level { count, weight: self.weight }
    }

    fn now(&self) -> Level {
        self.level(self.count)
    }

    /// The level after adding one partition.
    fn with_one_more(&self) -> Level {
        self.level(self.count + 1)
    }
}

impl<'a> Loads<'a> {
    /// Starts with no partitions assigned.
    pub(super) fn new(input: &PlanInput, topics: usize) -> Self {
        let share = input.partitions.len().div_ceil(input.sessions.len().max(1));
        let load = |weight| Load { weight, count: 0, pinned: 0, running: Vec::with_capacity(share) };
        let (sessions, loads) = input.working().map(|(session, weight)| (session, load(weight))).unzip();
        Self { sessions, loads, of_topic: vec![Vec::new(); topics] }
    }

    fn index(&self, session: SessionId) -> Option<SessionIndex> {
        self.sessions.binary_search(&session).ok()
    }

    pub(super) fn takes_work(&self, session: SessionId) -> bool {
        self.index(session).is_some()
    }

    /// The session to which a partition is pinned, if it accepts partitions.
    pub(super) fn pinned(&self, candidate: &Candidate) -> Option<SessionId> {
        candidate.pin.filter(|session| self.takes_work(*session))
    }

    /// Counts a partition that stays on its session. Returns false if the session accepts no partitions. Partitions
    /// that are pinned or could not be granted again are never released for balancing.
    pub(super) fn keep(&mut self, session: SessionId, topic: TopicNumber, candidate: &'a Candidate) -> bool {
        let Some(index) = self.index(session) else { return false };
        self.count(index, topic, candidate);
        if candidate.desired == DesiredState::Run && self.pinned(candidate).is_none() {
            self.loads[index].running.push((topic, candidate));
        }
        true
    }

    /// Counts a partition that goes to a session regardless of its load.
    pub(super) fn give(&mut self, session: SessionId, topic: TopicNumber, candidate: &Candidate) {
        let index = self.index(session).expect("takes work");
        self.count(index, topic, candidate);
    }

    fn count(&mut self, index: SessionIndex, topic: TopicNumber, candidate: &Candidate) {
        let load = &mut self.loads[index];
        load.count += 1;
        load.pinned += usize::from(candidate.pin == Some(self.sessions[index]));
        self.of_topic[topic].push(index);
    }

    /// Starts placing the remaining partitions, after all others are counted.
    pub(super) fn place(self) -> Placing<'a> {
        let key = |(index, load): (SessionIndex, &Load<'_>)| (load.with_one_more(), Level::zero(), index);
        let by_least = self.loads.iter().enumerate().map(key).collect();
        Placing { loads: self, by_least, topic: None }
    }
}

/// Places partitions, topic by topic.
pub(super) struct Placing<'a> {
    loads: Loads<'a>,
    /// Ordered by the level with one more partition, then by the level within the current topic, then by age: the field
    /// order is the policy.
    by_least: BTreeSet<(Level, Level, SessionIndex)>,
    /// The current topic, and how many of its partitions each session has. All other sessions count as zero in the
    /// order.
    topic: Option<(TopicNumber, BTreeMap<SessionIndex, usize>)>,
}

impl<'a> Placing<'a> {
    /// Assigns a partition to the session with the lowest level after adding it; `None` if there is no session.
    pub(super) fn take_least(&mut self, topic: TopicNumber) -> Option<SessionId> {
        if self.topic.as_ref().is_none_or(|(placed, _)| *placed != topic) {
            self.begin(topic);
        }
        let (_, of_topic, index) = self.by_least.pop_first()?;
        let load = &mut self.loads.loads[index];
        load.count += 1;
        self.by_least.insert((load.with_one_more(), load.level(of_topic.count + 1), index));
        self.topic.as_mut()?.1.insert(index, of_topic.count + 1);
        Some(self.loads.sessions[index])
    }

    /// Adds the counts of a topic to the order, and removes those of the previous topic.
    fn begin(&mut self, topic: TopicNumber) {
        self.end_topic();
        let mut counts = BTreeMap::new();
        for index in &self.loads.of_topic[topic] {
            *counts.entry(*index).or_default() += 1;
        }
        for (index, count) in &counts {
            self.reorder(*index, 0, *count);
        }
        self.topic = Some((topic, counts));
    }

    fn end_topic(&mut self) {
        let Some((_, counts)) = self.topic.take() else { return };
        for (index, count) in counts {
            self.reorder(index, count, 0);
        }
    }

    fn reorder(&mut self, index: SessionIndex, before: usize, after: usize) {
        let load = &self.loads.loads[index];
        self.by_least.remove(&(load.with_one_more(), load.level(before), index));
        self.by_least.insert((load.with_one_more(), load.level(after), index));
    }

    /// Starts moving partitions for balancing, after all others are placed.
    pub(super) fn shift(mut self) -> Shifting<'a> {
        self.end_topic();
        let Self { loads: Loads { sessions, loads, .. }, by_least, .. } = self;
        let by_least = by_least.into_iter().map(|(level, _, index)| (level, index)).collect();
        let by_most = loads.iter().enumerate().map(|(index, load)| (load.now(), index)).collect();
        Shifting { sessions, loads, by_least, by_most, giving: BTreeMap::new() }
    }
}

/// Moves partitions from the fullest to the least full session.
pub(super) struct Shifting<'a> {
    sessions: Vec<SessionId>,
    loads: Vec<Load<'a>>,
    /// Ordered by the level with one more partition, then by age.
    by_least: BTreeSet<(Level, SessionIndex)>,
    /// Ordered by level. Excludes sessions that cannot release any partition.
    by_most: BTreeSet<(Level, SessionIndex)>,
    giving: BTreeMap<SessionIndex, Giving<'a>>,
}

/// The partitions that a session can release. Built when it first releases one.
#[derive(Default)]
struct Giving<'a> {
    /// Partitions that another worker had before it restarted, by its session.
    away: BTreeMap<SessionId, Vec<&'a Candidate>>,
    of_topic: BTreeMap<TopicNumber, Vec<&'a Candidate>>,
    /// The topics by the number of partitions that the session can release.
    by_count: BTreeSet<(usize, TopicNumber)>,
}

impl<'a> Giving<'a> {
    fn of(running: &[(TopicNumber, &'a Candidate)]) -> Self {
        let mut giving = Self::default();
        for (topic, candidate) in running {
            match candidate.previous_owner {
                Some(previous_owner) => giving.away.entry(previous_owner).or_default().push(candidate),
                None => giving.of_topic.entry(*topic).or_default().push(candidate),
            }
        }
        giving.by_count = giving.of_topic.iter().map(|(topic, all)| (all.len(), *topic)).collect();
        giving
    }

    /// Takes a partition that the receiving session had before. Otherwise takes the last partition of the topic with the
    /// most releasable ones, which keeps topics spread over sessions.
    fn give_one(&mut self, to: SessionId) -> Option<&'a Candidate> {
        if let Some(candidate) = self.away.get_mut(&to).and_then(Vec::pop) {
            return Some(candidate);
        }
        let Some((count, topic)) = self.by_count.pop_last() else { return self.away.values_mut().find_map(Vec::pop) };
        if count > 1 {
            self.by_count.insert((count - 1, topic));
        }
        self.of_topic.get_mut(&topic)?.pop()
    }
}

impl<'a> Shifting<'a> {
    /// Moves one partition from the fullest session to the least full one, if that makes levels more even.
    pub(super) fn shift_one(&mut self) -> Option<(SessionId, &'a Candidate)> {
        loop {
            let (least, to) = *self.by_least.first()?;
            let (most, from) = *self.by_most.last()?;
            if most <= least {
                return None;
            }
            let giving = self.giving.entry(from).or_insert_with(|| Giving::of(&self.loads[from].running));
            if let Some(candidate) = giving.give_one(self.sessions[to]) {
                self.set_count(from, -1);
                self.set_count(to, 1);
                return Some((self.sessions[from], candidate));
            }
            // None of its partitions can move. Continue with the other sessions.
            self.by_most.pop_last();
        }
    }

    /// Whether a session is fuller than another one would be with one more partition. Ignores sessions with only pinned
    /// partitions.
    pub(super) fn are_uneven(&self) -> bool {
        let most = self.loads.iter().filter(|load| load.count > load.pinned).map(Load::now).max();
        let least = self.loads.iter().map(Load::with_one_more).min();
        most > least
    }

    fn set_count(&mut self, index: SessionIndex, change: isize) {
        let load = &mut self.loads[index];
        self.by_least.remove(&(load.with_one_more(), index));
        let gives = self.by_most.remove(&(load.now(), index));
        load.count = load.count.checked_add_signed(change).expect("a load is never negative");
        self.by_least.insert((load.with_one_more(), index));
        if gives {
            self.by_most.insert((load.now(), index));
        }
    }
}
