//! The current leadership on this node. The leadership loop sets and clears it. The services read it, and close their
//! streams when it ends.

use std::sync::Arc;

use leader::LeaderHandle;
use leader::net::Dialer;
use model::condition::Onsets;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::history::History;
use super::reachability::Responses;
use super::switches::SwitchRuns;

/// Holds the leadership on this node. Cheap to clone.
#[derive(Clone)]
pub struct CurrentLeader(Arc<watch::Sender<Option<Leadership>>>);

#[derive(Clone)]
pub struct Leadership {
    pub term: u64,
    /// The interface for operators' requests.
    pub handle: LeaderHandle,
    /// The entry point for workers' connections.
    pub dialer: Dialer,
    pub(crate) history: History,
    pub(crate) switches: SwitchRuns,
    pub(crate) responses: watch::Sender<Responses>,
    pub(crate) onsets: Arc<Mutex<Onsets>>,
    /// Cancelled when the leadership ends.
    pub over: CancellationToken,
}

impl Default for CurrentLeader {
    fn default() -> Self {
        Self(Arc::new(watch::channel(None).0))
    }
}

impl CurrentLeader {
    /// Sets the current leadership. Its barrier entry must be committed.
    pub fn set(&self, term: u64, handle: LeaderHandle, dialer: Dialer) {
        self.0.send_replace(Some(Leadership {
            term,
            handle,
            dialer,
            history: History::default(),
            switches: SwitchRuns::default(),
            responses: watch::Sender::default(),
            onsets: Arc::default(),
            over: CancellationToken::new(),
        }));
    }

    /// Ends the current leadership, if any, and all its streams.
    pub fn clear(&self) {
        if let Some(leading) = self.0.send_replace(None) {
            leading.over.cancel();
        }
    }

    pub fn leading(&self) -> Option<Leadership> {
        self.0.borrow().clone()
    }

    /// Notifies when a leadership starts or ends.
    pub fn changes(&self) -> watch::Receiver<Option<Leadership>> {
        self.0.subscribe()
    }
}
