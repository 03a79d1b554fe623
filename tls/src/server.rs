//! Accepts connections, and finds out who is at the other end.
//!
//! ```text
//! listener ─> first byte? ─┬─ TLS: handshake ─> Member or Stranger ─┐
//!                          └─ none ──────────> Plain or Anyone ────┴─> Connection
//! ```

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use common::member::{Member, Role};
use proto::wire::Stream;
use rustix::net::sockopt;
use rustls::pki_types::UnixTime;
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::StdError;
use tonic::transport::server::Connected;

use crate::credentials::{Credentials, Validity, identify};
use crate::explain::clear;
use crate::handshakes::{Handshakes, Hello};
use crate::quota::{Client, Permit, Quota};
use crate::refusals::Refusals;

/// The time limit for a handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// How many accepted connections wait to be served.
const READY_MAX: usize = 16;
/// When TCP keepalive starts. It finds dead hosts before the first HTTP/2 frame.
const TCP_KEEPALIVE: Duration = Duration::from_secs(10);
/// The pause after an error of the listener, such as too many open files.
const PAUSE: Duration = Duration::from_millis(100);
/// The first byte of a TLS handshake.
const TLS: u8 = 0x16;

/// Which connections a port accepts.
#[derive(Clone, Debug)]
pub enum TlsMode {
    /// Without TLS. Everyone may do everything.
    Open,
    /// With TLS. `upgrade` also accepts connections without it.
    Guarded { credentials: Credentials, upgrade: bool },
}

/// The other end of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    pub address: Option<SocketAddr>,
    pub who: Who,
    pub permit: Permit,
}

impl Peer {
    pub fn new(address: Option<SocketAddr>, who: Who) -> Self {
        Self { address, who, permit: Permit::default() }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Who {
    /// The port does not check who connects.
    Anyone,
    /// A member with a valid certificate.
    Member { member: Member, life: Validity },
    /// The owner of the token with this hash.
    Token { member: Member, hash: Vec<u8> },
    /// TLS without a certificate.
    Stranger,
    /// A connection without TLS, although the port requires it. It exists only to return an error.
    Plain,
    /// A valid certificate that names no member.
    Unnamed,
}

/// An accepted connection.
pub struct Connection {
    stream: Box<dyn Stream>,
    peer: Peer,
    /// Completes when the connection must end: its certificate is no longer accepted, or it has lost its permit. Then it is `None`.
    end: Option<End>,
}

type End = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A connection after its handshake, before the limits of its client apply.
struct Identified {
    stream: Box<dyn Stream>,
    who: Who,
    /// Completes when its certificate is no longer accepted.
    revoked: End,
}

/// The connections of a listener. It closes when the stream is dropped.
pub fn accept(listener: TcpListener, tls_mode: TlsMode) -> ReceiverStream<io::Result<Connection>> {
    let (ready, connections) = mpsc::channel(READY_MAX);
    tokio::spawn(async move {
        tokio::select! {
            never = accept_all(&listener, &tls_mode, &ready) => never,
            () = ready.closed() => {}
        }
    });
    ReceiverStream::new(connections)
}

async fn accept_all(listener: &TcpListener, tls_mode: &TlsMode, ready: &mpsc::Sender<io::Result<Connection>>) -> ! {
    let mut handshakes = Handshakes::default();
    let (quota, refusals) = (Quota::default(), Refusals::default());
    loop {
        handshakes.room(&refusals).await;
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                refusals.add("connections", None, &error);
                sleep(PAUSE).await;
                continue;
            }
        };
        if let Err(error) = set_options(&stream) {
            tracing::debug!(%address, %error, "a connection ended at once");
            continue;
        }
        let (tls_mode, ready, quota, refusals) = (tls_mode.clone(), ready.clone(), quota.clone(), refusals.clone());
        handshakes.spawn(|hello| async move {
            let accepted = async { Connection::new(identified(stream, tls_mode, hello).await?, address, &quota) };
            let why = match timeout(HANDSHAKE_MAX, accepted).await {
                // The server may have stopped.
                Ok(Ok(connection)) => return drop(ready.send(Ok(connection)).await),
                // Port scanners and health checks do this.
                Ok(Err(error)) if is_closed(&error) => return,
                Ok(Err(error)) => error,
                Err(_) => "it was silent".into(),
            };
            refusals.add("connections", Some(address), &why);
        });
    }
}

