//! What the leader has observed of its workers. Only in memory: the next leader learns it from the workers again.

pub(crate) mod first_offsets;
pub(crate) mod foreign_workers;
pub mod incidents;
pub(crate) mod meters;
pub mod positions;
pub(crate) mod previous_assignments;
pub(crate) mod quick_returns;
pub(crate) mod registry;
pub(crate) mod releases;
mod reports;
pub(crate) mod shares;
pub mod throughput;

/// The sums and histories that outlast a session. The sessions themselves are in the `registry`.
#[derive(Default)]
pub(crate) struct Observations {
    pub first_offsets: first_offsets::FirstOffsets,
    pub foreign_workers: foreign_workers::ForeignWorkers,
    pub incidents: incidents::Incidents,
    pub meters: meters::Meters,
    pub positions: positions::Positions,
    pub previous_assignments: previous_assignments::PreviousAssignments,
    pub quick_returns: quick_returns::QuickReturns,
    pub releases: releases::Releases,
    pub shares: shares::Shares,
    pub throughput: throughput::Throughput,
}
