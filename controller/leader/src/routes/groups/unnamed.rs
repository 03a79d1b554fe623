//! Which offsets a route may change in the groups that nobody has named. Pure.
//!
//! The target can have a group of its own with the same name, so the route changes only what it has committed itself.
//! Kafka does not tell who that was. The table therefore has the groups that the route *follows*, for the next leader.
//! A commit without other metadata also gets a note, for a later route or fleet.
//!
//! ```text
//!   new ── the standby has no offsets, or `group move` ──> followed ── the standby no longer has the group ──> new
//!    └─── it has some ──> left alone <── someone else commits there ──┘
//! ```
//!
//! A group that has only been started at the standby is left alone, but stays in the table. Its offsets at home are
//! still those of the same application, and the reverse route may advance them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::ids::{Revision, RouteName, TopicPartition};
use common::reason::Side;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};
use model::table::{Command, Route, State, SyncChange, Synced};
use model::topology::Link;

use super::commits::is_signed;
use super::homes::selects;
use super::memory::Author;
use super::read::{Group, Lists};
use super::status::Standing;

/// With the longest usual names, such a command is far below the limit of a log entry. The next sync records more.
const CHANGES_MAX: usize = 1_000;

pub(super) struct Unnamed {
    route: RouteName,
    /// The records of the route, and of those that a switch connects with it, each with its incarnation.
    records: BTreeMap<RouteName, (Revision, Arc<Synced>)>,
    /// The other routes into its target topics.
    writers: Vec<Route>,
    /// Whether applications may have left their commits at the target when they moved away from it.
    was_target_active: bool,
    pub is_reverse: bool,
}

impl Unnamed {
    /// `None` if an operator has named the groups, or wants all offsets at the target replaced.
    pub fn of(state: &State, name: &RouteName, route: &Route, links: &[Link]) -> Option<Self> {
        let settings = &route.settings;
        if !settings.has_unnamed_groups() || settings.options.rewind_groups {
            return None;
        }
        let names = state.reversing_routes(name).into_iter().chain([name.clone()]).chain(settings.reverse_of.clone());
        let connected = names.filter_map(|name| state.routes().get_key_value(&name));
        let records = connected.map(|(name, row)| (name.clone(), (row.incarnation, row.synced.clone())));
        let writers = BTreeSet::from_iter(links.iter().map(|link| &link.other.route));
        Some(Self {
            route: name.clone(),
            records: records.collect(),
            writers: writers.into_iter().filter_map(|other| state.routes().get(other).cloned()).collect(),
            was_target_active: settings.reverse_of.is_some() || route.has_outlived_original || settings.tags_copies,
            is_reverse: settings.reverse_of.is_some(),
        })
    }

    fn followed(&self) -> &BTreeSet<String> {
        &self.records[&self.route].1.groups
    }

    pub fn follows(&self, group: &str) -> bool {
        self.followed().contains(group)
    }

    /// Whether the standby has an offset that no route has committed, and that the group has not left there either.
    pub fn has_foreign_offsets(&self, Group { status, memory, standby, .. }: &Group) -> bool {
        let Some(standby) = standby else { return false };
        let name = &status.name;
        let is_recorded = self.records.values().any(|(_, synced)| synced.groups.contains(name));
        let is_of_writer = |partition: &TopicPartition| {
            status.positions.iter().any(|position| position.is_shared && position.target == *partition)
                && self.writers.iter().any(|other| {
                    other.synced.groups.contains(name) || other.settings.names_groups() && selects(other, name)
                })
        };
        let is_foreign = |(partition, offset): (&TopicPartition, &GroupOffset)| {
            match memory.synced.author(partition, offset) {
                Author::Known => false,
                Author::Other => true,
                Author::Unknown if is_signed(offset) => false,
                // No route commits a leader epoch.
                Author::Unknown if offset.leader_epoch.is_some() && !self.was_target_active => true,
                Author::Unknown => !is_recorded && !is_of_writer(partition),
            }
        };
        standby.known.iter().chain(&standby.extra).any(is_foreign)
    }

    /// Brings the table up to date after a sync.
    pub fn commands(&self, groups: &[Group], lists: &Lists<'_>) -> Vec<Command> {
        let mut own = Vec::new();
        let mut given_up = Vec::new();
        for Group { status, is_followed, .. } in groups.iter().filter(|group| group.is_synced_by_route) {
            let name = &status.name;
            let is_set_back = status.positions.iter().any(|position| position.standing == Standing::SetBack);
            if *is_followed && !self.follows(name) {
                own.push(SyncChange::FollowGroup(name.clone()));
            } else if status.is_left_alone && (status.has_conflict || is_set_back) && self.follows(name) {
                given_up.push(name);
            }
        }
        if lists.error(Side::Target).is_none() {
            let found = BTreeSet::from_iter(groups.iter().map(|group| &group.status.name));
            let is_gone = |name: &&String| !found.contains(*name) && lists.get(Side::Target, name).is_none();
            own.extend(self.followed().iter().filter(is_gone).cloned().map(SyncChange::ForgetGroup));
        }
        let mut commands = Vec::new();
        for (route, (incarnation, synced)) in &self.records {
            let recorded = given_up.iter().filter(|name| synced.groups.contains(**name));
            let mut changes = Vec::from_iter(recorded.map(|name| SyncChange::ForgetGroup((*name).clone())));
            if *route == self.route {
                changes.append(&mut own);
            }
            changes.truncate(CHANGES_MAX);
            if !changes.is_empty() {
                commands.push(Command::UpdateSynced { route: route.clone(), incarnation: *incarnation, changes });
            }
        }
        commands
    }
}

/// Whether the account or the cluster does not allow it. Nobody has asked for these groups, so that is no failure.
pub(super) fn is_refusal(error: &Error) -> bool {
    use ErrorKind::{ClusterDenied, GroupDenied, TopicDenied, Unsupported};
    matches!(error.kind, GroupDenied | TopicDenied | ClusterDenied | Unsupported)
}
