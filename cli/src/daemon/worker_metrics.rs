//! Describes the metrics of a worker for Prometheus. The `worker` crate defines the names and records the values.

use metrics::{Unit, describe_counter, describe_gauge};
use worker::metrics as names;

/// Registers the description of each metric.
pub fn describe() {
    describe_gauge!(names::NEXT_OFFSET, "First source offset not yet at the target");
    describe_gauge!(names::STORED_OFFSET, "First source offset not yet at the target as durably stored");
    describe_gauge!(names::LAG_RECORDS, "Source records not yet at the target; NaN while that is not known");
    describe_gauge!(names::LAG_SECONDS, Unit::Seconds, "Age of the last copied record while there is lag, else 0");
    describe_gauge!(names::OPEN_TRANSACTION_RECORDS, "Source records behind an open transaction");
    describe_counter!(names::RECORDS_TOTAL, "Records copied by this process");
    describe_counter!(names::BYTES_TOTAL, Unit::Bytes, "Bytes of keys, values and headers copied by this process");
    describe_counter!(names::FOREIGN_RECORDS_TOTAL, "Records of other producers noticed in the target partition");
    describe_counter!(
        names::LOST_RECORDS_TOTAL,
        "Acknowledged records that the target has lost and does not get again"
    );
    describe_gauge!(names::STATE, "1 for the current state of the partition, 0 for all others");
    describe_gauge!(names::HELD, "1 while the partition is held for the reason");
}
