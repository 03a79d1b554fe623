//! Translates offsets between a topic and its copy, for group syncs, purges and `offset translate`. It commits nothing.
//! `docs/design/groups.md` has a worked example.
//!
//! - `translate` maps the offsets of one route, by its offset syncs (`offset_map`) or by fetching (`search`, `scan`).
//! - `pair` combines both directions and the records of other producers. `flows` describes them, and `first_unread`
//!   decides.
//! - `lookup` does that for offsets that an operator names.

mod classify;
pub mod cluster;
mod first_unread;
pub mod flows;
mod log_index;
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
