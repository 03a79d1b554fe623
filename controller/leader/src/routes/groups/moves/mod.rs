//! Decides whether a group can continue at one of two clusters, and with which offsets. Pure.
//!
//! A group moves as a whole. Each route between the two clusters syncs one `Part` of its offsets, and has found the
//! `Standing` of each partition. `WholeGroup::decide` looks at all parts together, for `group move` and for a planned switch.
//!
//! | who has advanced since the offsets were equivalent | the part's home is the other cluster | it is the destination |
//! | --- | --- | --- |
//! | nobody, or its home | `Translate` | `Stay` |
//! | its standby | `Keep` | `TakeAlong` |
//! | both clusters, also in different parts | conflict | conflict |
//!
//! `--offsets-from` decides in place of the first column. If it names the present home, the move is a `Repair`.

#[cfg(test)]
mod moves_test;
mod texts;

use std::collections::BTreeSet;
use std::time::Duration;

use common::ids::{ClusterName, RouteName, TopicName};
use common::reason::Side;
use model::table::{Risk, Rolling};

use super::status::{GroupStatus, Position, Standing};

/// The syncs of one round do not begin at the same instant.
const SYNC_SKEW: Duration = Duration::from_secs(1);

/// What an operator has requested.
#[derive(Clone, Debug)]
pub struct MoveOptions {
    pub to: ClusterName,
    pub offsets_from: Option<ClusterName>,
    pub accepted: BTreeSet<Risk>,
    pub is_dry_run: bool,
    /// Whether not to wait until the commit of a consumer without membership is overdue.
    pub assumes_stopped: bool,
    /// Whether to remove the members at the cluster that the group leaves.
    pub removes_members: bool,
}

/// A group in all routes between two clusters.
pub struct WholeGroup<'a> {
    pub parts: Vec<Part<'a>>,
}

/// The offsets of a group that one route syncs.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    pub route: &'a RouteName,
    pub home: &'a ClusterName,
    pub standby: &'a ClusterName,
    /// Set in the forward route of a rolling switch.
    pub rolling: Option<&'a Rolling>,
    pub group: &'a GroupStatus,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Decision {
    Wait(String),
    Refuse(String),
    /// The destination is its home, and lacks none of its progress.
    Unchanged,
    Ready(Arrival),
}

/// How a group continues at its destination.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Arrival {
    /// At most so many records are read again.
    pub repeated_max: u64,
    /// Whether some offsets are no translations, but were at the destination before.
    pub keeps_offsets: bool,
    /// How far those are beyond the translations.
    pub passed: u64,
    /// Whether offsets that an ordinary sync leaves alone must still be replaced.
    pub needs_overwrite: bool,
    /// In these routes, the group has run at the cluster that it is to leave. That must first become its home there.
    pub reversed_routes: BTreeSet<RouteName>,
}

/// What a move means for one part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Translate,
    Keep,
    Stay,
    TakeAlong,
    Repair,
}

impl MoveOptions {
    pub fn towards(to: ClusterName) -> Self {
        Self {
            to,
            offsets_from: None,
            accepted: BTreeSet::new(),
            is_dry_run: false,
            assumes_stopped: false,
            removes_members: false,
        }
    }

    pub fn takes_offsets_from(&self, cluster: &ClusterName) -> bool {
        self.offsets_from.as_ref() == Some(cluster)
    }
}

impl<'a> WholeGroup<'a> {
    pub fn decide(&self, options: &MoveOptions) -> Decision {
        let actions = Vec::from_iter(self.parts.iter().map(|part| (part, part.action(options))));
        let first = |find: fn(&Part<'a>, Action, &MoveOptions) -> Option<String>| {
            actions.iter().find_map(|(part, action)| find(part, *action, options))
        };
        if let Some(why) = first(Part::rejection) {
            return Decision::Refuse(why);
        }
        if let Some(why) = first(Part::awaited_stop).or_else(|| first(Part::awaited_translation)) {
            return Decision::Wait(why);
        }
        if let Some(part) = self.conflicting_part(options) {
            return Decision::Refuse(texts::conflict(part));
        }
        if let Some(why) = first(Part::blocking_members).or_else(|| first(Part::awaited_progress)) {
            return Decision::Wait(why);
        }
        if let Some(why) = self.unaccepted_risk(options) {
            return Decision::Refuse(why);
        }
        if actions.iter().all(|(_, action)| *action == Action::Stay) {
            return Decision::Unchanged;
        }
        let mut arrival = Arrival::default();
        for (part, action) in actions {
            arrival.add(part, action, options);
        }
        Decision::Ready(arrival)
    }

