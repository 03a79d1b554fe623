//! `replisome controller restore`: creates a data directory from a backup.

use std::path::PathBuf;

use common::file;
use raft::{self, Backup, BackupOf};

use super::untouched;
use crate::config_file::ControllerFile;
use crate::output::failure::Failure;
use crate::{daemon, output};

/// A backup has about 70 bytes for each partition, so this is enough for more than a million.
const BACKUP_MIB_MAX: u64 = 128;

/// The flags of `controller restore`.
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = "\
Stop the controllers of the lost fleet for good before you run this command. This controller must not run either, and \
its data-dir must be empty.\n\nThe result is a fleet of this one controller, with the same fleet id. Start it, then \
add the others, each with an empty data directory. Changes after the backup are lost. Workers register again.")]
pub struct RestoreArgs {
    /// Configuration file of this controller, such as controller.toml; optional if environment variables set all
    /// required keys
    #[arg(long, value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// The backup file
    file: PathBuf,
}

pub fn restore(args: &RestoreArgs) -> Result<(), Failure> {
    let config = ControllerFile::load(args.config.as_deref(), true)?;
    let name = args.file.display();
    let bytes = file::read(&args.file, BACKUP_MIB_MAX)
        .map_err(|error| Failure::usage(format!("{name}: can't be read: {error}")))?;
    let backup = Backup::from_bytes(&bytes).map_err(|error| Failure::usage(format!("{name}: {error}")))?;
    let settings = config.raft_settings();
    daemon::create_private_files();
    let BackupOf { fleet, revision, .. } = raft::restore(&settings, backup).map_err(|error| untouched(&error))?;
    let (dir, node) = (settings.dir.display(), settings.node);
    let told = output::result(format!("fleet {fleet} restored to {dir} as of revision {revision}"));
    output::note(format!(
        "note: controller {node} decides alone now. Start it, then add the others, each with an empty data directory: \
         `replisome controller add ID --address HOST:PORT`"
    ));
    told
}
