//! The replicated log: the only crate that uses openraft and sled.
//!
//! Owns the data directory, the votes, the log and the table built from it. It may use `controller/model`, which defines
//! what a command means, and `proto` and `tls` for its peers.
//!
//! ```text
//! CommandLog::propose ─> proposer ─ batch ─> openraft ─ entry ─> storage/ (the data directory: sled, snapshot, fsync)
//!                                              │  ^ └─ entry ─> peers/ (the other controllers)
//!                                    committed │  └─ Vec<Result<Outcome, Rejection>>
//!                                              v
//!                                      state_machine ─> table (State, in memory) ─> storage/
//! ```
//!
//! - `node/` starts and runs all this. It creates the fleet, and adds and removes controllers as `membership/` decides.
//! - `log/` contains the proposer, the state machine and the table.
//! - `backup/` writes the table to one file, and creates a data directory from it.
//!
//! # Invariants
//!
//! 1. A vote, an entry or a purge is acknowledged only after an `fsync` of its file.
//! 2. A data directory is one *store* with its own id, which the membership contains. Each request names the stores of
//!    sender and receiver. The receiver responds with `wrong store` if its own store or the sender's store is a different one.
//!    So a node that lost its directory can neither vote nor acknowledge entries under its old id.
//! 3. Only the initial member with the lowest id creates the fleet, after all initial members responded that they are
//!    empty. Other controllers join with an empty directory, first as learners. A removed directory can never join
//!    again.
//! 4. The log is never purged beyond the stored snapshot.
//! 5. Each stored value starts with the version of its format.

mod backup;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod log;
mod membership;
pub mod metrics;
mod node;
#[cfg(test)]
mod node_test;
mod peers;
mod storage;
mod types;

pub use backup::restore::restore;
pub use backup::{Backup, BackupError, BackupOf};
pub use membership::status::{ControllerView, RaftStatus};
pub use membership::steps::{MemberStep, Refused};
pub use node::{Confirmation, RaftNode};
pub use peers::service::PeerService;
pub use storage::backend::{Pair, Pairs, Storage, Tree};
pub use storage::repair::{Aside, Repaired, repair};
pub use storage::sled_dir::SledDir;
pub use types::settings::{OpenError, RaftSettings, RaftTuning};
