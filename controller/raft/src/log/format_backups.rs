//! Writes the backups for a downgrade. `format-N.backup` is the table just before a command needed a format above N, so a
//! release whose newest format is N can restore it.
//!
//! They are written when that command is applied, not when it is appended: only then does the table of a follower have
//! all earlier commands. If a write fails, the command is not applied, and the next start tries again. A controller that
//! gets the command as part of a snapshot never has that table, and writes no backup.

use std::io;
use std::ops::Range;

use crate::backup::Backup;
use crate::storage::backend::Storage;

/// Stores the backup under the name of each format that the fleet leaves or skips. Blocks.
pub(super) fn write(storage: &dyn Storage, backup: &Backup, formats: Range<u8>) -> io::Result<()> {
    let bytes = backup.to_bytes();
    for format in formats {
        let file = format!("format-{format}.backup");
        // After a restart, the log is applied again.
        let existing = storage.read_file(&file)?.and_then(|bytes| Backup::from_bytes(&bytes).ok());
        if existing.is_some_and(|existing| existing.of.revision >= backup.of.revision) {
            continue;
        }
        storage.replace_file(&file, &[&bytes])?;
        tracing::info!(file, revision = backup.of.revision, "wrote a backup for a downgrade");
    }
    Ok(())
}
