//! One HTTP request over a new connection.

use std::collections::BTreeMap;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::handshake;
use hyper::header::{HOST, HeaderValue};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use crate::auth::tls::Connector;
use crate::error::{Error, ErrorKind};

/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 256 << 10;

/// Sends a request to the host in its address. `trust` has the settings for TLS.
///
/// # Errors
/// `Unreachable`, `Config` for wrong settings, or the reason why TLS failed.
pub async fn send(mut request: Request<Bytes>, trust: &BTreeMap<String, String>) -> Result<Response<Bytes>, Error> {
    let uri = request.uri().clone();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_tls = uri.scheme_str() == Some("https");
    let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
    if let Some(authority) = uri.authority() {
        let authority = HeaderValue::from_str(authority.as_str()).map_err(failed)?;
        request.headers_mut().insert(HOST, authority);
    }
    *request.uri_mut() = uri.path_and_query().cloned().map_or(Uri::from_static("/"), Uri::from);

    let socket = TcpStream::connect((host, port)).await.map_err(failed)?;
    if is_tls {
        exchange(Connector::new(trust)?.connect(host, socket).await?, request).await
    } else {
        exchange(socket, request).await
    }
}

async fn exchange(
    stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + 'static,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, Error> {
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await.map_err(failed)?;
    // Ends with the connection.
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request.map(Full::new)).await.map_err(failed)?.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(failed)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

fn failed(why: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Unreachable, why)
}
