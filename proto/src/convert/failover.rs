//! Reads from the row of a route what its failover would lose.

use common::failover::{FailoverLoss, GroupLoss};
use common::ids::drill_in;
use common::lag::Lag;
use common::states::{ReadinessState, RouteState};

use crate::v1;

impl v1::Route {
    /// `None` if the route cannot fail over, because it is switched already or is being removed.
    pub fn failover_loss(&self) -> Option<FailoverLoss> {
        if self.switched || self.is_leaving() {
            return None;
        }
        let groups = match self.groups_not_current {
            Some(count) => GroupLoss::NotCurrent(count),
            None if self.groups.is_empty() => GroupLoss::NotKept,
            None => GroupLoss::Unknown,
        };
        let lag = Lag::read(self.lag_records, &self.lag_state).unwrap_or(Lag::UNKNOWN);
        Some(FailoverLoss {
            lag,
            records_per_second: self.records_per_second.unwrap_or(0),
            rpo_seconds: self.rpo_seconds,
            recovery_point_ms: self.recovery_point_ms,
            groups,
            group_age_seconds: self.group_age_seconds,
            lacks_copies: self.lacks_copies,
            is_rolling: !self.rolling_with.is_empty(),
            source_seen_ms: self.source_seen_ms,
        })
    }

    /// Continues "a failover".
    pub fn failover_outlook(&self) -> Option<String> {
        let loss = self.failover_loss()?;
        Some(if self.copies_nothing() { "would move no topic".to_owned() } else { format!("would lose {loss}") })
    }

    /// Whether its source is inspected, and has no topic for it.
    pub fn copies_nothing(&self) -> bool {
        self.topics == 0 && self.failover_loss().is_some_and(|loss| loss.records() == Some(0))
    }

    /// Whether applications only read its copies, and do not move to its target.
    pub fn is_feed(&self) -> bool {
        self.options.as_ref().is_some_and(|options| options.purpose() == v1::Purpose::Feed)
    }

    /// The name of the drill that has added it.
    pub fn drill(&self) -> Option<&str> {
        drill_in(&self.name).or_else(|| drill_in(&self.recovers))
    }

    /// Whether it serves no application: it recovers stranded records, or belongs to a drill.
    pub fn is_temporary(&self) -> bool {
        !self.recovers.is_empty() || self.drill().is_some()
    }

    pub fn is_leaving(&self) -> bool {
        RouteState::parse(&self.state) == Some(RouteState::Leaving)
    }
}

impl v1::Readiness {
    pub fn state(&self) -> ReadinessState {
        match (self.failed.is_empty(), self.unknown.is_empty()) {
            (false, _) => ReadinessState::NotReady,
            (true, false) => ReadinessState::Unknown,
            (true, true) => ReadinessState::Ready,
        }
    }

    /// The reasons for that state.
    pub fn codes(&self) -> &[String] {
        if self.failed.is_empty() { &self.unknown } else { &self.failed }
    }

    pub fn is_standby(&self) -> bool {
        self.no_standby.is_empty()
    }
}
