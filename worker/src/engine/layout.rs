//! Decides which *lanes* (copy threads) a worker needs, and how much memory each gets. It does no I/O.
//!
//! Routes (replication flows) with the same source cluster, target cluster and copy engine share their lanes. A
//! *layout* describes one such set of lanes.

use std::collections::BTreeMap;

use common::assignment::Grant;
use common::config::{ClusterConfig, Consistency, Engine, RouteConfig};
use common::ids::{RouteName, TopicPartition};

/// The least memory of a lane in bytes. With less, batches would be too small to be efficient.
const LANE_BYTES_MIN: usize = 2 << 20;

/// Expected partitions add layouts only up to this total, because each takes threads and connections.
const LAYOUTS_WITH_EXPECTED_MAX: usize = 8;

/// The thread and memory limits of a worker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bounds {
    /// The number of lanes (copy threads) for each layout.
    pub lanes: usize,
    /// The memory for all lanes of one layout.
    pub memory_bytes: usize,
    /// The memory for all lanes of the worker.
    pub total_memory_bytes: usize,
}

/// The lanes of all routes between two clusters with one engine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Layout {
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    pub engine: Engine,
    /// A route with `--consistent on` has one lane for itself.
    pub consistent: Option<(RouteName, Consistency)>,
    pub lanes: usize,
    /// The memory of all its lanes.
    pub bytes: usize,
}

impl Layout {
    fn smallest(route: &RouteConfig) -> Self {
        let consistent = route.consistency.clone().map(|cut| (route.name.clone(), cut));
        Self {
            source: route.source.clone(),
            target: route.target.clone(),
            engine: route.engine,
            consistent,
            lanes: 1,
            bytes: 0,
        }
    }

    pub(super) fn lane_bytes(&self) -> usize {
        (self.bytes / self.lanes).max(LANE_BYTES_MIN)
    }

    pub(super) fn serves(&self, route: &RouteConfig) -> bool {
        let consistent = self.consistent.as_ref().map(|(name, cut)| (name, cut));
        self.engine == route.engine
            && self.source == route.source
            && self.target == route.target
            && consistent == route.consistency.as_ref().map(|cut| (&route.name, cut))
    }

    /// Whether running lanes with this layout can stay although `needed` was computed for them. To avoid a restart,
    /// they may keep less memory than `needed` allows.
    pub(super) fn satisfies(&self, needed: &Self) -> bool {
        (self.engine, &self.source, &self.target) == (needed.engine, &needed.source, &needed.target)
            && self.consistent == needed.consistent
            && self.lanes >= needed.lanes
            && self.bytes <= needed.bytes
    }
}

