//! turmoil's simulated TCP, as an implementation of the product's `Wire` and `Incoming`.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::stream::unfold;
use proto::wire::{Opening, Stream, Wire};
use tls::{Peer, Who};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::codegen::http::Uri;
use tonic::transport::server::Connected;
use turmoil::net::{TcpListener, TcpStream};

use crate::links::Links;

/// Creates channels from one host.
#[derive(Clone, Debug)]
pub struct SimWire {
    links: Arc<Links>,
    host: String,
}

impl SimWire {
    pub fn new(links: &Arc<Links>, host: &str) -> Self {
        Self { links: links.clone(), host: host.to_owned() }
    }

    /// The incoming connections of a port.
    pub async fn listen(&self, port: u16) -> io::Result<impl controller::node::Incoming + use<>> {
        let (links, host) = (self.links.clone(), self.host.clone());
        let listener = TcpListener::bind(("0.0.0.0", port)).await?;
        Ok(unfold(listener, move |listener| {
            let (links, from) = (links.clone(), host.clone());
            async move {
                let connection = listener.accept().await.map(|(stream, peer)| {
                    let to = turmoil::reverse_lookup(peer.ip()).unwrap_or_default();
                    Connection { stream, links, from, to }
                });
                Some((connection, listener))
            }
        }))
    }
}

impl Wire for SimWire {
    fn open(&self, address: Uri) -> Opening {
        let (links, from) = (self.links.clone(), self.host.clone());
        Box::pin(async move {
            let to = address.host().unwrap_or_default().to_owned();
            let stream = TcpStream::connect((to.as_str(), address.port_u16().unwrap_or_default())).await?;
            Ok(Box::new(Connection { stream, links, from, to }) as Box<dyn Stream>)
        })
    }
}

/// One end of a connection.
struct Connection {
    stream: TcpStream,
    links: Arc<Links>,
    from: String,
    to: String,
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        Peer::new(None, Who::Anyone)
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.links.carries(&self.from, &self.to);
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
