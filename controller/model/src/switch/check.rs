//! The verdict of a switch on each condition, by the rule of its code and the operator's flags, and on all together.

use std::collections::BTreeSet;

use common::plural::listed;
use common::states::CheckResult;

use super::report::Obstacle;
use crate::condition::{Code, Condition, ConditionState, Effect, followed_by_names};
use crate::table::{Risk, SwitchPlan};

/// For a wait that may never end, as for a registry that is gone for good.
pub const IF_IT_LASTS: &str = "if that lasts, see docs/migration.md#checks";

/// A line in the list of a switch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Check {
    pub condition: Condition,
    pub result: CheckResult,
}

/// What all checks of a switch amount to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verdict {
    Safe,
    /// Nothing is in the way, but there are warnings or accepted risks.
    Warns,
    /// It is enough to stop the applications.
    WaitsForTraffic,
    Refused,
}

impl Check {
    /// `None` for a condition that means nothing for a switch.
    pub(super) fn of(condition: &Condition, plan: &SwitchPlan) -> Option<Self> {
        let rule = condition.code.rule();
        let is_accepted = rule.risk_in(condition.state).is_some_and(|risk| plan.accepted.contains(&risk))
            || rule.is_acceptable && plan.accepted_codes.contains(condition.code.name())
            || plan.is_failover() && rule.in_failover != Effect::Stop;
        let result = match rule.effect(condition.state) {
            Effect::Stop | Effect::Wait if is_accepted => CheckResult::Accepted,
            Effect::Stop => CheckResult::Stop,
            Effect::Wait => CheckResult::Wait,
            Effect::Warn => CheckResult::Warning,
            Effect::None if plan.is_failover() && rule.in_failover == Effect::Warn => CheckResult::Warning,
            Effect::None => CheckResult::Ok,
        };
        condition.is_check().then(|| Self { condition: condition.clone(), result })
    }

    /// Several codes can share one name.
    pub fn name(&self) -> &'static str {
        self.condition.code.rule().check
    }

    pub fn risk(&self) -> Option<Risk> {
        self.condition.code.rule().risk_in(self.condition.state)
    }

    /// Whether it passes as soon as the applications have stopped.
    pub fn is_traffic(&self) -> bool {
        matches!(self.condition.code, Code::RecordsInFlight | Code::GroupsBehind)
    }

    /// The finding and its remedy.
    pub fn detail(&self) -> String {
        self.condition.followed_by_remedy(&self.finding())
    }

    /// The same with the first names.
    pub fn text(&self) -> String {
        let names = self.condition.names();
        if names.is_empty() {
            self.detail()
        } else if self.condition.code.rule().has_sentences {
            self.condition.followed_by_remedy(&followed_by_names(&self.finding(), &names))
        } else {
            format!("{}: {}", listed(names), self.detail())
        }
    }

    fn finding(&self) -> String {
        let Condition { state, detail, .. } = &self.condition;
        if *state == ConditionState::Unknown { format!("unknown: {detail}") } else { detail.clone() }
    }
}

impl Verdict {
    pub fn of(checks: &[Check]) -> Self {
        let of_check = |check: &Check| match check.result {
            CheckResult::Ok => Self::Safe,
            CheckResult::Accepted | CheckResult::Warning => Self::Warns,
            CheckResult::Stop | CheckResult::Wait if check.is_traffic() => Self::WaitsForTraffic,
            CheckResult::Stop | CheckResult::Wait => Self::Refused,
        };
        checks.iter().map(of_check).max().unwrap_or(Self::Safe)
    }
}

/// Why the switch cannot go on, and whether waiting can help. `None` if nothing stands in its way.
pub(super) fn obstacle(checks: &[Check]) -> Option<Obstacle> {
    let is_final = checks.iter().any(|check| check.result == CheckResult::Stop);
    refusal(checks).map(if is_final { Obstacle::Refusal } else { Obstacle::WaitingFor })
}

/// The same by these conditions alone.
pub fn obstacle_by(conditions: &[Condition], plan: &SwitchPlan) -> Option<Obstacle> {
    obstacle(&checks_of(conditions, plan))
}

