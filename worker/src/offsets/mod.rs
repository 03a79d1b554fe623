//! Claims, checks and commits.

mod checks;
pub mod committer;
pub mod ends;
pub mod limits;
mod queue;
pub mod request;
mod rules;
