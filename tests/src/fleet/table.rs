//! The assignment table at one moment, as `assignment list -o json` prints it, and the differences between two moments.
//! Parses the table; never requests it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Rows;

/// A source topic and a partition number.
pub type Place = (String, i32);

/// The owner of a partition, and its epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    /// The worker id; empty without an owner.
    pub worker: String,
    /// The session of the owner.
    pub session: String,
    /// The greatest granted epoch.
    pub epoch: u64,
}

/// One row of the table.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The route.
    pub route: String,
    /// The target topic.
    pub target_topic: String,
    /// `assigned`, `releasing`, `waiting`, ….
    pub state: String,
    /// The owner.
    pub owner: Owner,
    /// The first source offset that is not yet in the target.
    pub next_offset: Option<i64>,
    /// The durably stored value of `next_offset`.
    pub stored_offset: Option<i64>,
    /// A new owner can report `next_offset` before it reports the end offset of the source.
    pub is_lag_unknown: bool,
    /// The reason if the partition is not being copied; otherwise null.
    pub reason: Value,
}

/// The whole table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    pub rows: Rows,
}

/// A row whose owner or epoch changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The partition.
    pub place: Place,
    /// The owner before.
    pub before: Owner,
    /// The owner after; `None` when the row is gone.
    pub after: Option<Owner>,
}

impl Table {
    /// Reads the command's JSON.
    ///
    /// # Panics
    /// When a field that scripts rely on is missing.
    #[track_caller]
    pub fn from_json(json: &Value) -> Self {
        let rows = json.as_array().unwrap_or_else(|| panic!("no array: {json}"));
        Self { rows: rows.iter().map(|row| (place(row), Row::from_json(row))).collect() }
    }

    /// The rows of one route.
    #[must_use]
    pub fn of_route(&self, route: &str) -> Self {
        let mut table = self.clone();
        table.rows.retain(|_, row| row.route == route);
        table
    }

    /// The partitions of this worker.
    pub fn of(&self, worker: &str) -> BTreeSet<Place> {
        let own = self.rows.iter().filter(|(_, row)| row.owner.worker == worker);
        own.map(|(place, _)| place.clone()).collect()
    }

    /// Number of rows by worker.
    pub fn counts(&self) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for row in self.rows.values().filter(|row| !row.owner.worker.is_empty()) {
            *counts.entry(row.owner.worker.clone()).or_default() += 1;
        }
        counts
    }

    /// Whether the table has this many rows and all of them are being copied.
    pub fn is_copying(&self, rows: usize) -> bool {
        self.rows.len() == rows && self.rows.values().all(Row::is_copying)
    }

    /// The rows of this table whose owner or epoch differs in `after`, or which are gone. New rows do not count.
    pub fn changes(&self, after: &Self) -> Vec<Change> {
        let change = |(place, row): (&Place, &Row)| {
            let after = after.rows.in_route(&row.route, place).map(|row| row.owner.clone());
            (after.as_ref() != Some(&row.owner)).then(|| Change {
                place: place.clone(),
                before: row.owner.clone(),
                after,
            })
        };
        self.rows.iter().filter_map(change).collect()
    }

    /// Asserts that no partition changed its owner or its epoch.
    #[track_caller]
    pub fn assert_unmoved(&self, after: &Self) {
        let changes = self.changes(after);
        assert!(changes.is_empty(), "{} rows changed: {changes:#?}", changes.len());
    }
}

impl Row {
    fn from_json(row: &Value) -> Self {
        Self {
            route: text(row, "route"),
            target_topic: text(row, "target_topic"),
            state: text(row, "state"),
            owner: Owner {
                worker: text(row, "worker"),
                session: text(row, "session"),
                epoch: whole(row, "epoch") as u64,
            },
            next_offset: field(row, "next_offset").as_i64(),
            stored_offset: field(row, "stored_offset").as_i64(),
            is_lag_unknown: row["lag_state"] == "unknown",
            reason: field(row, "reason").clone(),
        }
    }

    /// Whether the partition is assigned, has no problem, and its owner has reported its progress.
    pub fn is_copying(&self) -> bool {
        self.state == "assigned" && self.reason.is_null() && self.next_offset.is_some()
    }
}

impl Change {
    /// Whether the partition moved from one worker to another in a single step.
    pub fn is_one_move(&self) -> bool {
        let Self { before, after: Some(after), .. } = self else { return false };
        before.worker != after.worker && !after.worker.is_empty() && after.epoch == before.epoch + 1
    }
}

#[track_caller]
fn place(row: &Value) -> Place {
    (text(row, "topic"), whole(row, "partition") as i32)
}

#[track_caller]
fn field<'a>(row: &'a Value, name: &str) -> &'a Value {
    row.get(name).unwrap_or_else(|| panic!("no field {name}: {row}"))
}

/// A string field; null becomes the empty string.
#[track_caller]
fn text(row: &Value, name: &str) -> String {
    let value = field(row, name);
    if value.is_null() {
        return String::new();
    }
    value.as_str().unwrap_or_else(|| panic!("{name} is no text: {row}")).to_owned()
}

#[track_caller]
fn whole(row: &Value, name: &str) -> i64 {
    field(row, name).as_i64().unwrap_or_else(|| panic!("{name} is no whole number: {row}"))
}
