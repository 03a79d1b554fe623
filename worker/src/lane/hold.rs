//! Decides when a held partition of a *lane* (a copy thread) resumes. It does no I/O.
//!
//! A partition is *held* while an error prevents copying. It resumes only when the cause is fixed, because a failed
//! write can force the lane to replace the producer that all its partitions share. If no topic setting explains why the
//! target refused a record, the record is retried after a long backoff. Repeated failures increase the backoff.

use common::backoff::Backoff;
use common::reason::Reason;
use tokio::time::Instant;

use crate::offsets::limits::{Limits, RecordShape};

/// The least time for which a partition is held.
const BACKOFF: Backoff = Backoff::from_millis(500, 30_000);
/// An unexplained refusal is retried after this time. With the engine `records`, an attempt interrupts the other
/// partitions of the lane.
const UNEXPLAINED_REFUSAL_BACKOFF: Backoff = Backoff::from_millis(60_000, 3_600_000);

/// The state of a held partition.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Hold {
    pub reason: Reason,
    /// When the hold began. Only a check of the topics that was requested later can show that the cause is fixed.
    pub since: Instant,
    /// The refused record, if there is one.
    pub record: Option<RecordShape>,
    /// The limits of the target topic when the partition was held.
    pub limits: Limits,
    /// How often the partition was held before, since the last acknowledgement.
    pub attempts: u32,
    /// Whether a quota can explain the refusal. It ends without notice, so the long backoff does not apply.
    pub may_be_throttled: bool,
    /// Whether the offset after the last acknowledged record is committed. If the committed offset changes afterwards,
    /// an operator may have set it.
    pub is_committed: bool,
}

impl Hold {
    /// Whether the partition can resume. The caller has checked both topics after `since`, and read `limits`.
    pub(super) fn can_resume(&self, limits: &Limits, now: Instant, now_ms: i64) -> bool {
        let held_for = now.saturating_duration_since(self.since);
        if held_for < BACKOFF.delay(self.attempts) {
            return false;
        }
        match &self.reason {
            Reason::RecordTooLarge { .. } | Reason::TimestampRefused { .. } | Reason::KeyMissing { .. } => {
                self.record.is_none_or(|record| limits.refusal(&record, now_ms).is_none())
            }
            Reason::RecordRefused { .. } if !self.may_be_throttled => {
                limits.has_changed_since(&self.limits) || held_for >= UNEXPLAINED_REFUSAL_BACKOFF.delay(self.attempts)
            }
            reason => reason.heals(),
        }
    }

    /// Whether current settings of the target topic can show that the cause is fixed.
    pub(super) fn needs_fresh_limits(&self) -> bool {
        matches!(
            self.reason,
            Reason::RecordTooLarge { .. }
                | Reason::TimestampRefused { .. }
                | Reason::KeyMissing { .. }
                | Reason::RecordRefused { .. }
        )
    }

    /// Whether the lane may still commit the acked offset. It must not if the committed offset belongs to somebody
    /// else, or if a topic was re-created.
    pub(super) fn may_commit(&self) -> bool {
        !matches!(self.reason, Reason::Superseded { .. } | Reason::TopicRecreated { .. } | Reason::ForeignOffset { .. })
    }

    /// Whether an operator must set another offset, which the lane must not overwrite.
    pub(super) fn awaits_offset_reset(&self) -> bool {
        self.is_committed && matches!(self.reason, Reason::OutOfRange { .. } | Reason::Truncated { .. })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn hold(reason: Reason, record: Option<RecordShape>, limits: Limits) -> Hold {
        Hold {
            reason,
            since: Instant::now(),
            record,
            limits,
            attempts: 0,
            may_be_throttled: false,
            is_committed: false,
        }
    }

    #[test]
    fn a_record_that_is_too_large_waits_for_a_larger_limit() {
        let limits = Limits { batch_bytes_max: 100, ..Limits::NONE };
        let record = RecordShape { offset: 3, batch_bytes: 150, timestamp_ms: None, has_key: true };
        let held = hold(Reason::RecordTooLarge { offset: 3, size: 150, limit: 100 }, Some(record), limits);
        let later = held.since + Duration::from_secs(3_600);
        assert!(!held.can_resume(&limits, later, 0));
        assert!(!held.can_resume(&Limits { batch_bytes_max: 149, ..limits }, later, 0));
        let raised = Limits { batch_bytes_max: 150, ..limits };
        assert!(held.can_resume(&raised, later, 0));
        assert!(!held.can_resume(&raised, held.since, 0), "not immediately");
    }

    #[test]
    fn an_unexplained_refusal_is_retried_late_or_after_a_change_of_settings() {
        let held = hold(Reason::RecordRefused { offset: 3, error: "policy".to_owned() }, None, Limits::NONE);
        let soon = held.since + Duration::from_secs(5);
        assert!(!held.can_resume(&Limits::NONE, soon, 0));
        assert!(held.can_resume(&Limits { compacted: true, ..Limits::NONE }, soon, 0));
        assert!(held.can_resume(&Limits::NONE, held.since + UNEXPLAINED_REFUSAL_BACKOFF.first, 0));
    }

    #[test]
    fn a_partition_that_needs_an_operator_never_resumes_by_itself() {
        let held = hold(Reason::GroupHasMembers, None, Limits::NONE);
        let later = held.since + Duration::from_secs(60);
        assert!(held.can_resume(&Limits::NONE, later, 0));
        let superseded = Reason::Superseded { epoch: common::ids::Epoch(2), session: None };
        assert!(!hold(superseded, None, Limits::NONE).can_resume(&Limits::NONE, later, 0));
    }

    #[test]
    fn repeated_failures_increase_the_delay() {
        let mut held = hold(Reason::GroupHasMembers, None, Limits::NONE);
        held.attempts = 3;
        assert!(!held.can_resume(&Limits::NONE, held.since + BACKOFF.first * 7, 0));
        assert!(held.can_resume(&Limits::NONE, held.since + BACKOFF.first * 8, 0));
    }
}
