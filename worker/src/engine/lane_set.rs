//! Owns the threads and clients that all routes with the same clusters and engine share, and distributes their
//! partitions over the lanes (the copy threads).
//!
//! A *route* is a replication flow from a source to a target cluster. Its *engine* copies either whole batches or
//! single records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use common::config::{Engine, RouteConfig};
use common::ids::{RouteName, RoutePartition, SessionId, TopicPartition};
use common::rack::Rack;
use common::reason::Side;
use crossbeam_channel::{Sender, unbounded};
use kafka_core::client::Clients;
use kafka_core::client::source::SourceBounds;
use kafka_core::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::lane_thread::{Command, LaneLinks, LaneThread};
use super::layout::Layout;
use super::nearest_replica;
use super::secrets::SecretsWatch;
use super::status_map::StatusMap;
use crate::batches::BatchLane;
use crate::clock::Now;
use crate::consistent_lane::ConsistentLane;
use crate::host::{Host, Work};
use crate::lane::partitions::PARTITIONS_MAX;
use crate::lane::pulse::Pulse;
use crate::lease::Lease;
use crate::offsets::committer::Committer;
use crate::offsets::ends::EndOffsetCache;
use crate::offsets::queue::{CommitQueue, Preparation};
use crate::offsets::request::{Assignment, Expected};
use crate::rates::Rates;
use crate::records::RecordLane;
use crate::schemas::SchemaQueue;

/// The dependencies that all threads share during one session of the worker with the controllers.
pub struct Environment<C> {
    pub clients: Arc<C>,
    pub host: Arc<dyn Host>,
    pub session: SessionId,
    pub lease: Arc<Lease>,
    pub pulse: Arc<Pulse>,
    pub rates: Arc<Rates>,
    pub rack: Option<Rack>,
}

/// The lanes and their helper threads, which all end when the set is dropped.
pub(super) struct LaneSet {
    pub layout: Layout,
    /// Set if its clients must be replaced. It then gets no further partition.
    is_retired: Arc<AtomicBool>,
    status_map: Arc<StatusMap>,
    commits: CommitQueue,
    source_ends: Arc<EndOffsetCache>,
    target_ends: Arc<EndOffsetCache>,
    lanes: Vec<LaneLoad>,
    /// The lane of each partition.
    lane_by_partition: BTreeMap<RoutePartition, usize>,
    threads: Vec<JoinHandle<()>>,
    /// Dropping this ends the thread that watches the secrets.
    _secrets_watch_guard: Option<Sender<()>>,
}

/// A running lane, and how many partitions it has.
struct LaneLoad {
    commands: Sender<Command>,
    partitions: usize,
    partition_count_by_route: BTreeMap<RouteName, usize>,
    /// The source partitions of a lane of the engine `records`, whose consumer can be assigned a partition only once.
    sources: BTreeSet<TopicPartition>,
}

