//! Schema registries for tests, and a client of Confluent's REST API that fills and reads them.
//!
//! Most tests use `FakeRegistry`, a fake of Confluent's registry 8 that can imitate other products (`Variant`),
//! followers, limits and faults. Set it up through HTTP, and judge the result with `decode_as_consumer` and
//! `look_up_as_producer`. Its compatibility check knows only the names and defaults of Avro fields, so a real registry
//! refuses more.
//!
//! The contract suite, `contract.txt`, lists requests with their exact responses. CI runs it on the fake and on
//! Apicurio. Before you add a rule to the fake, add a real registry's responses there.
//!
//! Two variables select registries that you have started, without TLS or authentication:
//!
//! ```text
//! REPLISOME_CONTRACT=confluent=http://127.0.0.1:8081 make test-one NAME=given_registries
//! REPLISOME_EMPTY_REGISTRIES=http://127.0.0.1:8083,http://127.0.0.1:8084 make test-one NAME=a_dead_letter_topic
//! ```
//!
//! - `REPLISOME_CONTRACT` also runs the suite on these registries, separated by commas. The products are `confluent`
//!   (the community edition), `enterprise`, `karapace` and `apicurio`. Subjects and contexts whose names begin with
//!   `contract` stay behind.
//! - With `REPLISOME_EMPTY_REGISTRIES`, each `FakeRegistry::start` and `wipe` uses up the next registry, west before
//!   east, and sets its global compatibility level to NONE. Requests pass through the fake, so its log, outages,
//!   headers and rate limit still work. `start_as` always gives a fake.

mod apicurio;
mod applications;
mod client;
pub mod contract;
mod fake;
#[cfg(test)]
mod fake_test;
mod protobuf;
mod real;

pub use apicurio::Apicurio;
pub use applications::Decoded;
pub use client::Client;
pub use fake::{FakeRegistry, Fault, Variant, exchange_in_memory};

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// An Avro record with this name and one string field.
pub fn avro(name: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[{{"name":"text","type":"string"}}]}}"#)
}

/// A key or value in Confluent's wire format: a zero, the schema id, the data.
pub fn framed(id: i32, data: &[u8]) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes(), data].concat()
}

/// The schema id and the data of a key or value in Confluent's wire format.
pub fn unframed(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (id, data) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((i32::from_be_bytes(*id), data))
}

fn guid_text(bytes: &[u8]) -> String {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
