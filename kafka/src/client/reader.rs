//! Reads batches of single partitions, one request at a time. Calls block.
//!
//! A broker can respond without records although it has some, because its tiered storage is slow or a quota is
//! exceeded. The reader retries such a fetch, and returns an error after its timeout.

use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;

use crate::batch::Batch;
use crate::client::batches::{BatchClient, Event, FetchPosition, Fetched, RequestId, empty_responses_message};
use crate::error::{Error, ErrorKind};

/// The timeout of one poll, which is also the backoff after an empty response.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reads from the source or the target cluster of a replication flow, as `Side` selects.
pub struct Reader {
    client: Box<dyn BatchClient>,
    /// The time limit for one read.
    timeout: Duration,
    last_request_id: u64,
    /// The total size of the fetched batches.
    pub bytes: u64,
}

impl Reader {
    pub fn new(client: Box<dyn BatchClient>, timeout: Duration) -> Self {
        Self { client, timeout, last_request_id: 0, bytes: 0 }
    }

    /// The batches from an offset on, which the caller knows to be before the last stable offset. The response has a
    /// batch that ends after the offset, unless the partition now starts after it. So each call makes progress.
    ///
    /// # Errors
    /// `Unreachable` if no such response comes in time, and `OffsetOutOfRange` if the partition has become shorter.
    pub fn read(&mut self, side: Side, partition: &TopicPartition, offset: i64) -> Result<Fetched, Error> {
        let deadline = Instant::now() + self.timeout;
        let read_error =
            |kind, reason: &str| Error::new(kind, format_args!("reading {partition} at offset {offset}: {reason}"));
        let mut error = read_error(ErrorKind::Unreachable, "no response");
        while let Some(fetched) = self.fetch_once(side, partition, offset, deadline).transpose()? {
            if fetched.log_start_offset > offset || has_batch_ending_after(&fetched, offset) {
                return Ok(fetched);
            }
            // A new leader can briefly report an earlier end offset.
            error = match fetched.last_stable_offset {
                end if end <= offset => {
                    read_error(ErrorKind::OffsetOutOfRange, &format!("it now ends at offset {end}"))
                }
                _ => Error::new(ErrorKind::Unreachable, empty_responses_message(partition, offset)),
            };
            self.client.poll(POLL_INTERVAL);
        }
        let request_id = RequestId(self.last_request_id);
        let reason = self.client.delay(request_id).map(|(_, reason)| reason).or_else(|| self.client.last_error(side));
        let error = reason.map_or(error, |reason| read_error(ErrorKind::Unreachable, reason));
        self.client.cancel(request_id);
        Err(error)
    }

    /// Sends one request. `None` if no response comes before the deadline; then the request is still pending.
    fn fetch_once(
        &mut self,
        side: Side,
        partition: &TopicPartition,
        offset: i64,
        deadline: Instant,
    ) -> Option<Result<Fetched, Error>> {
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        self.client.fetch(
            request_id,
            side,
            partition,
            FetchPosition { offset, leader_epoch: None, returns_at_end: true },
        );
        while Instant::now() < deadline {
            if let Some(Event::Fetched { request_id: response_id, outcome }) = self.client.poll(POLL_INTERVAL)
                && response_id == request_id
            {
                self.bytes += outcome.as_ref().map_or(0, |fetched| fetched.batches.len() as u64);
                return Some(outcome);
            }
        }
        None
    }
}

/// Whether a response has a whole batch that ends after an offset. A corrupt batch counts, so that the caller reports
/// it.
fn has_batch_ending_after(fetched: &Fetched, offset: i64) -> bool {
    let mut remaining = fetched.batches.clone();
    std::iter::from_fn(|| Batch::take(&mut remaining))
        .any(|batch| batch.ok().is_none_or(|batch| batch.header.next_offset() > offset))
}
