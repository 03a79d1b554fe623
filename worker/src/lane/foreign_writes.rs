//! Compares the offsets of a target partition with the number of records that were copied to it. Pure.
//!
//! ```text
//!   target   [ours][ours][other][other][ours] end        end - written = 2 offsets of others
//! ```
//!
//! If that difference grows, somebody else writes. If an acknowledged offset goes back, the target has lost records.
//!
//! Three writers are not foreign:
//!
//! - The next owner. So a difference counts only after the committer has found that the partition is still ours.
//! - An owner that uses our producer id. Its records are in the trail's count when we have passed them at the source.
//! - *Strays*: copies that we do not count, because their delivery has failed, or because an earlier owner wrote them under
//!   another producer id. Their number has a limit, and only what exceeds it is foreign.
//!
//! Transaction markers take offsets too. So before the first report, the engine `batches` reads them.

use std::ops::Range;
use std::time::Duration;

use common::assignment::Incident;
use common::offset_syncs::OffsetSyncs;
use common::offsets::NextOffset;
use tokio::time::Instant;

use crate::clock::Now;
use crate::offsets::ends::EndOffsets;

/// An earlier owner reads for at most this long after our claim: it checks the stored offset once a second.
const PREVIOUS_OWNER_READS_FOR: Duration = Duration::from_secs(5);
/// How long strays are expected. A suspended process sends its queued records when it continues.
const DUPLICATES_EXPECTED_FOR: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub struct ForeignWrites {
    /// Of the trail, if whole batches are copied.
    producer: Option<i64>,
    /// How many records were acknowledged, or are in the trail's count. With identical offsets, gaps count too.
    own_count: i64,
    keeps_offsets: bool,
    /// Where the last of them ends at the target, and how many offsets before it are not theirs.
    last_ack: Option<(i64, i64)>,
    /// The end of the target partition, if it was requested after `valid_since`.
    target_end: Option<i64>,
    valid_since: Instant,
    /// How many offsets of others are explained or reported.
    accounted_surplus: Option<i64>,
    /// The target offset up to which that is so.
    accounted_until: i64,
    unexplained: Option<UnexplainedRange>,
    sample: Option<Sample>,
    /// When the last check began that found the partition still ours.
    ownership_confirmed_at: Option<Instant>,
    /// How many strays can still arrive, and when that last grew.
    duplicates: (i64, Instant),
    /// The source offset up to which the reads of an earlier owner are in `duplicates`, and when it stops reading.
    previous_owner: Option<(i64, Instant)>,
    /// The strays that have arrived, and the records that were copied again.
    pub repeated: u64,
    pub foreign: Option<Incident>,
    pub lost: Option<Incident>,
}

/// Offsets of the target, of which others have taken `count`.
#[derive(Clone, Debug)]
pub struct UnexplainedRange {
    pub offsets: Range<i64>,
    pub count: u64,
}

/// What was known of the target at one time.
#[derive(Debug)]
struct Sample {
    taken_at: Instant,
    surplus: Option<i64>,
    acked_end: i64,
    target_end: Option<i64>,
}

impl ForeignWrites {
    pub fn new(now: Instant) -> Self {
        Self {
            producer: None,
            own_count: 0,
            keeps_offsets: false,
            last_ack: None,
            target_end: None,
            valid_since: now,
            accounted_surplus: None,
            accounted_until: 0,
            unexplained: None,
            sample: None,
            ownership_confirmed_at: None,
            duplicates: (0, now),
            previous_owner: None,
            repeated: 0,
            foreign: None,
            lost: None,
        }
    }

    /// An earlier owner may still copy the records from this source offset on.
    pub fn expect_previous_owner(&mut self, from: i64, now: Instant) {
        self.previous_owner =
            Some((self.previous_owner.map_or(from, |(known, _)| known.min(from)), now + PREVIOUS_OWNER_READS_FOR));
    }

    /// So many more records can be at the target without an acknowledgement.
    pub fn expect_duplicates(&mut self, records: i64, now: Instant) {
        if records > 0 {
            self.duplicates = (self.duplicates.0 + records, now);
        }
    }

    /// Counts a single record. Returns the target offsets of earlier records that are lost, if it has one of them.
    pub fn acknowledge(&mut self, target_offset: Option<i64>, now: Now) -> Option<Range<i64>> {
        self.own_count += 1;
        let offset = target_offset?;
        let surplus = offset + 1 - self.own_count;
        let previous = self.last_ack.replace((offset + 1, surplus));
        self.accounted_surplus.get_or_insert(surplus);
        let lost = previous.map(|(end, _)| offset..end).filter(|lost| !lost.is_empty())?;
        (self.accounted_surplus, self.sample, self.target_end, self.valid_since) =
            (Some(surplus), None, None, now.instant);
        self.count_lost((lost.end - lost.start).unsigned_abs(), now);
        Some(lost)
    }

