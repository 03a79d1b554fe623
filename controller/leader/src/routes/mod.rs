//! The tasks that the leader runs for each route. Each folder has one subject: its task, its conditions and its checks.
//! `checks/list.rs` names all checks.
//!
//! | task | interval | job | a planned switch, if the task has failed |
//! | --- | --- | --- | --- |
//! | `topics` | 3 to 15 s | finds source topics, creates their targets, and follows settings and ACLs | waits |
//! | `groups` | 2 s | copies the offsets of consumer groups, and executes `group move` | waits |
//! | `lag` | 2 s | reads the lag that no worker reports | waits |
//! | `purges` | 5 s | deletes or reports the copies of records that the source has deleted | warns |
//! | `tombstones` | 2 s | finds and repairs the stale keys of compacted topics | waits, or `--accept stale-keys` |
//! | `stranded` | 0.5 or 5 s | counts uncopied records, ends recoveries | waits, or `--accept stranded-records` |
//! | `schemas` | 3 or 6 s after a pass | copies or compares subjects | waits, or `--accept missing-schemas` |
//! | `schema-ids` | 5 s or more | finds copies with wrong schema ids | waits, or `--accept missing-schemas` |
//! | `imports` | 3 s | ends the IMPORT mode of the subjects of removed topics | warns |
//! | `checks` | 30 s to 10 min | runs the checks, such as those for deleted copies and missing ACLs | runs them itself |
//! | `filter` | 3 s; a topic every 30 s to 5 min | finds filters that drop all records | uses its last result |
//! | `patterns` | 2 s; the source every 15 s | finds patterns that match nothing | checks them itself |
//! | `claims` | 0.5 or 10 s | fences lost workers of partitions that nobody may copy | waits |
//! | `marks` | 15 s | marks switches at the target, and pauses a route whose table lacks one | waits |
//! | `journal` | 2 s | with `--consistent on`: creates the journal, and reads its last cut | |
//! | `retire` | 3 or 10 s | deletes the committed offsets of a removed route | |
//!
//! `schema-ids` and `imports` are in the folder `schemas`, and `patterns` is in `coverage`. Slow rounds lengthen the
//! intervals. In `checks` and `filter`, routes take turns to limit the load, so one slow cluster can delay the others.
//!
//! `fence` denies applications the permission to write to a standby. It runs for each cluster that has a fence: after a
//! change of the table, when a switch requests it, and every 5 s.

pub mod checks;
mod claims;
pub mod coverage;
pub mod fence;
pub mod filters;
pub mod groups;
pub mod journal;
mod lag;
pub mod marks;
pub mod offset_lookup;
pub mod open_transactions;
pub mod purges;
pub mod readers;
mod retire;
pub mod schemas;
pub mod stranded;
pub mod tombstones;
pub mod topics;

use std::sync::Arc;

use crate::LeaderHandle;
use crate::clusters::{ClusterAccess, KafkaThreads};
use crate::driver::Driving;

/// The list of all tasks. `status` shows conditions of the same severity in this order.
pub(crate) fn start_all(handle: &LeaderHandle, access: &Arc<dyn ClusterAccess>) -> Vec<Driving> {
    let kafka = KafkaThreads::new(access.clone());
    vec![
        marks::start(handle, kafka.pools()),
        checks::start(handle, access.clone()),
        filters::start(handle, access.clone()),
        coverage::start(handle, kafka.pools()),
        purges::start(handle, kafka.pools()),
        topics::start(handle, kafka.pools()),
        fence::start(handle, kafka.pools()),
        tombstones::start(handle, kafka.pools()),
        stranded::start(handle, kafka.pools()),
        schemas::subjects::start(handle, kafka.pools()),
        schemas::subjects::left_imports::start(handle, access.clone()),
        schemas::ids::start(handle, kafka.pools()),
        groups::start(handle, kafka.pools()),
        journal::start(handle, kafka.pools()),
        lag::start(handle, kafka.pools()),
        claims::start(handle, kafka.pools()),
        retire::start(handle, kafka.pools()),
    ]
}
