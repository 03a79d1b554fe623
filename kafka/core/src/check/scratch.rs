//! Blocking requests to the partition of a scratch topic, within the time of one check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;

use crate::batch::{Batch, SequencedBatch};
use crate::client::batches::{BatchClient, Event, FetchPosition, LogOperation, RequestId, Written};
use crate::error::{Error, ErrorKind};

/// No request begins after this time, except to remove the topic.
const CHECK_TIMEOUT: Duration = Duration::from_secs(45);
/// The timeout of one request, including retries. A new topic needs time to get a leader and to become known to all
/// brokers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Scratch<'a> {
    client: &'a mut dyn BatchClient,
    partition: &'a TopicPartition,
    is_interrupted: &'a AtomicBool,
    deadline: Instant,
    /// The id of the last request.
    request_id: RequestId,
}

impl<'a> Scratch<'a> {
    pub(super) fn new(
        client: &'a mut dyn BatchClient,
        partition: &'a TopicPartition,
        is_interrupted: &'a AtomicBool,
    ) -> Self {
        Self { client, partition, is_interrupted, deadline: Instant::now() + CHECK_TIMEOUT, request_id: RequestId(0) }
    }

    /// Repeats a request while the cluster is not ready for it.
    pub(super) fn retry<T>(&mut self, mut request: impl FnMut(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        loop {
            self.check_deadline()?;
            let result = request(self);
            let is_transient = |error: &Error| {
                matches!(error.kind, ErrorKind::Unreachable | ErrorKind::UnknownTopic | ErrorKind::PolicyViolation)
            };
            if !result.as_ref().is_err_and(is_transient) || Instant::now() >= deadline {
                return result;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn write(&mut self, batch: SequencedBatch) -> Result<Written, Error> {
        let id = self.next_id()?;
        self.client.write(id, self.partition, batch);
        self.wait_for_ack().map_err(|error| error.with_acl_hint("Write"))
    }

    /// Returns the new log start offset or log end offset.
    pub(super) fn send_log_operation(&mut self, operation: LogOperation) -> Result<i64, Error> {
        let id = self.next_id()?;
        self.client.send_log_operation(id, self.partition, operation);
        Ok(self.wait_for_ack()?.offset)
    }

    /// Fetches the batch that contains an acknowledged offset.
    pub(super) fn read(&mut self, offset: i64) -> Result<Batch, Error> {
        self.retry(|scratch| scratch.read_once(offset)).map_err(|error| error.with_acl_hint("Read"))
    }

    fn read_once(&mut self, offset: i64) -> Result<Batch, Error> {
        let id = self.next_id()?;
        self.client.fetch(
            id,
            Side::Target,
            self.partition,
            FetchPosition { offset, leader_epoch: None, returns_at_end: true },
        );
        let Event::Fetched { outcome, .. } = self.wait_for_response()? else { unreachable!("the request was a fetch") };
        let mut batches = outcome?.batches;
        while let Some(batch) = Batch::take(&mut batches) {
            let batch = batch.map_err(|damaged| Error::new(ErrorKind::Corrupt, damaged))?;
            if (batch.header.base_offset..batch.header.next_offset()).contains(&offset) {
                return Ok(batch);
            }
        }
        Err(Error::new(ErrorKind::Unreachable, format_args!("the broker returns no batch at offset {offset}")))
    }

    fn wait_for_ack(&mut self) -> Result<Written, Error> {
        let Event::Written { outcome, .. } = self.wait_for_response()? else { unreachable!("the request was a write") };
        outcome
    }

    fn wait_for_response(&mut self) -> Result<Event, Error> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < deadline {
            self.check_deadline()?;
            if let Some(event) = self.client.poll(POLL_INTERVAL).filter(|event| event.request_id() == self.request_id) {
                return Ok(event);
            }
        }
        self.client.cancel(self.request_id);
        Err(Error::new(ErrorKind::Unreachable, self.client.last_error(Side::Target).unwrap_or("no response in time")))
    }

    fn next_id(&mut self) -> Result<RequestId, Error> {
        self.check_deadline()?;
        self.request_id.0 += 1;
        Ok(self.request_id)
    }

    fn check_deadline(&self) -> Result<(), Error> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(Error::new(ErrorKind::Unreachable, "the check was interrupted"));
        }
        if Instant::now() >= self.deadline {
            return Err(Error::new(ErrorKind::Unreachable, "the time for the check is up"));
        }
        Ok(())
    }
}
