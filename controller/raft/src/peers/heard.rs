//! Recent messages from peers that concern this node's status.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// After this time, a leader's message no longer counts.
const RECENT: Duration = Duration::from_secs(1);
/// Leaders repeat their requests every few hundred milliseconds, candidates every second or two.
const MISTAKEN_RECENT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Heard {
    leader: Mutex<Option<(u64, Instant)>>,
    mistaken: Mutex<Option<(String, Instant)>>,
}

impl Heard {
    /// Records an accepted append or heartbeat of a leader.
    pub fn leader(&self, node: u64) {
        *self.leader.lock() = Some((node, Instant::now()));
    }

    /// Records that a peer addressed another store under this node's id.
    pub fn mistaken_for(&self, store: &str) {
        *self.mistaken.lock() = Some((store.to_owned(), Instant::now()));
    }

    /// The leader whose message arrived within the last second.
    pub fn recent_leader(&self) -> Option<u64> {
        let heard = *self.leader.lock();
        heard.filter(|(_, at)| at.elapsed() < RECENT).map(|(node, _)| node)
    }

    /// The store that peers recently expected under this node's id.
    pub fn recent_mistake(&self) -> Option<String> {
        let mistaken = self.mistaken.lock();
        mistaken.as_ref().filter(|(_, at)| at.elapsed() < MISTAKEN_RECENT).map(|(store, _)| store.clone())
    }
}
