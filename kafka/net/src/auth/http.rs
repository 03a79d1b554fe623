//! The HTTP client for schema registries and token providers. It keeps connections open, and limits the time and the
//! size of each response. It never follows a redirect, which could take credentials to another host.

use std::error::Error as _;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Bytes;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper::{Request, Response, Uri};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use kafka_core::error::{Error, ErrorKind};
use tokio::time::timeout;
use tower::Service;

use super::tls::Connector;

/// Below the 30 s after which Jetty, the server of Confluent's registry, closes a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// As many as any caller uses at once.
const IDLE_CONNECTIONS_MAX: usize = 16;

/// Its connections belong to the runtime that has opened them. Cheap to clone.
#[derive(Clone)]
pub struct HttpClient {
    pool: Client<Dialer, Full<Bytes>>,
    limits: Limits,
}

#[derive(Clone, Copy)]
pub struct Limits {
    /// From the start of a request to the last byte of its response.
    pub timeout: Duration,
    pub response_bytes_max: usize,
}

impl HttpClient {
    /// Addresses with `https` need `tls`.
    pub fn new(tls: Option<Connector>, limits: Limits) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let pool = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .build(Dialer { tcp, tls: tls.map(Arc::new), timeout: limits.timeout });
        Self { pool, limits }
    }

    /// # Errors
    /// `Unreachable`, `Other` for a response that is too large, or the reason why TLS failed.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        timeout(self.limits.timeout, self.exchange(request)).await.unwrap_or_else(|_| Err(no_response()))
    }

    async fn exchange(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        let response = self.pool.request(request.map(Full::new)).await.map_err(|error| request_error(&error))?;
        let (head, body) = response.into_parts();
        let bytes_max = self.limits.response_bytes_max;
        match Limited::new(body, bytes_max).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => {
                let text = format!("its response is too large: the limit is {} KiB", bytes_max >> 10);
                Err(Error::new(ErrorKind::Other, text))
            }
            Err(error) => Err(root_cause(&*error)),
        }
    }
}

fn no_response() -> Error {
    Error::new(ErrorKind::Unreachable, "it does not respond")
}

fn request_error(error: &legacy::Error) -> Error {
    let of_dialer = error.source().and_then(|source| source.downcast_ref::<Error>());
    of_dialer.cloned().unwrap_or_else(|| root_cause(error))
}

/// The outer errors only name the stage, such as "client error (Connect)".
fn root_cause(mut error: &dyn std::error::Error) -> Error {
    while let Some(source) = error.source() {
        error = source;
    }
    Error::new(ErrorKind::Unreachable, error)
}

/// Opens the connections of the pool.
#[derive(Clone)]
struct Dialer {
    tcp: HttpConnector,
    tls: Option<Arc<Connector>>,
    /// The pool lets an attempt continue after its request has got another connection.
    timeout: Duration,
}

impl Dialer {
    async fn dial(mut self, uri: Uri) -> Result<Stream, Error> {
        let socket = self.tcp.call(uri.clone()).await.map_err(|error| root_cause(&error))?;
        if uri.scheme_str() != Some("https") {
            return Ok(Stream(Box::pin(socket)));
        }
        let tls = self.tls.ok_or_else(|| Error::new(ErrorKind::Config, "the client has no settings for TLS"))?;
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let encrypted = tls.connect(host, socket.into_inner()).await?;
        Ok(Stream(Box::pin(TokioIo::new(encrypted))))
    }
}

impl Service<Uri> for Dialer {
    type Response = Stream;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Stream, Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.tcp.poll_ready(context).map_err(|error| root_cause(&error))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dialing = timeout(self.timeout, self.clone().dial(uri));
        Box::pin(async { dialing.await.unwrap_or_else(|_| Err(no_response())) })
    }
}

trait Io: Read + Write + Send {}

impl<T: Read + Write + Send> Io for T {}

/// A connection with or without TLS.
struct Stream(Pin<Box<dyn Io>>);

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for Stream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll_read(context, into)
    }
}

impl Write for Stream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.as_mut().poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll_shutdown(context)
    }
}
