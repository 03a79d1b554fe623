//! One partition of one cluster as a sequence of batches. The caller supplies the I/O.

use std::future::ready;
use std::ops::{ControlFlow, Range};

use common::ids::TopicPartition;
use common::reason::Side;
use futures_util::future::LocalBoxFuture;
use kafka_core::batch::{Batch, Damaged};
use kafka_core::client::batch_cursor::{BatchCursor, LogBatch};
use kafka_core::client::batches::Fetched;
use kafka_core::client::reader::{MemoryGuard, Reader};
use kafka_core::error::{Error, ErrorKind};

/// How often `follow` fetches records that were written since it began.
const FOLLOW_FETCHES_MAX: u32 = 1_000;

/// An async closure as a trait object.
trait Fetch {
    fn fetch(&self, offsets: Range<i64>) -> LocalBoxFuture<'_, Result<Fetched, Error>>;
}

impl<F: AsyncFn(Range<i64>) -> Result<Fetched, Error>> Fetch for F {
    fn fetch(&self, offsets: Range<i64>) -> LocalBoxFuture<'_, Result<Fetched, Error>> {
        Box::pin(async move { self(offsets).await })
    }
}

pub struct Log<'a> {
    /// The offsets that can be read.
    pub offsets: Range<i64>,
    fetch: Box<dyn Fetch + 'a>,
    reader: Option<&'a Reader>,
}

impl<'a> Log<'a> {
    pub fn new(reader: &'a Reader, side: Side, partition: &TopicPartition, offsets: Range<i64>) -> Self {
        let partition = partition.clone();
        let fetch = async move |range: Range<i64>| reader.read(side, &partition, range).await;
        Self { offsets, fetch: Box::new(fetch), reader: Some(reader) }
    }

    /// A log that can also be read behind `offsets`, where a response may be empty.
    pub fn growing(reader: &'a Reader, side: Side, partition: &TopicPartition, offsets: Range<i64>) -> Self {
        let partition = partition.clone();
        let end = offsets.end;
        Self::with_fetch(offsets, async move |range: Range<i64>| {
            if range.start < end {
                reader.read(side, &partition, range).await
            } else {
                reader.read_or_end(side, &partition, range).await
            }
        })
    }

    /// Like `Reader::read`, each call of `fetch` must make progress.
    pub fn with_fetch(offsets: Range<i64>, fetch: impl AsyncFn(Range<i64>) -> Result<Fetched, Error> + 'a) -> Self {
        Self { offsets, fetch: Box::new(fetch), reader: None }
    }

    /// A log whose `fetch` takes an offset, and is not async.
    pub fn from_fn(offsets: Range<i64>, fetch: impl Fn(i64) -> Result<Fetched, Error> + 'a) -> Self {
        Self::with_fetch(offsets, move |range: Range<i64>| ready(fetch(range.start)))
    }

    /// An empty guard for a table that is built from this log. It counts against the memory of the log's reader.
    pub fn memory_guard(&self) -> MemoryGuard {
        self.reader.map(|reader| reader.hold(0)).unwrap_or_default()
    }

    pub async fn fetch(&self, offsets: Range<i64>) -> Result<Fetched, Error> {
        self.fetch.fetch(offsets).await
    }

    /// Visits the batches with any of these offsets, and tells whether consumers of committed records see them.
    /// Returns `Break` if the visitor did.
    pub async fn each_batch(
        &self,
        offsets: Range<i64>,
        mut visit: impl FnMut(&Batch, bool) -> Result<ControlFlow<()>, Damaged>,
    ) -> Result<ControlFlow<()>, Error> {
        let fetch = async |range: Range<i64>| -> Result<Fetched, Error> {
            let offset = range.start;
            let fetched = self.fetch(range).await?;
            if fetched.log_start_offset > offset {
                return Err(Error::new(ErrorKind::OffsetOutOfRange, format_args!("offset {offset} was just deleted")));
            }
            Ok(fetched)
        };
        let mut cursor = BatchCursor::new(offsets.start.max(self.offsets.start)..offsets.end.min(self.offsets.end));
        while let Some(LogBatch { batch, is_visible }) = cursor.next_batch(&fetch).await? {
            let flow = visit(&batch, is_visible).map_err(damaged)?;
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Visits the batches that consumers see in a `growing` log, until a response reaches the end that it states. An
    /// earlier end would not do for a compacted log: a cleaner removes records in favour of later ones. Returns where
    /// the log starts and ends now.
    pub async fn follow(
        &self,
        from: i64,
        mut visit: impl FnMut(&Batch) -> Result<(), Error>,
    ) -> Result<Range<i64>, Error> {
        let mut start = self.offsets.start;
        let mut end = i64::MAX;
        let mut first_end = None;
        let mut late_fetches = 0;
        let mut cursor = BatchCursor::new(from.max(start)..i64::MAX);
        while cursor.position() < end {
            if let Some(LogBatch { batch, is_visible }) = cursor.next_loaded()? {
                if is_visible && batch.header.records > 0 {
                    visit(&batch)?;
                }
                continue;
            }
            if first_end.is_some_and(|first_end: i64| cursor.position() >= first_end) {
                late_fetches += 1;
            }
            if late_fetches > FOLLOW_FETCHES_MAX {
                return Err(Error::new(ErrorKind::Other, "the partition grows faster than it is read"));
            }
            let fetched = self.fetch(cursor.remaining()).await?;
            start = start.max(fetched.log_start_offset);
            end = fetched.last_stable_offset.max(self.offsets.end);
            first_end.get_or_insert(end);
            cursor.load(fetched);
        }
        Ok(start..cursor.position())
    }

    /// The batch that contains an offset, if consumers see one.
    pub async fn batch_at(&self, offset: i64) -> Result<Option<Batch>, Error> {
        let mut found = None;
        let _ = self
            .each_batch(offset..offset + 1, |batch, is_visible| {
                found = is_visible.then(|| batch.clone());
                Ok(ControlFlow::Break(()))
            })
            .await?;
        Ok(found)
    }
}

pub(super) fn damaged(error: Damaged) -> Error {
    Error::new(ErrorKind::Corrupt, error)
}
