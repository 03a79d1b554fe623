//! Pools assign routes to groups of workers. Each session and each route belongs to one pool for its whole life, and a
//! session copies only the routes of its own pool. So events in one pool move nothing in another.
//!
//! A pool has no record of its own: it exists while a worker or a route names it.

use std::collections::BTreeSet;

use common::ids::{PoolName, RouteName, RoutePartition, SessionId, WorkerId};

use crate::table::rows::{Route, Session, State};
use crate::table::types::outcome::Rejection;

impl State {
    /// The pools of all sessions and routes.
    pub fn pools(&self) -> BTreeSet<&PoolName> {
        let of_routes = self.routes.values().map(|route| &route.settings.pool);
        of_routes.chain(self.sessions.values().map(|session| &session.pool)).collect()
    }

    pub fn routes_in<'a>(&'a self, pool: &'a PoolName) -> impl Iterator<Item = (&'a RouteName, &'a Route)> {
        self.routes.iter().filter(move |(_, route)| route.settings.pool == *pool)
    }

    pub fn partitions_in(&self, pool: &PoolName) -> usize {
        self.routes_in(pool).map(|(_, route)| route.partitions).sum()
    }

    /// The sessions of a pool that accept partitions.
    pub(in crate::table) fn working_in<'a>(&'a self, pool: &'a PoolName) -> impl Iterator<Item = &'a Session> {
        self.working().map(|(_, session)| session).filter(move |session| session.pool == *pool)
    }

    /// The pools with at least one session that accepts partitions.
    pub fn served_pools(&self) -> BTreeSet<PoolName> {
        self.pools_served_by(|_| true)
    }

    /// Like `served_pools`, but only counts sessions for which `counts` returns true.
    pub fn pools_served_by(&self, counts: impl Fn(SessionId) -> bool) -> BTreeSet<PoolName> {
        self.working().filter(|(id, _)| counts(*id)).map(|(_, session)| session.pool.clone()).collect()
    }

    fn working(&self) -> impl Iterator<Item = (SessionId, &Session)> {
        self.sessions.iter().map(|(id, session)| (*id, session)).filter(|(id, _)| !self.is_draining(*id))
    }

    /// Whether a registered session is in the pool of the partition's route.
    pub(in crate::table) fn is_in_pool_of(&self, session: SessionId, id: &RoutePartition) -> bool {
        self.sessions[&session].pool == self.routes[&id.route].settings.pool
    }

    /// Refuses a partition if the worker's last known pool is not the pool of the partition's route.
    pub(in crate::table) fn check_pool(&self, worker: &WorkerId, id: &RoutePartition) -> Result<(), Rejection> {
        let of_worker = &self.workers[worker].pool;
        let of_route = &self.routes[&id.route].settings.pool;
        if of_worker == of_route {
            return Ok(());
        }
        let of_worker = of_worker.clone();
        let of_route = of_route.clone();
        Err(Rejection::OtherPool { worker: worker.clone(), of_worker, route: id.route.clone(), of_route })
    }
}
