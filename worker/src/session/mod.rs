//! The worker's session with the leading controller. The worker sends heartbeats, progress and *inventories* (the
//! partitions that it runs). It receives *snapshots* (the partitions that it should run).
//!
//! Owns one session from registration to end. A lost connection never stops copying: without a leader, assigned
//! partitions continue.
//!
//! - A *fleet* is one installation: its controllers and its workers.
//! - A *grant* is an entry of a snapshot: the right to copy one partition.
//! - To *release* a partition is to stop copying it, wait for its in-flight records, and commit its offset.
//! - The *lease* is how long the leader keeps partitions assigned to a worker that sends no heartbeats. Each heartbeat
//!   response renews it. The worker stops no partition when it expires.
//! - The worker is *attached* while it is connected and the last renewal is at most two heartbeat intervals old.
//!   Otherwise it is *detached*.
//! - `Up` messages go to the leader, and `Down` messages come from it.
//! - A `Moment` is like an `Instant`, but also counts the time during which the machine was suspended.
//!
//! ```text
//! connect -> send Hello and the inventory -> handle events:
//!
//!   a snapshot arrives                  -> start and stop partitions
//!   a partition changes its state       -> send the inventory and progress
//!   the worker is detached              -> connect again
//!   the leader has ended the session    -> release all partitions, then register a new session
//!   the leader belongs to another fleet -> connect again, or join that fleet if no partition runs
//!   the leader sends a fatal refusal    -> release all partitions, then fail
//!   the worker is shut down             -> send Draining, release all partitions, send the inventory, then end
//! ```

mod reporter;

use std::pin::pin;
use std::time::Duration;

use common::assignment::{Down, Hello, RELEASE_TIMEOUT, Refusal, RefusalKind, Up};
use common::backoff::Backoff;
use common::net::{Closed, LeaderLink};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use crate::clock::Moment;
use crate::dial::Dial;
use crate::engine::Engine;
use crate::host::Host;
use crate::lease::Lease;
use crate::rates::Rates;
use crate::session::reporter::{Reporter, send};
use crate::supervisor::Supervisor;

/// The interval of progress reports until a heartbeat response specifies the interval.
const DEFAULT_PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How often the complete inventory is sent even if nothing has changed.
pub const INVENTORY_EVERY: Duration = Duration::from_secs(30);
/// The time limit for releasing all partitions on shutdown: `RELEASE_TIMEOUT` for the in-flight records, and as long
/// again for the last offset commit.
const DRAIN_TIMEOUT: Duration = RELEASE_TIMEOUT.saturating_mul(2);
/// How long a worker waits, after it has released everything, until its leader has recorded the releases. Otherwise
/// other workers get the partitions only when the leader detects that the worker is gone.
const RELEASE_CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to read messages that were received before the connection was lost.
const PENDING_REFUSAL_TIMEOUT: Duration = Duration::from_millis(100);
/// The delay before the next connection attempt.
const BACKOFF: Backoff = Backoff::from_millis(50, 1_000);

/// Why a worker ended by itself.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// Another process uses this worker id.
    #[error("{0}")]
    InUse(String),
    #[error("the controller refused this worker: {0}")]
    Refused(String),
    #[error("thread {0} panicked; records since its last committed offset will be copied again")]
    ThreadPanicked(String),
    /// Partitions that could not be released in time on shutdown.
    #[error(
        "{0} partitions could not be released in time; records since their last committed offset will be copied again"
    )]
    NotReleased(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The worker was shut down, and all partitions are released.
    Shutdown,
    /// The leader ended the session, and all partitions are released. The worker must register a new session.
    Expired,
}

