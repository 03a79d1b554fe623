//! Stops a partition with identical offsets before the transaction markers that fill its gaps exceed `retention.bytes`
//! of the target, which would delete records early. It does no I/O.
//!
//! Each source offset without a record takes one marker at the target. The guard counts what this worker fetches, so it
//! sees a gap before the first marker is written. The leading controller measures whole partitions, but only from time
//! to time.

use common::reason::Reason;
use kafka_core::batch::Footprint;
use kafka_core::client::batches::Fetched;

/// Estimates the size that the source offsets `start_offset..next_offset` take at the target.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RetentionGuard {
    start_offset: i64,
    next_offset: i64,
    footprint: Footprint,
    /// Whether the log cleaner removes a part of what is counted.
    pub is_compacted: bool,
    /// Whether the end of the source was reached. Before that, all counted records exist at the same time.
    was_at_end: bool,
}

impl RetentionGuard {
    /// Counts the response to a fetch at `offset`. Fails if the target cannot keep it within `retention_bytes`.
    /// `has_copies` is true if earlier records were copied.
    pub(super) fn admit(
        &mut self,
        fetched: &Fetched,
        offset: i64,
        has_copies: bool,
        retention_bytes: u64,
    ) -> Result<(), Reason> {
        let is_outdated = fetched.log_start_offset > self.start_offset || offset > self.next_offset;
        // Records alone have filled the target, so the earlier ones are gone anyway.
        let is_full = self.footprint.bytes() > retention_bytes && self.footprint.retention_bytes_min() == 0;
        if is_outdated || is_full {
            let footprint =
                Footprint { has_record: has_copies && fetched.log_start_offset < offset, ..Footprint::default() };
            *self = Self { start_offset: offset, next_offset: offset, footprint, ..*self };
        }
        let mut footprint = self.footprint;
        let next_offset = footprint.add_batches(fetched.batches.clone(), &fetched.aborted, self.next_offset..i64::MAX);
        let is_exceeded = footprint.retention_bytes_min() > retention_bytes;
        // In a compacted topic, updates of keys eventually add up to any limit, although both logs stay small. So the
        // count restarts, and the controller measures the real size.
        let has_only_key_updates = self.was_at_end && footprint.added_markers == self.footprint.added_markers;
        if is_exceeded && self.is_compacted && has_only_key_updates {
            footprint = Footprint { has_record: true, ..Footprint::default() };
        } else if is_exceeded {
            let text = format!(
                "markers for identical offsets would push records out of the target topic: the partition needs at \
                 least {} bytes, and retention.bytes is {retention_bytes}; raise it on the target topic, or set \
                 --offsets translated",
                footprint.bytes()
            );
            return Err(Reason::Waiting { text });
        }
        self.footprint = footprint;
        self.next_offset = next_offset;
        self.was_at_end |= next_offset >= fetched.last_stable_offset;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kafka_core::batch::{Builder, Codec, RawRecord};

    use super::*;

    /// One record of a log that begins at `start`.
    fn record_at(offset: i64, start: i64) -> Fetched {
        let mut builder = Builder::new(Codec::None);
        builder.push(&RawRecord { offset, timestamp_ms: 0, body: &[0, 1, 0] });
        Fetched {
            batches: builder.finish(offset, 0).unwrap().bytes().clone(),
            log_start_offset: start,
            ..Fetched::default()
        }
    }

    #[test]
    fn gaps_add_up_until_the_limit_is_raised_or_the_source_deletes_the_records() {
        let mut guard = RetentionGuard::default();
        guard.admit(&record_at(0, 0), 0, false, 10_000).unwrap();
        for _ in 0..2 {
            guard.admit(&record_at(100, 0), 1, true, 10_000).unwrap();
        }
        for (start, limit, is_admitted) in [(0, 10_000, false), (0, 20_000, true), (101, 10_000, true)] {
            let mut guard = guard;
            assert_eq!(guard.admit(&record_at(200, start), 101, true, limit).is_ok(), is_admitted, "{start} {limit}");
        }
    }

    #[test]
    fn updates_of_a_compacted_topic_do_not_add_up_with_the_markers_of_its_backlog() {
        let mut guard = RetentionGuard { is_compacted: true, ..RetentionGuard::default() };
        guard.admit(&record_at(0, 0), 0, false, 10_000).unwrap();
        guard.admit(&record_at(100, 0), 1, true, 10_000).unwrap();
        for offset in 101..1_000 {
            guard.admit(&record_at(offset, 0), offset, true, 10_000).unwrap();
        }
        assert!(guard.admit(&record_at(1_200, 0), 1_000, true, 10_000).is_err());
    }

    #[test]
    fn records_without_gaps_may_exceed_the_limit() {
        let mut guard = RetentionGuard::default();
        for offset in 0..100 {
            guard.admit(&record_at(offset, 0), offset, true, 500).unwrap();
        }
    }
}
