//! Reads batches of single partitions, one request at a time. Calls block.

use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;

use crate::error::{Error, ErrorKind};
use crate::relay::{Event, Fetched, From, Relay, Ticket};

/// The time limit for an answer.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// How long to wait for an event at a time.
const POLL: Duration = Duration::from_millis(100);

/// Reads from both clusters of a route.
pub struct Reader {
    relay: Box<dyn Relay>,
    tickets: u64,
    /// How much was read in bytes.
    pub bytes: u64,
}

impl Reader {
    pub fn new(relay: Box<dyn Relay>) -> Self {
        Self { relay, tickets: 0, bytes: 0 }
    }

    /// The batches from an offset on. Empty at the end of the partition.
    ///
    /// # Errors
    /// `Unreachable` if no answer comes in time.
    pub fn fetch(&mut self, side: Side, partition: &TopicPartition, offset: i64) -> Result<Fetched, Error> {
        self.tickets += 1;
        let (ticket, deadline) = (Ticket(self.tickets), Instant::now() + ANSWER_MAX);
        self.relay.fetch(ticket, side, partition, From { offset, leader_epoch: None, or_end: true });
        while Instant::now() < deadline {
            match self.relay.poll(POLL) {
                Some(Event::Fetched { ticket: answered, outcome }) if answered == ticket => {
                    self.bytes += outcome.as_ref().map_or(0, |fetched| fetched.batches.len() as u64);
                    return outcome;
                }
                _ => {}
            }
        }
        self.relay.cancel(ticket);
        let why = self.relay.trouble(side).unwrap_or("no answer").to_owned();
        Err(Error::new(ErrorKind::Unreachable, format_args!("reading {partition}: {why}")))
    }
}
