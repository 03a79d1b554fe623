//! Finds out where a topic comes from if routes rename topics, or if a reverse route reads a cluster that several others
//! feed. Patterns alone would select the wrong topics then. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::{RouteSettings, TOPIC};
use common::ids::{ClusterName, TopicName};

use crate::name_matcher::NameMatcher;
use crate::table::{Direction, Route, State};

/// What each route copies. Empty if no route needs to know.
#[derive(Clone, Debug, Default)]
pub struct Origins(Vec<Writer>);

#[derive(Clone, Debug)]
struct Writer {
    settings: RouteSettings,
    direction: Direction,
    /// Only for routes that rename topics.
    matcher: Option<NameMatcher>,
    removed: BTreeSet<TopicName>,
    /// The source topic of each target topic.
    sources: BTreeMap<TopicName, TopicName>,
}

impl Origins {
    pub fn of(state: &State) -> Arc<Self> {
        state.derived((), || Self::new(state))
    }

    fn new(state: &State) -> Self {
        let routes = state.routes();
        // One route stands for all with its two clusters.
        let mut links = BTreeMap::new();
        for Route { settings, .. } in routes.values() {
            links.insert((&settings.source, &settings.target), settings);
        }
        let needs_origins = |route: &Route| {
            let feeds = |other: &&RouteSettings| feeds_from_third_cluster(other, &route.settings);
            route.settings.rename.is_some() || state.direction(route) == Direction::Reverse && links.values().any(feeds)
        };
        if !routes.values().any(needs_origins) {
            return Self::default();
        }
        let writer = |route: &Route| {
            let renames = route.settings.rename.is_some();
            Writer {
                direction: state.direction(route),
                matcher: renames.then(|| NameMatcher::new(&route.settings.filter).ok()).flatten(),
                removed: route.removed_topics.clone(),
                sources: route.sources.clone(),
                settings: route.settings.clone(),
            }
        };
        Self(routes.values().map(writer).collect())
    }

    /// Whether a route must leave out a topic that its patterns match.
    pub fn excludes(&self, route: &RouteSettings, topic: &TopicName) -> bool {
        self.returns(route, topic) || self.is_of_third_cluster(route, topic)
    }

    /// Whether it is a reverse route whose source is fed by a third cluster.
    pub fn may_find_foreign_topics(&self, route: &RouteSettings) -> bool {
        self.0.iter().any(|writer| writer.direction == Direction::Reverse && writer.settings == *route)
            && self.0.iter().any(|writer| feeds_from_third_cluster(&writer.settings, route))
    }

    /// Whether a reverse route finds a topic that other clusters feed, and that its own target never had.
    pub fn is_of_third_cluster(&self, route: &RouteSettings, topic: &TopicName) -> bool {
        if !self.may_find_foreign_topics(route) {
            return false;
        }
        let writes_topic =
            |writer: &&Writer| writer.settings.target == route.source && writer.source_of(topic).is_some();
        let writers = Vec::from_iter(self.0.iter().filter(writes_topic));
        let is_foreign = |writer: &&Writer| {
            writer.direction == Direction::Forward && feeds_from_third_cluster(&writer.settings, route)
        };
        !writers.is_empty() && writers.iter().all(is_foreign)
    }

    /// Whether a topic is a copy of a topic of the target cluster and was renamed on its way, or would be now, or this
    /// route has renamed it before.
    fn returns(&self, route: &RouteSettings, topic: &TopicName) -> bool {
        let is_renamed = route.rename.is_some();
        is_renamed && self.has_renamed(route, topic)
            || self.leads_to(&route.target, &route.source, topic, is_renamed, &mut BTreeSet::new())
    }

    /// Whether a reverse route has this topic with this target name from a switch: the opposite route has the same pair.
    pub fn is_handed_over(&self, route: &RouteSettings, topic: &TopicName, target: &TopicName) -> bool {
        let has_pair = |Writer { settings, sources, .. }: &Writer| {
            (&settings.source, &settings.target) == (&route.target, &route.source) && sources.get(topic) == Some(target)
        };
        route.reverse_of.is_some() && self.0.iter().any(has_pair)
    }

    /// Whether a topic of a cluster is a copy of one of the cluster `origin`.
    fn leads_to(
        &self,
        origin: &ClusterName,
        cluster: &ClusterName,
        topic: &TopicName,
        is_renamed: bool,
        seen: &mut BTreeSet<(ClusterName, TopicName)>,
    ) -> bool {
        if !seen.insert((cluster.clone(), topic.clone())) {
            return false;
        }
        self.0.iter().filter(|writer| writer.settings.target == *cluster).any(|writer| {
            writer.source_of(topic).is_some_and(|name| {
                let from = &writer.settings.source;
                let is_renamed = is_renamed || name != *topic;
                is_renamed && from == origin || self.leads_to(origin, from, &name, is_renamed, seen)
            })
        })
    }

    /// Whether the name of a topic contains the change by this route. Two names of one cluster hide that a topic returns, but not
    /// this.
    fn has_renamed(&self, route: &RouteSettings, topic: &TopicName) -> bool {
        route.source_of(topic).is_some()
            || self
                .0
                .iter()
                .filter_map(|writer| writer.settings.source_of(topic))
                .any(|name| self.has_renamed(route, &name))
    }
}