    /// Counts acknowledged records that the target has lost and does not get again.
    pub fn count_lost(&mut self, records: u64, now: Now) {
        if records > 0 {
            self.lost = Some(Incident::after(self.lost, records, now.wall_ms));
        }
    }

    /// Takes the count from a trail.
    pub fn update_from_offset_syncs(&mut self, offset_syncs: &OffsetSyncs, now: Instant) {
        let newest = offset_syncs.newest();
        self.keeps_offsets = offset_syncs.diverged.is_some();
        self.own_count =
            if self.keeps_offsets { newest.source.min(newest.target) } else { newest.sequence.cast_signed() };
        self.last_ack = Some((newest.target, newest.target - self.own_count));
        let previous = self.producer.replace(offset_syncs.producer);
        if previous != self.producer {
            (self.accounted_surplus, self.sample) = (Some(newest.target - self.own_count), None);
            self.accounted_until = newest.target;
            if let Some(first) = offset_syncs.entries().last().filter(|_| previous.is_some()) {
                self.expect_previous_owner(first.source, now);
            }
        }
    }

    pub fn update_target_end(&mut self, end: &EndOffsets) {
        if end.requested_at >= self.valid_since {
            self.target_end = Some(end.high_watermark.0);
        }
    }

    /// A check that began at this time has found the partition still ours.
    pub fn confirm_ownership(&mut self, requested_at: Instant) {
        self.ownership_confirmed_at = Some(requested_at);
    }

    /// Counts the foreign records that the last sample has shown, if that is certain by now, and takes the next sample. All records
    /// below `acked_offset` must be counted.
    pub fn review(&mut self, acked_offset: NextOffset, source: Option<EndOffsets>, now: Now) {
        let Some(source) = source else { return };
        if let Some((from, until)) = self.previous_owner {
            self.expect_duplicates(source.high_watermark.0 - from, now.instant);
            self.previous_owner = (source.requested_at < until).then_some((from.max(source.high_watermark.0), until));
        }
        if now.instant.saturating_duration_since(self.duplicates.1) > DUPLICATES_EXPECTED_FOR {
            self.duplicates.0 = 0;
        }
        if self.unexplained.is_some() {
            return;
        }
        if let Some(sample) = self.sample.take_if(|sample| {
            Some(sample.taken_at) <= self.ownership_confirmed_at && sample.taken_at <= source.requested_at
        }) {
            // If the source had nothing more even later, each copy that the target had then is counted.
            let is_counted =
                acked_offset >= source.last_stable && (self.accounted_surplus.is_some() || self.own_count == 0);
            let own_count = if self.keeps_offsets { acked_offset.0 } else { self.own_count };
            let counted_end = sample.target_end.filter(|_| is_counted);
            let surplus_at_end = counted_end.map(|end| end - own_count);
            if let Some(surplus) = sample.surplus.max(surplus_at_end) {
                self.account_for(surplus, sample.acked_end.max(counted_end.unwrap_or(0)), now.wall_ms);
            }
        }
        let surplus = self.last_ack.map(|(_, surplus)| surplus);
        let acked_end = self.last_ack.map_or(0, |(end, _)| end);
        self.sample.get_or_insert(Sample { taken_at: now.instant, surplus, acked_end, target_end: self.target_end });
    }

    /// Whether further checks and reviews may find records of others.
    pub fn awaits_review(&self, acked_offset: NextOffset) -> bool {
        let own_count = if self.keeps_offsets { acked_offset.0 } else { self.own_count };
        let surplus_at_end = self.target_end.map(|end| end - own_count);
        self.previous_owner.is_some()
            || self.last_ack.map(|(_, surplus)| surplus).max(surplus_at_end) > self.accounted_surplus
    }

    /// The offsets that the engine must read before they are reported.
    pub fn unexplained(&self) -> Option<UnexplainedRange> {
        self.unexplained.clone()
    }

    /// So many of them are transaction markers.
    pub fn resolve_unexplained(&mut self, markers: u64, now: Now) {
        if let Some(UnexplainedRange { count, .. }) = self.unexplained.take()
            && count > markers
        {
            self.foreign = Some(Incident::after(self.foreign, count - markers, now.wall_ms));
        }
    }

    fn account_for(&mut self, surplus: i64, until: i64, wall_ms: i64) {
        let accounted_surplus = self.accounted_surplus.get_or_insert(surplus);
        let new = (surplus - *accounted_surplus).max(0);
        let duplicates = new.min(self.duplicates.0);
        *accounted_surplus += new;
        self.duplicates.0 -= duplicates;
        self.repeated += duplicates.unsigned_abs();
        let offsets = self.accounted_until..until;
        self.accounted_until = self.accounted_until.max(until);
        let count = (new - duplicates).unsigned_abs();
        if count > 0 && self.producer.is_some() && self.foreign.is_none() {
            self.unexplained = Some(UnexplainedRange { offsets, count });
        } else if count > 0 {
            self.foreign = Some(Incident::after(self.foreign, count, wall_ms));
        }
    }
}
