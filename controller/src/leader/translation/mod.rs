//! Translates offsets between a topic and its copy, for group syncs, purges and `offset translate`. It commits nothing.
//! `docs/design/groups.md` has a worked example.
//!
//! - `translate` maps the offsets of one route, by its offset syncs (`offset_map`) or by fetching (`search`, `scan`).
//! - `pair` combines both directions and the records of other producers. `flows` describes them, and `first_unread`
//!   decides.
//! - `lookup` does that for offsets that an operator names.

mod classify;
pub(crate) mod cluster;
mod first_unread;
pub(crate) mod flows;
mod log_index;
pub(crate) mod lookup;
mod offset_map;
pub(crate) mod pair;
mod partition_pair;
mod range_set;
mod response_cache;
mod run;
pub(crate) mod scan;
mod search;
pub(crate) mod translate;
mod translators;
