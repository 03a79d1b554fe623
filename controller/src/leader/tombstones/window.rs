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

/// How far a partition is copied.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub next: i64,
    /// `None` unless the source has just told it.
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
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Response {
    pub has_waiting_tombstones: bool,
    pub stale_keys: u64,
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
    /// The retention of no tombstone in the window began before this time. `None` if that is unknown.
    opened: Option<Instant>,
    goal: Option<Sample>,
    position: Position,
    observed_at: Instant,
    /// Whether the copy has not reached the goal, or was not checked, within one round.
    was_delayed: bool,
    /// The shortest one while the window was open.
    retention: Option<Duration>,
    /// With the position at that time.
    last_read: Option<Sample>,
    has_waiting_tombstones: bool,
    /// Where the next leader must begin.
    pub unchecked_from: Option<i64>,
    pub stale_keys: u64,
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
            position: Position { next, end: None, gaps: None },
            observed_at: now,
            was_delayed: from.is_some(),
            retention: None,
            last_read: None,
            has_waiting_tombstones: false,
            unchecked_from: None,
            stale_keys: 0,
        }
    }

    pub fn observe(&mut self, position: Position, now: Instant) {
        // A read that the last round has put off must survive an election.
        self.was_delayed |= self.is_unchecked();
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
        let is_older = |age: Duration| self.last_read.is_none_or(|read| self.observed_at - read.at >= age);
        let has_moved = self.last_read.is_none_or(|read| read.offset != self.position.next);
        let is_due = match self.behind_for() {
            Some(time) => (self.may_have_expired() || self.is_late()) && is_older(BEHIND_INTERVAL_MAX.min(time / 4)),
            None => self.is_unchecked(),
        };
        let has_stale_keys = self.stale_keys > 0;
        let may_be_repaired = has_stale_keys && (is_awaited || has_moved || is_older(STALE_INTERVAL));
        (is_due || may_be_repaired).then(|| Request {
            from: self.from,
            next: self.position.next,
            is_behind: self.behind_for().is_some(),
            may_have_expired: self.may_have_expired(),
            has_stale_keys,
        })
    }

    pub fn on_response(&mut self, response: Response) {
        self.last_read = Some(Sample { at: self.observed_at, offset: self.position.next });
        self.has_waiting_tombstones = response.has_waiting_tombstones;
        self.stale_keys = response.stale_keys;
        self.advance();
    }

    /// Whether the copy has passed offsets that only a read can tell about.
    pub fn is_unchecked(&self) -> bool {
        self.position.next > self.from && self.may_have_expired()
    }

    /// The retention, if tombstones have waited for more than half of it.
    pub fn waiting(&self) -> Option<Duration> {
        self.retention.filter(|_| self.has_waiting_tombstones && self.is_late())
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
        self.retention.is_some_and(|retention| age >= retention)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);
    const DAY: Option<Duration> = Some(Duration::from_secs(86_400));

    /// One round, so many hours after the last one.
    fn round(window: &mut Window, hours: u32, next: i64, end: i64, retention: Option<Duration>) -> Option<Request> {
        window.observe(Position { next, end: Some(end), gaps: None }, window.observed_at + HOUR * hours);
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
        window.on_response(Response { has_waiting_tombstones: true, stale_keys: 0 });
        assert_eq!(window.waiting(), DAY);
        let request = round(&mut window, 12, 130, 130, DAY).unwrap();
        assert_eq!((request.from, request.may_have_expired, window.unchecked_from), (100, true, Some(100)));
        window.on_response(Response { has_waiting_tombstones: false, stale_keys: 30 });
        assert_eq!((window.waiting(), window.unchecked_from, window.request(false)), (None, None, None));
        assert!(round(&mut window, 0, 160, 160, DAY).unwrap().has_stale_keys);
    }

    #[test]
    fn a_retention_that_was_lowered_for_a_while_counts() {
        let mut window = paused(DAY);
        round(&mut window, 1, 100, 130, Some(HOUR));
        assert!(round(&mut window, 1, 130, 130, DAY).unwrap().may_have_expired);
    }

    #[test]
    fn after_an_unknown_time_only_a_trail_without_gaps_saves_the_read() {
        let now = Instant::now();
        assert_eq!(round(&mut Window::new(Some(100), now), 0, 130, 130, DAY).unwrap().from, 100);
        let mut window = Window::new(Some(100), now);
        window.observe(Position { next: 130, end: Some(130), gaps: Some(Gaps { first: 0, offsets: 0 }) }, now);
        assert!(!window.is_open());
    }
}
