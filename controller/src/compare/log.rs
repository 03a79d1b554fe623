//! One partition of one cluster as a sequence of batches. The caller supplies the I/O.

use std::cell::Cell;
use std::ops::{ControlFlow, Range};

use kafka::batch::{Batch, Damaged};
use kafka::client::batch_cursor::{BatchCursor, LogBatch};
use kafka::client::batches::Fetched;
use kafka::error::{Error, ErrorKind};

/// How often `follow` fetches records that were written since it began.
const FOLLOW_FETCHES_MAX: u32 = 1_000;

pub struct Log<'a> {
    /// The offsets that can be read.
    pub offsets: Range<i64>,
    /// Like `Reader::read`: each call makes progress.
    pub fetch: &'a dyn Fn(i64) -> Result<Fetched, Error>,
}

impl Log<'_> {
    /// Visits the batches with any of these offsets, and tells whether consumers of committed records see them.
    /// Returns `Break` if the visitor did.
    pub fn each_batch(
        &self,
        offsets: Range<i64>,
        mut visit: impl FnMut(&Batch, bool) -> Result<ControlFlow<()>, Damaged>,
    ) -> Result<ControlFlow<()>, Error> {
        let damaged = |error: Damaged| Error::new(ErrorKind::Corrupt, error);
        let fetch = |offset: i64| -> Result<Fetched, Error> {
            let fetched = (self.fetch)(offset)?;
            if fetched.log_start_offset > offset {
                return Err(Error::new(ErrorKind::OffsetOutOfRange, format_args!("offset {offset} was just deleted")));
            }
            Ok(fetched)
        };
        let mut cursor = BatchCursor::new(offsets.start.max(self.offsets.start)..offsets.end.min(self.offsets.end));
        while let Some(LogBatch { batch, is_visible }) = cursor.next_batch(fetch)? {
            let flow = visit(&batch, is_visible).map_err(damaged)?;
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Visits the batches that consumers see, until a response reaches the end that it states. An earlier end would not
    /// do for a compacted log: a cleaner removes records in favour of later ones. Returns where the log starts now.
    pub fn follow(&self, mut visit: impl FnMut(&Batch) -> Result<(), Damaged>) -> Result<i64, Error> {
        let start = Cell::new(self.offsets.start);
        let end = Cell::new(self.offsets.end);
        let first_end = Cell::new(None);
        let late_fetches = Cell::new(0);
        let fetch = |offset: i64| {
            if first_end.get().is_some_and(|end: i64| offset >= end) {
                late_fetches.set(late_fetches.get() + 1);
            }
            if late_fetches.get() > FOLLOW_FETCHES_MAX {
                return Err(Error::new(ErrorKind::Other, "the partition grows faster than it is read"));
            }
            let fetched = (self.fetch)(offset)?;
            start.set(start.get().max(fetched.log_start_offset));
            end.set(fetched.last_stable_offset);
            first_end.set(first_end.get().or(Some(fetched.last_stable_offset)));
            Ok(fetched)
        };
        let log = Log { offsets: 0..i64::MAX, fetch: &fetch };
        let mut next = start.get();
        while next < end.get() {
            let result = log.each_batch(next..i64::MAX, |batch, is_visible| {
                if is_visible && batch.header.records > 0 {
                    visit(batch)?;
                }
                next = batch.header.next_offset();
                Ok(if next < end.get() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            });
            match result {
                Ok(_) => break,
                // Retention has overtaken the read.
                Err(_) if start.get() > next => next = start.get(),
                Err(error) => return Err(error),
            }
        }
        Ok(start.get())
    }

    /// The batch that contains an offset, if consumers see one.
    pub fn batch_at(&self, offset: i64) -> Result<Option<Batch>, Error> {
        let mut found = None;
        let _ = self.each_batch(offset..offset + 1, |batch, is_visible| {
            found = is_visible.then(|| batch.clone());
            Ok(ControlFlow::Break(()))
        })?;
        Ok(found)
    }
}
