//! Translates offsets between a topic and its copy, for group syncs, purges and `offset translate`. It commits nothing.
//! `docs/design/groups.md` has a worked example.
//!
//! - `translate` maps the offsets of one route, by its offset syncs (`offset_map`) or by fetching (`search`, `scan`).
//! - `pair` combines both directions and the records of other producers. `flows` describes them, and `first_unread`
//!   decides.
//! - `offset` has a type for the offsets of each cluster, so that they cannot be mixed up.

mod classify;
pub mod cluster;
mod first_unread;
pub mod flows;
pub mod group_offset;
mod log_index;
pub mod offset;
mod offset_map;
pub mod pair;
pub mod partition_pair;
mod range_set;
mod response_cache;
mod run;
pub mod scan;
mod search;
pub mod translate;
mod translators;
