//! The offsets of a partition in which a tombstone may have been missed. Pure.
//!
//! ```text
//!   source   ─── checked ─── from ═══ window ═══ goal ─────── end
//!                                                 └ the end at an earlier time
//! ```
//!
//! The window moves on when the copy has reached the goal, and a loss is ruled out or counted. A cleaner keeps a
//! tombstone for at least `delete.retention.ms` after it was written, and after it has removed the values before it.

use std::time::Duration;

use common::offset_syncs::OffsetSyncs;
use tokio::time::Instant;

/// How old an end offset can be that counts as current: a worker notices a silent source only after a timeout.
const END_AGE_MAX: Duration = Duration::from_secs(30);
/// The longest time between reads of a partition that stays behind.
const BEHIND_INTERVAL_MAX: Duration = Duration::from_secs(3_600);
/// How often stale keys are counted without new records. An operator may have deleted them at the target.
const STALE_INTERVAL: Duration = Duration::from_secs(60);
/// The same for a large partition, even with new records. On request, `STALE_INTERVAL` applies.
const LARGE_STALE_INTERVAL: Duration = Duration::from_secs(600);
/// How many partitions share a step of `Stage::CompareFew`.
pub(super) const FEW_PARTITIONS: usize = 16;

/// How far a partition is copied.
#[derive(Clone, Copy, Debug)]
pub(super) struct WindowPosition {
    pub next: i64,
    /// The end offset. `None` unless the source has just returned it.
    pub end: Option<i64>,
    /// `None` with the engine `records`.
    pub gaps: Option<Gaps>,
}

/// How many source offsets since `first` had no record to copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Gaps {
    first: i64,
    offsets: i64,
}

impl Gaps {
    pub fn of(offset_syncs: OffsetSyncs, next: i64) -> Self {
        let first = offset_syncs.first();
        let records = offset_syncs.newest().sequence.saturating_sub(first.sequence);
        Self { first: first.source, offsets: (next - first.source).saturating_sub_unsigned(records) }
    }
}

/// What to read of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Request {
    pub from: i64,
    pub next: i64,
    /// Whether the records from `next` on are read too.
    pub is_behind: bool,
    /// Whether a gap can be a removed tombstone.
    pub may_have_expired: bool,
    pub has_stale_keys: bool,
    /// Whether the target has recovered or dismissed records whose keys were not compared yet.
    pub has_settled_records: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Response {
    pub has_waiting_tombstones: bool,
    /// `None` if the partition is too large to compare.
    pub stale_keys: Option<u64>,
}

/// A request that is being served.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub request: Request,
    pub stage: Stage,
    pub scan: Scan,
    pub repairs: Option<Repairs>,
}

/// What a read has repaired. It then compares the keys again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Repairs {
    /// The number of all records that it has written.
    keys: u64,
    /// How many keys were stale before the last batch.
    stale_keys: u64,
    /// The next comparison waits until the copy is known to have reached this offset. Otherwise it would take a newer
    /// copy that a repair has replaced for one that is still to come.
    source_end: i64,
}

/// The next step of a read, in the order of priority. Offsets do not tell the size of a compacted partition, so it
/// gets a larger share of a budget each time it exceeds one. Each step costs many round trips, so the budget grows before
/// fewer partitions share it.
///
/// ```text
///   Scan ──> LongScan ──> CompareSmall ──> CompareMany ──> CompareFew ──> CompareAlone ──> too large
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Stage {
    Scan,
    CompareSmall,
    LongScan,
    CompareMany,
    CompareFew,
    CompareAlone,
}

/// What the offsets before `position` have shown.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Scan {
    pub position: i64,
    pub backlog_bytes: usize,
    pub has_gap: bool,
    pub has_waiting_tombstones: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Progress {
    Continue(Read),
    Done(Response),
}

impl Read {
    pub fn scanned(self) -> Progress {
        let Request { has_stale_keys, has_settled_records, may_have_expired, .. } = self.request;
        if has_stale_keys || has_settled_records || self.scan.has_gap && may_have_expired {
            Progress::Continue(Self { stage: Stage::CompareSmall, ..self })
        } else {
            self.done(Some(0))
        }
    }

