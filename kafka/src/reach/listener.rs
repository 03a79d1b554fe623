//! Detects the protocol of a port. Kafka listeners answer two requests before a login: ApiVersions, then SaslHandshake
//! (`SaslServerAuthenticator`, KIP-43, KIP-152).

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use openssl::ssl::{SslConnector, SslMethod, SslStream, SslVerifyMode};

const SASL_HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
/// An API of brokers, but not of controllers.
const METADATA: i16 = 3;
/// The error code of a listener without SASL for a SaslHandshake.
const ILLEGAL_SASL_STATE: i16 = 34;
/// The first two bytes of a TLS alert (RFC 8446, 5.1), which is the answer to an unencrypted request.
const TLS_ALERT: [u8; 2] = [21, 3];
/// Both answers take less than 1 KiB.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// A listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Listener {
    /// It requires TLS.
    Tls,
    /// A broker.
    Broker(Sasl),
    /// It closes the connection without an answer, which can mean that it requires TLS.
    Closes,
    /// Another service, or a controller.
    Other,
    /// No answer.
    Unknown,
}

/// Whether a listener requires a login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Sasl {
    /// It does not.
    None,
    /// It does, with one of these mechanisms.
    Offers(Vec<String>),
    /// It did not answer.
    Unknown,
}

/// Why there is no answer to a request.
enum NoAnswer {
    TlsAlert,
    Closed,
    NotKafka,
    Late,
}

/// A connection with a deadline for all reads and writes together.
#[derive(Debug)]
pub(super) struct Connection {
    pub socket: TcpStream,
    pub deadline: Instant,
}

impl Connection {
    fn left(&self) -> io::Result<Option<Duration>> {
        match self.deadline.saturating_duration_since(Instant::now()) {
            Duration::ZERO => Err(ErrorKind::TimedOut.into()),
            left => Ok(Some(left)),
        }
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(self.left()?)?;
        self.socket.read(buffer)
    }
}

impl Write for Connection {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(self.left()?)?;
        self.socket.write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Starts TLS; `None` if that fails. The broker's certificate is not checked: nothing secret is sent.
pub(super) fn start_tls(connection: Connection, host: &str) -> Option<SslStream<Connection>> {
    let mut connector = SslConnector::builder(SslMethod::tls_client()).ok()?;
    connector.set_verify(SslVerifyMode::NONE);
    connector.build().configure().ok()?.verify_hostname(false).connect(host, connection).ok()
}

/// Detects the protocol of the listener. `mechanism` is the client's SASL mechanism.
pub(super) fn ask(mut connection: impl Read + Write, mechanism: &str) -> Listener {
    let versions = match request(&mut connection, API_VERSIONS, 0, &[]) {
        Ok(versions) => versions,
        Err(NoAnswer::TlsAlert) => return Listener::Tls,
        Err(NoAnswer::Closed) => return Listener::Closes,
        Err(NoAnswer::NotKafka) => return Listener::Other,
        Err(NoAnswer::Late) => return Listener::Unknown,
    };
    if !has_api(&versions, METADATA) {
        return Listener::Other;
    }
    let handshake = request(&mut connection, SASL_HANDSHAKE, 1, &string(mechanism));
    Listener::Broker(handshake.map_or(Sasl::Unknown, |answer| sasl(&answer)))
}

/// Sends a request and returns the body of its answer.
fn request(connection: &mut (impl Read + Write), api: i16, version: i16, body: &[u8]) -> Result<Vec<u8>, NoAnswer> {
    let correlation_id = i32::from(api).to_be_bytes();
    let content =
        [&api.to_be_bytes()[..], &version.to_be_bytes(), &correlation_id, &string("replisome"), body].concat();
    let size = i32::try_from(content.len()).expect("a request is small").to_be_bytes();
    connection.write_all(&[&size[..], &content].concat()).map_err(|_| NoAnswer::Closed)?;
    let mut size = [0; 4];
    read(connection, &mut size)?;
    if size.starts_with(&TLS_ALERT) {
        return Err(NoAnswer::TlsAlert);
    }
    let size = usize::try_from(i32::from_be_bytes(size)).ok().filter(|size| (4..=ANSWER_BYTES_MAX).contains(size));
    let mut answer = vec![0; size.ok_or(NoAnswer::NotKafka)?];
    read(connection, &mut answer)?;
    answer.strip_prefix(&correlation_id).map(<[u8]>::to_vec).ok_or(NoAnswer::NotKafka)
}

fn read(connection: &mut impl Read, buffer: &mut [u8]) -> Result<(), NoAnswer> {
    connection.read_exact(buffer).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => NoAnswer::Late,
        _ => NoAnswer::Closed,
    })
}

/// A string as the protocol has it.
fn string(text: &str) -> Vec<u8> {
    let length = i16::try_from(text.len()).expect("a mechanism's name is short");
    [&length.to_be_bytes()[..], text.as_bytes()].concat()
}

/// Whether an answer to ApiVersions lists an API: an error code, a count, then key, first and last version of each.
fn has_api(answer: &[u8], api: i16) -> bool {
    answer.get(6..).is_some_and(|apis| apis.chunks_exact(6).any(|one| one.starts_with(&api.to_be_bytes())))
}

/// Reads an answer to SaslHandshake: an error code, a count, then the mechanisms.
fn sasl(answer: &[u8]) -> Sasl {
    let Some((code, rest)) = answer.split_first_chunk() else { return Sasl::Unknown };
    if i16::from_be_bytes(*code) == ILLEGAL_SASL_STATE {
        return Sasl::None;
    }
    let mut rest = rest.get(4..).unwrap_or_default();
    let mut mechanisms = Vec::new();
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = usize::try_from(i16::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let Some((name, after)) = after.split_at_checked(length) else { return Sasl::Unknown };
        mechanisms.push(String::from_utf8_lossy(name).into_owned());
        rest = after;
    }
    Sasl::Offers(mechanisms)
}

/// Reads bytes as both answers, for fuzzing.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    let _ = (has_api(bytes, METADATA), sasl(bytes));
}
