//! `replisome mirror`, which replaces MirrorMaker 1. It runs the leader and the worker of a fleet in one process. All
//! persistent state is in Kafka.
//!
//! ```text
//! args, config, whitelist   read the configuration       (no broker needed)
//!        |
//!    preflight              check both clusters          (addresses, group, offsets, partitions)
//!        |
//!       run                 run leader and worker        (controller, worker)
//!        |
//!      watch                continue, finish or stop     (pure)  -- progress, summary: output
//! ```
//!
//! Owns: the command line of MirrorMaker 1, and when a mirror ends. Never does: assign or copy partitions, or store offsets.

mod args;
mod backlog;
mod cluster;
mod config;
mod preflight;
mod process;
mod progress;
mod run;
mod same_cluster;
mod summary;
mod topic_metrics;
mod totals;
mod watch;
pub mod whitelist;

pub use args::MirrorArgs;
pub use run::run;
