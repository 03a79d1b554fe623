//! The table of a fleet, and all decisions that need nothing else. Pure: values in, values out.
//!
//! It may use `common`, `proto` and `kafka/core`. It sends no request and reads no clock, so every controller that applies
//! the same commands has the same table.
//!
//! ```text
//!   table/          the replicated state, its commands, and its stored formats
//!   planner/        which worker gets each partition
//!   topology/       which routes read and write each topic
//!   condition/      the codes of all findings, and what follows from each
//!   audit/          what follows from the reports of `verify --follow`
//!   coverage/       what the patterns of a route select
//!   fence/          which ACLs keep applications from writing to a standby
//!   switch/         the state machine of a switch; `controller/server` executes its steps
//!   derived.rs      values that many routes read, computed once between two commands
//!   vec_map.rs      a map that takes little memory for few entries
//!   command_log.rs  how the leader proposes commands; `controller/raft` implements it
//! ```

pub mod audit;
pub mod command_log;
pub mod condition;
pub mod coverage;
mod derived;
pub mod fence;
pub mod name_matcher;
pub mod pattern_syntax;
pub mod planner;
pub mod state_topics;
pub mod switch;
pub mod table;
pub mod topology;
pub mod vec_map;
