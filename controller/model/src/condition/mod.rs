//! The one way to say that something is wrong, right or unknown. Pure.
//!
//! ```text
//!   inspections, the table, checks ──> Condition ──┬─> problems and notes of `status` and the console, the outlook
//!                                          │       ├─> rows of `route plan`, notes of `route add`
//!                                 code ──> Rule    ├─> checks of a switch
//!                                                  └─> the metric by code and route
//! ```
//!
//! A check only says what it has observed. The table in `codes` decides how severe that is, and what it means for a
//! switch. Decisions read the code and the state; the texts are for people.

mod codes;
#[cfg(test)]
mod condition_test;
mod merge;
mod note;
mod onsets;
mod rule;
mod views;

use std::collections::BTreeSet;
use std::fmt::Display;

use common::ids::{RouteName, TopicName};
use common::states::Severity;
use kafka_core::error::Error;

pub use codes::Code;
pub use merge::{merge_topics, refresh, remedy_by_example};
pub use note::Note;
pub use onsets::Onsets;
pub use rule::{Area, Effect, Needs, Occasion, Rule};
pub(crate) use views::followed_by_names;
pub use views::{add_outlook, notes, problems};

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
    /// Set if it only says that a request of a task has failed. The outage of a cluster can explain that.
    pub request_error: Option<Error>,
}

/// What a condition is about.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scope {
    /// `None` if it is about the fleet, or about several routes.
    pub route: Option<String>,
    /// The routes that a condition without `route` affects.
    pub affected_routes: BTreeSet<String>,
    pub unreachable_cluster: Option<String>,
    pub workers: Vec<String>,
    /// Source topics. Empty if it is about whole routes.
    pub topics: BTreeSet<TopicName>,
    /// The topics, groups, ACLs or users that the detail does not name, for display.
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

    /// It ends earlier conditions in `refresh`, and no view shows it.
    pub fn cleared(code: Code) -> Self {
        Self::ok(code, "")
    }

    pub fn failed(code: Code, detail: impl Display, remedy: impl Display) -> Self {
        Self::new(code, ConditionState::Failed, detail).with_remedy(remedy)
    }

    pub fn unknown(code: Code, detail: impl Display) -> Self {
        Self::new(code, ConditionState::Unknown, detail)
    }

    fn new(code: Code, state: ConditionState, detail: impl Display) -> Self {
        Self {
            code,
            scope: Scope::default(),
            state,
            since_ms: None,
            detail: detail.to_string(),
            remedy: String::new(),
            request_error: None,
        }
    }

    pub fn with_remedy(self, remedy: impl Display) -> Self {
        Self { remedy: remedy.to_string(), ..self }
    }

    pub fn with_request_error(self, error: &Error) -> Self {
        Self { request_error: Some(error.clone()), ..self }
    }

    pub fn on_route(mut self, route: impl Display) -> Self {
        self.scope.route = Some(route.to_string());
        self
    }

    pub fn affecting(mut self, routes: impl IntoIterator<Item = impl Display>) -> Self {
        self.scope.affected_routes.extend(routes.into_iter().map(|route| route.to_string()));
        self
    }

    pub fn on_workers(mut self, workers: impl IntoIterator<Item = impl Display>) -> Self {
        self.scope.workers.extend(workers.into_iter().map(|worker| worker.to_string()));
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

    /// For topics that the detail does not name.
    pub fn about_topics<'a>(self, topics: impl IntoIterator<Item = &'a TopicName> + Clone) -> Self {
        self.on_topics(topics.clone()).about(topics)
    }

    /// `None` if it is no problem of `status`.
    pub fn severity(&self) -> Option<Severity> {
        match (self.state, self.code.rule().severity?) {
            (ConditionState::Ok, _) => None,
            (ConditionState::Unknown, _) if self.code.rule().is_noted => None,
            (ConditionState::Unknown, Severity::Critical) => Some(Severity::Warning),
            (_, severity) => Some(severity),
        }
    }

    /// Whether `status` shows it although it is no problem.
    pub fn is_note(&self) -> bool {
        self.code.rule().is_noted && self.state != ConditionState::Ok && self.severity().is_none()
    }

    pub fn is_on_route(&self, route: &RouteName) -> bool {
        self.scope.route.as_deref() == Some(route.as_str())
    }

    /// Whether these topics include all of its own. An empty set stands for the whole route.
    fn is_within(&self, topics: &BTreeSet<TopicName>) -> bool {
        topics.is_empty() || (!self.scope.topics.is_empty() && self.scope.topics.is_subset(topics))
    }

    /// Whether it is about one of these topics. An empty set stands for the whole route.
    pub fn covers_any(&self, topics: &BTreeSet<TopicName>) -> bool {
        topics.is_empty() || self.scope.topics.is_empty() || !self.scope.topics.is_disjoint(topics)
    }
}

impl Scope {
    /// Returns false if it was only about such routes.
    pub fn remove_routes(&mut self, is_removed: impl Fn(&str) -> bool) -> bool {
        let had_routes = self.routes().next().is_some();
        self.route.take_if(|route| is_removed(route));
        self.affected_routes.retain(|route| !is_removed(route));
        !had_routes || self.routes().next().is_some()
    }

    pub fn routes(&self) -> impl Iterator<Item = &String> {
        self.route.iter().chain(&self.affected_routes)
    }
}
