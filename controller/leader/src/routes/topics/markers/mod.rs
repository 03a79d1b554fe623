//! The transaction markers that identical offsets add to a target topic.
//!
//! `survey` measures them. `watch` holds a topic whose records they would push out, and `report` and `check` tell the
//! operator.

pub mod check;
mod report;
mod survey;
pub(crate) mod watch;

pub use check::{Markers, check, notes};
