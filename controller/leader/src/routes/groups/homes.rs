//! Which groups of a route can change their home. Pure.
//!
//! `group move`, the findings and the switch all use this, so none advises what the command would refuse.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use common::command;
use common::ids::{ClusterName, RouteName, TopicName};
use common::reason::Side;
use kafka_core::client::admin::GroupType;
use model::name_matcher::NameMatcher;
use model::table::{Route, State};

use super::moves::{Part, WholeGroup};
use super::status::{GroupStatus, SyncResult};

pub type Syncs = BTreeMap<RouteName, SyncResult>;

pub struct Homes<'a> {
    pub state: &'a State,
    syncs: &'a Syncs,
    pub name: &'a RouteName,
    pub route: &'a Route,
    /// Found only when needed: the conditions of most routes do without them.
    others: OnceLock<OtherRoutes<'a>>,
}

#[derive(Default)]
struct OtherRoutes<'a> {
    /// The active routes between its two clusters, in either direction.
    between: Vec<(&'a RouteName, &'a Route)>,
    /// The routes that sync groups between one of those and a third cluster.
    neighbours: Vec<(&'a RouteName, &'a Route)>,
}

impl<'a> Homes<'a> {
    /// `None` for an unknown route.
    pub fn of(state: &'a State, syncs: &'a Syncs, name: &RouteName) -> Option<Self> {
        let (name, route) = state.routes().get_key_value(name)?;
        Some(Self { state, syncs, name, route, others: OnceLock::new() })
    }

