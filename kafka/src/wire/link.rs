//! An open stream to one broker: connects, finds out which versions of requests the broker has, and logs in.
//!
//! It demands no request by itself. It has no time limit for answers, and must be dropped after an error or a cancelled call.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::StrBytes;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::connection::read;
use super::messages::{self, Versioned, Versions};
use super::settings::{Address, Settings};
use crate::error::{Error, ErrorKind};
use crate::ffi::sockets::keep_alive;

/// How long a host may take to accept a TCP connection. A vanished one never does, while others already lead its partitions.
const TCP_MAX: Duration = Duration::from_secs(4);
/// The part of a login's lifetime after which it is renewed. The rest is for the requests that are under way.
const RENEW_AFTER: f64 = 0.7;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) struct Link {
    pub stream: Box<dyn Stream>,
    pub address: Address,
    pub versions: Versions,
    /// How long the network needs for a question and its answer.
    pub round_trip: Duration,
    /// When to log in again. A broker ends a connection that sends a request with an expired login (KIP-368).
    pub renew_at: Option<Instant>,
    used: Instant,
}

impl Link {
    pub(super) async fn open(address: &Address, settings: &Settings) -> Result<Self, Error> {
        let opening = async {
            let (socket, round_trip) = connect_socket(address, settings).await.map_err(unreachable)?;
            let greeting = timeout(settings.greeting_timeout, greet(socket, address, settings)).await;
            let (stream, versions) = greeting.map_err(|_| unreachable("the broker does not answer"))??;
            let (address, used) = (address.clone(), Instant::now());
            let mut link = Self { stream, address, versions, round_trip, renew_at: None, used };
            link.log_in(settings).await?;
            Ok(link)
        };
        let opened = timeout(settings.connect_timeout, opening).await;
        let opened = opened.unwrap_or_else(|_| Err(unreachable("no connection in time")));
        opened.map_err(|Error { kind, text }| Error::new(kind, format_args!("{address}: {text}")))
    }

    /// Connects to all bootstrap addresses at once, and keeps the first that answers.
    pub(super) async fn to_any(settings: &Settings) -> Result<Self, Error> {
        Self::to_first(&settings.bootstrap, Duration::ZERO, settings).await
    }

    /// Keeps the first address that answers. Each one has a head start over the next.
    pub(super) async fn to_first(
        addresses: &[Address],
        head_start: Duration,
        settings: &Settings,
    ) -> Result<Self, Error> {
        let (mut untried, mut attempts) = (addresses.iter(), FuturesUnordered::new());
        let mut failure = unreachable("no broker is named");
        loop {
            attempts.extend(untried.next().map(|address| Self::open(address, settings)));
            tokio::select! {
                attempt = attempts.next() => match attempt {
                    Some(Ok(link)) => return Ok(link),
                    // A refusal says more than silence.
                    Some(Err(error)) if failure.kind == ErrorKind::Unreachable => failure = error,
                    Some(Err(_)) => {}
                    None => return Err(failure),
                },
                () = sleep(head_start), if untried.len() > 0 => {}
            }
        }
    }

    /// The version in which requests of this kind are sent.
    pub(super) fn version<R: Versioned>(&self) -> Result<i16, Error> {
        self.versions.of::<R>()
    }

    pub(super) async fn ask<R: Versioned>(&mut self, request: &R, settings: &Settings) -> Result<R::Response, Error> {
        Ok(self.ask_all(std::slice::from_ref(request), settings).await?.remove(0))
    }

    /// Sends requests without waiting for each answer. Returns the answers in the same order.
    pub(super) async fn ask_all<R: Versioned>(
        &mut self,
        requests: &[R],
        settings: &Settings,
    ) -> Result<Vec<R::Response>, Error> {
        let version = self.version::<R>()?;
        if self.used.elapsed() >= settings.idle_max {
            *self = Self::open(&self.address, settings).await?;
        } else if self.renew_at.is_some_and(|at| at <= Instant::now()) {
            self.log_in(settings).await?;
        }
        let answers = ask_all(&mut *self.stream, requests, version, settings).await;
        self.used = Instant::now();
        answers
    }

