//! A data directory on a real disk: sled for the maps, files beside it, and the `fsync` that sled omits.
//!
//! # Gaps in sled
//!
//! `flush` writes with `sync_file_range`, which flushes neither the disk's cache nor the file size. Therefore
//! `sync_data` on sled's file follows each flush.
//!
//! sled stores a page above a quarter segment (128 KiB) in a separate file under `blobs/`, which it never syncs.
//! Therefore values must be so small that a leaf of sixteen values stays far below that size (`disk` cuts entries into
//! pieces).
//!
//! If sled cannot read the end of its file, it continues without it. `sync_counter` detects this.

use std::fs::{self, File};
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use common::blocking::Blocking;
use parking_lot::Mutex;
use sled::{Batch, Db, IVec};

use super::backend::{Pairs, Storage, Tree};
use super::durable_file::{self, sync_dir};
use super::sync_counter::SyncCounter;
use crate::types::settings::OpenError;

/// sled's directory within the data directory.
pub(crate) const DIR: &str = "log";
/// The key of the sync counter, in sled's default tree.
const SYNCS: &str = "syncs";
/// sled's default is a gigabyte, but the log is short.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// How long to wait for the lock of a directory: a killed predecessor or sled's own threads may still hold it.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// An open directory. Closed when the last owner drops it.
#[derive(Debug)]
pub struct SledDir {
    dir: PathBuf,
    db: Db,
    log: sled::Tree,
    meta: sled::Tree,
    /// sled's file, for the `fsync` that sled omits.
    file: File,
    /// The sync counter. Locked during a sync.
    sync_counter: Mutex<SyncCounter>,
}

impl SledDir {
    /// Whether the directory contains a log.
    pub fn exists(dir: &Path) -> bool {
        dir.join(DIR).join("db").exists()
    }

    /// Opens or creates the directory.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let io = |doing| move |error| OpenError::Io { dir: dir.to_owned(), doing, error };
        let path = dir.join(DIR);
        fs::create_dir_all(&path).map_err(io("creating it"))?;
        let db = open_sled(&path).map_err(|error| explain(dir, error))?;
        let sled_failed = |error| explain(dir, error);
        let log = db.open_tree("log").map_err(sled_failed)?;
        let meta = db.open_tree("meta").map_err(sled_failed)?;
        let file = File::open(path.join("db")).map_err(io("opening sled's file"))?;
        let sync_counter = SyncCounter::open(dir).map_err(io("opening the file `syncs`"))?;
        let found = db.get(SYNCS).map_err(sled_failed)?.and_then(|count| count.as_ref().try_into().ok());
        let found = found.map_or(0, u64::from_be_bytes);
        if found < sync_counter.count() {
            let what = format!(
                "its end is lost: it was synced {} times, but contains only {found} syncs",
                sync_counter.count()
            );
            return Err(OpenError::Damaged { dir: dir.to_owned(), what });
        }
        let opened = Self { dir: dir.to_owned(), db, log, meta, file, sync_counter: Mutex::new(sync_counter) };
        opened.sync().map_err(io("the first sync"))?;
        // Sync the names of the directory itself, of sled's directory, and of the files in it.
        let above = dir.canonicalize().ok().and_then(|dir| dir.parent().map(PathBuf::from));
        for dir in [Some(path.clone()), Some(dir.to_owned()), above].into_iter().flatten() {
            sync_dir(&dir).map_err(io("syncing its directories"))?;
        }
        Ok(opened)
    }

    fn tree(&self, tree: Tree) -> &sled::Tree {
        match tree {
            Tree::Log => &self.log,
            Tree::Meta => &self.meta,
        }
    }
}

impl Blocking for SledDir {}

impl Storage for SledDir {
    fn get(&self, tree: Tree, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.tree(tree).get(key)?.map(|value| value.to_vec()))
    }

    fn range(&self, tree: Tree, range: RangeInclusive<&[u8]>) -> Pairs<'_> {
        let bytes = |(key, value): (IVec, IVec)| (key.to_vec(), value.to_vec());
        Box::new(self.tree(tree).range(range).map(move |pair| pair.map(bytes).map_err(io::Error::from)))
    }

    fn write(&self, tree: Tree, changes: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> io::Result<()> {
        let mut batch = Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        self.tree(tree).apply_batch(batch).map_err(io::Error::from)
    }

    fn sync(&self) -> io::Result<()> {
        let mut sync_counter = self.sync_counter.lock();
        let count = sync_counter.count() + 1;
        self.db.insert(SYNCS, &count.to_be_bytes())?;
        self.db.flush()?;
        self.file.sync_data()?;
        sync_counter.note(count)
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        durable_file::read(&self.dir.join(name))
    }

    fn replace_file(&self, name: &str, parts: &[&[u8]]) -> io::Result<()> {
        durable_file::replace(&self.dir.join(name), parts)
    }

    fn room(&self) -> Option<u64> {
        let disk = rustix::fs::statvfs(&self.dir).ok()?;
        Some(disk.f_bavail.saturating_mul(disk.f_frsize))
    }
}

fn open_sled(path: &Path) -> sled::Result<Db> {
    let give_up = Instant::now() + LOCK_TIMEOUT;
    loop {
        let config = sled::Config::new().path(path).cache_capacity(CACHE_BYTES).flush_every_ms(None);
        match config.open() {
            Err(error) if is_lock(&error) && Instant::now() < give_up => sleep(Duration::from_millis(50)),
            result => return result,
        }
    }
}

/// Whether a process has opened the log of a directory: sled holds a lock on its file.
pub(crate) fn is_in_use(dir: &Path) -> io::Result<bool> {
    let file = File::open(dir.join(DIR).join("db"))?;
    let give_up = Instant::now() + LOCK_TIMEOUT;
    loop {
        match rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(false),
            Err(rustix::io::Errno::WOULDBLOCK) if Instant::now() < give_up => sleep(Duration::from_millis(50)),
            Err(rustix::io::Errno::WOULDBLOCK) => return Ok(true),
            Err(error) => return Err(error.into()),
        }
    }
}

/// sled reports this only as text (`Config::try_lock`).
fn is_lock(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}

fn explain(dir: &Path, error: sled::Error) -> OpenError {
    let dir = dir.to_owned();
    if is_lock(&error) {
        return OpenError::InUse { dir };
    }
    match error {
        sled::Error::Io(error) => OpenError::Io { dir, doing: "opening its log", error },
        // The text of sled's own error ends with an empty backtrace.
        sled::Error::Corruption { .. } => OpenError::Damaged { dir, what: "a checksum does not match".to_owned() },
        error => OpenError::Damaged { dir, what: error.to_string() },
    }
}
