//! Carries requests from lanes (the threads that copy partitions) to committers (the threads that commit their
//! offsets), and the responses back.
//!
//! A committer serves all waiting requests together, so one broker that does not respond delays them all. Therefore
//! each pair of clusters has two committers. The *slow* one gets the partitions whose last request failed at such a
//! broker, or whose records the target does not acknowledge.
//!
//! The queues need no limit of their own, because a partition has at most one open request.

use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use tokio::time::Instant;

use crate::host::{Turn, Work, receive};
use crate::offsets::committer::Committer;
use crate::offsets::request::{Request, Response};

/// How long a committer waits for requests. After a timeout it waits again.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Requests of one lane, and where their responses go.
struct Message {
    requests: Vec<Request>,
    reply: Sender<Vec<Response>>,
}

/// Runs a committer until all its queues are dropped.
pub struct CommitLoop {
    committer: Committer,
    messages: Receiver<Message>,
}

/// A lane's connection to the committers.
pub struct CommitQueue {
    regular: Sender<Message>,
    slow: Sender<Message>,
    reply: Sender<Vec<Response>>,
    responses: Receiver<Vec<Response>>,
}

impl CommitQueue {
    /// A queue, and the loops that serve it.
    pub fn new(regular: Committer, slow: Committer) -> (Self, [CommitLoop; 2]) {
        let (regular_sender, regular_messages) = unbounded();
        let (slow_sender, slow_messages) = unbounded();
        let (reply, responses) = unbounded();
        let loops = [
            CommitLoop { committer: regular, messages: regular_messages },
            CommitLoop { committer: slow, messages: slow_messages },
        ];
        (Self { regular: regular_sender, slow: slow_sender, reply, responses }, loops)
    }

    /// A queue to the same committers for another lane.
    pub fn for_another_lane(&self) -> Self {
        let (reply, responses) = unbounded();
        Self { regular: self.regular.clone(), slow: self.slow.clone(), reply, responses }
    }

    pub fn send(&self, requests: Vec<Request>) {
        let (slow, regular): (Vec<_>, _) =
            requests.into_iter().partition(|request| request.history.was_unreachable || request.is_stalled);
        for (queue, requests) in [(&self.regular, regular), (&self.slow, slow)] {
            if requests.is_empty() {
                continue;
            }
            let result = queue.send(Message { requests, reply: self.reply.clone() });
            // A committer ends early only if it panics, and that ends the worker.
            if result.is_err() {
                tracing::error!("the committer has stopped");
            }
        }
    }

    /// The responses that have arrived.
    pub fn responses(&self) -> impl Iterator<Item = Response> {
        self.responses.try_iter().flatten()
    }
}

impl Work for CommitLoop {
    fn turn(&mut self, timeout: Duration) -> Turn {
        let first = match receive(&self.messages, timeout) {
            Ok(first) => first,
            Err(RecvTimeoutError::Timeout) => return Turn::Next(IDLE_TIMEOUT),
            Err(RecvTimeoutError::Disconnected) => return Turn::End,
        };
        let mut all_requests = Vec::new();
        let mut replies = Vec::new();
        for Message { requests, reply } in std::iter::once(first).chain(self.messages.try_iter()) {
            replies.push((requests.len(), reply));
            all_requests.extend(requests);
        }
        let mut responses = self.committer.serve(all_requests, Instant::now()).into_iter();
        for (count, reply) in replies {
            // The lane may have ended.
            let _ = reply.send(responses.by_ref().take(count).collect());
        }
        Turn::Next(IDLE_TIMEOUT)
    }
}
