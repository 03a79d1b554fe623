//! Passes requests to move groups to the tasks that sync them, and their verdicts back.
//!
//! ```text
//!   placed ──> one sync of each route ──> verdicts ──> the caller changes the homes in the table ──> dropped
//!                                            └──── no sync commits for the groups that are ready ─────┘
//! ```
//!
//! A task takes its orders before it reads the table. So each sync either knows the new home, or leaves the group alone.
//! Nothing is stored: after an election, the client repeats its request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use common::ids::RouteName;
use kafka_core::error::Error;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::moves::{Move, Verdict};

/// By group. It lacks the groups that have no offset in a topic of the route.
pub type Verdicts = BTreeMap<String, Verdict>;

#[derive(Debug, Default)]
pub(super) struct Orders(Mutex<Vec<Weak<Order>>>);

#[derive(Debug)]
pub struct Order {
    request: Move,
    groups: BTreeSet<String>,
    routes: BTreeSet<RouteName>,
    verdicts: watch::Sender<BTreeMap<RouteName, Result<Verdicts, Error>>>,
}

/// The orders for one sync.
#[derive(Clone, Default)]
pub(super) struct RouteOrders {
    pub moves: BTreeMap<String, Move>,
    /// The groups whose home is about to change.
    pub frozen: BTreeSet<String>,
    open: Vec<Weak<Order>>,
}

impl Orders {
    /// `None` while another order has one of the groups on one of the routes.
    pub fn place(&self, request: &Move, groups: &BTreeSet<String>, routes: &BTreeSet<RouteName>) -> Option<Arc<Order>> {
        let mut all = self.0.lock();
        all.retain(|order| order.strong_count() > 0);
        let overlaps = |other: Arc<Order>| !other.groups.is_disjoint(groups) && !other.routes.is_disjoint(routes);
        if all.iter().filter_map(Weak::upgrade).any(overlaps) {
            return None;
        }
        let verdicts = watch::Sender::new(BTreeMap::new());
        let order =
            Arc::new(Order { request: request.clone(), groups: groups.clone(), routes: routes.clone(), verdicts });
        all.push(Arc::downgrade(&order));
        Some(order)
    }

    pub fn of(&self, route: &RouteName) -> RouteOrders {
        let mut orders = RouteOrders::default();
        for order in self.0.lock().iter().filter_map(Weak::upgrade).filter(|order| order.routes.contains(route)) {
            let by_route = order.verdicts.borrow();
            if let Some(verdicts) = by_route.get(route) {
                let ready = verdicts.iter().flatten().filter(|(_, verdict)| verdict.is_ready());
                orders.frozen.extend(ready.map(|(group, _)| group.clone()));
            } else {
                orders.moves.extend(order.groups.iter().map(|group| (group.clone(), order.request.clone())));
                orders.open.push(Arc::downgrade(&order));
            }
        }
        orders
    }
}

impl Order {
    /// Those of the routes that have synced so far.
    pub fn verdicts(&self) -> BTreeMap<RouteName, Result<Verdicts, Error>> {
        self.verdicts.borrow().clone()
    }

    pub(super) async fn executed(&self) {
        let _ = self.verdicts.subscribe().wait_for(|verdicts| verdicts.len() == self.routes.len()).await;
    }
}

impl RouteOrders {
    pub fn respond(&self, route: &RouteName, verdicts: &Result<Verdicts, Error>) {
        for order in self.open.iter().filter_map(Weak::upgrade) {
            let mut own = verdicts.clone();
            if let Ok(own) = &mut own {
                own.retain(|group, _| order.groups.contains(group));
            }
            order.verdicts.send_modify(|by_route| _ = by_route.insert(route.clone(), own));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_left_alone_from_its_verdict_until_the_order_is_dropped() {
        let route: RouteName = "r".parse().unwrap();
        let request = Move::towards("east".parse().unwrap());
        let groups = BTreeSet::from(["g".to_owned()]);
        let routes = BTreeSet::from([route.clone()]);
        let orders = Orders::default();
        let order = orders.place(&request, &groups, &routes).unwrap();
        assert!(orders.place(&request, &groups, &routes).is_none());
        let first = orders.of(&route);
        assert!(first.moves.contains_key("g"));
        first.respond(&route, &Ok([("g".to_owned(), Verdict::Kept)].into()));
        assert!(orders.of(&route).moves.is_empty());
        assert_eq!(orders.of(&route).frozen, groups);
        drop(order);
        assert!(orders.of(&route).frozen.is_empty());
    }
}
