//! What a browser can ask for: the parameters of a page, and changes.

pub mod action;
pub mod query;
