//! The command that hands topics over to the route in the opposite direction. One log entry changes both routes, so an interruption
//! loses no setting.
//!
//! ```text
//!   route   orders ──────────> west.orders     switched: paused for good
//!   back    orders <────────── west.orders     added, or running again
//! ```
//!
//! For a topic of a rolling switch (`rolling.rs`), the reverse route runs already, and keeps its offsets and facts.

use common::config::RouteSettings;
use common::ids::{Revision, RouteName, TopicName};

use crate::table::queries::direction::Direction;
use crate::table::rows::State;
use crate::table::types::command::SwitchCommand;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    pub(super) fn switch(&mut self, stamp: &Stamp, command: &SwitchCommand) -> Result<Effect, Rejection> {
        let SwitchCommand { route, reverse_route, settings, topics, is_whole, .. } = command;
        self.check_switch(command)?;
        let is_missed = |name: &TopicName| self.rolling_role(route, name).is_some() && !topics.contains(name);
        if *is_whole && self.topics_of(route).any(|(name, _)| is_missed(name)) {
            return Err(Rejection::RouteChanged(route.clone()));
        }
        if *is_whole && self.routes[route].switches.iter().any(|switch| switch.partial_pause().is_some()) {
            return Err(Rejection::SwitchInProgress(route.clone()));
        }
        let homes = self.homes_after(command)?;
        self.begin_handover(stamp, route, reverse_route, (!is_whole).then_some(topics));
        let reason = format!("switched to cluster {}", settings.source);
        self.start_reverse_route(stamp, command);
        for name in topics {
            if self.rolling_role(route, name).is_some() {
                self.record_copied_back(route, reverse_route, name);
                self.end_rolling_topic(stamp, route, name);
            } else {
                self.hand_over(command, name);
            }
            if !is_whole {
                self.topics.set_switched(route, name, true);
                self.events.record(stamp, NewEvent::paused(&format!("topic {name}"), &reason).on_topic(route, name));
            }
        }
        if *is_whole {
            self.routes.set_switched(route);
            self.stop_left_over(stamp, (route, reverse_route));
        }
        self.record_failover_loss(stamp, route, topics);
        self.drop_finished_switches(route);
        let text = format!("route {route} {reason}; route {reverse_route} copies new records back");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(route));
        for topic in &command.left_out {
            self.leave_out(reverse_route, topic);
        }
        for topic in command.paused.intersection(topics) {
            self.pause_on_reverse_route(stamp, route, reverse_route, topic);
        }
        self.set_homes(stamp, command, homes);
        Ok(Effect::Done)
    }

    /// Pauses a topic that `route` has just handed over, before the patterns of `reverse_route` can find it.
    fn pause_on_reverse_route(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        reverse_route: &RouteName,
        name: &TopicName,
    ) {
        let copy = self.topics[&(route.clone(), name.clone())].target.clone();
        self.ensure_topic(reverse_route, &copy, name.clone());
        self.topics.set_paused(reverse_route, &copy, None, true);
        let cluster = &self.routes[reverse_route].settings.target;
        let reason = format!("it also has records of other routes, which would reach cluster {cluster}");
        self.events.record(stamp, NewEvent::paused(&format!("topic {copy}"), &reason).on_topic(reverse_route, &copy));
    }

    pub(super) fn check_switch(&self, command: &SwitchCommand) -> Result<(), Rejection> {
        let SwitchCommand { route, reverse_route, settings, topics, is_whole, .. } = command;
        self.check_rolling_pair(route, reverse_route)?;
        let ours = self.routes.get(route).ok_or_else(|| Rejection::UnknownRoute(route.clone()))?;
        let known = self.routes.get(reverse_route);
        let is_opposite =
            |other: &RouteSettings| other.source == ours.settings.target && other.target == ours.settings.source;
        if let Some(retired) = self.retired.get(reverse_route) {
            return Err(retired.pending(reverse_route));
        }
        if !is_opposite(settings) || known.is_some_and(|known| !is_opposite(&known.settings)) {
            return Err(Rejection::RouteDiffers(reverse_route.clone()));
        }
        if known.is_some_and(|known| known.leaving) {
            return Err(Rejection::RouteLeaving(reverse_route.clone()));
        }
        // Its other topics would start too.
        if !is_whole && known.is_some_and(|known| known.paused && !known.switched) {
            return Err(Rejection::RouteChanged(reverse_route.clone()));
        }
        for name in topics {
            let topic = self.topic(route, name)?;
            if ours.switched || topic.switched || topic.leaving || !ours.paused && !topic.paused {
                return Err(Rejection::RouteChanged(route.clone()));
            }
            let theirs = self.topics.get(&(reverse_route.clone(), topic.target.clone()));
            if theirs.is_some_and(|theirs| theirs.target != *name || theirs.leaving) {
                return Err(Rejection::TopicDiffers { route: reverse_route.clone(), topic: topic.target.clone() });
            }
            if let Some(other) = known.and_then(|known| known.sources.get(name)).filter(|other| **other != topic.target)
            {
                return Err(Rejection::TargetTaken { target: name.clone(), other: other.clone() });
            }
        }
        Ok(())
    }

    /// Adds the reverse route, or lets it run again without its switched topics.
    pub(super) fn start_reverse_route(&mut self, stamp: &Stamp, command: &SwitchCommand) {
        let SwitchCommand { route, reverse_route, .. } = command;
        let was_switched = self.routes.get(reverse_route).is_some_and(|known| known.switched);
        let mut settings = command.settings.clone();
        settings.tags_copies |= self.routes.get(reverse_route).is_some_and(|known| known.settings.tags_copies);
        if self.routes[route].rolling.is_some() {
            settings.reverse_of = Some(route.clone());
        }
        let ours = &self.routes[route].settings.options;
        if ours.fence {
            settings.options = settings.options.with_fence_of(ours);
        }
        // A switched route can have been resumed. Entries of earlier releases leave it switched.
        let must_run_again = was_switched && settings.tags_copies;
        match self.routes.get(reverse_route) {
            None => self.routes.add(reverse_route.clone(), settings, stamp.revision),
            Some(known) if known.settings == settings && !known.paused && !must_run_again => {}
            Some(_) => {
                self.leave_imports_for(reverse_route, &settings);
                self.routes.update(reverse_route, settings, stamp.revision);
                self.routes.run_again(reverse_route);
            }
        }
        if self.supports(Feature::LastSwitches) {
            self.routes.record_switch(route, stamp.revision);
            self.routes.record_switch(reverse_route, stamp.revision);
        }
        if command.is_adopted {
            // The younger one of two routes is the reverse route.
            self.routes.accept_offsets_since(reverse_route, Revision(self.routes[route].offsets_since.0 + 1));
        }
        // The old source has copies in the other topics, which must not come back. A route that has not looked has made none.
        if was_switched && self.routes[route].has_discovered_topics {
            let all = Vec::from_iter(self.topics_of(reverse_route).map(|(name, _)| name.clone()));
            all.iter().for_each(|name| self.topics.set_switched(reverse_route, name, true));
            let copies = Vec::from_iter(self.topics_of(route).map(|(_, topic)| topic.target.clone()));
            copies
                .iter()
                .filter(|copy| all.binary_search(copy).is_err())
                .for_each(|copy| self.routes.exclude(reverse_route, copy));
        }
    }

    /// Stops the topics of the reverse route that the route has not handed over.
    ///
    /// What the original route no longer has is removed, because the switch back would add it there again. The others are
    /// paused, and an operator must decide about them.
    fn stop_left_over(&mut self, stamp: &Stamp, (route, reverse_route): (&RouteName, &RouteName)) {
        let follows_removals =
            self.supports(Feature::FollowedRemovals) && self.direction(&self.routes[route]) == Direction::Forward;
        let left = self.topics_of(reverse_route).filter(|(_, topic)| topic.switched).map(|(name, _)| name.clone());
        for name in Vec::from_iter(left) {
            self.topics.set_switched(reverse_route, &name, false);
            let original = self.topic(route, &self.topics[&(reverse_route.clone(), name.clone())].target);
            let is_removed = original.ok().is_none_or(|original| original.leaving);
            if follows_removals && is_removed {
                self.remove_topic(stamp, reverse_route, &name).expect("a topic that was switched is not rolling");
                continue;
            }
            self.topics.set_paused(reverse_route, &name, None, true);
            let reason = format!("route {route} did not copy it at the switch; if resumed, its copies return");
            self.events
                .record(stamp, NewEvent::paused(&format!("topic {name}"), &reason).on_topic(reverse_route, &name));
        }
    }

    /// Lets the reverse route copy a topic from the offsets that the switch has committed.
    pub(super) fn hand_over(&mut self, command: &SwitchCommand, name: &TopicName) {
        let SwitchCommand { route, reverse_route, .. } = command;
        let is_named = command.named.contains(name);
        let ours = &self.topics[&(route.clone(), name.clone())];
        let copy = ours.target.clone();
        let ids = ours.facts.map(|facts| facts.ids());
        // The fence follows the rows of the reverse route, which cannot find its topics while a cluster is lost.
        let is_fenced = self.routes[reverse_route].settings.options.fence && ids.is_some();
        self.routes.include(reverse_route, &copy);
        let Some(theirs) = self.topics.get(&(reverse_route.clone(), copy.clone())) else {
            if is_named || is_fenced || !command.is_whole && self.supports(Feature::ImmediateReverseTopics) {
                self.ensure_topic(reverse_route, &copy, name.clone());
            }
            if is_named {
                self.topics.add_by_name(reverse_route, &copy, None);
            }
            return;
        };
        // One of the topics may have been created again since. The next inspection decides as for a new reverse route.
        let is_same = theirs.facts.map(|facts| (facts.target_topic_id, facts.source_topic_id)) == ids;
        self.topics.set_switched(reverse_route, &copy, false);
        self.clear_checkpoints(reverse_route, &copy);
        self.topics.clear_offsets_since_switch(reverse_route, &copy);
        if !is_same {
            self.topics.clear_first_copies(reverse_route, &copy);
            self.topics.set_schema_ids(reverse_route, &copy, Vec::new());
        }
        if command.is_whole || !is_same {
            self.topics.forget_facts(reverse_route, &copy);
            // Without its facts, a renamed topic would be taken for a copy.
            if is_named {
                self.topics.add_by_name(reverse_route, &copy, None);
            }
            self.drop_unwanted(reverse_route, &copy);
        }
    }
}
