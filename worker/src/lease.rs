//! Stores when the controller leader last renewed this worker's lease by responding to a heartbeat. A worker without a
//! recent renewal is *detached*.

use std::time::Duration;

use common::assignment::Renewal;
use parking_lot::Mutex;

use crate::clock::Moment;

/// The heartbeat interval until the leader sends one.
const DEFAULT_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The lease until the leader sends one.
const DEFAULT_LEASE: Duration = Duration::from_secs(5);

/// The state of the connection to the leader. The session updates it, and the copying threads read it, because stricter
/// rules apply to the offset commits of a detached worker. A lease is not a permission to write: its end stops no
/// partition.
#[derive(Debug)]
pub struct Lease(Mutex<State>);

#[derive(Clone, Copy, Debug)]
struct State {
    /// Whether the connection has stayed open since the last renewal.
    is_connected: bool,
    renewed_at: Moment,
    heartbeat_interval: Duration,
    lease: Duration,
}

impl Lease {
    /// Starts as if the lease was just renewed.
    pub fn new(now: Moment) -> Self {
        Self(Mutex::new(State {
            is_connected: true,
            renewed_at: now,
            heartbeat_interval: DEFAULT_HEARTBEAT_INTERVAL,
            lease: DEFAULT_LEASE,
        }))
    }

    fn state(&self) -> State {
        *self.0.lock()
    }

    /// Records a renewal. `sent_at` is the time when the acknowledged heartbeat was sent.
    pub fn renew(&self, renewal: &Renewal, sent_at: Moment) {
        let mut state = self.0.lock();
        let renewed_at = state.renewed_at.max(sent_at);
        *state = State { is_connected: true, renewed_at, heartbeat_interval: renewal.every, lease: renewal.lease };
    }

    /// Records that the connection is closed.
    pub fn disconnect(&self) {
        self.0.lock().is_connected = false;
    }

    /// Whether no leader currently serves the session: the connection is closed, or the last renewal is more than two
    /// heartbeats ago.
    pub fn is_detached(&self, now: Moment) -> bool {
        let state = self.state();
        !state.is_connected || now.since(state.renewed_at) > state.heartbeat_interval * 2
    }

    /// The heartbeat interval that the leader requests.
    pub fn heartbeat_interval(&self) -> Duration {
        self.state().heartbeat_interval
    }

    /// How long the leader waits for a heartbeat before it reassigns the partitions of this worker.
    pub fn duration(&self) -> Duration {
        self.state().lease
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[test]
    fn a_renewal_counts_from_the_time_of_its_heartbeat() {
        let instant = Instant::now();
        let start = Moment::at(instant);
        let lease = Lease::new(start);
        let every = Duration::from_millis(200);
        lease.renew(
            &Renewal { heartbeat: 1, every, lease: every * 5, ..Renewal::default() },
            Moment::at(instant + every),
        );
        assert!(!lease.is_detached(Moment::at(instant + every * 3)));
        assert!(lease.is_detached(Moment::at(instant + every * 3 + Duration::from_millis(1))));
        lease.renew(&Renewal { heartbeat: 0, every, lease: every * 5, ..Renewal::default() }, start);
        assert!(!lease.is_detached(Moment::at(instant + every * 3)), "an older renewal takes nothing away");
        lease.disconnect();
        assert!(lease.is_detached(Moment::at(instant + every)), "at once");
        lease.renew(
            &Renewal { heartbeat: 2, every, lease: every * 5, ..Renewal::default() },
            Moment::at(instant + every),
        );
        assert!(!lease.is_detached(Moment::at(instant + every)));
    }
}
