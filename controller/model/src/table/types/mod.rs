//! The input and the output of the table, as plain data.

pub mod audit;
pub mod checkpoint;
pub mod command;
pub mod event;
pub mod feature;
pub mod fence;
pub mod format;
pub mod handover;
pub mod leader_racks;
pub mod outcome;
pub mod request_id;
pub mod schema_ids;
pub mod switch;
pub mod synced;
pub mod tombstones;
pub mod two_way;
