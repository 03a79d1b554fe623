//! One partition of a lane: its stage, and what it may do next.
//!
//! ```text
//!            Claimed               nothing outstanding: read from the floor
//! Claiming ----------> Rewinding -----------------------------------> Copying
//!    |  ^ obstacle       ^  |  ^                                         |
//!    v  | gone           |  |  +-- broken sink, or one record at a time -+
//!   Held          fixed  |  |                                            |
//!                        |  v  the source lacks the next records         |
//!                        Held <------------------------------------------+
//!                                       refused, denied, missing …
//!
//! stop, in any stage: stop reading; when nothing is outstanding -> store the floor -> Released
//! ```
//!
//! Invariant: only a partition that is `Copying` is assigned at the source, and it becomes `Copying` only when nothing
//! is outstanding.

use std::sync::Arc;
use std::time::Duration;

use common::assignment::{Grant, Phase, Progress};
use common::offsets::{NextOffset, Position};
use common::reason::{Reason, Side};
use common::trail::Trail;
use kafka::client::batches::only_empty_answers;
use kafka::form::Item;
use tokio::time::Instant;

use crate::lane::hold::Hold;
use crate::lane::in_flight::InFlight;
use crate::lane::tally::Tally;
use crate::offsets::ends::End;
use crate::offsets::limits::Limits;

#[derive(Debug)]
pub(super) enum Stage {
    /// The committer looks for the start offset. The reason explains a delay.
    Claiming(Option<Reason>),
    /// Records are read and produced.
    Copying,
    /// The partition is read again from its floor when nothing is outstanding.
    Rewinding {
        /// What must be checked first.
        doubt: Option<Doubt>,
    },
    Held(Hold),
    /// This lane can neither write the partition nor store its offset.
    Released {
        /// Whether the target has acknowledged all sent records, and the last floor is stored.
        clean: bool,
    },
}

/// Why a partition must be checked before it is read from its floor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Doubt {
    /// The source reports that the offset does not exist.
    OutOfRange,
    /// The source reports that the log before the offset has changed.
    Truncated,
    /// The lane was suspended, and another owner may have taken over.
    Suspended,
    /// The next record fits into the target only if it is compressed. It is unknown whether the source stored it
    /// compressed.
    Packing,
}

/// A partition of a lane.
#[derive(Debug)]
pub(super) struct LanePartition {
    pub grant: Arc<Grant>,
    pub stage: Stage,
    pub flight: InFlight,
    pub stored: Option<NextOffset>,
    /// The trail that was found with the claim, until the sink follows it.
    pub claimed_trail: Option<Trail>,
    pub limits: Limits,
    /// The end offsets of the source partition at the last check.
    pub end: Option<End>,
    /// Whether its slot is open in the sink.
    pub open: bool,
    /// Whether the target has acknowledged a record through this sink. Until then, records are sent one by one. A
    /// broker accepts any sequence number from a producer without state (`ProducerAppendInfo.checkSequence`), so it
    /// would write the records after a refused first one.
    pub proven: bool,
    /// Since when checks have had no result, and why.
    pub unanswered: Option<(Instant, Reason)>,
    /// Set while the partition is being released. At this time, outstanding records are discarded.
    pub stop_by: Option<Instant>,
    /// Whether the partition is kept back: the source is paused, because the target acknowledges none of its records.
    pub kept_back: bool,
    /// When the target last acknowledged a record, or when the first outstanding record was produced.
    pub last_arrival: Instant,
    /// How often the partition was held since the last acknowledgement.
    pub attempts: u32,
    /// The last reason to hold the partition since the last acknowledgement.
    pub last_reason: Option<Reason>,
    /// Why the target acknowledges nothing, if the committer found a cause.
    pub target_trouble: Option<String>,
    /// Since when the target has accepted nothing, and why, if the sink knows it.
    pub target_silence: Option<(std::time::Instant, String)>,
    /// Since when the source has returned nothing although it may have more records, and why.
    pub source_silence: Option<(std::time::Instant, String)>,
    /// How often reading was restarted since the last acknowledgement, because the source delivered nothing.
    pub nudges: u32,
    pub records: u64,
    pub bytes: u64,
    /// When and why records were last copied again.
    pub copied_again: Option<(Instant, String)>,
    pub tally: Tally,
    /// Whether it was last reported as held, although nothing was refused.
    was_stalled: bool,
    last_timestamp_ms: Option<i64>,
}

/// The memory of an in-flight record in addition to its content: librdkafka's message (about 200 bytes in 2.12), the
/// allocator's overhead, and our entry.
pub(super) const RECORD_OVERHEAD_BYTES: usize = 256;

