//! Finds out whether a target with `LogAppendTime` has written a batch. Pure.
//!
//! A broker drops a batch whose numbers it has seen, whatever the records are. Usually its answer shows that. With
//! `LogAppendTime` it answers a dropped batch like a written one. So a batch counts as acknowledged only after its records were
//! read from the offset that the answer names.
//!
//! ```text
//!   expect ─> sent ── answered ─> unread ── see ─> the same records: acknowledged
//!                        │                   └───> others, or none: failed
//!                        └─ any other answer is clear
//! ```

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use kafka::batch::{Batch, Stamped};
use kafka::error::ErrorKind;
use kafka::relay::{Ticket, Written};

use super::witness::Witness;

/// What became of a batch.
pub(super) type Answer = Result<Written, ErrorKind>;

/// The batches of one partition that are in flight, in order. The outbox limits their number.
#[derive(Debug, Default)]
pub(super) struct ReadBack(VecDeque<Check>);

#[derive(Debug)]
struct Check {
    ticket: Ticket,
    records: i32,
    sent: Witness,
    seen: Witness,
    /// The answer, and the offsets at the target that are still to be read.
    unread: Option<(Written, Range<i64>)>,
}

impl ReadBack {
    /// Remembers a batch that is sent.
    pub(super) fn expect(&mut self, ticket: Ticket, stamped: &Stamped) {
        let (batch, mut sent) = (stamped.to_batch(), Witness::default());
        let records = batch.header.records;
        // Records that cannot be decoded cannot be compared either.
        if sent.add_batch(&batch, 0..records.into()).is_ok() {
            self.0.push_back(Check { ticket, records, sent, seen: Witness::default(), unread: None });
        }
    }

    /// Takes in the answer to a batch. Returns it if it is clear.
    pub(super) fn answered(&mut self, ticket: Ticket, answer: Answer) -> Option<Answer> {
        let Some(at) = self.0.iter().position(|check| check.ticket == ticket) else { return Some(answer) };
        if let Ok(written @ Written { offset, is_repeated: true }) = answer {
            let check = &mut self.0[at];
            check.unread = Some((written, offset..offset.saturating_add(check.records.into())));
            return None;
        }
        self.0.remove(at);
        Some(answer)
    }

    /// The offset of the target to read next.
    pub(super) fn next(&self) -> Option<i64> {
        self.0.iter().find_map(|check| Some(check.unread.as_ref()?.1.start))
    }

    /// Takes in what the target has from the offset `from` on. Returns the answers that are clear now.
    pub(super) fn see(&mut self, from: i64, mut bytes: Bytes) -> Vec<(Ticket, Answer)> {
        let batches: Vec<Batch> = std::iter::from_fn(|| Batch::take(&mut bytes)?.ok()).collect();
        let mut answers = Vec::new();
        self.0.retain_mut(|check| {
            let answer = check.see(from, &batches);
            answers.extend(answer.map(|answer| (check.ticket, answer)));
            answer.is_none()
        });
        answers
    }
}

impl Check {
    fn see(&mut self, from: i64, batches: &[Batch]) -> Option<Answer> {
        let (written, unread) = self.unread.as_mut()?;
        for batch in batches {
            let offsets = batch.header.base_offset..batch.header.next_offset();
            if !unread.is_empty() && offsets.contains(&unread.start) {
                if self.seen.add_batch(batch, unread.clone()).is_err() {
                    return Some(Err(ErrorKind::ProducerFatal));
                }
                unread.start = offsets.end;
            }
        }
        let is_missing = unread.start == from || batches.is_empty();
        if !unread.is_empty() && !is_missing {
            return None;
        }
        let is_written = unread.is_empty() && self.seen.is_copy_of(&self.sent);
        Some(if is_written { Ok(*written) } else { Err(ErrorKind::ProducerFatal) })
    }
}
