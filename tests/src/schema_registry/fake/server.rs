//! An HTTP/1.1 server with a thread for each connection, which can also respond as no server library would.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Mutex;
use std::thread;

use openssl::error::ErrorStack;
use openssl::pkey::PKey;
use openssl::ssl::{SslAcceptor, SslMethod};
use openssl::x509::X509;
use serde_json::Value;

use crate::certificates::Certificate;
use crate::schema_registry::CONTENT_TYPE;
use crate::{ports, simulated};

type Handler = Box<dyn Fn(&Request) -> Response + Send>;

/// The servers of a scenario in simulated time, by address.
static IN_MEMORY: Mutex<BTreeMap<String, Handler>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    /// The path and the query as they were sent.
    pub target: String,
    /// The decoded segments.
    pub path: Vec<String>,
    pub query: BTreeMap<String, String>,
    /// By lowercase name.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

pub enum Response {
    Complete { status: u16, body: String },
    TooManyRequests { retry_after_seconds: u64 },
    Endless,
    Close,
}

impl Request {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    pub fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    pub fn flag(&self, name: &str) -> bool {
        self.parameter(name).eq_ignore_ascii_case("true")
    }

    /// The part of a list that `offset` and `limit` select.
    pub fn page<T: Into<Value>>(&self, items: impl IntoIterator<Item = T>, length_max: Option<usize>) -> Value {
        let offset = self.parameter("offset").parse().unwrap_or(0);
        let limit = self.parameter("limit").parse().unwrap_or(usize::MAX);
        items.into_iter().skip(offset).take(limit).take(length_max.unwrap_or(usize::MAX)).collect()
    }
}

/// Serves a free local port until the process ends, and returns it.
pub fn listen(
    certificate: Option<&Certificate>,
    handler: impl Fn(&Request) -> Response + Clone + Send + 'static,
) -> u16 {
    if simulated::current().is_some() {
        let port = ports::free();
        IN_MEMORY.lock().expect("no panic with the lock").insert(format!("127.0.0.1:{port}"), Box::new(handler));
        return port;
    }
    let acceptor = certificate.map(|certificate| acceptor(certificate).expect("a valid certificate"));
    let listener = TcpListener::bind("127.0.0.1:0").expect("listen on a free port");
    let port = listener.local_addr().expect("a bound port").port();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let acceptor = acceptor.clone();
            let handler = handler.clone();
            // An error ends only its connection: clients are killed, or reject the certificate.
            thread::spawn(move || match acceptor {
                Some(acceptor) => serve(acceptor.accept(stream).map_err(io::Error::other)?, handler),
                None => serve(stream, handler),
            });
        }
    });
    port
}

/// Sends a request to a server of a scenario in simulated time. Returns the status and the body, if it responds.
pub fn exchange_in_memory(address: &str, method: &str, path: &str, body: &[u8]) -> Option<(u16, String)> {
    let head =
        format!("{method} {path} HTTP/1.1\r\nContent-Type: {CONTENT_TYPE}\r\nContent-Length: {}\r\n\r\n", body.len());
    let request = read_request(&mut head.as_bytes().chain(body)).expect("a valid request");
    match IN_MEMORY.lock().expect("no panic with the lock").get(address)?(&request) {
        Response::Complete { status, body } => Some((status, body)),
        Response::Close => None,
        Response::TooManyRequests { .. } | Response::Endless => panic!("this response is not simulated"),
    }
}

fn acceptor(certificate: &Certificate) -> Result<SslAcceptor, ErrorStack> {
    let key = PKey::private_key_from_pem(certificate.key_pem().as_bytes())?;
    let certificate = X509::from_pem(certificate.pem().as_bytes())?;
    let mut builder = SslAcceptor::mozilla_intermediate_v5(SslMethod::tls())?;
    builder.set_private_key(&key)?;
    builder.set_certificate(&certificate)?;
    Ok(builder.build())
}

fn serve(stream: impl Read + Write, handler: impl Fn(&Request) -> Response) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    while let Some(request) = read_request(&mut reader) {
        let stream = reader.get_mut();
        match handler(&request) {
            Response::Complete { status, body } => {
                let text = format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len());
                stream.write_all(text.as_bytes())?;
            }
            Response::TooManyRequests { retry_after_seconds } => {
                let text = format!("HTTP/1.1 429 \r\nRetry-After: {retry_after_seconds}\r\nContent-Length: 0\r\n\r\n");
                stream.write_all(text.as_bytes())?;
            }
            Response::Endless => {
                stream.write_all(b"HTTP/1.1 200 \r\nConnection: close\r\n\r\n")?;
                io::copy(&mut io::repeat(b' '), stream)?;
            }
            Response::Close => break,
        }
    }
    Ok(())
}

fn read_request(reader: &mut impl BufRead) -> Option<Request> {
    let mut lines = reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let request_line = lines.next()?;
    let mut headers = BTreeMap::new();
    for line in lines {
        let (name, value) = line.split_once(':')?;
        headers.insert(name.to_lowercase(), value.trim().to_owned());
    }
    let length = headers.get("content-length").map_or(Ok(0), |length| length.parse()).ok()?;
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;

    let mut words = request_line.split(' ');
    let method = words.next()?.to_owned();
    let target = words.next()?;
    let (path, parameters) = target.split_once('?').unwrap_or((target, ""));
    let path = path.split('/').skip(1).map(percent_decode).collect::<Option<_>>()?;
    let mut query = BTreeMap::new();
    for (name, value) in parameters.split('&').filter_map(|parameter| parameter.split_once('=')) {
        query.insert(name.to_owned(), percent_decode(value)?);
    }
    Some(Request { method, target: target.to_owned(), path, query, headers, body })
}

fn percent_decode(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (hex, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(hex, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