/// How long it is reported that records were copied again. The next leader may not know it yet.
const REPORTED_FOR: Duration = Duration::from_secs(600);
/// After this time without progress, a partition is reported as held.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// If the target acknowledges nothing for this long, the committer looks for the cause.
const STALLED_AFTER: Duration = Duration::from_secs(5);
/// If the source delivers nothing for this long although it has more records, reading is restarted. The time doubles
/// with each restart. A client can lose track of a partition (`docs/design/librdkafka.md`), but a throttled one must
/// not be disturbed.
const DEAF_MIN: Duration = Duration::from_secs(10);
/// The maximum of this time.
const DEAF_MAX: Duration = Duration::from_secs(600);
/// If the sink breaks more often without an acknowledgement, its partitions are reported as held.
const SINK_FAILURES_MAX: u32 = 5;

impl LanePartition {
    pub(super) fn new(grant: Arc<Grant>, now: Instant) -> Self {
        Self {
            grant,
            stage: Stage::Claiming(None),
            flight: InFlight::new(Position::at(NextOffset::ZERO)),
            stored: None,
            claimed_trail: None,
            limits: Limits::NONE,
            end: None,
            open: false,
            proven: false,
            unanswered: None,
            stop_by: None,
            kept_back: false,
            last_arrival: now,
            attempts: 0,
            last_reason: None,
            target_trouble: None,
            target_silence: None,
            source_silence: None,
            nudges: 0,
            records: 0,
            bytes: 0,
            copied_again: None,
            tally: Tally::new(now),
            was_stalled: false,
            last_timestamp_ms: None,
        }
    }

    /// Called when the claim has succeeded at `position`.
    pub(super) fn claimed(&mut self, position: Position, limits: Limits) {
        self.flight = InFlight::new(position);
        self.stored = Some(position.next_offset);
        self.limits = limits;
        self.stage = Stage::Rewinding { doubt: None };
    }

    /// Called when a record, or a batch of records, was produced.
    pub(super) fn produced(&mut self, item: &impl Item, now: Instant) {
        if self.flight.outstanding() == 0 {
            self.last_arrival = now;
        }
        let weight = item.payload_bytes() + RECORD_OVERHEAD_BYTES;
        let weight = u32::try_from(weight).expect("a record is smaller than 4 GiB");
        self.flight.begin_all(item.last_offset(), item.count(), item.leader_epoch(), weight);
        self.last_timestamp_ms = item.timestamp_ms().or(self.last_timestamp_ms);
    }

    /// Called when the target has acknowledged a record.
    pub(super) fn arrived(&mut self, offset: i64, now: Instant) {
        let before = self.flight.bytes();
        self.records += u64::from(self.flight.ack(offset));
        self.bytes += (before - self.flight.bytes() - RECORD_OVERHEAD_BYTES) as u64;
        self.last_arrival = now;
        self.attempts = 0;
        self.last_reason = None;
        self.target_trouble = None;
        self.nudges = 0;
        self.proven = true;
    }

    pub(super) fn hold(&mut self, hold: Hold) {
        self.last_reason = Some(hold.reason.clone());
        self.attempts += 1;
        self.stage = Stage::Held(hold);
    }

    /// Releases the partition. `storing` shows whether the committer may still store its offset.
    pub(super) fn release(&mut self, storing: bool) {
        let is_stored = self.is_stored() && self.flight.is_settled();
        self.stage = Stage::Released { clean: if self.is_claimed() { is_stored } else { !storing } };
    }

    /// Whether the partition is assigned at the source.
    pub(super) fn is_read(&self) -> bool {
        matches!(self.stage, Stage::Copying) && self.stop_by.is_none()
    }

    /// Whether the floor is stored, as far as known.
    pub(super) fn is_stored(&self) -> bool {
        let was_stored = matches!(&self.stage, Stage::Held(hold) if hold.awaits_an_offset());
        was_stored || self.stored == Some(self.flight.floor().next_offset)
    }

    /// Whether everything that was read is acknowledged and stored.
    pub(super) fn is_idle(&self) -> bool {
        self.flight.outstanding() == 0 && self.is_stored() && self.unanswered.is_none()
    }

    /// Records in a hold that the floor is stored.
    pub(super) fn note_stored(&mut self) {
        let is_stored = self.is_stored();
        if let Stage::Held(hold) = &mut self.stage {
            hold.is_stored |= is_stored;
        }
    }

    /// Whether the claim has succeeded. Without a claim there is no floor.
    pub(super) fn is_claimed(&self) -> bool {
        self.stored.is_some()
    }

    /// Whether another record may be sent now.
    pub(super) fn may_send(&self) -> bool {
        self.proven || self.flight.outstanding() == 0
    }

    /// Whether the source client seems to have lost track of the partition: the source has more records, all records
    /// read so far are acknowledged, and no record has arrived for a long time.
    pub(super) fn is_deaf(&self, now: Instant) -> bool {
        let patience = DEAF_MIN.saturating_mul(2u32.saturating_pow(self.nudges.min(16))).min(DEAF_MAX);
        self.awaits_the_source() && now.saturating_duration_since(self.last_arrival) >= patience
    }

    /// What to report if a restart of reading has not helped.
    pub(super) fn deafness(&self) -> Option<String> {
        let is_lasting = self.nudges > 1 && self.awaits_the_source() && self.end.is_some_and(|end| !end.silent);
        is_lasting.then(|| only_empty_answers(&self.grant.partition.source(), self.flight.floor().next_offset.0))
    }