impl LaneSet {
    /// Starts all threads but the lanes. If partitions are expected, it connects to their brokers, also with its lanes.
    pub(super) fn open<C: Clients>(
        layout: Layout,
        expected: Arc<[Expected]>,
        env: &Environment<C>,
        status_map: Arc<StatusMap>,
    ) -> Result<Self, Error> {
        let clients = &env.clients;
        let is_retired = Arc::default();
        let (_secrets_watch_guard, secrets_watch) =
            SecretsWatch::new(clients, &layout, &is_retired, &status_map).unzip();
        let source = clients.admin(&layout.source)?;
        let target = clients.admin(&layout.target)?;
        let committer = || -> Result<Committer, Error> {
            let offsets = clients.offset_store(&layout.source)?;
            let lease = env.lease.clone();
            Ok(Committer {
                session: env.session,
                lease,
                host: env.host.clone(),
                source: source.clone(),
                target: target.clone(),
                offsets,
                producer_expiry: Default::default(),
                target_limits: Default::default(),
            })
        };
        let preparation = (!expected.is_empty()).then(|| {
            let status_map = status_map.clone();
            Preparation { expected: expected.clone(), on_end: Box::new(move || status_map.notify()) }
        });
        let (commits, [regular_committer, slow_committer]) = CommitQueue::new(committer()?, committer()?, preparation);
        let (source_ends, source_poll) = EndOffsetCache::new(source, Side::Source);
        let (target_ends, target_poll) = EndOffsetCache::new(target, Side::Target);
        let mut set = Self {
            layout,
            is_retired,
            status_map,
            commits,
            source_ends,
            target_ends,
            lanes: Vec::new(),
            lane_by_partition: BTreeMap::new(),
            threads: Vec::new(),
            _secrets_watch_guard,
        };
        set.spawn("source-ends", source_poll, env);
        set.spawn("target-ends", target_poll, env);
        set.spawn("commit", regular_committer, env);
        set.spawn("commit-slow", slow_committer, env);
        if let Some(watch) = secrets_watch {
            set.spawn("secrets", watch, env);
        }
        if set.layout.engine == Engine::Batches {
            set.connect_lanes(&expected, env);
        }
        Ok(set)
    }

    /// Opens all lanes, and lets them connect to the leaders of the expected partitions, if there are any.
    fn connect_lanes<C: Clients>(&mut self, expected: &Arc<[Expected]>, env: &Environment<C>) {
        let Some(Expected { route, .. }) = expected.first() else { return };
        for index in 0..self.layout.lanes {
            if let Err(error) = self.open_lane(route, env) {
                // The start of a partition tries again, and reports the error.
                tracing::debug!(%error, "cannot open a lane for the expected partitions");
                return;
            }
            self.lanes[index].send(Command::Connect(expected.clone()));
        }
    }

    /// Assigns a partition to the lane with the fewest partitions of the same route. The total count breaks ties.
    pub(super) fn start<C: Clients>(&mut self, assignment: Assignment, env: &Environment<C>) -> Result<(), Error> {
        let id = assignment.grant.partition.clone();
        let source = assignment.grant.partition.source();
        if self.lanes.len() < self.layout.lanes && self.lanes.iter().all(|lane| lane.partitions > 0) {
            self.open_lane(&assignment.route, env)?;
        }
        let fits =
            |(_, lane): &(usize, &mut LaneLoad)| lane.partitions < PARTITIONS_MAX && !lane.sources.contains(&source);
        let load = |(_, lane): &(usize, &mut LaneLoad)| {
            (lane.partition_count_by_route.get(&id.route).copied(), lane.partitions)
        };
        let Some((index, lane)) = self.lanes.iter_mut().enumerate().filter(fits).min_by_key(load) else {
            let text = format!(
                "each lane has {PARTITIONS_MAX} partitions, or still reads this one for another route; if that lasts, add workers, \
                 or raise `lanes`"
            );
            return Err(Error::new(ErrorKind::Other, text));
        };
        lane.partitions += 1;
        *lane.partition_count_by_route.entry(id.route.clone()).or_default() += 1;
        if self.layout.engine == Engine::Records {
            lane.sources.insert(source);
        }
        self.lane_by_partition.insert(id, index);
        self.status_map.insert(&assignment.grant);
        lane.send(Command::Start(Arc::new(assignment)));
        Ok(())
    }

    /// Releases a partition, if it is here.
    pub(super) fn stop(&self, partition: &RoutePartition, deadline: Instant) {
        let Some(index) = self.lane_by_partition.get(partition) else { return };
        let was_running = self.status_map.mark_stopping(partition);
        if was_running {
            self.lanes[*index].send(Command::Stop(partition.clone(), deadline));
        }
    }

