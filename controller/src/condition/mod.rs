//! The one way to say that something is wrong, right or unknown. Pure.
//!
//! ```text
//!   inspections, the table, checks ──> Condition ──┬─> problems of `status` and the console, the failover outlook
//!                                          │       ├─> rows of `route plan`, notes of `route add`
//!                                 code ──> Rule    ├─> checks of a switch
//!                                                  └─> the metric by code and route
//! ```
//!
//! A check only says what it has observed. The table in `codes` decides how severe that is, and what it means for a
//! switch. Decisions read the code and the state; the texts are for people.

mod codes;
mod rule;

use std::collections::BTreeSet;
use std::fmt::Display;

use common::ids::TopicName;

pub use codes::Code;
pub use rule::{Area, Effect, Rule};

/// How many names one condition keeps.
const NAMES_MAX: usize = 1_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Condition {
    pub code: Code,
    pub scope: Scope,
    pub state: ConditionState,
    /// When this leader first observed it, in milliseconds since the Unix epoch.
    pub since_ms: Option<i64>,
    /// What holds, what is wrong, or why that is unknown. It does not begin with the name of the route.
    pub detail: String,
    /// Empty if there is nothing to do.
    pub remedy: String,
}

/// What a condition is about.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scope {
    /// Empty if it is about the fleet.
    pub routes: BTreeSet<String>,
    /// Source topics. Empty if it is about whole routes.
    pub topics: BTreeSet<TopicName>,
    /// Groups, ACLs, users or other objects, for display.
    pub names: Vec<String>,
}

common::named_enums! {
    ConditionState {
        Failed = "failed",
        /// A cluster has not responded, or the check has not finished.
        Unknown = "unknown",
        Ok = "ok",
    }
}

impl Condition {
    pub fn ok(code: Code, detail: impl Display) -> Self {
        Self::new(code, ConditionState::Ok, detail)
    }

    pub fn failed(code: Code, detail: impl Display, remedy: impl Display) -> Self {
        Self::new(code, ConditionState::Failed, detail).with_remedy(remedy)
    }

    pub fn unknown(code: Code, detail: impl Display) -> Self {
        Self::new(code, ConditionState::Unknown, detail)
    }

    fn new(code: Code, state: ConditionState, detail: impl Display) -> Self {
        Self { code, scope: Scope::default(), state, since_ms: None, detail: detail.to_string(), remedy: String::new() }
    }

    pub fn with_remedy(self, remedy: impl Display) -> Self {
        Self { remedy: remedy.to_string(), ..self }
    }

    pub fn on_route(mut self, route: impl Display) -> Self {
        self.scope.routes.insert(route.to_string());
        self
    }

    pub fn on_topic(self, topic: &TopicName) -> Self {
        self.on_topics([topic])
    }

    pub fn on_topics<'a>(mut self, topics: impl IntoIterator<Item = &'a TopicName>) -> Self {
        self.scope.topics.extend(topics.into_iter().cloned());
        self
    }

    pub fn about(mut self, names: impl IntoIterator<Item = impl Display>) -> Self {
        self.scope.names = names.into_iter().take(NAMES_MAX).map(|name| name.to_string()).collect();
        self
    }
}
