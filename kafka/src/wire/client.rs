//! The client for whole batches. Its connections are tasks of the caller's thread, and run only within `poll`.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{Receiver, channel};

use super::broker::Content;
use super::cluster::Cluster;
use super::connection::{News, Opener};
use super::link::runtime;
use super::reads::Read;
use super::settings::Settings;
use crate::batch::SequencedBatch;
use crate::client::batches::{BatchClient, Event, FetchPosition, LogOperation, RequestId};
use crate::error::Error;
use crate::settings::Settings as ClientSettings;

/// How many answers may wait until they are handled. Connections with more wait.
const NEWS_MAX: usize = 64;
/// Polls that do not wait run the connections at most this often. Each run takes a system call.
const RUN_EVERY: Duration = Duration::from_micros(500);

/// Connections to a source and a target cluster.
#[derive(Debug)]
pub struct WireBatchClient {
    pub(super) source: Cluster,
    pub(super) target: Cluster,
    news: Receiver<News>,
    events: VecDeque<Event>,
    /// When the connections last ran.
    ran: Instant,
    /// Runs the connections. Only missing while this is dropped.
    runtime: Option<Runtime>,
}

impl WireBatchClient {
    /// Prepares connections to clusters with these settings. Connects later.
    ///
    /// # Errors
    /// A certificate or a key that cannot be used.
    pub(crate) fn new(source: impl Into<ClientSettings>, target: impl Into<ClientSettings>) -> Result<Self, Error> {
        let runtime = runtime()?;
        let (sender, news) = channel(NEWS_MAX);
        let cluster = |side, settings| {
            let settings = Arc::new(Settings::of(settings)?);
            Ok::<_, Error>(Cluster::new(Opener {
                side,
                runtime: runtime.handle().clone(),
                news: sender.clone(),
                settings,
                seed: RandomState::new().hash_one(side == Side::Source),
            }))
        };
        let (source, target) = (cluster(Side::Source, source.into())?, cluster(Side::Target, target.into())?);
        Ok(Self { source, target, news, events: VecDeque::new(), ran: Instant::now(), runtime: Some(runtime) })
    }

    fn cluster(&mut self, side: Side) -> &mut Cluster {
        match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        }
    }

    /// Sends requests and handles news until there is an event, for up to `wait`.
    async fn next_event(&mut self, wait: Duration) -> Option<Event> {
        let mut now = Instant::now();
        let end = now + wait;
        loop {
            let source = if self.source.free_bytes == Some(0) { None } else { self.source.send(now, &mut self.events) };
            let due = [source, self.target.send(now, &mut self.events)];
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            let until = due.into_iter().flatten().min().map_or(end, |due| due.min(end));
            // Reads of the target cause no rest: they are searches, and something waits for each of them.
            if let Some(rest_end) = self.source.rests_until(now) {
                now = rest(now, rest_end.min(until)).await;
            }
            let mut news = self.next_news(until.saturating_duration_since(now)).await;
            now = Instant::now();
            let has_news = news.is_some();
            while let Some((side, connection, happened)) = news {
                let mut events = std::mem::take(&mut self.events);
                self.cluster(side).hear(connection, happened, now, &mut events);
                self.events = events;
                news = self.news.try_recv().ok();
            }
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            if now >= end && !has_news {
                return None;
            }
        }
    }

    /// The next news of a connection. The connections run meanwhile.
    async fn next_news(&mut self, wait: Duration) -> Option<News> {
        if wait.is_zero() {
            // Lets the connections run once.
            tokio::task::yield_now().await;
            return self.news.try_recv().ok();
        }
        tokio::time::timeout(wait, self.news.recv()).await.ok().flatten()
    }
}

/// Lets the connections send their requests, and then stops the whole thread, so that no answer wakes it. Returns the time.
async fn rest(now: Instant, end: Instant) -> Instant {
    if end <= now {
        return now;
    }
    tokio::task::yield_now().await;
    std::thread::sleep(end.saturating_duration_since(Instant::now()));
    Instant::now()
}

impl Drop for WireBatchClient {
    fn drop(&mut self) {
        // Does not wait for a name server.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl BatchClient for WireBatchClient {
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition) {
        self.cluster(side).fetch(request_id, partition, from);
    }

    fn fetch_at_rate(&mut self, request_id: RequestId, source: &TopicPartition, from: FetchPosition, rate: u64) {
        let mut read = Read::new(source.clone(), from);
        read.rate_limit = Some(rate);
        self.source.read(request_id, read);
    }

    fn cancel(&mut self, request_id: RequestId) {
        self.source.cancel(request_id);
        self.target.cancel(request_id);
    }

    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch) {
        self.target.write(request_id, target, Content::Batch(batch));
    }

    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation) {
        self.target.write(request_id, target, Content::LogOperation(operation));
    }

    fn limit_source(&mut self, bytes: Option<usize>) {
        self.source.free_bytes = bytes;
    }

    fn poll(&mut self, wait: Duration) -> Option<Event> {
        if let Some(event) = self.events.pop_front() {
            return Some(event);
        }
        if wait.is_zero() && self.ran.elapsed() < RUN_EVERY {
            return None;
        }
        let runtime = self.runtime.take().expect("it is not dropped");
        // All of this runs on the runtime. A request from elsewhere would wake its connection with a system call.
        let event = runtime.block_on(self.next_event(wait));
        (self.runtime, self.ran) = (Some(runtime), Instant::now());
        event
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

    fn is_target_far(&self) -> bool {
        self.target.further.is_far()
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
