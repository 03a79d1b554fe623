//! Holds of pools after a mass loss of workers.

use std::time::Duration;

use common::ids::Revision;

/// Missing workers of a pool keep their partitions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReassignmentDelay {
    /// The revision that started the hold.
    pub since: Revision,
    /// The number of sessions that were lost within one lease.
    pub lost: usize,
    /// The number of sessions that were registered before.
    pub registered: usize,
    /// The duration, unless something ends the hold earlier.
    pub lasts: Duration,
}
