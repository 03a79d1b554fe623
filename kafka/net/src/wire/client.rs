//! A client that fetches and produces record batches without decoding them. Its connections are tasks of the caller's
//! thread, and run only within `poll`.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::batch::{Codec, SequencedBatch};
use kafka_core::client::batches::{BatchClient, Event, FetchLimits, FetchPosition, LogOperation, RequestId};
use kafka_core::error::Error;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{Receiver, channel};

use super::broker::WriteContent;
use super::cluster::Cluster;
use super::connection::{ConnectionContext, TaggedEvent};
use super::link::runtime;
use super::messages::IsolationLevel;
use super::reads::Read;
use super::settings::Settings;
use crate::settings::Settings as ClientSettings;

/// The capacity of the queue of connection events. Connections wait while it is full.
const CONNECTION_EVENTS_MAX: usize = 64;
/// Polls that do not wait run the connections at most this often. Each run takes a system call.
const RUN_INTERVAL_MIN: Duration = Duration::from_micros(500);

/// Connections to a source and a target cluster.
#[derive(Debug)]
pub struct WireBatchClient {
    pub(super) source: Cluster,
    pub(super) target: Cluster,
    target_codec: Option<Codec>,
    connection_events: Receiver<TaggedEvent>,
    events: VecDeque<Event>,
    /// When the connection tasks last ran.
    last_run_at: Instant,
    /// Runs the connection tasks. It is `None` only during `poll` and `drop`.
    runtime: Option<Runtime>,
}

impl WireBatchClient {
    /// Creates a client for clusters with these settings. Connections are opened on first use.
    ///
    /// # Errors
    /// A certificate or a key that cannot be used.
    pub(crate) fn new(source: impl Into<ClientSettings>, target: impl Into<ClientSettings>) -> Result<Self, Error> {
        let runtime = runtime()?;
        let (sender, connection_events) = channel(CONNECTION_EVENTS_MAX);
        let cluster = |side, isolation_level, settings| {
            let settings = Arc::new(Settings::of(settings)?);
            Ok::<_, Error>(Cluster::new(ConnectionContext {
                side,
                isolation_level,
                runtime: runtime.handle().clone(),
                event_sender: sender.clone(),
                settings,
                far_round_trip: None,
                seed: RandomState::new().hash_one(side == Side::Source),
            }))
        };
        // Only committed records are replicated.
        let source = cluster(Side::Source, IsolationLevel::ReadCommitted, source.into())?;
        // The target is read to find out what was written. Another producer's open transaction must not hide that.
        let target = cluster(Side::Target, IsolationLevel::ReadUncommitted, target.into())?;
        Ok(Self {
            source,
            target,
            target_codec: None,
            connection_events,
            events: VecDeque::new(),
            last_run_at: Instant::now(),
            runtime: Some(runtime),
        })
    }

    pub(crate) fn with_target_codec(mut self, codec: Option<Codec>) -> Self {
        self.target_codec = codec;
        self
    }

    pub(crate) fn with_target_isolation(mut self, isolation_level: IsolationLevel) -> Self {
        self.target.context.isolation_level = isolation_level;
        self
    }

    fn cluster(&mut self, side: Side) -> &mut Cluster {
        match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        }
    }

    /// Sends requests and handles responses until there is an event for the caller, for up to `wait`.
    async fn next_event(&mut self, wait: Duration) -> Option<Event> {
        let mut now = Instant::now();
        let deadline = now + wait;
        loop {
            let source_wake_at =
                if self.source.free_bytes == Some(0) { None } else { self.source.send(now, &mut self.events) };
            let target_wake_at = self.target.send(now, &mut self.events);
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            let wake_at = [source_wake_at, target_wake_at].into_iter().flatten().fold(deadline, Instant::min);
            // To linger is to sleep while Fetch responses accumulate. The client never does so for the target, because
            // the replication of a partition is blocked while the target is read.
            if let Some(linger_until) = self.source.linger_until(now) {
                now = linger(now, linger_until.min(wake_at)).await;
            }
            let mut next = self.next_connection_event(wake_at.saturating_duration_since(now)).await;
            now = Instant::now();
            let has_connection_event = next.is_some();
            while let Some(TaggedEvent { side, connection_id, event }) = next {
                let mut events = std::mem::take(&mut self.events);
                self.cluster(side).on_event(connection_id, event, now, &mut events);
                self.events = events;
                next = self.connection_events.try_recv().ok();
            }
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            if now >= deadline && !has_connection_event {
                return None;
            }
        }
    }

    /// Runs the connection tasks until one of them has an event, for up to `wait`.
    async fn next_connection_event(&mut self, wait: Duration) -> Option<TaggedEvent> {
        if wait.is_zero() {
            // Yielding lets the connection tasks run once.
            tokio::task::yield_now().await;
            return self.connection_events.try_recv().ok();
        }
        tokio::time::timeout(wait, self.connection_events.recv()).await.ok().flatten()
    }
}

