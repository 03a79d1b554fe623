//! Changes the homes of consumer groups.
//!
//! One route syncs the groups of a topic: the one that copies it, or the forward route of a rolling switch. The table
//! does not know which topics a group reads, so the commands name the groups and the routes.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{ClusterName, RouteName, TopicName};
use common::plural::listed;

use crate::table::queries::rolling::RollingRole;
use crate::table::rows::{GROUPS_AT_TARGET_MAX, HomeCause, Route, State};
use crate::table::types::command::SwitchCommand;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Rejection};

type Homes = BTreeMap<String, HomeCause>;

impl State {
    pub(super) fn move_groups(
        &mut self,
        stamp: &Stamp,
        routes: &BTreeSet<RouteName>,
        groups: &BTreeSet<String>,
        to: &ClusterName,
    ) -> Result<Effect, Rejection> {
        self.check_supports(Feature::GroupHomes)?;
        let mut changed = Vec::new();
        for name in routes {
            let route = self.routes.get(name).ok_or_else(|| Rejection::UnknownRoute(name.clone()))?;
            // After a switch, another route syncs the groups.
            if route.switched || !route.uses(to) {
                return Err(Rejection::RouteChanged(name.clone()));
            }
            let mut homes = route.groups_at_target.clone();
            if *to == route.settings.target {
                homes.extend(groups.iter().map(|group| (group.clone(), HomeCause::Moved)));
            } else {
                homes.retain(|group, _| !groups.contains(group));
            }
            if homes != route.groups_at_target {
                changed.push((name, bounded(name, homes)?));
            }
        }
        if changed.is_empty() {
            return Ok(Effect::Exists);
        }
        for (name, homes) in changed {
            self.routes.set_groups_at_target(name, homes);
            let text = format!("{} moved to cluster {to}", named(groups));
            self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(name));
        }
        Ok(Effect::Done)
    }

    /// The groups whose home will be the target of the reverse route. Call it before the routes change.
    pub(super) fn homes_after(&self, command: &SwitchCommand) -> Result<Homes, Rejection> {
        if !command.staying_groups.is_empty() {
            self.check_supports(Feature::GroupHomes)?;
        }
        let mut switches = self.routes[&command.route].switches.iter();
        let is_cluster_lost = command.is_whole && switches.any(|switch| switch.plan.is_failover());
        let mut homes = Homes::new();
        if !is_cluster_lost && self.syncs_other_topics(command) {
            homes.clone_from(&self.routes[&command.reverse_route].groups_at_target);
            homes.retain(|group, _| !command.returning_groups.contains(group));
        }
        homes.extend(command.staying_groups.iter().map(|group| (group.clone(), HomeCause::Stayed)));
        bounded(&command.reverse_route, homes)
    }

    /// The homes of the forward route once this topic of its reverse route has joined their rolling switch. The groups that
    /// only the reverse route has synced are at home where the topic began.
    pub(super) fn homes_after_join(&self, forward: &RouteName, copy: &TopicName) -> Result<Homes, Rejection> {
        let Route { groups_at_target, synced, rolling, .. } = &self.routes[forward];
        let mut homes = groups_at_target.clone();
        for (group, translations) in rolling.iter().flat_map(|it| &self.routes[&it.reverse_route].synced.translations) {
            if translations.offsets.contains_key(copy) && !translations.is_in_use && !synced.has_group(group) {
                homes.entry(group.clone()).or_insert(HomeCause::Moved);
            }
        }
        bounded(forward, homes)
    }

    /// Stores the result of `homes_after`.
    pub(super) fn set_homes(&mut self, stamp: &Stamp, command: &SwitchCommand, homes: Homes) {
        let SwitchCommand { route, reverse_route, settings, staying_groups, .. } = command;
        self.routes.set_groups_at_target(reverse_route, homes);
        if !staying_groups.is_empty() {
            let text = format!(
                "{} stayed at cluster {} at the switch of route {route}",
                named(staying_groups),
                settings.target
            );
            self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(reverse_route));
        }
    }

    /// Whether the reverse route syncs the groups of topics that the switch does not cover.
    fn syncs_other_topics(&self, SwitchCommand { reverse_route, topics, .. }: &SwitchCommand) -> bool {
        self.routes.get(reverse_route).is_some_and(|row| !row.switched)
            && self.switchable_topics(reverse_route).any(|(name, topic)| {
                !topics.contains(&topic.target) && self.rolling_role(reverse_route, name) != Some(RollingRole::Reverse)
            })
    }
}

fn bounded(route: &RouteName, homes: Homes) -> Result<Homes, Rejection> {
    if homes.len() > GROUPS_AT_TARGET_MAX {
        return Err(Rejection::TooManyMovedGroups { route: route.clone(), groups_max: GROUPS_AT_TARGET_MAX });
    }
    Ok(homes)
}

fn named(groups: &BTreeSet<String>) -> String {
    format!("{} {}", if groups.len() == 1 { "group" } else { "groups" }, listed(groups))
}
