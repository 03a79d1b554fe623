//! Clients that speak Kafka's wire protocol. They exist because librdkafka cannot fetch or produce whole record
//! batches, and needs several threads for each client.
//!
//! ```text
//!   client ── cluster: leaders and routing ───── broker: Fetch, Produce ── connection ──┐
//!   admin/: topics, groups and offsets ─────────────────────────────────────────────────┴─ link: TCP, TLS, SASL
//! ```
//!
//! These clients never decode records and never retry a Produce request. They take librdkafka's configuration
//! properties, so that all clients connect in the same way.
//!
//! A *read* is the caller's demand for the next batches of one partition. It is included in one Fetch request after
//! another until it has a result. A *write* is one batch to produce, or one DeleteRecords or WriteTxnMarkers operation.
//! A *channel* is one of the connections to a broker, with the reads and writes that are queued for it.

pub(crate) mod admin;
mod broker;
mod busy_session;
mod client;
mod cluster;
mod connection;
mod connection_selector;
mod fetch_response;
mod flow;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub(crate) mod identity;
mod lengths;
mod link;
mod listener_errors;
mod log_operations;
mod messages;
mod metadata_connection;
mod quiet;
mod quota;
mod read_ahead;
mod reads;
mod remote_reads;
mod sasl;
mod session;
mod settings;

pub use client::WireBatchClient;
