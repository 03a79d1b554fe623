//! Repairs a data directory whose log sled cannot open, if that is possible without losing data.
//!
//! sled writes `snap.*` files in place, only to open faster, and checks their checksum. If a power failure or the disk
//! damaged such a file, sled cannot open the log at all. These files contain nothing that `db` does not contain.
//! Without them sled reads all of `db` that is readable, and `sync_counter` detects whether something is missing. So the
//! repair moves them to a directory beside the log. It deletes nothing.
//!
//! When sled opens a log, it immediately overwrites unreadable parts with zeros. Therefore the repair tries everything
//! on a copy first, and leaves a log with other damage unchanged.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::data_dir::{DataDir, log_is_gone, lost};
use super::disk::Disk;
use super::durable_file::sync_dir;
use super::sled_dir::{self, SledDir};
use super::store_id::StoreId;
use crate::types::settings::OpenError;

/// The prefix of sled's files that are not needed.
const SNAPSHOTS: &str = "snap.";
/// The directory of the copy.
const TRIAL: &str = "repair.trial";

/// The result of a repair.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Repaired {
    /// The original error and the moved files; `None` if the log was intact.
    pub aside: Option<Aside>,
    /// The index of the first and the last log entry, if any.
    pub entries: Option<(u64, u64)>,
    /// The term of the stored vote, if any.
    pub term: Option<u64>,
}

/// Files that were moved away.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Aside {
    /// The original error of sled.
    pub what: String,
    /// The new directory of the files.
    pub dir: PathBuf,
    pub files: Vec<String>,
}

/// Checks whether a node's data directory opens, and repairs it if that is possible without losing data. Blocks.
///
/// # Errors
/// If a process uses the directory, or the damage cannot be repaired. The directory is then unchanged.
pub fn repair(dir: &Path, node: u64) -> Result<Repaired, OpenError> {
    if !SledDir::exists(dir) {
        let problem = match StoreId::exists(dir) {
            true => log_is_gone(node),
            false => "it contains no log: correct data-dir".to_owned(),
        };
        return Err(OpenError::Refused { dir: dir.to_owned(), problem });
    }
    let io = |doing| move |error| OpenError::Io { dir: dir.to_owned(), doing, error };
    if sled_dir::is_in_use(dir).map_err(io("checking whether a process uses it"))? {
        return Err(OpenError::InUse { dir: dir.to_owned() });
    }
    let trial = |keeps: &dyn Fn(&str) -> bool| {
        let copy = dir.join(TRIAL);
        let made = make_copy(dir, &copy, keeps).map_err(io("copying it for a trial"));
        let found = made.map(|()| look(&copy, || DataDir::open(&copy, node).map(|data| data.disk)));
        fs::remove_dir_all(&copy).map_err(io("removing the copy"))?;
        found
    };
    match trial(&|_| true)? {
        Err(OpenError::Damaged { what, .. }) => {
            let files = snapshots(&dir.join(sled_dir::DIR)).map_err(io("looking for files to move"))?;
            if files.is_empty() || trial(&|name| !name.starts_with(SNAPSHOTS))?.is_err() {
                let problem =
                    format!("its log is damaged beyond repair ({what}) and was left unchanged. {}", lost(node));
                return Err(OpenError::Refused { dir: dir.to_owned(), problem });
            }
            set_aside(dir, node, what, files)
        }
        // Report the original directory, not its copy.
        Err(OpenError::Refused { problem, .. }) => Err(OpenError::Refused { dir: dir.to_owned(), problem }),
        found => found,
    }
}

/// Opens a log and reads all entries.
fn look(dir: &Path, open: impl FnOnce() -> Result<Disk, OpenError>) -> Result<Repaired, OpenError> {
    let damaged = |what: String| OpenError::Damaged { dir: dir.to_owned(), what };
    // sled may also panic on data that it cannot read.
    let disk = catch_unwind(AssertUnwindSafe(open)).unwrap_or_else(|_| Err(damaged("sled panicked".to_owned())))?;
    let read =
        || Ok(Repaired { aside: None, entries: disk.check()?, term: disk.vote()?.map(|vote| vote.leader_id.term) });
    read().map_err(|error: io::Error| damaged(error.to_string()))
}

fn set_aside(dir: &Path, node: u64, what: String, files: Vec<String>) -> Result<Repaired, OpenError> {
    let io = |doing| move |error| OpenError::Io { dir: dir.to_owned(), doing, error };
    let log = dir.join(sled_dir::DIR);
    let mut numbers = (1..).map(|number| dir.join(format!("aside-{number}")));
    let aside = numbers.find(|path| !path.exists()).expect("there is a number that no directory has");
    fs::create_dir(&aside).map_err(io("creating a directory for the files"))?;
    for name in &files {
        fs::rename(log.join(name), aside.join(name)).map_err(io("moving the files"))?;
    }
    for dir in [&aside, &log, dir] {
        sync_dir(dir).map_err(io("syncing the directories"))?;
    }
    let found = look(dir, || DataDir::open(dir, node).map(|data| data.disk))?;
    Ok(Repaired { aside: Some(Aside { what, dir: aside, files }), ..found })
}

fn snapshots(log: &Path) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    for file in fs::read_dir(log)? {
        let name = file?.file_name().to_string_lossy().into_owned();
        if name.starts_with(SNAPSHOTS) {
            found.push(name);
        }
    }
    found.sort();
    Ok(found)
}

/// Copies a data directory without those files of sled for which `keeps` returns false.
fn make_copy(dir: &Path, copy: &Path, keeps: &dyn Fn(&str) -> bool) -> io::Result<()> {
    if copy.exists() {
        fs::remove_dir_all(copy)?;
    }
    for place in ["", sled_dir::DIR] {
        fs::create_dir_all(copy.join(place))?;
        for file in fs::read_dir(dir.join(place))? {
            let file = file?;
            let is_kept = place.is_empty() || keeps(&file.file_name().to_string_lossy());
            if file.file_type()?.is_file() && is_kept {
                fs::copy(file.path(), copy.join(place).join(file.file_name()))?;
            }
        }
    }
    Ok(())
}
