//! When applications last wrote to a source partition. Pure.
//!
//! The end offset does not tell, because it also grows by the copies of a reverse route. The route's sequence grows only
//! by what it copies. Times are in milliseconds since the Unix epoch.

use common::offsets::NextOffset;
use model::table::Checkpoint;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Writes {
    /// Nothing is known of the time before.
    pub watched_since_ms: i64,
    /// When the route was last seen to have copied a record.
    pub last_ms: Option<i64>,
    /// The route has read what the source had at this time.
    pub read_until_ms: Option<i64>,
    /// An end offset that the route has not reached yet, and when it was seen.
    awaited_end: Option<(NextOffset, i64)>,
}

impl Writes {
    pub fn new(now_ms: i64) -> Self {
        Self { watched_since_ms: now_ms, last_ms: None, read_until_ms: None, awaited_end: None }
    }

    /// Takes in two consecutive positions of the route.
    pub fn note(&mut self, before: &Checkpoint, after: &Checkpoint, now_ms: i64) {
        let has_copied = match (before.offset_syncs, after.offset_syncs) {
            (Some(old), Some(new)) if old.producer == new.producer => new.newest.sequence > old.newest.sequence,
            (_, Some(new)) => {
                // The last records of the previous producer id may not have been reported.
                self.watched_since_ms = now_ms;
                new.newest.sequence > 0 && after.next_offset > before.next_offset
            }
            (_, None) => after.next_offset > before.next_offset,
        };
        if has_copied {
            self.last_ms = Some(now_ms);
        }
        if let Some((_, seen_ms)) = self.awaited_end.take_if(|(end, _)| *end <= after.next_offset) {
            self.read_until_ms = Some(seen_ms);
        }
        if before.source_end.get().is_some_and(|end| end <= before.next_offset) {
            // It was at the end until this report.
            self.read_until_ms = Some(now_ms);
        }
        if self.awaited_end.is_none() {
            self.awaited_end = after.source_end.get().map(|end| (end, now_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use common::offset_syncs::{OffsetSync, OffsetSyncs};

    use super::*;

    fn position(producer: i64, sequence: u64, next: i64, end: i64) -> Checkpoint {
        let newest = OffsetSync { source: next, sequence, target: 0 };
        Checkpoint {
            next_offset: NextOffset(next),
            source_end: Some(NextOffset(end)).into(),
            offset_syncs: Some(OffsetSyncs::at(producer, newest).into()),
            records_beyond: 0,
        }
    }

    /// One position in each millisecond.
    fn after(positions: &[Checkpoint]) -> Writes {
        let mut writes = Writes::new(0);
        for (now_ms, pair) in (1..).zip(positions.windows(2)) {
            writes.note(&pair[0], &pair[1], now_ms);
        }
        writes
    }

    #[test]
    fn copies_in_the_source_are_no_writes_although_the_lag_never_ends() {
        let writes =
            after(&[position(1, 5, 5, 9), position(1, 7, 9, 20), position(1, 7, 20, 30), position(1, 7, 30, 40)]);
        assert_eq!((writes.last_ms, writes.read_until_ms), (Some(1), Some(2)));
    }

    #[test]
    fn a_route_that_stands_still_has_not_read_the_source() {
        let writes = after(&[position(1, 5, 5, 9); 4]);
        assert_eq!((writes.last_ms, writes.read_until_ms), (None, None));
    }

    #[test]
    fn another_producer_id_starts_the_watch_again() {
        let writes = after(&[position(1, 5, 5, 5), position(2, 0, 9, 9)]);
        assert_eq!((writes.last_ms, writes.watched_since_ms), (None, 1));
        assert_eq!(after(&[position(1, 5, 5, 5), position(2, 1, 9, 9)]).last_ms, Some(1));
    }
}
