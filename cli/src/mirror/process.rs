//! Runs a leader and a worker in this process, with a table and a connection as in a fleet. The table is only in memory,
//! because all persistent state of a mirror is in Kafka.

use std::sync::Arc;
use std::time::Duration;

use common::clock::now_ms;
use common::ids::{PoolName, RouteName, WorkerId};
use common::lag::Lag;
use common::weight::Weight;
use kafka_net::clients::KafkaClients;
use leader::net::{self, Dialer};
use leader::routes::tombstones::{Finding, describe_stale_keys};
use leader::{Leader, LeaderConfig, LeaderHandle};
use model::command_log::{CommandLog, LocalLog};
use model::table::{Command, Envelope, TopicState};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use worker::{Bounds, Dial, Dialing, RunError, WorkerConfig};

use super::args::MirrorArgs;
use super::config::MirrorConfig;
use super::watch::{MirrorView, PartitionView};
use crate::output::failure::Failure;

/// The name in the table for changes by the mirror itself.
const ACTOR: &str = "mirror";
/// How often the last check of tombstones is polled.
const TOMBSTONES_INTERVAL: Duration = Duration::from_millis(100);

/// The running leader and worker.
pub struct Process {
    leader: Leader,
    handle: LeaderHandle,
    worker: Option<JoinHandle<Result<(), RunError>>>,
    shutdown: CancellationToken,
}

impl Process {
    /// Starts both.
    pub async fn start(config: &MirrorConfig, args: &MirrorArgs) -> Result<Self, Failure> {
        let log: Arc<dyn CommandLog> = Arc::new(LocalLog::new(config.fleet.clone()));
        // These are the first entries of the log, so that the incarnation of the route is the same at each start. Stored
        // offsets contain it.
        for command in [
            Command::AddCluster(config.source.clone()),
            Command::AddCluster(config.target.clone()),
            Command::AddRoute { route: config.route.clone(), settings: config.settings.clone() },
        ] {
            let envelope = Envelope { request: None, actor: ACTOR.to_owned(), address: None, time_ms: 0, command };
            log.propose(envelope).await.map_err(broken)?;
        }
        let (dialer, net) = net::in_process();
        let leader_config = LeaderConfig { is_mirror: true, ..LeaderConfig::default() };
        let leader = Leader::start(log, Box::new(net), Arc::new(KafkaClients), leader_config).await.map_err(broken)?;
        let handle = leader.handle();
        let shutdown = CancellationToken::new();
        let worker = WorkerConfig {
            id: WorkerId::new("mirror").map_err(broken)?,
            address: "in this process".to_owned(),
            bounds: Bounds {
                lanes: usize::from(args.num_streams),
                memory_bytes: args.memory,
                total_memory_bytes: args.memory,
            },
            weight: Weight::default(),
            rack: None,
            pool: PoolName::default(),
        };
        let stop = shutdown.clone();
        let worker = tokio::spawn(async move {
            // The readiness of a mirror follows from the leader's table.
            let readiness = watch::Sender::new(None);
            worker_net::run(worker, Box::new(InProcess(dialer)), &readiness, stop).await
        });
        Ok(Self { leader, handle, worker: Some(worker), shutdown })
    }

    /// The current state of the mirror.
    pub fn view(&self) -> MirrorView {
        let mut view = MirrorView { looked: self.handle.topics_ready(), now_ms: now_ms(), ..MirrorView::default() };
        view.trouble = self.handle.topic_errors().into_values().next().map(|error| error.to_string());
        let state = self.handle.state();
        for (partition, row) in state.partitions() {
            let reported = row.assignment.owner().map(|owner| self.handle.reported(owner, partition));
            let (phase, progress) = reported.unwrap_or_default();
            let lag = view.lags.entry(partition.topic.clone()).or_insert(Lag::ZERO);
            *lag = *lag + self.handle.lag(&state, partition, row, progress.as_ref(), true);
            let diverged =
                self.handle.reached(partition, row).and_then(|it| it.offset_syncs?.diverged).unwrap_or_default();
            view.partitions.insert(partition.source(), PartitionView { phase, progress, diverged });
        }
        for route in state.routes().keys() {
            let (new_topics, basis) = self.handle.new_topics(&state, route);
            view.lags.extend(new_topics);
            view.topics_basis = Some(basis);
        }
        for ((route, name), topic) in state.topics() {
            let lag = view.lags.entry(name.clone()).or_insert(Lag::ZERO);
            *lag = *lag + self.handle.lag_beyond(route, name, topic);
            if let Some(TopicState::Waiting(reason)) = state.topic_state(route, name) {
                view.waiting.insert(name.clone(), reason);
            } else if let Some(reason) = &topic.extra_partitions {
                view.extra_partitions.insert(name.clone(), reason.clone());
            }
        }
        view
    }

    /// Fails if the source has removed tombstones before this run could copy them.
    pub async fn check_tombstones(&self, route: &RouteName) -> Result<(), Failure> {
        let is_undecided =
            |it: &Finding| (it.is_pending || it.is_unchecked) && it.stale_keys == 0 && it.error.is_none();
        while self.handle.tombstones().refresh(route).await.is_some_and(|findings| findings.values().any(is_undecided))
        {
            tokio::time::sleep(TOMBSTONES_INTERVAL).await;
        }
        let mut lines = Vec::new();
        for (topic, finding) in self.handle.tombstones().of(route) {
            if finding.stale_keys > 0 {
                lines.push(format!("{topic}: {}", describe_stale_keys(finding.stale_keys)));
            } else if finding.is_too_large {
                tracing::warn!(%topic, "tombstones may have been missed, and the topic is too large to compare its keys");
            } else if let Some(error) = finding.error.filter(|_| finding.is_unchecked) {
                tracing::warn!(%topic, %error, "tombstones may have been missed, and that cannot be checked");
            }
        }
        if lines.is_empty() {
            return Ok(());
        }
        let text = "all records are copied, but deleted keys live on; write their tombstones to the source again, or \
                    delete these target topics and copy them from the earliest offset under a new group.id:";
        Err(Failure::failed(text).with_lines(lines))
    }

    /// Waits until the leader or the worker fails. Cancel-safe.
    pub async fn broken(&mut self) -> Failure {
        let Some(worker) = &mut self.worker else { return std::future::pending().await };
        tokio::select! {
            ended = worker => {
                self.worker = None;
                match ended {
                    Ok(Ok(())) => broken("the worker ended"),
                    Ok(Err(error)) => broken(error),
                    Err(error) => broken(error),
                }
            }
            end = self.leader.ended() => broken(format_args!("the leader ended: {end:?}")),
        }
    }

    /// Makes the worker finish the in-flight records and store their offsets.
    pub fn drain(&self) {
        self.shutdown.cancel();
    }

    /// Waits until the worker has finished. Cancel-safe.
    pub async fn drained(&mut self) -> Result<(), Failure> {
        let Some(worker) = &mut self.worker else { return Ok(()) };
        let ended = worker.await;
        self.worker = None;
        match ended {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(Failure::failed(error.to_string())),
            Err(error) => Err(Failure::failed(format!("the worker failed while it finished its records: {error}"))),
        }
    }

    /// Ends the leader.
    pub async fn end(self) {
        self.leader.stop().await;
    }
}

/// The connection from the worker to the leader.
struct InProcess(Dialer);

impl Dial for InProcess {
    fn dial(&mut self) -> Dialing<'_> {
        Box::pin(self.0.dial())
    }
}

fn broken(error: impl std::fmt::Display) -> Failure {
    Failure::failed(format!("the mirror cannot continue: {error}"))
}
