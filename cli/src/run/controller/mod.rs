//! `replisome controller run`, and the commands for the data directory of a stopped controller.
//!
//! ```text
//! run      config_file -> port for metrics -> controller::node::run -- signal --> stop leading, complete requests, end
//! restore  config_file, backup -> raft::restore -> a data directory
//! repair   config_file -> raft::repair -> a report
//! ```
//!
//! These commands only load the configuration and report results. The `controller` crate does the work.

mod repair;
mod restore;
mod run;

use raft::OpenError;

use crate::output::failure::Failure;

pub use repair::{RepairArgs, repair};
pub use restore::{RestoreArgs, restore};
pub use run::{RunArgs, run};

/// Converts an error of a command that left the data directory unchanged.
fn untouched(error: &OpenError) -> Failure {
    match error {
        OpenError::Settings(_) => Failure::usage(error),
        OpenError::InUse { .. } | OpenError::OlderMember { .. } | OpenError::Refused { .. } => Failure::conflict(error),
        OpenError::Damaged { .. } | OpenError::Io { .. } | OpenError::NotMade { .. } | OpenError::Log { .. } => {
            Failure::failed(error)
        }
    }
}
