//! A rolling switch: a route and its reverse route copy the same topics, and each leaves out the other's copies.
//!
//! ```text
//!              Switch {rolling}, JoinRolling             Switch of the route
//!   one-way ─────────────────────────────────> rolling ───────────────────────> switched
//!           <─────────────────────────────────
//!              Switch of the reverse route
//! ```
//!
//! These are the states of one topic. The rules on what is left out (`queries/batch_filters.rs`) stay after the end,
//! because the route that continues may not have passed the last copies yet.

use std::collections::BTreeSet;

use common::config::RouteSettings;
use common::ids::{Epoch, Revision, RouteName, TopicId, TopicName};
use common::offsets::StartPosition;
use common::origin_tag::OriginTag;
use common::plural::counted;

use crate::table::queries::direction::Direction;
use crate::table::queries::rolling::RollingRole;
use crate::table::rows::{Rolling, State, Topic};
use crate::table::types::command::SwitchCommand;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Rejection};
use crate::table::types::switch::SwitchPlan;
use crate::table::types::two_way::{FirstRolling, TwoWayStart};

impl State {
    /// Starts the reverse route for the topics that it does not copy yet, and resumes the route.
    pub(super) fn start_rolling(&mut self, stamp: &Stamp, mut command: SwitchCommand) -> Result<Effect, Rejection> {
        self.check_supports(Feature::RollingSwitch)?;
        command.topics.retain(|topic| self.rolling_role(&command.route, topic).is_none());
        command.settings.tags_copies = true;
        command.settings.reverse_of = Some(command.route.clone());
        self.check_rolling_start(&command)?;
        let SwitchCommand { route, reverse_route, topics, is_whole, .. } = &command;

        self.tag_copies(stamp, route);
        for name in topics {
            self.keep_late_copies(route, name);
        }
        let copies = topics.iter().map(|name| self.topics[&(route.clone(), name.clone())].target.clone()).collect();
        self.return_topics(stamp, reverse_route, Some(&copies));
        self.start_reverse_route(stamp, &command);
        for name in topics {
            self.hand_over(&command, name);
            self.pair_topic(route, reverse_route, name);
            self.record_first_rolling(route, reverse_route, name, self.two_way_starts(route, name));
        }
        let all_copies = Vec::from_iter(self.routes[route].sources.keys().cloned());
        for topic in all_copies.iter().chain(&command.left_out) {
            self.leave_out(reverse_route, topic);
        }

        let started = if self.supports(Feature::RollingBaselines) { stamp.revision } else { Revision(0) };
        let rolling = self.routes.rolling_mut(route).get_or_insert_with(|| Rolling {
            reverse_route: reverse_route.clone(),
            topics: BTreeSet::new(),
            is_whole: false,
            started_ms: stamp.time_ms,
            started_by: stamp.actor.clone(),
            started,
            own_topics: command.own_topics.clone(),
        });
        for topic in command.own_topics.keys() {
            // All records of a topic that only a later start finds are from this rolling switch.
            rolling.own_topics.entry(topic.clone()).or_default();
        }
        rolling.topics.extend(topics.iter().cloned());
        rolling.is_whole |= is_whole;
        let count = counted(rolling.topics.len(), "topic");
        let text =
            format!("rolling switch of route {route}: it and route {reverse_route} copy {count} in both directions");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(route));
        self.finish_rolling_starts(stamp, &command);
        Ok(Effect::Done)
    }

    pub(super) fn join_rolling(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        name: &TopicName,
    ) -> Result<Effect, Rejection> {
        let copy = self.topic(route, name)?.target.clone();
        if self.rolling_role(route, name).is_some() {
            return Ok(Effect::Exists);
        }
        if !self.can_join_rolling(route, name) {
            return Err(Rejection::RouteChanged(route.clone()));
        }
        let partner = self.rolling_partner(route).expect("the topic can join").clone();
        if self.supports(Feature::JoiningHomes) && self.routes[&partner].rolling.is_some() {
            let homes = self.homes_after_join(&partner, &copy)?;
            self.routes.set_groups_at_target(&partner, homes);
        }
        self.routes.include(&partner, &copy);
        self.ensure_topic(&partner, &copy, name.clone());
        self.topics.add_by_name(&partner, &copy, Some(StartPosition::Earliest));
        if self.topics[&(partner.clone(), copy.clone())].facts.is_none() {
            // If it has waited because of a loop, the next inspection starts at once.
            self.topics.forget_facts(&partner, &copy);
        }
        self.record_first_rolling(route, &partner, name, Vec::new());
        for (route, topic) in [(route, name), (&partner, &copy)] {
            self.topics.set_may_join_rolling(route, topic, false);
            if let Some(rolling) = self.routes.rolling_mut(route) {
                rolling.topics.insert(topic.clone());
            }
        }
        let text = format!("topic {name} joins the rolling switch: route {partner} copies it in the other direction");
        self.events.record(stamp, NewEvent::new(EventKind::Topic, text).on_topic(route, name));
        Ok(Effect::Done)
    }

    /// Notes in the route `reverse_route`, which continues, where `route` stops reading a rolling topic.
    pub(super) fn record_copied_back(&mut self, route: &RouteName, reverse_route: &RouteName, name: &TopicName) {
        let copy = self.topics[&(route.clone(), name.clone())].target.clone();
        let offsets = self
            .partitions_of(route, name)
            .filter_map(|(id, row)| Some((id.partition, row.checkpoint.as_ref()?.next_offset.0)))
            .collect();
        self.topics.set_copied_back_until(reverse_route, &copy, offsets);
    }

    /// Makes a source topic of either route one-way. The rolling switch ends with its last topic.
    pub(super) fn end_rolling_topic(&mut self, stamp: &Stamp, route: &RouteName, name: &TopicName) {
        let original = match self.rolling_role(route, name) {
            Some(RollingRole::Forward) => name.clone(),
            Some(RollingRole::Reverse) => self.topics[&(route.clone(), name.clone())].target.clone(),
            None => return,
        };
        let forward = self.rolling_of(route).expect("it has a rolling topic").0.clone();
        let rolling = self.routes.rolling_mut(&forward).as_mut().expect("it is the forward route");
        rolling.topics.remove(&original);
        if rolling.topics.is_empty() {
            self.end_rolling(stamp, &forward);
        }
    }

    /// Ends the rolling switch of which this is either route, if there is one.
    pub(super) fn end_rolling(&mut self, stamp: &Stamp, route: &RouteName) {
        let Some((forward, rolling)) = self.rolling_of(route) else { return };
        let forward = forward.clone();
        for route in [rolling.reverse_route.clone(), forward.clone()] {
            for name in Vec::from_iter(self.topics_of(&route).map(|(name, _)| name.clone())) {
                self.topics.set_may_join_rolling(&route, &name, false);
            }
        }
        *self.routes.rolling_mut(&forward) = None;
        let text = format!("rolling switch of route {forward} ended");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(&forward));
    }

    /// Call it before a route gives up a topic. Without the forward route, the homes of the topic's groups would change,
    /// so the reverse route never keeps it.
    pub(super) fn remove_rolling_topic(&mut self, stamp: &Stamp, route: &RouteName, name: &TopicName) {
        let Some(role) = self.rolling_role(route, name) else { return };
        let reverse_route = self.rolling_of(route).expect("it has a rolling topic").1.reverse_route.clone();
        self.end_rolling_topic(stamp, route, name);
        match role {
            RollingRole::Reverse => self.routes.exclude(route, name),
            RollingRole::Forward => {
                let copy = self.topics[&(route.clone(), name.clone())].target.clone();
                self.remove_topic(stamp, &reverse_route, &copy).expect("S12: both routes have a rolling topic");
            }
        }
    }

    /// Call it when a topic gets its first facts. It is one-way until it joins, so the patterns of a reverse route must
    /// not select its copy. `stored_epoch` is the greatest one of its committed offsets.
    pub(super) fn record_one_way_topic(&mut self, route: &RouteName, name: &TopicName, stored_epoch: Epoch) {
        let ours = &self.routes[route];
        let topic = &self.topics[&(route.clone(), name.clone())];
        if !ours.settings.tags_copies || ours.switched || topic.switched || self.rolling_role(route, name).is_some() {
            return;
        }
        let copy = topic.target.clone();
        let is_whole = self.rolling_of(route).is_some_and(|(_, rolling)| rolling.is_whole);
        let is_wanted =
            self.rolling_partner(route).is_some_and(|other| !self.routes[other].removed_topics.contains(&copy));
        // The leader lets such a topic join only if it is empty, or an operator adds it.
        let is_own = self.is_own_topic(route, &copy);
        // A topic that was copied before can have copies without a tag.
        let may_join = is_whole && (is_wanted || is_own) && has_ids(topic) && stored_epoch == Epoch::default();
        self.topics.set_may_join_rolling(route, name, may_join);

        let Some(reverse_route) = self.running_reverse_route(route).cloned() else { return };
        let theirs = self.topics.get(&(reverse_route.clone(), copy.clone()));
        if theirs.is_some_and(|theirs| theirs.facts.is_none() && !theirs.by_name && !theirs.switched) {
            self.topics.leave(&reverse_route, &copy);
            self.drop_unwanted(&reverse_route, &copy);
        }
        self.leave_out(&reverse_route, &copy);
    }

    /// The reverse route of a rolling switch, also after that has ended topic by topic.
    fn running_reverse_route(&self, route: &RouteName) -> Option<&RouteName> {
        if let Some((forward, rolling)) = self.rolling_of(route) {
            return (forward == route).then_some(&rolling.reverse_route);
        }
        let reverse = self.routes.iter().find(|(_, other)| {
            let is_reverse =
                other.settings.reverse_of.as_ref() == Some(route) && self.direction(other) == Direction::Reverse;
            is_reverse && other.settings.tags_copies && other.rolling.is_none() && !other.switched && !other.leaving
        });
        reverse.map(|(name, _)| name)
    }

    fn check_rolling_start(&self, command: &SwitchCommand) -> Result<(), Rejection> {
        let SwitchCommand { route, reverse_route, topics, .. } = command;
        self.check_switch(command)?;
        self.check_forward_route(route)?;
        let ours = &self.routes[route];
        // A failover may have taken over since the command was prepared.
        let is_covered = |plan: &SwitchPlan| command.is_whole || topics.iter().any(|topic| plan.covers(topic));
        if ours.switches.iter().any(|switch| !switch.plan.starts_rolling() && is_covered(&switch.plan)) {
            return Err(Rejection::SwitchInProgress(route.clone()));
        }
        let is_ready = |name: &TopicName| has_ids(&self.topics[&(route.clone(), name.clone())]);
        if topics.is_empty() && ours.rolling.is_none() || !topics.iter().all(is_ready) {
            return Err(Rejection::RouteChanged(route.clone()));
        }
        match self.routes.get(reverse_route) {
            // Before its topics are discovered, the table does not know which of its topics must stay switched.
            Some(known) if known.switched && !ours.has_discovered_topics => Err(Rejection::RouteChanged(route.clone())),
            Some(known) if !known.switches.is_empty() => Err(Rejection::SwitchInProgress(reverse_route.clone())),
            // It would also start its other topics.
            Some(known) if known.paused && !known.switched => Err(Rejection::RouteChanged(reverse_route.clone())),
            Some(_) | None => Ok(()),
        }
    }

    fn tag_copies(&mut self, stamp: &Stamp, route: &RouteName) {
        let settings = &self.routes[route].settings;
        if !settings.tags_copies {
            let settings = RouteSettings { tags_copies: true, ..settings.clone() };
            self.routes.update(route, settings, stamp.revision);
        }
    }

    /// In a rolling failback, the route outlasts the handover that names the late copies in its source.
    fn keep_late_copies(&mut self, route: &RouteName, name: &TopicName) {
        let topic = &self.topics[&(route.clone(), name.clone())];
        let origin = topic.facts.expect("the start has checked it").target_topic_id;
        let mut producers = Vec::new();
        for (id, _) in self.partitions_of(route, name) {
            let late = self.late_copies(id, topic).into_iter().flat_map(|late| &late.producers);
            producers.extend(late.map(|producer| (id.partition, *producer)));
        }
        producers.retain(|(_, producer)| !OriginTag::of(origin).is_on(*producer));
        self.topics.add_untagged_copies(route, name, origin, producers);
    }

    /// Where both routes continue in each partition, by the cutovers of the switch.
    fn two_way_starts(&self, route: &RouteName, name: &TopicName) -> Vec<TwoWayStart> {
        let mut starts = Vec::new();
        for (id, row) in self.partitions_of(route, name) {
            let checkpoint = row.checkpoint.as_deref();
            let start_offset = self.routes[route].switches.iter().find_map(|switch| switch.start_offset(id));
            starts.resize(id.partition.0 as usize, TwoWayStart::default());
            starts.push(TwoWayStart {
                source_offset: checkpoint.map_or(0, |checkpoint| checkpoint.next_offset.0),
                target_offset: start_offset.map_or(0, |offset| offset.0),
                producer: checkpoint.and_then(|checkpoint| checkpoint.offset_syncs).map(|syncs| syncs.producer),
            });
        }
        starts
    }

    /// A topic that has rolled before keeps its earlier starts.
    fn record_first_rolling(
        &mut self,
        route: &RouteName,
        reverse_route: &RouteName,
        name: &TopicName,
        starts: Vec<TwoWayStart>,
    ) {
        let topic = &self.topics[&(route.clone(), name.clone())];
        let Some(facts) = topic.facts else { return };
        let new =
            FirstRolling { source_topic_id: facts.source_topic_id, target_topic_id: facts.target_topic_id, starts };
        let first = self.first_rolling(route, topic).cloned().unwrap_or(new);
        let copy = topic.target.clone();
        self.topics.set_first_rolling(route, name, first.clone());
        self.topics.set_first_rolling(reverse_route, &copy, first);
    }

    /// Gives the reverse route the topic, and the producer ids with which the route continues.
    fn pair_topic(&mut self, route: &RouteName, reverse_route: &RouteName, name: &TopicName) {
        let topic = &self.topics[&(route.clone(), name.clone())];
        let copy = topic.target.clone();
        let origin = topic.facts.expect("the start has checked it").source_topic_id;
        let producers = self
            .partitions_of(route, name)
            .filter_map(|(id, row)| Some((id.partition, row.checkpoint.as_ref()?.offset_syncs?.producer)))
            .filter(|(_, producer)| !OriginTag::of(origin).is_on(*producer))
            .collect();
        self.ensure_topic(reverse_route, &copy, name.clone());
        self.topics.add_untagged_copies(reverse_route, &copy, origin, producers);
        self.topics.set_may_join_rolling(route, name, false);
        self.topics.set_may_join_rolling(reverse_route, &copy, false);
    }
}

fn has_ids(topic: &Topic) -> bool {
    topic.facts.is_some_and(|facts| facts.source_topic_id != TopicId::NONE && facts.target_topic_id != TopicId::NONE)
}
