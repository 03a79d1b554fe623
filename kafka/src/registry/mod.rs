//! Replicates schemas between two registries with Confluent's API. All calls block.
//!
//! ```text
//!   resolver   one id of a record, for workers ──┐                   ┌─ import     the same id, through `modes`
//!                                                ├──> replication ───┤
//!   pass       all subjects, for the leader ─────┘         │         └─ register   an id of the target's choice
//!                                                          v
//!   pure: schema, names, contexts, plan, report         reader ──> client ──> transport ──> limiter, session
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
//! back. No version, id or own setting of the target is replaced, and the source is only read.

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
mod import;
mod judge;
mod key_index;
mod key_subjects;
mod keys;
mod lag;
#[cfg(feature = "librdkafka")]
mod limiter;
mod listing;
mod locate;
mod modes;
#[cfg(test)]
mod modes_test;
mod names;
mod paging;
mod pass;
mod plan;
#[cfg(feature = "librdkafka")]
mod rate;
mod reader;
mod register;
mod registries;
mod replication;
mod report;
mod reprints;
mod resolver;
mod response;
mod schema;
#[cfg(feature = "librdkafka")]
mod session;
mod settings;
mod settings_sync;
mod subject_sync;
mod threads;
#[cfg(feature = "librdkafka")]
mod transport;

pub use client::Registry;
pub use failback::Failback;
pub use judge::{Judge, Verdict};
pub use key_subjects::topics_with_key_subjects;
pub use keys::KeyedTopic;
pub use modes::{
    check_import, end_left_imports, end_referenced_imports, foresee_import, make_writable, registration_obstacle,
    shared_subjects, try_import,
};
pub use names::{Contexts, NamePatterns, check_options};
pub use pass::{Pass, Role, Scope};
pub use registries::Registries;
pub use report::{Finding, FindingKind, Report};
pub use resolver::Resolver;
#[cfg(feature = "fuzz")]
pub use response::fuzz;
pub use threads::map as map_in_threads;
#[cfg(feature = "librdkafka")]
pub(crate) use transport::HttpTransport;
