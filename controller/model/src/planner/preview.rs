//! Computes which optional moves would happen, without moving anything: plans, applies the releases to a copy of the
//! input, and plans again.

use std::collections::BTreeMap;

use common::ids::{RoutePartition, SessionId};

use super::{Place, PlanInput, plan};
use crate::table::{Cause, Step, UnassignedReason};

/// A partition that would move from one session to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Shift {
    pub partition: RoutePartition,
    pub from: SessionId,
    pub to: SessionId,
    pub cause: Cause,
}

/// All optional moves with an unlimited wave and this budget for balancing, in the table's order.
pub fn preview(input: &PlanInput, budget: usize) -> Vec<Shift> {
    let mut input = PlanInput { budget, wave: usize::MAX, ..input.clone() };
    let released = plan(&input).moves.into_iter().filter_map(|step| match step.step {
        Step::Release { from } if step.cause.is_choice() => Some((step.partition, (from, step.cause))),
        _ => None,
    });
    let released: BTreeMap<RoutePartition, (SessionId, Cause)> = released.collect();
    for candidate in input.partitions.iter_mut().filter(|candidate| released.contains_key(&candidate.partition)) {
        candidate.place = Place::Vacant(UnassignedReason::Released);
    }
    (input.budget, input.wave) = (0, 0);
    let shift = |step: crate::table::Move| {
        let (from, cause) = *released.get(&step.partition)?;
        let Step::Assign { to } = step.step else { return None };
        Some(Shift { partition: step.partition, from, to, cause })
    };
    plan(&input).moves.into_iter().filter_map(shift).collect()
}
