//! The states of a switch. `crate::switch` decides when it moves from one to the next.
//!
//! ```text
//!  StartSwitch             Pause            NoteCutovers, then Switch
//!  ──────────> draining ──────────> paused ──────────────────────────> done
//!                 │     <──────────   │
//!                 │        Drain      │  also: an operator resumes what it has paused
//!                 └── CancelSwitch ───┴──────────────────────────────> cancelled
//! ```
//!
//! A switch that is done or cancelled leaves the table. Its events stay. The start of a rolling switch has the same
//! states, and leaves a `Rolling` behind.

use std::collections::BTreeSet;

use common::failover::{qualifier, rolling_lag};
use common::ids::{Revision, RouteName, TopicName};
use common::lag::Lag;
use common::plural::counted_with;

use crate::table::rows::{State, Switch, SwitchPause};
use crate::table::types::command::SwitchCommand;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Rejection};
use crate::table::types::switch::{Cutover, SwitchChange, SwitchPlan};

impl State {
    pub(super) fn start_switch(
        &mut self,
        stamp: &Stamp,
        name: &RouteName,
        plan: SwitchPlan,
    ) -> Result<Effect, Rejection> {
        self.check_supports(Feature::SwitchesInProgress)?;
        let route = self.routes.get(name).ok_or_else(|| Rejection::UnknownRoute(name.clone()))?;
        if route.leaving {
            return Err(Rejection::RouteLeaving(name.clone()));
        }
        if route.switched {
            return Err(Rejection::RouteChanged(name.clone()));
        }
        if plan.starts_rolling() {
            self.check_supports(Feature::RollingSwitch)?;
            self.check_forward_route(name)?;
        }
        self.check_rolling_pair(name, &plan.reverse_route)?;
        // If both routes of a rolling switch were switched at once, none would copy. A failover comes first.
        let opposed = self.rolling_partner(name).filter(|partner| !self.routes[*partner].switches.is_empty()).cloned();
        if let Some(partner) = &opposed
            && !plan.is_failover()
        {
            return Err(Rejection::SwitchInProgress(partner.clone()));
        }
        let kind = if plan.starts_rolling() { "rolling switch" } else { "switch" };
        let text = format!("{kind} of route {name} to cluster {} started", route.settings.target);
        let switches = self.routes.switches_mut(name);
        if plan.is_failover() && plan.is_whole() {
            // A failover takes over from the switches of single topics. What they have paused stays paused.
            switches.retain(|switch| switch.plan.is_whole());
        }
        let mut partial_pause = None;
        match switches.iter_mut().find(|switch| switch.plan.overlaps(&plan.topics)) {
            Some(known) if known.plan == plan => return Ok(Effect::Exists),
            Some(known) if plan.can_replace(&known.plan) => {
                // A failover must pause the one-way topics too, so it begins again.
                if plan.is_failover() && known.partial_pause().is_some() {
                    partial_pause = known.pause.take();
                }
                known.plan = plan;
            }
            Some(_) => return Err(Rejection::SwitchInProgress(name.clone())),
            None => {
                let started_by = stamp.actor.clone();
                switches.push(Switch { id: stamp.revision, plan, started_ms: stamp.time_ms, started_by, pause: None });
                self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(name));
            }
        }
        if let Some(pause) = partial_pause {
            self.undo_pause(stamp, name, &pause);
        }
        if let Some(partner) = opposed {
            self.cancel_switches(stamp, &partner, |_| true);
        }
        Ok(Effect::Done)
    }

    pub(super) fn change_switch(
        &mut self,
        stamp: &Stamp,
        name: &RouteName,
        id: Revision,
        change: SwitchChange,
    ) -> Result<Effect, Rejection> {
        let changed = || Rejection::RouteChanged(name.clone());
        let switches = &self.routes.get(name).ok_or_else(changed)?.switches;
        let index = switches.iter().position(|switch| switch.id == id).ok_or_else(changed)?;
        let can_drain = self.can_drain(name, &switches[index]);
        let switch = &mut self.routes.switches_mut(name)[index];
        let pause = match (change, switch.pause.take()) {
            (SwitchChange::Pause, None) => {
                let topics = switch.plan.topics.clone();
                Some(self.pause_for_switch(stamp, name, &topics))
            }
            (SwitchChange::PauseTopics { topics }, None) if switch.plan.starts_rolling() && switch.plan.is_whole() => {
                Some(self.pause_for_switch(stamp, name, &topics))
            }
            (SwitchChange::NoteCutovers(cutovers), Some(mut pause)) => {
                self.record_cutovers(&mut pause, cutovers);
                Some(pause)
            }
            (SwitchChange::CopyAhead { copied }, Some(mut pause)) => {
                pause.copies_ahead = true;
                pause.copied_ahead.extend(copied);
                Some(pause)
            }
            (SwitchChange::Drain, Some(pause)) if can_drain => {
                self.undo_pause(stamp, name, &pause);
                None
            }
            (_, unchanged) => {
                switch.pause = unchanged;
                return Err(changed());
            }
        };
        self.routes.switches_mut(name)[index].pause = pause;
        Ok(Effect::Done)
    }

    /// A cutover is final, because producers may have started behind it. That does not concern a rolling switch.
    fn can_drain(&self, name: &RouteName, switch: &Switch) -> bool {
        let mut cut_over = switch.pause.iter().flat_map(|pause| pause.start_offsets.keys());
        switch.plan.starts_rolling() || cut_over.all(|id| self.rolling_role(name, &id.topic).is_some())
    }

    pub(super) fn cancel_switch(
        &mut self,
        stamp: &Stamp,
        name: &RouteName,
        topics: &BTreeSet<TopicName>,
    ) -> Result<Effect, Rejection> {
        let route = self.routes.get(name).ok_or_else(|| Rejection::UnknownRoute(name.clone()))?;
        let is_meant = |switch: &Switch| switch.plan.overlaps(topics);
        if !route.switches.iter().any(is_meant) {
            return Ok(Effect::Exists);
        }
        self.cancel_switches(stamp, name, is_meant);
        Ok(Effect::Done)
    }

    /// Cancels the paused switches whose topics an operator has resumed. Their start offsets would be before new copies.
    pub(super) fn cancel_resumed_switches(&mut self, stamp: &Stamp, name: &RouteName) {
        let route = &self.routes[name];
        if route.paused {
            return;
        }
        let runs = |topic: &TopicName| self.topic(name, topic).is_ok_and(|topic| !topic.paused);
        let paused = route.switches.iter().filter(|switch| switch.pause.is_some());
        let resumed = paused.filter(|switch| {
            let topics = switch.partial_pause().unwrap_or(&switch.plan.topics);
            topics.is_empty() || topics.iter().any(runs)
        });
        let ids: Vec<Revision> = resumed.map(|switch| switch.id).collect();
        self.cancel_switches(stamp, name, |switch| ids.contains(&switch.id));
    }

    /// Keeps the loss of a failover in the event history, in case its operator never gets the response.
    pub(super) fn record_failover_loss(&mut self, stamp: &Stamp, name: &RouteName, topics: &BTreeSet<TopicName>) {
        let is_failover = self.routes[name].fails_over(topics);
        let loss: Lag = topics.iter().map(|topic| self.checkpoint_lag(name, topic)).sum();
        if is_failover && loss.records() > 0 {
            let mut rows = topics.iter().filter_map(|topic| self.topic(name, topic).ok());
            let text = if rows.any(|row| self.first_rolling(name, row).is_some()) {
                format!("route {name} fails over: {}", rolling_lag(loss.records()))
            } else {
                let bound = qualifier(loss.records());
                let records = counted_with(loss.records(), "record", ["is", "are"]);
                format!("route {name} fails over: {bound} {records} not at the target")
            };
            self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(name));
        }
    }

    /// Removes the switches that have nothing left to switch.
    pub(super) fn drop_finished_switches(&mut self, name: &RouteName) {
        let mut switches = std::mem::take(self.routes.switches_mut(name));
        let route = &self.routes[name];
        if route.switched || route.leaving {
            return;
        }
        let is_open = |topic: &TopicName| self.topic(name, topic).is_ok_and(|topic| !topic.switched);
        switches.retain(|switch| switch.plan.is_whole() || switch.plan.topics.iter().any(is_open));
        *self.routes.switches_mut(name) = switches;
    }

    /// Removes the switches that have made their topics rolling, and resumes these.
    pub(super) fn finish_rolling_starts(&mut self, stamp: &Stamp, command: &SwitchCommand) {
        let SwitchCommand { route, topics, is_whole, .. } = command;
        let mut switches = std::mem::take(self.routes.switches_mut(route));
        let is_finished = |plan: &SwitchPlan| {
            if plan.is_whole() {
                return *is_whole;
            }
            !plan.topics.is_disjoint(topics)
                || plan.topics.iter().all(|topic| self.rolling_role(route, topic).is_some())
        };
        let mut pause = SwitchPause { route: *is_whole, topics: topics.clone(), ..SwitchPause::default() };
        for switch in switches.extract_if(.., |switch| switch.plan.starts_rolling() && is_finished(&switch.plan)) {
            pause.topics.extend(switch.pause.into_iter().flat_map(|pause| pause.topics));
        }
        *self.routes.switches_mut(route) = switches;
        self.undo_pause(stamp, route, &pause);
    }

    fn cancel_switches(&mut self, stamp: &Stamp, name: &RouteName, is_meant: impl Fn(&Switch) -> bool) {
        let cancelled: Vec<Switch> = self.routes.switches_mut(name).extract_if(.., |switch| is_meant(switch)).collect();
        for switch in cancelled {
            let rolling = if self.rolling_of(name).is_some() { "; its rolling switch continues" } else { "" };
            let text = format!("switch of route {name} cancelled{rolling}");
            self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(name));
            if let Some(pause) = &switch.pause {
                self.undo_pause(stamp, name, pause);
            }
        }
    }

    /// `topics` is empty for the whole route.
    fn pause_for_switch(&mut self, stamp: &Stamp, name: &RouteName, topics: &BTreeSet<TopicName>) -> SwitchPause {
        let reason = format!("switch to cluster {}", self.routes[name].settings.target);
        let mut pause = SwitchPause::default();
        if topics.is_empty() {
            let outcome = self.set_route_paused(stamp, name, true, &reason);
            pause.route = outcome == Ok(Effect::Done);
        }
        for topic in topics {
            let outcome = self.set_topic_paused(stamp, (name, topic), None, Some(&reason));
            if outcome == Ok(Effect::Done) {
                pause.topics.insert(topic.clone());
            }
        }
        pause
    }

    fn undo_pause(&mut self, stamp: &Stamp, name: &RouteName, pause: &SwitchPause) {
        if pause.route {
            self.set_route_paused(stamp, name, false, "").expect("the route has the switch");
        }
        for topic in &pause.topics {
            if self.topic(name, topic).is_ok_and(|topic| topic.paused && !topic.switched) {
                self.topics.end_own_pause(name, topic);
                let text = format!("topic {topic} resumed");
                self.events.record(stamp, NewEvent::new(EventKind::Pause, text).on_topic(name, topic));
            }
        }
    }

    fn record_cutovers(&mut self, pause: &mut SwitchPause, cutovers: Vec<Cutover>) {
        for Cutover { partition, start_offset, checkpoint } in cutovers {
            if pause.start_offsets.contains_key(&partition) {
                continue;
            }
            if let Some(checkpoint) = checkpoint
                && self.partitions.contains_key(&partition)
            {
                self.partitions.set_checkpoint(&partition, checkpoint);
            }
            pause.start_offsets.insert(partition, start_offset);
        }
    }
}
