//! The age, duration and failure of each route's tasks, for conditions and metrics. An entry ends with its task.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::ids::RouteName;
use kafka_core::error::Error;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::latest::is_sweep_due;

#[derive(Default)]
pub(crate) struct TaskHealth(Mutex<BTreeMap<TaskId, Weak<Mutex<Health>>>>);

/// The name of a task, and its route.
pub type TaskId = (&'static str, RouteName);

#[derive(Clone, Debug, Default)]
pub struct Health {
    /// When the last complete round started, or the task was last idle. `None` while it is idle.
    pub current_at: Option<Instant>,
    /// That of the last round.
    pub duration: Duration,
    /// Why the task was restarted, until a round is complete or idle.
    pub failure: Option<Error>,
}

impl TaskHealth {
    pub fn all(&self) -> BTreeMap<TaskId, Health> {
        self.0.lock().iter().filter_map(|(id, health)| Some((id.clone(), health.upgrade()?.lock().clone()))).collect()
    }

    pub fn get(&self, id: &TaskId) -> Option<Health> {
        Some(self.0.lock().get(id)?.upgrade()?.lock().clone())
    }

    pub fn open(&self, task: &'static str, route: &RouteName) -> Arc<Mutex<Health>> {
        let health = Arc::default();
        let mut all = self.0.lock();
        if is_sweep_due(all.len()) {
            all.retain(|_, health| health.strong_count() > 0);
        }
        all.insert((task, route.clone()), Arc::downgrade(&health));
        health
    }
}

impl Health {
    pub fn age(&self) -> Duration {
        self.current_at.map(|current_at| current_at.elapsed()).unwrap_or_default()
    }
}
