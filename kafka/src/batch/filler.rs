//! What takes up offsets of a log and is no record of an application: fillers and markers.
//!
//! A *filler* is an empty record. Consumers see it, so fillers only move the start of an empty log, and are deleted. A *marker* ends a
//! transaction that never began. Most consumers hide it, but it costs a broker two hundred times as much.

use std::ops::Range;
use std::sync::LazyLock;

use super::{Batch, Builder, Codec, Header, ProducerSequence, RawRecord, SequencedBatch};

/// The most fillers in a batch. They have about 350 KB with zstd.
pub const FILLERS_MAX: u32 = 500_000;
/// The producer ids of fillers. Brokers allocate lower ones, and those of copies are higher.
const PRODUCERS: Range<i64> = 1 << 61..1 << 62;
/// An empty key, because a compacted topic needs one; no value, and no headers.
const BODY: [u8; 3] = [0, 1, 0];
/// Deleted fillers stay in the segment of the first records. A broker searches for a time only in the first segment with a later
/// timestamp, so a current one would hide the records of all further segments.
const NO_TIMESTAMP: i64 = -1;

/// Fillers for these offsets, in a log that starts at `log_start` and has only fillers. Their numbers follow from the offsets, so a
/// broker accepts them once, from whichever process.
///
/// # Panics
/// If there are none, or more than `FILLERS_MAX`.
pub fn fillers(log_start: i64, offsets: Range<i64>, codec: Codec) -> SequencedBatch {
    static FULL: LazyLock<Batch> = LazyLock::new(|| build(FILLERS_MAX, Codec::Zstd));
    let count = u32::try_from(offsets.end - offsets.start).ok().filter(|count| (1..=FILLERS_MAX).contains(count));
    let batch = match count.unwrap_or_else(|| panic!("no batch of fillers has the offsets {offsets:?}")) {
        FILLERS_MAX if codec == Codec::Zstd => FULL.clone(),
        count => build(count, codec),
    };
    let producer = PRODUCERS.start + log_start % PRODUCERS.start;
    batch.with_sequence(ProducerSequence { producer, sequence: offsets.start.abs_diff(log_start) })
}

fn build(count: u32, codec: Codec) -> Batch {
    let with = |codec| {
        let mut builder = Builder::new(codec);
        (0..count).for_each(|_| builder.push(&RawRecord { offset: 0, timestamp_ms: NO_TIMESTAMP, body: &BODY }));
        builder.finish(0, -1)
    };
    // A build for tests has no codecs.
    with(codec).or_else(|_| with(Codec::None)).expect("without a codec nothing can fail")
}

/// The coordinator epoch of the marker for an offset. A broker refuses a lower one than the last of the same producer id.
pub fn marker_epoch(offset: i64) -> i32 {
    (offset & i64::from(i32::MAX)) as i32
}

impl Header {
    /// Some brokers choose producer ids at random, so the id must also fit the offset.
    pub fn is_filler(&self) -> bool {
        PRODUCERS.contains(&self.producer)
            && self.producer - PRODUCERS.start <= self.base_offset
            && !self.is_transactional()
    }

    /// Whether it has fillers at the offsets that they were meant for. The log then had nothing else before them.
    pub fn follows_only_fillers(&self) -> bool {
        self.is_filler() && self.producer - PRODUCERS.start + i64::from(self.base_sequence) == self.base_offset
    }

    /// Whether it is a marker of a route, of which the log cleaner has kept only the header.
    pub fn is_emptied_marker(&self) -> bool {
        self.is_control() && self.records == 0 && common::offset_syncs::is_computed(self.producer)
    }
}

impl SequencedBatch {
    pub fn has_fillers(&self) -> bool {
        Header::read(&self.header).is_some_and(|header| PRODUCERS.contains(&header.producer))
    }
}

impl Batch {
    /// Whether it is a marker that was meant for its offset. The value of a marker has a version and the coordinator epoch
    /// (`EndTransactionMarker`).
    pub fn is_marker_in_place(&self) -> bool {
        let expected = marker_epoch(self.header.base_offset).to_be_bytes();
        let has_epoch = || {
            let records = self.records().ok()?;
            let record = records.iter().next()?.ok()?;
            record.read(|record| record.value.and_then(|value| value.get(2..6)) == Some(&expected[..]))
        };
        self.header.is_control() && has_epoch() == Some(true)
    }
}
