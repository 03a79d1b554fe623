//! Stores what was last reported to the leader, so that only changes are sent.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use common::assignment::{Heartbeat, Inventory, Progress, Renewal, Up};
use common::ids::RoutePartition;
use common::net::{Closed, LeaderLink};
use tokio::time::{Instant, timeout};

use crate::clock::Moment;
use crate::engine::Engine;
use crate::rates::Rates;
use crate::supervisor::Supervisor;

/// The maximum number of unanswered heartbeats. More than a lease's worth means that the leader is gone.
const AWAITED_MAX: usize = 64;

/// If the queue to the leader stays full for this long, the connection is given up.
const SEND_MAX: Duration = Duration::from_secs(2);

/// Sends a message, or reports the connection as closed after a timeout.
pub(super) async fn send(link: &LeaderLink, message: Up) -> Result<(), Closed> {
    timeout(SEND_MAX, link.send(message)).await.unwrap_or(Err(Closed))
}

/// The reports that were sent over one connection.
pub(super) struct Reported {
    inventory: Option<Inventory>,
    progress: BTreeMap<RoutePartition, Progress>,
    /// The number of the last heartbeat, and the send times of unanswered ones. The hello counts as number 0.
    heartbeat: u64,
    awaited: VecDeque<(u64, Moment)>,
}

impl Reported {
    /// The state after the hello was sent.
    pub(super) fn hello(now: Moment) -> Self {
        Self { inventory: None, progress: BTreeMap::new(), heartbeat: 0, awaited: VecDeque::from([(0, now)]) }
    }

    /// Sends the inventory if it has changed or if `due` is set.
    pub(super) async fn inventory<E: Engine>(
        &mut self,
        supervisor: &Supervisor<E>,
        link: &LeaderLink,
        due: bool,
    ) -> Result<(), Closed> {
        let inventory = supervisor.inventory();
        if due || self.inventory.as_ref() != Some(&inventory) {
            self.inventory = Some(inventory.clone());
            send(link, Up::Inventory(inventory)).await?;
        }
        Ok(())
    }

    /// Whether any progress was sent.
    pub(super) fn has_progress(&self) -> bool {
        !self.progress.is_empty()
    }

    /// Sends progress that has changed.
    pub(super) async fn progress<E: Engine>(
        &mut self,
        supervisor: &Supervisor<E>,
        link: &LeaderLink,
    ) -> Result<(), Closed> {
        let changed: Vec<Progress> = supervisor
            .progress()
            .into_iter()
            .filter(|progress| self.progress.get(&progress.partition) != Some(progress))
            .collect();
        if changed.is_empty() {
            return Ok(());
        }
        self.progress.extend(changed.iter().map(|progress| (progress.partition.clone(), progress.clone())));
        send(link, Up::Progress(changed)).await
    }

    pub(super) async fn heartbeat(
        &mut self,
        link: &LeaderLink,
        rss_bytes: u64,
        rates: &Rates,
        now: Moment,
    ) -> Result<(), Closed> {
        self.heartbeat += 1;
        self.awaited.push_back((self.heartbeat, now));
        if self.awaited.len() > AWAITED_MAX {
            self.awaited.pop_front();
        }
        let demands = rates.take_demands(Instant::now());
        send(link, Up::Heartbeat(Heartbeat { number: self.heartbeat, rss_bytes, demands })).await
    }

    /// Whether the leader has answered the last heartbeat, so it has received everything before it.
    pub(super) fn is_heard(&self) -> bool {
        self.awaited.is_empty()
    }

    /// The send time of the heartbeat that a renewal answers.
    pub(super) fn sent(&mut self, renewal: &Renewal) -> Option<Moment> {
        let mut sent = None;
        while let Some((number, at)) = self.awaited.front().copied().filter(|(number, _)| *number <= renewal.heartbeat)
        {
            self.awaited.pop_front();
            sent = (number == renewal.heartbeat).then_some(at);
        }
        sent
    }
}
