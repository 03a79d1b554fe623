//! The protocol between nodes under faults: lost messages, late messages, deposed leaders, and wrong input from users
//! and from other kinds of nodes.

mod claims;
mod conflicts;
mod files;
mod leaders;
mod mass_loss;
mod refusals;
mod releases;
mod snapshots;
