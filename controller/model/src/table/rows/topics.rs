//! Topics of routes: operator intent, and facts from the inspection of Kafka.
//!
//! ```text
//!             wait(reason)                          ready
//!   (no facts, waiting)  ------------------------------>  (facts, not waiting): active
//!          ^                                                  |  wait: facts stay, running partitions
//!          |  add, first report                               v  continue, no new grants
//!                                                         (facts, waiting)
//! ```
//!
//! Pauses are independent of these states; only operators set and end them.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{Partition, Revision, RouteName, TopicId, TopicName};
use common::offsets::StartPosition;
use common::rack::Rack;
use common::reason::{Reason, Side};

use super::{Rows, UntaggedCopies};
use crate::table::types::command::{Finding, TopicFacts};
use crate::table::types::leader_racks::LeaderRacks;
use crate::table::types::schema_ids::{CopiedIds, Validity};
use crate::table::types::tombstones::TombstoneCheck;
use crate::table::types::two_way::FirstRolling;

/// One has the whole effect. Further names only appear in messages.
const FORMER_WRITERS_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topic {
    pub target: TopicName,
    /// Whether an operator added it by name. It then stays even if the route's filter does not match it.
    pub by_name: bool,
    /// Where its partitions start, if an operator specified it.
    pub start: Option<StartPosition>,
    /// Whether an operator paused the whole topic.
    pub(in crate::table) paused: bool,
    pub paused_partitions: BTreeSet<Partition>,
    /// Whether a route in the opposite direction has taken it over. It stays paused, and is not inspected.
    pub(in crate::table) switched: bool,
    /// The facts about both topics; `None` until both exist.
    pub facts: Option<TopicFacts>,
    /// Why its partitions get no new grants.
    pub waiting: Option<Reason>,
    /// Why further partitions of the source are not copied, if the source has more than the target.
    pub extra_partitions: Option<Reason>,
    /// Whether the topic is being removed. It is deleted when its partitions are released.
    pub(in crate::table) leaving: bool,
    /// Set while an operator's acceptance of re-created topics waits for the next inspection.
    pub accepting: Option<Accepting>,
    /// The partitions that have missed tombstones, or may have.
    pub tombstones: Vec<TombstoneCheck>,
    /// The routes that have copied other records into the target topic, and no longer have it.
    pub former_writers: BTreeSet<RouteName>,
    /// The target offsets at which the copies of this source topic begin. Unlike the first offset sync, they outlast a
    /// change of the producer id. Empty with the engine `records`.
    pub first_copies: BTreeMap<Partition, i64>,
    /// Whether the target has copies of a deleted source topic with the same name before them.
    pub follows_deleted_topic: bool,
    /// The revision seen by the inspection that found this source topic. Zero if that was before data format 15.
    pub found_at: Revision,
    /// The revision seen by the inspection since which it waits. `None` also if that was before data format 15.
    pub waiting_since: Option<Revision>,
    /// The schema ids that the leader has seen in its copies.
    pub schema_ids: Vec<CopiedIds>,
    /// What the route leaves out besides the batches with an origin tag.
    pub untagged_copies: Option<Box<UntaggedCopies>>,
    /// Whether it was first copied during the current rolling switch of the whole route, and has not joined that yet.
    pub may_join_rolling: bool,
    /// Set for good by its first rolling switch.
    pub first_rolling: Option<Box<FirstRolling>>,
    /// Like `first_copies`, but they begin anew when a switch returns the topic to this route.
    pub first_copies_since_switch: BTreeMap<Partition, i64>,
    /// The target offsets at which the opposite route of a rolling switch has stopped reading. They outlast that route.
    pub copied_back_until: BTreeMap<Partition, i64>,
    /// The last known racks of the target topic. They are updated only while a worker of the route's pool has a rack.
    pub leader_racks: Option<LeaderRacks>,
}

/// An operator accepts, once, that topics were deleted or created again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Accepting {
    /// The revision of the command. Only an inspection that knew this revision can complete it.
    pub requested: Revision,
    /// The partitions whose committed offsets are accepted; `None` for all.
    pub partitions: Option<BTreeSet<Partition>>,
}

