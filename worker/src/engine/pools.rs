//! The engine. Each route has a committer and a limited number of lanes, which copy records one by one or in whole batches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use common::assignment::{Grant, UncleanRelease};
use common::config::{Engine as Form, RouteConfig};
use common::ids::{RouteName, RoutePartition, SessionId};
use common::reason::Side;
use kafka::client::Clients;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use crate::engine::board::Board;
use crate::engine::lane_thread::{ByBatches, ByRecords, Kit, LaneHandle, LaneSetup};
use crate::engine::secrets::Secrets;
use crate::engine::{Engine, Status};
use crate::host::Host;
use crate::lease::Lease;
use crate::offsets::committer::{Committer, Desk, Exchange};
use crate::offsets::ends::Ends;

/// The maximum number of partitions per lane: a slot is a `u16`.
const LANE_PARTITIONS_MAX: usize = u16::MAX as usize;

/// Copies with lanes.
pub struct LaneEngine<C> {
    clients: Arc<C>,
    session: SessionId,
    lease: Arc<Lease>,
    host: Arc<dyn Host>,
    lanes_max: usize,
    memory_bytes: usize,
    board: Arc<Board>,
    routes: Mutex<BTreeMap<RouteName, RouteLanes>>,
    /// Threads of closed routes that may not have ended yet. Closing a client can take a second.
    ending: Mutex<Vec<JoinHandle<()>>>,
}

/// The lanes and the committer of one route.
struct RouteLanes {
    /// The configuration for which the lanes were created. Another incarnation or other clusters need new lanes.
    config: RouteConfig,
    exchange: Exchange,
    committer: Option<JoinHandle<()>>,
    source_ends: Arc<Ends>,
    target_ends: Arc<Ends>,
    /// The secrets of the clients, if there are any.
    secrets: Option<Arc<Secrets>>,
    /// The threads that update the ends and `secrets`.
    looks: Vec<JoinHandle<()>>,
    lanes: Vec<LaneHandle>,
    /// The number of partitions of each lane.
    loads: Vec<usize>,
    /// The lane of each partition.
    homes: BTreeMap<RoutePartition, usize>,
}

impl<C: Clients> LaneEngine<C> {
    /// An engine that acts for `session`. Each route gets up to `lanes_max` lanes, which share `memory_bytes`.
    pub fn new(
        clients: Arc<C>,
        session: SessionId,
        lease: Arc<Lease>,
        host: Arc<dyn Host>,
        lanes_max: usize,
        memory_bytes: usize,
    ) -> Self {
        let (board, routes, ending) = Default::default();
        Self { clients, session, lease, host, lanes_max: lanes_max.max(1), memory_bytes, board, routes, ending }
    }

    fn routes(&self) -> MutexGuard<'_, BTreeMap<RouteName, RouteLanes>> {
        // A panic leaves at most a lane without partitions, which is closed with its route.
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open(&self, route: &RouteConfig) -> Result<RouteLanes, Error> {
        let name = format!("secrets-{}", route.name);
        let (secrets, watch) = Secrets::watch(&self.clients, route, &self.board, &name).unzip();
        let watch = watch.and_then(|watch| self.host.start(name, Box::new(watch)));
        let source = self.clients.admin(&route.source)?;
        let target = self.clients.admin(&route.target)?;
        let offsets = self.clients.offsets(&route.source, &route.group)?;
        let watch_ends = |cluster, side| {
            let name = format!("{side}-ends-{}", route.name);
            let (ends, look) = Ends::new(cluster, side, &self.board, &name);
            (ends, self.host.start(name, Box::new(look)))
        };
        let (source_ends, source_look) = watch_ends(source.clone(), Side::Source);
        let (target_ends, target_look) = watch_ends(target.clone(), Side::Target);
        let committer = Committer::new(route.clone(), self.session, self.lease.clone(), source, target, offsets);
        let name = format!("committer-{}", route.name);
        let (desk, exchange) = Desk::new(committer, &self.board, &name);
        let committer = self.host.start(name, Box::new(desk));
        let (config, lanes, loads, homes) = (route.clone(), Vec::new(), Vec::new(), BTreeMap::new());
        let looks = [source_look, target_look, watch].into_iter().flatten().collect();
        Ok(RouteLanes { config, exchange, committer, source_ends, target_ends, secrets, looks, lanes, loads, homes })
    }

    fn open_lane(&self, kit: impl Kit, route: &RouteConfig, lanes: &RouteLanes) -> LaneHandle {
        let setup = LaneSetup {
            kit,
            route: route.clone(),
            memory_bytes: self.memory_bytes / self.lanes_max,
            ledger: lanes.exchange.line(),
            board: self.board.clone(),
            source_ends: lanes.source_ends.clone(),
            target_ends: lanes.target_ends.clone(),
        };
        LaneHandle::start(format!("lane-{}-{}", route.name, lanes.lanes.len()), setup, &*self.host)
    }

