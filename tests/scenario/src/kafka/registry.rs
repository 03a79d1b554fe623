//! Takes the product's requests to a fake schema registry of the test. It has no login, no rate limit and no retries.

use bytes::Bytes;
use kafka_core::client::schemas::{RegistryTransport, Response};
use kafka_core::error::{Error, ErrorKind};
use replisome_tests::schema_registry::exchange_in_memory;

use crate::network::Machine;

pub struct Transport {
    pub url: String,
    pub machine: Machine,
}

impl RegistryTransport for Transport {
    fn send(&self, method: &str, path: &str, body: Bytes) -> Result<Response, Error> {
        let address = self.url.strip_prefix("http://").expect("TLS is not simulated");
        let response = if self.machine.is_dead() { None } else { exchange_in_memory(address, method, path, &body) };
        let (status, body) = response.ok_or_else(|| Error::new(ErrorKind::Unreachable, "the connection has closed"))?;
        Ok(Response { status, body: body.into() })
    }
}