/// The text of `obstacle`.
pub(super) fn refusal(checks: &[Check]) -> Option<String> {
    /// The list above the message has all.
    const NAMED_MAX: usize = 3;
    let obstacles = checks.iter().filter(|check| check.result.is_obstacle());
    let mut texts: Vec<String> = obstacles.take(NAMED_MAX).map(Check::text).collect();
    texts.extend(advice(checks));
    (!texts.is_empty()).then(|| texts.join("; "))
}

/// The same by these conditions alone.
pub fn refusal_by(conditions: &[Condition], plan: &SwitchPlan) -> Option<String> {
    refusal(&checks_of(conditions, plan))
}

/// What an operator can do about the obstacles, besides their own remedies.
pub fn advice(checks: &[Check]) -> Option<String> {
    let acceptable =
        checks.iter().filter(|check| check.result.is_obstacle() && check.condition.code.rule().is_acceptable);
    let (stops, waits): (Vec<&Check>, Vec<&Check>) = acceptable.partition(|check| check.result == CheckResult::Stop);
    if stops.is_empty() {
        // A wait for a risk means that it is unknown, as after a timeout. Nobody should accept what a retry can rule out.
        return (!waits.is_empty()).then(|| IF_IT_LASTS.to_owned());
    }
    let are_all = |risk| stops.iter().all(|check| check.risk() == risk);
    let harm = if are_all(Some(Risk::MissingSchemas)) {
        "although applications can fail or misread records"
    } else if are_all(Some(Risk::RepeatedRecords)) {
        "although records can be processed twice"
    } else if are_all(None) {
        "nevertheless"
    } else {
        "although records can be lost or skipped"
    };
    let names = BTreeSet::from_iter(stops.iter().map(|check| check.condition.code.name()));
    Some(format!("to switch {harm}, add --accept {}", Vec::from_iter(names).join(",")))
}

pub(super) fn checks_of<'a>(conditions: impl IntoIterator<Item = &'a Condition>, plan: &SwitchPlan) -> Vec<Check> {
    conditions.into_iter().filter_map(|condition| Check::of(condition, plan)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::plan;
    use super::*;

    #[test]
    fn an_unknown_state_neither_stops_nor_offers_a_risk() {
        // No timeout causes these, and no wait ends them.
        let lasting = [Code::KeysNotCompared, Code::OffsetsDiffer];
        for code in Code::ALL.iter().filter(|code| !lasting.contains(code)) {
            for now in [false, true] {
                let obstacle = obstacle_by(&[Condition::unknown(*code, "no response")], &plan(now, &[]));
                let hint = if code.rule().is_acceptable { format!("; {IF_IT_LASTS}") } else { String::new() };
                let wait = Obstacle::WaitingFor(format!("unknown: no response{hint}"));
                assert!(obstacle.is_none_or(|obstacle| obstacle == wait), "{code}");
            }
        }
    }

    #[test]
    fn a_refusal_for_schemas_has_the_summary_then_the_findings_then_the_remedy() {
        let missing = Condition::failed(Code::SchemasMissing, "2 schemas are absent", "import them")
            .about(["id 1 is missing", "id 2 is missing"]);
        let expected = "2 schemas are absent: id 1 is missing; id 2 is missing; import them; to switch although \
                        applications can fail or misread records, add --accept schemas-missing";
        assert_eq!(refusal_by(&[missing], &plan(false, &[])).as_deref(), Some(expected));
    }

    #[test]
    fn the_worst_check_decides_and_only_traffic_is_a_wait() {
        let codes = [Code::QuotasMissing, Code::RecordsInFlight, Code::CopyingWaits];
        let verdicts = [Verdict::Safe, Verdict::Warns, Verdict::WaitsForTraffic, Verdict::Refused];
        for (count, verdict) in verdicts.into_iter().enumerate() {
            let conditions = codes.map(|code| Condition::failed(code, "found", ""));
            assert_eq!(Verdict::of(&checks_of(&conditions[..count], &plan(false, &[]))), verdict);
        }
    }
}
