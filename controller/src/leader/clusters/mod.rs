//! The leader's access to Kafka.

mod access;
pub(crate) mod off_runtime;

pub use access::ClusterAccess;
