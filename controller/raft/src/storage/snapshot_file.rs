//! Stores one snapshot: the whole table at one log index, in a file beside sled.
//!
//! ```text
//! format (1 byte) | postcard (`SnapshotMeta`, the table's bytes) | CRC-32 of everything before, little endian
//! ```
//!
//! A new snapshot replaces the old one by a rename, so there is always a complete one.

use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::backend::Storage;
use super::checksum;
use crate::types::{LogId, SnapshotMeta, StoredSnapshot, decode, encode};

const FILE: &str = "table.snapshot";

#[derive(Debug)]
pub(crate) struct SnapshotFile {
    pub storage: Arc<dyn Storage>,
    kept: Mutex<Kept>,
}

/// The known content of the file.
#[derive(Debug, Default)]
struct Kept {
    /// The last entry that the file covers. A local snapshot is built in the background, so one from the leader may be
    /// newer.
    newest: Option<LogId>,
    /// The format of its table.
    format: u8,
}

impl SnapshotFile {
    /// Opens the file and returns its content. Blocks.
    pub fn open(storage: Arc<dyn Storage>) -> io::Result<(Self, Option<StoredSnapshot>)> {
        let file = Self { storage, kept: Mutex::default() };
        let held = file.load()?;
        if let Some((meta, table)) = &held {
            let mut kept = file.kept();
            (kept.newest, kept.format) = (meta.last_log_id, format_of(table));
        }
        Ok((file, held))
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock()
    }

    /// The content of the file. Blocks.
    pub fn load(&self) -> io::Result<Option<StoredSnapshot>> {
        let _alone = self.kept();
        let Some(bytes) = self.storage.read_file(FILE)? else { return Ok(None) };
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, format!("{FILE} is damaged"));
        decode(checksum::checked(&bytes).ok_or_else(damaged)?).map(Some)
    }

    /// Stores and syncs a snapshot, unless the file already contains a newer one. Blocks.
    pub fn save(&self, meta: &SnapshotMeta, table: &[u8]) -> io::Result<()> {
        let mut kept = self.kept();
        if kept.newest > meta.last_log_id {
            return Ok(());
        }
        let content = encode(&(meta, table));
        self.storage.replace_file(FILE, &[&content, &checksum::of(&content)])?;
        (kept.newest, kept.format) = (meta.last_log_id, format_of(table));
        Ok(())
    }

    /// The format of the stored table; 0 without a snapshot.
    pub fn format(&self) -> u8 {
        self.kept().format
    }
}

fn format_of(table: &[u8]) -> u8 {
    table.first().copied().unwrap_or_default()
}