    /// After a step in which so many partitions have shared the budget.
    pub fn over_budget(self, partitions: usize) -> Progress {
        let stage = match self.stage {
            Stage::Scan | Stage::LongScan => Stage::LongScan,
            Stage::CompareSmall => Stage::CompareMany,
            Stage::CompareMany if partitions > FEW_PARTITIONS => Stage::CompareFew,
            Stage::CompareMany | Stage::CompareFew if partitions > 1 => Stage::CompareAlone,
            Stage::CompareMany | Stage::CompareFew | Stage::CompareAlone => return self.done(None),
        };
        Progress::Continue(Self { stage, ..self })
    }

    /// Repairs go on for as long as they reduce the number of stale keys.
    pub fn may_repair(self, stale_keys: u64) -> bool {
        self.repairs.is_none_or(|last| stale_keys < last.stale_keys)
    }

    pub fn repaired(self, stale_keys: u64, keys: u64, source_end: i64) -> Progress {
        let keys = keys + self.repairs.map_or(0, |earlier| earlier.keys);
        Progress::Continue(Self { repairs: Some(Repairs { keys, stale_keys, source_end }), ..self })
    }

    pub fn done(self, stale_keys: Option<u64>) -> Progress {
        Progress::Done(Response { has_waiting_tombstones: self.scan.has_waiting_tombstones, stale_keys })
    }
}

impl Stage {
    pub fn is_large(self) -> bool {
        matches!(self, Self::CompareMany | Self::CompareFew | Self::CompareAlone)
    }
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    offset: i64,
}

#[derive(Debug)]
pub(super) struct Window {
    from: i64,
    /// As they were at `from`.
    gaps: Option<Gaps>,
    /// The earliest time at which a tombstone of the window can have begun to expire. `None` if that is unknown.
    opened: Option<Instant>,
    goal: Option<Sample>,
    position: WindowPosition,
    observed_at: Instant,
    /// Whether the copy has not reached the goal, or was not checked, within one round.
    was_delayed: bool,
    /// The shortest one while the window was open.
    retention: Option<Duration>,
    /// With the position at that time.
    last_read: Option<Sample>,
    has_waiting_tombstones: bool,
    /// The window stands still during a read, because the response is about the position of its request.
    pub read: Option<Read>,
    /// Whether the copy has moved meanwhile.
    is_outdated: bool,
    /// Whether the last read needed a large budget.
    is_large: bool,
    /// Where a loss could not be ruled out within the budget. Keys are then not compared again.
    pub too_large_from: Option<i64>,
    /// When the first copy began, until it has reached its goal.
    pub first_copy_ms: Option<i64>,
    /// Where the next leader must begin.
    pub unchecked_from: Option<i64>,
    pub stale_keys: u64,
    /// The target offsets at which the recovered or dismissed records end, and those of them that were compared.
    pub settled_until: i64,
    pub compared_until: i64,
    /// Whether the leader could write repairs.
    pub is_copying: bool,
    /// Whether further stranded records must be settled first. Until then, no key could be repaired.
    pub waits_for_recovery: bool,
    /// The newest position, also during a read.
    copied_until: i64,
    /// How many repairs were written that no event has announced.
    pub repaired_keys: u64,
}

impl Window {
    /// For a copy that continues at `from` after an unknown time. A first copy has nothing at the target that an
    /// earlier tombstone would have to delete.
    pub fn new(from: Option<i64>, now: Instant) -> Self {
        let next = from.unwrap_or(0);
        Self {
            from: next,
            gaps: None,
            opened: from.is_none().then_some(now),
            goal: None,
            position: WindowPosition { next, end: None, gaps: None },
            observed_at: now,
            was_delayed: from.is_some(),
            retention: None,
            last_read: None,
            has_waiting_tombstones: false,
            read: None,
            is_outdated: false,
            is_large: false,
            too_large_from: None,
            first_copy_ms: None,
            unchecked_from: None,
            stale_keys: 0,
            settled_until: 0,
            compared_until: 0,
            is_copying: false,
            waits_for_recovery: false,
            copied_until: next,
            repaired_keys: 0,
        }
    }

    /// For a first copy that began at this time, perhaps under another leader.
    pub fn set_first_copy(&mut self, began_ms: i64, now_ms: i64) {
        self.first_copy_ms = Some(began_ms);
        self.opened = self.observed_at.checked_sub(Duration::from_millis(now_ms.abs_diff(began_ms)));
    }