    fn others(&self) -> &OtherRoutes<'a> {
        self.others.get_or_init(|| {
            let mut others = OtherRoutes::default();
            for (name, other) in self.state.routes().iter().filter(|(_, other)| other.is_in_service()) {
                let shares_source = self.route.uses(&other.settings.source);
                let shares_target = self.route.uses(&other.settings.target);
                if shares_source && shares_target {
                    others.between.push((name, other));
                } else if (shares_source || shares_target) && other.settings.groups.is_some() {
                    others.neighbours.push((name, other));
                }
            }
            others
        })
    }

    pub fn cluster(&self, side: Side) -> &'a ClusterName {
        self.route.settings.cluster(side)
    }

    pub fn other_cluster(&self, cluster: &ClusterName) -> &'a ClusterName {
        self.cluster(if self.cluster(Side::Source) == cluster { Side::Target } else { Side::Source })
    }

    pub fn is_rolling(&self) -> bool {
        self.state.rolling_of(self.name).is_some()
    }

    /// The active routes between the two clusters.
    pub fn routes(&self) -> impl Iterator<Item = (&'a RouteName, &'a Route)> {
        self.others().between.iter().copied()
    }

    /// A group as of the last sync of each route between the two clusters.
    pub fn whole(&self, name: &str) -> WholeGroup<'a> {
        let parts = self.routes().filter_map(|(route, row)| {
            let group = self.status(route, name)?;
            let home = row.settings.cluster(group.home);
            Some(Part {
                route,
                home,
                standby: row.settings.cluster(group.home.other()),
                rolling: row.rolling.as_ref(),
                group,
            })
        });
        WholeGroup { parts: parts.collect() }
    }

    /// The routes between the two clusters whose `--groups` match.
    pub fn selecting(&self, group: &str) -> Vec<(&'a RouteName, &'a Route)> {
        self.others().between.iter().copied().filter(|(_, route)| route.selects_group(group)).collect()
    }

    /// This route, or the one that has taken over from it.
    pub fn active_route(&self) -> &'a RouteName {
        let reverse = self.route.handovers.last().map(|handover| &handover.reverse);
        if self.route.is_switched() { reverse.unwrap_or(self.name) } else { self.name }
    }

    /// Why a group of this route cannot leave its home.
    pub fn refusal(&self, group: &GroupStatus) -> Option<String> {
        let to = self.cluster(group.home.other());
        if group.uncopied_topics.is_empty() {
            return self.refusal_in(self.route, group);
        }
        self.refusal_to(&group.name, to)
    }

    /// Why one of the routes between the two clusters cannot move a group there.
    pub fn refusal_to(&self, group: &str, to: &ClusterName) -> Option<String> {
        let mut leaving = self.others().between.iter().filter(|(_, route)| route.home_of(group) != to);
        leaving.find_map(|(name, route)| self.refusal_in(route, self.status(name, group)?))
    }

    /// Why one of the routes cannot have the group at home at its present standby.
    pub fn refusal_of(&self, part: &Part<'_>) -> Option<String> {
        self.refusal_in(&self.state.routes()[part.route], part.group)
    }

    /// For a group of this route: the topics at its home whose offsets no route between the two clusters syncs.
    pub fn unsynced_topics<'g>(&self, group: &'g GroupStatus) -> Vec<&'g TopicName> {
        group.uncopied_topics.iter().filter(|topic| !self.is_synced(group, topic)).collect()
    }

    /// For a group of this route: its other topics that are copied from its home, each with the route that does so.
    pub fn unswitched_topics<'g>(&self, group: &'g GroupStatus) -> Vec<(&'a RouteName, &'g TopicName)> {
        let mut found = Vec::new();
        for topic in group.uncopied_topics.iter().filter(|topic| self.is_synced(group, topic)) {
            for (name, _) in self.routes().filter(|(_, route)| route.settings.source == *self.cluster(group.home)) {
                let row = self.state.topics().get(&(name.clone(), topic.clone()));
                if row.is_some_and(|row| row.is_active()) {
                    found.push((name, topic));
                }
            }
        }
        found
    }

    /// A new topic of the group at this cluster that a route selects, but does not sync yet.
    pub fn awaited_topic<'g>(&self, whole: &WholeGroup<'g>, cluster: &ClusterName) -> Option<&'g TopicName> {
        let is_selected = |topic: &TopicName| {
            self.routes().filter(|(_, route)| route.settings.source == *cluster).any(|(name, route)| {
                self.state.topics().contains_key(&(name.clone(), topic.clone()))
                    || NameMatcher::new(&route.settings.filter).is_ok_and(|matcher| matcher.matches(topic))
            })
        };
        let is_new = |topic: &TopicName| {
            whole.parts.iter().any(|part| part.home == cluster && part.group.new_topics.contains(topic))
        };
        whole.left_out(cluster).into_iter().find(|topic| is_new(topic) && is_selected(topic))
    }

    /// The topics of the group at its home that a route has taken over since its last sync, such as in a switch.
    pub fn unread_topics<'g>(&self, whole: &WholeGroup<'g>, home: &ClusterName) -> BTreeSet<&'g TopicName> {
        let at_home = || whole.parts.iter().filter(|part| part.home == home).map(|part| part.group);
        let mut topics = whole.left_out(home);
        topics.retain(|topic| {
            at_home().any(|group| self.is_synced_at(home, &group.name, topic))
                && at_home().flat_map(|group| &group.beyond_copy).all(|partition| partition.topic != **topic)
        });
        topics
    }

    /// A route from a third cluster that may turn out to commit for the group.
    pub fn unread_neighbour(&self, group: &str) -> Option<&'a RouteName> {
        let is_unread = |name: &RouteName| self.syncs.get(name).is_none_or(|sync| sync.started_at.is_none());
        let mut inbound = self.others().neighbours.iter().filter(|(_, other)| self.route.uses(&other.settings.target));
        inbound.find(|(name, other)| is_unread(name) && other.selects_group(group)).map(|(name, _)| *name)
    }

    pub fn status(&self, route: &RouteName, group: &str) -> Option<&'a GroupStatus> {
        self.syncs.get(route)?.group(group)
    }

    fn refusal_in(&self, route: &Route, group: &GroupStatus) -> Option<String> {
        let name = &group.name;
        if group.group_type != GroupType::Consumer {
            return Some(format!(
                "a group of the type {} moves only with a switch of its route",
                group.group_type.name()
            ));
        }
        if group.is_shared() || !group.unkept_topics.is_empty() {
            return Some(
                "several routes write one of its topics, so its offsets cannot go back; stop its consumers, and start \
                 them at the target once it is named and synced"
                    .to_owned(),
            );
        }
        if let Some((other, route)) =
            self.others().neighbours.iter().find(|(other, route)| self.commits_here(other, route, name))
        {
            let home = route.home_of(name);
            return Some(format!(
                "route {other} syncs it from cluster {home}, and a group has one home; end that first, by moving the \
                 group away from {home} or by switching that route"
            ));
        }
        self.unselected_topic(route.home_of(name), group).map(|(other, topic)| {
            let update = command!("replisome route update {} --groups REGEX", other);
            format!("it also reads topic {topic}, whose route {other} does not select it; change that: {update}")
        })
    }

    /// Whether a neighbour commits offsets of the group at one of the two clusters.
    fn commits_here(&self, name: &RouteName, other: &Route, group: &str) -> bool {
        !self.route.uses(other.home_of(group))
            && (other.groups_at_target.contains_key(group)
                || self.status(name, group).is_some_and(|status| !status.positions.is_empty()))
    }

    /// A topic of the group that a route copies from or to its home without its offsets.
    fn unselected_topic<'g>(
        &self,
        home: &ClusterName,
        group: &'g GroupStatus,
    ) -> Option<(&'a RouteName, &'g TopicName)> {
        group.uncopied_topics.iter().find_map(|topic| {
            let routes = self.syncing(home, topic);
            let is_selected = routes.iter().any(|route| self.has_group(route, &group.name));
            if is_selected { None } else { Some((*routes.first()?, topic)) }
        })
    }

    /// For a group of this route.
    fn is_synced(&self, group: &GroupStatus, topic: &TopicName) -> bool {
        self.is_synced_at(self.cluster(group.home), &group.name, topic)
    }

    fn is_synced_at(&self, cluster: &ClusterName, group: &str, topic: &TopicName) -> bool {
        self.syncing(cluster, topic).into_iter().any(|route| self.has_group(route, group))
    }

    /// The result of a sync spares the compilation of the patterns.
    fn has_group(&self, route: &RouteName, group: &str) -> bool {
        self.status(route, group).is_some() || self.state.routes()[route].selects_group(group)
    }

    /// The routes that would sync the offsets in a topic of one of the two clusters.
    fn syncing(&self, cluster: &ClusterName, topic: &TopicName) -> Vec<&'a RouteName> {
        let syncing = self.routes().filter_map(|(name, route)| {
            let source = if route.settings.source == *cluster { topic } else { route.sources.get(topic)? };
            let row = self.state.topics().get(&(name.clone(), source.clone()))?;
            self.state.syncs_groups_in(name, source, row).then_some(name)
        });
        syncing.collect()
    }
}

