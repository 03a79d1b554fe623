//! ISLAND. The replicated table: operator intent, inspected Kafka facts, and the owner of each partition.
//!
//! Stores all durable facts of a fleet except offsets. Kafka stores those; the table keeps only delayed copies
//! (`commands/offsets.rs`, `commands/checkpoints.rs`). This module never reads a clock, draws a random number, does I/O or
//! waits. The `Envelope` carries times and ids as data, so every controller computes the same table from the same log.
//!
//! ```text
//! Envelope {request, actor, time, command} --State::apply(revision)--> Outcome, or a Rejection and no change at all
//!
//! clusters   routes --< topics --< partitions >-- sessions >-- workers      requests   events
//!            intent     intent,    owner          live          known        results    bounded
//!              |        facts      and epoch      registrations workers      by id      history
//!              v
//!            retired: groups of removed routes, not deleted yet            holds: missing workers keep partitions
//!            left imports: subjects that may still be in IMPORT mode
//!            former copies: the topics that removed routes have copied
//!            identities: who has responded at the address of each cluster
//!            fences: the ACLs with which the fleet denies writes to a cluster
//!            balance: the budget for balancing moves       tokens: hashes of the secrets of people and scripts
//! ```
//!
//! Each folder imports only those below it:
//!
//! ```text
//! commands/   checks a command against the whole table, and applies it
//! stored/     the data formats of the log, of snapshots and of backups
//! queries/    what follows from the table; also its invariants, which tests check around each command
//! rows/       the table and its rows
//! types/      commands, outcomes, events, format numbers, and the rules that old formats lacked
//! ```
//!
//! # Epochs never fall
//!
//! A partition's row stores the greatest epoch that was granted or found stored. It is deleted when its topic is removed or
//! shrinks. Its epoch then becomes the route's *floor*, and later rows of the route start above it. So no epoch is
//! granted twice within one route incarnation, even if a session was lost before it claimed. A later incarnation starts
//! from the stored epochs that `ReportTopics` reports.

mod commands;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod queries;
#[cfg(test)]
mod random_test;
mod rows;
pub mod stored;
#[cfg(test)]
pub mod table_test;
mod types;

pub use commands::beyond;
pub use queries::active_cluster::NoActiveCluster;
pub use queries::desired_state::DesiredState;
pub use queries::direction::Direction;
pub use queries::invariants;
pub use queries::phase::Phase;
pub(crate) use queries::provenance_paths;
pub use queries::rolling::RollingRole;
pub use queries::topic_state::TopicState;
pub use rows::{
    Accept, Accepting, AssignmentState, Balance, Destination, GROUPS_AT_TARGET_MAX, HomeCause, LeaderClaim, LeftImport,
    PartitionRow, Presence, ReassignmentDelay, Retired, Rolling, Route, Run, Session, State, Switch, SwitchPause,
    Token, Topic, UnassignedReason, UntaggedCopies, Worker,
};
pub use types::audit::{
    AUDIT_DIFFERENCES_MAX, AUDIT_NOTES_MAX, AuditDifference, AuditProgress, DifferenceKind, OffsetRange, RouteAudit,
};
pub use types::checkpoint::{Checkpoint, NotedCheckpoint, NotedSource, ShortOffsetSyncs, SourceSeen};
pub use types::command::{
    self, Cause, ClaimBegin, ClaimEnd, ClaimOutcome, Command, Envelope, Exchange, Given, Move, NotedOffset,
    PartitionFacts, Step, SwitchCommand, TopicFacts,
};
pub use types::event::{Change, Event, EventKind, NewEvent};
pub use types::fence::{Fence, FencedTopic};
pub use types::handover::{
    Cursor, HandedTopic, Handover, LastKnown, Loss, SettledRange, SettledRecords, StrandedAction,
};
pub use types::leader_racks::LeaderRacks;
pub use types::outcome::{Effect, Outcome, Rejection};
pub use types::request_id::RequestId;
pub use types::schema_ids::{CopiedIds, IdPair, Validity};
pub use types::switch::{Cutover, Risk, SwitchChange, SwitchKind, SwitchPlan};
pub use types::synced::{AddedAcl, ConfigBaseline, SyncChange, Synced, Translations};
pub use types::tombstones::TombstoneCheck;
pub use types::two_way::{TwoWay, TwoWayLog};
