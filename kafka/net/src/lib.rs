//! The clients that connect to real Kafka clusters and schema registries.
//!
//! It may use `kafka/core`, whose traits it implements, and `kafka/registry`. Only `cli` uses it, so a change here
//! compiles neither the controller nor the worker.
//!
//! ```text
//!   clients.rs       creates the clients:
//!     wire/            over Kafka's protocol: whole batches; in admin/, topics, groups and offsets
//!     librdkafka/      over librdkafka: single records
//!     registry_http/   over HTTP, for schema registries
//!   auth/            certificates, key stores, OAuth tokens and Kerberos tickets
//!   settings.rs      the settings that all clients share
//!   code.rs          Kafka's error codes, and the `ErrorKind` of each
//! ```

mod auth;
pub mod clients;
mod code;
mod keepalive;
pub mod librdkafka;
mod reached;
mod registry_http;
mod settings;
mod throttle;
pub mod wire;

#[cfg(feature = "fuzz")]
pub use auth::tls::fuzz as fuzz_store;
