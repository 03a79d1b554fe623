//! A blocking client for a cluster of one broker. It is one socket: clients of librdkafka, with their threads and
//! polls, would cost more CPU time than the migrations themselves. Panics at each error that is not retriable.

mod admin;
mod fetch;
mod groups;
mod produce;

use std::any::type_name;
use std::net::TcpStream;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::{Request, StrBytes};
use replisome_tests::{bulk_client, wait};

pub use groups::Member;
pub use produce::{Producer, Transaction};

const TIMEOUT: Duration = Duration::from_secs(120);
const TIMEOUT_MS: i32 = TIMEOUT.as_millis() as i32;
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// The header with the id of a record. A tombstone has no value that could contain it.
const ID_HEADER: &str = "id";

pub struct Client(TcpStream);

impl Client {
    pub fn connect(address: &str) -> Self {
        let socket = TcpStream::connect(address).expect("connect to the broker");
        socket.set_read_timeout(Some(TIMEOUT)).expect("set a timeout");
        Self(socket)
    }

    /// Repeats a request while the broker refuses it for the moment, as it does for a new topic.
    fn call<R: Request>(&self, version: i16, request: &R, error_code: impl Fn(&R::Response) -> i16) -> R::Response {
        wait::until(type_name::<R>(), TIMEOUT, || {
            let response = self.send(version, request);
            let Some(error) = ResponseError::try_from_code(error_code(&response)) else { return Some(response) };
            let is_retriable = error.is_retriable() || error == ResponseError::ConcurrentTransactions;
            assert!(is_retriable, "{}: {error}", type_name::<R>());
            wait::pass(RETRY_BACKOFF);
            None
        })
    }

    fn send<R: Request>(&self, version: i16, request: &R) -> R::Response {
        bulk_client::send(&self.0, version, request)
    }
}

fn text<T: From<StrBytes>>(value: &str) -> T {
    StrBytes::from_string(value.to_owned()).into()
}
