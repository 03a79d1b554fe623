//! Finds out why a cluster cannot be reached. It connects to the brokers and checks which protocols they use.
//!
//! librdkafka reports a failed connection once, a wrong protocol never, and a dropped connection after 30 s. This module is
//! called after a request got no answer.
//!
//! Owns: the text for each cause, with the property or broker setting to change. Never does: log in, or retry.
//!
//! ```text
//! bootstrap.servers ──> connect ──> listener: TLS? SASL? ──compare──> security.protocol
//! advertised.listeners ──> connect
//! ```

mod listener;

#[cfg(feature = "fuzz")]
pub(crate) use listener::fuzz;

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind as IoKind};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use crate::error::{Error, ErrorKind};
use listener::{Connection, Listener, Sasl};

/// The time limit for all connections together. TCP resends a lost packet after one second.
const WAIT: Duration = Duration::from_millis(1_500);

/// The maximum number of addresses. They are tried at the same time.
const ADDRESSES_MAX: usize = 200;

/// The maximum number of causes in a text. Others are only counted.
const NAMED_MAX: usize = 3;

/// The remedy if no cause was found and the cluster never answered.
pub const HINT: &str = "; check that the brokers run, and bootstrap.servers";

/// The remedy for an advertised address that cannot be reached.
pub const ADVERTISED_REMEDY: &str =
    "; check that the broker runs; if this host cannot reach that address, change advertised.listeners on the broker";

/// librdkafka's default port.
const DEFAULT_PORT: u16 = 9092;

/// A host and a port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Address {
    /// A name or an IP address.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// A broker from the metadata of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broker {
    /// Its id.
    pub id: i32,
    /// The address that it advertises to clients.
    pub address: Address,
}

/// How clients connect to a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reach {
    bootstrap: Vec<Address>,
    uses_tls: bool,
    /// The SASL mechanism, if clients log in.
    mechanism: Option<String>,
}

/// Why an address cannot be used.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Obstacle {
    /// The host name has no IP address.
    UnknownHost(String),
    /// The connection failed, with the error of the system.
    NoConnection(String),
    /// No answer to the connection attempt.
    Silent,
    NeedsTls,
    HasNoTls,
    NeedsSasl(Vec<String>),
    HasNoSasl,
    LacksMechanism(Vec<String>),
    Closes,
    NoBroker,
}

impl Reach {
    /// Reads a client's configuration, with librdkafka's names.
    pub fn new(config: &BTreeMap<String, String>) -> Self {
        let value = |name: &str| config.get(name).map(String::as_str);
        let protocol = value("security.protocol").unwrap_or("plaintext").to_lowercase();
        let servers = value("bootstrap.servers").or_else(|| value("metadata.broker.list")).unwrap_or_default();
        let mechanism = value("sasl.mechanisms").or_else(|| value("sasl.mechanism")).unwrap_or("GSSAPI").to_owned();
        Self {
            bootstrap: servers.split(',').filter_map(Address::parse).collect(),
            uses_tls: protocol.ends_with("ssl"),
            mechanism: protocol.starts_with("sasl").then_some(mechanism),
        }
    }

    /// Why no address of `bootstrap.servers` can be used; `None` if one can, as far as that shows without a login.
    pub fn bootstrap_failure(&self) -> Option<Error> {
        let reach = self.clone();
        let found = try_each(&self.bootstrap, move |address, attempt| reach.try_address(address, attempt));
        let causes: Vec<Cause<'_>> =
            self.bootstrap.iter().zip(found).filter_map(|(at, found)| Some((at, found?))).collect();
        // One address is enough for a client.
        (!causes.is_empty() && causes.len() == self.bootstrap.len().min(ADDRESSES_MAX)).then(|| {
            let is_setting = causes.iter().all(|(_, obstacle)| obstacle.is_setting());
            let kind = if is_setting { ErrorKind::Protocol } else { ErrorKind::Unreachable };
            let text = |(address, obstacle): &Cause<'_>| format!("{address}: {}", self.explain(obstacle));
            Error::new(kind, listed(causes.iter().map(text)))
        })
    }

    /// Why the address that a client tried last cannot be reached; `None` if it can, or if it is in `bootstrap.servers`.
    pub fn advertised_failure(&self, address: Address) -> Option<Error> {
        if self.bootstrap.contains(&address) {
            return None;
        }
        let found =
            try_each(std::slice::from_ref(&address), |address, attempt| connect(address, attempt.deadline).err());
        let obstacle = found.into_iter().next()??;
        let text = format!("a broker advertises {address}: {obstacle}{ADVERTISED_REMEDY}");
        Some(Error::new(ErrorKind::Unreachable, text))
    }

