//! The settings of a node of the replicated log, and the errors of its start.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use common::version::{HOW_TO_UPGRADE, PREVIOUS, RELEASE};

/// How many initial members a fleet can have: an even number tolerates no more failures than the odd number below it.
const MEMBERS_ALLOWED: [usize; 3] = [1, 3, MEMBERS_MAX];
/// The maximum number of voters: each voter adds an acknowledgement per entry, and five already tolerate two failures.
pub(crate) const MEMBERS_MAX: usize = 5;

/// The settings of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftSettings {
    /// Not 0.
    pub node: u64,
    /// The data directory with the log, the vote and the snapshot. Created if it does not exist.
    pub dir: PathBuf,
    /// The address for peers: `HOST:PORT`.
    pub advertise: String,
    /// The initial members of the fleet by node id, including this node, as `HOST:PORT`. If empty, this node waits
    /// until a fleet adds it. Ignored once it belongs to a fleet.
    pub initial_members: BTreeMap<u64, String>,
}

impl RaftSettings {
    /// Rejects settings that cannot work.
    ///
    /// # Errors
    /// `OpenError::Settings`, with the key and the fix.
    pub fn validate(&self) -> Result<(), OpenError> {
        let members = &self.initial_members;
        let refuse = |text| Err(OpenError::Settings(text));
        if self.node == 0 || members.contains_key(&0) {
            return refuse("node id 0 is not allowed: use ids from 1".to_owned());
        }
        if members.is_empty() {
            return Ok(());
        }
        if !MEMBERS_ALLOWED.contains(&members.len()) {
            return refuse(format!("initial-members names {} controllers: name 1, 3 or 5", members.len()));
        }
        match members.get(&self.node) {
            None => refuse(format!("initial-members does not name node-id {}, which is this controller", self.node)),
            Some(address) if *address != self.advertise => refuse(format!(
                "initial-members lists controller {} at {address}, but it advertises {}: use the same address",
                self.node, self.advertise
            )),
            Some(_) => Ok(()),
        }
    }
}

/// Settings that operators never need to change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftTuning {
    /// The number of entries between two snapshots. A snapshot writes the whole table.
    pub snapshot_entries: u64,
    /// How many entries before a snapshot are kept, so that a node needs no snapshot after a short absence.
    pub keep_entries: u64,
    /// How long a follower waits for a leader before it requests votes, in addition to the leader's lease, in
    /// milliseconds. Each campaign draws a random value.
    pub election_ms: Range<u64>,
    /// How long a leader acts without an acknowledgement from a quorum. Nodes that request votes have not heard the
    /// leader for 1.5 seconds. But nodes that grant votes may have heard it one lease ago, and openraft's lease is the
    /// end of `election_ms`. So this time is shorter than the lease of any node, with a margin for the leader to stop
    /// acting.
    pub acts_for: Duration,
    /// Whether to check the table's invariants around each command. For tests and simulations: it copies the table each
    /// time. Tests of the binary select it with `REPLISOME_CHECK_INVARIANTS=1`.
    pub checks_entries: bool,
}

impl Default for RaftTuning {
    fn default() -> Self {
        Self {
            snapshot_entries: 2_000,
            keep_entries: 500,
            election_ms: 500..1_000,
            acts_for: Duration::from_millis(950),
            checks_entries: false,
        }
    }
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{0}")]
    Settings(String),
    #[error("the data directory {0} is in use by another process: stop it, or use another data-dir", dir.display())]
    InUse { dir: PathBuf },
    /// The directory belongs to another node, or is incomplete.
    #[error("the data directory {0} cannot be used: {problem}", dir.display())]
    Refused {
        dir: PathBuf,
        /// The problem and its fix.
        problem: String,
    },
    /// Another controller could not read what this one would write. Nothing was changed.
    #[error(
        "controller {id} runs release {version}, but release {RELEASE} can run only beside {PREVIOUS} or later: \
         {HOW_TO_UPGRADE}"
    )]
    OlderMember { id: u64, version: String },
    /// sled cannot open the log.
    #[error(
        "the log in the data directory {0} is damaged ({what}): to check and repair it without deleting anything, run \
         `replisome controller repair --config FILE` with this controller's file", dir.display()
    )]
    Damaged {
        dir: PathBuf,
        /// The error of sled.
        what: String,
    },
    /// The directory could not be read or written.
    #[error("the data directory {0}: {doing}: {error}{1}", dir.display(), remedy(error.kind()))]
    Io {
        dir: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        error: std::io::Error,
    },
    /// A backup could not be restored. The directory is empty again.
    #[error(
        "the data directory {0} cannot be created: {doing}: {error}; it is empty again: fix the cause, then restore \
         again", dir.display()
    )]
    NotMade {
        dir: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        error: std::io::Error,
    },
    /// The log did not start for another reason.
    #[error("the data directory {0}: the log does not start: {text}", dir.display())]
    Log { dir: PathBuf, text: String },
}

/// The fix for an error of the disk.
pub(crate) fn remedy(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            ": the disk is full. Free up space, then start the controller again; no acknowledged change is lost"
        }
        ErrorKind::FileTooLarge => {
            ": the file size limit is reached (ulimit -f). Raise the limit, then start the controller again; no \
             acknowledged change is lost"
        }
        // The error text already contains the fix, and the disk is not the cause.
        ErrorKind::Unsupported => "",
        ErrorKind::PermissionDenied => ": grant the controller's user read and write access",
        ErrorKind::ReadOnlyFilesystem => ": find out why the file system is read-only, then start the controller again",
        _ => ": check the disk, then start the controller again",
    }
}
