//! The results of all tasks of routes, and the conditions in them. `status`, the metrics and the switch read only this.
//!
//! ```text
//!   round ── result ──> driver ──> Latest, one for each task ──> RouteTask::conditions ──┬──> conditions
//!                         └──────> health ───────────────────────────────────────────────┴──> a switch
//! ```
//!
//! Conditions are derived from the results at each read. So a command that ends one, such as a dismissal of stranded
//! records, takes effect before the next round.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::ids::RouteName;
use model::condition::{Code, Condition, ConditionState};
use model::table::State;
use parking_lot::Mutex;

use super::RouteTask;
use super::latest::Latest;
use super::task_health::{Health, TaskHealth, TaskId};
use crate::LeaderHandle;
use crate::base::type_map::TypeMap;

#[derive(Default)]
pub(crate) struct Store {
    /// In the order of their start.
    tasks: Mutex<Vec<Task>>,
    values: TypeMap,
    pub health: TaskHealth,
}

/// A `RouteTask` without its type.
#[derive(Clone, Copy)]
struct Task {
    name: &'static str,
    code_if_failed: Option<Code>,
    conditions: fn(&LeaderHandle, &State) -> Vec<Condition>,
}

/// Two tasks can have the same type of result.
struct ResultsOf<T: RouteTask>(Latest<T::Output>);

impl<T: RouteTask> Default for ResultsOf<T> {
    fn default() -> Self {
        Self(Latest::default())
    }
}

impl Store {
    pub fn register<T: RouteTask>(&self) {
        self.tasks.lock().push(Task {
            name: T::NAME,
            code_if_failed: T::CODE_IF_FAILED,
            conditions: |handle, state| T::conditions(&handle.results::<T>(), handle, state),
        });
    }

    /// For a loop that does not run for each route, and reports its failures as conditions of its own.
    pub fn register_conditions(&self, name: &'static str, conditions: fn(&LeaderHandle, &State) -> Vec<Condition>) {
        self.tasks.lock().push(Task { name, code_if_failed: None, conditions });
    }
}

impl LeaderHandle {
    /// What the tasks have found, and which tasks have failed. Conditions of single topics are not merged.
    pub fn conditions(&self, state: &State) -> Vec<Condition> {
        let mut conditions = self.conditions_of_results(state);
        conditions.extend(self.tasks().iter().filter_map(|(id, health)| failure(id, health)));
        conditions
    }

    /// For a switch: what the failed tasks of a route would have found is unknown.
    pub(crate) fn unknown_by_failed_tasks(&self, route: &RouteName) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for task in self.store.tasks.lock().iter() {
            let id = (task.name, route.clone());
            if let Some(code) = task.code_if_failed
                && let Some(failure) = self.store.health.get(&id).and_then(|health| failure(&id, &health))
            {
                conditions.push(Condition { code, state: ConditionState::Unknown, ..failure });
            }
        }
        conditions
    }

    /// The health of each route's tasks.
    pub fn tasks(&self) -> BTreeMap<TaskId, Health> {
        self.store.health.all()
    }

    /// The last result of a task for each route.
    pub(crate) fn results<T: RouteTask>(&self) -> Latest<T::Output> {
        self.shared::<ResultsOf<T>>().0.clone()
    }

    /// This leadership's value of a type, which the tasks of all routes share.
    pub(crate) fn shared<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.store.values.get_or_default()
    }

    /// What the tasks have found.
    pub(crate) fn conditions_of_results(&self, state: &State) -> Vec<Condition> {
        let tasks = self.store.tasks.lock().clone();
        tasks.iter().flat_map(|task| (task.conditions)(self, state)).collect()
    }
}

/// `None` unless the task has panicked or cannot start.
fn failure((task, route): &TaskId, health: &Health) -> Option<Condition> {
    let detail = format!("the leader's task {task} has failed: {}", health.failure.as_ref()?);
    let remedy = "it restarts within a minute; correct the cause, or report a panic as a bug, with the leader's log";
    Some(Condition::failed(Code::TaskFailed, detail, remedy).on_route(route))
}
