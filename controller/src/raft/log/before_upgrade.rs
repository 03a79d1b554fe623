//! Keeps a backup that the previous release can restore. It is written before a data directory contains anything in a
//! newer format. If that fails, nothing is written in the newer format.

use std::io;
use std::sync::Arc;

use common::ids::Revision;

use super::table::Table;
use crate::raft::backup::Backup;
use crate::raft::storage::medium::Medium;
use crate::raft::types::LogId;

/// The name of the file in the data directory.
pub(crate) const FILE: &str = "format-7.backup";

#[derive(Debug)]
pub(crate) struct BeforeUpgrade {
    table: Arc<Table>,
    medium: Arc<dyn Medium>,
    node: u64,
}

impl BeforeUpgrade {
    pub fn new(table: Arc<Table>, medium: Arc<dyn Medium>, node: u64) -> Self {
        Self { table, medium, node }
    }

    /// Writes the backup, unless there is one or the table is still empty. `next` is the first entry in the newer format.
    /// Blocks.
    pub fn keep(&self, next: LogId) -> io::Result<()> {
        let table = self.table.read().clone();
        if table.revision() == Revision::default() || self.medium.read_file(FILE)?.is_some() {
            return Ok(());
        }
        let backup = Backup::of(table, self.node, next.leader_id.term, next.index.saturating_sub(1));
        self.medium.replace_file(FILE, &[&backup.to_bytes()])?;
        tracing::info!(file = FILE, "kept a backup for the previous release");
        Ok(())
    }
}
