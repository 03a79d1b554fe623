//! The connection between a leader and a worker, independent of the transport: within one process (here), TCP, or a
//! simulation.
//!
//! Messages to the leader are sent in order through a bounded queue. For messages to the worker, only the latest one of
//! each kind is kept: a slow worker receives the newest snapshot and skips those in between.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use crate::assignment::{Down, Refusal, Renewal, Snapshot, Up};

/// The maximum number of queued messages to the leader. Each is small or replaces an earlier one. Beyond this limit,
/// the worker waits for the leader.
pub const UP_QUEUE_MAX: usize = 256;

/// The other end of the connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the connection between leader and worker is closed")]
pub struct Closed;

/// The worker's end of a connection.
#[derive(Debug)]
pub struct LeaderLink {
    up: mpsc::Sender<Up>,
    down: Arc<Mutex<Mailbox>>,
    wakeup: watch::Receiver<()>,
}

/// The leader's end of a connection.
#[derive(Debug)]
pub struct WorkerLink {
    up: mpsc::Receiver<Up>,
    down: ToWorker,
}

/// The sending half of the leader's end.
#[derive(Debug)]
pub struct ToWorker {
    down: Arc<Mutex<Mailbox>>,
    wakeup: watch::Sender<()>,
}

/// The latest message of each kind that the worker has not received yet.
#[derive(Debug, Default)]
struct Mailbox {
    refused: Option<Refusal>,
    snapshot: Option<Arc<Snapshot>>,
    renewed: Option<Renewal>,
}

/// Creates both ends of a connection within one process.
pub fn in_process() -> (LeaderLink, WorkerLink) {
    let (up_sender, up_receiver) = mpsc::channel(UP_QUEUE_MAX);
    let (wakeup, wakeup_receiver) = watch::channel(());
    let down = Arc::new(Mutex::default());
    let worker_end = LeaderLink { up: up_sender, down: down.clone(), wakeup: wakeup_receiver };
    (worker_end, WorkerLink { up: up_receiver, down: ToWorker { down, wakeup } })
}

impl LeaderLink {
    /// Sends a message to the leader. Waits while the queue is full.
    pub async fn send(&self, message: Up) -> Result<(), Closed> {
        self.up.send(message).await.map_err(|_| Closed)
    }

    /// The next message from the leader: the latest of its kind. Messages that were sent before the leader's end was
    /// dropped are still received. Cancel-safe.
    pub async fn receive(&mut self) -> Result<Down, Closed> {
        loop {
            if let Some(message) = self.down.lock().take() {
                return Ok(message);
            }
            self.wakeup.changed().await.map_err(|_| Closed)?;
        }
    }
}

impl Mailbox {
    /// The most urgent pending message.
    fn take(&mut self) -> Option<Down> {
        let refused = self.refused.take().map(Down::Refused);
        let next = refused.or_else(|| self.snapshot.take().map(Down::Snapshot));
        next.or_else(|| self.renewed.take().map(Down::Renewed))
    }
}

impl WorkerLink {
    /// The next message from the worker, in order. Cancel-safe.
    pub async fn receive(&mut self) -> Result<Up, Closed> {
        self.up.recv().await.ok_or(Closed)
    }

    /// Sends a message. It replaces a pending message of the same kind.
    pub fn send(&self, message: Down) {
        self.down.send(message);
    }

    /// Splits the link, so that different tasks can receive and send.
    pub fn split(self) -> (mpsc::Receiver<Up>, ToWorker) {
        (self.up, self.down)
    }
}

impl ToWorker {
    /// Sends a message. It replaces a pending message of the same kind. Does nothing if the worker's end is closed.
    pub fn send(&self, message: Down) {
        let mut mailbox = self.down.lock();
        match message {
            Down::Snapshot(snapshot) => mailbox.snapshot = Some(snapshot),
            Down::Renewed(renewal) => mailbox.renewed = Some(renewal),
            Down::Refused(refusal) => mailbox.refused = Some(refusal),
        }
        drop(mailbox);
        self.wakeup.send_replace(());
    }

    /// Waits until the worker's end is closed.
    pub async fn closed(&self) {
        self.wakeup.closed().await;
    }
}