    fn try_address(&self, address: &Address, attempt: &Attempt) -> Option<Obstacle> {
        self.ask(address, attempt).unwrap_or_else(Some)
    }

    fn ask(&self, address: &Address, attempt: &Attempt) -> Result<Option<Obstacle>, Obstacle> {
        let deadline = attempt.deadline;
        let connected = |socket| {
            attempt.report(None); // The rest may take too long.
            Connection { socket, deadline }
        };
        let connection = || connect(address, deadline).map(connected);
        let mechanism = self.mechanism.as_deref().unwrap_or_default();
        let mut plain = connection()?;
        if self.uses_tls {
            if let Some(inside) = listener::start_tls(plain, &address.host) {
                return Ok(self.mismatch(listener::ask(inside, mechanism), true));
            }
            let Ok(again) = connection() else { return Ok(None) };
            plain = again;
        }
        Ok(self.mismatch(listener::ask(plain, mechanism), false))
    }

    /// What of a listener contradicts the client's configuration. `has_tls` says whether it was asked over TLS.
    fn mismatch(&self, listener: Listener, has_tls: bool) -> Option<Obstacle> {
        match listener {
            Listener::Other => Some(Obstacle::NoBroker),
            Listener::Tls => (!self.uses_tls).then_some(Obstacle::NeedsTls),
            Listener::Closes => (!self.uses_tls).then_some(Obstacle::Closes),
            Listener::Broker(_) if has_tls != self.uses_tls => Some(Obstacle::HasNoTls),
            Listener::Broker(sasl) => match (sasl, &self.mechanism) {
                (Sasl::Offers(mechanisms), None) => Some(Obstacle::NeedsSasl(mechanisms)),
                (Sasl::Offers(mechanisms), Some(own)) if !mechanisms.contains(own) => {
                    Some(Obstacle::LacksMechanism(mechanisms))
                }
                (Sasl::None, Some(_)) => Some(Obstacle::HasNoSasl),
                (Sasl::None | Sasl::Offers(_) | Sasl::Unknown, _) => None,
            },
            Listener::Unknown => None,
        }
    }

    /// An obstacle with its remedy.
    fn explain(&self, obstacle: &Obstacle) -> String {
        let sasl = if self.mechanism.is_some() { "SASL_" } else { "" };
        let tls = if self.uses_tls { "SSL" } else { "PLAINTEXT" };
        match obstacle {
            Obstacle::UnknownHost(_) => format!("{obstacle}; check bootstrap.servers"),
            Obstacle::NoConnection(_) => format!("{obstacle}; check that the broker runs, and bootstrap.servers"),
            Obstacle::Silent => format!("{obstacle}; check bootstrap.servers, and firewalls on the way"),
            Obstacle::Closes => {
                format!(
                    "{obstacle}; if it requires TLS, set security.protocol={sasl}SSL; else check that the broker runs"
                )
            }
            Obstacle::NeedsTls => format!("{obstacle}; set security.protocol={sasl}SSL"),
            Obstacle::HasNoTls => {
                format!("{obstacle}; set security.protocol={sasl}PLAINTEXT, or use the port of the TLS listener")
            }
            Obstacle::NeedsSasl(mechanisms) => {
                let offered = mechanisms.first().map_or("PLAIN", String::as_str);
                format!("{obstacle}; set security.protocol=SASL_{tls}, sasl.mechanism={offered} and sasl.jaas.config")
            }
            Obstacle::HasNoSasl => {
                format!("{obstacle}; set security.protocol={tls}, or use the port of the SASL listener")
            }
            Obstacle::LacksMechanism(_) => format!("{obstacle}; set sasl.mechanism to one of them"),
            Obstacle::NoBroker => format!("{obstacle}; check the port in bootstrap.servers"),
        }
    }
}

type Cause<'a> = (&'a Address, Obstacle);

impl Obstacle {
    /// Whether another client configuration removes it.
    fn is_setting(&self) -> bool {
        match self {
            Self::UnknownHost(_) | Self::NoConnection(_) | Self::Silent | Self::Closes => false,
            Self::NeedsTls
            | Self::HasNoTls
            | Self::NeedsSasl(_)
            | Self::HasNoSasl
            | Self::LacksMechanism(_)
            | Self::NoBroker => true,
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownHost(why) => write!(f, "the host name does not resolve ({why})"),
            Self::NoConnection(why) => f.write_str(why),
            Self::Silent => write!(f, "no connection within {WAIT:?}"),
            Self::NeedsTls => f.write_str("the listener requires TLS"),
            Self::HasNoTls => f.write_str("the listener does not use TLS"),
            Self::NeedsSasl(offered) => write!(f, "the listener requires a SASL login ({})", offered.join(", ")),
            Self::HasNoSasl => f.write_str("the listener does not use SASL"),
            Self::LacksMechanism(offered) => {
                write!(f, "the listener does not accept the SASL mechanism, only {}", offered.join(", "))
            }
            Self::Closes => f.write_str("the connection is closed before any answer"),
            Self::NoBroker => f.write_str("the port is open, but it is not that of a Kafka broker"),
        }
    }
}

