//! How often work that visits every partition is repeated.

use std::time::Duration;

/// Returns the interval of progress reports. It grows with the number of partitions, so that a thousand cost about as
/// much per second as a hundred.
pub fn report_interval(partitions: usize) -> Duration {
    Duration::from_millis(2 * partitions.clamp(100, 1_000) as u64)
}

/// Returns the interval of metrics and progress lines. It may be longer, because copying does not depend on them.
pub fn display_interval(partitions: usize) -> Duration {
    report_interval(partitions).max(Duration::from_millis(partitions.min(5_000) as u64))
}
