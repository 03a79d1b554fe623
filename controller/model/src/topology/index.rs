//! Finds the routes that may have a topic, so that a query about one route does not read all others.
//!
//! It knows only names. The caller compares the flows, so a route too many changes no result.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::ids::{RouteName, TopicName};

use crate::name_matcher::prefix;
use crate::table::State;

/// A route with more topics is a candidate for each name. The index is built again after each command, which must not
/// take longer for a route with 100,000 topics.
pub(super) const TOPICS_MAX: usize = 32;

struct Names {
    /// The source and target topics in the table, sorted.
    topics: Vec<(TopicName, RouteName)>,
    large_routes: Vec<RouteName>,
}

/// The `prefix` of each include pattern, sorted.
struct Prefixes(Vec<(String, RouteName)>);

/// The routes that may have a source or target topic with one of these names in the table.
pub(super) fn routes_with<'a>(state: &State, topics: impl IntoIterator<Item = &'a TopicName>) -> BTreeSet<RouteName> {
    let names = Names::of(state);
    let mut routes = BTreeSet::from_iter(names.large_routes.iter().cloned());
    for topic in topics {
        routes.extend(with_key(&names.topics, topic.as_str(), TopicName::as_str));
    }
    routes
}

/// The routes that may have a topic in common with this one, including itself.
pub(super) fn routes_near(state: &State, route: &RouteName) -> BTreeSet<RouteName> {
    let names = Vec::from_iter(names_of(state, route).take(TOPICS_MAX + 1));
    if names.len() > TOPICS_MAX { state.routes().keys().cloned().collect() } else { routes_with(state, names) }
}

/// The routes whose patterns may match a source topic.
pub(super) fn routes_matching(state: &State, topic: &TopicName) -> BTreeSet<RouteName> {
    let prefixes = state.derived((), || {
        let mut prefixes = Vec::new();
        for (name, route) in state.routes() {
            prefixes
                .extend(route.settings.filter.include.iter().map(|pattern| (prefix(pattern).to_owned(), name.clone())));
        }
        prefixes.sort();
        Prefixes(prefixes)
    });
    let name = topic.as_str();
    let starts = (0..=name.len()).filter_map(|length| name.get(..length));
    starts.flat_map(|start| with_key(&prefixes.0, start, String::as_str)).collect()
}

impl Names {
    fn of(state: &State) -> Arc<Self> {
        state.derived((), || {
            let mut index = Self { topics: Vec::new(), large_routes: Vec::new() };
            for route in state.routes().keys() {
                let start = index.topics.len();
                index
                    .topics
                    .extend(names_of(state, route).take(TOPICS_MAX + 1).map(|name| (name.clone(), route.clone())));
                if index.topics.len() - start > TOPICS_MAX {
                    index.topics.truncate(start);
                    index.large_routes.push(route.clone());
                }
            }
            index.topics.sort_by(|one, other| one.0.cmp(&other.0));
            index
        })
    }
}

/// The source topics of a route, and the target topics with other names.
fn names_of<'a>(state: &'a State, route: &'a RouteName) -> impl Iterator<Item = &'a TopicName> {
    let topics = state.topics_of(route);
    topics.flat_map(|(name, row)| [Some(name), (row.target != *name).then_some(&row.target)]).flatten()
}

fn with_key<K>(sorted: &[(K, RouteName)], key: &str, text: fn(&K) -> &str) -> impl Iterator<Item = RouteName> {
    let start = sorted.partition_point(|(other, _)| text(other) < key);
    sorted[start..].iter().take_while(move |(other, _)| text(other) == key).map(|(_, route)| route.clone())
}