impl Address {
    /// Reads `host`, `host:port`, `[ipv6]:port`, each with or without a protocol before it.
    fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let text = text.split_once("://").map_or(text, |(_, address)| address);
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port.parse().ok()?),
            _ => (text, DEFAULT_PORT),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        (!host.is_empty()).then(|| Self { host: host.to_owned(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Brokers that cannot be reached at the addresses that they advertise.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unreachable {
    /// Names them with the causes.
    pub error: Error,
    /// Another broker, which can be reached; `None` if there is none.
    pub reachable: Option<i32>,
}

/// Connects to each broker at the address that it advertises; `None` if all can be reached.
pub fn check_advertised(brokers: &[Broker]) -> Option<Unreachable> {
    let addresses: Vec<Address> = brokers.iter().map(|broker| broker.address.clone()).collect();
    let found = try_each(&addresses, |address, attempt| connect(address, attempt.deadline).err());
    let (mut causes, mut reachable) = (Vec::new(), None);
    for (Broker { id, address }, obstacle) in brokers.iter().zip(found) {
        match obstacle {
            Some(obstacle) => causes.push(advertised(*id, address, obstacle)),
            None => reachable = reachable.or(Some(*id)),
        }
    }
    (!causes.is_empty()).then(|| {
        let text = listed(causes.into_iter()) + ADVERTISED_REMEDY;
        Unreachable { error: Error::new(ErrorKind::Unreachable, text), reachable }
    })
}

/// The text for an unreachable advertised address.
pub fn advertised(id: i32, address: impl fmt::Display, cause: impl fmt::Display) -> String {
    format!("broker {id} advertises {address}: {cause}")
}

/// Joins the first few of them.
fn listed(causes: impl ExactSizeIterator<Item = String>) -> String {
    let more = causes.len().saturating_sub(NAMED_MAX);
    let named: Vec<String> = causes.take(NAMED_MAX).collect();
    let named = named.join("; ");
    if more > 0 { format!("{named}; and {more} more") } else { named }
}

/// The check of one address.
struct Attempt {
    at: usize,
    deadline: Instant,
    results: mpsc::Sender<(usize, Option<Obstacle>)>,
}

impl Attempt {
    /// Reports a result, which replaces the one before.
    fn report(&self, result: Option<Obstacle>) {
        // The other side no longer waits after the deadline.
        let _ = self.results.send((self.at, result));
    }
}

/// Tries all addresses at the same time. One without a result in time is `Silent`: a name server may take longer, and its
/// thread then ends by itself.
fn try_each(
    addresses: &[Address],
    check: impl Fn(&Address, &Attempt) -> Option<Obstacle> + Clone + Send + 'static,
) -> Vec<Option<Obstacle>> {
    let deadline = Instant::now() + WAIT;
    let (results, incoming) = mpsc::channel();
    let addresses = &addresses[..addresses.len().min(ADDRESSES_MAX)];
    let mut found = vec![None; addresses.len()];
    for (at, address) in addresses.iter().cloned().enumerate() {
        let (attempt, check) = (Attempt { at, deadline, results: results.clone() }, check.clone());
        let thread = thread::Builder::new().name("reach".to_owned());
        if thread.spawn(move || attempt.report(check(&address, &attempt))).is_ok() {
            found[at] = Some(Obstacle::Silent);
        }
    }
    drop(results);
    while let Ok((at, result)) = incoming.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
        found[at] = result;
    }
    found
}

/// Connects to the first of the host's IP addresses that answers.
fn connect(address: &Address, deadline: Instant) -> Result<TcpStream, Obstacle> {
    let resolved = (address.host.as_str(), address.port).to_socket_addrs();
    let resolved = resolved.map_err(|error| Obstacle::UnknownHost(words(&error)))?;
    let mut last = Obstacle::UnknownHost("it has no IP address".to_owned());
    for ip in resolved {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(Obstacle::Silent);
        }
        match TcpStream::connect_timeout(&ip, left) {
            Ok(stream) => return Ok(stream),
            Err(error) => {
                last = match error.kind() {
                    IoKind::TimedOut => Obstacle::Silent,
                    _ => Obstacle::NoConnection(words(&error)),
                }
            }
        }
    }
    Err(last)
}

/// The error text of the system, without the prefix and the number from the standard library.
fn words(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.rsplit(": ").next().unwrap_or_default();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

#[cfg(test)]
#[path = "reach_test.rs"]
mod tests;