fn set_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(sockopt::set_tcp_keepidle(stream, TCP_KEEPALIVE)?)
}

async fn identified(stream: TcpStream, tls_mode: TlsMode, hello: Hello) -> Result<Identified, StdError> {
    let without_certificate = |stream, who| {
        hello.arrive();
        Ok(Identified { stream, who, revoked: Box::pin(std::future::pending()) })
    };
    // Clients speak first.
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    let credentials = match tls_mode {
        TlsMode::Guarded { credentials, .. } if first == [TLS] => credentials,
        TlsMode::Guarded { upgrade: false, .. } => return without_certificate(Box::new(stream), Who::Plain),
        _ => return without_certificate(Box::new(stream), Who::Anyone),
    };
    let begun = LazyConfigAcceptor::new(Acceptor::default(), stream).await.map_err(clear)?;
    hello.arrive();
    let current = credentials.current();
    let own = current.own.as_ref().ok_or("there is no certificate")?;
    let stream = begun.into_stream(own.server.clone()).await.map_err(clear)?;
    let Some(chain) = stream.get_ref().1.peer_certificates().map(<[_]>::to_vec) else {
        return without_certificate(Box::new(stream), Who::Stranger);
    };
    let who = match identify(&chain[0])? {
        (Some(member), life) => Who::Member { member, life },
        (None, _) => Who::Unnamed,
    };
    Ok(Identified { stream: Box::new(stream), who, revoked: Box::pin(credentials.revoked(chain, UnixTime::now())) })
}

/// Completes when the certificate of an operator or a viewer expires. Controllers and workers keep their connections, so that no
/// partition pauses.
async fn expired(who: Who) {
    match who {
        Who::Member { member: Member { role: Role::Operator | Role::Viewer, .. }, life: (_, end) } => {
            sleep(end.duration_since(SystemTime::now()).unwrap_or_default()).await;
        }
        _ => std::future::pending().await,
    }
}

fn is_closed(error: &StdError) -> bool {
    use io::ErrorKind::{ConnectionReset, UnexpectedEof};
    error.downcast_ref::<io::Error>().is_some_and(|error| matches!(error.kind(), ConnectionReset | UnexpectedEof))
}

impl Connection {
    /// Applies the limits of its client.
    fn new(
        Identified { stream, who, revoked }: Identified,
        address: SocketAddr,
        quota: &Quota,
    ) -> Result<Self, StdError> {
        let client = match &who {
            Who::Anyone => return Ok(Self { stream, peer: Peer::new(Some(address), who), end: Some(revoked) }),
            Who::Member { member, .. } => Client::Member(member.clone()),
            Who::Plain => Client::Plain,
            _ => Client::Stranger(address.ip()),
        };
        let (permit, lost) = quota.enter(client)?;
        let expired = expired(who.clone());
        let end = Box::pin(async {
            tokio::select! { () = revoked => {}, () = lost => {}, () = expired => {} }
        });
        Ok(Self { stream, peer: Peer { address: Some(address), who, permit }, end: Some(end) })
    }

    /// The stream, unless the connection must end.
    fn stream(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut Box<dyn Stream>>> {
        self.end.take_if(|end| end.as_mut().poll(cx).is_ready());
        match self.end {
            Some(_) => Ok(Pin::new(&mut self.stream)),
            None => Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the client is no longer accepted")),
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_shutdown(cx)
    }
}
