//! A backup: one controller's copy of the table, in one self-contained file.
//!
//! ```text
//! "replisome-backup 1\n" | format (1 byte) | postcard (`BackupOf`, the table's bytes) | CRC-32 of everything before
//! ```
//!
//! The table contains references to secrets, never the secrets themselves.

#[cfg(test)]
mod backup_test;
pub mod restore;

use common::clock::now_ms;
use common::ids::FleetId;
use model::table::State;
use serde::{Deserialize, Serialize};

use crate::storage::checksum;
use crate::types::{decode, encode};

const FIRST_LINE: &[u8] = b"replisome-backup 1\n";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Backup {
    pub of: BackupOf,
    pub(crate) table: State,
}

/// The metadata of a backup. Shown to users, and used to continue the log after a restore.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackupOf {
    pub fleet: FleetId,
    /// The revision of the table.
    pub revision: u64,
    /// The node id of the controller that created it.
    pub node: u64,
    /// The Raft term of that controller.
    pub term: u64,
    /// The last log index that the controller had applied.
    pub applied: u64,
    /// Milliseconds since the Unix epoch. For display only.
    pub time_ms: i64,
    /// The version of the software that wrote it.
    pub software: String,
}

/// Why a file cannot be used as a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("it is not a backup of this version: it does not start with `replisome-backup 1`")]
    Foreign,
    #[error("it is damaged or incomplete: its checksum does not match; use another copy")]
    Damaged,
    /// It is intact, but this version cannot decode it.
    #[error("it cannot be read: {0}")]
    Unreadable(std::io::Error),
}

impl Backup {
    /// A backup of the table of controller `node` at a position in its log.
    pub fn of(table: State, node: u64, term: u64, applied: u64) -> Self {
        let of = BackupOf {
            fleet: table.fleet().clone(),
            revision: table.revision().0,
            node,
            term,
            applied,
            time_ms: now_ms(),
            software: common::version::full().to_owned(),
        };
        Self { of, table }
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = FIRST_LINE.to_vec();
        bytes.extend(encode(&(&self.of, self.table.to_bytes())));
        bytes.extend(checksum::of(&bytes));
        bytes
    }

    /// Whether these bytes are meant to be a backup, even if it is incomplete.
    pub fn is_begun_by(bytes: &[u8]) -> bool {
        bytes.starts_with(FIRST_LINE)
    }

    /// Decodes a backup.
    ///
    /// # Errors
    /// If the bytes are not exactly what `to_bytes` returned.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BackupError> {
        if !Self::is_begun_by(bytes) {
            return Err(BackupError::Foreign);
        }
        let content = checksum::checked(bytes).ok_or(BackupError::Damaged)?;
        let (of, table): (BackupOf, Vec<u8>) = decode(&content[FIRST_LINE.len()..]).map_err(BackupError::Unreadable)?;
        let table = State::from_bytes(&table).map_err(|error| BackupError::Unreadable(error.into()))?;
        Ok(Self { of, table })
    }
}