/// One session of the worker.
pub(crate) struct Session<'a, E> {
    /// The first message on each connection. The first snapshot sets its `fleet`, so that controllers of another fleet
    /// are detected after a reconnect.
    pub hello: Hello,
    /// Copies the records of the running partitions, on its own threads.
    pub engine: &'a E,
    /// Starts and stops partitions.
    pub supervisor: Supervisor<E>,
    /// Provides the memory usage of the process, which heartbeats report.
    pub host: &'a dyn Host,
    pub lease: &'a Lease,
    /// This worker's shares of the routes' rate limits. The leader divides each limit among the workers.
    pub rates: &'a Rates,
    /// The reason why the worker is not ready; `None` while it is attached.
    pub unready_reason: &'a watch::Sender<Option<String>>,
    pub shutdown: CancellationToken,
}

/// Why a connection ended.
enum Disconnect {
    /// The connection was lost. Connect again.
    Lost,
    /// Another process with this worker id is connected. The worker retries for the duration `lease`, then fails.
    InUse { text: String, lease: Duration },
    /// The leader has ended the session.
    Expired(String),
    /// The controllers belong to another fleet than this worker.
    OtherFleet(String),
    /// The worker must stop.
    Fatal(RunError),
}

impl From<Closed> for Disconnect {
    fn from(_: Closed) -> Self {
        Self::Lost
    }
}