    pub fn observe(&mut self, position: WindowPosition, now: Instant) {
        // A read that the last round has put off must survive an election.
        self.was_delayed |= self.may_have_missed();
        self.copied_until = position.next;
        self.is_outdated = self.read.is_some() && position.next != self.position.next;
        if self.read.is_some() {
            return;
        }
        self.position = position;
        self.observed_at = now;
        if let Some(end) = position.end
            && self.goal.is_none_or(|goal| position.next >= end || goal.offset > end)
        {
            self.goal = Some(Sample { at: now, offset: end });
        }
        self.was_delayed |= self.behind_for().is_some();
        let is_gapless = |gaps: Gaps| self.gaps == Some(gaps) || gaps.offsets == 0 && gaps.first <= self.from;
        if position.next <= self.from || position.gaps.is_some_and(is_gapless) {
            self.advance();
        }
    }

    /// Whether the decision depends on the settings of the topic.
    pub fn is_open(&self) -> bool {
        self.position.next > self.from || self.behind_for().is_some() || self.stale_keys > 0
    }

    /// How old those may be. An operator may have lowered the retention during a pause.
    pub fn settings_age_max(&self) -> Duration {
        match (self.was_delayed, self.has_reached_goal()) {
            (true, true) => Duration::ZERO,
            (true, false) => Duration::from_secs(10),
            (false, _) => Duration::from_secs(60),
        }
    }

    /// Takes in `delete.retention.ms`; `None` if the topic is not compacted.
    pub fn on_settings(&mut self, retention: Option<Duration>) {
        self.retention = self.retention.into_iter().chain(retention).min();
        if !self.may_have_expired() {
            self.advance();
        } else if self.was_delayed {
            self.unchecked_from.get_or_insert(self.from);
        }
    }

    /// The read that is due. With `is_awaited`, somebody waits for a current result.
    pub fn request(&self, is_awaited: bool) -> Option<Request> {
        if self.waits_for_recovery {
            return None;
        }
        let is_older = |age: Duration| self.last_read.is_none_or(|read| self.observed_at - read.at >= age);
        let has_moved = self.last_read.is_none_or(|read| read.offset != self.position.next);
        let is_due = match self.behind_for() {
            Some(_) if self.too_large_from.is_some() && self.has_waiting_tombstones => false,
            Some(time) => (self.may_have_expired() || self.is_late()) && is_older(BEHIND_INTERVAL_MAX.min(time / 4)),
            None => self.may_have_missed(),
        };
        let has_stale_keys = self.stale_keys > 0;
        let may_recount = if self.is_large {
            is_older(if is_awaited { STALE_INTERVAL } else { LARGE_STALE_INTERVAL })
        } else {
            is_awaited || has_moved || is_older(STALE_INTERVAL)
        };
        // Each read of a partition with stale keys counts them.
        let is_wanted = if has_stale_keys { may_recount || is_due && !self.is_large } else { is_due };
        let has_settled_records = self.settled_until > self.compared_until;
        (is_wanted || has_settled_records && (self.is_copying || is_awaited)).then(|| Request {
            from: self.from,
            next: self.position.next,
            is_behind: self.behind_for().is_some(),
            may_have_expired: self.may_have_expired(),
            has_stale_keys,
            has_settled_records,
        })
    }

    pub fn start_due_read(&mut self, is_awaited: bool) {
        if !self.is_pending() {
            let read = |request| Read { request, stage: Stage::Scan, scan: Scan::default(), repairs: None };
            self.read = self.request(is_awaited).map(read);
        }
    }

    /// The read, if its next step can start.
    pub fn ready_read(&self) -> Option<Read> {
        self.read.filter(|read| read.repairs.is_none_or(|repairs| repairs.source_end <= self.copied_until))
    }

    /// Stale keys count again only if they remain after their repair.
    pub fn reported_stale_keys(&self) -> u64 {
        if self.is_repairing() { 0 } else { self.stale_keys }
    }

    pub fn is_repairing(&self) -> bool {
        self.read.is_some_and(|read| read.repairs.is_some())
    }

    /// Ignores the read of a window that this one has replaced.
    pub fn on_progress(&mut self, progress: Progress) {
        let Some(read) = self.read.take() else { return };
        match progress {
            Progress::Continue(next) => self.read = Some(next),
            Progress::Done(response) => {
                self.is_large = read.stage.is_large();
                self.repaired_keys += read.repairs.map_or(0, |repairs| repairs.keys);
                if read.request.has_settled_records {
                    self.compared_until = self.settled_until;
                }
                self.on_response(response);
            }
        }
    }

