//! Keeps records from being copied back and forth.
//!
//! `conflicts` compares a route with the others of its fleet. `opposite` finds other mirrors and fleets, by the offsets
//! that `announcement` stores.

pub(crate) mod announcement;
pub(crate) mod conflicts;
pub(crate) mod opposite;
