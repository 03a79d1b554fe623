//! Sends a worker's reports to the controller leader: its *inventory* (the partitions that it runs), their progress,
//! and heartbeats. It stores the last reports, so that only changes are sent. The leader acknowledges heartbeats with a
//! *renewal* of the worker's lease.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use common::assignment::{Heartbeat, Inventory, Progress, Renewal, Up};
use common::id_ranges::IdRanges;
use common::ids::RoutePartition;
use common::net::{Closed, LeaderLink};
use tokio::time::{Instant, timeout};

use crate::clock::Moment;
use crate::engine::Engine;
use crate::rates::Rates;
use crate::supervisor::Supervisor;

/// How many unacknowledged heartbeats are remembered. A renewal for an older one does not extend the lease.
const UNACKED_HEARTBEATS_MAX: usize = 64;

/// If the queue to the leader stays full for this long, the connection is given up.
const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends a message, or reports the connection as closed after a timeout.
pub(super) async fn send(link: &LeaderLink, message: Up) -> Result<(), Closed> {
    timeout(SEND_TIMEOUT, link.send(message)).await.unwrap_or(Err(Closed))
}

/// The reports that were sent over one connection.
pub(super) struct Reporter {
    inventory: Option<Inventory>,
    progress: BTreeMap<RoutePartition, Progress>,
    /// The number of the last heartbeat. `Hello`, the first message of a connection, counts as number 0.
    last_heartbeat: u64,
    unacked_heartbeats: VecDeque<SentHeartbeat>,
}

#[derive(Clone, Copy)]
struct SentHeartbeat {
    number: u64,
    sent_at: Moment,
}

impl Reporter {
    /// The state after the hello was sent.
    pub(super) fn after_hello(now: Moment) -> Self {
        Self {
            inventory: None,
            progress: BTreeMap::new(),
            last_heartbeat: 0,
            unacked_heartbeats: VecDeque::from([SentHeartbeat { number: 0, sent_at: now }]),
        }
    }

    /// Sends the inventory if it has changed or if `force` is set.
    pub(super) async fn send_inventory<E: Engine>(
        &mut self,
        supervisor: &Supervisor<E>,
        link: &LeaderLink,
        force: bool,
    ) -> Result<(), Closed> {
        let inventory = supervisor.inventory();
        if force || self.inventory.as_ref() != Some(&inventory) {
            self.inventory = Some(inventory.clone());
            send(link, Up::Inventory(inventory)).await?;
        }
        Ok(())
    }

    /// Whether any progress was sent.
    pub(super) fn has_sent_progress(&self) -> bool {
        !self.progress.is_empty()
    }

    /// Sends progress that has changed.
    pub(super) async fn send_progress<E: Engine>(
        &mut self,
        supervisor: &Supervisor<E>,
        link: &LeaderLink,
    ) -> Result<(), Closed> {
        let mut changed: Vec<Progress> = supervisor
            .progress()
            .into_iter()
            .filter(|progress| self.progress.get(&progress.partition) != Some(progress))
            .collect();
        if changed.is_empty() {
            return Ok(());
        }
        for progress in &mut changed {
            if let Some(sent) = self.progress.insert(progress.partition.clone(), progress.clone())
                && sent.epoch == progress.epoch
                && let Some(sent_ids) = sent.schema_ids
                && let Some(ids) = &mut progress.schema_ids
            {
                ids.until.retain(|pair, until| sent_ids.until.get(pair) != Some(&*until));
                if ids.passed_keys == sent_ids.passed_keys {
                    ids.passed_keys = IdRanges::default();
                }
            }
        }
        send(link, Up::Progress(changed)).await
    }

    pub(super) async fn send_heartbeat(
        &mut self,
        link: &LeaderLink,
        rss_bytes: u64,
        rates: &Rates,
        now: Moment,
    ) -> Result<(), Closed> {
        self.last_heartbeat += 1;
        self.unacked_heartbeats.push_back(SentHeartbeat { number: self.last_heartbeat, sent_at: now });
        if self.unacked_heartbeats.len() > UNACKED_HEARTBEATS_MAX {
            self.unacked_heartbeats.pop_front();
        }
        let demands = rates.take_demands(Instant::now());
        send(link, Up::Heartbeat(Heartbeat { number: self.last_heartbeat, rss_bytes, demands })).await
    }

    /// Whether the leader has acknowledged the last heartbeat, so it has received everything before it.
    pub(super) fn is_last_heartbeat_acked(&self) -> bool {
        self.unacked_heartbeats.is_empty()
    }

    /// Removes the heartbeats up to the one that a renewal acknowledges, and returns when that one was sent.
    pub(super) fn on_renewal(&mut self, renewal: &Renewal) -> Option<Moment> {
        let mut sent_at = None;
        while let Some(heartbeat) = self.unacked_heartbeats.front().copied()
            && heartbeat.number <= renewal.heartbeat
        {
            self.unacked_heartbeats.pop_front();
            sent_at = (heartbeat.number == renewal.heartbeat).then_some(heartbeat.sent_at);
        }
        sent_at
    }
}