    pub fn is_pending(&self) -> bool {
        self.read.is_some() || self.is_outdated
    }

    fn on_response(&mut self, response: Response) {
        self.last_read = Some(Sample { at: self.observed_at, offset: self.position.next });
        self.has_waiting_tombstones = response.has_waiting_tombstones;
        if response.stale_keys.is_none() {
            // The gap that has caused known stale keys is before the window.
            self.too_large_from = Some(if self.stale_keys > 0 { 0 } else { self.from });
        }
        self.stale_keys = response.stale_keys.unwrap_or(0);
        self.advance();
    }

    /// Whether only a read can tell that there are no stale keys.
    pub fn is_unchecked(&self) -> bool {
        self.may_have_missed() || self.settled_until > self.compared_until
    }

    /// Whether the copy has passed offsets that can have had a tombstone.
    fn may_have_missed(&self) -> bool {
        self.position.next > self.from && self.may_have_expired()
    }

    /// The retention, if tombstones have waited for more than half of it.
    pub fn waiting(&self) -> Option<Duration> {
        if self.has_waiting_tombstones && self.is_late() { self.retention } else { None }
    }

    /// Call it when nothing before the position was missed, or all of that is counted.
    fn advance(&mut self) {
        self.from = self.position.next;
        self.gaps = self.position.gaps;
        if !self.has_reached_goal() {
            return;
        }
        self.opened = self.goal.map(|goal| goal.at);
        let end = self.position.end.filter(|end| *end > self.position.next);
        self.goal = end.map(|offset| Sample { at: self.observed_at, offset });
        self.was_delayed = false;
        self.retention = None;
        self.has_waiting_tombstones = false;
        self.unchecked_from = None;
        self.first_copy_ms = None;
    }

    fn has_reached_goal(&self) -> bool {
        self.goal.is_some_and(|goal| self.position.next >= goal.offset)
    }

    /// A target without any copy has no key that could become stale.
    fn behind_for(&self) -> Option<Duration> {
        let goal = self.goal.filter(|goal| (1..goal.offset).contains(&self.position.next))?;
        Some(self.observed_at - goal.at).filter(|time| !time.is_zero())
    }

    fn is_late(&self) -> bool {
        self.behind_for().zip(self.retention).is_some_and(|(time, retention)| time > retention / 2)
    }

    fn may_have_expired(&self) -> bool {
        let age = self.opened.map_or(Duration::MAX, |opened| self.observed_at - opened + END_AGE_MAX);
        self.too_large_from.is_none() && self.retention.is_some_and(|retention| age >= retention)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);
    const DAY: Option<Duration> = Some(Duration::from_secs(86_400));

    /// One round, so many hours after the last one.
    fn round(window: &mut Window, hours: u32, next: i64, end: i64, retention: Option<Duration>) -> Option<Request> {
        window.observe(WindowPosition { next, end: Some(end), gaps: None }, window.observed_at + HOUR * hours);
        if window.is_open() {
            window.on_settings(retention);
        }
        window.request(false)
    }

    /// Copied up to offset 100, and behind since an hour later.
    fn paused(retention: Option<Duration>) -> Window {
        let mut window = Window::new(None, Instant::now());
        assert_eq!(round(&mut window, 1, 100, 100, retention), None);
        assert_eq!(round(&mut window, 1, 100, 130, retention), None);
        window
    }

    #[test]
    fn nothing_is_read_after_a_short_pause_or_without_compaction() {
        assert_eq!(round(&mut paused(DAY), 22, 130, 130, DAY), None);
        assert_eq!(round(&mut paused(None), 99, 130, 130, None), None);
    }

    #[test]
    fn a_long_pause_is_a_warning_then_a_finding_until_the_repair() {
        let mut window = paused(DAY);
        assert_eq!(round(&mut window, 11, 100, 130, DAY), None);
        assert!(!round(&mut window, 2, 100, 130, DAY).unwrap().may_have_expired);
        window.on_response(Response { has_waiting_tombstones: true, stale_keys: Some(0) });
        assert_eq!(window.waiting(), DAY);
        let request = round(&mut window, 12, 130, 130, DAY).unwrap();
        assert_eq!((request.from, request.may_have_expired, window.unchecked_from), (100, true, Some(100)));
        window.on_response(Response { has_waiting_tombstones: false, stale_keys: Some(30) });
        assert_eq!((window.waiting(), window.unchecked_from, window.request(false)), (None, None, None));
        assert!(round(&mut window, 0, 160, 160, DAY).unwrap().has_stale_keys);
    }

