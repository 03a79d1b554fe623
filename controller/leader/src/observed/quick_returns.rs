//! Limits how often a restarted worker gets its own partitions back at once. Otherwise the partitions of a worker that
//! crashes repeatedly would not be copied.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use common::ids::{SessionId, WorkerId};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The period for the limit.
const WITHIN: Duration = Duration::from_secs(60);
/// The maximum number of quick returns in that period. After that, other workers get the partitions first.
pub(crate) const RETURNS_MAX: usize = 3;

/// Whether a restarted worker gets its own partitions back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Return {
    /// At once.
    Quick,
    /// Other workers get them first.
    TooMany {
        /// Whether this is the first refusal for this previous session.
        is_news: bool,
    },
}

/// The recent quick returns of each worker.
#[derive(Debug, Default)]
pub(crate) struct QuickReturns(Mutex<BTreeMap<WorkerId, Recent>>);

#[derive(Debug, Default)]
struct Recent {
    returns: VecDeque<Instant>,
    /// The previous session for which a return was last refused.
    refused: Option<SessionId>,
}

impl Recent {
    /// Removes expired returns. Returns whether any are left.
    fn prune(&mut self, now: Instant) -> bool {
        self.returns.retain(|at| now.saturating_duration_since(*at) < WITHIN);
        !self.returns.is_empty()
    }
}

impl QuickReturns {
    /// Decides whether a worker may replace its previous session now, and counts the return.
    pub fn judge(&self, worker: &WorkerId, before: SessionId, now: Instant) -> Return {
        let mut all = self.0.lock();
        all.retain(|_, recent| recent.prune(now));
        let recent = all.entry(worker.clone()).or_default();
        if recent.returns.len() >= RETURNS_MAX {
            return Return::TooMany { is_news: recent.refused.replace(before) != Some(before) };
        }
        recent.returns.push_back(now);
        Return::Quick
    }

    /// The workers that have used all their quick returns, because they restart repeatedly.
    pub fn flapping(&self, now: Instant) -> Vec<WorkerId> {
        let mut all = self.0.lock();
        all.retain(|_, recent| recent.prune(now));
        all.iter().filter(|(_, recent)| recent.returns.len() >= RETURNS_MAX).map(|(id, _)| id.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_may_return_three_times_a_minute() {
        let returns = QuickReturns::default();
        let start = Instant::now();
        let one = WorkerId::new("w1").expect("legal");
        let other = WorkerId::new("w2").expect("legal");
        let at = |second| start + Duration::from_secs(second);
        let judge = |worker, session, second| returns.judge(worker, SessionId::from_number(session), at(second));
        for second in 0..3 {
            assert_eq!(returns.flapping(at(second)), []);
            assert_eq!(judge(&one, u128::from(second), second), Return::Quick);
        }
        assert_eq!(returns.flapping(at(3)), std::slice::from_ref(&one));
        assert_eq!(judge(&one, 3, 3), Return::TooMany { is_news: true });
        assert_eq!(judge(&one, 3, 4), Return::TooMany { is_news: false }, "it tries on for a lease");
        assert_eq!(judge(&one, 4, 5), Return::TooMany { is_news: true });
        assert_eq!(judge(&other, 9, 5), Return::Quick);
        assert_eq!(judge(&one, 5, 60), Return::Quick);
        assert_eq!(judge(&one, 6, 60), Return::TooMany { is_news: true });
        assert_eq!(returns.flapping(at(200)), []);
    }
}
