//! Commands that add, pause and remove topics, and reports of inspected topics.
//!
//! A grant never changes under the same epoch. If a report contains different topic ids, running partitions are released
//! and then granted again with the new ids. If the source topic is a different one, the noted offsets are deleted.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{Partition, RouteName, RoutePartition, TopicId, TopicName};
use common::offsets::StartPosition;

use crate::table::rows::{AssignmentState, PartitionRow, Route, State, Topic};
use crate::table::types::command::{Finding, PartitionFacts, TopicFacts, TopicReport};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Rejection};
use crate::table::types::synced::FormerCopy;

impl State {
    pub(super) fn topic(&self, route: &RouteName, topic: &TopicName) -> Result<&Topic, Rejection> {
        if !self.routes.contains_key(route) {
            return Err(Rejection::UnknownRoute(route.clone()));
        }
        let unknown = || Rejection::UnknownTopic { route: route.clone(), topic: topic.clone() };
        self.topics.get(&(route.clone(), topic.clone())).ok_or_else(unknown)
    }

    /// Adds a topic unless it is known. It becomes the writer of its target topic unless another one is.
    pub(super) fn ensure_topic(&mut self, route: &RouteName, name: &TopicName, target: TopicName) {
        let target = self.topics.add(route, name, target);
        self.routes.add_writer(route, target, name);
    }

