//! Creates a data directory from a backup. The new fleet has only this controller and can grow like any other.
//!
//! The log of the restored fleet starts in a greater term than any of the lost fleet. So if a controller of the lost
//! fleet is started again, the restored one tells it that it was removed, because its membership is later.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use common::clock::now_ms;
use model::table::beyond;

use crate::backup::{Backup, BackupOf};
use crate::storage::backend::Storage;
use crate::storage::disk::Disk;
use crate::storage::sled_dir::SledDir;
use crate::storage::snapshot_file::SnapshotFile;
use crate::storage::store_id::StoreId;
use crate::types::settings::{OpenError, RaftSettings};
use crate::types::{LeaderId, LogId, Member, Membership, SnapshotMeta, StoredMembership, Vote};

/// The actor of the restore in the event history.
const ACTOR: &str = "controller restore";
/// A directory that some file systems create at their root.
const NOT_OURS: &str = "lost+found";

/// Creates the data directory of a controller from a backup. The directory must be absent or empty. The file `store` is
/// written last, so a start refuses the result of an interrupted restore. Blocks.
///
/// # Errors
/// With the directory and the fix.
pub fn restore(settings: &RaftSettings, backup: Backup) -> Result<BackupOf, OpenError> {
    settings.validate()?;
    let dir = &settings.dir;
    let io = |doing| move |error| OpenError::Io { dir: dir.clone(), doing, error };
    if !is_empty(dir).map_err(io("reading it"))? {
        let problem = "it is not empty, and a backup can only be restored into an empty directory: use another data-dir, \
                       or move its content away";
        return Err(OpenError::Refused { dir: dir.clone(), problem: problem.to_owned() });
    }
    write(settings, backup).or_else(|error| {
        if matches!(error, OpenError::InUse { .. }) {
            return Err(error);
        }
        // A partial directory could neither be started nor be used for another restore.
        clear(dir).map_err(io("removing the partial restore"))?;
        Err(match error {
            OpenError::Io { doing, error, .. } => OpenError::NotMade { dir: dir.clone(), doing, error },
            other => other,
        })
    })
}

/// Writes the data directory, and closes it even after an error.
fn write(settings: &RaftSettings, backup: Backup) -> Result<BackupOf, OpenError> {
    let dir = &settings.dir;
    let io = |doing| move |error| OpenError::Io { dir: dir.clone(), doing, error };
    let Backup { of, mut table } = backup;
    let time_ms = now_ms();
    table.restore(time_ms, ACTOR);
    let id = StoreId::generate(settings.node);
    let term = beyond(of.term, time_ms);
    let last = LogId { leader_id: LeaderId { term, node_id: id.node }, index: of.applied };
    let member = Member { address: settings.advertise.clone(), store: id.store.clone() };
    let membership = Membership::from(BTreeMap::from([(id.node, member)]));
    let meta = SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::new(Some(last), membership) };
    let storage: Arc<dyn Storage> = Arc::new(SledDir::open(dir)?);
    let disk = Disk::open(storage.clone()).map_err(io("opening its log"))?;
    disk.save_vote(&Vote::new(term, id.node)).map_err(io("writing its vote"))?;
    let (file, _) = SnapshotFile::open(storage.clone()).map_err(io("opening its snapshot"))?;
    file.save(&meta, &table.to_bytes()).map_err(io("writing the table"))?;
    disk.purge(last).map_err(io("writing the start of its log"))?;
    id.save(&*storage, dir)?;
    Ok(of)
}

/// Empties a directory that was empty before the restore.
fn clear(dir: &Path) -> io::Result<()> {
    let files = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        files => files?,
    };
    for file in files {
        let file = file?;
        match file.file_type()?.is_dir() {
            _ if file.file_name() == NOT_OURS => {}
            true => fs::remove_dir_all(file.path())?,
            false => fs::remove_file(file.path())?,
        }
    }
    Ok(())
}

fn is_empty(dir: &Path) -> io::Result<bool> {
    match fs::read_dir(dir) {
        Ok(mut files) => Ok(files.all(|file| file.is_ok_and(|file| file.file_name() == NOT_OURS))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}
