//! Estimates the disk space that a log needs at the target if each record keeps its source offset. The target then gets
//! an abort marker for each source offset without a committed record, and these markers count towards
//! `retention.bytes`.
//!
//! *Fillers* are empty records with which Replisome uses up offsets.

use std::ops::Range;

use bytes::Bytes;

use super::{Aborted, Batch, HEADER_BYTES, Transactions};

/// A batch header and one control record (`EndTransactionMarker`).
pub const MARKER_BYTES: u64 = 78;
/// Markers are negligible while they add at most 1 / `TOLERANCE_DIVISOR` of the size. Brokers delete whole segments, so
/// two partitions at their retention limit differ by that much anyway.
const TOLERANCE_DIVISOR: u64 = 10;

/// The counts and sizes for a range of a log. Sizes are counted from the first committed record on, because retention
/// deletes earlier markers before any record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Footprint {
    /// Whether a committed record was seen.
    pub has_record: bool,
    /// The number of control batches in the original log.
    pub source_markers: u64,
    /// The number of offsets of aborted or compacted records. Only the copy has markers at these offsets.
    pub added_markers: u64,
    /// The size of the committed records in the copy.
    pub record_bytes: u64,
    /// The size of the control batches and aborted batches in the original log.
    pub hidden_bytes: u64,
    /// The size of all markers in the copy.
    pub marker_bytes: u64,
}

impl Footprint {
    /// Adds the batches of a Fetch response that lie within `offsets`. Stops at a corrupt batch. Returns the next
    /// offset to fetch.
    pub fn add_batches(&mut self, mut batches: Bytes, aborted: &[Aborted], offsets: Range<i64>) -> i64 {
        let mut transactions = Transactions::new(aborted.to_vec());
        let mut next = offsets.start;
        while next < offsets.end
            && let Some(Ok(batch)) = Batch::take(&mut batches)
        {
            let is_visible = transactions.is_visible(&batch);
            if batch.header.next_offset() <= next {
                continue;
            }
            let first = batch.header.base_offset.clamp(next, offsets.end);
            self.add_gap(first.abs_diff(next));
            next = batch.header.next_offset().clamp(first, offsets.end);
            if first < next && !batch.header.is_filler() {
                self.add_batch(&batch, is_visible, next.abs_diff(first));
            }
        }
        next
    }

    fn add_batch(&mut self, batch: &Batch, is_visible: bool, offsets: u64) {
        let records = if is_visible { u64::try_from(batch.header.records).unwrap_or(0) } else { 0 };
        let gap_offsets = offsets.saturating_sub(records);
        let size = batch.size() as u64;
        if records > 0 {
            self.has_record = true;
            // The copy has a new batch after each offset gap.
            let headers = gap_offsets.min(records - 1) * HEADER_BYTES as u64;
            self.record_bytes = self.record_bytes.saturating_add(size + headers);
        } else if self.has_record {
            self.hidden_bytes = self.hidden_bytes.saturating_add(size);
        }
        if batch.header.is_control() {
            self.source_markers = self.source_markers.saturating_add(1);
            self.add_marker_bytes(1);
        } else {
            self.add_gap(gap_offsets);
        }
    }

    /// Adds offsets at which the log has neither a committed record nor a marker.
    pub fn add_gap(&mut self, offsets: u64) {
        self.added_markers = self.added_markers.saturating_add(offsets);
        self.add_marker_bytes(offsets);
    }

    fn add_marker_bytes(&mut self, markers: u64) {
        if self.has_record {
            self.marker_bytes = self.marker_bytes.saturating_add(markers.saturating_mul(MARKER_BYTES));
        }
    }

    /// Adds a later part of the log that is `factor` times as large as a sample of it.
    pub fn add_sample(&mut self, sample: &Self, factor: f64) {
        let add = |sum: &mut u64, part: u64| *sum = sum.saturating_add((part as f64 * factor) as u64);
        self.has_record |= sample.has_record;
        add(&mut self.source_markers, sample.source_markers);
        add(&mut self.added_markers, sample.added_markers);
        add(&mut self.record_bytes, sample.record_bytes);
        add(&mut self.hidden_bytes, sample.hidden_bytes);
        add(&mut self.marker_bytes, sample.marker_bytes);
    }

    /// The size of the copy.
    pub fn bytes(&self) -> u64 {
        self.record_bytes.saturating_add(self.marker_bytes)
    }

    /// Returns the smallest `retention.bytes` with which the markers cause no early deletion of records, or 0 if the
    /// markers are negligible.
    pub fn retention_bytes_min(&self) -> u64 {
        let added_bytes = self.marker_bytes.saturating_sub(self.hidden_bytes);
        let is_enlarged = self.added_markers > 0 && added_bytes > self.bytes() / TOLERANCE_DIVISOR;
        if is_enlarged { self.bytes() } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::super::header::{CONTROL, TRANSACTIONAL};
    use super::super::{Builder, Codec, RawRecord};
    use super::*;

    /// Each batch has an offset, a number of records, and attributes. Transactions are aborted from offset 10 on.
    fn footprint(batches: &[(i64, i64, i16)]) -> Footprint {
        let mut bytes = Vec::new();
        for &(first, count, attributes) in batches {
            let mut builder = Builder::new(Codec::None);
            for offset in first..first + count {
                builder.push(&RawRecord { offset, timestamp_ms: 0, body: &[0, 1, 0] });
            }
            let batch = builder.finish_with_header(first, 0, |header| {
                header.producer = 7;
                header.attributes = attributes;
            });
            bytes.extend_from_slice(batch.unwrap().bytes());
        }
        let mut footprint = Footprint::default();
        footprint.add_batches(bytes.into(), &[Aborted { first_offset: 10, producer: 7 }], 0..i64::MAX);
        footprint
    }

    #[test]
    fn removed_and_aborted_records_need_space_behind_a_record() {
        for log in [[(0, 10, 0), (1_010, 1, 0)], [(0, 10, 0), (10, 1_000, TRANSACTIONAL)]] {
            let found = footprint(&log);
            assert_eq!(found.added_markers, 1_000);
            assert_eq!(found.retention_bytes_min(), 78_000 + found.record_bytes);
        }
    }

    #[test]
    fn a_leading_gap_a_small_gap_and_commit_markers_need_no_extra_retention() {
        for (log, added_markers) in [
            ([(1_000, 1, 0), (1_001, 1, 0)], 1_000),
            ([(0, 1_000, 0), (1_001, 1, 0)], 1),
            ([(0, 1, TRANSACTIONAL), (1, 1, TRANSACTIONAL | CONTROL)], 0),
        ] {
            let found = footprint(&log);
            assert_eq!(found.added_markers, added_markers, "{log:?}");
            assert_eq!(found.retention_bytes_min(), 0, "{log:?}");
        }
    }
}
