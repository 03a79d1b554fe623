//! What a leader remembers between the steps of switches. The next leader starts without it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::Revision;
use consistent::failover::Offsets;
use kafka_core::client::reader::Reader;
use leader::routes::fence::SourceHold;
use leader::routes::schemas::subjects::LastPass;
use logs::last_copy::Searches;
use model::switch::{Machine, Obstacle};
use model::table::State;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A switch without a request for this long is interrupted. The CLI sends two in a second.
const INTERRUPTED_AFTER: Duration = Duration::from_secs(3);

/// By the id of the switch. Cheap to clone.
#[derive(Clone, Default)]
pub struct SwitchRuns(Arc<Mutex<BTreeMap<Revision, Arc<SwitchRun>>>>);

#[derive(Default)]
pub struct SwitchRun {
    /// Locked for a whole step, so that neither a second step nor a cancellation overtakes it.
    pub work: tokio::sync::Mutex<SwitchWork>,
    /// When the last request of a client has ended.
    requested_at: Mutex<Option<Instant>>,
    /// Why the last step was refused or has failed.
    failure: Mutex<Option<String>>,
    /// Whether an operator has repeated the command since the last step.
    is_restarted: AtomicBool,
}

#[derive(Default)]
pub struct SwitchWork {
    pub machine: Machine,
    pub searches: OpenSearches,
    /// Whether both clusters are known to return producer ids. That check can take a scratch topic, so it passes once.
    pub has_checked_producer_ids: bool,
    /// Set once the last pass over the schemas has begun.
    pub schemas: Option<LastPass>,
    pub fence: SourceFence,
    /// Set once a consistent failover has appended its cut, or has found that it cannot.
    pub cut: Option<Result<CompletedCut, String>>,
}

#[derive(Clone)]
pub struct CompletedCut {
    pub point_ms: i64,
    pub flaws: Vec<String>,
    pub offsets: Offsets,
}

/// Whether a planned switch with `--fence on` keeps its source closed. `operations/switch/fence.rs` has the transitions.
#[derive(Default)]
pub enum SourceFence {
    #[default]
    Open,
    Closing {
        hold: SourceHold,
        since: Instant,
    },
    /// The brokers deny writes, and the end offsets were read after that.
    Closed {
        _hold: SourceHold,
        since: Instant,
    },
    /// An attempt has failed. Without this pause, a detached switch would close and open the source in each step.
    Reopened {
        until: Instant,
        obstacle: Obstacle,
    },
}

impl SourceFence {
    pub fn held_since(&self) -> Option<Instant> {
        match self {
            Self::Closing { since, .. } | Self::Closed { since, .. } => Some(*since),
            Self::Open | Self::Reopened { .. } => None,
        }
    }

    pub fn confirm(&mut self) {
        *self = match std::mem::take(self) {
            Self::Closing { hold, since } => Self::Closed { _hold: hold, since },
            other => other,
        };
    }
}

/// The searches of the target that the last step has not finished.
#[derive(Default)]
pub struct OpenSearches {
    pub searches: Searches,
    /// Their connections, and the configuration of these. The mutex only makes the reader `Sync`.
    pub reader: Option<(ClusterConfig, Mutex<Reader>)>,
}

impl SwitchRuns {
    pub fn of(&self, id: Revision) -> Arc<SwitchRun> {
        self.0.lock().entry(id).or_default().clone()
    }

    /// Forgets the switches that have left the table.
    pub fn forget_ended(&self, state: &State) {
        let switches = state.routes().values().flat_map(|route| &route.switches);
        let ids: BTreeSet<Revision> = switches.map(|switch| switch.id).collect();
        self.0.lock().retain(|id, _| ids.contains(id));
    }
}

impl SwitchRun {
    pub fn end_request(&self) {
        *self.requested_at.lock() = Some(Instant::now());
    }

    pub fn record_restart(&self) {
        self.is_restarted.store(true, Ordering::Relaxed);
    }

    /// Whether `record_restart` was called since the last call of this.
    pub fn take_restart(&self) -> bool {
        self.is_restarted.swap(false, Ordering::Relaxed)
    }

    /// Opens the source of a switch whose client has stopped sending requests.
    pub fn open_source_if_interrupted(&self) {
        if self.is_interrupted()
            && let Ok(mut work) = self.work.try_lock()
        {
            work.fence = SourceFence::Open;
        }
    }

    pub fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock() = failure;
    }

    pub fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    pub fn is_interrupted(&self) -> bool {
        let is_idle = self.work.try_lock().is_ok();
        is_idle && self.requested_at.lock().is_none_or(|at| at.elapsed() > INTERRUPTED_AFTER)
    }
}