    /// Has begun to compare keys after a long pause.
    fn comparing() -> Window {
        let mut window = paused(DAY);
        round(&mut window, 30, 130, 130, DAY);
        window.start_due_read(false);
        let mut read = window.read.unwrap();
        read.scan.has_gap = true;
        window.on_progress(read.scanned());
        window
    }

    #[test]
    fn a_partition_beyond_the_budget_stays_unknown_and_is_not_read_again() {
        let mut window = comparing();
        for partitions in [200, 200, 16, 1] {
            window.on_progress(window.read.unwrap().over_budget(partitions));
        }
        round(&mut window, 30, 160, 160, DAY);
        assert_eq!((window.too_large_from, window.request(true), window.is_pending()), (Some(100), None, false));
    }

    #[test]
    fn partitions_get_the_large_budget_together_before_they_are_divided() {
        use Stage::{CompareAlone, CompareFew, CompareMany};
        let stages = |groups: &[usize]| {
            let mut window = comparing();
            Vec::from_iter(groups.iter().map(|partitions| {
                window.on_progress(window.read.unwrap().over_budget(*partitions));
                window.read.map(|read| read.stage)
            }))
        };
        assert_eq!(stages(&[200, 200, 16]), [CompareMany, CompareFew, CompareAlone].map(Some));
        assert_eq!(stages(&[16, 16, 1]), [Some(CompareMany), Some(CompareAlone), None]);
        assert_eq!(stages(&[1, 1]), [Some(CompareMany), None]);
    }

    #[test]
    fn keys_stay_unchecked_until_the_recovery_is_complete() {
        let mut window = Window::new(None, Instant::now());
        (window.settled_until, window.waits_for_recovery) = (5, true);
        assert_eq!((window.request(true), window.is_unchecked()), (None, true));
        window.waits_for_recovery = false;
        assert!(window.request(true).unwrap().has_settled_records);
    }

    #[test]
    fn new_records_do_not_make_a_large_partition_due_again() {
        let mut window = comparing();
        window.on_progress(window.read.unwrap().over_budget(1));
        window.on_progress(window.read.unwrap().done(Some(1)));
        assert_eq!(round(&mut window, 0, 160, 160, DAY), None);
        assert!(round(&mut window, 1, 160, 160, DAY).is_some());
    }

    #[test]
    fn a_response_does_not_cover_what_was_copied_during_its_read() {
        let mut window = comparing();
        round(&mut window, 30, 160, 160, DAY);
        window.on_progress(window.read.unwrap().done(Some(0)));
        assert!(window.is_pending());
        assert_eq!(round(&mut window, 30, 160, 160, DAY).unwrap().from, 130);
    }

    #[test]
    fn after_an_election_only_a_first_copy_that_outlasts_the_retention_is_read() {
        for (hours, is_read) in [(1, false), (25, true)] {
            let mut window = Window::new(Some(100), Instant::now() + HOUR * 25);
            window.set_first_copy(0, hours * 3_600_000);
            assert_eq!(round(&mut window, 0, 130, 900, DAY).is_some(), is_read);
        }
    }

    #[test]
    fn a_retention_that_was_lowered_for_a_while_counts() {
        let mut window = paused(DAY);
        round(&mut window, 1, 100, 130, Some(HOUR));
        assert!(round(&mut window, 1, 130, 130, DAY).unwrap().may_have_expired);
    }

    #[test]
    fn after_an_unknown_time_only_offset_syncs_without_gaps_save_the_read() {
        let now = Instant::now();
        assert_eq!(round(&mut Window::new(Some(100), now), 0, 130, 130, DAY).unwrap().from, 100);
        let mut window = Window::new(Some(100), now);
        window.observe(WindowPosition { next: 130, end: Some(130), gaps: Some(Gaps { first: 0, offsets: 0 }) }, now);
        assert!(!window.is_open());
    }
}
