//! The metrics of the data directory.

use metrics::{Unit, describe_counter, describe_gauge, describe_histogram};

/// The latency of syncs of the data directory.
pub(crate) const FSYNC_SECONDS: &str = "replisome_controller_fsync_seconds";
/// The bytes that this controller has appended to its log.
pub const LOG_BYTES_TOTAL: &str = "replisome_controller_log_bytes_total";
/// The free space on the data directory's disk in bytes.
pub(crate) const DISK_FREE: &str = "replisome_controller_disk_free_bytes";

/// Registers the descriptions with the recorder.
pub fn describe() {
    describe_histogram!(FSYNC_SECONDS, Unit::Seconds, "Latency of syncs of the data directory");
    describe_counter!(LOG_BYTES_TOTAL, Unit::Bytes, "Bytes that this controller has appended to its log");
    describe_gauge!(DISK_FREE, Unit::Bytes, "Free space on the data directory's disk");
}