impl<E: Engine> Session<'_, E> {
    /// Runs the session until shutdown or until the leader ends it, then releases all partitions.
    pub async fn run(mut self, dial: &mut dyn Dial) -> Result<SessionEnd, RunError> {
        let mut retries = 0;
        let mut in_use_since: Option<Instant> = None;
        let mut last_fleet_warning = String::new();
        loop {
            let dial_started = Instant::now();
            let Some(dial_result) = self.while_disconnected(dial.dial()).await? else { break };
            let dial_took = dial_started.elapsed();
            let outcome = match dial_result {
                Ok(mut link) => match self.run_connection(&mut link, dial).await {
                    Err(Disconnect::Lost) => {
                        Err(pending_refusal(&mut link).await.map_or(Disconnect::Lost, disconnect_for))
                    }
                    outcome => outcome,
                },
                Err(Closed) => Err(Disconnect::Lost),
            };
            self.lease.disconnect();
            if self.unready_reason.borrow().is_none() {
                retries = 0;
            }
            self.unready_reason.send_replace(Some("no controller serves this worker".to_owned()));
            if !matches!(outcome, Err(Disconnect::InUse { .. })) {
                in_use_since = None;
            }
            match outcome {
                Ok(()) => return Ok(SessionEnd::Shutdown),
                Err(Disconnect::Lost) => {}
                Err(Disconnect::InUse { text, lease }) => {
                    let since = *in_use_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= lease {
                        self.drain().await?;
                        return Err(RunError::InUse(text));
                    }
                }
                Err(Disconnect::Expired(why)) => {
                    tracing::warn!(
                        why,
                        "the leader ended this session; releasing all partitions, then registering a new one"
                    );
                    self.drain().await?;
                    return Ok(SessionEnd::Expired);
                }
                Err(Disconnect::OtherFleet(why)) if self.supervisor.is_idle() => {
                    tracing::warn!(why, "this worker copies nothing, so it joins the other fleet");
                    return Ok(SessionEnd::Expired);
                }
                // The worker's own controllers may have lost their data, and an operator may restore it from a backup.
                // Until then the last snapshot stays valid.
                Err(Disconnect::OtherFleet(why)) => {
                    let text = format!(
                        "{why}; it continues to copy. Restore its fleet from a backup, or restart it to join the other \
                         fleet"
                    );
                    if text != last_fleet_warning {
                        tracing::warn!("{text}");
                        last_fleet_warning.clone_from(&text);
                    }
                    self.unready_reason.send_replace(Some(text));
                }
                Err(Disconnect::Fatal(error)) => {
                    if matches!(error, RunError::Refused(_)) {
                        self.drain().await?;
                    }
                    return Err(error);
                }
            }
            // A new leader waits only briefly for workers to reconnect, and assumes one attempt per second. So the time
            // that a slow attempt took counts towards the backoff.
            let backoff = BACKOFF.jittered(retries, self.hello.session).saturating_sub(dial_took);
            if self.while_disconnected(tokio::time::sleep(backoff)).await?.is_none() {
                break;
            }
            retries = retries.saturating_add(1);
            // Failed partition starts are retried even without a leader: their credentials may have been corrected.
            if self.supervisor.has_failed_starts() {
                self.supervisor.reconcile(Instant::now());
            }
        }
        self.drain().await?;
        Ok(SessionEnd::Shutdown)
    }

    /// Runs `work` without a connection, while assigned partitions continue. Returns `None` on shutdown.
    async fn while_disconnected<T>(&mut self, work: impl Future<Output = T>) -> Result<Option<T>, RunError> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return Ok(Some(done)),
                () = self.engine.changed() => self.supervisor.reconcile(Instant::now()),
                thread = self.engine.panicked_thread() => return Err(RunError::ThreadPanicked(thread)),
                () = self.shutdown.cancelled() => return Ok(None),
            }
        }
    }

    /// Handles one connection from the first to the last message.
    async fn run_connection(&mut self, link: &mut LeaderLink, dial: &mut dyn Dial) -> Result<(), Disconnect> {
        let Self { hello, engine, supervisor, host, lease, rates, unready_reason, shutdown } = self;
        let mut reporter = Reporter::after_hello(Moment::now());
        send(link, Up::Hello(hello.clone())).await?;
        // With `true`, the inventory is sent even if it has not changed.
        reporter.send_inventory(supervisor, link, true).await?;
        let connected_at = Instant::now();
        let mut heartbeat_interval = lease.heartbeat_interval();
        let mut heartbeat = ticks(heartbeat_interval);
        let mut progress_interval = DEFAULT_PROGRESS_INTERVAL;
        let mut progress = ticks(progress_interval);
        let mut inventory = ticks(INVENTORY_EVERY);
        let mut drain_deadline: Option<Instant> = None;
        let mut confirmation_deadline: Option<Instant> = None;
        loop {
            if drain_deadline.is_some() && supervisor.is_idle() {
                if confirmation_deadline.is_none() {
                    supervisor.reconcile(Instant::now());
                    reporter.send_progress(supervisor, link).await?;
                    reporter.send_inventory(supervisor, link, false).await?;
                    reporter.send_heartbeat(supervisor, link, host.rss_bytes(), rates, Moment::now()).await?;
                }
                let confirmation_deadline =
                    *confirmation_deadline.get_or_insert(Instant::now() + RELEASE_CONFIRMATION_TIMEOUT);
                let is_confirmed = supervisor.has_no_grants() && reporter.is_last_heartbeat_acked();
                if is_confirmed || Instant::now() >= confirmation_deadline {
                    return Ok(());
                }
            }
            tokio::select! {
                message = link.receive() => match message? {
                    Down::Snapshot(snapshot) => {
                        let fleet = hello.fleet.get_or_insert_with(|| snapshot.fleet.clone());
                        if *fleet != snapshot.fleet {
                            let leader_fleet = &snapshot.fleet;
                            let text = format!(
                                "the controllers belong to fleet {leader_fleet}, but this worker belongs to {fleet}"
                            );
                            return Err(Disconnect::OtherFleet(text));
                        }
                        supervisor.apply(&snapshot, Instant::now());
                        reporter.send_inventory(supervisor, link, false).await?;
                        if confirmation_deadline.is_some() {
                            // An exit discards queued messages. The renewal shows that the leader has this inventory.
                            reporter.send_heartbeat(supervisor, link, host.rss_bytes(), rates, Moment::now()).await?;
                        }
                    }
                    Down::Renewed(renewal) => {
                        if let Some(sent) = reporter.on_renewal(&renewal) {
                            lease.renew(&renewal, sent);
                        }
                        rates.set_shares(&renewal.shares, Instant::now());
                        dial.update_addresses(&renewal.controllers);
                        let was_unready = unready_reason.send_replace(None).is_some();
                        if was_unready {
                            tracing::info!("attached to the leader");
                        }
                        if heartbeat_interval != renewal.every {
                            heartbeat_interval = renewal.every;
                            heartbeat = ticks(heartbeat_interval);
                        }
                        if progress_interval != renewal.progress_every {
                            progress_interval = renewal.progress_every;
                            progress = ticks(progress_interval);
                        }
                    }
                    Down::Refused(refusal) => return Err(disconnect_for(refusal)),
                },
                () = engine.changed() => {
                    supervisor.reconcile(Instant::now());
                    reporter.send_inventory(supervisor, link, false).await?;
                    reporter.send_progress(supervisor, link).await?;
                }
                thread = engine.panicked_thread() => return Err(Disconnect::Fatal(RunError::ThreadPanicked(thread))),
                _ = heartbeat.tick() => {
                    // The leader accepts messages but acknowledges none. There may be another leader.
                    if lease.is_detached(Moment::now()) && connected_at.elapsed() > heartbeat_interval * 2 {
                        tracing::warn!("the controller no longer renews the lease; looking for another leader");
                        return Err(Disconnect::Lost);
                    }
                    reporter.send_heartbeat(supervisor, link, host.rss_bytes(), rates, Moment::now()).await?;
                    if supervisor.has_failed_starts() {
                        supervisor.reconcile(Instant::now());
                    }
                }
                _ = progress.tick() => {
                    if engine.take_progress_change() || !reporter.has_sent_progress() {
                        reporter.send_progress(supervisor, link).await?;
                    }
                }
                _ = inventory.tick() => reporter.send_inventory(supervisor, link, true).await?,
                () = shutdown.cancelled(), if drain_deadline.is_none() => {
                    drain_deadline = Some(Instant::now() + DRAIN_TIMEOUT);
                    send(link, Up::Draining).await?;
                    supervisor.release_all(Instant::now());
                }
                () = until(confirmation_deadline) => {}
                () = until(drain_deadline), if confirmation_deadline.is_none() => {
                    return Err(Disconnect::Fatal(RunError::NotReleased(engine.statuses().len())));
                }
            }
        }
    }

    /// Releases all partitions without a connection, within the time limit.
    async fn drain(&mut self) -> Result<(), RunError> {
        let drain_deadline = Some(Instant::now() + DRAIN_TIMEOUT);
        self.supervisor.release_all(Instant::now());
        while !self.supervisor.is_idle() {
            tokio::select! {
                () = self.engine.changed() => {}
                thread = self.engine.panicked_thread() => return Err(RunError::ThreadPanicked(thread)),
                () = until(drain_deadline) => return Err(RunError::NotReleased(self.engine.statuses().len())),
            }
        }
        self.supervisor.reconcile(Instant::now());
        Ok(())
    }
}

/// The refusal that the leader sent before it closed the connection, if any. Sending can fail before it was read.
async fn pending_refusal(link: &mut LeaderLink) -> Option<Refusal> {
    let refusal = async {
        loop {
            match link.receive().await {
                Ok(Down::Refused(refusal)) => return Some(refusal),
                Ok(_) => {}
                Err(Closed) => return None,
            }
        }
    };
    timeout(PENDING_REFUSAL_TIMEOUT, refusal).await.unwrap_or(None)
}

fn disconnect_for(Refusal { kind, lease, text }: Refusal) -> Disconnect {
    match kind {
        RefusalKind::InUse => Disconnect::InUse { text, lease },
        RefusalKind::SessionEnded => Disconnect::Expired(text),
        RefusalKind::Fatal => Disconnect::Fatal(RunError::Refused(text)),
        RefusalKind::OtherFleet => Disconnect::OtherFleet(text),
    }
}

/// Waits until the deadline; forever if there is none.
async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn ticks(period: Duration) -> tokio::time::Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

#[cfg(test)]
mod session_test;
