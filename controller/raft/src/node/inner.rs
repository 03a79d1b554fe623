//! The state that the tasks of a node share.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use model::table::stored::OLDEST;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use crate::log::Raft;
use crate::log::proposer::RaftLog;
use crate::membership::lag::LogHistory;
use crate::membership::status::{Absence, RaftStatus};
use crate::peers::heard::Heard;
use crate::peers::network::Network;
use crate::peers::service::PeerService;
use crate::storage::backend::Storage;
use crate::storage::disk::Disk;
use crate::storage::snapshot_file::SnapshotFile;
use crate::storage::store_id::StoreId;
use crate::storage::watched::Health;
use crate::types::Metrics;
use crate::types::settings::RaftSettings;

pub(super) struct Inner {
    pub settings: RaftSettings,
    pub own: Arc<StoreId>,
    pub raft: Raft,
    pub service: PeerService,
    /// Why this node does not belong to a fleet, if it does not.
    pub absence: watch::Sender<Option<Absence>>,
    /// Held during a membership change, so that only one runs at a time.
    pub changing: Mutex<()>,
    /// When a probe of each member has last timed out, unless it has responded since.
    pub timed_out_at: parking_lot::Mutex<BTreeMap<u64, Instant>>,
    pub heard: Arc<Heard>,
    pub network: Network,
    pub status: watch::Sender<RaftStatus>,
    /// How long a leader acts without an acknowledgement from a quorum.
    pub acts_for: Duration,
    pub log_history: watch::Sender<LogHistory>,
    pub log: Arc<RaftLog>,
    /// openraft owns the data directory. This reference only shows whether it is closed.
    pub storage: Weak<dyn Storage>,
    pub disk: Weak<Disk>,
    pub file: Weak<SnapshotFile>,
    pub health: Arc<Health>,
}

impl Inner {
    /// openraft's metrics. Cloned, because openraft blocks while a reference is held.
    pub fn metrics(&self) -> Metrics {
        self.raft.metrics().borrow_watched().clone()
    }

    /// The newest format in the data directory. A new member must support it.
    pub fn format(&self) -> u8 {
        let log = self.disk.upgrade().map(|disk| disk.format());
        log.max(self.file.upgrade().map(|file| file.format())).unwrap_or(OLDEST)
    }
}
