//! Whether a connector of Kafka Connect runs, according to the workers' status topic. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

/// The last states of one connector and of its tasks.
#[derive(Default)]
pub struct States {
    connector: Option<Activity>,
    tasks: BTreeMap<u32, Activity>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Activity {
    Ended,
    /// Any worker can start it again. By default they wait five minutes after one has left.
    Unassigned,
    /// It can still store positions.
    Running,
}

impl States {
    /// Takes in a record, if it is about this connector.
    pub fn note(&mut self, key: &[u8], value: &[u8], connector: &str) {
        let key = String::from_utf8_lossy(key);
        let task = || key.strip_prefix("status-task-")?.strip_prefix(connector)?.strip_prefix('-')?.parse().ok();
        if key.strip_prefix("status-connector-") == Some(connector) {
            self.connector = Some(activity(value));
        } else if let Some(task) = task() {
            self.tasks.insert(task, activity(value));
        }
    }

    /// That of the most active task. `None` if no task is known.
    pub fn activity(&self) -> Option<Activity> {
        match self.tasks.values().max()? {
            // The last state of a task can outlast its connector, and the connector's tombstone.
            Activity::Unassigned if matches!(self.connector, None | Some(Activity::Ended)) => Some(Activity::Ended),
            activity => Some(*activity),
        }
    }
}

fn activity(value: &[u8]) -> Activity {
    let status: Value = serde_json::from_slice(value).unwrap_or_default();
    match status["state"].as_str() {
        Some("RUNNING" | "PAUSED" | "RESTARTING") => Activity::Running,
        Some("UNASSIGNED") => Activity::Unassigned,
        _ => Activity::Ended,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_without_a_worker_has_ended_only_if_its_connector_has() {
        let activity = |connector: &str, task: &str| {
            let mut states = States::default();
            for (key, state) in [("connector-copy", connector), ("task-copy-0", task), ("task-copy-b-0", "RUNNING")] {
                let value = if state.is_empty() { String::new() } else { format!(r#"{{"state": "{state}"}}"#) };
                states.note(format!("status-{key}").as_bytes(), value.as_bytes(), "copy");
            }
            states.activity()
        };
        assert_eq!(activity("RUNNING", "UNASSIGNED"), Some(Activity::Unassigned));
        assert_eq!(activity("STOPPED", "RUNNING"), Some(Activity::Running));
        let ended = [("STOPPED", "UNASSIGNED"), ("", "UNASSIGNED"), ("STOPPED", ""), ("RUNNING", "FAILED")];
        assert_eq!(ended.map(|(connector, task)| activity(connector, task)), [Some(Activity::Ended); 4]);

        let mut states = States::default();
        assert_eq!(states.activity(), None);
        states.note(b"status-task-copy-0", br#"{"state": "UNASSIGNED"}"#, "copy");
        assert_eq!(states.activity(), Some(Activity::Ended));
    }
}
