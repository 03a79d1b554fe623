//! ISLAND. Decides which worker copies which partition: a pure function of the table.
//!
//! Only decides, never acts: no clock, no randomness, no I/O. The input is a value. The plan can be printed, one line
//! per move, for tests and logs.
//!
//! ```text
//! State --PlanInput::now--> PlanInput per pool --plan--> Plan { moves, waiting } --leader/reconcile--> Command::Moves
//! ```
//!
//! Each pool is planned separately: its sessions copy its routes, and other pools have no influence.
//! There are no labels or selectors: if a worker could match several, "even" would have no unique meaning, and one move
//! could require a chain of others. A session and a partition have at most one rack, which is only a preference.
//!
//! Invariants, each with a property test:
//!
//! - P1 only registered sessions that are not draining get partitions
//! - P2 every partition of an active topic is assigned, or waits with a reason
//! - P3 planning again after a plan was applied yields nothing
//! - P4 without a change nothing moves
//! - P5 the partitions of a lost worker move, others stay
//! - P6 partition counts by weight are even to within one partition, as far as the budget allows, one wave at a time:
//!   no session is fuller than another one would be with one more partition; P5 has priority over P6
//! - P7 the same input yields the same plan
//! - P8 if a session of weight w joins N others of weight W, at most w (P + N) / (W + w) partitions move; with equal
//!   weights that is ceil(P / (N + 1))
//! - P9 with free placement and equal weights, a worker has at most ceil(P of the topic / N) + 1 partitions of a topic
//! - P10 a partition goes to the session to which an operator or load balancing sent it, and no other partition moves
//!   for it
//! - P11 a missing session keeps its partitions and gets no new ones
//! - P12 a pinned partition moves to its worker in a wave, if that worker accepts partitions; otherwise the pin has no
//!   effect
//! - P13 optional releases are limited to one wave: first for pins, then for racks, then for balancing
//!
//! The partitions of an *undivided* route count as pinned to one session, and move there without a wave.
//!
//! With racks, these replace the even counts of P5, P6, P8 and P9. P3 holds when the released partitions are assigned
//! and no wave follows.
//!
//! - R1 a partition goes to a session in the rack of its preferred leader at the target, unless each of those would
//!   exceed 150 % of an even share
//! - R2 the sessions of a rack are even, and the remaining partitions go to the least full sessions of the pool
//! - R3 moves to a rack use the budget, and end
//! - R4 racks that no session shares with a partition change no plan
//!
//! Planning takes O((P + N) log N): it visits each partition once and finds its session by binary search.

mod input;
mod level;
mod loads;
#[cfg(test)]
mod operators_test;
mod order;
pub mod preview;
#[cfg(test)]
mod properties_test;
#[cfg(test)]
mod racks_test;
mod traffic;
#[cfg(test)]
mod traffic_test;
mod undivided;

use std::fmt;
use std::iter::from_fn;

use common::ids::{PoolName, RoutePartition, SessionId};
use common::reason::Reason;

use crate::table::{Cause, DesiredState, Move, Step};
use loads::{Loads, Placing, Shifting, TopicNumber};

pub use input::{Availability, Candidate, Place, PlanInput, RackNumber, WAVE_MAX};
pub use preview::{Shift, preview};
pub use traffic::{Flow, LoadPlan, Traffic, even_out};

/// The next steps, and the partitions that must wait.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// Steps in the table's order.
    pub moves: Vec<Move>,
    /// The partitions that no session copies after these moves.
    pub waiting: Vec<Waiting>,
    /// Whether a session will still be fuller than another one would be with one more partition, or a partition outside
    /// a rack with room, because partitions cannot move yet or the budget is used up. Ignores pinned partitions.
    pub is_uneven: bool,
}

/// A partition that no session copies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Waiting {
    pub partition: RoutePartition,
    pub reason: Reason,
}

