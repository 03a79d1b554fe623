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
//! A partition is *local* on a session in its rack, and a *stray* if it has a rack and is on another session. A session
//! *has room* while one more partition keeps it within the `Limit`. Each optional move brings a session closer to that
//! limit, makes one more partition local, or makes levels more even, and none undoes an earlier aim. So the moves end.
//!
//! Nearly every partition stays on its session, so counting one must be cheap: two pushes. The orders are built from
//! the counts afterwards.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::SessionId;
use common::weight::Weight;

use super::input::{Candidate, PlanInput, RackNumber};
use super::level::{Level, Limit};
use super::order::Order;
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
    /// The number of strays of each rack, without those that are pinned or must stay.
    stray_counts: BTreeMap<RackNumber, usize>,
    /// The strays that their sessions could release.
    strays: Vec<(SessionIndex, &'a Candidate)>,
}

struct Load<'a> {
    weight: Weight,
    rack: Option<RackNumber>,
    /// The partitions that it has or will get.
    count: usize,
    /// How many of these are pinned to it.
    pinned: usize,
    /// How many of the others are local.
    local: usize,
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

    fn is_local(&self, candidate: &Candidate) -> bool {
        self.rack.is_some() && self.rack == candidate.rack
    }
}

impl<'a> Loads<'a> {
    /// Starts with no partitions assigned.
    pub(super) fn new(input: &PlanInput, topics: usize) -> Self {
        let share = input.partitions.len().div_ceil(input.sessions.len().max(1));
        let load = |(session, weight)| {
            let rack = input.racks.get(&session).copied();
            (session, Load { weight, rack, count: 0, pinned: 0, local: 0, running: Vec::with_capacity(share) })
        };
        let (sessions, loads) = input.working().map(load).unzip();
        Self { sessions, loads, of_topic: vec![Vec::new(); topics], stray_counts: BTreeMap::new(), strays: Vec::new() }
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
            let load = &mut self.loads[index];
            load.running.push((topic, candidate));
            if candidate.rack.is_some() && !load.is_local(candidate) {
                self.strays.push((index, candidate));
            }
        }
        true
    }

    /// Counts a partition that goes to a session regardless of its load.
    pub(super) fn give(&mut self, session: SessionId, topic: TopicNumber, candidate: &Candidate) {
        let index = self.index(session).expect("takes work");
        self.count(index, topic, candidate);
    }

    fn count(&mut self, index: SessionIndex, topic: TopicNumber, candidate: &Candidate) {
        let is_pinned = candidate.pin == Some(self.sessions[index]);
        let load = &mut self.loads[index];
        load.count += 1;
        if is_pinned {
            load.pinned += 1;
        } else if load.is_local(candidate) {
            load.local += 1;
        } else if let Some(rack) = candidate.rack
            && candidate.desired == DesiredState::Run
        {
            *self.stray_counts.entry(rack).or_default() += 1;
        }
        self.of_topic[topic].push(index);
    }

    /// Starts placing this many remaining partitions, after all others are counted.
    pub(super) fn place(self, remaining: usize) -> Placing<'a> {
        let counted: usize = self.loads.iter().map(|load| load.count).sum();
        let limit = Limit::new(counted + remaining, self.loads.iter().map(|load| load.weight));
        let key = |(index, load): (SessionIndex, &Load<'_>)| (load.rack, (load.with_one_more(), Level::zero(), index));
        let by_least = Order::new(self.loads.iter().enumerate().map(key));
        Placing { loads: self, limit, by_least, topic: None }
    }
}

/// Places partitions, topic by topic.
pub(super) struct Placing<'a> {
    loads: Loads<'a>,
    limit: Limit,
    /// Ordered by the level with one more partition, then by the level within the current topic, then by age: the field
    /// order is the policy.
    by_least: Order<(Level, Level, SessionIndex)>,
    /// The current topic, and how many of its partitions each session has. All other sessions count as zero in the
    /// order.
    topic: Option<(TopicNumber, BTreeMap<SessionIndex, usize>)>,
}

impl<'a> Placing<'a> {
    /// Assigns a partition to the session with the lowest level after adding it; `None` if there is no session.
    pub(super) fn take_least(&mut self, topic: TopicNumber, candidate: &Candidate) -> Option<SessionId> {
        self.begin(topic);
        self.take(self.by_least.first()?, topic, candidate)
    }

    /// The same among the sessions of the partition's rack; `None` if none has room.
    pub(super) fn take_least_in_rack(&mut self, topic: TopicNumber, candidate: &Candidate) -> Option<SessionId> {
        let rack = candidate.rack?;
        self.begin(topic);
        let least = self.by_least.first_in(rack).filter(|(level, ..)| self.limit.allows(*level))?;
        self.take(least, topic, candidate)
    }

    fn take(
        &mut self,
        key: (Level, Level, SessionIndex),
        topic: TopicNumber,
        candidate: &Candidate,
    ) -> Option<SessionId> {
        let (_, of_topic, index) = key;
        self.loads.count(index, topic, candidate);
        let load = &self.loads.loads[index];
        self.by_least.replace(load.rack, key, (load.with_one_more(), load.level(of_topic.count + 1), index));
        self.topic.as_mut()?.1.insert(index, of_topic.count + 1);
        Some(self.loads.sessions[index])
    }

