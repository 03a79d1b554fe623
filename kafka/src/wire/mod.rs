//! A client for whole batches, over Kafka's protocol. librdkafka cannot read or write them.
//!
//! ```text
//!   WireBatchClient ──┬─ Cluster (source) ─┬─ leaders, open requests          one thread, no locks
//!               └─ Cluster (target)  ├─ Connection: metadata
//!                                    └─ Connection to each broker       tasks of the same thread
//!                                         Link: TCP, tls, login ── messages (kafka-protocol)
//! ```
//!
//! `admin/` has connections of its own, for topics, groups and offsets.
//!
//! Owns: connections, the leaders of partitions, which broker gets which request, what an error code means for a request.
//! Never does: look into batches, repeat a write, or decide what is copied.
//!
//! It uses the properties of the cluster in librdkafka's words, so that both clients connect in the same way.

pub(crate) mod admin;
mod broker;
mod causes;
mod cluster;
mod connection;
mod fetch_answer;
mod flow;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod lengths;
mod link;
mod login;
mod messages;
mod metadata;
mod quota;
mod reads;
mod reconnect;
mod settings;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::batch::Stamped;
use crate::client::batches::{BatchClient, Event, FetchPosition, RequestId};
use crate::error::{Error, ErrorKind};
use cluster::Cluster;
use connection::ConnectionEvent;
use settings::Settings;

/// What happened at a connection, by cluster and by the connection's number.
type News = (Side, u64, ConnectionEvent);

/// How many answers may wait until they are handled. Connections with more wait.
const NEWS_MAX: usize = 64;
/// Polls that do not wait run the connections at most this often. Each run takes a system call.
const RUN_EVERY: Duration = Duration::from_micros(500);

/// Connections to both clusters of a route.
#[derive(Debug)]
pub struct WireBatchClient {
    source: Cluster,
    target: Cluster,
    news: Receiver<News>,
    events: VecDeque<Event>,
    /// When the connections last ran.
    ran: Instant,
    /// Runs the connections. Only missing while this is dropped.
    runtime: Option<Runtime>,
}

/// Starts connections.
#[derive(Clone, Debug)]
struct Opener {
    side: Side,
    runtime: tokio::runtime::Handle,
    news: Sender<News>,
    settings: Arc<Settings>,
}

impl WireBatchClient {
    /// Prepares connections to clusters with these properties, in librdkafka's words. Connects later.
    ///
    /// # Errors
    /// A certificate or a key that cannot be used.
    pub fn new(source: &BTreeMap<String, String>, target: &BTreeMap<String, String>) -> Result<Self, Error> {
        let runtime = runtime()?;
        let (sender, news) = channel(NEWS_MAX);
        let cluster = |side, values| {
            let settings = Arc::new(Settings::read(values)?);
            Ok::<_, Error>(Cluster::new(Opener {
                side,
                runtime: runtime.handle().clone(),
                news: sender.clone(),
                settings,
            }))
        };
        let (source, target) = (cluster(Side::Source, source)?, cluster(Side::Target, target)?);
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
            let source =
                if self.source.fetch_bytes_max == Some(0) { None } else { self.source.send(now, &mut self.events) };
            let due = [source, self.target.send(now, &mut self.events)];
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            let until = due.into_iter().flatten().min().map_or(end, |due| due.min(end));
            if let Some(rest_end) = self.source.rests_until(now).max(self.target.rests_until(now)) {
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

fn runtime() -> Result<Runtime, Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Error::new(ErrorKind::Other, format_args!("cannot start I/O: {error}")))
}

impl BatchClient for WireBatchClient {
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition) {
        self.cluster(side).fetch(request_id, partition, from);
    }

    fn cancel(&mut self, request_id: RequestId) {
        self.source.cancel(request_id);
        self.target.cancel(request_id);
    }

    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: Stamped) {
        self.target.write(request_id, target, batch);
    }

    fn limit_source(&mut self, bytes: Option<usize>) {
        self.source.fetch_bytes_max = bytes;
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

    fn trouble(&self, side: Side) -> Option<&str> {
        match side {
            Side::Source => self.source.trouble(),
            Side::Target => self.target.trouble(),
        }
    }

    fn delay(&self, request_id: RequestId) -> Option<(Instant, &str)> {
        self.source.delay(request_id).or_else(|| self.target.delay(request_id))
    }

    fn throttled_until(&self, side: Side) -> Option<Instant> {
        match side {
            Side::Source => self.source.throttled_until(),
            Side::Target => self.target.throttled_until(),
        }
    }
}

#[cfg(test)]
mod client_test;
