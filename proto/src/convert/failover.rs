//! Reads from the row of a route what its failover would lose.

use common::failover::{FailoverLoss, GroupLoss};
use common::lag::Lag;
use common::states::RouteState;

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
            rpo_seconds: self.rpo_seconds,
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
        let outlook =
            if self.copies_nothing() { "would move no topic".to_owned() } else { format!("would lose {loss}") };
        Some(match self.failover_codes.join(", ") {
            codes if codes.is_empty() => outlook,
            codes => format!("{outlook}; problems: {codes}"),
        })
    }

    /// Whether its source is inspected, and has no topic for it.
    pub fn copies_nothing(&self) -> bool {
        self.topics == 0 && self.failover_loss().is_some_and(|loss| loss.records() == Some(0))
    }

    pub fn is_leaving(&self) -> bool {
        RouteState::parse(&self.state) == Some(RouteState::Leaving)
    }
}
