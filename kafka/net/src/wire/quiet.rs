//! Schedules the Fetch requests for the quiet partitions of a broker: those that rarely get records. It does no I/O.
//!
//! For each Fetch request, a broker checks the log of every partition, even of those that an incremental request omits.
//! So quiet partitions are taken out of the frequent requests for the busy ones. They move to a separate connection,
//! which has a fetch session and sends few requests.
//!
//! A *read* (`Read`) is a pending demand for the next batches of one partition. It can span many Fetch requests. A
//! `RequestId` identifies a read, not a Kafka request.
//!
//! ```text
//!          at the end of the partition for a while
//!   busy ───────────────────────────────────────────> quiet ──┐ a single record
//!     ^                                                 │ ^───┘
//!     └─────────────────────────────────────────────────┘
//!          lag, an error, or records in quick succession
//! ```
//!
//! A partition stays quiet after a single record. The thresholds are `QUIET_AFTER`, `QUIET_AFTER_RESPONSES` and
//! `BUSY_WITHIN` in `reads.rs`.
//!
//! Invariant: a read moves to this connection only while no request is in flight on it. Until then, it is fetched with
//! the busy partitions. So no read waits behind a long poll that does not include it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka_core::client::batches::RequestId;

use super::fetch_response::DecodedFetch;
use super::reads::{self, FinishedRead, Outcome, Read, ResponseInfo};
use super::session::{Session, SessionChanges, WirePartition};
use crate::code::Code;

/// Fewer partitions are not worth a connection.
pub(super) const READS_MIN: usize = 4;
/// Each read adds this much to the minimum interval between two requests, up to `INTERVAL_MAX`. The interval limits the
/// broker's CPU load, and can delay a record by its length.
const INTERVAL_PER_READ: Duration = Duration::from_micros(100);
const INTERVAL_MAX: Duration = Duration::from_millis(50);
/// A read ends when it returns records. This pause lets the user of the client start the partition's next read in time
/// for the next request.
const PAUSE_AFTER_RESPONSE: Duration = Duration::from_millis(2);
/// Each partition of the session adds this much to `max_wait_ms`, between `WAIT_MIN` and `WAIT_MAX`. A longer wait
/// delays the detection of a frozen broker.
const WAIT_PER_PARTITION: Duration = Duration::from_millis(2);
const WAIT_MIN: Duration = Duration::from_millis(500);
const WAIT_MAX: Duration = Duration::from_secs(2);
/// `confirmed_at` relies on the last response until the next one is this much later than the long poll allows.
const RESPONSE_DELAY_MAX: Duration = Duration::from_secs(1);
/// How long all partitions share one connection after the broker has refused a second one.
const REFUSAL_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct QuietFetches {
    session: Session,
    /// No request is sent before this time.
    next_request_at: Option<Instant>,
    confirmation: Option<Confirmation>,
}

/// The last response that was not throttled. It confirms that the partitions that it omits are unchanged.
#[derive(Clone, Copy, Debug)]
struct Confirmation {
    requested_at: Instant,
    valid_until: Instant,
}

impl QuietFetches {
    /// Until when the next request must wait, if it must.
    pub(super) fn paused_until(&self, now: Instant) -> Option<Instant> {
        self.next_request_at.filter(|at| *at > now)
    }

    /// Updates the session, and returns the added, changed and forgotten partitions. The caller must send them now.
    pub(super) fn request<'a>(
        &mut self,
        reads: &'a BTreeMap<RequestId, Read>,
        accepts_topic_ids: bool,
        now: Instant,
    ) -> SessionChanges<'a> {
        self.next_request_at = Some(now + INTERVAL_PER_READ.saturating_mul(reads.len() as u32).min(INTERVAL_MAX));
        self.session.update(reads, accepts_topic_ids, now)
    }

    /// The number of partitions in the session, including those that an incremental request omits.
    pub(super) fn partitions(&self) -> usize {
        self.session.len()
    }

    /// How long the broker may wait for a record.
    pub(super) fn wait(&self) -> Duration {
        WAIT_PER_PARTITION.saturating_mul(self.partitions() as u32).clamp(WAIT_MIN, WAIT_MAX)
    }

    /// Handles a response, and removes the reads that have a result or are no longer quiet.
    ///
    /// # Errors
    /// If the connection must be closed. No read is removed then.
    pub(super) fn on_response(
        &mut self,
        response: DecodedFetch,
        reads: &mut BTreeMap<RequestId, Read>,
        mut info: ResponseInfo,
    ) -> Result<Vec<FinishedRead>, String> {
        self.next_request_at = self.next_request_at.max(Some(info.now + PAUSE_AFTER_RESPONSE));
        self.confirmation = None;
        if self.session.is_evicted(response.error_code) {
            self.session.reset();
            return Ok(Vec::new());
        }
        if response.error_code != 0 {
            return Err(format!("the broker refuses to read: {}", Code(response.error_code.into())));
        }
        let is_throttled = response.is_throttled();
        if self.session.is_full_fetch() && !is_throttled && response.partitions.len() < self.session.len() {
            return Err("the broker's response leaves partitions out".to_owned());
        }
        let read_ids = response
            .partitions
            .iter()
            .map(|data| self.session.read_id_of(&WirePartition { topic: data.topic.clone(), index: data.partition }));
        let read_ids: Vec<RequestId> =
            read_ids.collect::<Option<_>>().ok_or("the broker's response has a partition that was not requested")?;

        let mut finished = Vec::new();
        for (id, data) in read_ids.into_iter().zip(response.partitions) {
            let has_records = !data.batches.is_empty();
            self.session.set_high_watermark(id, data.high_watermark);
            // The read may have been cancelled.
            if let Some(read) = reads.get_mut(&id) {
                let outcome = read.outcome(data, info);
                if !matches!(outcome, Outcome::Pending) || !read.is_quiet() {
                    let read = reads.remove(&id).expect("the read was just found");
                    finished.push(FinishedRead { request_id: id, read, outcome });
                }
            }
            // Later partitions may be empty only because these records have filled the response.
            info.has_earlier_records |= has_records;
        }
        // Of several reads at the same position of a partition, only one is in the session. The others get its batches.
        if reads.len() + finished.len() > self.session.len() {
            reads::finish_reads_at_same_position(reads, &mut finished);
        }
        let valid_until = info.now + self.wait() + RESPONSE_DELAY_MAX;
        self.confirmation = (!is_throttled).then_some(Confirmation { requested_at: info.requested_at, valid_until });
        self.session.on_response(response.session_id);
        Ok(finished)
    }

    /// A recent time at which this read was at the high watermark.
    pub(super) fn confirmed_at(&self, id: RequestId, now: Instant) -> Option<Instant> {
        let Confirmation { requested_at, valid_until } = self.confirmation?;
        (now < valid_until && self.session.at_end_since(id)? <= requested_at).then_some(requested_at)
    }

    /// Resets the session after a failure that leaves it unknown whether the broker has received the last request.
    pub(super) fn on_failure(&mut self, now: Instant) {
        if self.session.is_full_fetch() {
            // Creating the session may be what overloads the broker.
            self.on_refusal(now);
            return;
        }
        self.session.reset();
        self.confirmation = None;
    }

    /// Backs off after the broker has refused a connection, for example because of `max.connections.per.ip`.
    pub(super) fn on_refusal(&mut self, now: Instant) {
        self.session.reset();
        self.confirmation = None;
        self.next_request_at = Some(now + REFUSAL_PAUSE);
    }
}

#[cfg(test)]
#[path = "quiet_test.rs"]
mod tests;
