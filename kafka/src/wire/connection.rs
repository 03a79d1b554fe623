//! One connection of the batch client. A task sends its requests over a link and reports the answers, in the same order.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use common::reason::Side;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;
use tokio::time::{Instant as TaskInstant, timeout};

use super::link::{Link, Stream, unreachable};
use super::messages::{self, Frame, Versioned, Versions};
use super::settings::{Address, Settings};
use crate::error::Error;
use crate::throttle;

/// How many requests may be open at a time.
pub(super) const OPEN_MAX: usize = 100;
/// How long a broker may leave a request without an answer, in addition to the time that the request allows it.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How often that is checked.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The greatest answer. Kafka's batches are much smaller, and an answer contains little more than was asked for.
const ANSWER_BYTES_MAX: usize = 512 << 20;
/// The memory for answers. One that needs more gets it when its length is known.
const BUFFER_BYTES: usize = 64 << 10;
/// The memory of a larger answer is not kept for the next one.
const KEPT_BYTES_MAX: usize = 2 << 20;
/// With less space than this, more memory is reserved.
const SPACE_MIN: usize = 4 << 10;
/// How much is read before the memory for the rest of an answer is reserved.
const TRUSTED_BYTES: usize = 64 << 20;

/// What happened at a connection.
#[derive(Debug)]
pub(super) enum ConnectionEvent {
    /// It accepts requests. The network needs `round_trip` for a question and its answer.
    Opened { address: Address, versions: Versions, round_trip: Duration },
    /// The answer to a request, without its correlation id. Its first byte came at `began`.
    Answered { correlation: i32, answer: Bytes, began: Instant },
    /// It has ended. Nothing is known about requests without an answer.
    Closed(Error),
}

/// What happened at a connection, by cluster and by the connection's number.
pub(super) type News = (Side, u64, ConnectionEvent);

/// Starts connections.
#[derive(Clone, Debug)]
pub(super) struct Opener {
    pub side: Side,
    pub runtime: tokio::runtime::Handle,
    pub news: Sender<News>,
    pub settings: Arc<Settings>,
    /// Differs between clients, so that they do not reconnect together.
    pub seed: u64,
}

/// It is opened when it is needed, and again after a pause when it has failed.
#[derive(Debug, Default)]
pub(super) struct Connection {
    task: Option<Task>,
    /// What the broker supports. Known while the connection accepts requests.
    pub versions: Option<Versions>,
    correlation: i32,
    /// How many attempts have failed since the last answer, and when the next one may follow.
    failures: u32,
    retry_at: Option<Instant>,
    /// When the broker last answered on this connection.
    heard: Option<Instant>,
    /// The end of the last pause that the broker has announced.
    pub throttled_until: Option<Instant>,
}

impl Connection {
    /// Starts to connect to one of the addresses if the connection is closed. Returns whether it accepts requests, or when the
    /// next attempt is due.
    pub(super) fn open(
        &mut self,
        addresses: &[Address],
        numbers: &mut u64,
        opener: &Opener,
        now: Instant,
    ) -> Result<bool, Instant> {
        if self.task.is_none() {
            if let Some(retry_at) = self.retry_at.filter(|retry_at| *retry_at > now) {
                return Err(retry_at);
            }
            *numbers += 1;
            self.task = Some(Task::spawn(addresses.to_vec(), *numbers, opener));
        }
        Ok(self.versions.is_some())
    }

    pub(super) fn opened(&mut self, versions: Versions, now: Instant) {
        (self.versions, self.heard) = (Some(versions), Some(now));
    }

    pub(super) fn is(&self, number: u64) -> bool {
        self.task.as_ref().is_some_and(|task| task.number == number)
    }

    /// The version in which requests of this kind are sent.
    pub(super) fn version<R: Versioned>(&self) -> Result<i16, Error> {
        self.versions.as_ref().ok_or_else(|| unreachable("the connection is not open"))?.of::<R>()
    }

    /// Sends a request that the broker may answer after this wait. Returns its correlation id.
    pub(super) fn ask<R: Versioned>(&mut self, request: &R, wait: Duration, opener: &Opener) -> Result<i32, Error> {
        let version = self.version::<R>()?;
        self.send(wait, |correlation| messages::request(request, version, correlation, &opener.settings.client_id))
    }

    /// The same for a request that is written for its correlation id.
    pub(super) fn send(
        &mut self,
        wait: Duration,
        frame: impl FnOnce(i32) -> Result<Frame, Error>,
    ) -> Result<i32, Error> {
        self.correlation = self.correlation.wrapping_add(1);
        let frame = frame(self.correlation)?;
        self.task.as_ref().expect("requests follow `open`").send(self.correlation, frame, wait);
        Ok(self.correlation)
    }

    /// Reads the answer to a request of this kind.
    pub(super) fn answer<R: Versioned>(&self, bytes: Bytes) -> Result<R::Response, String> {
        messages::answer::<R>(bytes, self.version::<R>().map_err(|error| error.text)?)
    }