/// What the facts of a new inspection replaced.
pub struct Replaced {
    /// Whether the topic was waiting.
    pub waited: bool,
    pub extra_partitions: Option<Reason>,
    pub facts: Option<TopicFacts>,
    /// The acceptance of re-created topics that this inspection completes.
    pub accepted: Option<Accepting>,
}

impl Topic {
    /// The rack of the preferred leader of a target partition.
    pub fn leader_rack(&self, partition: Partition) -> Option<&Rack> {
        self.leader_racks.as_ref()?.of(partition)
    }

    /// Whether it was copied, and the source no longer has a topic with its name.
    pub fn is_source_missing(&self) -> bool {
        self.facts.is_some() && self.waiting == Some(Reason::TopicMissing { side: Side::Source })
    }

    /// Whether the source has it, or may have it, and nothing of it is copied yet.
    pub fn lacks_first_copy(&self) -> bool {
        self.facts.is_none() && self.waiting != Some(Reason::TopicMissing { side: Side::Source })
    }

    /// Whether it waits because the source has another topic with its name.
    pub fn is_source_recreated(&self) -> bool {
        matches!(self.waiting, Some(Reason::TopicRecreated { side: Side::Source, .. }))
    }

    /// The revision since which the source cannot have been rebuilt, as the topics that are `left` with their ids show.
    /// A `missing` topic that it had together with one of them was deleted, and extends that period to its own.
    pub fn source_intact_since<'a>(
        left: impl Iterator<Item = &'a Self>,
        missing: impl Iterator<Item = &'a Self>,
    ) -> Option<Revision> {
        let mut since = left.map(|topic| topic.found_at).min()?;
        let mut missing = Vec::from_iter(missing);
        missing.sort_by_key(|topic| topic.waiting_since);
        for topic in missing.into_iter().rev() {
            if topic.waiting_since > Some(since) {
                since = since.min(topic.found_at);
            }
        }
        Some(since)
    }

    fn new(target: TopicName) -> Self {
        Self {
            target,
            by_name: false,
            start: None,
            paused: false,
            paused_partitions: BTreeSet::new(),
            switched: false,
            facts: None,
            waiting: None,
            extra_partitions: None,
            leaving: false,
            accepting: None,
            tombstones: Vec::new(),
            former_writers: BTreeSet::new(),
            first_copies: BTreeMap::new(),
            follows_deleted_topic: false,
            found_at: Revision(0),
            waiting_since: None,
            schema_ids: Vec::new(),
            untagged_copies: None,
            may_join_rolling: false,
            first_rolling: None,
            first_copies_since_switch: BTreeMap::new(),
            copied_back_until: BTreeMap::new(),
            leader_racks: None,
        }
    }
}

impl Rows<(RouteName, TopicName), Topic> {
    fn topic(&mut self, route: &RouteName, name: &TopicName) -> &mut Topic {
        self.row(&(route.clone(), name.clone()))
    }

    /// Adds a topic unless it is known. Returns its target topic.
    pub fn add(&mut self, route: &RouteName, name: &TopicName, target: TopicName) -> &TopicName {
        &self.0.entry((route.clone(), name.clone())).or_insert_with(|| Topic::new(target)).target
    }

    /// Records that an operator added a topic by name. Returns whether this cancels its removal.
    pub fn add_by_name(&mut self, route: &RouteName, name: &TopicName, start: Option<StartPosition>) -> bool {
        let topic = self.topic(route, name);
        topic.by_name = true;
        topic.start = start.or(topic.start);
        if !topic.leaving {
            return false;
        }
        // Some of its rows may be deleted already, so it starts again with the next report.
        topic.leaving = false;
        topic.facts = None;
        topic.accepting = None;
        true
    }

    /// Gives another target to a topic that waited only because another topic writes to its target.
    pub fn set_target(&mut self, route: &RouteName, name: &TopicName, target: TopicName) {
        let topic = self.topic(route, name);
        topic.target = target;
        topic.waiting = None;
    }

