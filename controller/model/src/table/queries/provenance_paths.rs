//! Which path records take to each cluster, if routes add a provenance header.
//!
//! Records can reach a cluster on several paths, but must arrive once:
//!
//! ```text
//!   a ──> b      The records of a reach c directly, so the route from b to c leaves them out.
//!   │     │      Without the route from a to c, it copies them.
//!   └> c <┘
//! ```
//!
//! They take one of the shortest paths. Only routes with the same patterns are compared, because others copy other topics.
//! `topology/conflicts.rs` makes a topic wait if that is wrong for it. A paused route counts: it continues where it stopped.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use common::config::RouteSettings;
use common::ids::{ClusterName, RouteName};

use crate::table::rows::{Route, State};

/// A route's source and target.
pub type Hop<'a> = (&'a ClusterName, &'a ClusterName);

/// What each route leaves out.
pub(crate) type LeftOut = BTreeMap<RouteName, BTreeSet<ClusterName>>;

impl State {
    /// The clusters whose records reach the target of a route over other routes. `None` if it adds no provenance header.
    pub fn left_out(&self, name: &RouteName) -> Option<BTreeSet<ClusterName>> {
        let settings = &self.routes.get(name).filter(|route| route.settings.has_provenance())?.settings;
        let is_alike = |route: &&Route| {
            route.settings.has_provenance() && !route.leaving && has_same_patterns(&route.settings, settings)
        };
        let others = self.routes.values().filter(is_alike).map(|route| hop(&route.settings));
        Some(left_out(&others.chain([hop(settings)]).collect(), hop(settings)))
    }

    /// A route with a record filter, if records would have several paths after a route has got these settings.
    pub fn filter_among_several_paths<'a>(
        &'a self,
        name: &'a RouteName,
        settings: &'a RouteSettings,
    ) -> Option<&'a RouteName> {
        let others = self.routes.iter().filter(|(other, route)| *other != name && !route.leaving);
        let all = others.map(|(other, route)| (other, &route.settings)).chain([(name, settings)]);
        let alike =
            Vec::from_iter(all.filter(|(_, other)| other.has_provenance() && has_same_patterns(other, settings)));
        let (filtered, _) = alike.iter().find(|(_, other)| !other.options.record_filter().is_empty())?;
        let hops = BTreeSet::from_iter(alike.iter().map(|(_, other)| hop(other)));
        hops.iter().any(|hop| !left_out(&hops, *hop).is_empty()).then_some(*filtered)
    }

    pub(in crate::table) fn left_out_by_route(&self) -> LeftOut {
        let staying = self.routes.iter().filter(|(_, route)| !route.leaving);
        staying.filter_map(|(name, _)| Some((name.clone(), self.left_out(name)?))).collect()
    }
}

pub fn hop(settings: &RouteSettings) -> Hop<'_> {
    (&settings.source, &settings.target)
}

fn has_same_patterns(one: &RouteSettings, other: &RouteSettings) -> bool {
    let are_same = |one: &[String], other: &[String]| BTreeSet::from_iter(one) == BTreeSet::from_iter(other);
    are_same(&one.filter.include, &other.filter.include) && are_same(&one.filter.exclude, &other.filter.exclude)
}

/// The other clusters whose records reach the source of a hop, and take another hop to its target.
pub fn left_out(hops: &BTreeSet<Hop<'_>>, (source, target): Hop<'_>) -> BTreeSet<ClusterName> {
    let takes_another_hop = |origin: &&ClusterName| {
        let previous = predecessors(hops, origin);
        // Records that came through the target are never sent back.
        let mut path = std::iter::successors(Some(source), |cluster| previous.get(cluster).copied());
        previous.contains_key(source) && path.all(|cluster| cluster != target) && previous.get(target) != Some(&source)
    };
    let origins: BTreeSet<&ClusterName> = hops.iter().map(|(from, _)| *from).collect();
    origins.into_iter().filter(takes_another_hop).cloned().collect()
}

/// For each other cluster that the records of `origin` reach: the cluster from which they arrive. A breadth-first search.
fn predecessors<'a>(hops: &BTreeSet<Hop<'a>>, origin: &'a ClusterName) -> BTreeMap<&'a ClusterName, &'a ClusterName> {
    let mut open = VecDeque::from([origin]);
    let mut previous = BTreeMap::new();
    while let Some(cluster) = open.pop_front() {
        for (_, next) in hops.iter().filter(|(from, to)| *from == cluster && *to != origin) {
            previous.entry(*next).or_insert_with(|| {
                open.push_back(*next);
                cluster
            });
        }
    }
    previous
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The clusters at which a record arrives over the hops that `copies` allows. It returns to none that it came through.
    fn arrivals<'a>(
        hops: &BTreeSet<Hop<'a>>,
        origin: &'a ClusterName,
        copies: impl Fn(Hop<'a>) -> bool,
    ) -> Vec<&'a ClusterName> {
        let mut open = vec![vec![origin]];
        let mut arrivals = Vec::new();
        while let Some(path) = open.pop() {
            for hop in hops.iter().filter(|hop| path.last() == Some(&hop.0) && !path.contains(&hop.1) && copies(**hop))
            {
                arrivals.push(hop.1);
                open.push([&path[..], &[hop.1]].concat());
            }
        }
        arrivals.sort();
        arrivals
    }

    #[test]
    fn each_record_arrives_once_in_every_network_of_four_clusters() {
        let clusters = ["a", "b", "c", "d"].map(|name| ClusterName::new(name).unwrap());
        let pairs = clusters.iter().flat_map(|from| clusters.iter().map(move |to| (from, to)));
        let pairs: Vec<Hop<'_>> = pairs.filter(|(from, to)| from != to).collect();
        for network in 0..1_usize << pairs.len() {
            let hops = (0..pairs.len()).filter(|at| network >> at & 1 == 1).map(|at| pairs[at]).collect();
            for origin in &clusters {
                let mut reachable = arrivals(&hops, origin, |_| true);
                reachable.dedup();
                let arrived = arrivals(&hops, origin, |hop| !left_out(&hops, hop).contains(origin));
                assert_eq!(arrived, reachable, "records of {origin} over {hops:?}");
            }
        }
    }
}