    /// Ends the connection. The next one is opened without a pause.
    pub(super) fn close(&mut self) {
        (self.task, self.versions, self.heard) = (None, None, None);
    }

    /// Ends the connection if it was not used for long. No request may be open.
    pub(super) fn close_if_idle(&mut self, opener: &Opener, now: Instant) {
        if self.heard.is_some_and(|heard| now.duration_since(heard) >= opener.settings.idle_max) {
            self.close();
        }
    }

    /// Called when the connection has failed.
    pub(super) fn closed(&mut self, opener: &Opener, now: Instant) {
        self.close();
        self.retry_at = Some(now + opener.settings.reconnect.jittered(self.failures, opener.seed));
        self.failures += 1;
    }

    /// Takes in the `throttle_time_ms` of an answer. Returns the pause.
    pub(super) fn throttle(&mut self, time_ms: i32, now: Instant) -> Option<Duration> {
        let pause = throttle::pause(time_ms)?;
        self.throttled_until = Some(now + pause);
        self.task.as_ref()?.throttle(pause);
        Some(pause)
    }

    pub(super) fn answered(&mut self, now: Instant) {
        (self.failures, self.retry_at, self.heard) = (0, None, Some(now));
    }
}

/// An open connection. Dropping it closes it.
#[derive(Debug)]
struct Task {
    number: u64,
    requests: Sender<Request>,
    open: Arc<Mutex<Open>>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
struct Request {
    correlation: i32,
    frame: Frame,
    /// How long the broker may wait before it answers.
    wait: Duration,
}

/// Tells the client what happens at a connection.
struct EventSender {
    side: Side,
    number: u64,
    news: Sender<News>,
}

impl EventSender {
    async fn tell(&self, happened: ConnectionEvent) {
        // Nobody listens while the client is dropped.
        let _ = self.news.send((self.side, self.number, happened)).await;
    }
}

impl Task {
    /// Starts to connect to the first address that answers. `number` identifies the news of this connection.
    fn spawn(addresses: Vec<Address>, number: u64, opener: &Opener) -> Self {
        let (requests, incoming) = channel(OPEN_MAX);
        let Opener { side, runtime, news, settings, .. } = opener.clone();
        let open = Arc::<Mutex<Open>>::default();
        let shared = open.clone();
        let task = runtime.spawn(async move {
            let sender = EventSender { side, number, news };
            if let Err(error) = run(&addresses, &settings, incoming, &shared, &sender).await {
                sender.tell(ConnectionEvent::Closed(error)).await;
            }
        });
        Self { number, requests, open, task }
    }

    /// Sends a request. At most `OPEN_MAX` may be open.
    fn send(&self, correlation: i32, frame: Frame, wait: Duration) {
        // If the connection has ended, its news say so.
        let _ = self.requests.try_send(Request { correlation, frame, wait });
    }

