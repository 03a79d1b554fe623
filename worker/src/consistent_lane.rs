//! The lane of a route with `--consistent on`: an ordinary lane whose Kafka client is a `Gate`. This module gives the
//! gate the time, what the target has acknowledged, and a thread for its blocking queries.

use std::sync::Arc;
use std::time::Duration;

use common::assignment::Progress;
use common::config::{ClusterConfig, RouteConfig};
use common::ids::{Epoch, RoutePartition, TopicPartition};
use consistent::gate::{Answer, Clusters, Copied, Gate, Query, Time};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use kafka_core::client::Clients;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::batches::BatchClient;
use kafka_core::client::reader::{IsolationLevel, ReadClusters, Reader};
use kafka_core::client::record::PartitionIndex;
use kafka_core::client::source::SourceBounds;
use kafka_core::error::Error;
use tokio::time::Instant;

use crate::batches::{BatchLane, Partition};
use crate::clock::Now;
use crate::host::{Host, Turn, Work, receive};
use crate::lane::claim::ClaimEvent;
use crate::lane::partitions::Partitions;
use crate::lane::report::Delays;
use crate::lane::{Lane, Partition as _};
use crate::offsets::ends::EndOffsets;
use crate::offsets::request::Assignment;
use crate::rates::Rates;
use crate::schemas::SchemaQueue;

/// The time between two turns of a busy gate. An answer to a query does not interrupt the poll.
const TURN_INTERVAL: Duration = Duration::from_millis(5);
/// Each turn of the gate visits all partitions.
const TURN_INTERVAL_PER_PARTITION: Duration = Duration::from_micros(20);

pub struct ConsistentLane<C> {
    lane: BatchLane<Gate<C>>,
    /// In the order of the gate.
    members: Vec<RoutePartition>,
    queries: Sender<Query>,
    answers: Receiver<Answer>,
    next_turn_at: Instant,
}

/// Answers the queries of one gate, until its lane ends.
pub struct Queries<C> {
    clients: Arc<C>,
    host: Arc<dyn Host>,
    source: Arc<dyn ClusterAdmin>,
    target: Arc<dyn ClusterAdmin>,
    target_cluster: ClusterConfig,
    queries: Receiver<Query>,
    answers: Sender<Answer>,
}

impl<B: BatchClient> ConsistentLane<B> {
    /// The gate may take three quarters of the memory, and the partitions half. They fill it only while the gate is open
    /// and holds nothing.
    ///
    /// # Panics
    /// If the route is not consistent.
    pub fn new<C: Clients<BatchClient = B>>(
        route: &RouteConfig,
        clients: &Arc<C>,
        host: &Arc<dyn Host>,
        schemas: SchemaQueue,
        memory_bytes: usize,
        rates: Arc<Rates>,
        now: Now,
    ) -> Result<(Self, Queries<C>), Error> {
        let consistency = route.consistency.as_ref().expect("the route is consistent");
        let client =
            clients.batch_client(&route.source, &route.target, SourceBounds { queued_bytes: memory_bytes / 4 })?;
        let gate = Gate::new(client, route, consistency, memory_bytes / 4 * 3, time(now))?;
        let member = |TopicPartition { topic, partition }: &TopicPartition| RoutePartition {
            route: route.name.clone(),
            topic: topic.clone(),
            partition: *partition,
        };
        let members = gate.partitions().iter().map(member).collect();
        let ((queries, query_receiver), (answer_sender, answers)) = (bounded(1), bounded(1));
        let helper = Queries {
            clients: clients.clone(),
            host: host.clone(),
            source: clients.admin(&route.source)?,
            target: clients.admin(&route.target)?,
            target_cluster: route.target.clone(),
            queries: query_receiver,
            answers: answer_sender,
        };
        let lane = BatchLane::new(gate, schemas, memory_bytes / 2, rates, now);
        Ok((Self { lane, members, queries, answers, next_turn_at: now.instant }, helper))
    }
}

impl<C: BatchClient + 'static> ConsistentLane<C> {
    fn turn_gate(&mut self, now: Now) {
        let partitions = self.lane.partitions();
        let copied = |id: &RoutePartition| {
            let partition = &partitions[partitions.find(id)?];
            let mut progress = Progress::unknown(id.clone(), Epoch::default());
            partition.describe(&mut progress);
            Some(Copied {
                syncs: progress.offset_syncs?,
                acked_offset: partition.copy_state().acked_offset.next_offset.0,
            })
        };
        let copied = self.members.iter().map(copied).collect();
        let gate = self.lane.client();
        if let Ok(answer) = self.answers.try_recv() {
            gate.on_answer(answer);
        }
        gate.turn(copied, time(now));
        if let Some(query) = gate.take_query() {
            // It fails only if the other thread has panicked, which ends the worker.
            let _ = self.queries.send(query);
        }
    }
}

impl<C: BatchClient + 'static> Lane for ConsistentLane<C> {
    type Partition = Partition;

    fn partitions(&mut self) -> &mut Partitions<Partition> {
        self.lane.partitions()
    }

    fn start(&mut self, assignment: Arc<Assignment>, now: Now) {
        self.lane.client().on_start(&assignment.grant);
        self.lane.start(assignment, now);
    }

    fn connect(&mut self, source: &TopicPartition, target: &TopicPartition) {
        self.lane.connect(source, target);
    }

    fn handle(&mut self, index: PartitionIndex, event: ClaimEvent, now: Now) {
        self.lane.handle(index, event, now);
    }

    fn copy(&mut self, now: Now, timeout: Duration) -> Turn {
        let interval = TURN_INTERVAL.max(TURN_INTERVAL_PER_PARTITION * self.members.len() as u32);
        if now.instant >= self.next_turn_at {
            self.next_turn_at = now.instant + interval;
            self.turn_gate(now);
        }
        let is_busy = self.lane.client().is_busy();
        self.lane.copy(now, if is_busy { timeout.min(interval) } else { timeout })
    }

    fn delays(&self, index: PartitionIndex, now: Now) -> Delays {
        self.lane.delays(index, now)
    }

    fn fetched_end(&self, index: PartitionIndex, now: Now) -> Option<EndOffsets> {
        self.lane.fetched_end(index, now)
    }
}

impl<C: Clients> Work for Queries<C> {
    fn turn(&mut self, timeout: Duration) -> Turn {
        match receive(&self.queries, timeout) {
            Ok(query) => {
                let target = ReadClusters::Target(&self.target_cluster, IsolationLevel::ReadUncommitted);
                let clusters = Clusters {
                    source: &*self.source,
                    target: &*self.target,
                    open_reader: &|| Reader::open(&*self.clients, target),
                    run_together: &|calls| self.host.run_together(calls),
                };
                // The lane may have ended meanwhile, which the next turn notices.
                let _ = self.answers.send(query.answer(&clusters));
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Turn::End,
        }
        Turn::Next(Duration::from_secs(1))
    }
}

fn time(now: Now) -> Time {
    Time { instant: now.instant.into_std(), wall_ms: now.wall_ms }
}
