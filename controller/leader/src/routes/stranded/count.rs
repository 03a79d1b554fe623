//! Moves the cursor of one partition over the log of the old source, and counts the stranded records.
//!
//! The copies of the reverse route are usually not read: if its sequence number has grown as much as the offset, nobody
//! else has written in between.
//!
//! The markers of identical offsets break that equality, so those copies are read. The count stops at the last stable
//! offset, so an open transaction delays only the rest of its own partition.

use std::ops::{ControlFlow, Range};

use common::batch_filter::CopiedAhead;
use common::offset_syncs::{OffsetSync, OffsetSyncs, is_successor};
use common::origin_tag::OriginTag;
use common::repair::is_repair;
use kafka_core::batch::{Batch, Damaged};
use kafka_core::error::Error;
use kafka_core::transform::Transform;
use logs::compare::Log;
use model::table::Cursor;

/// How much of one partition is read in a scan. The next scan continues.
const BYTES_MAX: usize = 64 << 20;
/// A producer id changes after two billion records, or after a fault. Beyond this number, the oldest is forgotten.
const PRODUCERS_MAX: usize = 64;

/// Stores the producer id of the reverse route, and passes the offsets that contain only its copies.
pub(super) fn follow(cursor: &mut Cursor, reverse: &OffsetSyncs) {
    if !cursor.reverse_producers.contains(&reverse.producer) {
        if !cursor.is_reverse_producer(reverse.producer) {
            // Its first batches may have been counted.
            cursor.restart_at(cursor.from);
        }
        add_producer(cursor, reverse.producer);
    }
    if cursor.reverse_tag.is_none()
        && let Some(tag) = OriginTag::of_producer(reverse.producer)
    {
        cursor.reverse_tag = Some(tag);
        cursor.restart_at(cursor.from);
    }
    if cursor.reverse_producers.last() != Some(&reverse.producer) {
        return;
    }
    let here = cursor.reverse_sequence.map(|sequence| OffsetSync { source: 0, sequence, target: cursor.scanned });
    let first = Some(reverse.first()).filter(|first| first.target <= cursor.scanned);
    let shift = |sync: OffsetSync| sync.target - sync.sequence.cast_signed();
    let has_only_copies = |sync: OffsetSync| here.into_iter().chain(first).any(|from| shift(from) == shift(sync));
    if let Some(sync) = reverse.entries().iter().find(|sync| sync.target > cursor.scanned && has_only_copies(**sync)) {
        cursor.reverse_sequence = Some(sync.sequence);
        pass_to(cursor, sync.target);
    }
}

/// Follows a log that has become shorter at its end. Returns the offsets at which stranded records are lost.
pub(super) fn truncate(cursor: &mut Cursor, high_watermark: i64) -> Option<Range<i64>> {
    cursor.end = cursor.end.map(|end| end.min(high_watermark));
    if high_watermark >= cursor.scanned {
        return None;
    }
    let lost = cursor.from.max(high_watermark)..cursor.until;
    cursor.restart_at(cursor.from.min(high_watermark));
    (!lost.is_empty()).then_some(lost)
}

/// The same at its start.
pub(super) fn expire(cursor: &mut Cursor, log_start_offset: i64) -> Option<Range<i64>> {
    let lost = cursor.from..log_start_offset.min(cursor.end.unwrap_or(i64::MAX));
    if lost.is_empty() {
        return None;
    }
    cursor.restart_at(lost.end);
    Some(lost)
}

/// Counts on, up to the offset `end` or until it has read enough.
pub(super) async fn count(
    cursor: &mut Cursor,
    log: &Log<'_>,
    end: i64,
    reverse: Option<&OffsetSyncs>,
    transform: &Transform,
) -> Result<(), Error> {
    let end = end.min(log.offsets.end);
    let mut bytes = 0;
    while cursor.scanned < end && bytes < BYTES_MAX {
        let flow = log
            .each_batch(cursor.scanned..end, |batch, is_visible| {
                bytes += batch.size();
                count_batch(cursor, batch, is_visible, transform)?;
                if let Some(reverse) = reverse {
                    follow(cursor, reverse);
                }
                let continues = cursor.scanned == batch.header.next_offset() && bytes < BYTES_MAX;
                Ok(if continues { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            })
            .await?;
        if flow.is_continue() && cursor.scanned < end {
            // Compaction has removed the last batches.
            cursor.reverse_sequence = None;
            pass_to(cursor, end);
        }
    }
    Ok(())
}

fn count_batch(cursor: &mut Cursor, batch: &Batch, is_visible: bool, transform: &Transform) -> Result<(), Damaged> {
    let header = batch.header;
    if header.base_offset > cursor.scanned {
        cursor.reverse_sequence = None;
        pass_to(cursor, header.base_offset);
    }
    if let Some((current, sequence)) = cursor.reverse_producers.last().zip(cursor.reverse_sequence)
        && is_successor(header.producer, *current, sequence)
    {
        add_producer(cursor, header.producer);
    }
    if is_visible && cursor.reverse_producers.last() == Some(&header.producer) {
        let next = i64::from(header.base_sequence) + i64::from(header.last_offset_delta) + 1;
        cursor.reverse_sequence = u64::try_from(next).ok();
    } else if is_repair(header.producer) {
        // A recovery and `verify` leave out these ids between the stranded records.
        if cursor.records > 0 && !cursor.is_reverse_producer(header.producer) {
            cursor.reverse_producers.insert(0, header.producer);
        }
    } else if is_visible
        && header.records > 0
        && !cursor.is_reverse_producer(header.producer)
        && !CopiedAhead::covers(&cursor.copied_ahead, header.producer, header.base_offset)
    {
        cursor.records += records_from(batch, cursor.scanned, transform)?;
        cursor.until = header.next_offset();
        cursor.oldest_ms = Some(cursor.oldest_ms.unwrap_or(i64::MAX).min(header.max_timestamp));
    }
    pass_to(cursor, header.next_offset());
    Ok(())
}

/// Records that the filter drops were never meant for the target, so they are not stranded.
fn records_from(batch: &Batch, offset: i64, transform: &Transform) -> Result<u64, Damaged> {
    if batch.header.base_offset >= offset && !transform.has_filter() {
        return Ok(batch.header.records.unsigned_abs().into());
    }
    let mut records = 0;
    batch.each_record(|record| {
        records += u64::from(record.offset >= offset && transform.keeps(&record)?);
        Ok::<(), Damaged>(())
    })?;
    Ok(records)
}

fn add_producer(cursor: &mut Cursor, producer: i64) {
    // The tag covers these, so they must not displace an id without one.
    if let Some(tag) = cursor.reverse_tag {
        cursor.reverse_producers.retain(|known| !tag.is_on(*known));
    }
    if cursor.reverse_producers.len() >= PRODUCERS_MAX {
        cursor.reverse_producers.remove(0);
    }
    cursor.reverse_producers.push(producer);
    cursor.reverse_sequence = None;
}

fn pass_to(cursor: &mut Cursor, offset: i64) {
    cursor.scanned = offset;
    if cursor.records == 0 {
        cursor.settle();
    }
}
