//! All that Replisome wants of Kafka, as traits without a trace of a client library, and the rooms that fulfil them.
//!
//! ```text
//!            traits: Source  Sink  OffsetStore  ClusterAdmin   (made by Clients)
//!              |                                   |
//!   librdkafka/  safe Rust over rdkafka       memory/  a cluster in memory, for tests
//!        |
//!      ffi/      the only unsafe code: what rdkafka's safe API lacks
//! ```
//!
//! Owns: client properties (which are allowed, how Java's names translate), settings that correctness depends on.
//! Never does: decide what is copied, where a partition starts, or what an error means for a partition.

pub mod acl;
pub mod admin;
pub mod batch;
pub mod checkpoints;
pub mod clients;
pub mod engines;
pub mod error;
#[cfg(feature = "librdkafka")]
mod ffi;
pub mod form;
#[cfg(feature = "librdkafka")]
pub mod librdkafka;
#[cfg(any(test, feature = "memory"))]
pub mod memory;
#[cfg(feature = "librdkafka")]
mod oauth;
pub mod offsets;
pub mod properties;
#[cfg(feature = "librdkafka")]
mod reach;
pub mod reader;
pub mod record;
pub mod relay;
pub mod same_cluster;
pub mod sink;
pub mod source;
#[cfg(feature = "librdkafka")]
mod throttle;
#[cfg(feature = "librdkafka")]
mod tls;
#[cfg(feature = "librdkafka")]
pub mod wire;

#[cfg(feature = "examine")]
pub use tls::examine as examine_store;
