//! Runs one controller process.
//!
//! ```text
//!  bind the port -> open the log -> serve Raft, Fleet, Admin, Health, Reflection ------------> stop
//!                                   leadership: status.leads? -> Leader -> CurrentLeader
//!                                   readiness, gauges, active clusters
//! ```
//!
//! Owns this order. Decides nothing, and has no state except the current leader.
//!
//! A stop ends the leadership first, so that workers immediately look for the next leader. Then the server refuses new
//! requests and completes running ones. The log is closed last.

mod active;
mod gate;
mod gauges;
mod leadership;
mod raft_runtime;
mod readiness;
mod server;
mod watchdog;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use leader::LeaderConfig;
use leader::clusters::ClusterAccess;
use proto::wire::{Tcp, Wire};
use raft::{OpenError, RaftNode, RaftSettings};
use tls::{Connection, Secure, TlsMode};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::base::{CurrentLeader, Server};
use raft_runtime::RaftRuntime;

pub use active::{ActiveClusters, Answer};
pub use server::Incoming;

/// How long running requests may take after the stop signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The configuration of a controller.
#[derive(Clone, Debug)]
pub struct ControllerConfig {
    /// Its node id, its peers and its data directory.
    pub raft: RaftSettings,
    /// The listen address as `HOST:PORT`, for operators, workers and peers.
    pub listen: String,
    /// Which connections it accepts. It connects to its peers in the same way.
    pub tls_mode: TlsMode,
    /// Timings of the leader.
    pub leader: LeaderConfig,
}

/// Why a controller does not start or no longer runs.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("listen {address}: cannot listen on this address: {error}; choose a free address and port of this machine")]
    Listen { address: String, error: std::io::Error },
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The data directory failed while the controller ran.
    #[error("the data directory {0}: {why}", dir.display())]
    Disk {
        dir: PathBuf,
        /// The operation, the error and the fix.
        why: String,
    },
    /// An internal error. Acknowledged changes are on disk.
    #[error("the controller failed: {0}; start it again")]
    Broken(String),
}

/// Runs a controller until `shutdown`. `readiness` contains the reason while it does not take part in a fleet with a
/// quorum. `active` is kept current for health checks, if there are any.
///
/// # Errors
/// If it cannot start, or fails.
pub async fn run(
    config: ControllerConfig,
    clusters: Arc<dyn ClusterAccess>,
    readiness: &watch::Sender<Option<String>>,
    active: Option<ActiveClusters>,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    let raft_runtime =
        RaftRuntime::start().map_err(|error| RunError::Broken(format!("its log did not start: {error}")))?;
    let node = Node::open(config, clusters, raft_runtime.handle()).await?;
    raft_runtime.handle().spawn(watchdog::run(Handle::current(), node.raft.clone()));
    let mut until_the_end = JoinSet::new();
    if let Some(active) = active {
        until_the_end.spawn(active.keep_current(node.raft.clone()));
    }
    node.run(readiness, shutdown).await
}

/// A controller with an open port and data directory that does not run yet.
pub struct Node<I> {
    incoming: I,
    raft: RaftNode,
    current_leader: CurrentLeader,
    clusters: Arc<dyn ClusterAccess>,
    leader: LeaderConfig,
}

impl Node<ReceiverStream<std::io::Result<Connection>>> {
    /// Opens the port first, so that a second process stops before it touches any file.
    async fn open(
        config: ControllerConfig,
        clusters: Arc<dyn ClusterAccess>,
        raft_runtime: &Handle,
    ) -> Result<Self, RunError> {
        let ControllerConfig { raft, listen, tls_mode, leader } = config;
        let failed = |error| RunError::Listen { address: listen.clone(), error };
        let listener = server::listen(&listen).await.map_err(failed)?;
        if let Ok(address) = listener.local_addr() {
            info!(node = raft.node, %address, "the controller is listening");
        }
        let wire: Arc<dyn Wire> = match tls_mode.clone() {
            TlsMode::Open => Arc::new(Tcp),
            TlsMode::Guarded { credentials, upgrade } => Arc::new(Secure::new(credentials, upgrade)),
        };
        let opened = raft_runtime.spawn(RaftNode::open(raft, wire)).await;
        let raft = opened.map_err(|error| RunError::Broken(format!("its log did not start: {error}")))??;
        Ok(Self::new(tls::accept(listener, tls_mode), raft, clusters, leader))
    }
}

impl<I: Incoming> Node<I> {
    /// A controller that serves these connections.
    pub fn new(incoming: I, raft: RaftNode, clusters: Arc<dyn ClusterAccess>, leader: LeaderConfig) -> Self {
        Self { incoming, raft, current_leader: CurrentLeader::default(), clusters, leader }
    }

    /// The current leader on this node.
    pub fn current_leader(&self) -> CurrentLeader {
        self.current_leader.clone()
    }

    /// Runs the controller until `shutdown`.
    pub async fn run(
        self,
        readiness: &watch::Sender<Option<String>>,
        shutdown: CancellationToken,
    ) -> Result<(), RunError> {
        let Self { incoming, raft, current_leader, clusters, leader } = self;
        let id = raft.id();
        let stop = CancellationToken::new();
        let server = Server::new(id, raft.clone(), current_leader.clone(), clusters.clone());
        let (health, health_service) = tonic_health::server::health_reporter();
        let services = (raft.clone(), server.clone());
        let mut serving = tokio::spawn(server::serve(services, health_service, leader.lease, incoming, stop.clone()));
        let mut background = JoinSet::new();
        let run_raft = {
            let raft = raft.clone();
            let stop = stop.clone();
            async move { raft.run(stop).await }
        };
        background.spawn_on(run_raft, raft.runtime());
        background.spawn(crate::operations::switch::advance_detached(server.clone()));
        background.spawn(gauges::publish(raft.clone(), current_leader.clone(), server));

        let broken = |what: String| Err(RunError::Broken(what));
        let result = tokio::select! {
            () = leadership::run(&raft, &current_leader, clusters, leader, shutdown) => Ok(()),
            never = readiness::report(&raft, &current_leader, readiness, &health) => never,
            ended = &mut serving => match ended {
                Ok(Err(error)) => broken(format!("its server stopped: {error}")),
                Err(error) => broken(format!("its server stopped: {error}")),
                Ok(Ok(())) => broken("its server stopped".to_owned()),
            },
            ended = background.join_next() => match ended {
                Some(Err(error)) => broken(format!("a task failed: {error}")),
                _ => Err(RunError::Disk {
                    dir: raft.dir().to_owned(),
                    why: raft.failure().unwrap_or_else(|| "the log has stopped".to_owned()),
                }),
            },
        };
        readiness.send_replace(Some("it is stopping".to_owned()));
        current_leader.clear();
        stop.cancel();
        finish(serving).await;
        background.shutdown().await;
        raft.stop().await;
        info!(node = id, "controller stopped");
        result
    }
}

/// Waits for running requests, but not forever, because clients can keep connections open.
async fn finish(mut serving: JoinHandle<Result<(), tonic::transport::Error>>) {
    if !serving.is_finished() && timeout(STOP_TIMEOUT, &mut serving).await.is_err() {
        warn!(after = ?STOP_TIMEOUT, "closing connections that did not end before the timeout");
        serving.abort();
    }
}
