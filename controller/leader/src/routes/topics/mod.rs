//! Watches the topics of both clusters, creates and grows target topics, and reports the results to the table.
//!
//! ```text
//! every few seconds, and when an operator adds a topic; each route in its own task:
//!
//!   view (the table) --> inspect: observe, plan, apply --> loops: compare with the other routes --> report (to the table)
//! ```
//!
//! | folder | subject |
//! | --- | --- |
//! | `task.rs`, `pause.rs` | the rounds of a route, and when they run |
//! | `inspection/` | the steps of one inspection; `preview/` foresees them for `route plan` |
//! | `admission.rs` | whether the first copy of a topic may begin |
//! | `targets/` | creating, growing and deleting target topics |
//! | `settings/` | their settings |
//! | `racks.rs` | the racks of their preferred leaders, for the planner |
//! | `acls/` | permissions, users and quotas |
//! | `existing_copies/` | where a route continues if its target has copies |
//! | `markers/` | the markers of identical offsets |
//! | `loops/` | other routes, mirrors and fleets that copy the same topics |
//!
//! - A failing cluster pauses nothing and blocks no other route. The table keeps its facts, and `status` shows the failure. Each
//!   inspection creates and grows topics for a limited time, then reports; the next inspection continues.
//! - A deleted target topic is never created again automatically. A target topic that others created is never grown.
//! - No record is copied before the settings of both topics are compared, and the target topic is widened.
//! - A partition without a committed offset starts after the copies that its target already has.
//! - The reverse route of a switch starts after the copies only if its target still has their originals.
//! - The start of the route applies to the partitions of the first complete inspection, and only if the group had no offset of
//!   Replisome then. Later partitions start at their earliest record, because `latest` would skip records that arrived before
//!   the leader saw the partition.
//! - `latest` is looked up once and stored as an offset. So it stays the same if a partition is claimed late, or again.
//!   If the lookup fails, the end at the claim counts. A topic that had to wait then starts at its earliest record.
//! - If a cluster does not support an admin call, the leader works without it and adds a note.

pub mod acls;
mod admission;
pub mod change;
pub mod config_keys;
pub mod copied;
pub mod deleted_topics;
mod excluded_changelogs;
pub(crate) mod existing_copies;
mod inspection;
mod loops;
pub mod markers;
mod memories;
pub mod notes;
mod observe;
mod offsets;
mod outcome;
mod pause;
pub mod positions;
pub mod preview;
mod racks;
pub(crate) mod requests;
pub mod selection;
pub mod settings;
mod streams;
mod surroundings;
#[cfg(test)]
mod synced_test;
pub mod targets;
mod task;
#[cfg(test)]
mod topics_test;
pub mod view;

use std::collections::BTreeMap;

use common::ids::RouteName;
use kafka_core::error::Error;
use model::condition::Condition;

use crate::LeaderHandle;
use notes::Notes;
use task::{Shared, TopicsTask};

pub use loops::announcement::is_provisional;
pub(crate) use task::start;

impl LeaderHandle {
    /// The notes of the last inspection of each route.
    pub fn topic_notes(&self) -> BTreeMap<RouteName, Notes> {
        self.results::<TopicsTask>().all()
    }

    /// The same for one route.
    pub(crate) fn topic_notes_of(&self, route: &RouteName) -> Notes {
        self.results::<TopicsTask>().of(route)
    }

    /// The current error of each route in the inspection of its topics.
    pub fn topic_errors(&self) -> BTreeMap<RouteName, Error> {
        self.shared::<Shared>().errors.all()
    }

    pub fn has_topic_error(&self, route: &RouteName) -> bool {
        self.shared::<Shared>().errors.has(route)
    }

    /// Refreshes the conditions of a route whose inspections fail. The next successful one replaces them.
    pub(crate) fn record_uninspected(&self, route: &RouteName, fresh: Vec<Condition>) {
        if self.has_topic_error(route) {
            self.results::<TopicsTask>().amend(route, |notes| notes.refresh(fresh));
        }
    }
}
