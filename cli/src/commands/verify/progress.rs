//! Shows how far the comparison is. It counts the offsets that the source had at the start.

use std::ops::Range;
use std::time::Instant;

use crate::output::estimate::Estimate;
use crate::output::fit::{Part, Rank};
use crate::output::live::Progress;
use crate::output::{grouped, units};

/// The progress over all partitions.
pub struct VerifyProgress {
    /// The offsets of each partition that are left, and their number.
    ranges: Vec<Range<i64>>,
    left: u64,
    estimate: Estimate,
    progress: Progress,
}

impl VerifyProgress {
    pub fn start(ranges: Vec<Range<i64>>) -> Self {
        let left = ranges.iter().map(size).sum();
        Self { ranges, left, estimate: Estimate::of(left), progress: Progress::start() }
    }

    /// The partition with this index is read up to this source offset.
    pub fn advance(&mut self, index: usize, offset: i64) {
        let range = &mut self.ranges[index];
        self.left -= size(&(range.start..offset.min(range.end)));
        range.start = range.start.max(offset);
    }

    /// So many bytes were read in all.
    pub fn show(&mut self, bytes: u64) {
        self.estimate.observe(Some(self.left), Instant::now());
        self.progress.show(|| {
            let read = Part::new(Rank::Detail, format!("{} read", units::bytes(Some(bytes))));
            let left = Part::new(Rank::Detail, format!("{} offsets to go", grouped(self.left)));
            self.estimate.around([read, left].into_iter().chain(self.estimate.rate_part()))
        });
    }
}

pub fn size(range: &Range<i64>) -> u64 {
    u64::try_from(range.end.saturating_sub(range.start)).unwrap_or(0)
}