pub fn plan(input: &PlanInput) -> Plan {
    let input = &*undivided::with_pins(input);
    let topics = input.partitions.chunk_by(|one, next| one.is_of_topic_of(next));
    let loads = Loads::new(input, topics.clone().count());
    let mut sorting = Sorting { plan: Plan::default(), loads, to_place: Vec::new(), wave: input.wave };
    for (topic, partitions) in topics.enumerate() {
        for candidate in partitions {
            sorting.sort(topic, candidate, input);
        }
    }
    let Sorting { mut plan, mut loads, to_place, wave } = sorting;
    let free = place_sent(&mut plan, &mut loads, to_place);
    let mut placing = loads.place(free.len());
    let free = place_in_racks(&mut plan, &mut placing, free);
    place_free(&mut plan, &mut placing, free, &input.pool);
    let mut shifting = placing.shift();
    release_optional(&mut plan, &mut shifting, input.budget.min(wave));
    plan.is_uneven = shifting.are_uneven();
    for step in plan.moves.iter_mut().filter(|step| step.cause == Cause::Pinned) {
        if input.undivided.contains(&step.partition.route) {
            step.cause = Cause::Undivided;
        }
    }
    plan.moves.sort_by_cached_key(|step| step.partition.clone());
    plan
}

type OfTopic<'a> = (TopicNumber, &'a Candidate);

/// The first pass over all partitions.
struct Sorting<'a> {
    plan: Plan,
    loads: Loads<'a>,
    /// Partitions that have no session or are being released. Ordered by topic, like the input.
    to_place: Vec<OfTopic<'a>>,
    /// How many more optional releases are allowed.
    wave: usize,
}

impl<'a> Sorting<'a> {
    /// Keeps a partition on its session, releases it, or marks it for placement.
    fn sort(&mut self, topic: TopicNumber, candidate: &'a Candidate, input: &PlanInput) {
        match (candidate.place, &candidate.desired) {
            (Place::On(session), _) => {
                if let Some(cause) = self.why_released(topic, candidate, session, input) {
                    self.plan.release(candidate, session, cause);
                    self.set_aside(topic, candidate);
                }
            }
            (Place::Vacant(_), DesiredState::Run) => self.to_place.push((topic, candidate)),
            (Place::Vacant(_), DesiredState::Stay(reason) | DesiredState::Stop(_, reason)) => {
                self.plan.wait(candidate, (**reason).clone());
            }
            (Place::Leaving(session), _) => {
                let text = format!("session {session} has not released it yet");
                self.plan.wait(candidate, Reason::Waiting { text });
                self.set_aside(topic, candidate);
            }
        }
    }

    /// Why a session must release a partition; `None` counts the partition as its own.
    fn why_released(
        &mut self,
        topic: TopicNumber,
        candidate: &'a Candidate,
        session: SessionId,
        input: &PlanInput,
    ) -> Option<Cause> {
        if let DesiredState::Stop(cause, _) = candidate.desired {
            return Some(cause);
        }
        // An undivided route copies nothing until it is together, so its moves wait for no wave.
        let is_undivided = input.undivided.contains(&candidate.partition.route);
        if is_undivided && candidate.desired == DesiredState::Run && self.belongs_elsewhere(candidate, session) {
            return Some(Cause::Undivided);
        }
        if candidate.desired == DesiredState::Run && self.wave > 0 && self.belongs_elsewhere(candidate, session) {
            self.wave -= 1;
            return Some(Cause::Pinned);
        }
        let stays = self.loads.keep(session, topic, candidate);
        let is_missing = input.sessions.get(&session) == Some(&Availability::Missing);
        (!stays && !is_missing).then_some(Cause::Drain)
    }

    /// A partition that is being released counts towards its next session, so no other partition moves to fill the gap.
    fn set_aside(&mut self, topic: TopicNumber, candidate: &'a Candidate) {
        if candidate.desired == DesiredState::Run {
            self.to_place.push((topic, candidate));
        }
    }

