//! One node of the replicated log.

mod confirmation;
mod connections;
mod founding;
mod inner;
mod log_limit;
#[cfg(test)]
mod log_limit_test;
mod members;
#[cfg(test)]
mod members_test;
mod removal;
mod status_watch;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use model::command_log::{CommandLog, ProposeError};
use model::table::stored::{NEWEST, PREVIOUS, Unreadable};
use openraft::{Config, ReadPolicy, SnapshotPolicy};
use proto::MESSAGE_BYTES_MAX;
use proto::v1::raft_server::RaftServer;
use proto::wire::Wire;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::backup::Backup;
use crate::log::Raft;
use crate::log::log_store::LogStore;
use crate::log::proposer::RaftLog;
use crate::log::state_machine::StateMachine;
use crate::log::table::Table;
use crate::membership::status::{ControllerView, RaftStatus};
use crate::peers::heard::Heard;
use crate::peers::network::Network;
use crate::peers::service::PeerService;
use crate::storage::backend::Storage;
use crate::storage::data_dir::DataDir;
use crate::types::settings::{OpenError, RaftSettings, RaftTuning};
use inner::Inner;

pub use confirmation::Confirmation;

/// How long a linearizable read waits for a quorum.
const LINEARIZE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a stop waits for pending writes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct RaftNode(Arc<Inner>);

impl fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftNode").field("own", &self.0.own).finish_non_exhaustive()
    }
}

impl RaftNode {
    /// Opens or creates the data directory and starts the node. Needs no peer, but refuses to run beside
    /// one that is too old.
    ///
    /// # Errors
    /// With the directory and the fix.
    pub async fn open(settings: RaftSettings, wire: Arc<dyn Wire>) -> Result<Self, OpenError> {
        let checks_entries = std::env::var("REPLISOME_CHECK_INVARIANTS").is_ok_and(|value| value == "1");
        Self::open_with(settings, wire, RaftTuning { checks_entries, ..RaftTuning::default() }).await
    }

    pub(super) async fn open_with(
        settings: RaftSettings,
        wire: Arc<dyn Wire>,
        tuning: RaftTuning,
    ) -> Result<Self, OpenError> {
        settings.validate()?;
        let dir = settings.dir.clone();
        let node = settings.node;
        // sled may also panic on data that it cannot read.
        let open = move || DataDir::open(&dir, node).and_then(|opened| opened.measure(&dir).map(|()| opened));
        let opened = spawn_blocking(open).await;
        let damaged = |what: String| OpenError::Damaged { dir: settings.dir.clone(), what };
        let opened = opened.unwrap_or_else(|panic| Err(damaged(panic.to_string())))?;
        let node = Self::start(settings, opened, wire, tuning).await?;
        let Some(ControllerView { id, software: version, .. }) = node.older_member().await else { return Ok(node) };
        node.stop().await;
        Err(OpenError::OlderMember { id, version })
    }

    /// A running member from before the previous release. None can take part in a fleet that has that release's format.
    async fn older_member(&self) -> Option<ControllerView> {
        if self.0.format() >= PREVIOUS || self.voters() == 0 {
            return None;
        }
        self.controllers().await.into_iter().find(|member| member.lacks_format(PREVIOUS))
    }

    /// Like `open`, with another medium and another network than a real directory and TCP.
    ///
    /// # Errors
    /// If the content of the medium belongs to another node, or is damaged.
    pub async fn open_on(
        settings: RaftSettings,
        storage: Arc<dyn Storage>,
        wire: Arc<dyn Wire>,
        tuning: RaftTuning,
    ) -> Result<Self, OpenError> {
        settings.validate()?;
        let opened = DataDir::on(storage, &settings.dir, settings.node)?;
        Self::start(settings, opened, wire, tuning).await
    }

    async fn start(
        settings: RaftSettings,
        DataDir { id, disk, file, held, health }: DataDir,
        wire: Arc<dyn Wire>,
        tuning: RaftTuning,
    ) -> Result<Self, OpenError> {
        let node = settings.node;
        let dir = settings.dir.display();
        let fsync_p99_ms = health.sync_p99_ms();
        info!(controller = node, store = id.store, %dir, fsync_p99_ms, "opened the data directory");

        let failed = |text: String| OpenError::Log { dir: settings.dir.clone(), text };
        let own = Arc::new(id);
        let disk = Arc::new(disk);
        let file = Arc::new(file);
        let table = Arc::new(Table::empty(tuning.checks_entries));
        let format = disk.format().max(file.format());
        if format > NEWEST {
            let problem = Unreadable::Format(format).to_string();
            return Err(OpenError::Refused { dir: settings.dir.clone(), problem });
        }
        let storage = Arc::downgrade(&disk.storage);
        let log = Arc::downgrade(&disk);
        let snapshot = Arc::downgrade(&file);
        let machine = StateMachine::new(table.clone(), file, node, held).map_err(|error| failed(error.to_string()))?;
        let network = Network::new(own.clone(), wire.clone());
        let acts_for = tuning.acts_for;
        let config = Arc::new(config(tuning).validate().map_err(|error| failed(error.to_string()))?);
        let raft = Raft::new(node, config, network.clone(), LogStore::new(disk), machine)
            .await
            .map_err(|error| failed(error.to_string()))?;
        network.watch_metrics(raft.metrics());
        // When openraft responds, its metrics contain the stored members. Before that, the store of any sender would be
        // accepted.
        raft.with_raft_state(|_| ()).await.map_err(|error| failed(error.to_string()))?;

        let heard = Arc::<Heard>::default();
        Ok(Self(Arc::new(Inner {
            service: PeerService::new(
                own.clone(),
                settings.advertise.clone(),
                raft.clone(),
                heard.clone(),
                health.clone(),
                wire,
            ),
            log: Arc::new(RaftLog::start(raft.clone(), table)),
            absence: watch::Sender::default(),
            changing: Mutex::default(),
            timed_out_at: parking_lot::Mutex::default(),
            status: watch::Sender::default(),
            log_history: watch::Sender::default(),
            acts_for,
            storage,
            disk: log,
            file: snapshot,
            health,
            settings,
            own,
            raft,
            heard,
            network,
        })))
    }

