//! The consumer and the producer of the engine `records`, which copies record by record with librdkafka 2.16.0. They
//! report errors, and the caller decides whether to retry or stop a partition.
//!
//! ```text
//!   source, topics   a consumer with manual assignment: events of the client ─► Polled
//!   sink             an idempotent producer: delivery reports ─► Delivery
//!   clients          their settings
//!   errors, outage   their error texts and log lines
//!   ffi/             the calls that the safe API of `rdkafka` lacks
//!   context/         what the callbacks do: sockets, certificates, tokens
//!   application      the producer of the demo and the drill
//!   mock             embedded brokers for the demo
//! ```
//!
//! Each file states the behaviour of the C library that it relies on. Read those comments before an upgrade.
//! `tests/tests/faults/kafka_clients` and `kafka/net/tests/librdkafka.rs` test that behaviour.

mod application;
mod clients;
mod context;
mod errors;
mod ffi;
pub mod mock;
mod outage;
#[cfg(test)]
mod properties_test;
mod sink;
mod source;
mod topics;

pub use application::ApplicationProducer;
pub use ffi::start_openssl;
pub use sink::LibrdkafkaSink;
pub use source::LibrdkafkaSource;