    /// Starts the removal of a topic.
    pub fn leave(&mut self, route: &RouteName, name: &TopicName) {
        self.topic(route, name).leaving = true;
    }

    pub fn remove(&mut self, route: &RouteName, name: &TopicName) {
        self.0.remove(&(route.clone(), name.clone()));
    }

    /// Pauses or resumes a topic or one of its partitions. Resuming the topic also resumes its partitions. Returns
    /// whether this changes anything.
    pub fn set_paused(
        &mut self,
        route: &RouteName,
        name: &TopicName,
        partition: Option<Partition>,
        paused: bool,
    ) -> bool {
        let topic = self.topic(route, name);
        match (partition, paused) {
            (None, true) => !std::mem::replace(&mut topic.paused, true),
            (None, false) => {
                let partitions = std::mem::take(&mut topic.paused_partitions);
                std::mem::take(&mut topic.paused) || !partitions.is_empty()
            }
            (Some(partition), true) => topic.paused_partitions.insert(partition),
            (Some(partition), false) => topic.paused_partitions.remove(&partition),
        }
    }

    /// Ends the pause of a topic, but not those of its single partitions.
    pub fn end_own_pause(&mut self, route: &RouteName, name: &TopicName) {
        self.topic(route, name).paused = false;
    }

    /// Pauses a topic for good, or lets it run again.
    pub fn set_switched(&mut self, route: &RouteName, name: &TopicName, switched: bool) {
        self.set_paused(route, name, None, switched);
        self.topic(route, name).switched = switched;
    }

    /// Lets a topic start again with the next report.
    pub fn forget_facts(&mut self, route: &RouteName, name: &TopicName) {
        let topic = self.topic(route, name);
        topic.facts = None;
        topic.waiting = None;
        topic.extra_partitions = None;
        topic.accepting = None;
    }

    pub fn set_first_rolling(&mut self, route: &RouteName, name: &TopicName, first: FirstRolling) {
        self.topic(route, name).first_rolling = Some(Box::new(first));
    }

    pub fn set_may_join_rolling(&mut self, route: &RouteName, name: &TopicName, may_join: bool) {
        self.topic(route, name).may_join_rolling = may_join;
    }

    /// Replaces the producer ids of another origin: that topic was deleted.
    pub fn add_untagged_copies(
        &mut self,
        route: &RouteName,
        name: &TopicName,
        origin: TopicId,
        producers: Vec<(Partition, i64)>,
    ) {
        let copies = &mut self.topic(route, name).untagged_copies;
        copies.take_if(|copies| copies.origin != origin);
        for (partition, producer) in producers {
            copies
                .get_or_insert_with(|| Box::new(UntaggedCopies { origin, producers: BTreeMap::new() }))
                .add(partition, producer);
        }
    }

    pub fn set_leader_racks(&mut self, route: &RouteName, name: &TopicName, racks: LeaderRacks) {
        self.topic(route, name).leader_racks = (!racks.is_empty()).then_some(racks);
    }

    pub fn set_tombstones(&mut self, route: &RouteName, name: &TopicName, checks: Vec<TombstoneCheck>) {
        self.topic(route, name).tombstones = checks;
    }

    pub fn set_schema_ids(&mut self, route: &RouteName, name: &TopicName, ids: Vec<CopiedIds>) {
        self.topic(route, name).schema_ids = ids;
    }

    pub fn dismiss_schema_ids(&mut self, route: &RouteName, name: &TopicName) {
        for ids in self.topic(route, name).schema_ids.iter_mut().filter(|ids| ids.is_wrong()) {
            ids.validity = Validity::Dismissed;
        }
    }

    /// Keeps an offset that is already known.
    pub fn record_first_copy(&mut self, route: &RouteName, name: &TopicName, partition: Partition, target_offset: i64) {
        let topic = self.topic(route, name);
        topic.first_copies.entry(partition).or_insert(target_offset);
        topic.first_copies_since_switch.entry(partition).or_insert(target_offset);
    }

    pub fn set_copied_back_until(&mut self, route: &RouteName, name: &TopicName, offsets: BTreeMap<Partition, i64>) {
        self.topic(route, name).copied_back_until = offsets;
    }

