//! Connections between processes, in memory. When a process dies, the other ends of its connections see them close.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use proto::wire::{Opening, Stream, Wire};
use tls::{Peer, Who};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex};
use tokio::sync::mpsc::{Sender, channel};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::codegen::http::Uri;
use tonic::transport::server::Connected;

/// The clock must move, even for a client that connects again at once.
const CONNECT_TIME: Duration = Duration::from_millis(1);
const BUFFER_BYTES: usize = 1 << 20;
const BACKLOG_MAX: usize = 128;

static LISTENERS: Mutex<BTreeMap<String, Sender<DuplexStream>>> = Mutex::new(BTreeMap::new());

/// The connections of one process, from its start to its death.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    death: CancellationToken,
    connections: Arc<Mutex<Vec<Weak<Socket>>>>,
}

impl Machine {
    /// Closes all connections, and opens no more.
    pub fn kill(&self) {
        self.death.cancel();
        for connection in self.connections.lock().drain(..).filter_map(|connection| connection.upgrade()) {
            connection.lock().take();
        }
    }

    pub fn is_dead(&self) -> bool {
        self.death.is_cancelled()
    }

    /// Runs the work until the process dies.
    pub async fn while_alive<F: Future>(&self, work: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            () = self.death.cancelled() => None,
            output = work => Some(output),
        }
    }

    /// Takes the place of an earlier listener at this address.
    pub fn listen(&self, address: &str) -> impl controller::node::Incoming + use<> {
        let (sender, receiver) = channel(BACKLOG_MAX);
        LISTENERS.lock().insert(address.to_owned(), sender);
        let machine = self.clone();
        ReceiverStream::new(receiver).map(move |stream| Ok::<_, io::Error>(machine.own(stream)))
    }

    fn own(&self, stream: DuplexStream) -> Connection {
        let stream = Arc::new(Mutex::new((!self.is_dead()).then_some(stream)));
        let mut connections = self.connections.lock();
        connections.retain(|connection| connection.strong_count() > 0);
        connections.push(Arc::downgrade(&stream));
        Connection(stream)
    }
}

/// New connections to this address are refused.
pub fn close(address: &str) {
    LISTENERS.lock().remove(address);
}

impl Wire for Machine {
    fn open(&self, address: Uri) -> Opening {
        let machine = self.clone();
        Box::pin(async move {
            tokio::time::sleep(CONNECT_TIME).await;
            let listener = address.authority().and_then(|address| LISTENERS.lock().get(address.as_str()).cloned());
            let (own, other) = duplex(BUFFER_BYTES);
            if machine.is_dead() || listener.is_none_or(|listener| listener.try_send(other).is_err()) {
                return Err(io::Error::from(io::ErrorKind::ConnectionRefused).into());
            }
            Ok(Box::new(machine.own(own)) as Box<dyn Stream>)
        })
    }
}

/// One end of a connection.
struct Connection(Arc<Socket>);

/// It is empty once its process has died.
type Socket = Mutex<Option<DuplexStream>>;

impl Connection {
    fn poll<T>(&self, poll: impl FnOnce(Pin<&mut DuplexStream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match &mut *self.0.lock() {
            Some(stream) => poll(Pin::new(stream)),
            None => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        Peer::new(None, Who::Anyone)
    }
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_read(cx, buffer))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_shutdown(cx))
    }
}
