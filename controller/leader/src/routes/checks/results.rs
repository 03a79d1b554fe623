//! The last results of the checks of one route, whether a regular round or a switch has run them.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::ids::TopicName;
use model::condition::{Code, Condition, ConditionState, refresh};
use parking_lot::Mutex;

/// These count against the readiness for a failover, but `status` does not list them.
const UNLISTED: [Code; 2] = [Code::GroupsUnselected, Code::WritesDenied];
/// The readiness is unknown until these have had a result.
const REQUIRED: [Code; 2] = [Code::AclsMissing, Code::UsersMissing];
const OF_ACCESS: [Code; 4] = [Code::AclsMissing, Code::AclsExtra, Code::UsersMissing, Code::QuotasMissing];

/// In the order of their codes. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Results(Arc<Mutex<Vec<Condition>>>);

impl Results {
    /// Takes the result of one check of these topics, or of all if there are none. A failure stays while the state is
    /// unknown. An unknown state stays only until the next result.
    pub fn record(&self, fresh: &[Condition], topics: &BTreeSet<TopicName>) {
        let is_checked = |old: &Condition| old.covers_any(topics) && fresh.iter().any(|new| new.code == old.code);
        let mut known = self.0.lock();
        known.retain(|old| old.state != ConditionState::Unknown || !is_checked(old));
        *known = refresh(std::mem::take(&mut known), fresh.to_vec());
        known.sort_by_key(|condition| condition.code);
    }

    /// Gives the comparisons of access their last results, where the source has not responded now.
    pub fn replace_unknown(&self, conditions: &mut Vec<Condition>) {
        let known = self.0.lock();
        let last = |code| known.iter().find(|old| old.code == code && old.state != ConditionState::Unknown);
        conditions.retain_mut(|new| {
            if new.state != ConditionState::Unknown || !OF_ACCESS.contains(&new.code) {
                return true;
            }
            let Some(old) = last(new.code) else {
                // A comparison that has found no quotas leaves no result.
                return new.code != Code::QuotasMissing || last(Code::AclsMissing).is_none();
            };
            *new = Condition { detail: format!("at the last comparison: {}", old.detail), ..old.clone() };
            true
        });
    }

    pub fn listed(&self) -> Vec<Condition> {
        self.0.lock().iter().filter(|condition| !UNLISTED.contains(&condition.code)).cloned().collect()
    }

    pub fn unlisted(&self) -> Vec<(Code, ConditionState)> {
        let known = self.0.lock();
        let has = |code, state| known.iter().any(|condition| condition.code == code && condition.state == state);
        let undecided =
            REQUIRED.into_iter().filter(|code| !has(*code, ConditionState::Ok) && !has(*code, ConditionState::Failed));
        let failed = UNLISTED.into_iter().filter(|code| has(*code, ConditionState::Failed));
        let undecided = undecided.map(|code| (code, ConditionState::Unknown));
        undecided.chain(failed.map(|code| (code, ConditionState::Failed))).collect()
    }

    pub fn failed_codes(&self) -> BTreeSet<Code> {
        failed_codes(&self.0.lock())
    }
}

pub(super) fn failed_codes(conditions: &[Condition]) -> BTreeSet<Code> {
    conditions.iter().filter(|one| one.state == ConditionState::Failed).map(|one| one.code).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_readiness_keeps_its_last_result_while_the_state_is_unknown() {
        let results = Results::default();
        let record = |conditions: &[Condition]| results.record(conditions, &BTreeSet::new());
        let outage =
            [Code::AclsMissing, Code::UsersMissing, Code::WritesDenied].map(|it| Condition::unknown(it, "timeout"));
        record(&outage);
        assert_eq!(results.unlisted(), REQUIRED.map(|code| (code, ConditionState::Unknown)));
        record(&REQUIRED.map(|code| Condition::ok(code, "none")));
        record(&[Condition::failed(Code::WritesDenied, "denied", "")]);
        record(&outage);
        assert_eq!(results.unlisted(), [(Code::WritesDenied, ConditionState::Failed)]);
        assert!(results.listed().iter().all(|condition| condition.code != Code::WritesDenied));
        record(&[Condition::cleared(Code::WritesDenied)]);
        assert_eq!(results.unlisted(), []);
    }
}
