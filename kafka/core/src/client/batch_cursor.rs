//! Iterates over the record batches in a range of offsets, across Fetch responses. The caller sends the requests.
//!
//! The cursor returns each batch that overlaps the range once, in order. It does not cut batches, so the first and the
//! last one can contain records outside of the range.

use std::ops::Range;

use bytes::Bytes;

use crate::batch::{Batch, Transactions};
use crate::client::batches::Fetched;
use crate::error::{Error, ErrorKind};

/// A position in one partition. Call `next_batch`, or call `load` and `next_loaded` to stop between two responses.
pub struct BatchCursor {
    /// The offsets that the cursor has not passed yet.
    remaining: Range<i64>,
    /// The unread part of the loaded response.
    batches: Bytes,
    transactions: Transactions,
}

pub struct LogBatch {
    pub batch: Batch,
    /// False for control batches, for fillers (empty records that only use up offsets), and for batches of the aborted
    /// transactions that the response lists.
    pub is_visible: bool,
}

impl BatchCursor {
    pub fn new(offsets: Range<i64>) -> Self {
        Self { remaining: offsets, batches: Bytes::new(), transactions: Transactions::default() }
    }

    /// The offset to fetch next. The last batch or the log start offset can move it past the end of the range.
    pub fn position(&self) -> i64 {
        self.remaining.start
    }

    pub fn remaining(&self) -> Range<i64> {
        self.remaining.clone()
    }

    pub fn is_at_end(&self) -> bool {
        self.remaining.is_empty()
    }

    /// Returns the next batch, or `None` at the end of the range. Calls `fetch` with the remaining offsets whenever it
    /// needs a response. Like `Reader::read`, each such call must make progress or fail.
    pub async fn next_batch(
        &mut self,
        mut fetch: impl AsyncFnMut(Range<i64>) -> Result<Fetched, Error>,
    ) -> Result<Option<LogBatch>, Error> {
        loop {
            let batch = self.next_loaded()?;
            if batch.is_some() || self.is_at_end() {
                return Ok(batch);
            }
            let fetched = fetch(self.remaining()).await?;
            self.load(fetched);
        }
    }

    /// Takes the response to a Fetch request at or before `position`. Skips the offsets before its log start offset.
    pub fn load(&mut self, fetched: Fetched) {
        self.remaining.start = self.remaining.start.max(fetched.log_start_offset);
        self.batches = fetched.batches;
        self.transactions = Transactions::new(fetched.aborted);
    }

    /// Returns the next batch of the loaded response, or `None` at the end of that response or of the range.
    pub fn next_loaded(&mut self) -> Result<Option<LogBatch>, Error> {
        while !self.is_at_end() {
            let Some(batch) = Batch::take(&mut self.batches) else { break };
            let batch = batch.map_err(|error| Error::new(ErrorKind::Corrupt, error))?;
            if batch.header.base_offset >= self.remaining.end {
                self.remaining.start = self.remaining.end;
                break;
            }
            // A batch before the position can be the marker that ends an aborted transaction, so it is tracked, too.
            let is_visible = self.transactions.is_visible(&batch);
            if batch.header.next_offset() > self.remaining.start {
                self.remaining.start = batch.header.next_offset();
                return Ok(Some(LogBatch { batch, is_visible }));
            }
        }
        // Even an empty slice could keep the buffer of the whole response alive during the next fetch.
        self.batches = Bytes::new();
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::batch::{Aborted, Builder, CONTROL, Codec, RawRecord, TRANSACTIONAL};

    const PRODUCER: i64 = 7;
    /// A record with the key of an abort marker (version 0, type 0), a null value and no headers.
    const BODY: &[u8] = &[8, 0, 0, 0, 0, 1, 0];

    fn batch(offsets: Range<i64>, attributes: i16) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None);
        for offset in offsets.clone() {
            builder.push(&RawRecord { offset, timestamp_ms: 0, body: BODY });
        }
        let batch = builder.finish_with_header(offsets.start, 0, |header| {
            header.producer = PRODUCER;
            header.attributes = attributes;
        });
        batch.unwrap().bytes().to_vec()
    }

    fn response(batches: &[Vec<u8>]) -> Fetched {
        Fetched { batches: batches.concat().into(), ..Fetched::default() }
    }

    /// Expects exactly one fetch at each given offset. Returns the base offset and the visibility of each batch.
    fn read(offsets: Range<i64>, responses: &[(i64, Fetched)]) -> Result<Vec<(i64, bool)>, Error> {
        let mut responses = responses.iter();
        let mut fetch = async |remaining: Range<i64>| -> Result<Fetched, Error> {
            let (expected_offset, fetched) = responses.next().expect("no further fetch is needed");
            assert_eq!(remaining.start, *expected_offset);
            Ok(fetched.clone())
        };
        let mut cursor = BatchCursor::new(offsets);
        let mut batches = Vec::new();
        while let Some(LogBatch { batch, is_visible }) = cursor.next_batch(&mut fetch).now_or_never().unwrap()? {
            batches.push((batch.header.base_offset, is_visible));
        }
        assert_eq!(responses.len(), 0);
        Ok(batches)
    }

    #[test]
    fn only_batches_that_overlap_the_range_are_returned() {
        let log = response(&[batch(0..2, 0), batch(2..5, 0), batch(5..8, 0), batch(20..22, 0)]);
        for end in [6, 8, 20] {
            assert_eq!(read(3..end, &[(3, log.clone())]), Ok(vec![(2, true), (5, true)]), "{end}");
        }
        assert_eq!(read(3..3, &[]), Ok(Vec::new()));
    }

    #[test]
    fn a_batch_that_the_broker_has_cut_off_is_fetched_again() {
        let mut partial = batch(2..4, 0);
        partial.pop();
        let responses = [(0, response(&[batch(0..2, 0), partial])), (2, response(&[batch(2..4, 0)]))];
        assert_eq!(read(0..4, &responses), Ok(vec![(0, true), (2, true)]));
    }

    #[test]
    fn an_aborted_transaction_is_invisible_up_to_its_marker() {
        let mut log =
            response(&[batch(0..2, TRANSACTIONAL), batch(2..3, TRANSACTIONAL | CONTROL), batch(3..5, TRANSACTIONAL)]);
        log.aborted.push(Aborted { first_offset: 0, producer: PRODUCER });
        assert_eq!(read(0..5, &[(0, log.clone())]), Ok(vec![(0, false), (2, false), (3, true)]));
        assert_eq!(read(3..5, &[(3, log)]), Ok(vec![(3, true)]), "the marker is before the range");
    }

    #[test]
    fn deleted_offsets_are_skipped() {
        let deleted = Fetched { log_start_offset: 6, ..Fetched::default() };
        assert_eq!(read(0..4, &[(0, deleted.clone())]), Ok(Vec::new()));
        assert_eq!(read(0..8, &[(0, deleted), (6, response(&[batch(6..8, 0)]))]), Ok(vec![(6, true)]));
    }

    #[test]
    fn a_batch_with_an_impossible_length_is_an_error() {
        let mut corrupt = batch(0..2, 0);
        corrupt[8..12].copy_from_slice(&20_i32.to_be_bytes());
        assert_eq!(read(0..2, &[(0, response(&[corrupt]))]).unwrap_err().kind, ErrorKind::Corrupt);
    }
}