/// Lets the connection tasks send their requests, and then blocks the thread until `deadline`, so that no response
/// wakes it. Returns the current time.
async fn linger(now: Instant, deadline: Instant) -> Instant {
    if deadline <= now {
        return now;
    }
    tokio::task::yield_now().await;
    std::thread::sleep(deadline.saturating_duration_since(Instant::now()));
    Instant::now()
}

impl Drop for WireBatchClient {
    fn drop(&mut self) {
        // An ordinary drop would wait for pending DNS lookups.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl BatchClient for WireBatchClient {
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, position: FetchPosition) {
        self.cluster(side).fetch(request_id, partition, position);
    }

    fn fetch_up_to(
        &mut self,
        request_id: RequestId,
        side: Side,
        partition: &TopicPartition,
        position: FetchPosition,
        limits: FetchLimits,
    ) {
        let mut read = Read::new(partition.clone(), position);
        read.limits = limits;
        self.cluster(side).read(request_id, read);
    }

    fn connect(&mut self, side: Side, partition: &TopicPartition) {
        self.cluster(side).connect(partition);
    }

    fn cancel(&mut self, request_id: RequestId) {
        self.source.cancel(request_id);
        self.target.cancel(request_id);
    }

    fn stop_reading_ahead(&mut self) {
        let had_connections = [self.source.read_ahead.stop(), self.target.read_ahead.stop()].contains(&true);
        if had_connections {
            // A socket is closed only when its task runs.
            self.runtime.as_ref().expect("it is not dropped").block_on(tokio::task::yield_now());
        }
    }

    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch) {
        self.target.write(request_id, target, WriteContent::Batch(batch));
    }

    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation) {
        self.target.write(request_id, target, WriteContent::LogOperation(operation));
    }

    fn limit_source_fetch_bytes(&mut self, bytes: Option<usize>) {
        self.source.free_bytes = bytes;
    }

    fn poll(&mut self, wait: Duration) -> Option<Event> {
        if let Some(event) = self.events.pop_front() {
            return Some(event);
        }
        if wait.is_zero() && self.last_run_at.elapsed() < RUN_INTERVAL_MIN {
            return None;
        }
        let runtime = self.runtime.take().expect("it is not dropped");
        // Requests are sent from within the runtime, because waking a task from outside takes a system call.
        let event = runtime.block_on(self.next_event(wait));
        self.runtime = Some(runtime);
        self.last_run_at = Instant::now();
        event
    }

    fn next_received(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    fn last_error(&self, side: Side) -> Option<&str> {
        match side {
            Side::Source => self.source.last_error(),
            Side::Target => self.target.last_error(),
        }
    }

    fn delay(&self, request_id: RequestId) -> Option<(Instant, &str)> {
        self.source.delay(request_id).or_else(|| self.target.delay(request_id))
    }

    fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        self.source.at_end_as_of(request_id, now)
    }

    fn target_codec(&self) -> Option<Codec> {
        self.target_codec
    }

    fn has_high_target_latency(&self) -> bool {
        self.target.selector.is_far()
    }

    fn throttled_until(&self, side: Side) -> Option<Instant> {
        match side {
            Side::Source => self.source.throttled_until(),
            Side::Target => self.target.throttled_until(),
        }
    }
}

#[cfg(test)]
#[path = "client_test.rs"]
mod tests;
