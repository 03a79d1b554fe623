//! Moves the offset at which copying starts: past records that the target already has, or past placeholder records
//! (*fillers*) that another route has written to the source.
//!
//! An *offset sync* is a source offset with its target offset and producer sequence.

use std::time::Duration;

use common::offsets::{NextOffset, Position, StartPosition};
use common::reason::Side;
use kafka::client::batches::Fetched;
use kafka::error::{Error, ErrorKind};
use tracing::Level;

use super::{BACKOFF, Context, CopyError, Partition, Stage};
use crate::batches::gaps::Observation;
use crate::batches::outage::Outage;
use crate::batches::prefix::{PrefixComparison, Step};
use crate::batches::returned_fillers::ReturnedFillers;
use crate::batches::source_start::Verdict;
use crate::clock::Now;

/// The backoff between fetches while the source does not yet have the record that a decision needs.
const SOURCE_BACKOFF: Duration = Duration::from_millis(250);

/// Comparing.
impl Partition {
    /// Prepares a comparison if the offset syncs have a range that is not compared yet. `is_known_copy` is true if this
    /// route is known to have written those records.
    pub(super) fn begin_comparison(&mut self, is_known_copy: bool) {
        let offset_syncs = self.recovery.offset_syncs();
        let is_known_copy = is_known_copy || offset_syncs.newest().source > offset_syncs.first().source;
        let offsets = offset_syncs.uncompared().filter(|_| self.gaps.is_some());
        self.prefix = offsets
            .map(|offsets| Box::new(PrefixComparison::new(offsets, self.claim.limits().compacted, is_known_copy)));
    }

    /// The comparison, if the partition is in the stage `Comparing`.
    pub(super) fn comparison(&self) -> Option<&PrefixComparison> {
        self.prefix.as_deref().filter(|_| matches!(self.stage, Stage::Comparing))
    }

    pub(super) fn on_comparison_fetched(&mut self, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        let Some(prefix) = &mut self.prefix else { return };
        let step = match outcome {
            Ok(fetched) => {
                if prefix.side() == Side::Source {
                    cx.fetched_bytes = Some(fetched.batches.len());
                }
                self.outage = Outage::default();
                prefix.on_fetched(fetched)
            }
            Err(error) if prefix.side() == Side::Source => {
                self.stage = Stage::Draining(CopyError::Source(error));
                return;
            }
            Err(error) if error.kind == ErrorKind::TopicDenied => Step::Done,
            Err(error) => {
                self.outage.record_wait(Some(error.to_string()), cx.now);
                self.retry_at = Some(cx.now.instant + BACKOFF.max);
                return;
            }
        };
        let equal_until = prefix.unconfirmed_offsets().start;
        let has_timed_out = self.recovery.track_source_behind(step == Step::SourceEnded, cx.now);
        match step {
            Step::Fetch => {
                self.recovery.on_filled(equal_until);
                self.advance_acked_offset(Position::at(NextOffset(equal_until)));
            }
            Step::Retry => self.retry_at = Some(cx.now.instant + BACKOFF.first),
            Step::SourceEnded if !has_timed_out => self.retry_at = Some(cx.now.instant + SOURCE_BACKOFF),
            Step::SourceEnded | Step::Done => self.end_comparison(cx),
        }
    }

    fn end_comparison(&mut self, cx: &mut Context<'_>) {
        let Some(prefix) = self.prefix.take() else { return };
        let unconfirmed_offsets = prefix.unconfirmed_offsets();
        let next_offset = unconfirmed_offsets.start;
        if let Some(start) = prefix.deleted_until().filter(|start| *start <= next_offset) {
            self.move_first_record(start, cx.now);
            let text = format!("the target has deleted its records before offset {start}; they are not copied again");
            self.claim.report.log_event(text, cx.now);
        }
        if unconfirmed_offsets.is_empty() {
            self.claim.report.log(
                Level::INFO,
                format!("the target already has the records before offset {next_offset}"),
                None,
            );
        } else {
            let text = format!(
                "offsets {next_offset} to {} of the target differ from the source or cannot be compared; the records \
                 from source offset {next_offset} on are copied behind them, and can be there twice",
                unconfirmed_offsets.end - 1
            );
            self.claim.report.log_event(text, cx.now);
            self.notify_gaps(Observation::Mismatch(unconfirmed_offsets.clone()), cx.now);
        }
        self.start_at(next_offset, unconfirmed_offsets.end, cx);
    }

    /// With identical offsets, notes that the target's first record is at a higher offset than expected.
    fn move_first_record(&mut self, offset: i64, now: Now) {
        self.notify_gaps(Observation::StartMoved(offset), now);
        if let Some(fillers) = &mut self.returned_fillers {
            *fillers = ReturnedFillers::new(offset, now);
        }
    }

    /// Restarts the offset syncs at these offsets, with a new producer id. Nothing is written until they are committed,
    /// because the next worker that copies the partition needs that id.
    fn start_at(&mut self, source: i64, target: i64, cx: &mut Context<'_>) {
        self.recovery.start_at(source, target);
        self.acked_offset = Position::at(NextOffset(source));
        self.awaits_commit = true;
        self.claim.commit_with_next_check();
        self.stop(cx);
    }
}

/// Following the log start offset of the source.
impl Partition {
    /// Handles a Fetch response from the source before any record was copied. Returns whether to copy its batches.
    pub(super) fn follow_source_start(&mut self, next_offset: i64, fetched: &Fetched, cx: &mut Context<'_>) -> bool {
        let verdict = self.source_start.on_fetched(next_offset, fetched, cx.now);
        let first = self.recovery.offset_syncs().first();
        let grant = &self.claim.assignment.grant;
        let is_empty_from_start = verdict == Verdict::Empty && next_offset == 0;
        let may_follow = grant.start == StartPosition::Earliest
            && self.gaps.is_some()
            && (self.has_moved_log_start || is_empty_from_start);
        if verdict != Verdict::Retry {
            self.has_moved_log_start = false;
        }
        cx.fetched_bytes = Some(fetched.batches.len());
        let start = match verdict {
            Verdict::Unchanged => return true,
            Verdict::Retry => {
                self.retry_at = Some(cx.now.instant + SOURCE_BACKOFF);
                return false;
            }
            Verdict::FillersUntil(start) => {
                let text = format!("another route has filled the source up to offset {start}; starting there");
                // In the middle of a log, sequence 0 can also mean that the other route has changed its producer id.
                // Real records may then have been deleted, so this is reported as an event.
                if (1..fetched.log_start_offset).contains(&next_offset) {
                    self.claim
                        .report
                        .log_event(format!("the source has deleted offsets from {next_offset} on; {text}"), cx.now);
                } else {
                    self.claim.report.log(Level::INFO, text, None);
                }
                start
            }
            Verdict::Deleted | Verdict::Empty if may_follow => {
                let last = fetched.log_start_offset - 1;
                let text =
                    format!("the source has deleted offsets {next_offset} to {last} while the target was prepared");
                self.claim.report.log_event(text, cx.now);
                fetched.log_start_offset
            }
            Verdict::Deleted | Verdict::Empty => {
                self.on_offset_out_of_range(next_offset, fetched);
                return false;
            }
        };
        self.move_first_record(start, cx.now);
        self.start_at(start, first.target, cx);
        false
    }
}
