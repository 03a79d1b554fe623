//! Limits the size of the log in bytes, and monitors free disk space. openraft limits the number of entries
//! (`RaftTuning`), but one entry can have a mebibyte.

use std::time::Duration;

use tokio::time::sleep;

use super::inner::Inner;
use crate::storage::backend::access;
use crate::storage::disk::{Disk, LOG_BYTES_MAX};

/// How often the size is checked.
const INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);

impl Inner {
    /// Makes a snapshot and purges the log up to it whenever the log is too large.
    pub async fn limit_log(&self) -> ! {
        loop {
            sleep(INTERVAL).await;
            let Some(disk) = self.disk.upgrade() else { continue };
            self.health.has_room(room(&disk).await);
            if disk.log_bytes() <= LOG_BYTES_MAX {
                continue;
            }
            drop(disk);
            let applied = self.metrics().last_applied;
            // These calls fail only after the log has stopped, which also ends the whole node.
            let _ = self.raft.trigger().snapshot().await;
            let wait = self.raft.wait(Some(SNAPSHOT_TIMEOUT));
            let is_made = wait.metrics(|metrics| metrics.snapshot >= applied, "a snapshot").await.is_ok();
            if let Some(applied) = applied.filter(|_| is_made) {
                let _ = self.raft.trigger().purge_log(applied.index).await;
            }
        }
    }
}

async fn room(disk: &Disk) -> Option<u64> {
    let storage = disk.storage.clone();
    access(&*disk.storage, move || Ok(storage.room())).await.ok().flatten()
}
