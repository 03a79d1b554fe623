//! One partition of one cluster as a sequence of batches. The caller supplies the I/O.

use std::ops::{ControlFlow, Range};

use kafka::batch::{Batch, Damaged, Transactions};
use kafka::client::batches::Fetched;
use kafka::error::{Error, ErrorKind};

pub(super) struct Log<'a> {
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
        let mut next = offsets.start.max(self.offsets.start);
        let end = offsets.end.min(self.offsets.end);
        while next < end {
            let Fetched { mut batches, aborted, start, .. } = (self.fetch)(next)?;
            if start > next {
                return Err(Error::new(ErrorKind::OffsetOutOfRange, format_args!("offset {next} was just deleted")));
            }
            let mut transactions = Transactions::new(aborted);
            while let Some(batch) = Batch::take(&mut batches) {
                let batch = batch.map_err(damaged)?;
                if batch.header.base_offset >= end {
                    return Ok(ControlFlow::Continue(()));
                }
                let is_visible = transactions.shows(&batch);
                if batch.header.next_offset() > next && visit(&batch, is_visible).map_err(damaged)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                next = next.max(batch.header.next_offset());
            }
        }
        Ok(ControlFlow::Continue(()))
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
