//! Counts syncs of the log outside of the log. If sled cannot read the end of its file, it assumes an interrupted write
//! and continues without that end, whatever its length, even if it was synced. Therefore each sync is counted in sled
//! and in this file. A log that opens with a lower count has lost data.
//!
//! This file is never synced itself. After a power failure its count can be too low, but never too high.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::checksum;

/// The file name in the data directory.
pub(crate) const FILE: &str = "syncs";
/// The count and its checksum.
const BYTES: usize = 12;

#[derive(Debug)]
pub(crate) struct SyncCounter {
    file: File,
    count: u64,
}

impl SyncCounter {
    /// Opens or creates the file of a directory. An unreadable file counts as zero.
    pub fn open(dir: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(dir.join(FILE))?;
        let mut bytes = [0; BYTES];
        let is_read = file.read_exact_at(&mut bytes, 0).is_ok();
        let known = if is_read { checksum::checked(&bytes).and_then(|count| count.try_into().ok()) } else { None };
        Ok(Self { file, count: known.map_or(0, u64::from_be_bytes) })
    }

    /// The minimum number of syncs.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Stores the number of syncs.
    pub fn note(&mut self, count: u64) -> io::Result<()> {
        let count_bytes = count.to_be_bytes();
        self.file.write_all_at(&[&count_bytes[..], &checksum::of(&count_bytes)].concat(), 0)?;
        self.count = count;
        Ok(())
    }
}
