//! `replisome controller repair`: repairs a data directory that does not open.

use std::path::PathBuf;

use raft::{self, Aside, Repaired};

use super::untouched;
use crate::config_file::ControllerFile;
use crate::output::failure::Failure;
use crate::{daemon, output};

/// The flags of `controller repair`.
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = "\
Stop the controller first. The command moves files that prevent the log from opening to data-dir/aside-N, if they \
contain no data of their own. It deletes nothing, and leaves a log with other damage unchanged.")]
pub struct RepairArgs {
    /// Configuration file of the controller, such as controller.toml; optional if environment variables set all
    /// required keys
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Repairs the data directory and prints a report.
pub fn repair(args: &RepairArgs) -> Result<(), Failure> {
    let settings = ControllerFile::load(args.config.as_deref(), true)?.raft_settings();
    daemon::create_private_files();
    let Repaired { aside, entries, term } =
        raft::repair(&settings.dir, settings.node).map_err(|error| untouched(&error))?;
    let dir = settings.dir.display();
    let log = match (entries, term) {
        (_, None) => "an empty log".to_owned(),
        (None, Some(term)) => format!("no entries behind its snapshot, and a vote of term {term}"),
        (Some((first, last)), Some(term)) => format!("entries {first} to {last}, and a vote of term {term}"),
    };
    match aside {
        None => output::result(format!("{dir} is intact: {log}; nothing was changed")),
        Some(Aside { what, dir: aside, files }) => {
            output::result(format!("the log in {dir} did not open: {what}"))?;
            output::result(format!("moved to {}: {}", aside.display(), files.join(", ")))?;
            output::result(format!("the log opens without these files and is intact: {log}. Start the controller"))
        }
    }
}
