//! The gRPC protocol `replisome.v1`, and the conversion to and from the types of `common`. Also the messages of the
//! controllers' data format, `replisome.store.v1`.
//!
//! It may use `common`.
//!
//! ```text
//! proto/replisome/v1/*.proto --build.rs (protox, tonic)--> v1::*  <--convert/--> common::*
//! ```
//!
//! Owns the messages, the services, the validation of messages, and the channels. Makes no decisions and has no state.
//! Incoming messages become types of `common`, or are refused with the name of the invalid field.

mod codec;
mod convert;
pub mod parts;
pub mod wire;

pub use convert::Malformed;

/// The generated messages and services.
#[allow(clippy::all)]
pub mod v1 {
    tonic::include_proto!("replisome.v1");
}

/// The generated messages of the controllers' data format: see `model::table::stored`.
#[allow(clippy::all)]
pub mod store {
    tonic::include_proto!("replisome.store.v1");
}

/// The descriptors for the reflection service.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/replisome.bin"));

/// The metadata key in which a controller that does not lead returns the leader's address.
pub const LEADER_METADATA: &str = "replisome-leader";

/// The leader's address from a controller's response, if it contains one.
pub fn leader_of(metadata: &tonic::metadata::MetadataMap) -> Option<String> {
    let leader = metadata.get(LEADER_METADATA)?.to_str().ok()?;
    (!leader.is_empty()).then(|| leader.to_owned())
}

/// The maximum size of a message: a page of rows, a log entry, or a part of a snapshot.
pub const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