    /// Adds a topic by name. Adding the same topic again changes nothing. Cancels a removal in progress.
    pub(super) fn add_topic(
        &mut self,
        stamp: &Stamp,
        route: RouteName,
        name: TopicName,
        target: TopicName,
        start: Option<StartPosition>,
    ) -> Result<Effect, Rejection> {
        let known = self.routes.get(&route).ok_or_else(|| Rejection::UnknownRoute(route.clone()))?;
        if known.leaving {
            return Err(Rejection::RouteLeaving(route));
        }
        let key = (route.clone(), name.clone());
        check_target(known, &name, &target)?;
        match self.topics.get(&key) {
            // The topic only waited because another one writes to its target topic. Now it has another target.
            Some(topic) if known.sources.get(&topic.target) != Some(&name) => {
                self.topics.set_target(&route, &name, target.clone());
            }
            Some(topic) if topic.target != target || (start.is_some() && topic.start != start) => {
                return Err(Rejection::TopicDiffers { route, topic: name });
            }
            Some(topic) if topic.by_name && !topic.leaving => return Ok(Effect::Exists),
            Some(_) | None => {}
        }
        let text = format!("topic {name} added to route {route}");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_topic(&route, &name));
        self.routes.include(&route, &name);
        self.ensure_topic(&route, &name, target);
        if self.topics.add_by_name(&route, &name, start) {
            self.release_all(stamp, &route, &name, "its topic was removed and added again");
        }
        Ok(Effect::Done)
    }

    /// Removes a topic when its partitions are released.
    pub(super) fn remove_topic(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        name: &TopicName,
    ) -> Result<Effect, Rejection> {
        if self.topic(route, name)?.leaving {
            return Ok(Effect::Exists);
        }
        self.check_topic_removal(route, name)?;
        let text = format!("topic {name} removed from route {route}");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_topic(route, name));
        self.routes.exclude(route, name);
        self.forget_topic(stamp, route, name)
    }

    /// The same, but the route's filter can add the topic again.
    pub(super) fn forget_topic(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        name: &TopicName,
    ) -> Result<Effect, Rejection> {
        self.topic(route, name)?;
        self.remove_rolling_topic(stamp, route, name);
        self.topics.leave(route, name);
        self.drop_unwanted(route, name);
        Ok(Effect::Done)
    }

    /// Pauses or resumes a topic or one of its partitions. Resuming the topic also resumes its partitions.
    pub(super) fn set_topic_paused(
        &mut self,
        stamp: &Stamp,
        (route, name): (&RouteName, &TopicName),
        partition: Option<Partition>,
        pause: Option<&str>,
    ) -> Result<Effect, Rejection> {
        self.topic(route, name)?;
        if let Some(partition) = partition {
            let id = RoutePartition { route: route.clone(), topic: name.clone(), partition };
            if !self.partitions.contains_key(&id) {
                return Err(Rejection::UnknownPartition(id));
            }
        }
        if !self.topics.set_paused(route, name, partition, pause.is_some()) {
            return Ok(Effect::Exists);
        }
        let what = match partition {
            Some(partition) => format!("partition {partition} of topic {name}"),
            None => format!("topic {name}"),
        };
        let mut event = NewEvent::paused_or_resumed(&what, pause).on_topic(route, name);
        event.partition = partition;
        self.events.record(stamp, event);
        Ok(Effect::Done)
    }

    /// Applies the result of inspecting one topic.
    pub(super) fn report_topic(&mut self, stamp: &Stamp, report: TopicReport) -> Result<(), Rejection> {
        let TopicReport { route, incarnation, seen, topic: name, target, finding, leader_racks } = report;
        let known = self.routes.get(&route).filter(|known| known.incarnation == incarnation);
        let known = known.ok_or_else(|| Rejection::UnknownRoute(route.clone()))?;
        let key = (route.clone(), name.clone());
        let topic = self.topics.get(&key);
        if known.leaving || known.removed_topics.contains(&name) || topic.is_some_and(|topic| topic.leaving) {
            return Err(Rejection::TopicRemoved { route, topic: name });
        }
        if let Finding::Ready { facts, new_partitions, .. } = &finding {
            check_target(known, &name, topic.map_or(&target, |topic| &topic.target))?;
            self.check_facts(&route, &name, topic.and_then(|topic| topic.facts), facts, new_partitions)?;
        }
        self.ensure_topic(&route, &name, target);
        if let Some(racks) = leader_racks {
            self.record_leader_racks(stamp, &route, &name, racks);
        }
        if self.supports(Feature::TopicHistory) {
            self.topics.record_inspection(&route, &name, &finding, seen);
        }
        match finding {
            Finding::Waiting(reason) => {
                if self.topics.wait(&route, &name, reason.clone()) {
                    let text = format!("topic {name} waits: {reason}");
                    let event = NewEvent::new(EventKind::Pause, text).on_topic(&route, &name).because(reason);
                    self.events.record(stamp, event);
                }
            }
            Finding::Ready { facts, new_partitions, extra_partitions } => {
                let before = self.topics.ready(&route, &name, facts, extra_partitions.clone(), seen);
                if before.waited {
                    let text = format!("topic {name} no longer waits");
                    self.events.record(stamp, NewEvent::new(EventKind::Pause, text).on_topic(&route, &name));
                }
                if let Some(reason) = extra_partitions
                    .filter(|extra_partitions| before.extra_partitions.as_ref() != Some(extra_partitions))
                {
                    let text = format!("only {} partitions of topic {name} are copied: {reason}", facts.partitions);
                    let event = NewEvent::new(EventKind::Pause, text).on_topic(&route, &name).because(reason);
                    self.events.record(stamp, event);
                }
                if let Some(old) = before.facts {
                    self.restart_first_copies(&route, &name, old, facts);
                } else {
                    let stored_epoch = new_partitions.values().map(|partition| partition.stored_epoch).max();
                    self.record_one_way_topic(&route, &name, stored_epoch.unwrap_or_default());
                }
                if before.facts.is_none() {
                    self.take_over_groups(&route, facts.ids());
                }
                if before.facts.is_some_and(|before| before.ids() != facts.ids()) {
                    self.release_all(stamp, &route, &name, "its topic was created again");
                }
                if before.facts.is_none_or(|before| before.source_topic_id != facts.source_topic_id) {
                    self.forget_offsets(&route, &name, &new_partitions);
                }
                if before.facts.is_some_and(|before| before.source_topic_id != facts.source_topic_id) {
                    self.forget_synced(&route, &name);
                }
                self.add_partitions(&route, &name, facts.partitions, &new_partitions);
                self.drop_unwanted(&route, &name);
                let is_other = before.facts.is_none_or(|before| before.ids() != facts.ids());
                if is_other {
                    self.clear_checkpoints(&route, &name);
                }
                if let Some(accepted) = before.accepted.filter(|_| is_other) {
                    // The grants since the operator's command were for the previous topics.
                    self.accept_next(&route, &name, accepted.partitions.as_ref());
                }
            }
        }
        Ok(())
    }

    fn check_facts(
        &self,
        route: &RouteName,
        name: &TopicName,
        known: Option<TopicFacts>,
        facts: &TopicFacts,
        new_partitions: &BTreeMap<Partition, PartitionFacts>,
    ) -> Result<(), Rejection> {
        if let Some(known) = known.filter(|known| known.ids() == facts.ids() && known.partitions > facts.partitions) {
            let known = known.partitions;
            let found = facts.partitions;
            return Err(Rejection::Shrunk { route: route.clone(), topic: name.clone(), known, found });
        }
        for partition in (0..facts.partitions).map(Partition) {
            let id = RoutePartition { route: route.clone(), topic: name.clone(), partition };
            if !new_partitions.contains_key(&partition) && !self.partitions.contains_key(&id) {
                return Err(Rejection::IncompleteReport { route: route.clone(), topic: name.clone(), partition });
            }
        }
        Ok(())
    }

    /// Releases all partitions of a topic whose identity has changed.
    pub(super) fn release_all(&mut self, stamp: &Stamp, route: &RouteName, topic: &TopicName, why: &str) {
        let ids: Vec<RoutePartition> = self.partitions_of(route, topic).map(|(id, _)| id.clone()).collect();
        for id in ids {
            self.take_back(stamp, &id, why);
        }
    }

    /// Makes the next grant of each selected partition accept any stored offset, and the next inspection accept topics
    /// with other ids. Running partitions are released first.
    pub(super) fn accept_foreign_offsets(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        name: &TopicName,
        partition: Option<Partition>,
    ) {
        let meant = partition.map(|partition| BTreeSet::from([partition]));
        let what = partition.map_or_else(String::new, |partition| format!("partition {partition} of "));
        let text = format!("{what}topic {name} continues from any stored offsets");
        let mut event = NewEvent::new(EventKind::Admin, text).on_topic(route, name);
        event.partition = partition;
        self.events.record(stamp, event);
        for id in self.accept_next(route, name, meant.as_ref()) {
            self.take_back(stamp, &id, "its next grant accepts any stored offset");
        }
        self.topics.accept(route, name, stamp.revision, meant);
    }

    /// Makes the next grant of each selected partition accept any stored offset. Returns the partitions.
    fn accept_next(
        &mut self,
        route: &RouteName,
        topic: &TopicName,
        partitions: Option<&BTreeSet<Partition>>,
    ) -> Vec<RoutePartition> {
        let is_meant = |id: &&RoutePartition| partitions.is_none_or(|meant| meant.contains(&id.partition));
        let ids = self.partitions_of(route, topic).map(|(id, _)| id).filter(is_meant);
        let ids: Vec<RoutePartition> = ids.cloned().collect();
        for id in &ids {
            self.partitions.accept_next(id);
        }
        ids
    }

    fn add_partitions(
        &mut self,
        route: &RouteName,
        topic: &TopicName,
        partitions: u32,
        new_partitions: &BTreeMap<Partition, PartitionFacts>,
    ) {
        let floor = self.routes[route].epoch_floor;
        let mut added = 0;
        for (&partition, facts) in new_partitions.iter().filter(|(partition, _)| partition.0 < partitions) {
            let id = RoutePartition { route: route.clone(), topic: topic.clone(), partition };
            added += usize::from(self.partitions.add(id, floor, facts));
        }
        self.routes.count_added(route, added);
    }

    /// Deletes unassigned rows that no longer belong to the topic, because it is being removed or has fewer
    /// partitions. Keeps rows with a pending claim. Then deletes the topic and its route if nothing is left. The
    /// epochs of deleted rows raise the route's floor.
    pub(super) fn drop_unwanted(&mut self, route: &RouteName, name: &TopicName) {
        let all: Vec<RoutePartition> = self.partitions_of(route, name).map(|(id, _)| id.clone()).collect();
        let pinned = all.iter().filter(|id| self.drop_partition(id).is_some_and(|row| row.pin.is_some())).count();
        if pinned > 0 {
            self.forget_workers();
        }
        self.drop_topic_if_empty(route, name);
    }

    /// Like `drop_unwanted`, but only for one row, which makes batches of releases and claims faster.
    pub(super) fn drop_if_unwanted(&mut self, id: &RoutePartition) {
        let Some(row) = self.drop_partition(id) else { return };
        if row.pin.is_some() {
            self.forget_workers();
        }
        self.drop_topic_if_empty(&id.route, &id.topic);
    }

    fn drop_partition(&mut self, id: &RoutePartition) -> Option<PartitionRow> {
        let topic = self.topics.get(&(id.route.clone(), id.topic.clone()))?;
        let keeps = if topic.leaving { 0 } else { topic.facts.map_or(0, |facts| facts.partitions) };
        let row = self.partitions.get(id)?;
        let route = self.routes.get(&id.route)?;
        // A lost owner also stops when its stored offset is deleted, so no claim is needed.
        let offsets_go = route.leaving && !route.keep_offsets;
        let is_vacant = matches!(row.assignment, AssignmentState::Unassigned(_));
        if id.partition.0 < keeps || !is_vacant || (row.owes_claim() && !offsets_go) {
            return None;
        }
        self.routes.count_deleted(&id.route, row.epoch);
        self.partitions.remove(id)
    }

    fn drop_topic_if_empty(&mut self, route: &RouteName, name: &TopicName) {
        let key = (route.clone(), name.clone());
        let is_leaving = self.topics.get(&key).is_some_and(|topic| topic.leaving);
        if is_leaving && self.partitions_of(route, name).next().is_none() {
            self.record_former_writer(route, name);
            self.record_former_copy(route, name);
            self.leave_import(route, name);
            self.leave_out_foreign_copy(route, name);
            self.routes.remove_writer(route, &self.topics[&key].target, name);
            self.topics.remove(route, name);
            self.routes.synced_mut(route).forget_baseline(name);
            self.drop_if_empty(route);
        }
    }

    /// Kafka does not tell a later route that the target has copies, once their originals have expired, or whose the offsets
    /// of groups there are.
    fn record_former_copy(&mut self, route: &RouteName, name: &TopicName) {
        /// Topics and groups together, so about a megabyte in each snapshot.
        const FORMER_NAMES_MAX: usize = 20_000;
        let topic = &self.topics[&(route.clone(), name.clone())];
        let Some(ids @ (source, target)) = topic.facts.map(|facts| facts.ids()) else { return };
        if !self.supports(Feature::FormerCopies) || source == TopicId::NONE || target == TopicId::NONE {
            return;
        }
        let synced = &self.routes[route].synced;
        let followed =
            synced.translations.iter().filter(|(_, it)| !it.is_in_use && it.offsets.contains_key(&topic.target));
        // A route can be removed before it has synced the groups that it has taken over.
        let unsynced = synced.groups.iter().filter(|group| !synced.translations.contains_key(*group));
        let groups = followed.map(|(group, _)| group).chain(unsynced).take(FORMER_NAMES_MAX - 1).cloned().collect();
        self.former_copies.push_back(FormerCopy { ids, groups });
        let mut names: usize = self.former_copies.iter().map(|copy| 1 + copy.groups.len()).sum();
        while let Some(oldest) = self.former_copies.pop_front_if(|_| names > FORMER_NAMES_MAX) {
            names -= 1 + oldest.groups.len();
        }
    }

    fn take_over_groups(&mut self, route: &RouteName, ids: (TopicId, TopicId)) {
        if self.routes[route].settings.has_unnamed_groups() {
            for copy in self.former_copies.iter_mut().filter(|copy| copy.ids == ids && !copy.groups.is_empty()) {
                self.routes.synced_mut(route).groups.extend(std::mem::take(&mut copy.groups));
            }
        }
    }

    /// The copies of a removed topic stay at the target, where other routes must neither delete nor report them.
    fn record_former_writer(&mut self, route: &RouteName, name: &TopicName) {
        let removed = &self.routes[route];
        let topic = &self.topics[&(route.clone(), name.clone())];
        let Some(facts) = topic.facts.filter(|_| self.supports(Feature::FormerWriters) && removed.recovers.is_none())
        else {
            return;
        };
        let is_same = |one: TopicId, other: TopicId| one == other && one != TopicId::NONE;
        let mut sharing = Vec::new();
        for (other_name, other) in self.routes.iter().filter(|(other_name, _)| *other_name != route) {
            let Some(source) = other.sources.get(&topic.target) else { continue };
            let key = (other_name.clone(), source.clone());
            let Some(other_facts) = self.topics.get(&key).and_then(|topic| topic.facts) else { continue };
            let ours = &removed.settings;
            let theirs = &other.settings;
            let shares_target =
                ours.target == theirs.target || is_same(facts.target_topic_id, other_facts.target_topic_id);
            let shares_source = ours.source == theirs.source && source == name;
            // After a switch and in a mesh, the other route's source has these records too.
            let is_switched = (removed.switched || topic.switched) && theirs.reverse_of.is_some();
            let is_mesh = ours.has_provenance() && theirs.has_provenance();
            if shares_target && !shares_source && !is_switched && !is_mesh {
                sharing.push(key);
            }
        }
        for (other, source) in sharing {
            self.topics.add_former_writer(&other, &source, route.clone());
        }
    }
}

/// Only one topic of a route may write to a target topic.
fn check_target(route: &Route, name: &TopicName, target: &TopicName) -> Result<(), Rejection> {
    match route.sources.get(target).filter(|other| *other != name) {
        Some(other) => Err(Rejection::TargetTaken { target: target.clone(), other: other.clone() }),
        None => Ok(()),
    }
}
