//! How often work that visits every partition is repeated.

use std::time::Duration;

/// The interval for so many partitions. Up to a thousand partitions, the cost per second stays about that of a hundred.
pub fn report_interval(partitions: usize) -> Duration {
    Duration::from_millis(2 * partitions.clamp(100, 1_000) as u64)
}

/// The same for metrics and progress lines, which no partition waits for.
pub fn display_interval(partitions: usize) -> Duration {
    report_interval(partitions).max(Duration::from_millis(partitions.min(5_000) as u64))
}
