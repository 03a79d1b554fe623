//! Sends a worker's reports to the controller leader: its *inventory* (the partitions that it runs), their progress,
//! and heartbeats. It stores the last reports, so that only changes are sent. The leader acknowledges heartbeats with a
//! *renewal* of the worker's lease.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use common::assignment::{Heartbeat, Inventory, Progress, Renewal, Up};
use common::id_ranges::IdRanges;
use common::ids::{RouteName, RoutePartition};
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
    leader_clock: Option<LeaderClock>,
}

/// When the leader sent its last renewal, and when that arrived. Times that are converted with it are too early by the
/// delay of the link, and never too late, however long a heartbeat takes and whatever the worker's own clock says.
#[derive(Clone, Copy)]
struct LeaderClock {
    sent_ms: i64,
    received_at: Instant,
}

impl LeaderClock {
    fn ms_at(self, time: Instant) -> i64 {
        let millis = |span: Duration| i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
        // One of the two spans is zero.
        self.sent_ms.saturating_add(millis(time - self.received_at) - millis(self.received_at - time))
    }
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
            leader_clock: None,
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

    pub(super) async fn send_heartbeat<E: Engine>(
        &mut self,
        supervisor: &Supervisor<E>,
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
        let complete_at_ms = self.complete_at_ms(&supervisor.caught_up_times());
        send(link, Up::Heartbeat(Heartbeat { number: self.last_heartbeat, rss_bytes, demands, complete_at_ms })).await
    }

    /// See `Heartbeat::complete_at_ms`. The reports that were sent decide which partitions count, so that the leader
    /// applies each time to the same ones.
    fn complete_at_ms(&self, caught_up: &BTreeMap<RoutePartition, Instant>) -> BTreeMap<RouteName, i64> {
        let (Some(inventory), Some(clock)) = (&self.inventory, self.leader_clock) else { return BTreeMap::new() };
        let mut routes = BTreeMap::<&RouteName, Option<Instant>>::new();
        for running in &inventory.running {
            let progress = self.progress.get(&running.partition).filter(|progress| progress.epoch == running.epoch);
            if progress.is_some_and(|progress| progress.next_offset.is_some() && !progress.source_silent) {
                let at = caught_up.get(&running.partition).copied();
                routes
                    .entry(&running.partition.route)
                    .and_modify(|earliest| *earliest = at.min(*earliest))
                    .or_insert(at);
            }
        }
        routes.into_iter().filter_map(|(route, at)| Some((route.clone(), clock.ms_at(at?)))).collect()
    }

    /// Whether the leader has acknowledged the last heartbeat, so it has received everything before it.
    pub(super) fn is_last_heartbeat_acked(&self) -> bool {
        self.unacked_heartbeats.is_empty()
    }

    /// Removes the heartbeats up to the one that a renewal acknowledges, and returns when that one was sent.
    pub(super) fn on_renewal(&mut self, renewal: &Renewal) -> Option<Moment> {
        self.leader_clock = Some(LeaderClock { sent_ms: renewal.sent_ms, received_at: Instant::now() });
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