    /// A part with commits of others at its standby, if its home has advanced too and the operator has not chosen.
    pub fn conflicting_part(&self, options: &MoveOptions) -> Option<&Part<'a>> {
        if options.offsets_from.is_some() {
            return None;
        }
        self.parts.iter().find(|part| self.has_conflict(part, part.action(options)))
    }

    fn has_conflict(&self, part: &Part<'_>, action: Action) -> bool {
        let group = part.group;
        let has_advanced = action != Action::Stay && part.has_diverged();
        // Nothing may set the destination back, or commit beside its members.
        let is_home_in_use =
            action == Action::TakeAlong && (part.has(Standing::SetBack) || group.has_members_at(group.home));
        let has_advanced_at_home = |other: &Part<'_>| {
            if other.home != part.home {
                return other.has(Standing::Ahead);
            }
            let times = other.group.home_committed_at.zip(group.diverged_at);
            times.is_some_and(|(committed_at, diverged_at)| committed_at + SYNC_SKEW >= diverged_at)
        };
        let mut others = self.parts.iter().filter(|other| other.route != part.route);
        has_advanced && (group.has_conflict || is_home_in_use || others.any(has_advanced_at_home))
    }

    /// The topics of this cluster in which the group has offsets that no route syncs.
    pub fn left_out(&self, cluster: &ClusterName) -> BTreeSet<&'a TopicName> {
        let mut topics = BTreeSet::new();
        for Part { home, group, .. } in &self.parts {
            topics.extend(if *home == cluster { &group.uncopied_topics } else { &group.uncopied_at_standby });
        }
        for part in &self.parts {
            topics = &topics - &part.group.topics_at(part.side_of(cluster));
        }
        let at_home = self.parts.iter().filter(|part| part.home == cluster);
        topics.extend(at_home.flat_map(|part| &part.group.beyond_copy).map(|partition| &partition.topic));
        topics
    }

    /// What would refuse the group once it has stopped.
    pub fn unaccepted_risk(&self, options: &MoveOptions) -> Option<String> {
        self.parts.iter().find_map(|part| part.unaccepted_risk(part.action(options), options))
    }

    pub fn positions(&self) -> impl Iterator<Item = &'a Position> {
        self.parts.iter().flat_map(|part| &part.group.positions)
    }
}