    /// Forgets a released partition, if it was here.
    pub(super) fn forget(&mut self, partition: &RoutePartition) {
        let Some(index) = self.lane_by_partition.remove(partition) else { return };
        let lane = &mut self.lanes[index];
        lane.partitions -= 1;
        lane.sources.remove(&partition.source());
        let count = lane.partition_count_by_route.remove(&partition.route).unwrap_or(0);
        if count > 1 {
            lane.partition_count_by_route.insert(partition.route.clone(), count - 1);
        }
    }

    /// Stops all partitions, and takes no further one.
    pub(super) fn retire(&self, deadline: Instant) {
        self.is_retired.store(true, Ordering::Relaxed);
        for partition in self.lane_by_partition.keys() {
            self.stop(partition, deadline);
        }
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }

    pub(super) fn is_preparing(&self) -> bool {
        self.commits.is_preparing()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lane_by_partition.is_empty()
    }

    /// Makes its threads end, and returns them.
    pub(super) fn close(self) -> Vec<JoinHandle<()>> {
        self.threads
    }

    fn open_lane<C: Clients>(&mut self, route: &Arc<RouteConfig>, env: &Environment<C>) -> Result<(), Error> {
        // The queue needs no limit: it gets one start and one stop for each partition.
        let (commands, receiver) = unbounded();
        let links = LaneLinks {
            commands: receiver,
            commits: self.commits.for_another_lane(),
            source_ends: self.source_ends.clone(),
            target_ends: self.target_ends.clone(),
            status_map: self.status_map.clone(),
            lease: env.lease.clone(),
            pulse: env.pulse.clone(),
        };
        let name = format!("lane-{}", self.lanes.len());
        let route = &nearest_replica::with_rack(route, env.rack.as_ref());
        let bytes = self.layout.lane_bytes();
        let now = Now::read();
        match self.layout.engine {
            Engine::Batches if route.consistency.is_some() => {
                let (lane, queries) = ConsistentLane::new(
                    route,
                    &env.clients,
                    &env.host,
                    self.schema_queue(env),
                    bytes,
                    env.rates.clone(),
                    now,
                )?;
                self.spawn("barriers", queries, env);
                self.spawn(&name, LaneThread::new(lane, links, now), env);
            }
            Engine::Batches => {
                let client =
                    env.clients.batch_client(&route.source, &route.target, SourceBounds { queued_bytes: bytes / 2 })?;
                let lane = BatchLane::new(client, self.schema_queue(env), bytes, env.rates.clone(), now);
                self.spawn(&name, LaneThread::new(lane, links, now), env);
            }
            Engine::Records => {
                let lane = RecordLane::new(env.clients.clone(), route, bytes, now)?;
                self.spawn(&name, LaneThread::new(lane, links, now), env);
            }
        }
        self.lanes.push(LaneLoad {
            commands,
            partitions: 0,
            partition_count_by_route: BTreeMap::new(),
            sources: BTreeSet::new(),
        });
        Ok(())
    }

    /// Its thread is never joined, so that a silent registry does not delay a shutdown.
    fn schema_queue<C: Clients>(&self, env: &Environment<C>) -> SchemaQueue {
        let name = self.thread_name("schemas");
        let host = env.host.clone();
        let status_map = self.status_map.clone();
        SchemaQueue::new(env.clients.clone(), move |work| {
            host.start(name.clone(), Box::new(status_map.guard(name, work)));
        })
    }

    fn thread_name(&self, job: &str) -> String {
        format!("{job}-{}-{}", self.layout.source.name, self.layout.target.name)
    }

    fn spawn<C>(&mut self, job: &str, work: impl Work, env: &Environment<C>) {
        let name = self.thread_name(job);
        let work = self.status_map.guard(name.clone(), work);
        let thread = env.host.start(name, Box::new(work));
        self.threads.extend(thread);
    }
}

impl LaneLoad {
    fn send(&self, command: Command) {
        if self.commands.send(command).is_err() {
            tracing::error!("cannot send a command to a lane, because its thread has ended");
        }
    }
}
