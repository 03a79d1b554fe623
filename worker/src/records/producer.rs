//! Owns the Kafka producer of a lane (a thread that copies partitions), and decides when to replace it. The producer is
//! called the *sink*. A *release* hands a partition back to the controller, and has a deadline.
//!
//! ```text
//!             a topic needs smaller or compressed batches
//!   Working ─────────────────────────────────────────────> Draining ──┐
//!    ^  │ a record is refused, or a release is overdue        │ slow  │ nothing outstanding:
//!    │  └─────────────────────────────────────────────────> Broken ───┤ a new sink
//!    └────────────────────────────────────────────────────────────────┘
//! ```
//!
//! A refused record breaks the sink, because no record that is queued after it may be written first.

use std::sync::Arc;
use std::time::Duration;

use common::backoff::Backoff;
use common::config::ClusterConfig;
use kafka_core::client::Clients;
use kafka_core::client::sink::{Sink, SinkBounds};
use kafka_core::error::Error;
use tokio::time::Instant;

use super::partition::STALLED_AFTER;
use crate::clock::Now;

/// The maximum batch size in bytes, unless a topic accepts less. This is librdkafka's default (`batch.size`).
const BATCH_BYTES_MAX: usize = 1_000_000;
/// The minimum `batch.size`, even if a topic's `max.message.bytes` is smaller. An empty batch has 61 bytes.
const BATCH_BYTES_MIN: usize = 256;
/// The codec for records that are otherwise too large for the target. No other codec of Kafka makes smaller batches.
const COMPRESSION: &str = "zstd";
/// The delay before a new sink, if the last ones broke without an acknowledgement.
const BACKOFF: Backoff = Backoff::from_millis(50, 5_000);
/// How long to wait for the last delivery reports of a broken sink. Each acknowledgement avoids a duplicate.
const DELIVERY_REPORTS_TIMEOUT: Duration = Duration::from_secs(1);
/// If the sink breaks more often without an acknowledgement, its partitions are reported as held (stopped by an error).
const FAILURES_MAX: u32 = 5;

pub(super) struct Producer<C: Clients> {
    pub sink: C::Sink,
    pub bounds: SinkBounds,
    /// Why the target accepts no records, as reported by the sinks since the last acknowledgement.
    pub error: Option<String>,
    clients: Arc<C>,
    cluster: ClusterConfig,
    state: State,
    /// How often the sink has broken since the last acknowledgement.
    failures: u32,
    replace_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Working,
    /// The sink gets no further records, and is replaced when the outstanding ones are acknowledged.
    Draining {
        last_ack_at: Instant,
    },
    /// Records without a delivery report are discarded at `purge_at`. It is `None` once they have been discarded.
    Broken {
        purge_at: Option<Instant>,
    },
}

impl<C: Clients> Producer<C> {
    pub(super) fn new(clients: Arc<C>, cluster: ClusterConfig, queued_bytes: usize) -> Result<Self, Error> {
        let bounds = SinkBounds { queued_bytes, batch_bytes: BATCH_BYTES_MAX };
        let sink = clients.sink(&cluster, bounds)?;
        Ok(Self { sink, bounds, error: None, clients, cluster, state: State::Working, failures: 0, replace_at: None })
    }

    pub(super) fn is_working(&self) -> bool {
        self.state == State::Working
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures > FAILURES_MAX
    }

    #[inline]
    pub(super) fn on_ack(&mut self, now: Now) {
        self.failures = 0;
        self.error = None;
        if let State::Draining { last_ack_at } = &mut self.state {
            *last_ack_at = now.instant;
        }
    }

    /// Stores the sink's last error so that it outlives the sink, and logs each cause once.
    pub(super) fn store_last_error(&mut self) {
        if let Some(error) = self.sink.last_error().filter(|error| self.error.as_deref() != Some(error)) {
            tracing::warn!(error, "the producer reports an error of the target cluster");
            self.error = Some(error.to_owned());
        }
    }

    /// Marks the sink as broken, so that it is replaced.
    pub(super) fn fail(&mut self, now: Now) {
        if !matches!(self.state, State::Broken { .. }) {
            self.state = State::Broken { purge_at: Some(now.instant + DELIVERY_REPORTS_TIMEOUT) };
            self.failures += 1;
        }
    }

    /// Marks the sink as broken, and discards its outstanding records at once.
    pub(super) fn purge(&mut self, now: Now) {
        self.fail(now);
        if matches!(self.state, State::Broken { purge_at: Some(_) }) {
            self.state = State::Broken { purge_at: None };
            self.sink.purge();
        }
    }

    /// Starts to replace the sink if a topic accepts only smaller batches.
    pub(super) fn limit_batch_size(&mut self, batch_bytes_max: u64, now: Now) {
        if self.bounds.batch_bytes > batch_bytes(batch_bytes_max) && self.is_working() {
            self.state = State::Draining { last_ack_at: now.instant };
        }
    }

    /// Starts to replace the sink by one that compresses.
    pub(super) fn enable_compression(&mut self, now: Now) {
        tracing::info!("a record fits the target only if it is compressed: this lane compresses from now on");
        self.cluster.properties.0.entry("compression.type".to_owned()).or_insert_with(|| COMPRESSION.to_owned());
        self.state = State::Draining { last_ack_at: now.instant };
    }

    /// Replaces the sink once it has no outstanding records and the backoff has passed. Returns whether it did.
    /// `batch_bytes_max` returns the smallest `max.message.bytes` of the target topics.
    pub(super) fn try_replace(&mut self, batch_bytes_max: impl FnOnce() -> u64, now: Now) -> bool {
        if self.sink.outstanding() > 0 {
            match self.state {
                State::Draining { last_ack_at } if now.instant - last_ack_at > STALLED_AFTER => {
                    tracing::info!(
                        "a topic needs smaller batches, but in-flight records are not acknowledged; discarding them"
                    );
                    self.purge(now);
                }
                State::Broken { purge_at: Some(purge_at) } if now.instant >= purge_at => self.purge(now),
                _ => {}
            }
            return false;
        }
        let delay = if self.failures > 1 { BACKOFF.delay(self.failures) } else { Duration::ZERO };
        let replace_at = *self.replace_at.get_or_insert(now.instant + delay);
        if now.instant < replace_at {
            return false;
        }
        let bounds = SinkBounds { batch_bytes: batch_bytes(batch_bytes_max()), ..self.bounds };
        match self.clients.sink(&self.cluster, bounds) {
            Ok(sink) => {
                self.sink = sink;
                self.bounds = bounds;
                self.state = State::Working;
                self.replace_at = None;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot create a new producer; will retry");
                self.replace_at = Some(now.instant + BACKOFF.max);
            }
        }
        self.is_working()
    }
}

/// The size of batches for topics with this limit.
fn batch_bytes(limit: u64) -> usize {
    usize::try_from(limit).unwrap_or(usize::MAX).clamp(BATCH_BYTES_MIN, BATCH_BYTES_MAX)
}
