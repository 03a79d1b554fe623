//! Clients over Kafka's protocol. librdkafka cannot read or write whole batches, and needs threads for each client.
//!
//! ```text
//!   client ── cluster: leaders, open requests ── broker: Fetch, Produce ── connection ──┐
//!   admin/: topics, groups and offsets ─────────────────────────────────────────────────┴─ link: TCP, TLS, login
//! ```
//!
//! They never look into batches, and never repeat a write. They use the properties of a cluster in librdkafka's words, so that all
//! clients connect in the same way.

pub(crate) mod admin;
mod broker;
mod client;
mod cluster;
mod connection;
mod connection_selector;
mod fetch_response;
mod flow;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod lengths;
mod link;
mod listener_errors;
mod log_operations;
mod messages;
mod metadata_connection;
mod quiet;
mod quota;
mod reads;
mod sasl;
mod session;
mod settings;

pub use client::WireBatchClient;
