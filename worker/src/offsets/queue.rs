//! Connects the lanes of a route with its committer.

use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use tokio::time::Instant;

use crate::engine::board::{Board, Watchdog};
use crate::host::{Turn, Work, receive};
use crate::offsets::committer::Committer;
use crate::offsets::request::{Answer, Ledger, Question};

/// The maximum number of queued requests. Each lane has one at a time, and there are fewer lanes.
const OPEN_MAX: usize = 1_024;
/// How long a committer waits for requests. A timeout has no effect.
const WAIT_IDLE: Duration = Duration::from_secs(3_600);

struct Request {
    questions: Vec<Question>,
    reply: Sender<Vec<Answer>>,
}

/// A committer that answers requests until all handles are dropped.
pub(crate) struct Desk {
    committer: Committer,
    requests: Receiver<Request>,
    _watchdog: Watchdog,
}

/// Creates handles to a committer.
pub(crate) struct Exchange(Sender<Request>);

/// A lane's handle to its committer.
pub struct LedgerHandle {
    requests: Sender<Request>,
    reply: Sender<Vec<Answer>>,
    answers: Receiver<Vec<Answer>>,
}

impl Desk {
    /// Creates the desk of a committer. `name` identifies the thread if it panics.
    pub(crate) fn new(committer: Committer, board: &Arc<Board>, name: &str) -> (Self, Exchange) {
        let (requests, incoming) = bounded(OPEN_MAX);
        let desk = Self { committer, requests: incoming, _watchdog: board.watch(name) };
        (desk, Exchange(requests))
    }
}

impl Exchange {
    /// A handle for another lane.
    pub(crate) fn line(&self) -> LedgerHandle {
        let (reply, answers) = bounded(1);
        LedgerHandle { requests: self.0.clone(), reply, answers }
    }
}

impl Work for Desk {
    /// Answers one request.
    fn turn(&mut self, patience: Duration) -> Turn {
        match receive(&self.requests, patience) {
            Ok(Request { questions, reply }) => {
                let answers = self.committer.answer(&questions, Instant::now());
                // The lane may have ended.
                let _ = reply.send(answers);
                Turn::Next(WAIT_IDLE)
            }
            Err(RecvTimeoutError::Timeout) => Turn::Next(WAIT_IDLE),
            Err(RecvTimeoutError::Disconnected) => Turn::End,
        }
    }
}

impl Ledger for LedgerHandle {
    fn ask(&mut self, questions: Vec<Question>) {
        let request = Request { questions, reply: self.reply.clone() };
        if self.requests.send(request).is_err() {
            // The committer has panicked, which ends the worker.
            tracing::error!("the committer has stopped");
        }
    }

    fn answers(&mut self) -> Option<Vec<Answer>> {
        self.answers.try_recv().ok()
    }
}
