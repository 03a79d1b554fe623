//! Schema registries for tests, and a client of Confluent's REST API that fills and reads them.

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
pub use fake::{FakeRegistry, Fault, Variant};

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
