//! Keeps the status of this node up to date and logs changes.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};
use tracing::{info, warn};

use super::inner::Inner;
use crate::membership::status::{Absence, RaftStatus, decide, is_only_voter};
use crate::storage::data_dir::mistaken_for;

/// How often the status is updated while openraft's metrics do not change.
const INTERVAL: Duration = Duration::from_millis(100);

impl Inner {
    /// Updates the status after each change of openraft's metrics, and periodically. Ends with openraft.
    pub async fn watch_status(&self) {
        let mut shown = self.raft.metrics();
        let mut tick = interval(INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let metrics = shown.borrow_and_update().clone();
            let now = Instant::now();
            let acked_at = if is_only_voter(&metrics) {
                Some(now)
            } else {
                metrics.last_quorum_acked.map(|at| now - at.elapsed())
            };
            let lease_end = acked_at.map(|at| at + self.acts_for).filter(|end| *end > now);
            let status = decide(&metrics, lease_end.is_some(), self.heard.recent_leader(), self.absence());
            self.log.set_lease_end(status.leads.and(lease_end));
            self.announce(status);
            tokio::select! {
                // Wake up exactly then, because another leader may act immediately afterwards.
                () = sleep_until(lease_end.unwrap_or(now)), if lease_end.is_some() => {}
                changed = shown.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                _ = tick.tick() => {}
            }
        }
    }

    fn announce(&self, status: RaftStatus) {
        self.status.send_if_modified(|known| {
            if known.leads != status.leads {
                match status.leads {
                    Some(term) => info!(controller = self.own.node, term, "this controller leads now"),
                    None => info!(controller = self.own.node, "this controller no longer leads"),
                }
            }
            if known.trouble != status.trouble
                && let Some(trouble) = &status.trouble
            {
                warn!(controller = self.own.node, trouble, "this controller cannot take part in the fleet");
            }
            let changed = *known != status;
            *known = status;
            changed
        });
    }

    /// Why this node cannot take part.
    fn absence(&self) -> Option<Absence> {
        let mistaken = self
            .heard
            .recent_mistake()
            .map(|known| Absence::because(mistaken_for(self.own.node, &known, &self.own.store)));
        mistaken.or_else(|| self.absence.borrow().clone())
    }
}
