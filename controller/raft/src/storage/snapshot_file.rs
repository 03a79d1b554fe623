//! Stores one snapshot: the whole table at one log index, in a file beside sled.
//!
//! ```text
//! format (1 byte) | postcard (`SnapshotMeta`, the table's bytes) | CRC-32 of everything before, little endian
//! ```
//!
//! A new snapshot replaces the old one by a rename, so there is always a complete one.
//!
//! # Purges wait for the snapshot
//!
//! When a leader's snapshot arrives, openraft installs it in a separate task and purges the log up to it at the same
//! time. A crash between the two would leave a log without a beginning. Therefore a purge waits until the file covers
//! the entries that it removes.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::backend::Storage;
use super::checksum;
use crate::types::{LogId, SnapshotMeta, StoredSnapshot, decode, encode};

const FILE: &str = "table.snapshot";

#[derive(Debug)]
pub(crate) struct SnapshotFile {
    pub storage: Arc<dyn Storage>,
    kept: Mutex<Kept>,
    changed: Notify,
}

/// The known content of the file.
#[derive(Debug, Default)]
struct Kept {
    /// The last entry that the file covers. A local snapshot is built in the background, so one from the leader may be
    /// newer.
    newest: Option<LogId>,
    /// The format of its table.
    format: u8,
    coming: Coming,
}

/// Whether a leader has sent a snapshot since the start.
#[derive(Debug, Default)]
enum Coming {
    #[default]
    Nothing,
    Snapshot,
    /// The snapshot could not be stored.
    Failed(String),
}

/// How long a purge waits for a snapshot that is being stored. Tables have a few MiB.
const TIMEOUT: Duration = Duration::from_secs(60);

impl SnapshotFile {
    /// Opens the file and returns its content. Blocks.
    pub fn open(storage: Arc<dyn Storage>) -> io::Result<(Self, Option<StoredSnapshot>)> {
        let file = Self { storage, kept: Mutex::default(), changed: Notify::new() };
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
        self.changed.notify_waiters();
        Ok(())
    }

    /// The format of the stored table; 0 without a snapshot.
    pub fn format(&self) -> u8 {
        self.kept().format
    }

    /// The leader has started to send a snapshot.
    pub fn announce(&self) {
        self.kept().coming = Coming::Snapshot;
    }

    /// The leader's snapshot could not be stored.
    pub fn fail(&self, error: &io::Error) {
        self.kept().coming = Coming::Failed(error.to_string());
        self.changed.notify_waiters();
    }

    /// Waits until the file covers `upto`, if a snapshot that covers it may be arriving.
    ///
    /// # Errors
    /// If the snapshot could not be stored. The log must then not be purged.
    pub async fn wait_for(&self, upto: LogId) -> io::Result<()> {
        let kept = async {
            loop {
                let mut changed = pin!(self.changed.notified());
                changed.as_mut().enable();
                match self.covers(upto) {
                    Some(outcome) => return outcome,
                    None => changed.await,
                }
            }
        };
        let late = || io::Error::new(io::ErrorKind::TimedOut, "the leader's snapshot is not stored yet");
        timeout(TIMEOUT, kept).await.unwrap_or_else(|_| Err(late()))
    }

    /// Whether the log may be purged up to `upto`; `None` while a snapshot that covers it may be arriving.
    fn covers(&self, upto: LogId) -> Option<io::Result<()>> {
        let kept = self.kept();
        match &kept.coming {
            Coming::Snapshot if kept.newest < Some(upto) => None,
            Coming::Failed(error) if kept.newest < Some(upto) => {
                Some(Err(io::Error::other(format!("the leader's snapshot could not be stored: {error}"))))
            }
            _ => Some(Ok(())),
        }
    }
}

fn format_of(table: &[u8]) -> u8 {
    table.first().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use openraft::testing::blank_ent;
    use tempfile::TempDir;

    use super::*;
    use crate::storage::sled_dir::SledDir;
    use crate::types::Types;

    fn at(index: u64) -> LogId {
        blank_ent::<Types>(1, 1, index).log_id
    }

    fn covering(index: u64) -> SnapshotMeta {
        SnapshotMeta { last_log_id: Some(at(index)), ..SnapshotMeta::default() }
    }

    fn file() -> (TempDir, SnapshotFile) {
        let dir = tempfile::tempdir().expect("a directory");
        let storage = Arc::new(SledDir::open(dir.path()).expect("it opens"));
        let file = SnapshotFile::open(storage).expect("it opens").0;
        (dir, file)
    }

    #[tokio::test]
    async fn a_purge_waits_until_an_arriving_snapshot_is_stored() {
        let (_dir, file) = file();
        file.announce();
        let mut waiting = pin!(file.wait_for(at(20)));
        assert!(waiting.as_mut().now_or_never().is_none());
        file.save(&covering(19), b"older").expect("kept");
        assert!(waiting.as_mut().now_or_never().is_none(), "19 is not 20");
        file.save(&covering(20), b"table").expect("kept");
        assert!(waiting.now_or_never().is_some_and(|kept| kept.is_ok()));
    }

    #[tokio::test]
    async fn a_purge_fails_if_the_snapshot_could_not_be_stored() {
        let (_dir, file) = file();
        file.save(&covering(10), b"table").expect("kept");
        file.announce();
        file.fail(&io::Error::other("no space left"));
        assert!(file.wait_for(at(20)).await.expect_err("not kept").to_string().contains("no space left"));
        file.wait_for(at(10)).await.expect("it is covered");
    }
}
