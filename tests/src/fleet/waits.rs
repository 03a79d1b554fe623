//! Waits for states that the fleet reports. Every failed wait prints the last output of the nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::{Fleet, Place, TIMEOUT, Table};
use crate::admin::Admin;
use crate::wait;

impl Fleet {
    /// Waits until a controller leads, and returns its index in [`Fleet::controllers`].
    #[track_caller]
    pub fn leader(&self) -> usize {
        let found = wait::until_or_none(TIMEOUT, || self.leader_now());
        found.unwrap_or_else(|| panic!("no leader after {TIMEOUT:?}\n{}", self.tail()))
    }

    /// The index of the current leader.
    pub fn leader_now(&self) -> Option<usize> {
        let roles = self.json_or_none(&["controller", "list", "--timeout", "6s"])?;
        let mut leaders = roles.as_array()?.iter().filter(|node| node["role"] == "leader");
        let (one, other) = (leaders.next()?, leaders.next());
        // Two controllers can claim leadership until the old leader learns about the new one.
        if other.is_some() { None } else { Some(one["id"].as_u64()? as usize - 1) }
    }

    /// The assignment table.
    #[track_caller]
    pub fn table(&self) -> Table {
        Table::from_json(&self.json(&["assignment", "list"]))
    }

    /// Waits until the assignment table meets a condition.
    #[track_caller]
    pub fn wait_for_table(&self, what: &str, deadline: Duration, wanted: impl Fn(&Table) -> bool) -> Table {
        let mut last = Table::default();
        let found = wait::until_or_none(deadline, || {
            last = Table::from_json(&self.json_or_none(&["assignment", "list"])?);
            wanted(&last).then(|| last.clone())
        });
        found.unwrap_or_else(|| panic!("condition not met within {deadline:?}: {what}: {last:#?}\n{}", self.tail()))
    }

    /// Waits until the table has this many rows and all of them are being copied.
    #[track_caller]
    pub fn wait_until_copying(&self, rows: usize) -> Table {
        self.wait_for_table(&format!("{rows} partitions are copied"), TIMEOUT, |table| table.is_copying(rows))
    }

    /// Waits until the workers with partitions have exactly these numbers of rows.
    #[track_caller]
    pub fn wait_for_counts(&self, counts: &[(&str, usize)]) -> Table {
        let wanted: BTreeMap<String, usize> = counts.iter().map(|(id, count)| ((*id).to_owned(), *count)).collect();
        let rows = wanted.values().sum();
        self.wait_for_table(&format!("rows are spread as {wanted:?}"), TIMEOUT, |table| {
            table.counts() == wanted && table.is_copying(rows)
        })
    }

    /// Waits until a worker is in this state.
    #[track_caller]
    pub fn wait_for_worker(&self, id: &str, state: &str) {
        let mut last = Value::Null;
        let found = wait::until_or_none(TIMEOUT, || {
            last = self.json_or_none(&["worker", "list"])?;
            let is_wanted = |worker: &Value| worker["id"] == id && worker["state"] == state;
            last.as_array()?.iter().any(is_wanted).then_some(())
        });
        assert!(found.is_some(), "worker {id} is not {state} after {TIMEOUT:?}: {last}\n{}", self.tail());
    }

    /// Waits until all controllers have applied the same log index, and returns it.
    #[track_caller]
    pub fn wait_until_alike(&self) -> u64 {
        let mut last = Value::Null;
        let found = wait::until_or_none(TIMEOUT, || {
            last = self.json_or_none(&["controller", "list"])?;
            let nodes = last.as_array()?;
            let first = nodes.first()?["applied"].as_u64()?;
            let all = nodes.len() == self.controllers.len() && nodes.iter().all(|node| node["applied"] == first);
            (all && nodes.iter().all(|node| node["role"] != "unreachable")).then_some(first)
        });
        found.unwrap_or_else(|| panic!("controllers differ after {TIMEOUT:?}: {last}\n{}", self.tail()))
    }

    /// Waits until a topic is in this state, and has this reason if one is given.
    #[track_caller]
    pub fn wait_for_topic(&self, route: &str, topic: &str, state: &str, reason: Option<&str>) -> Value {
        let mut last = Value::Null;
        let found = wait::until_or_none(TIMEOUT, || {
            last = self.json_or_none(&["topic", "list"])?;
            let own = |found: &&Value| found["route"] == route && found["topic"] == topic;
            let row = last.as_array()?.iter().find(own)?;
            let is_wanted = row["state"] == state && reason.is_none_or(|word| row["reason"]["kind"] == word);
            is_wanted.then(|| row.clone())
        });
        found.unwrap_or_else(|| panic!("topic {topic} is not {state} {reason:?}: {last}\n{}", self.tail()))
    }

    /// Waits until `status` has exactly these codes of problems. Returns the problems.
    #[track_caller]
    pub fn wait_for_codes(&self, codes: &[&str]) -> Vec<Value> {
        let mut last = Vec::new();
        let found = wait::until_or_none(TIMEOUT, || {
            last = problems_of(&self.json_or_none(&["status"])?);
            let has = |code: &&str| last.iter().any(|problem| problem["code"] == *code);
            (last.len() == codes.len() && codes.iter().all(has)).then(|| last.clone())
        });
        found.unwrap_or_else(|| panic!("the problems are not {codes:?}: {last:#?}\n{}", self.tail()))
    }

    /// Waits until a remedy of `status` has this command, and runs it.
    #[track_caller]
    pub fn follow_remedy(&self, command: &str) {
        let mut last = Vec::new();
        let suggests = |problem: &Value| problem["remedy"].to_string().contains(&format!("`replisome {command}`"));
        let found = wait::until_or_none(TIMEOUT, || {
            last = self.json_or_none(&["status"])?["problems"].as_array()?.clone();
            last.iter().any(suggests).then_some(())
        });
        assert!(found.is_some(), "no remedy has `{command}`: {last:#?}\n{}", self.tail());
        self.ok(&Vec::from_iter(command.split(' ')));
    }

    /// Waits until the workers report that all current records of these topics are in the target, and the lag is known.
    /// Each running route that has the topics counts. For one route, or for routes from several sources, use [`Self::settle`].
    #[track_caller]
    pub fn wait_until_caught_up(&self, source: &str, topics: &[&str]) {
        let ends: BTreeMap<Place, i64> = Admin::new(source).ends(topics);
        self.wait_for_table("all records of the source are copied, and the lag is known", TIMEOUT, |table| {
            ends.iter().all(|(place, end)| {
                let rows = table.rows.current(place);
                !rows.is_empty() && rows.iter().all(|row| row.next_offset >= Some(*end) && !row.is_lag_unknown)
            })
        });
    }
}

/// The problems in the JSON of `status`, without the warning of a slow disk, which depends on the other work of the machine.
#[track_caller]
pub fn problems_of(status: &Value) -> Vec<Value> {
    let problems = status["problems"].as_array().expect("a list of problems");
    problems.iter().filter(|problem| problem["code"] != "controller-disk").cloned().collect()
}
