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
mod causes;
mod client;
mod cluster;
mod connection;
mod fetch_answer;
mod flow;
mod further;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod lengths;
mod link;
mod log_operations;
mod login;
mod messages;
mod metadata;
mod quiet;
mod quota;
mod reads;
mod session;
mod settings;

pub use client::WireBatchClient;
