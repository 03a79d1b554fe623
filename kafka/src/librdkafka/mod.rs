//! The real client: the traits of this crate over librdkafka 2.16.0.
//!
//! Owns: the settings that correctness depends on (`clients`), what an error code means (`errors`), which slot a record
//! or an error belongs to (`source`), what is outstanding at the target (`sink`), what is logged of an outage (`outage`).
//! Never does: hold a C pointer (`ffi/` does), retry on its own account, decide about a partition.
//!
//! ```text
//!   ClusterConfig ── properties ── clients ──┬─ source    one consumer's queue  ─► Polled
//!                                            ├─ sink      produce ─► queue ─► Delivery
//!                                            ├─ offsets   a group's offsets, request and answer
//!                                            └─ admin     questions and orders to the cluster
//! ```
//!
//! Facts of the C library that this relies on, with their places in its source: `docs/design/librdkafka.md`.

mod clients;
mod errors;
pub mod mock;
mod outage;
mod sink;
mod source;
mod topics;

pub(crate) use clients::{sink, source};
pub use sink::LibrdkafkaSink;
pub use source::LibrdkafkaSource;

/// Call this first in a process. OpenSSL starts at its first use, for example for a key store. Started in that way, it frees
/// its state when the process ends, while threads of librdkafka can still use it.
pub fn start_openssl() {
    openssl::init();
}
