//! Replicates schemas between two registries with Confluent's API. All calls block.
//!
//! It may use `kafka/core`. Its requests go through a `RegistryTransport`, which `kafka/net` implements.
//!
//! ```text
//!   resolver   one id of a record, for workers ──┐                   ┌─ import     the same id, through `modes`
//!                                                ├──> replication ───┤
//!   pass       all subjects, for the leader ─────┘         │         └─ register   an id of the target's choice
//!                                                          v
//!   pure: schema, contexts, plan, report                reader ──> client ──> the transport
//! ```
//!
//! `judge` checks the result for `verify` and the leader. It uses only `client`, `lag`, and the pure `canonical` and
//! `descriptor`. `failback` finds out what a reverse route could write.
//!
//! The resolver finds the subject of an id with `locate`, and tells binary keys by `key_index`. `keys` and
//! `key_subjects` find the topics whose keys need care.
//!
//! For each subject, a pass runs `subject_sync`, which also uses `aliases`, `associations`, `encryption` and
//! `settings_sync`.
//!
//! The registries have all state. Several processes may replicate a subject at once, and each may end between any two
//! requests. So a write follows a read that shows it to be missing, can be repeated, and counts only once it is read
//! back. No version, id or own setting of the target is replaced, and only `locks` writes to the source.

mod aliases;
mod associations;
mod canonical;
mod client;
mod client_config;
mod client_ids;
mod client_lists;
mod client_mode;
mod client_versions;
mod contexts;
mod descriptor;
mod encryption;
mod failback;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod import;
mod judge;
mod key_index;
mod key_subjects;
mod keys;
mod lag;
mod listing;
mod locate;
mod locks;
mod modes;
#[cfg(test)]
mod modes_test;
mod paging;
mod pass;
mod plan;
mod reader;
mod register;
mod registries;
mod replication;
mod report;
mod reprints;
mod resolver;
mod schema;
mod settings;
mod settings_sync;
mod subject_sync;
mod threads;

pub use client::{Registry, is_outage};
pub use failback::Failback;
#[cfg(feature = "fuzz")]
pub use fuzz::fuzz;
pub use judge::{Judge, Verdict};
pub use key_subjects::topics_with_key_subjects;
pub use keys::KeyedTopic;
pub use locks::{detect_two_writable, lock_at_source, lock_at_target};
pub use modes::{
    check_import, end_left_imports, end_referenced_imports, foresee_import, make_writable, registration_obstacle,
    shared_subjects, subjects_at_target, try_import,
};
pub use pass::{Pass, Role, Scope};
pub use registries::Registries;
pub use report::{Finding, FindingKind, Report};
pub use resolver::Resolver;
pub use threads::map as map_in_threads;
