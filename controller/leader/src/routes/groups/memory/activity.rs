//! Finds the consumers of one cluster that commit without being members, as after `assign()`. Pure.
//!
//! Kafka shows nothing of them but their commits. So they count as running until the next commit is overdue.
//! The commits of members are watched too, because a busy member looks like one that has stopped.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::routes::groups::status::Running;

/// How long a group must not commit before it counts as stopped: at least one sync, and at most a little more than the
/// default of `auto.commit.interval.ms`. Only commits at regular intervals make that longer.
pub(crate) const QUIET_MIN: Duration = Duration::from_secs(2);
pub(crate) const QUIET_MAX: Duration = Duration::from_millis(5_500);
/// Two commits that are further apart are no sign of a running consumer, unless that gap recurs.
const SINGLE_GAP_MAX: Duration = Duration::from_secs(10);
/// Longer intervals are those of scheduled jobs, and not of checkpoints.
const INTERVAL_MAX: Duration = Duration::from_secs(330);
/// A checkpoint without new records changes no offset, and so doubles one of the gaps.
const GAPS_MAX: usize = 3;
/// A commit is seen only by the next sync.
const GAP_JITTER: Duration = Duration::from_millis(2_500);
/// A removed member that still polls joins again within this time. Heartbeats are 3 or 5 s apart by default.
const REJOIN_TIME: Duration = Duration::from_secs(7);

#[derive(Debug)]
pub(crate) struct Activity {
    /// The sum of the offsets at the last sync. `None` if a change would not be the commit of such a consumer.
    last_sum: Option<i64>,
    committed_at: Option<Instant>,
    /// Between the last commits, the newest first.
    gaps: VecDeque<Duration>,
    quiet_at: Instant,
    removed_at: Option<Instant>,
    /// `None` while the group has no members.
    members: Option<MemberCommits>,
}

#[derive(Debug)]
struct MemberCommits {
    sum: i64,
    /// Or when the members were first seen.
    committed_at: Instant,
    gaps: VecDeque<Duration>,
}

impl MemberCommits {
    fn update(&mut self, sum: i64, now: Instant) {
        if sum != self.sum {
            self.gaps.push_front(now - self.committed_at);
            self.gaps.truncate(GAPS_MAX);
            self.sum = sum;
            self.committed_at = now;
        }
    }
}

impl Activity {
    pub fn quiet_at(quiet_at: Instant) -> Self {
        Self { last_sum: None, committed_at: None, gaps: VecDeque::new(), quiet_at, removed_at: None, members: None }
    }

    /// The members must have been listed before the offsets were read.
    pub fn update(&mut self, offsets: impl IntoIterator<Item = i64>, has_members: bool, now: Instant) {
        let sum = offsets.into_iter().fold(0, i64::wrapping_add);
        let members = self.members.take();
        if has_members {
            let mut members = members.unwrap_or(MemberCommits { sum, committed_at: now, gaps: VecDeque::new() });
            members.update(sum, now);
            *self = Self { removed_at: self.removed_at, members: Some(members), ..Self::quiet_at(now) };
            return;
        }
        if self.last_sum.is_some_and(|last| last != sum) {
            self.on_commit(now);
        }
        self.last_sum = Some(sum);
    }

    fn on_commit(&mut self, now: Instant) {
        let mut wait = QUIET_MIN;
        if let Some(gap) = self.committed_at.map(|at| now - at) {
            self.gaps.push_front(gap);
            self.gaps.truncate(GAPS_MAX);
            if gap <= SINGLE_GAP_MAX {
                wait = overdue_after(gap).clamp(QUIET_MIN, QUIET_MAX);
            }
        }
        self.committed_at = Some(now);
        self.quiet_at = self.quiet_at.max(now + wait);
    }

    /// The route itself has changed the offsets.
    pub fn on_sync(&mut self) {
        self.last_sum = None;
    }

    /// A classic consumer joins again only in its next `poll()`. Removed in the middle of its records, it would pass for
    /// stopped, and then read them again.
    pub fn may_have_busy_members(&self, now: Instant) -> bool {
        self.members.as_ref().is_some_and(|MemberCommits { committed_at, gaps, .. }| {
            gaps.iter().any(|gap| *gap <= INTERVAL_MAX && now - *committed_at < overdue_after(*gap))
        })
    }