impl Part<'_> {
    /// The side of the part's route.
    pub fn side_of(&self, cluster: &ClusterName) -> Side {
        if cluster == self.home { self.group.home } else { self.group.home.other() }
    }

    /// Whether the destination is its home, and lacks progress of the other cluster.
    pub fn is_taken_along(&self, options: &MoveOptions) -> bool {
        self.action(options) == Action::TakeAlong
    }

    /// An offset that the home lacks competes with nothing, and so does not count.
    fn has_diverged(&self) -> bool {
        self.has(Standing::Ahead) || self.has(Standing::SetBack)
    }

    fn has(&self, standing: Standing) -> bool {
        self.group.positions.iter().any(|position| position.standing == standing)
    }

    fn action(&self, options: &MoveOptions) -> Action {
        let group = self.group;
        if *self.home != options.to {
            let has_started_there = group.has_members_at(group.home.other()) && !group.has_conflict;
            let keeps = match &options.offsets_from {
                Some(cluster) => *cluster == options.to,
                None => self.has_diverged() || has_started_there,
            };
            return if keeps { Action::Keep } else { Action::Translate };
        }
        if options.takes_offsets_from(self.home) {
            return Action::Repair;
        }
        // The offsets of a running group expire only in topics that it no longer reads.
        let lacks_offsets = group.has_extra_offsets() && (group.has_other_commits || !group.has_members_at(group.home));
        let is_chosen = options.takes_offsets_from(self.standby) && group.has_other_commits;
        if self.has(Standing::Ahead) || lacks_offsets || is_chosen { Action::TakeAlong } else { Action::Stay }
    }

    fn rejection(&self, action: Action, _: &MoveOptions) -> Option<String> {
        let error = self.group.rejection.as_ref()?;
        (action != Action::Stay).then(|| error.to_string())
    }

    /// For the cluster that the group leaves.
    fn awaited_stop(&self, action: Action, options: &MoveOptions) -> Option<String> {
        let from = if *self.home == options.to { self.standby } else { self.home };
        let running = self.group.running[self.side_of(from)].as_ref()?;
        let matters = match action {
            Action::Stay | Action::Repair => !running.is_presumed(),
            _ => !(options.assumes_stopped && running.is_presumed()),
        };
        matters.then(|| texts::running(running, from))
    }

    fn awaited_translation(&self, action: Action, options: &MoveOptions) -> Option<String> {
        let group = self.group;
        let has_all_offsets = group.positions.iter().all(|position| position.committed_at_target.is_some());
        if action == Action::Keep && options.offsets_from.is_some() && has_all_offsets && !group.positions.is_empty() {
            return None;
        }
        // A source that only may be read has nothing new either.
        let is_only_denied = action == Action::Stay && group.rejection.is_some();
        if !is_only_denied && let Some(error) = group.failure() {
            return Some(format!("its sync fails: {error}"));
        }
        if action == Action::Translate && group.awaits_partitions {
            return Some(texts::missing_partitions(self));
        }
        let is_open = |position: &&Position| match action {
            Action::Stay => false,
            Action::Repair => position.next_at_target.is_none(),
            Action::TakeAlong if group.has_members_at(group.home) => false,
            _ => !position.is_copied,
        };
        let topics = BTreeSet::from_iter(group.positions.iter().filter(is_open).map(|position| &position.source.topic));
        if !topics.is_empty() {
            return Some(texts::uncopied(&topics));
        }
        let must_know = options.offsets_from.is_none() || action == Action::Stay;
        (must_know && self.has(Standing::Unknown))
            .then(|| format!("its offsets at cluster {} are being checked", self.standby))
    }

    fn awaited_progress(&self, action: Action, _: &MoveOptions) -> Option<String> {
        let group = self.group;
        let is_open = action == Action::TakeAlong && group.repeated_from_standby.is_none();
        is_open.then(|| texts::uncopied(&group.topics_at(group.home.other())))
    }

    /// Kafka accepts no commit from outside a group that has members.
    fn blocking_members(&self, action: Action, MoveOptions { to, .. }: &MoveOptions) -> Option<String> {
        let commits = matches!(action, Action::Translate | Action::TakeAlong);
        (commits && self.group.has_members_at(self.side_of(to))).then(|| texts::members_at_destination(to))
    }

    fn unaccepted_risk(&self, action: Action, options: &MoveOptions) -> Option<String> {
        if action != Action::Translate {
            return None;
        }
        let risks = [
            (Risk::UnreadRecords, texts::missing_records(self)),
            (Risk::UnreadRecords, texts::skipped_records(self)),
            (Risk::RepeatedRecords, texts::settled_records(self)),
        ];
        let mut unaccepted = risks.into_iter().filter(|(risk, _)| !options.accepted.contains(risk));
        unaccepted.find_map(|(risk, text)| Some(format!("{} add --accept {risk}", text?)))
    }
}

impl Arrival {
    fn add(&mut self, &Part { route, group, .. }: &Part<'_>, action: Action, options: &MoveOptions) {
        match action {
            Action::Stay => {}
            Action::TakeAlong => {
                self.repeated_max += group.repeated_from_standby.unwrap_or(0);
                self.reversed_routes.insert(route.clone());
            }
            Action::Keep => {
                self.keeps_offsets = true;
                group.positions.iter().for_each(|position| self.keep(position));
            }
            Action::Translate | Action::Repair => {
                let keeps_extra = options.offsets_from.is_none() && group.has_extra_offsets();
                self.keeps_offsets |= keeps_extra;
                self.needs_overwrite |= !keeps_extra && (group.has_other_commits || !group.standby_only.is_empty());
                group.positions.iter().for_each(|position| self.translate(position));
            }
        }
    }

    fn translate(&mut self, position: &Position) {
        self.repeated_max += position.repeated_max;
        self.needs_overwrite |= position.committed_at_target != position.next_at_target;
        if let Standing::Presumed { lead } = position.standing {
            self.repeated_max += lead;
            self.needs_overwrite = true;
        }
    }

    fn keep(&mut self, position: &Position) {
        let Some((kept, translated)) = position.committed_at_target.zip(position.next_at_target) else { return };
        if kept > translated {
            self.passed += kept.abs_diff(translated);
        } else {
            self.repeated_max += position.repeated_max + kept.abs_diff(translated);
        }
    }
}
