//! The transport between processes: TCP, TLS or a simulated network.

use std::error::Error;
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::Status;
use tonic::codegen::http::Uri;
use tonic::codegen::{Service, StdError};
use tonic::transport::{self, Channel, Endpoint};

/// A stream of bytes in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection that is being opened.
pub type Opening = Pin<Box<dyn Future<Output = Result<Box<dyn Stream>, StdError>> + Send>>;

/// Completes when new connections are better than the existing ones.
pub type Renewed = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Opens connections.
pub trait Wire: Debug + Send + Sync + 'static {
    /// Opens a connection to the host and port of an address.
    fn open(&self, address: Uri) -> Opening;

    /// What will soon prevent connections, with the fix.
    fn warning(&self) -> Option<String> {
        None
    }

    /// Waits until existing connections should be replaced, because they use an old certificate.
    fn renewed(&self) -> Renewed {
        Box::pin(std::future::pending())
    }
}

/// A channel to an endpoint. It connects at the first request, and reconnects when a request finds the connection broken.
pub fn channel(wire: &Arc<dyn Wire>, endpoint: &Endpoint) -> Channel {
    endpoint.connect_with_connector_lazy(connector(wire))
}

/// A channel that is already connected.
pub async fn connect(wire: &Arc<dyn Wire>, endpoint: &Endpoint) -> Result<Channel, transport::Error> {
    endpoint.connect_with_connector(connector(wire)).await
}

fn connector(
    wire: &Arc<dyn Wire>,
) -> impl Service<Uri, Response = TokioIo<Box<dyn Stream>>, Error = StdError, Future: Send> + Send + use<> {
    let wire = wire.clone();
    tower::service_fn(move |address| {
        let opening = wire.open(address);
        async move { opening.await.map(TokioIo::new) }
    })
}

/// The timeout for a new connection: a name lookup, and three round trips of up to 250 ms for TCP and TLS.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for TCP alone, shared by all addresses of a host. So a host that is gone costs less than a second.
const TCP_MAX: Duration = Duration::from_millis(900);

#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

impl Wire for Tcp {
    fn open(&self, address: Uri) -> Opening {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(TCP_MAX));
        Box::pin(async move {
            let stream = connector.call(address).await?;
            Ok(Box::new(stream.into_inner()) as Box<dyn Stream>)
        })
    }
}

/// The response of the other process. If it was not reached, the innermost error, which comes from the operating system.
pub fn reason(status: &Status) -> String {
    let mut cause = status.source();
    while let Some(source) = cause.and_then(Error::source) {
        cause = Some(source);
    }
    cause.map_or_else(|| status.message().to_owned(), ToString::to_string)
}