    /// The gRPC service for peers.
    pub fn service(&self) -> RaftServer<PeerService> {
        RaftServer::new(self.0.service.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Creates the fleet if this is the node's task, completes interrupted membership changes, and keeps `status` up
    /// to date. Runs until cancelled, or until the log stops.
    pub async fn run(&self, shutdown: CancellationToken) {
        let belong = async {
            self.0.wait_for_successor().await;
            founding::found(&self.0).await;
            removal::watch(&self.0).await
        };
        let run = async {
            tokio::select! {
                () = self.0.watch_status() => {}
                never = belong => never,
                never = founding::warn_if_outgrown(&self.0) => never,
                never = self.0.settle_members() => never,
                never = self.0.keep_connected() => never,
                never = self.0.sample_log() => never,
                never = self.0.limit_log() => never,
            }
        };
        shutdown.run_until_cancelled(run).await;
        self.0.status.send_replace(RaftStatus::default());
    }

    /// The runtime on which the node was opened. `run` belongs there too.
    pub fn runtime(&self) -> &Handle {
        &self.0.network.runtime
    }

    /// A muted node sends no heartbeats, entries or vote requests.
    pub fn set_muted(&self, is_muted: bool) {
        self.0.network.set_muted(is_muted);
    }

    /// The log for commands, and the table.
    pub fn log(&self) -> Arc<dyn CommandLog> {
        self.0.log.clone()
    }

    /// The current status of this node. `run` keeps it up to date.
    pub fn status(&self) -> watch::Receiver<RaftStatus> {
        self.0.status.subscribe()
    }

    /// Returns when the local table contains every change that was acknowledged before the call.
    ///
    /// # Errors
    /// `NotLeader` if this node does not lead, or cannot reach a quorum within a second.
    pub async fn linearize(&self) -> Result<(), ProposeError> {
        match timeout(LINEARIZE_TIMEOUT, self.0.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(ProposeError::NotLeader),
        }
    }

    /// The current local table; `None` while this node does not belong to a fleet.
    pub fn backup(&self) -> Option<Backup> {
        if !self.status().borrow().initialized {
            return None;
        }
        let (term, applied) = self.position();
        Some(Backup::of(self.log().read().clone(), self.0.own.node, term, applied))
    }

    pub fn id(&self) -> u64 {
        self.0.own.node
    }

    /// Why the log has stopped, with the fix; `None` while it runs.
    pub fn failure(&self) -> Option<String> {
        let stopped = self.0.metrics().running_state.err()?;
        Some(self.0.health.failure().unwrap_or_else(|| format!("the log has stopped: {stopped}")))
    }

    pub fn dir(&self) -> &Path {
        &self.0.settings.dir
    }

    /// The current term, and the last applied log index.
    pub fn position(&self) -> (u64, u64) {
        let metrics = self.0.metrics();
        (metrics.current_term, metrics.last_applied.map_or(0, |last| last.index))
    }

    #[cfg(test)]
    pub(super) fn store(&self) -> &str {
        &self.0.own.store
    }

    /// The index of the last log entry.
    #[cfg(test)]
    pub(super) fn last_index(&self) -> u64 {
        self.0.metrics().last_log_index.unwrap_or(0)
    }

    /// The index of the last purged entry.
    #[cfg(test)]
    pub(super) fn purged(&self) -> u64 {
        self.0.metrics().purged.map_or(0, |purged| purged.index)
    }

    /// Stops the node and closes its data directory.
    pub async fn stop(self) {
        if let Err(error) = self.0.raft.shutdown().await {
            error!(%error, "could not shut down the log");
        }
        self.0.network.close();
        let closed = async {
            while self.0.storage.strong_count() > 0 {
                sleep(Duration::from_millis(5)).await;
            }
        };
        if timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            error!("the data directory is still open after the shutdown");
        }
    }
}

fn config(RaftTuning { snapshot_entries, keep_entries, election_ms, .. }: RaftTuning) -> Config {
    Config {
        cluster_name: "replisome".to_owned(),
        // A follower gets one heartbeat at a time. So the lease must outlast two round trips and this interval.
        heartbeat_interval: 100,
        election_timeout_min: election_ms.start,
        election_timeout_max: election_ms.end,
        // A restarted leader would request votes at once, and depose the one that was elected meanwhile.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_entries),
        max_in_snapshot_log_to_keep: keep_entries,
        ..Config::default()
    }
}
