//! What rdkafka's safe interface lacks, as small safe types over the C library: polls that tell topic, partition, offset
//! and leader epoch of everything, deliveries without a callback, offsets with leader epoch and metadata.
//!
//! Owns: every pointer into the C library, and each `unsafe` block of the whole tree, with its argument.
//! Never does: translate an error (see `librdkafka/errors.rs`), choose a setting, keep a partition's state.
//!
//! ```text
//!   client.rs      a C client and the queue its events come from; dropped in the right order
//!   callbacks.rs   what the callbacks of a client work on
//!   sockets.rs     the client's sockets: keepalive, silent connections, pauses between connections
//!   event.rs       what a queue hands out: a record, an error, delivery reports, an answer
//!   fetched.rs     the record inside an event, borrowed
//!   reader.rs      a client and the record it lends, one at a time
//!   producer.rs    handles of target topics, producing, purging
//!   timestamp.rs   the one thing about a record that the C interface cannot say: timestamp 0
//!   partitions.rs  lists of partitions with offset, leader epoch, metadata and error
//!   group.rs       offsets of a group: read, read all, commit
//!   handshake.rs   what is wrong with the certificates of a TLS handshake
//!   admin*.rs      questions and orders to a cluster, and their answers
//!   code.rs        error codes as plain numbers
//!   log.rs         the C library's log lines
//!   zstd.rs        how small a record can get
//! ```
//!
//! Invariants: nothing borrowed from an event outlives it; every handle is destroyed before its client; an error code
//! that a newer broker invents is never read as one of the binding's `enum` values (that would be undefined).
#![allow(unsafe_code, dead_code)]

mod callbacks;
pub mod client;
pub mod code;
pub mod event;
pub mod fetched;
mod handshake;
mod log;
pub mod partitions;
pub mod producer;
pub mod reader;
pub mod sockets;
mod timestamp;
mod tokens;
pub mod zstd;
