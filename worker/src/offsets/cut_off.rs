//! Keeps a worker from writing at once when it returns from a cut-off site. Pure.
//!
//! A worker that has lost both the controllers and the target may have missed a switch. Nothing has fenced it,
//! because claims go through the source. So it gives the controllers some time to stop it. The time is bounded,
//! because copying must not depend on them.
//!
//! ```text
//!        detached, and the              a check
//!        target is unreachable          succeeds
//!   No ───────────────────────> Yes ──────────────> Returned
//!    ^                           │                     │
//!    └──────── attached ─────────┴─────────────────────┘ or after CONTROLLERS_TIMEOUT
//! ```

use std::time::Duration;

use common::reason::{Reason, Side};
use tokio::time::Instant;

use crate::offsets::request::Outcome;

/// Enough for several attempts to connect to each controller, and for an election.
const CONTROLLERS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum CutOff {
    #[default]
    No,
    Yes,
    /// Both clusters have responded since this time.
    Returned(Instant),
}

impl CutOff {
    /// The state of a detached worker after a check.
    pub(super) fn after(self, outcome: &Outcome, now: Instant) -> Self {
        match (self, outcome) {
            (_, Outcome::Unknown(Reason::Unreachable { side: Side::Target, .. })) => Self::Yes,
            // While the source is unreachable, checks do not get as far as the target.
            (_, Outcome::Blocked(Reason::Unreachable { .. })) => Self::Yes,
            (Self::Yes, Outcome::Stored(_)) => Self::Returned(now),
            (Self::Returned(since), _) if now >= since + CONTROLLERS_TIMEOUT => Self::No,
            _ => self,
        }
    }

    /// The outcome of a check for the lane.
    pub(super) fn restrict(self, outcome: Outcome) -> Outcome {
        match (self, outcome) {
            (Self::Yes, Outcome::Unknown(reason)) => Outcome::Blocked(reason),
            (Self::Returned(_), Outcome::Stored(_)) => Outcome::Blocked(Reason::Waiting {
                text: format!(
                    "this worker was cut off, and its route may have been switched; it waits up to \
                     {CONTROLLERS_TIMEOUT:?} for a controller"
                ),
            }),
            (_, outcome) => outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use common::offsets::NextOffset;

    use super::*;

    #[test]
    fn a_detached_worker_waits_a_bounded_time_after_each_return_of_the_target() {
        let lost = |side| Outcome::Unknown(Reason::Unreachable { side, error: String::new() });
        let stored = || Outcome::Stored(NextOffset(7));
        let start = Instant::now();
        let mut state = CutOff::No;
        for (second, outcome, is_blocked) in [
            (0, lost(Side::Source), false),
            (1, stored(), false),
            (2, lost(Side::Target), true),
            (100, stored(), true),
            (105, lost(Side::Target), true),
            (106, stored(), true),
            (115, stored(), true),
            (116, stored(), false),
        ] {
            state = state.after(&outcome, start + Duration::from_secs(second));
            assert_eq!(matches!(state.restrict(outcome), Outcome::Blocked(_)), is_blocked, "second {second}");
        }
    }
}
