//! The blocking requests of lanes: claims, checks and commits (`committer`), and end offsets (`ends`). They run in
//! threads of their own, and combine the partitions of all routes between two clusters.

mod checks;
pub mod committer;
pub mod cut_off;
pub mod ends;
pub mod limits;
mod producer_expiry;
pub mod queue;
pub mod request;
mod rules;