    /// Adds the counts of a topic to the order, and removes those of the previous topic.
    fn begin(&mut self, topic: TopicNumber) {
        if self.topic.as_ref().is_some_and(|(placed, _)| *placed == topic) {
            return;
        }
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
        let key = |count| (load.with_one_more(), load.level(count), index);
        self.by_least.replace(load.rack, key(before), key(after));
    }

    /// Starts the optional moves, after all other partitions are placed.
    pub(super) fn shift(self) -> Shifting<'a> {
        let Self { loads: Loads { sessions, loads, stray_counts, strays, .. }, limit, .. } = self;
        let key = |(index, load): (SessionIndex, &Load<'_>)| (load.rack, (load.with_one_more(), index));
        let by_least = Order::new(loads.iter().enumerate().map(key));
        let by_most = loads.iter().enumerate().map(|(index, load)| (load.now(), index)).collect();
        Shifting { sessions, loads, limit, stray_counts, strays, by_least, by_most, giving: BTreeMap::new() }
    }
}

/// Moves strays to their racks, or partitions from the fullest to the least full session.
pub(super) struct Shifting<'a> {
    sessions: Vec<SessionId>,
    loads: Vec<Load<'a>>,
    limit: Limit,
    stray_counts: BTreeMap<RackNumber, usize>,
    strays: Vec<(SessionIndex, &'a Candidate)>,
    /// Ordered by the level with one more partition, then by age.
    by_least: Order<(Level, SessionIndex)>,
    /// Ordered by level. Excludes sessions that cannot release any partition.
    by_most: BTreeSet<(Level, SessionIndex)>,
    /// By session, and by whether the partitions are local.
    giving: BTreeMap<(SessionIndex, bool), Giving<'a>>,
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
    /// Takes the local partitions of a session, or the others.
    fn of(load: &Load<'a>, is_local: bool) -> Self {
        let mut giving = Self::default();
        for (topic, candidate) in load.running.iter().filter(|(_, candidate)| load.is_local(candidate) == is_local) {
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
    /// Moves one stray to the least full session of its rack, if that has room. `shift_one` does not know which
    /// partitions have moved, so a plan uses only one of the two.
    pub(super) fn return_stray(&mut self) -> Option<(SessionId, &'a Candidate)> {
        while let Some((from, candidate)) = self.strays.pop() {
            let rack = candidate.rack.expect("a stray has a rack");
            if let Some(to) = self.room_in(rack) {
                self.stray_counts.entry(rack).and_modify(|count| *count -= 1);
                return Some(self.transfer(from, to, candidate));
            }
        }
        None
    }

    /// Moves one partition from the fullest session to the least full one that may get it, if that makes levels more
    /// even. Local partitions move last.
    pub(super) fn shift_one(&mut self) -> Option<(SessionId, &'a Candidate)> {
        loop {
            let (least, _) = self.by_least.first()?;
            let (most, from) = *self.by_most.last()?;
            if most <= least {
                return None;
            }
            for is_local in [false, true] {
                let Some(to) = self.receiver(&self.loads[from], is_local) else { continue };
                let giving =
                    self.giving.entry((from, is_local)).or_insert_with(|| Giving::of(&self.loads[from], is_local));
                if let Some(candidate) = giving.give_one(self.sessions[to]) {
                    return Some(self.transfer(from, to, candidate));
                }
            }
            // None of its partitions can move. Continue with the other sessions.
            self.by_most.pop_last();
        }
    }

    /// Whether a stray has room in its rack, or a session is fuller than another one would be with one of its
    /// partitions. Ignores pinned partitions.
    pub(super) fn are_uneven(&self) -> bool {
        let is_ahead = |load: &Load<'_>| {
            load.count > load.pinned + load.local && self.receiver(load, false).is_some()
                || load.local > 0 && self.receiver(load, true).is_some()
        };
        self.loads.iter().any(is_ahead)
            || self.stray_counts.iter().any(|(rack, count)| *count > 0 && self.room_in(*rack).is_some())
    }

    /// The least full session of a rack, if it has room.
    fn room_in(&self, rack: RackNumber) -> Option<SessionIndex> {
        let (level, index) = self.by_least.first_in(rack)?;
        self.limit.allows(level).then_some(index)
    }

    /// The session that should get a partition of this one. A local partition leaves its rack only if the session is
    /// above the limit, and the rack has no room.
    fn receiver(&self, load: &Load<'_>, is_local: bool) -> Option<SessionIndex> {
        let (_, least) = self.by_least.first()?;
        let to = if is_local {
            let elsewhere = (!self.limit.allows(load.now())).then_some(least);
            self.room_in(load.rack?).or(elsewhere)?
        } else {
            least
        };
        (load.now() > self.loads[to].with_one_more()).then_some(to)
    }

    fn transfer(
        &mut self,
        from: SessionIndex,
        to: SessionIndex,
        candidate: &'a Candidate,
    ) -> (SessionId, &'a Candidate) {
        self.add(from, candidate, -1);
        self.add(to, candidate, 1);
        (self.sessions[from], candidate)
    }

    fn add(&mut self, index: SessionIndex, candidate: &Candidate, change: isize) {
        let load = &mut self.loads[index];
        let before = (load.with_one_more(), index);
        let gives = self.by_most.remove(&(load.now(), index));
        load.count = load.count.checked_add_signed(change).expect("a load is never negative");
        if load.is_local(candidate) {
            load.local = load.local.checked_add_signed(change).expect("a local partition was counted");
        }
        self.by_least.replace(load.rack, before, (load.with_one_more(), index));
        if gives {
            self.by_most.insert((load.now(), index));
        }
    }
}
