//! Opens a data directory and checks that it belongs to this node and is complete.
//!
//! ```text
//! DIR/store            identity: version, node id, store id
//! DIR/table.snapshot   the table at one log index
//! DIR/log/             sled: the log after that index, and the vote
//! DIR/syncs            how often sled's file was synced
//! ```

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use tokio::time::Instant;

use super::backend::Storage;
use super::disk::Disk;
use super::sled_dir::SledDir;
use super::snapshot_file::SnapshotFile;
use super::store_id::StoreId;
use super::watched::{Health, Watched};
use crate::types::StoredSnapshot;
use crate::types::settings::OpenError;

/// What to do when a node's directory is lost. The fleet must remove the old store first, because a node that returns
/// with an empty directory could vote twice in a term.
pub(crate) fn lost(node: u64) -> String {
    format!(
        "if it is lost for good, replace this controller: `replisome controller remove {node}`; \
         then start it with an empty data directory, and: `replisome controller add {node} --address HOST:PORT`"
    )
}

/// The error for a directory without a log, but with other files of a controller.
pub(crate) fn log_is_gone(node: u64) -> String {
    format!("its log is missing, but its other files exist: put the log back; {}", lost(node))
}

/// The error for a controller whose data directory is not the one that its fleet knows.
pub(crate) fn mistaken_for(node: u64, known: &str, own: &str) -> String {
    format!(
        "the fleet knows controller {node} with another data directory (store {known}, this one is {own}). It was lost \
         or replaced, so this controller cannot take part. Put the old directory back; {}",
        lost(node)
    )
}

/// An open data directory. Locked until both `disk` and `file` are dropped.
#[derive(Debug)]
pub(crate) struct DataDir {
    pub id: StoreId,
    pub disk: Disk,
    pub file: SnapshotFile,
    /// The content of the snapshot file.
    pub held: Option<StoredSnapshot>,
    pub health: Arc<Health>,
}

/// How many syncs are measured at the start.
const PROBES: usize = 20;
/// The measurement stops after this time.
const PROBING_MAX: Duration = Duration::from_secs(2);

impl DataDir {
    /// Opens or creates the directory of a node. Blocks.
    pub fn open(dir: &Path, node: u64) -> Result<Self, OpenError> {
        fs::create_dir_all(dir).map_err(|error| OpenError::Io { dir: dir.to_owned(), doing: "creating it", error })?;
        if StoreId::exists(dir) && !SledDir::exists(dir) {
            // An empty log with the same store id would forget votes that this node gave.
            return Err(OpenError::Refused { dir: dir.to_owned(), problem: log_is_gone(node) });
        }
        Self::on(Arc::new(SledDir::open(dir)?), dir, node)
    }

    /// Opens or initialises a medium for a node. Blocks. `dir` is only used in messages.
    pub fn on(storage: Arc<dyn Storage>, dir: &Path, node: u64) -> Result<Self, OpenError> {
        let io = |doing| move |error| OpenError::Io { dir: dir.to_owned(), doing, error };
        let refuse = |problem: String| Err(OpenError::Refused { dir: dir.to_owned(), problem });
        let watched = Watched::new(storage);
        let health = watched.health.clone();
        let storage: Arc<dyn Storage> = Arc::new(watched);
        let disk = Disk::open(storage.clone()).map_err(io("reading its log"))?;
        let last = disk.last().map_err(io("reading its log"))?;
        let id = match StoreId::read(&*storage, dir, node)? {
            Some(id) => id,
            None if last.is_some() || disk.vote().map_err(io("reading its vote"))?.is_some() => {
                let problem = "its file `store` is missing, but its log is not empty: put the file back";
                return refuse(format!("{problem}; {}", lost(node)));
            }
            None => {
                let id = StoreId::generate(node);
                id.save(&*storage, dir)?;
                id
            }
        };
        if id.node != node {
            return refuse(format!(
                "it belongs to controller {}, but this is controller {node}: correct node-id or data-dir",
                id.node
            ));
        }
        let (file, held) = match SnapshotFile::open(storage) {
            Ok(opened) => opened,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return refuse(format!(
                    "its snapshot cannot be read ({error}): restore an intact copy; {}",
                    lost(node)
                ));
            }
            Err(error) => return Err(io("reading its snapshot")(error)),
        };
        let covered = held.as_ref().and_then(|(meta, _)| meta.last_log_id);
        if disk.purged().map_err(io("reading its log"))? > covered {
            let problem = "its log starts after a snapshot that is missing or older: put the newer snapshot back";
            return refuse(format!("{problem}; {}", lost(node)));
        }
        Ok(Self { id, disk, file, held, health })
    }

    /// Measures the latency of syncs with a few probes. Blocks.
    pub fn measure(&self, dir: &Path) -> Result<(), OpenError> {
        let start = Instant::now();
        for _ in 0..PROBES {
            self.disk.probe().map_err(|error| OpenError::Io { dir: dir.to_owned(), doing: "writing to it", error })?;
            if start.elapsed() > PROBING_MAX {
                break;
            }
        }
        Ok(())
    }
}