/// The layouts for these partitions, and for the routes of expected ones as far as that reduces no share of the memory.
///
/// A layout cannot change while its lanes run. So its memory and its number of lanes change only by factors of two, and
/// most new routes cause no restart.
pub(super) fn layouts(wanted: &[(&RouteConfig, &Grant)], expected: &[&RouteConfig], bounds: Bounds) -> Vec<Layout> {
    let mut layouts: Vec<Layout> = Vec::new();
    let mut layout_by_route: BTreeMap<&RouteName, usize> = BTreeMap::new();
    let mut reader_counts: BTreeMap<(usize, TopicPartition), usize> = BTreeMap::new();
    for (route, grant) in wanted {
        let index = *layout_by_route.entry(&route.name).or_insert_with(|| {
            layouts.iter().position(|layout| layout.serves(route)).unwrap_or_else(|| {
                layouts.push(Layout::smallest(route));
                layouts.len() - 1
            })
        });
        // A consumer can be assigned a partition only once, so each route that reads it needs another lane.
        if route.engine == Engine::Records {
            let count =
                reader_counts.entry((index, grant.partition.source())).and_modify(|count| *count += 1).or_insert(1);
            layouts[index].lanes = layouts[index].lanes.max(*count);
        }
    }
    let mut bytes_per_layout = bounds.memory_bytes.min(bounds.total_memory_bytes);
    while bytes_per_layout.saturating_mul(layouts.len()) > bounds.total_memory_bytes {
        bytes_per_layout /= 2;
    }
    let layouts_max = (bounds.total_memory_bytes / bytes_per_layout.max(1)).min(LAYOUTS_WITH_EXPECTED_MAX);
    for route in expected {
        if layouts.len() < layouts_max && !layouts.iter().any(|layout| layout.serves(route)) {
            layouts.push(Layout::smallest(route));
        }
    }
    let lanes = bounds.lanes.min(bytes_per_layout / LANE_BYTES_MIN).max(1);
    for layout in &mut layouts {
        if layout.consistent.is_none() {
            layout.lanes = lanes * layout.lanes.div_ceil(lanes).next_power_of_two();
        }
        layout.bytes = bytes_per_layout;
    }
    layouts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world_test::{cluster, grant, route};

    /// The lanes and their memory in MiB, for routes with these targets that all read the same partition.
    fn lanes(engine: Engine, targets: &[&str], total_mib: usize) -> Vec<(usize, usize)> {
        let route = |(number, target): (usize, &&str)| {
            let name = RouteName::new(format!("r{number}")).unwrap();
            RouteConfig { name, engine, target: cluster(target), ..route() }
        };
        let routes = Vec::from_iter(targets.iter().enumerate().map(route));
        let grant = grant(0, 1);
        let bounds = Bounds { lanes: 2, memory_bytes: 96 << 20, total_memory_bytes: total_mib << 20 };
        let layouts = layouts(&Vec::from_iter(routes.iter().map(|route| (route, &grant))), &[], bounds);
        layouts.iter().map(|layout| (layout.lanes, layout.lane_bytes() >> 20)).collect()
    }

    #[test]
    fn routes_between_the_same_clusters_share_lanes_and_memory() {
        assert_eq!(lanes(Engine::Batches, &["a"; 200], 1_024), [(2, 48)]);
        assert_eq!(lanes(Engine::Batches, &["a", "b", "a"], 1_024), [(2, 48), (2, 48)]);
    }

    #[test]
    fn shares_are_halved_until_they_fit_into_the_total() {
        assert_eq!(lanes(Engine::Batches, &["a", "b", "c"], 200), [(2, 24); 3]);
        assert_eq!(lanes(Engine::Batches, &["a", "b", "c"], 9), [(1, 2); 3], "fewer lanes, each with the minimum");
    }

    #[test]
    fn expected_routes_get_lanes_only_from_spare_memory() {
        let [wanted, second, third] = ["a", "b", "c"].map(|target| RouteConfig { target: cluster(target), ..route() });
        let bounds = Bounds { lanes: 2, memory_bytes: 96 << 20, total_memory_bytes: 200 << 20 };
        let layouts = layouts(&[(&wanted, &grant(0, 1))], &[&wanted, &second, &third], bounds);
        let shares = Vec::from_iter(layouts.iter().map(|layout| (layout.target.name.as_str(), layout.bytes >> 20)));
        assert_eq!(shares, [("a", 96), ("b", 96)]);
    }

    #[test]
    fn lanes_restart_only_if_they_are_too_few_or_have_too_much_memory() {
        let layout = |(lanes, bytes)| Layout {
            source: cluster("a"),
            target: cluster("b"),
            engine: Engine::Records,
            consistent: None,
            lanes,
            bytes,
        };
        let stays = [(4, 48), (2, 96), (8, 48), (4, 24)].map(|needed| layout((4, 48)).satisfies(&layout(needed)));
        assert_eq!(stays, [true, true, false, false]);
    }

    #[test]
    fn each_route_that_reads_the_same_records_needs_a_lane() {
        assert_eq!(lanes(Engine::Records, &["a"; 2], 1_024), [(2, 48)]);
        assert_eq!(lanes(Engine::Records, &["a"; 3], 1_024), [(4, 24)]);
    }
}