    /// Whether a partition is pinned to another session than its current one, and both accept partitions.
    fn belongs_elsewhere(&self, candidate: &Candidate, session: SessionId) -> bool {
        self.loads.pinned(candidate).is_some_and(|pin| pin != session) && self.loads.takes_work(session)
    }
}

/// The session to which a partition is pinned or was sent, if it accepts partitions. A pin has priority, because it is
/// permanent.
fn destination(loads: &Loads<'_>, candidate: &Candidate) -> Option<(SessionId, Cause)> {
    let sent = candidate.destination.filter(|(session, _)| loads.takes_work(*session));
    loads.pinned(candidate).map(|session| (session, Cause::Pinned)).or(sent)
}

/// Assigns partitions without a session to their destinations. Returns the partitions without one.
fn place_sent<'a>(plan: &mut Plan, loads: &mut Loads<'a>, all: Vec<OfTopic<'a>>) -> Vec<OfTopic<'a>> {
    let mut free = all;
    free.retain(|(topic, candidate)| {
        let Some((to, cause)) = destination(loads, candidate) else { return true };
        loads.give(to, *topic, candidate);
        if let Place::Vacant(_) = candidate.place {
            plan.push(candidate, Step::Assign { to }, cause);
        }
        false
    });
    free
}

/// Assigns partitions to sessions in their racks, while those have room. Returns the other partitions.
fn place_in_racks<'a>(plan: &mut Plan, placing: &mut Placing<'_>, mut free: Vec<OfTopic<'a>>) -> Vec<OfTopic<'a>> {
    free.retain(|(topic, candidate)| {
        let Some(to) = placing.take_least_in_rack(*topic, candidate) else { return true };
        if let Place::Vacant(unassigned_reason) = candidate.place {
            plan.push(candidate, Step::Assign { to }, Cause::from(unassigned_reason));
        }
        false
    });
    free
}

/// Assigns each remaining partition to the session with the lowest fill level, then the fewest partitions of the topic,
/// then the greatest age.
fn place_free(plan: &mut Plan, placing: &mut Placing<'_>, free: Vec<OfTopic<'_>>, pool: &PoolName) {
    for (topic, candidate) in free {
        let session = placing.take_least(topic, candidate);
        let Place::Vacant(unassigned_reason) = candidate.place else { continue };
        match session {
            Some(to) => plan.push(candidate, Step::Assign { to }, Cause::from(unassigned_reason)),
            None => plan.wait(candidate, Reason::Waiting { text: format!("no worker of pool {pool} takes work") }),
        }
    }
}

/// Releases partitions for their racks. Only a wave without such moves balances, so that few partitions move twice.
fn release_optional(plan: &mut Plan, shifting: &mut Shifting<'_>, releases_max: usize) {
    let mut cause = Cause::Rack;
    let mut releases = Vec::from_iter(from_fn(|| shifting.return_stray()).take(releases_max));
    if releases.is_empty() {
        cause = Cause::Balance;
        releases.extend(from_fn(|| shifting.shift_one()).take(releases_max));
    }
    for (from, candidate) in releases {
        plan.release(candidate, from, cause);
    }
}

impl Plan {
    fn release(&mut self, candidate: &Candidate, from: SessionId, cause: Cause) {
        self.push(candidate, Step::Release { from }, cause);
        let text = format!("session {from} must release it: {cause}");
        self.wait(candidate, Reason::Waiting { text });
    }

    fn push(&mut self, candidate: &Candidate, step: Step, cause: Cause) {
        let partition = candidate.partition.clone();
        let planned_on = candidate.epoch;
        self.moves.push(Move { partition, planned_on, step, cause });
    }

    fn wait(&mut self, candidate: &Candidate, reason: Reason) {
        self.waiting.push(Waiting { partition: candidate.partition.clone(), reason });
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.moves {
            writeln!(f, "{step}")?;
        }
        Ok(())
    }
}