    pub fn clear_offsets_since_switch(&mut self, route: &RouteName, name: &TopicName) {
        let topic = self.topic(route, name);
        topic.first_copies_since_switch.clear();
        topic.copied_back_until.clear();
    }

    pub fn clear_first_copies(&mut self, route: &RouteName, name: &TopicName) {
        let topic = self.topic(route, name);
        topic.first_copies.clear();
        topic.follows_deleted_topic = false;
        self.clear_offsets_since_switch(route, name);
    }

    /// Deletes what is known about the records of a lost target topic.
    pub fn forget_copies(&mut self, route: &RouteName, name: &TopicName) {
        let topic = self.topic(route, name);
        topic.tombstones.clear();
        topic.former_writers.clear();
        topic.schema_ids.clear();
        self.clear_first_copies(route, name);
    }

    /// Records that a new source topic is copied behind the copies of a deleted one.
    pub fn follow_deleted_topic(
        &mut self,
        route: &RouteName,
        name: &TopicName,
        first_copies: BTreeMap<Partition, i64>,
    ) {
        let topic = self.topic(route, name);
        topic.first_copies = first_copies;
        topic.follows_deleted_topic = true;
        self.clear_offsets_since_switch(route, name);
    }

    pub fn add_former_writer(&mut self, route: &RouteName, name: &TopicName, writer: RouteName) {
        let writers = &mut self.topic(route, name).former_writers;
        if writers.len() < FORMER_WRITERS_MAX {
            writers.insert(writer);
        }
    }

    /// Records when an inspection has found a new source topic or a first reason to wait. Call it before `wait` or `ready`.
    pub fn record_inspection(&mut self, route: &RouteName, name: &TopicName, finding: &Finding, seen: Revision) {
        let topic = self.topic(route, name);
        match finding {
            Finding::Waiting(_) if topic.waiting.is_some() => {}
            Finding::Waiting(_) => topic.waiting_since = Some(seen),
            Finding::Ready { facts, .. } => {
                topic.waiting_since = None;
                if topic.facts.is_none_or(|known| known.source_topic_id != facts.source_topic_id) {
                    topic.found_at = seen;
                }
            }
        }
    }

    /// Records why a topic gets no new grants. Returns whether the reason is new.
    pub fn wait(&mut self, route: &RouteName, name: &TopicName, reason: Reason) -> bool {
        let waiting = &mut self.topic(route, name).waiting;
        let is_new = waiting.as_ref() != Some(&reason);
        *waiting = Some(reason);
        is_new
    }

    /// Records the facts about a topic that can be copied. `seen` is the revision that the inspection knew.
    pub fn ready(
        &mut self,
        route: &RouteName,
        name: &TopicName,
        facts: TopicFacts,
        extra_partitions: Option<Reason>,
        seen: Revision,
    ) -> Replaced {
        let topic = self.topic(route, name);
        if topic.facts.is_none_or(|known| known.ids() != facts.ids()) {
            topic.tombstones.clear();
        }
        if topic.facts.is_some_and(|known| known.target_topic_id != facts.target_topic_id) {
            topic.former_writers.clear();
            topic.schema_ids.clear();
        }
        Replaced {
            waited: topic.waiting.take().is_some(),
            extra_partitions: std::mem::replace(&mut topic.extra_partitions, extra_partitions),
            facts: topic.facts.replace(facts),
            accepted: topic.accepting.take_if(|accepting| accepting.requested <= seen),
        }
    }

    /// Records that an operator accepts re-created topics. Adds the partitions of an earlier acceptance.
    pub fn accept(
        &mut self,
        route: &RouteName,
        name: &TopicName,
        requested: Revision,
        partitions: Option<BTreeSet<Partition>>,
    ) {
        let accepting = &mut self.topic(route, name).accepting;
        let partitions = match accepting.take() {
            None => partitions,
            Some(earlier) => earlier.partitions.zip(partitions).map(|(earlier, new)| &earlier | &new),
        };
        *accepting = Some(Accepting { requested, partitions });
    }
}