    pub fn on_removal(&mut self, now: Instant) {
        self.removed_at = Some(now);
    }

    pub fn last_commit_age(&self, now: Instant) -> Option<Duration> {
        self.committed_at.map(|at| now - at)
    }

    /// Unless the group `is_simple`, rare commits are those of members that have come and gone between two syncs.
    pub fn running(&self, is_simple: bool, now: Instant) -> Option<Running> {
        if self.removed_at.is_some_and(|at| now < at + REJOIN_TIME) {
            return Some(Running::MayRejoin);
        }
        if is_simple
            && let Some(interval) = self.interval()
            && self.last_commit_age(now) < Some(overdue_after(interval))
        {
            return Some(Running::RegularCommits { interval, wait: overdue_after(interval) });
        }
        (now < self.quiet_at).then_some(Running::RecentCommit)
    }

    /// The longest gap that has occurred twice.
    fn interval(&self) -> Option<Duration> {
        let mut gaps = Vec::from_iter(self.gaps.iter().copied());
        gaps.sort_unstable();
        let similar = gaps.windows(2).rfind(|pair| pair[1] - pair[0] <= GAP_JITTER + pair[0] / 10)?;
        Some((similar[0] + similar[1]) / 2).filter(|interval| (QUIET_MAX..=INTERVAL_MAX).contains(interval))
    }
}

fn overdue_after(interval: Duration) -> Duration {
    interval * 3 / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first sync after the last of these commits at which a new leader takes the group for stopped. All in seconds.
    fn stopped_at(commits: &[u64], is_simple: bool) -> u64 {
        let start = Instant::now();
        let mut activity = Activity::quiet_at(start + QUIET_MAX);
        for second in (0..1_000).step_by(2) {
            let now = start + Duration::from_secs(second);
            let done = commits.iter().filter(|commit| **commit <= second).count();
            activity.update([done as i64], false, now);
            if done == commits.len() && activity.running(is_simple, now).is_none() {
                return second;
            }
        }
        panic!("it never stops");
    }

    #[test]
    fn a_consumer_without_membership_runs_until_a_commit_is_overdue() {
        assert_eq!(stopped_at(&[], true), 6);
        assert_eq!(stopped_at(&[2, 6, 12], true), 18);
        assert_eq!(stopped_at(&[15, 30, 45], true), 70);
        assert_eq!(stopped_at(&[15, 30, 45, 75], true), 100, "one checkpoint had no new records");
        assert_eq!(stopped_at(&[60, 120, 180], true), 270);
    }

    #[test]
    fn single_runs_of_a_job_delay_a_move_only_by_one_sync() {
        assert_eq!(stopped_at(&[20, 50, 150], true), 152);
        assert_eq!(stopped_at(&[60, 120, 180], false), 182);
    }

    #[test]
    fn neither_the_last_commit_of_a_member_nor_one_of_the_route_delays_anything() {
        let now = Instant::now();
        let mut activity = Activity::quiet_at(now + QUIET_MAX);
        activity.update([1], true, now);
        activity.update([2], false, now);
        activity.on_sync();
        activity.update([3], false, now);
        assert_eq!(activity.running(false, now), None);
    }

    #[test]
    fn members_may_be_busy_until_their_next_commit_is_overdue() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut activity = Activity::quiet_at(start);
        activity.update([0], true, at(0));
        assert!(!activity.may_have_busy_members(at(1)));
        activity.update([500], true, at(20));
        activity.update([500], true, at(40));
        assert_eq!([49, 50].map(|second| activity.may_have_busy_members(at(second))), [true, false]);
    }

    #[test]
    fn a_removed_member_gets_the_time_to_join_again() {
        let now = Instant::now();
        let mut activity = Activity::quiet_at(now);
        activity.on_removal(now);
        activity.update([1], true, now);
        assert_eq!(activity.running(false, now + QUIET_MAX), Some(Running::MayRejoin));
        assert_eq!(activity.running(false, now + REJOIN_TIME), None);
    }
}