    fn awaits_the_source(&self) -> bool {
        !self.kept_back
            && self.flight.outstanding() == 0
            && self.end.is_some_and(|end| self.flight.floor().next_offset < end.last_stable)
    }

    /// Whether the target acknowledges nothing, for an unknown reason.
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        self.target_trouble.is_none()
            && self.flight.outstanding() > 0
            && now.saturating_duration_since(self.last_arrival) >= STALLED_AFTER
    }

    /// Whether only the last floor must be stored to complete the release.
    pub(super) fn is_drained(&self) -> bool {
        self.stop_by.is_some() && self.is_claimed() && self.flight.outstanding() == 0
    }

    /// The phase for the inventory. `sink_failures` counts the broken sinks since the last acknowledgement, and
    /// `sink_trouble` is their error.
    pub(super) fn phase(&self, now: Instant, sink_failures: u32, sink_trouble: Option<&str>) -> Phase {
        match (&self.stage, self.stop_by) {
            (Stage::Held(hold), None) => Phase::held(hold.reason.clone()),
            (Stage::Claiming(Some(reason)), None) => Phase::held(reason.clone()),
            (Stage::Claiming(None), None) => Phase::Claiming,
            (Stage::Copying | Stage::Rewinding { .. }, None) => match self.silent(now, sink_failures, sink_trouble) {
                Some(reason) => Phase::held(reason),
                None => Phase::Copying,
            },
            (_, Some(_)) | (Stage::Released { .. }, None) => Phase::Draining,
        }
    }

    /// The reason in the phase, if the partition has just begun to count as held, although nothing was refused.
    pub(super) fn newly_stalled<'a>(&mut self, phase: &'a Phase) -> Option<&'a Reason> {
        let reason = match (phase, &self.stage) {
            (Phase::Held(reason), Stage::Copying | Stage::Rewinding { .. }) => Some(&**reason),
            _ => None,
        };
        let was_stalled = std::mem::replace(&mut self.was_stalled, reason.is_some());
        reason.filter(|_| !was_stalled)
    }

    /// Why there has been no progress for a while, although nothing was refused.
    fn silent(&self, now: Instant, sink_failures: u32, sink_trouble: Option<&str>) -> Option<Reason> {
        let lasted = |since: Instant| now.saturating_duration_since(since) >= SILENCE_MAX;
        if self.flight.outstanding() > 0 && lasted(self.last_arrival) {
            let silence = format!("no record was acknowledged for more than {} s", SILENCE_MAX.as_secs());
            let trouble = self.target_trouble.as_deref().or(sink_trouble);
            let error = trouble.map_or(silence.clone(), |trouble| format!("{silence}: {trouble}"));
            return Some(Reason::Unreachable { side: Side::Target, error });
        }
        if let Some((since, why)) = &self.target_silence
            && lasted(Instant::from_std(*since))
        {
            return Some(Reason::Unreachable { side: Side::Target, error: why.clone() });
        }
        if sink_failures > SINK_FAILURES_MAX {
            let error = sink_trouble.unwrap_or("the producer fails repeatedly without an error message").to_owned();
            return Some(Reason::Unreachable { side: Side::Target, error });
        }
        if let Some((since, reason)) = &self.unanswered {
            return lasted(*since).then(|| reason.clone());
        }
        let (_, why) = self.source_silence.as_ref().filter(|(since, _)| lasted(Instant::from_std(*since)))?;
        Some(Reason::Unreachable { side: Side::Source, error: why.clone() })
    }

    pub(super) fn progress(&self, now: Instant, now_ms: i64) -> Progress {
        let is_recent = |(at, _): &&(Instant, String)| now.saturating_duration_since(*at) < REPORTED_FOR;
        let copied_again = self.copied_again.as_ref().filter(is_recent);
        // What was read is at the source, also where that was asked before and died since.
        let read = self.flight.head();
        let mut progress = Progress {
            next_offset: self.is_claimed().then_some(self.flight.floor().next_offset),
            stored_offset: self.stored,
            source_end: self.end.map(|end| end.last_stable.max(read)),
            source_high_watermark: self.end.map(|end| end.high_watermark.max(read)),
            source_silent: self.end.is_some_and(|end| end.silent),
            transaction_since_ms: self.end.and_then(|end| end.transaction_since_ms),
            records: self.records,
            bytes: self.bytes,
            copied_again: copied_again.map(|(_, why)| why.clone()),
            repeated: self.tally.repeated,
            foreign: self.tally.foreign,
            lost: self.tally.lost,
            ..Progress::unknown(self.grant.partition.clone(), self.grant.epoch)
        };
        if progress.lag().records() > 0 {
            let age_ms = self.last_timestamp_ms.map_or(0, |last| now_ms.saturating_sub(last).max(0));
            progress.lag_time = Duration::from_millis(age_ms.unsigned_abs());
        }
        progress
    }
}
