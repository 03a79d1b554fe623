//! Combines proposals into log entries. openraft commits one entry after another, so many commands must share one.

use std::sync::{Arc, RwLockReadGuard};
use std::time::Duration;

use common::ids::Revision;
use model::command_log::{BoxFuture, CommandLog, ProposeError};
use model::table::stored::Item;
use model::table::{Envelope, Outcome, Rejection, State};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};

use super::Raft;
use super::table::Table;
use crate::types::{Batch, MetricsReceiver};

/// The maximum number of commands in one entry.
const ENVELOPES_MAX: usize = 1_000;
/// Commands are combined up to this size, because an entry travels whole: for 100 ms at 10 Mbit/s.
const ENTRY_BYTES_MAX: usize = 128 * 1024;
/// The maximum size of a command. One above `ENTRY_BYTES_MAX` has an entry of its own. At this size it fills
/// 10 Mbit/s for 0.8 s, which can interrupt the lease of the leader.
const COMMAND_BYTES_MAX: usize = 1024 * 1024;
/// The maximum number of queued proposals. Further callers wait.
const QUEUE: usize = 4 * ENVELOPES_MAX;
/// After this time the outcome is reported as unknown.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// A command that waits for its outcome.
struct Proposal {
    envelope: Envelope,
    bytes: usize,
    reply: oneshot::Sender<Result<Outcome, ProposeError>>,
}

/// The log as the leader uses it.
pub(crate) struct RaftLog {
    table: Arc<Table>,
    queue: mpsc::Sender<Proposal>,
    shown: MetricsReceiver,
    /// `None` unless this node leads.
    lease_end: Mutex<Option<Instant>>,
}

impl RaftLog {
    /// Starts the task that proposes entries. It ends when the log is dropped.
    pub fn start(raft: Raft, table: Arc<Table>) -> Self {
        let (queue, proposals) = mpsc::channel(QUEUE);
        let shown = raft.metrics();
        tokio::spawn(propose_all(raft, proposals));
        Self { table, queue, shown, lease_end: Mutex::default() }
    }

    pub fn set_lease_end(&self, end: Option<Instant>) {
        *self.lease_end.lock() = end;
    }

    async fn propose_one(&self, envelope: Envelope) -> Result<Outcome, ProposeError> {
        let bytes = envelope.stored_len();
        if bytes > COMMAND_BYTES_MAX {
            return Err(Rejection::TooLarge { bytes, bytes_max: COMMAND_BYTES_MAX }.into());
        }
        let (reply, outcome) = oneshot::channel();
        let proposed = async {
            // Both fail only after the task has ended. It never proposed what it did not receive.
            self.queue.send(Proposal { envelope, bytes, reply }).await.map_err(|_| ProposeError::NotLeader)?;
            outcome.await.map_err(|_| ProposeError::Unknown("the log has stopped".into()))?
        };
        timeout(TIMEOUT, proposed).await.unwrap_or_else(|_| Err(no_response()))
    }
}

fn unknown(error: &impl ToString) -> ProposeError {
    ProposeError::Unknown(error.to_string())
}

/// The error for a change that was not committed in time. It may still be committed later.
pub(crate) fn no_response() -> ProposeError {
    ProposeError::Unknown(format!("not committed within {} s", TIMEOUT.as_secs()))
}

impl CommandLog for RaftLog {
    fn propose(&self, envelope: Envelope) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(self.propose_one(envelope))
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.table.read()
    }

    fn revisions(&self) -> watch::Receiver<Revision> {
        self.table.revisions()
    }

    fn has_lease(&self) -> bool {
        self.lease_end.lock().is_some_and(|end| Instant::now() < end)
    }

    fn controllers(&self) -> Vec<String> {
        let membership = self.shown.borrow_watched().membership_config.clone();
        membership.nodes().map(|(_, member)| member.address.clone()).collect()
    }
}

/// Combines the waiting proposals into one entry, and commits it before it builds the next one.
async fn propose_all(raft: Raft, mut proposals: mpsc::Receiver<Proposal>) {
    let mut left_over = None;
    loop {
        let first = match left_over.take() {
            Some(proposal) => proposal,
            None => match proposals.recv().await {
                Some(proposal) => proposal,
                None => return,
            },
        };
        let mut bytes = first.bytes;
        let mut gathered = vec![first];
        while gathered.len() < ENVELOPES_MAX {
            match proposals.try_recv() {
                Ok(next) if bytes + next.bytes <= ENTRY_BYTES_MAX => {
                    bytes += next.bytes;
                    gathered.push(next);
                }
                Ok(next) => {
                    left_over = Some(next);
                    break;
                }
                Err(_) => break,
            }
        }
        // The callers have given up, so these commands can be dropped.
        gathered.retain(|proposal| !proposal.reply.is_closed());
        if !gathered.is_empty() {
            commit(&raft, gathered).await;
        }
    }
}

async fn commit(raft: &Raft, gathered: Vec<Proposal>) {
    let (envelopes, replies): (Vec<_>, Vec<_>) =
        gathered.into_iter().map(|proposal| (proposal.envelope, proposal.reply)).unzip();
    match write(raft, envelopes).await {
        Ok(outcomes) => {
            for (reply, outcome) in replies.into_iter().zip(outcomes) {
                // The caller may have given up.
                let _ = reply.send(outcome.map_err(Into::into));
            }
        }
        Err(error) => {
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}

async fn write(raft: &Raft, envelopes: Vec<Envelope>) -> Result<Vec<Result<Outcome, Rejection>>, ProposeError> {
    if raft.metrics().borrow_watched().running_state.is_err() {
        return Err(ProposeError::NotLeader);
    }
    match timeout(TIMEOUT, raft.client_write(Batch { envelopes })).await {
        Ok(Ok(written)) => Ok(written.data),
        // After any other error, the entry may have reached a node that commits it later.
        Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Err(ProposeError::NotLeader),
        Ok(Err(error)) => Err(unknown(&error)),
        Err(_) => Err(no_response()),
    }
}
