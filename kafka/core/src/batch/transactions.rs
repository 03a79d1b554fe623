//! Filters batches as a consumer with `isolation.level=read_committed` does.

use std::collections::BTreeSet;

use common::bug::{self, Bug};

use super::{Batch, Records};

/// An aborted transaction, as a Fetch response lists it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Aborted {
    pub first_offset: i64,
    pub producer: i64,
}

/// Follows the transactions through the batches of one Fetch response.
#[derive(Clone, Debug, Default)]
pub struct Transactions {
    /// The aborted transactions that have not begun yet, by descending first offset.
    upcoming: Vec<Aborted>,
    /// The producers whose current transaction is aborted.
    aborted: BTreeSet<i64>,
}

impl Transactions {
    /// Takes the `aborted_transactions` of a Fetch response.
    pub fn new(mut aborted: Vec<Aborted>) -> Self {
        aborted.sort_by(|a, b| b.cmp(a));
        Self { upcoming: aborted, aborted: BTreeSet::new() }
    }

    /// Returns whether the batch has committed records of an application. Call it for each batch in order, because it
    /// also tracks where aborted transactions begin and end.
    pub fn is_visible(&mut self, batch: &Batch) -> bool {
        let header = &batch.header;
        while let Some(Aborted { producer, .. }) =
            self.upcoming.pop_if(|transaction| transaction.first_offset < header.next_offset())
        {
            self.aborted.insert(producer);
        }
        if header.is_control() {
            if is_abort_marker(batch) {
                self.aborted.remove(&header.producer);
            }
            return false;
        }
        // Fillers are empty records with which Replisome has used up offsets while it copied to this partition.
        if header.is_filler() {
            return false;
        }
        !(header.is_transactional() && self.aborted.contains(&header.producer)) || bug::is(Bug::CopiesAborted)
    }
}

/// Whether a control batch is an abort marker. The key of its record has a version and a type; type 0 is an abort
/// (`ControlRecordType`). An unreadable marker counts as an abort marker: otherwise all later records of its producer
/// would stay hidden.
fn is_abort_marker(batch: &Batch) -> bool {
    let is_abort =
        |records: Records| records.iter().next()?.ok()?.read(|record| matches!(record.key, Some([_, _, 0, 0, ..])));
    batch.records().ok().and_then(is_abort).unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use super::super::header::{CONTROL, TRANSACTIONAL};
    use super::super::{Builder, Codec, RawRecord};
    use super::*;

    #[test]
    fn a_marker_that_cannot_be_read_hides_no_later_transaction() {
        let batch = |offset, attributes| {
            let mut builder = Builder::new(Codec::None);
            builder.push(&RawRecord { offset, timestamp_ms: 0, body: &[9] });
            let batch = builder.finish_with_header(offset, 0, |header| {
                header.producer = 7;
                header.attributes = attributes;
            });
            batch.expect("there is no codec")
        };
        let mut transactions = Transactions::new(vec![Aborted { first_offset: 0, producer: 7 }]);
        let batches = [batch(0, TRANSACTIONAL), batch(1, TRANSACTIONAL | CONTROL), batch(2, TRANSACTIONAL)];
        assert_eq!(batches.map(|batch| transactions.is_visible(&batch)), [false, false, true]);
    }
}
