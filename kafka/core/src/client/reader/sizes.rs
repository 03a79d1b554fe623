//! Decides how many bytes a read requests. Pure.

use std::ops::Range;

use bytes::Bytes;

use crate::batch::Batch;

const FETCH_BYTES_MIN: usize = 2 << 10;
/// A broker cuts off the last batch, and sends it again. A long read requests at least this many, to waste little.
const BATCHES_MIN: usize = 4;

/// What the last response has shown about the batches of a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchSizes {
    bytes_per_offset: usize,
    largest_batch: usize,
}

impl Default for BatchSizes {
    fn default() -> Self {
        Self { bytes_per_offset: 1 << 10, largest_batch: 0 }
    }
}

impl BatchSizes {
    /// `None` without a whole batch.
    pub fn measure(mut batches: Bytes) -> Option<Self> {
        let first = Batch::take(&mut batches)?.ok()?;
        let mut bytes = first.bytes().len();
        let mut largest_batch = bytes;
        let mut offsets = first.header.base_offset..first.header.next_offset();
        while let Some(Ok(batch)) = Batch::take(&mut batches) {
            bytes += batch.bytes().len();
            largest_batch = largest_batch.max(batch.bytes().len());
            offsets.end = batch.header.next_offset();
        }
        Some(Self { bytes_per_offset: bytes.div_ceil(length(&offsets)), largest_batch })
    }

    /// The size for a read of these offsets, whose fair share of the memory is `share`.
    pub fn fetch_bytes(self, offsets: &Range<i64>, share: usize) -> usize {
        // The first and the last batch can reach beyond the range.
        let needed = length(offsets).saturating_mul(self.bytes_per_offset).saturating_add(2 * self.largest_batch);
        needed.min(share.max(BATCHES_MIN * self.largest_batch)).max(FETCH_BYTES_MIN)
    }
}

/// The number of offsets, but at least 1.
fn length(offsets: &Range<i64>) -> usize {
    usize::try_from(offsets.end.saturating_sub(offsets.start).max(1)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_requests_its_range_within_its_share_but_several_whole_batches() {
        let sizes = BatchSizes { bytes_per_offset: 100, largest_batch: 5_000 };
        assert_eq!(sizes.fetch_bytes(&(0..20), 4 << 20), 12_000);
        assert_eq!(sizes.fetch_bytes(&(0..i64::MAX), 4 << 20), 4 << 20);
        assert_eq!(sizes.fetch_bytes(&(0..i64::MAX), 1), 20_000);
    }
}