    /// Makes the threads of a route end, without waiting for them.
    fn close(&self, RouteLanes { committer, looks, lanes, .. }: RouteLanes) {
        let mut ending = self.ending.lock().unwrap_or_else(PoisonError::into_inner);
        ending.retain(|thread| !thread.is_finished());
        ending.extend(lanes.into_iter().map(LaneHandle::end).chain([committer]).flatten().chain(looks));
    }
}

impl<C> Drop for LaneEngine<C> {
    fn drop(&mut self) {
        for thread in std::mem::take(&mut *self.ending.lock().unwrap_or_else(PoisonError::into_inner)) {
            let name = thread.thread().name().unwrap_or_default().to_owned();
            if thread.join().is_err() {
                tracing::error!(name, "a thread panicked");
            }
        }
    }
}

impl RouteLanes {
    /// Whether the clients still use secrets that were replaced.
    fn is_outdated(&self) -> bool {
        self.secrets.as_ref().is_some_and(|secrets| secrets.are_replaced())
    }

    /// The lane for a new partition: the one with the fewest partitions. `None` if a new lane must be started.
    fn roomiest(&self, lanes_max: usize) -> Option<usize> {
        let (lane, load) = self.loads.iter().enumerate().min_by_key(|(_, load)| **load)?;
        (*load == 0 || self.lanes.len() >= lanes_max).then_some(lane)
    }
}

impl<C: Clients> Engine for LaneEngine<C> {
    fn start(&self, route: &RouteConfig, grant: Grant) -> Result<(), Error> {
        let mut routes = self.routes();
        for partition in self.board.take_released() {
            if let Some(lanes) = routes.get_mut(&partition.route)
                && let Some(home) = lanes.homes.remove(&partition)
            {
                lanes.loads[home] -= 1;
            }
        }
        if let Some(lanes) = routes.get(&route.name).filter(|lanes| lanes.config != *route || lanes.is_outdated()) {
            let is_copied = |status: &Status| !status.stopping && lanes.homes.contains_key(&status.running.partition);
            if self.board.statuses().iter().any(is_copied) {
                let text =
                    format!("partitions of the previous configuration of route {} are still running", route.name);
                return Err(Error::new(ErrorKind::Other, text));
            }
            // Its lanes release their last partitions and then end.
            let lanes = routes.remove(&route.name).expect("just found");
            self.close(lanes);
        }
        if !routes.contains_key(&route.name) {
            routes.insert(route.name.clone(), self.open(route)?);
        }
        let lanes = routes.get_mut(&route.name).expect("just inserted");
        let home = match lanes.roomiest(self.lanes_max) {
            Some(home) => home,
            None => {
                let home = lanes.lanes.len();
                lanes.lanes.push(match route.engine {
                    Form::Records => self.open_lane(ByRecords(self.clients.clone()), route, lanes),
                    Form::Batches => self.open_lane(ByBatches(self.clients.clone()), route, lanes),
                });
                lanes.loads.push(0);
                home
            }
        };
        if lanes.loads[home] >= LANE_PARTITIONS_MAX {
            let text = format!("its lanes have {LANE_PARTITIONS_MAX} partitions each: add workers, or raise `lanes`");
            return Err(Error::new(ErrorKind::Other, text));
        }
        self.board.started(&grant);
        lanes.homes.insert(grant.partition.clone(), home);
        lanes.loads[home] += 1;
        lanes.lanes[home].give(grant);
        Ok(())
    }

    fn stop(&self, partition: &RoutePartition, by: Instant) {
        let routes = self.routes();
        let Some(lanes) = routes.get(&partition.route) else { return };
        if let Some(home) = lanes.homes.get(partition) {
            self.board.stopping(partition);
            lanes.lanes[*home].take(partition, by);
        }
    }

    fn statuses(&self) -> Vec<Status> {
        self.board.statuses()
    }

    fn unclean(&self) -> Vec<UncleanRelease> {
        self.board.unclean()
    }

    async fn changed(&self) {
        self.board.changed().await;
    }

    async fn broken(&self) -> String {
        self.board.broken().await
    }

    fn outdated(&self) -> BTreeSet<RouteName> {
        self.routes().iter().filter(|(_, lanes)| lanes.is_outdated()).map(|(name, _)| name.clone()).collect()
    }

    fn keep_only(&self, routes: &BTreeSet<RouteName>) {
        let mut open = self.routes();
        let idle: Vec<RouteName> = open.keys().filter(|route| !routes.contains(*route)).cloned().collect();
        for route in idle {
            let lanes = open.remove(&route).expect("just found");
            self.close(lanes);
        }
    }
}