#[cfg(test)]
mod tests {
    use common::config::RouteSettings;
    use common::ids::{Partition, TopicPartition};
    use model::table;
    use model::table::fixtures::{cluster, done, fleet, ready, route, topic};

    use super::*;

    /// As the first route sees them, if `seen_by` has synced the group.
    fn unread_topics(state: &State, seen_by: RouteName, group: GroupStatus) -> Vec<TopicName> {
        let syncs = Syncs::from([(seen_by, SyncResult { groups: [group].into(), ..SyncResult::default() })]);
        let homes = Homes::of(state, &syncs, &route(0)).unwrap();
        homes.unread_topics(&homes.whole("g"), homes.cluster(Side::Source)).into_iter().cloned().collect()
    }

    #[test]
    fn a_topic_is_unread_only_if_a_route_will_sync_all_its_offsets() {
        let group = GroupStatus { uncopied_topics: [topic(0), topic(1)].into(), ..GroupStatus::new("g", Side::Source) };
        assert_eq!(unread_topics(&fleet(), route(0), group.clone()), [topic(0)]);
        let beyond_copy = [TopicPartition::new(topic(0), Partition(2))].into();
        assert_eq!(unread_topics(&fleet(), route(0), GroupStatus { beyond_copy, ..group }), []);
    }

    #[test]
    fn an_unread_topic_of_the_reverse_route_has_its_name_at_the_home_of_the_group() {
        let (original, copy) = (topic(2), topic(3));
        let mut state = fleet();
        let settings = RouteSettings::new(cluster("b").name, cluster("a").name, "back".into());
        done(&mut state, table::Command::AddRoute { route: route(1), settings });
        let mut report = ready(&state, route(1), original.clone(), 2, 1, 0);
        let table::Command::ReportTopics(topics) = &mut report else { panic!("{report:?} reports no topics") };
        topics[0].target = copy.clone();
        done(&mut state, report);

        let group =
            GroupStatus { uncopied_topics: [original, copy.clone()].into(), ..GroupStatus::new("g", Side::Target) };
        assert_eq!(unread_topics(&state, route(1), group), [copy]);
    }
}
