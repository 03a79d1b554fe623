//! A blocking client for a cluster of one broker. It is one socket, and a request can serve thousands of partitions. Clients of
//! librdkafka, with their threads and polls, would cost more CPU time than the code under test. They also cannot write the
//! timestamps 0 and −1.
//!
//! It never compresses, and reads no compressed batch. It panics at each error that is not retriable.

mod access;
mod admin;
mod fetch;
mod groups;
mod produce;

use std::any::type_name;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{FindCoordinatorRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

pub use access::{AclEntry, Operation, Resource};
pub use groups::Member;
pub use produce::{Appended, Batch, TransactionalProducer};

use crate::{simulated, wait};

/// Enough to create thousands of partitions on a busy machine.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);
/// The timestamps for which `ListOffsets` returns the start and the end of a partition.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// By topic and partition.
pub type PerPartition<T> = BTreeMap<(String, i32), T>;
/// The offsets in one topic, by partition.
pub type Offsets = BTreeMap<i32, i64>;

pub struct SocketClient {
    address: String,
    /// `None` in simulated time, where it can only read records and use ACLs.
    socket: Option<TcpStream>,
    timeout: Duration,
    retry_backoff: Duration,
}

impl SocketClient {
    /// Also makes the broker create its topics for groups and for transactions.
    pub fn connect(address: &str) -> Self {
        Self::connect_with(address, DEFAULT_TIMEOUT, Duration::ZERO)
    }

    /// The timeout applies to each request with its retries. The backoff adds to the pauses of [`wait::until`].
    pub fn connect_with(address: &str, timeout: Duration, retry_backoff: Duration) -> Self {
        let mut client = Self { address: address.to_owned(), socket: None, timeout, retry_backoff };
        if simulated::current().is_some() {
            return client;
        }
        let socket = TcpStream::connect(address).expect("connect to the broker");
        socket.set_read_timeout(Some(timeout)).expect("set a timeout");
        socket.set_nodelay(true).expect("set TCP_NODELAY");
        client.socket = Some(socket);
        for key_type in [0, 1] {
            let request = FindCoordinatorRequest::default().with_key(text("any")).with_key_type(key_type);
            client.call(2, &request, |response| response.error_code);
        }
        client
    }

    /// Repeats a request while the broker refuses it for the moment, as it does for a new topic.
    fn call<R: Request>(&self, version: i16, request: &R, error_code: impl Fn(&R::Response) -> i16) -> R::Response {
        wait::until(type_name::<R>(), self.timeout, || {
            let response = self.send(version, request);
            let Some(error) = ResponseError::try_from_code(error_code(&response)) else { return Some(response) };
            let is_retriable = error.is_retriable() || error == ResponseError::ConcurrentTransactions;
            assert!(is_retriable, "{}: {error}", type_name::<R>());
            wait::pass(self.retry_backoff);
            None
        })
    }

    /// Sends one request, and waits for its response.
    fn send<R: Request>(&self, version: i16, request: &R) -> R::Response {
        simulated::refuse(type_name::<R>());
        let mut socket = self.socket.as_ref().expect("it is connected");
        let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        let mut message = Vec::new();
        header.encode(&mut message, R::header_version(version)).expect("encode a header");
        request.encode(&mut message, version).expect("encode a request");
        socket.write_all(&[&(message.len() as u32).to_be_bytes(), &message[..]].concat()).expect("send a request");
        let mut length = [0; 4];
        socket.read_exact(&mut length).expect("read the length of a response");
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        socket.read_exact(&mut response).expect("read a response");
        let mut response = Bytes::from(response);
        ResponseHeader::decode(&mut response, R::Response::header_version(version)).expect("decode a header");
        R::Response::decode(&mut response, version).expect("decode a response")
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout.as_millis() as i32
    }
}

/// 0 if no code is an error.
fn first_error(mut codes: impl Iterator<Item = i16>) -> i16 {
    codes.find(|code| *code != 0).unwrap_or(0)
}

fn by_topic<T>(items: impl IntoIterator<Item = (String, T)>) -> impl Iterator<Item = (String, Vec<T>)> {
    let mut topics: BTreeMap<String, Vec<T>> = BTreeMap::new();
    for (topic, item) in items {
        topics.entry(topic).or_default().push(item);
    }
    topics.into_iter()
}

fn text<T: From<StrBytes>>(value: &str) -> T {
    StrBytes::from_string(value.to_owned()).into()
}
