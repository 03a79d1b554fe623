//! The state that a partition has only if its route keeps offsets identical. It does no I/O, and leaves the stage, the
//! writer and the claim to the partition.
//!
//! ```text
//!   before the first record   `PrefixComparison` compares the records that the target already has
//!   after each source fetch   `RetentionGuard` checks that the target has space for the markers
//!   before each batch         `Gaps` fills the target up to the source offset of the batch
//!   while copying             `ReturnedFillers` deletes fillers that reappear after a broker crash
//! ```
//!
//! A *marker* is a transaction marker. A *filler* is a placeholder record that is written and then deleted, to move the
//! log start offset. An *offset sync* is a source offset with its target offset and producer sequence.
//!
//! Invariant: `Gaps` and `ReturnedFillers` expect the first record of the target at the same offset.
//!
//! Fillers stay if the option is removed or `cleanup.policy` changes during the fill, or if another producer writes
//! meanwhile; `kafka-delete-records` removes them. If the committed offset has expired, it is unknown whether earlier
//! offsets differ. If an operator sets it beyond the end of the target, all earlier offsets count as different.

use common::assignment::Progress;
use common::offset_syncs::OffsetSyncs;
use common::reason::Reason;
use kafka_core::client::batches::{Fetched, RequestId, Written};
use kafka_core::error::Error;

use super::gap_pace::GapPace;
use super::gaps::{Gaps, Observation, Outcome};
use super::prefix::PrefixComparison;
use super::retention::RetentionGuard;
use super::returned_fillers::ReturnedFillers;
use super::source_start::Verdict;
use crate::clock::Now;
use crate::offsets::limits::Limits;

#[derive(Debug)]
pub(super) struct IdenticalOffsets {
    pub gaps: Gaps,
    pub gap_pace: GapPace,
    pub returned_fillers: ReturnedFillers,
    /// Set until the records that the target already has are compared.
    pub prefix: Option<Box<PrefixComparison>>,
    retention: RetentionGuard,
    /// Whether this owner has moved the log start offset of the target, and has not fetched from the source since.
    has_moved_log_start: bool,
}

impl IdenticalOffsets {
    /// Starts from the committed offset syncs. Returns `None` if the route does not keep offsets identical.
    pub(super) fn new(offset_syncs: &OffsetSyncs, now: Now) -> Option<Self> {
        Some(Self {
            gaps: Gaps::new(offset_syncs, now)?,
            gap_pace: GapPace::default(),
            returned_fillers: ReturnedFillers::new(offset_syncs.identical_from(), now),
            prefix: None,
            retention: RetentionGuard::default(),
            has_moved_log_start: false,
        })
    }

    /// Prepares a comparison if the offset syncs have a range that is not compared yet. `is_known_copy` is true if this
    /// route is known to have written those records.
    pub(super) fn begin_comparison(&mut self, offset_syncs: &OffsetSyncs, limits: &Limits, is_known_copy: bool) {
        let is_known_copy = is_known_copy || offset_syncs.newest().source > offset_syncs.first().source;
        let offsets = offset_syncs.uncompared();
        self.prefix = offsets.map(|offsets| Box::new(PrefixComparison::new(offsets, limits, is_known_copy)));
    }

    /// Notes that the target's first record is at a higher offset than expected.
    pub(super) fn move_first_record(&mut self, offset: i64, now: Now) {
        self.gaps.observe(Observation::StartMoved(offset), now);
        self.returned_fillers = ReturnedFillers::new(offset, now);
    }

    /// Whether copying may start at a later log start offset of the source, instead of failing at `next_offset`. That
    /// is so if the source has deleted records while the target was prepared, or is empty and `next_offset` is 0.
    pub(super) fn may_follow_source_start(&self, verdict: Verdict, next_offset: i64) -> bool {
        let is_empty_from_start = verdict == Verdict::Empty && next_offset == 0;
        self.has_moved_log_start || is_empty_from_start
    }

    /// Called for each Fetch response from the source before the first copy, after `may_follow_source_start`.
    pub(super) fn on_source_start_checked(&mut self, verdict: Verdict) {
        if verdict != Verdict::Retry {
            self.has_moved_log_start = false;
        }
    }

    /// Counts the response to a fetch from the source at `next_offset`. Fails if the markers for its gaps would exceed
    /// `retention.bytes` of the target. `has_copies` is true if the target has earlier records.
    pub(super) fn admit(
        &mut self,
        fetched: &Fetched,
        next_offset: i64,
        has_copies: bool,
        limits: &Limits,
    ) -> Result<(), Reason> {
        let fills_gaps = self.gaps.status().diverged.until <= next_offset;
        if fills_gaps && let Some(retention_bytes) = limits.retention_bytes {
            self.retention.is_compacted = limits.compacted;
            self.retention.admit(fetched, next_offset, has_copies, retention_bytes)?;
        }
        Ok(())
    }

    /// Handles the response to a request from `Gaps::before_write`. Returns `None` for any other request.
    pub(super) fn on_written(&mut self, id: RequestId, response: &Result<Written, Error>, now: Now) -> Option<Outcome> {
        let outcome = self.gaps.after_response(id, response, now)?;
        if let Outcome::LogStartMoved { is_target_empty, .. } = outcome {
            self.has_moved_log_start = is_target_empty;
        }
        Some(outcome)
    }

    /// Adds the offsets that an unfinished comparison has not confirmed to the progress report.
    pub(super) fn describe_comparison(&self, progress: &mut Progress) {
        let Some(prefix) = &self.prefix else { return };
        let Some(offset_syncs) = &mut progress.offset_syncs else { return };
        let unconfirmed_offsets = prefix.unconfirmed_offsets();
        if prefix.is_target_ahead() {
            // This is not committed, because the source can still get the same records.
            offset_syncs.diverged = offset_syncs.diverged.map(|diverged| diverged.with(unconfirmed_offsets));
        } else {
            progress.offsets_to_fill = unconfirmed_offsets.end.abs_diff(unconfirmed_offsets.start);
        }
    }
}
