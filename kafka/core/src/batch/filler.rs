//! Fillers and abort markers. Both use up offsets at the target where the source has no record to copy, so that each
//! copied record gets the same offset as at the source.
//!
//! A *filler* is an empty record. Consumers would see it, so fillers are written only to an empty log and then deleted,
//! which advances the log start offset. A *marker* is an abort marker for a transaction that never began. Most
//! consumers hide it, but it costs a broker two hundred times as much as a filler.

use std::ops::Range;
use std::sync::LazyLock;

use super::{Batch, Builder, Codec, Header, ProducerSequence, RawRecord, SequencedBatch};

/// The maximum number of fillers in a batch. Such a batch has about 350 KB with zstd.
pub const FILLERS_MAX: u32 = 500_000;
/// The producer ids of fillers. Brokers allocate lower ids, and copied batches have higher ids.
const FILLER_PRODUCER_IDS: Range<i64> = 1 << 61..1 << 62;
/// An empty key, because a compacted topic needs one; no value, and no headers.
const FILLER_BODY: [u8; 3] = [0, 1, 0];
/// Fillers have no timestamp. After DeleteRecords, they stay in the segment of the first copied records. ListOffsets
/// searches for a time only in the first segment with a later timestamp, so fillers with the current time would hide
/// the records of all further segments.
const NO_TIMESTAMP: i64 = -1;

/// Builds a batch of fillers for `offsets`, for a log that starts at `log_start` and contains only fillers. The
/// producer id and the sequence are derived from the offsets, so a broker accepts the batch only once, whichever worker
/// sends it.
///
/// # Panics
/// If `offsets` is empty or longer than `FILLERS_MAX`.
pub fn fillers(log_start: i64, offsets: Range<i64>, codec: Codec) -> SequencedBatch {
    static FULL_BATCH: LazyLock<Batch> = LazyLock::new(|| build(FILLERS_MAX, Codec::Zstd));
    let count = u32::try_from(offsets.end - offsets.start).ok().filter(|count| (1..=FILLERS_MAX).contains(count));
    let batch = match count.unwrap_or_else(|| panic!("no batch of fillers has the offsets {offsets:?}")) {
        FILLERS_MAX if codec == Codec::Zstd => FULL_BATCH.clone(),
        count => build(count, codec),
    };
    let producer = FILLER_PRODUCER_IDS.start + log_start % FILLER_PRODUCER_IDS.start;
    batch.with_sequence(ProducerSequence { producer, sequence: offsets.start.abs_diff(log_start) })
}

fn build(count: u32, codec: Codec) -> Batch {
    let build_with = |codec| {
        let mut builder = Builder::new(codec);
        for _ in 0..count {
            builder.push(&RawRecord { offset: 0, timestamp_ms: NO_TIMESTAMP, body: &FILLER_BODY });
        }
        builder.finish(0, -1)
    };
    // A build for tests has no codecs.
    build_with(codec).or_else(|_| build_with(Codec::None)).expect("without a codec nothing can fail")
}

/// Returns the coordinator epoch for the marker that is meant for `offset`. A broker rejects a marker with a lower
/// coordinator epoch than the previous marker of the same producer id.
pub fn marker_epoch(offset: i64) -> i32 {
    (offset & i64::from(i32::MAX)) as i32
}

impl Header {
    /// Whether the batch consists of fillers. Some brokers choose producer ids at random, so the log start offset that
    /// the id encodes must also be plausible.
    pub fn is_filler(&self) -> bool {
        FILLER_PRODUCER_IDS.contains(&self.producer)
            && self.producer - FILLER_PRODUCER_IDS.start <= self.base_offset
            && !self.is_transactional()
    }

    /// Whether the batch has fillers at their intended offsets, which proves that only fillers precede it in the log.
    pub fn follows_only_fillers(&self) -> bool {
        self.is_filler()
            && self.producer - FILLER_PRODUCER_IDS.start + i64::from(self.base_sequence) == self.base_offset
    }

    /// Whether the batch is a marker that Replisome wrote, and of which the log cleaner has kept only the header.
    pub fn is_emptied_marker(&self) -> bool {
        self.is_control() && self.records == 0 && common::offset_syncs::is_computed(self.producer)
    }
}

impl SequencedBatch {
    pub fn has_fillers(&self) -> bool {
        Header::read(&self.header).is_some_and(|header| FILLER_PRODUCER_IDS.contains(&header.producer))
    }
}

impl Batch {
    /// Whether the batch is a marker at its intended offset. The value of a marker consists of a version and the
    /// coordinator epoch (`EndTransactionMarker`), which encodes that offset.
    pub fn is_marker_at_intended_offset(&self) -> bool {
        if !self.header.is_control() {
            return false;
        }
        let Ok(records) = self.records() else { return false };
        let Some(Ok(marker)) = records.iter().next() else { return false };
        let expected_epoch = marker_epoch(self.header.base_offset).to_be_bytes();
        marker
            .read(|record| record.value.and_then(|value| value.get(2..6)) == Some(&expected_epoch[..]))
            .unwrap_or(false)
    }
}
