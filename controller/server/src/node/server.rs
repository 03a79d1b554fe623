//! The gRPC server: all services on one port, with keepalives that detect dead hosts and frozen peers.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::Stream;
use raft::RaftNode;
use tls::{Peer, Refusals};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, lookup_host};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use tonic_health::pb::health_server::{Health, HealthServer};

use super::gate::Gate;
use crate::base::Server;

/// The interval of HTTP/2 pings. The kernel reports neither a host without power nor a stopped process.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// How many requests a connection can have at a time. Members need a few.
const STREAMS_MAX: u32 = 100;
/// The maximum size of the headers of a request.
const HEADER_BYTES_MAX: u32 = 16 << 10;

/// Serves all services until `stop`, then completes running requests. A connection without responses to pings is closed only after
/// the worker's `lease`, so that the lease alone decides whether the worker is lost.
pub async fn serve(
    (raft, server): (RaftNode, Server),
    health: HealthServer<impl Health>,
    lease: Duration,
    incoming: impl Incoming,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(proto::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .expect("the descriptors are compiled in");
    let refusals = Refusals::default();
    let router = tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_INTERVAL + lease))
        .max_concurrent_streams(STREAMS_MAX)
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .layer(tower::layer::layer_fn(|services| Gate { server: server.clone(), refusals: refusals.clone(), services }))
        .add_service(raft.service())
        .add_service(server.fleet())
        .add_service(server.admin())
        .add_service(health)
        .add_service(reflection);
    router.serve_with_incoming_shutdown(incoming, stop.cancelled_owned()).await
}

/// A stream of incoming connections, over any transport. Each knows who is at the other end.
pub trait Incoming: Stream<Item = Result<Self::Connection, Self::Failure>> + Send + 'static {
    type Connection: AsyncRead + AsyncWrite + Connected<ConnectInfo = Peer> + Unpin + Send + 'static;
    /// Why a connection failed.
    type Failure: Into<Box<dyn Error + Send + Sync>> + Send;
}

impl<S, C, E> Incoming for S
where
    S: Stream<Item = Result<C, E>> + Send + 'static,
    C: AsyncRead + AsyncWrite + Connected<ConnectInfo = Peer> + Unpin + Send + 'static,
    E: Into<Box<dyn Error + Send + Sync>> + Send,
{
    type Connection = C;
    type Failure = E;
}

/// How many connections may wait to be accepted, if the system allows it (`net.core.somaxconn`). All workers of a large
/// fleet connect at the same time when a leader dies. Further clients retry in the kernel after one second.
const BACKLOG: u32 = 4_096;

pub async fn listen(address: &str) -> io::Result<TcpListener> {
    let mut refused = None;
    let listen = |address: SocketAddr| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // A restarted process need not wait until the connections of its predecessor have timed out.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    for address in lookup_host(address).await? {
        match listen(address) {
            Ok(listener) => return Ok(listener),
            Err(error) => refused = Some(error),
        }
    }
    Err(refused.unwrap_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "it has no address")))
}
