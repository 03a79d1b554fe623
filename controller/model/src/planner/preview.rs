//! Computes which optional moves would happen, without moving anything: plans, applies the releases to a copy of the
//! input, and plans again.

use std::collections::BTreeMap;

use common::ids::{RoutePartition, SessionId};

use super::{Place, PlanInput, plan};
use crate::table::{Cause, Move, Step, UnassignedReason};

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
    let mut input = PlanInput { budget, ..input.clone() };
    let mut shifts = BTreeMap::<RoutePartition, Shift>::new();
    loop {
        let (wave, is_uneven) = run_wave(&mut input);
        let is_last = wave.is_empty() || !is_uneven;
        for shift in wave {
            shifts.entry(shift.partition.clone()).and_modify(|first| first.to = shift.to).or_insert(shift);
        }
        if is_last {
            return shifts.into_values().filter(|shift| shift.from != shift.to).collect();
        }
    }
}

/// Applies one unlimited wave to the input. Returns its moves, and whether another wave may follow: moves to racks and
/// for balancing take turns.
fn run_wave(input: &mut PlanInput) -> (Vec<Shift>, bool) {
    input.wave = usize::MAX;
    let released = plan(input).moves.into_iter().filter_map(|step| match step.step {
        Step::Release { from } if step.cause.is_choice() => Some((step.partition, (from, step.cause))),
        _ => None,
    });
    let released: BTreeMap<RoutePartition, (SessionId, Cause)> = released.collect();
    for candidate in input.partitions.iter_mut().filter(|candidate| released.contains_key(&candidate.partition)) {
        candidate.place = Place::Vacant(UnassignedReason::Released);
    }
    input.budget -= released.values().filter(|(_, cause)| cause.needs_budget()).count();
    input.wave = 0;
    let shift = |step: Move| {
        let (from, cause) = *released.get(&step.partition)?;
        let Step::Assign { to } = step.step else { return None };
        Some(Shift { partition: step.partition, from, to, cause })
    };
    let next = plan(input);
    let shifts = Vec::from_iter(next.moves.into_iter().filter_map(shift));
    for candidate in &mut input.partitions {
        if let Ok(index) = shifts.binary_search_by(|shift| shift.partition.cmp(&candidate.partition)) {
            candidate.place = Place::On(shifts[index].to);
        }
    }
    (shifts, next.is_uneven)
}
