//! Finds the changelogs that an operator has left out of a route which keeps the groups of their applications.

use std::collections::BTreeMap;

use common::command;
use common::ids::{RouteName, TopicName};
use common::streams::owner;
use model::condition::{Code, Condition};
use model::table::State;
use model::topology::Topology;

use super::view::RouteView;
use crate::LeaderHandle;
use crate::clusters::Cluster;

/// The changelogs of the source that a route excludes or has removed, each with its group. Sends no request unless
/// there are some.
pub(super) fn find(view: &RouteView, source: &Cluster) -> BTreeMap<TopicName, String> {
    let (Ok(matcher), Ok(listing)) = (&view.matcher, source.streams_topics()) else { return BTreeMap::new() };
    // The partner of a route has the topics that it leaves out.
    if view.streams_rivals.is_none() || view.has_partner {
        return BTreeMap::new();
    }
    let excluded = listing.iter().filter(|topic| {
        topic.as_str().ends_with("-changelog")
            && !view.topics.contains_key(*topic)
            && (matcher.excludes(topic.as_str()) || view.removed_topics.contains(*topic))
    });
    let with_owner = |topic: &TopicName| {
        let groups = source.groups().ok()?;
        Some((topic.clone(), owner(topic.as_str(), |id| groups.iter().any(|group| group == id))?.to_owned()))
    };
    excluded.filter_map(with_owner).collect()
}

/// For those of them whose groups the route keeps, and that no other route brings to its target.
pub(super) fn condition(
    handle: &LeaderHandle,
    state: &State,
    route: &RouteName,
    excluded: &BTreeMap<TopicName, String>,
) -> Option<Condition> {
    if excluded.is_empty() {
        return None;
    }
    let target = &state.routes().get(route).filter(|route| route.is_active())?.settings.target;
    let sync = handle.groups_of(route)?;
    let is_kept = |id: &str| sync.group(id).is_some_and(|group| !group.positions.is_empty());
    let topology = Topology::of(state);
    let is_copied = |topic: &TopicName| {
        topology.routes_into(target).any(|(other, _)| state.topics().contains_key(&(other.clone(), topic.clone())))
    };
    let lacking = excluded.iter().filter(|(topic, id)| is_kept(id) && !is_copied(topic));
    let lacking = Vec::from_iter(lacking.map(|(topic, _)| topic));
    let add = command!("replisome topic add --route {} {}", route, lacking.first()?);
    let detail = "the route leaves out changelogs of Kafka Streams applications whose groups it keeps, so their state \
                  would be empty at the target";
    let remedy = format!("exclude those groups too, or copy each changelog, as in {add}");
    Some(Condition::failed(Code::ChangelogsExcluded, detail, remedy).on_route(route).about(lacking))
}
