//! The controller assigns partitions to workers. It owns the replicated table and the decisions about it, and never
//! copies records.
//!
//! ```text
//!             Kafka facts        operators' commands        workers' inventories
//!                  \                    |                        /
//!   leader/         topics  ->  CommandLog.propose  <-  sessions, reconcile
//!                                       |                   ^
//!   state/ (pure)               State::apply                | moves
//!                                       |                   |
//!   planner/ (pure)                     +--->  plan(&PlanInput) -> Plan
//!                                       |
//!   leader/                            push  ->  one whole snapshot to each worker that changed
//! ```
//!
//! `state` and `planner` are islands: pure functions of values, without a clock, randomness, I/O or async, and only
//! with ordered maps. So every controller that applies the same commands has the same table, and tests can compare
//! plans as text. `leader` is the only part that acts, and it runs only on the leader.

pub mod api;
pub mod command_log;
pub mod compare;
pub mod condition;
pub mod coverage;
pub mod leader;
pub mod metrics;
pub mod name_matcher;
pub mod node;
pub mod pattern_syntax;
pub mod planner;
pub mod raft;
#[cfg(test)]
mod seeded_test;
pub mod state;
pub mod state_topics;
pub mod switch;
pub mod topology;
