//! Shows how far the comparison is. It counts the offsets that the source had at the start.

use std::ops::Range;
use std::time::Instant;

use common::ids::{Partition, TopicName, TopicPartition};
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use proto::v1::Assignment;

use crate::output::estimate::Estimate;
use crate::output::fit::{Part, Rank};
use crate::output::live::Progress;
use crate::output::units;

/// The progress over all partitions, which are compared in order.
pub struct VerifyProgress {
    /// The offsets of each partition. `None` if the source did not tell all of them.
    ranges: Option<Vec<Range<i64>>>,
    /// The number of partitions, and of those that are finished.
    partitions: usize,
    finished: usize,
    /// The size of the unfinished partitions.
    unfinished: u64,
    estimate: Estimate,
    progress: Progress,
}

impl VerifyProgress {
    /// Asks the source for the size of the partitions, from `start` on.
    pub fn start(source: &dyn ClusterAdmin, partitions: &[Assignment], start: OffsetQuery) -> Self {
        let ranges = ranges(source, partitions, start);
        let unfinished = ranges.iter().flatten().map(size).sum();
        let (estimate, progress) = (Estimate::of(unfinished), Progress::start());
        Self { ranges, partitions: partitions.len(), finished: 0, unfinished, estimate, progress }
    }

    /// The current partition is compared up to this source offset, and so many bytes were read in all.
    pub fn show(&mut self, offset: i64, bytes: u64) {
        let done = self.current().map(|range| size(&(range.start..offset.min(range.end))));
        self.estimate.observe(done.map(|done| self.unfinished - done), Instant::now());
        self.progress.show(|| {
            let place = Part::new(Rank::Detail, format!("partition {} of {}", self.finished + 1, self.partitions));
            let read = Part::new(Rank::Detail, format!("{} read", units::bytes(Some(bytes))));
            self.estimate.around([read, place].into_iter().chain(self.estimate.rate_part()))
        });
    }

    /// Continues with the next partition, because the current one is compared.
    pub fn finish(&mut self) {
        self.unfinished -= self.current().map_or(0, size);
        self.finished += 1;
    }

    /// The same, because the current one is left out.
    pub fn skip(&mut self) {
        self.estimate.skip(self.current().map_or(0, size));
        self.finish();
    }

    fn current(&self) -> Option<&Range<i64>> {
        self.ranges.as_ref()?.get(self.finished)
    }
}

fn size(range: &Range<i64>) -> u64 {
    u64::try_from(range.end.saturating_sub(range.start)).unwrap_or(0)
}

/// Errors are not reported here: the comparison meets them again.
fn ranges(source: &dyn ClusterAdmin, partitions: &[Assignment], start: OffsetQuery) -> Option<Vec<Range<i64>>> {
    let ask = |query| {
        let question = |row: &Assignment| {
            let place = row.partition.as_ref()?;
            Some((TopicPartition::new(TopicName::new(&place.topic).ok()?, Partition(place.partition)), query))
        };
        source.offsets(&partitions.iter().map(question).collect::<Option<Vec<_>>>()?).ok()
    };
    let both = ask(start)?.into_iter().zip(ask(OffsetQuery::LastStable)?);
    both.map(|(start, end)| Some(start.ok()?.0..end.ok()?.0)).collect()
}
