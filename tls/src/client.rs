//! Encrypted connections to controllers.

use std::io;
use std::time::SystemTime;

use proto::wire::{Opening, Stream, Tcp, Wire};
use rustls::InvalidMessage;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio_rustls::TlsConnector;
use tonic::codegen::http::Uri;

use crate::credentials::Credentials;
use crate::explain::{cause, clear};
use crate::names::CONTROLLER;

/// Connects with TLS, and only to controllers of the fleet.
#[derive(Clone, Debug)]
pub struct Secure {
    credentials: Credentials,
    /// Whether to connect without TLS to controllers that do not use it yet.
    upgrade: bool,
}

impl Secure {
    pub fn new(credentials: Credentials, upgrade: bool) -> Self {
        Self { credentials, upgrade }
    }
}

impl Wire for Secure {
    fn open(&self, address: Uri) -> Opening {
        let connector = TlsConnector::from(self.credentials.current().client.clone());
        let upgrade = self.upgrade;
        Box::pin(async move {
            let stream = Tcp.open(address.clone()).await?;
            match handshake(connector, stream).await {
                Ok(stream) => Ok(stream),
                Err(error) if upgrade && is_plain(&error) => Tcp.open(address).await,
                Err(error) => Err(clear(error)),
            }
        })
    }

    fn warning(&self) -> Option<String> {
        let upgrade = "it also accepts connections without TLS: when all members have certificates, remove tls-upgrade";
        self.credentials.warning(SystemTime::now()).or_else(|| self.upgrade.then(|| upgrade.to_owned()))
    }

    fn renewed(&self) -> proto::wire::Renewed {
        let credentials = self.credentials.clone();
        Box::pin(async move { credentials.replaced().await })
    }
}

async fn handshake(connector: TlsConnector, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
    let name = ServerName::try_from(CONTROLLER).expect("a DNS name");
    let mut stream = BufReader::new(connector.connect(name, stream).await?);
    // With TLS 1.3, a client learns only from the first response that its certificate was refused. HTTP/2 servers speak first.
    if stream.fill_buf().await?.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Box::new(stream))
}

/// Whether the other side responded without TLS.
fn is_plain(error: &io::Error) -> bool {
    matches!(cause(error), Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)))
}