    /// Expects no answer for this time.
    fn throttle(&self, pause: Duration) {
        self.open.lock().throttled_until = Some(TaskInstant::now() + pause);
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Connects, and serves requests until the connection ends.
async fn run(
    addresses: &[Address],
    settings: &Settings,
    mut requests: Receiver<Request>,
    open: &Mutex<Open>,
    sender: &EventSender,
) -> Result<(), Error> {
    let mut link = Link::to_first(addresses, TaskInstant::now() + settings.connect_timeout, settings).await?;
    link.measure_round_trip(settings).await.map_err(|error| error.context(&link.address))?;
    let (address, versions, round_trip) = (link.address.clone(), link.versions.clone(), link.round_trip);
    sender.tell(ConnectionEvent::Opened { address: address.clone(), versions, round_trip }).await;
    let named = |Error { kind, text }| Error::new(kind, format_args!("{address}: {text}"));
    let mut first = None;
    loop {
        first = exchange(&mut *link.stream, link.renew_at, first, &mut requests, open, sender).await.map_err(named)?;
        if first.is_none() {
            return Ok(());
        }
        // The login waits for a pause that the broker has announced, like any request.
        let pause = open.lock().throttled_until;
        let pause = pause.map_or(Duration::ZERO, |until| until.saturating_duration_since(TaskInstant::now()));
        let renewed = timeout(pause + settings.connect_timeout, link.log_in(settings)).await;
        renewed.unwrap_or_else(|_| Err(unreachable("the login was not renewed in time"))).map_err(named)?;
    }
}

/// The requests without an answer: when each was sent, and when its answer is due.
#[derive(Debug, Default)]
struct Open {
    requests: VecDeque<(i32, Duration)>,
    /// When data last flowed in either direction, or the first of these requests was sent.
    since: Option<TaskInstant>,
    /// The end of the last pause that the broker has announced.
    throttled_until: Option<TaskInstant>,
}

impl Open {
    fn is_overdue(&self, now: TaskInstant) -> bool {
        let waits = self.requests.front().map(|(_, wait)| *wait + SILENCE_MAX);
        waits.zip(self.since.max(self.throttled_until)).is_some_and(|(wait, since)| now.duration_since(since) > wait)
    }
}

/// Sends requests and reads answers until the connection ends, or until the login must be renewed. In that case it returns the
/// next request, as soon as all others are answered.
async fn exchange(
    stream: &mut dyn Stream,
    renew_at: Option<TaskInstant>,
    mut first: Option<Request>,
    requests: &mut Receiver<Request>,
    open: &Mutex<Open>,
    sender: &EventSender,
) -> Result<Option<Request>, Error> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (lock, answered) = (|| open.lock(), Notify::new());
    let write = async {
        loop {
            let Request { correlation, frame, wait } = match first.take() {
                Some(request) => request,
                None => match requests.recv().await {
                    Some(request) if renew_at.is_none_or(|at| TaskInstant::now() < at) => request,
                    Some(request) => {
                        while !lock().requests.is_empty() {
                            answered.notified().await;
                        }
                        return Ok::<_, io::Error>(Some(request));
                    }
                    // The client has dropped the connection.
                    None => return Ok(None),
                },
            };
            {
                let mut open = lock();
                if open.requests.is_empty() {
                    open.since = Some(TaskInstant::now());
                }
                open.requests.push_back((correlation, wait));
            }
            write_all(&mut writer, frame.parts, &mut || lock().since = Some(TaskInstant::now())).await?;
        }
    };
    let read = async {
        let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
        loop {
            let mut began = None;
            let mut heard = || {
                let now = TaskInstant::now();
                (lock().since, began) = (Some(now), began.or(Some(now)));
            };
            let (correlation, answer) = read(&mut reader, &mut buffer, &mut heard).await?;
            if lock().requests.front().is_none_or(|(expected, _)| *expected != correlation) {
                return Err(io::Error::other("the broker has answered another request"));
            }
            let began = began.unwrap_or_else(TaskInstant::now).into_std();
            sender.tell(ConnectionEvent::Answered { correlation, answer, began }).await;
            lock().requests.pop_front();
            answered.notify_one();
        }
    };
    let check = async {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if lock().is_overdue(TaskInstant::now()) {
                return io::Error::other("the broker does not answer");
            }
        }
    };
    let outcome = tokio::select! {
        outcome = write => outcome,
        outcome = read => outcome,
        error = check => Err(error),
    };
    outcome.map_err(unreachable)
}

/// Calls `flows` when the broker has made room. The system also accepts data for a broker that is frozen, until its buffer is full.
async fn write_all(
    writer: &mut (impl AsyncWrite + Unpin),
    parts: Vec<Bytes>,
    flows: &mut impl FnMut(),
) -> io::Result<()> {
    let mut parts = VecDeque::from(parts);
    while let Some(first) = parts.front() {
        if first.is_empty() {
            parts.pop_front();
            continue;
        }
        let mut has_waited = false;
        let written = {
            let mut slices = [IoSlice::new(&[]); 64];
            let count = parts.len().min(slices.len());
            for (slice, part) in slices.iter_mut().zip(&parts) {
                *slice = IoSlice::new(part);
            }
            std::future::poll_fn(|context| {
                let written = Pin::new(&mut *writer).poll_write_vectored(context, &slices[..count]);
                has_waited |= written.is_pending();
                written
            })
            .await?
        };
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        if has_waited {
            flows();
        }
        let mut rest = written;
        while let Some(part) = parts.front_mut().filter(|_| rest > 0) {
            let taken = rest.min(part.len());
            part.advance(taken);
            rest -= taken;
            if part.is_empty() {
                parts.pop_front();
            }
        }
    }
    writer.flush().await
}

/// Reads one answer: its correlation id, and the rest.
pub(super) async fn read(
    reader: &mut (impl AsyncRead + Unpin + ?Sized),
    buffer: &mut BytesMut,
    heard: &mut impl FnMut(),
) -> io::Result<(i32, Bytes)> {
    const LENGTH: usize = size_of::<i32>();
    loop {
        let needed = match buffer.first_chunk::<LENGTH>() {
            Some(length) => {
                let length = usize::try_from(i32::from_be_bytes(*length)).ok();
                let length = length.filter(|length| (LENGTH..=ANSWER_BYTES_MAX).contains(length));
                let length =
                    length.ok_or_else(|| io::Error::other("the answer has an invalid length: is this Kafka?"))?;
                if buffer.len() >= LENGTH + length {
                    buffer.advance(LENGTH);
                    let mut answer = buffer.split_to(length).freeze();
                    if length > KEPT_BYTES_MAX {
                        *buffer = BytesMut::from(&buffer[..]);
                    }
                    return Ok((answer.get_i32(), answer));
                }
                LENGTH + length - buffer.len()
            }
            None => SPACE_MIN,
        };
        if buffer.capacity() - buffer.len() < needed.min(SPACE_MIN) {
            buffer.reserve(needed.clamp(BUFFER_BYTES, TRUSTED_BYTES));
        }
        if reader.read_buf(buffer).await? == 0 {
            return Err(io::Error::other("the broker has closed the connection"));
        }
        heard();
    }
}

#[cfg(test)]
#[path = "connection_test.rs"]
mod tests;