fn feeds_from_third_cluster(other: &RouteSettings, route: &RouteSettings) -> bool {
    other.target == route.source && other.source != route.target
}

/// Whether a topic has the name that the same route in the opposite direction would give it: `east.orders`, for a route from `west` to
/// `east` that renames to `west.{topic}`. That route may be added later, or belong to another tool.
pub fn is_named_after_target(route: &RouteSettings, topic: &TopicName) -> bool {
    let Some((start, end)) = route.rename.as_ref().and_then(|template| template.split_once(TOPIC)) else {
        return false;
    };
    let source = route.source.as_str();
    let target = route.target.as_str();
    let rest = topic.as_str().strip_prefix(&start.replace(source, target));
    (start.contains(source) || end.contains(source))
        && rest.is_some_and(|rest| rest.ends_with(&end.replace(source, target)))
}

impl Writer {
    /// The source topic of a target topic, also if it is about to be copied. Many topics have the same name on both clusters and are
    /// no copies, so that alone does not count.
    fn source_of(&self, topic: &TopicName) -> Option<TopicName> {
        let about_to_copy = || {
            let name = self.settings.source_of(topic)?;
            let matches = self.matcher.as_ref().is_some_and(|matcher| matcher.matches(&name));
            (matches && !self.removed.contains(&name)).then_some(name)
        };
        self.sources.get(topic).cloned().or_else(about_to_copy)
    }
}

#[cfg(test)]
mod tests {
    use common::config::NameFilter;

    use super::*;
    use crate::table::fixtures::settings;

    fn topic(name: &str) -> TopicName {
        TopicName::new(name).unwrap()
    }

    fn route(source: &str, target: &str, rename: &str) -> RouteSettings {
        let cluster = |name: &str| ClusterName::new(name).unwrap();
        let filter = NameFilter { include: vec![".*".to_owned()], exclude: vec!["secret".to_owned()] };
        let rename = Some(rename.to_owned()).filter(|rename| !rename.is_empty());
        RouteSettings { source: cluster(source), target: cluster(target), filter, rename, ..settings() }
    }

    /// `copied` are the target topics in the table with their source topics.
    fn origins(routes: &[(&RouteSettings, &[(&str, &str)])]) -> Origins {
        let writer = |(settings, copied): &(&RouteSettings, &[(&str, &str)])| Writer {
            settings: (*settings).clone(),
            direction: Direction::Forward,
            matcher: settings.rename.as_ref().and_then(|_| NameMatcher::new(&settings.filter).ok()),
            removed: BTreeSet::new(),
            sources: copied.iter().map(|(target, source)| (topic(target), topic(source))).collect(),
        };
        Origins(routes.iter().map(writer).collect())
    }

    #[test]
    fn renamed_topics_do_not_return_in_any_direction() {
        let there = route("a", "b", "a.{topic}");
        let back = route("b", "a", "b.{topic}");
        let both = origins(&[(&there, &[]), (&back, &[])]);
        assert!(both.returns(&back, &topic("a.x")) && both.returns(&there, &topic("b.x")));
        assert!(!both.returns(&back, &topic("x")) && !both.returns(&there, &topic("x")));
        assert!(!both.returns(&back, &topic("a.secret")), "it is no copy");

        let plain = route("b", "a", "");
        let one = origins(&[(&there, &[]), (&plain, &[("x", "x")])]);
        assert!(one.returns(&plain, &topic("a.y")), "it comes from there");
        assert!(one.returns(&there, &topic("x")), "it was copied without a change");
        assert!(!one.returns(&there, &topic("y")));
    }

    #[test]
    fn the_name_of_the_target_in_the_place_of_the_source_marks_a_copy() {
        for (rename, name, expected) in [
            ("west.{topic}", "east.orders", true),
            ("{topic}-from-west", "orders-from-east", true),
            ("west.{topic}", "eastern.orders", false),
            ("west.{topic}", "north.orders", false),
            ("copy.{topic}", "copy.orders", false),
            ("", "east.orders", false),
        ] {
            assert_eq!(
                is_named_after_target(&route("west", "east", rename), &topic(name)),
                expected,
                "{rename} {name}"
            );
        }
    }

    #[test]
    fn renamed_topics_do_not_run_in_a_ring() {
        let ring = [route("a", "b", "w.{topic}"), route("b", "c", ""), route("c", "a", "")];
        let all = origins(&[(&ring[0], &[]), (&ring[1], &[("w.t", "w.t")]), (&ring[2], &[])]);
        assert!(all.returns(&ring[2], &topic("w.t")), "it comes from there");
        assert!(all.returns(&ring[0], &topic("w.t")), "it was renamed before, whatever the clusters are called");
        assert!(!all.returns(&ring[1], &topic("w.t")));
        let first = route("a", "b", "1.{topic}");
        let second = route("b", "c", "2.{topic}");
        let all = origins(&[(&first, &[]), (&second, &[])]);
        assert!(all.returns(&first, &topic("2.1.x")) && !all.returns(&second, &topic("1.x")));
    }
}
