//! Passes requests to move groups to the tasks that sync them, and their results back.
//!
//! ```text
//!   placed ──> one sync of each route ──> results ──> the caller decides, and changes the homes ──> dropped
//!                                            └───── no sync commits for the groups that have stopped ─────┘
//! ```
//!
//! A task takes its orders before it reads the table. So each sync either knows the new home, or leaves the group alone.
//! Nothing is stored: after an election, the client repeats its request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use common::ids::RouteName;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::moves::Move;
use super::status::SyncResult;

/// The error says why the groups of a route are not completely known.
pub type OrderResults = BTreeMap<RouteName, Result<SyncResult, String>>;

#[derive(Debug, Default)]
pub(super) struct Orders(Mutex<Vec<Weak<PlacedOrder>>>);

#[derive(Clone, Debug)]
pub struct Order {
    pub request: Move,
    pub groups: BTreeSet<String>,
    pub routes: BTreeSet<RouteName>,
    /// The groups for which an earlier order has found `Arrival::needs_overwrite`.
    pub overwritten: BTreeSet<String>,
}

#[derive(Debug)]
pub struct PlacedOrder {
    order: Order,
    results: watch::Sender<OrderResults>,
}

/// The orders for one sync.
#[derive(Clone, Default)]
pub(super) struct RouteOrders {
    pub moves: BTreeMap<String, Move>,
    pub overwritten: BTreeSet<String>,
    /// The groups whose home may be about to change.
    pub frozen: BTreeSet<String>,
    open: Vec<Weak<PlacedOrder>>,
}

impl Orders {
    /// `None` while another order has one of the groups on one of the routes.
    pub fn place(&self, order: &Order) -> Option<Arc<PlacedOrder>> {
        let mut all = self.0.lock();
        all.retain(|placed| placed.strong_count() > 0);
        let overlaps =
            |other: &Order| !other.groups.is_disjoint(&order.groups) && !other.routes.is_disjoint(&order.routes);
        if all.iter().filter_map(Weak::upgrade).any(|placed| overlaps(&placed.order)) {
            return None;
        }
        let placed = Arc::new(PlacedOrder { order: order.clone(), results: watch::Sender::new(BTreeMap::new()) });
        all.push(Arc::downgrade(&placed));
        Some(placed)
    }

    pub fn of(&self, route: &RouteName) -> RouteOrders {
        let mut orders = RouteOrders::default();
        for placed in
            self.0.lock().iter().filter_map(Weak::upgrade).filter(|placed| placed.order.routes.contains(route))
        {
            let Order { request, groups, overwritten, .. } = &placed.order;
            let results = placed.results.borrow();
            match results.get(route) {
                Some(Ok(result)) => {
                    let found = groups.iter().filter_map(|name| result.group(name));
                    let stopped = found.filter(|group| !group.has_members_at(group.home));
                    orders.frozen.extend(stopped.map(|group| group.name.clone()));
                }
                Some(Err(_)) => {}
                None => {
                    orders.moves.extend(groups.iter().map(|group| (group.clone(), request.clone())));
                    orders.overwritten.extend(overwritten.iter().cloned());
                    orders.open.push(Arc::downgrade(&placed));
                }
            }
        }
        orders
    }
}

impl PlacedOrder {
    /// Those of the routes that have synced so far.
    pub fn results(&self) -> OrderResults {
        self.results.borrow().clone()
    }

    pub(super) async fn executed(&self) {
        let _ = self.results.subscribe().wait_for(|results| results.len() == self.order.routes.len()).await;
    }
}

impl RouteOrders {
    pub fn concern(&self, group: &str) -> bool {
        self.moves.contains_key(group) || self.frozen.contains(group)
    }

    pub fn respond(&self, route: &RouteName, result: &Result<SyncResult, String>) {
        for placed in self.open.iter().filter_map(Weak::upgrade) {
            placed.results.send_modify(|results| _ = results.insert(route.clone(), result.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use common::reason::Side;

    use super::super::status::GroupStatus;
    use super::*;

    #[test]
    fn a_group_is_left_alone_from_its_result_until_the_order_is_dropped() {
        let route: RouteName = "r".parse().unwrap();
        let order = Order {
            request: Move::towards("east".parse().unwrap()),
            groups: ["g".to_owned()].into(),
            routes: [route.clone()].into(),
            overwritten: BTreeSet::new(),
        };
        let orders = Orders::default();
        let placed = orders.place(&order).unwrap();
        assert!(orders.place(&order).is_none());
        let first = orders.of(&route);
        assert!(first.moves.contains_key("g"));
        let groups = [GroupStatus::new("g", Side::Source)].into();
        first.respond(&route, &Ok(SyncResult { groups, ..SyncResult::default() }));
        assert!(orders.of(&route).moves.is_empty());
        assert_eq!(orders.of(&route).frozen, order.groups);
        drop(placed);
        assert!(orders.of(&route).frozen.is_empty());
    }
}