    /// Logs in, for the first time or again. No request may be open.
    pub(super) async fn log_in(&mut self, settings: &Settings) -> Result<(), Error> {
        let Some(login) = &settings.login else { return Ok(()) };
        let refused = |why: &str| {
            let text = format_args!("the broker refuses the login ({}): {why}", login.mechanism);
            Error::new(ErrorKind::Authentication, text)
        };
        let versions = (self.version::<SaslHandshakeRequest>()?, self.version::<SaslAuthenticateRequest>()?);
        let handshake = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_string(login.mechanism.clone()));
        if ask(&mut *self.stream, handshake, versions.0, settings).await?.error_code != 0 {
            return Err(refused("it does not offer this mechanism"));
        }
        let (mut exchange, message) = login.begin().await?;
        let mut next = Some(message);
        while let Some(message) = next {
            let (request, sent) = (SaslAuthenticateRequest::default().with_auth_bytes(message.into()), Instant::now());
            let answer = ask(&mut *self.stream, request, versions.1, settings).await?;
            if answer.error_code != 0 {
                return Err(refused(answer.error_message.as_deref().unwrap_or("it gives no reason")));
            }
            next = exchange.answer(&answer.auth_bytes).map_err(|why| refused(&why))?;
            let lifetime = u64::try_from(answer.session_lifetime_ms).ok().filter(|ms| *ms > 0);
            self.renew_at = lifetime.and_then(|ms| sent.checked_add(Duration::from_millis(ms).mul_f64(RENEW_AFTER)));
        }
        Ok(())
    }
}

pub(super) fn unreachable(why: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Unreachable, why)
}

/// Opens a TCP connection, and returns how long that took.
async fn connect_socket(address: &Address, settings: &Settings) -> io::Result<(TcpStream, Duration)> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    for found in tokio::net::lookup_host((address.host.as_str(), address.port)).await? {
        let is_wanted = match settings.family.as_deref() {
            Some("v4") => found.is_ipv4(),
            Some("v6") => found.is_ipv6(),
            _ => true,
        };
        if !is_wanted {
            continue;
        }
        let started = Instant::now();
        match connect_to(found, settings).await {
            Ok(socket) => return Ok((socket, started.elapsed())),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn connect_to(address: SocketAddr, settings: &Settings) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if let Some(bytes) = settings.send_buffer {
        socket.set_send_buffer_size(bytes)?;
    }
    if let Some(bytes) = settings.receive_buffer {
        socket.set_recv_buffer_size(bytes)?;
    }
    keep_alive(socket.as_fd());
    socket.set_keepalive(settings.keeps_alive)?;
    socket.set_nodelay(settings.sends_at_once)?;
    timeout(TCP_MAX, socket.connect(address)).await?
}

/// Starts TLS, and asks for the versions of requests.
async fn greet(
    socket: TcpStream,
    address: &Address,
    settings: &Settings,
) -> Result<(Box<dyn Stream>, Versions), Error> {
    let mut stream: Box<dyn Stream> = match &settings.tls {
        Some(tls) => Box::new(tls.connect(&address.host, socket).await?),
        None => Box::new(socket),
    };
    let answer = ask(&mut *stream, ApiVersionsRequest::default(), 0, settings).await?;
    if answer.error_code != 0 {
        return Err(unreachable(format_args!("the broker does not name its versions: error {}", answer.error_code)));
    }
    let versions = answer.api_keys.iter().map(|api| (api.api_key, api.min_version..=api.max_version));
    Ok((stream, Versions(versions.collect())))
}

async fn ask<R: Versioned>(
    stream: &mut dyn Stream,
    request: R,
    version: i16,
    settings: &Settings,
) -> Result<R::Response, Error> {
    Ok(ask_all(stream, &[request], version, settings).await?.remove(0))
}

/// Reads while it writes, because a broker reads no further request while its answer is not taken.
async fn ask_all<R: Versioned>(
    stream: &mut dyn Stream,
    requests: &[R],
    version: i16,
    settings: &Settings,
) -> Result<Vec<R::Response>, Error> {
    let mut bytes = Vec::new();
    for (correlation, request) in (0..).zip(requests) {
        bytes.extend(messages::request(request, version, correlation, &settings.client_id)?.parts.concat());
    }
    let count = requests.len();
    let (mut reader, mut writer) = tokio::io::split(stream);
    let writing = async {
        writer.write_all(&bytes).await.map_err(unreachable)?;
        writer.flush().await.map_err(unreachable)
    };
    let reading = async {
        let (mut buffer, mut answers) = (BytesMut::new(), Vec::with_capacity(count));
        for expected in (0..).take(count) {
            match read(&mut reader, &mut buffer, &mut || ()).await.map_err(unreachable)? {
                (correlation, answer) if correlation == expected => answers.push(answer),
                _ => return Err(unreachable("the broker has answered another request")),
            }
        }
        Ok(answers)
    };
    let ((), answers) = tokio::try_join!(writing, reading)?;
    let decode = |answer| messages::answer::<R>(answer, version).map_err(|why| Error::new(ErrorKind::Protocol, why));
    answers.into_iter().map(decode).collect()
}
