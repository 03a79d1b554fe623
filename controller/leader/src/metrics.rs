//! The metrics that count the work of the leader.

use metrics::{Unit, describe_counter, describe_histogram};

/// Applied moves, by reason.
pub(crate) const MOVES_TOTAL: &str = "replisome_moves_total";
/// Workers that restarted while they were registered, by whether they got their own partitions back at once.
pub(crate) const QUICK_RETURNS_TOTAL: &str = "replisome_quick_returns_total";
/// Unclean releases: see `UncleanRelease`.
pub(crate) const UNCLEAN_RELEASES_TOTAL: &str = "replisome_unclean_releases_total";
/// The duration of planning.
pub(crate) const PLAN_SECONDS: &str = "replisome_plan_seconds";
/// The bytes of batches that this controller has fetched, by task.
pub(crate) const FETCHED_BYTES_TOTAL: &str = "replisome_controller_fetched_bytes_total";

/// Registers the descriptions with the recorder.
pub fn describe() {
    describe_counter!(MOVES_TOTAL, "Applied moves by reason");
    describe_counter!(QUICK_RETURNS_TOTAL, "Restarted workers, by whether they got their own partitions back");
    describe_counter!(
        UNCLEAN_RELEASES_TOTAL,
        "Partitions released with unacknowledged records or an uncommitted offset"
    );
    describe_histogram!(PLAN_SECONDS, Unit::Seconds, "Duration of planning");
    describe_counter!(FETCHED_BYTES_TOTAL, Unit::Bytes, "Bytes of batches that this controller has fetched, by task");
}
