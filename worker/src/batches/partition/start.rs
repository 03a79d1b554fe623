//! Moves the offset at which copying starts: past records that the target already has or that Kafka Streams has purged,
//! or past placeholder records (*fillers*) that another route has written to the source.
//!
//! An *offset sync* is a source offset with its target offset and producer sequence.

use std::time::Duration;

use common::offsets::{NextOffset, Position, StartPosition};
use common::reason::Side;
use kafka_core::client::batches::Fetched;
use kafka_core::error::{Error, ErrorKind};
use tracing::Level;

use super::{BACKOFF, Context, CopyError, Partition, Stage};
use crate::batches::gaps::Observation;
use crate::batches::outage::Outage;
use crate::batches::prefix::{PrefixComparison, Step};
use crate::batches::source_start::Verdict;
use crate::clock::Now;

/// The backoff between fetches while the source does not yet have the record that a decision needs.
const SOURCE_BACKOFF: Duration = Duration::from_millis(250);

/// Comparing.
impl Partition {
    /// See `IdenticalOffsets::begin_comparison`.
    pub(super) fn begin_comparison(&mut self, is_known_copy: bool) {
        if let Some(identical) = &mut self.identical {
            identical.begin_comparison(&self.recovery.offset_syncs(), self.claim.limits(), is_known_copy);
        }
    }

    /// The comparison, if the partition is in the stage `Comparing`.
    pub(super) fn comparison(&self) -> Option<&PrefixComparison> {
        if matches!(self.stage, Stage::Comparing) { self.prefix() } else { None }
    }

    pub(super) fn on_comparison_fetched(&mut self, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        let Some(identical) = &mut self.identical else { return };
        let Some(prefix) = &mut identical.prefix else { return };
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
        let Some(identical) = &mut self.identical else { return };
        let Some(prefix) = identical.prefix.take() else { return };
        let unconfirmed_offsets = prefix.unconfirmed_offsets();
        let next_offset = unconfirmed_offsets.start;
        if let Some(start) = prefix.deleted_until().filter(|start| *start <= next_offset) {
            identical.move_first_record(start, cx.now);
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
    /// Lets a new reader start after the records that Kafka Streams has read and purged. They are a gap like one of
    /// compaction, so the producer id and the offset syncs stay valid.
    pub(super) fn skip_purged_records(&mut self, now: Now) {
        let Stage::Copying(reader) = &mut self.stage else { return };
        let Some(position) = self.claim.position_after_purge(self.acked_offset) else { return };
        if position.next_offset <= reader.position.next_offset {
            return;
        }
        if reader.is_skipping() {
            let resume = self.recovery.resume_after_purge(position.next_offset.0, &mut self.claim.report);
            self.resume(resume, now);
            return;
        }
        reader.position = position;
        if self.identical.is_none() {
            self.recovery.on_records_filtered(position.next_offset.0, self.writer.next_sequence());
        }
    }

    /// Handles a Fetch response from the source before any record was copied. Returns whether to copy its batches.
    pub(super) fn follow_source_start(&mut self, next_offset: i64, fetched: &Fetched, cx: &mut Context<'_>) -> bool {
        let verdict = self.source_start.on_fetched(next_offset, fetched, cx.now);
        let first = self.recovery.offset_syncs().first();
        let grant = &self.claim.assignment.grant;
        let may_follow = grant.start == StartPosition::Earliest
            && self.identical.as_ref().is_some_and(|identical| identical.may_follow_source_start(verdict, next_offset));
        if let Some(identical) = &mut self.identical {
            identical.on_source_start_checked(verdict);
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
        if let Some(identical) = &mut self.identical {
            identical.move_first_record(start, cx.now);
        }
        self.start_at(start, first.target, cx);
        false
    }
}
