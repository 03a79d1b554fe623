//! Determines which partitions to stop and to start, so that the running ones match the *grants*: the controller's
//! assignments of partitions to this worker, each with an epoch that fences earlier owners. The module does no I/O.
//!
//! A partition that runs under another epoch is stopped first, and started when that stop is complete. So two grants of
//! one partition never run at the same time. Planning again after the stop returns the start.

use std::collections::BTreeMap;
use std::fmt;

use common::assignment::Grant;
use common::ids::{Epoch, RoutePartition};

/// The difference between running partitions and grants.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WorkPlan {
    /// Partitions to release, with the reason.
    pub stops: Vec<(RoutePartition, StopReason)>,
    /// Partitions to start.
    pub starts: Vec<Grant>,
    /// The number of unchanged partitions.
    pub keeps: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopReason {
    /// The partition has no grant.
    NotWanted,
    /// The partition's grant has another epoch.
    OtherEpoch { running: Epoch, wanted: Epoch },
}

/// The state of a running partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunningState {
    pub epoch: Epoch,
    /// Whether it is already being released.
    pub stopping: bool,
}

impl WorkPlan {
    /// Compares running partitions with grants. An empty plan means that there is nothing to do now.
    pub fn build(running: &BTreeMap<RoutePartition, RunningState>, wanted: &BTreeMap<RoutePartition, Grant>) -> Self {
        let mut plan = Self::default();
        for (partition, state) in running.iter().filter(|(_, state)| !state.stopping) {
            match wanted.get(partition) {
                Some(grant) if grant.epoch == state.epoch => plan.keeps += 1,
                Some(grant) => {
                    let reason = StopReason::OtherEpoch { running: state.epoch, wanted: grant.epoch };
                    plan.stops.push((partition.clone(), reason));
                }
                None => plan.stops.push((partition.clone(), StopReason::NotWanted)),
            }
        }
        plan.starts.extend(wanted.values().filter(|grant| !running.contains_key(&grant.partition)).cloned());
        plan
    }

    pub fn is_empty(&self) -> bool {
        self.stops.is_empty() && self.starts.is_empty()
    }
}

impl fmt::Display for WorkPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stop {}, start {}, keep {}", self.stops.len(), self.starts.len(), self.keeps)?;
        for (partition, reason) in &self.stops {
            match reason {
                StopReason::NotWanted => write!(f, "\n  stop {partition}: not wanted here")?,
                StopReason::OtherEpoch { running, wanted } => {
                    write!(f, "\n  stop {partition}: runs under epoch {running}, wanted under {wanted}")?;
                }
            }
        }
        for grant in &self.starts {
            write!(f, "\n  start {} under epoch {}", grant.partition, grant.epoch)?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "plan_test.rs"]
mod tests;
