//! Since when each condition has had its state.

use std::collections::{BTreeMap, BTreeSet};

use super::{Area, Code, Condition, ConditionState};

/// In milliseconds since the Unix epoch, by code, state and route.
#[derive(Default)]
pub struct Onsets(BTreeMap<(Code, ConditionState, Option<String>), i64>);

impl Onsets {
    /// Sets `since_ms`, and forgets the conditions that have ended. `conditions` has all those of the `observed` areas.
    pub fn update(&mut self, conditions: &mut [Condition], observed: &[Area], now_ms: i64) {
        let mut current = BTreeSet::new();
        for condition in conditions {
            let key = (condition.code, condition.state, condition.scope.route.clone());
            condition.since_ms = Some(*self.0.entry(key.clone()).or_insert(now_ms));
            current.insert(key);
        }
        self.0.retain(|key, _| current.contains(key) || !observed.contains(&key.0.rule().area));
    }
}
