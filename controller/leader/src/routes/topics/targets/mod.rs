//! Whether a target topic must be created, grown or deleted (`decide`), and the requests that do so.

pub(crate) mod create;
pub mod decide;
#[cfg(test)]
mod decide_test;
pub(crate) mod deletions;
pub(crate) mod missing;
pub(crate) mod validation;
