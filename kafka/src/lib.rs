//! Kafka clients, and the traits that hide them.
//!
//! ```text
//!   client/        the traits
//!   clients.rs     creates the clients for real clusters:
//!     wire/          over Kafka's protocol: whole batches; in admin/, topics, groups and offsets
//!     librdkafka/    over librdkafka: single records
//!   fake/          clients for a cluster in memory, for tests
//!   batch/         the format of record batches
//!   transform/     filters, schema ids and the provenance header of single records
//!   registry/      replicates schemas between schema registries
//!   budget.rs      the size of a Fetch request for whole batches
//!   check/         tries what a cluster can do, on a scratch topic
//!   properties/    client properties: which are allowed, and how Java's names translate
//!   auth/          certificates, key stores, OAuth tokens and Kerberos tickets
//!   settings.rs    the settings that all real clients share
//!   code.rs        error codes, and the kinds of error.rs that they have
//! ```
//!
//! This crate never decides what is copied, where a partition starts, or what an error means for a partition.

#[cfg(feature = "librdkafka")]
mod auth;
pub mod batch;
pub mod budget;
pub mod check;
pub mod checkpoints;
pub mod client;
#[cfg(feature = "librdkafka")]
pub mod clients;
#[cfg(feature = "librdkafka")]
mod code;
pub mod engines;
pub mod error;
#[cfg(any(test, feature = "fake"))]
pub mod fake;
#[cfg(feature = "librdkafka")]
mod keepalive;
#[cfg(feature = "librdkafka")]
pub mod librdkafka;
mod percent;
pub mod properties;
#[cfg(feature = "librdkafka")]
mod reached;
pub mod record;
pub mod registry;
pub mod same_cluster;
#[cfg(feature = "librdkafka")]
mod settings;
#[cfg(feature = "librdkafka")]
mod throttle;
pub mod transform;
#[cfg(feature = "librdkafka")]
pub mod wire;

#[cfg(feature = "fuzz")]
pub use auth::tls::fuzz as fuzz_store;
