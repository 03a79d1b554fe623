//! The input of a plan as one value: one pool's part of the table.

use std::collections::{BTreeMap, BTreeSet};

use common::bug::{self, Bug};
use common::ids::{Epoch, PoolName, RouteName, RoutePartition, SessionId};
use common::rack::Rack;
use common::weight::Weight;

use crate::table::{AssignmentState, Cause, DesiredState, PartitionRow, Session, State, Topic, UnassignedReason};

/// The complete input of the plan of one pool.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PlanInput {
    pub pool: PoolName,
    /// The registered sessions of the pool.
    pub sessions: BTreeMap<SessionId, Availability>,
    /// The racks of the sessions that have one.
    pub racks: BTreeMap<SessionId, RackNumber>,
    /// All partitions of the pool's routes, in the table's order.
    pub partitions: Vec<Candidate>,
    /// The routes whose partitions must all have the same session.
    pub undivided: BTreeSet<RouteName>,
    /// How many partitions may move for balancing, or to their racks.
    pub budget: usize,
    /// How many partitions may now be released for optional moves: to pinned workers, or for balancing.
    pub wave: usize,
}

/// The index of a rack among those of a pool's sessions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RackNumber(pub u32);

/// Which partitions a session can have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Availability {
    /// It accepts partitions in proportion to its weight.
    Present(Weight),
    /// It is disconnected and may return. It keeps its partitions and gets no new ones.
    Missing,
    /// It is draining and releases all its partitions.
    Leaving,
}

/// How many optional moves run at a time. The next wave starts when all partitions of the current one are assigned
/// again. Each partition pauses for about a second, from its release to the claim of its next owner. So nearly all
/// partitions are copied at any time, no worker has to claim too many at once, and ten thousand moves take minutes.
pub const WAVE_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Candidate {
    pub partition: RoutePartition,
    /// The partition's epoch, which each move contains.
    pub epoch: Epoch,
    pub place: Place,
    pub desired: DesiredState,
    /// The session to which the partition was sent, and the cause.
    pub destination: Option<(SessionId, Cause)>,
    /// The session of the worker to which an operator pinned the partition, if it is registered.
    pub pin: Option<SessionId>,
    /// The session of the worker that had the partition before it restarted, if it is another one than the owner.
    pub previous_owner: Option<SessionId>,
    /// The rack of its preferred leader at the target, if a session is in that rack.
    pub rack: Option<RackNumber>,
}

/// The current owner of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// No session owns it.
    Vacant(UnassignedReason),
    /// A session copies it.
    On(SessionId),
    /// A session must release it.
    Leaving(SessionId),
}

impl PlanInput {
    /// The input for each pool, with the permitted optional moves. There are none while a partition of the pool is
    /// moving, or while many of its workers are missing and may return at any moment.
    pub fn now(state: &State) -> Vec<Self> {
        let with_choice = |input: Self| {
            let may_not = state.balance().is_frozen() || state.holds().contains_key(&input.pool);
            let is_any_there = input.working().next().is_some();
            let waits = may_not || is_any_there && input.partitions.iter().any(Candidate::is_in_motion);
            Self { budget: state.budget(&input.pool), wave: if waits { 0 } else { WAVE_MAX }, ..input }
        };
        Self::at_rest(state).map(with_choice).collect()
    }

    /// The input for each pool, without optional moves.
    pub fn at_rest(state: &State) -> impl Iterator<Item = Self> {
        state.pools().into_iter().map(|pool| Self::of(state, pool, &BTreeSet::new()))
    }

    /// The input for one pool after the sessions in `lost` have ended, without optional moves.
    pub fn of(state: &State, pool: &PoolName, lost: &BTreeSet<SessionId>) -> Self {
        let is_live = |id, session: &Session| session.pool == *pool && !lost.contains(id);
        let live = state.sessions().iter().filter(|(id, session)| is_live(id, session));
        let availability = |id, session: &Session| match state.is_draining(id) {
            true => Availability::Leaving,
            false => Availability::Present(session.weight),
        };
        let names = BTreeSet::from_iter(live.clone().filter_map(|(_, session)| session.rack.as_ref()));
        let names = Vec::from_iter(names);
        let number = |rack: Option<&Rack>| Some(RackNumber(names.binary_search(&rack?).ok()? as u32));
        let racks = live.clone().filter_map(|(id, session)| Some((*id, number(session.rack.as_ref())?))).collect();
        let sessions = live.map(|(id, session)| (*id, availability(*id, session))).collect();
        let candidate = |(id, row, topic): (&RoutePartition, &PartitionRow, &Topic)| {
            let partition = id.clone();
            let desired = state.desired_state_in(topic, id);
            let epoch = row.epoch;
            let place = place(row.assignment, lost);
            let destination = row.destination.as_ref().map(|sent| (sent.session, sent.cause));
            let pin = state.pinned_session(id, row);
            let rack = number(topic.leader_rack(id.partition));
            Candidate { partition, epoch, place, desired, destination, pin, previous_owner: None, rack }
        };
        let mut partitions = Vec::with_capacity(state.partitions_in(pool));
        state
            .routes_in(pool)
            .for_each(|(route, _)| partitions.extend(state.partitions_with_topics_of(route).map(candidate)));
        bug::shuffle(&mut partitions, Bug::UnorderedPlan);
        let undivided = state.routes_in(pool).filter(|(_, route)| route.settings.options.consistent);
        let undivided = undivided.map(|(name, _)| name.clone()).collect();
        Self { pool: pool.clone(), sessions, racks, partitions, undivided, budget: 0, wave: 0 }
    }

    /// Marks sessions as missing: they keep their partitions and get no new ones.
    pub fn miss(&mut self, missing: &BTreeSet<SessionId>) {
        let present = |(id, availability): &(&SessionId, &mut Availability)| {
            missing.contains(id) && matches!(availability, Availability::Present(_))
        };
        self.sessions.iter_mut().filter(present).for_each(|(_, availability)| *availability = Availability::Missing);
    }

    /// Makes balancing return partitions to the sessions of workers that had them before.
    pub fn prefer(&mut self, previous_owners: &BTreeMap<RoutePartition, SessionId>) {
        for candidate in &mut self.partitions {
            let previous_owner = previous_owners.get(&candidate.partition).copied();
            candidate.previous_owner =
                previous_owner.filter(|previous_owner| candidate.place != Place::On(*previous_owner));
        }
    }

    /// The sessions that accept partitions, with their weights.
    pub fn working(&self) -> impl Iterator<Item = (SessionId, Weight)> {
        self.sessions.iter().filter_map(|(id, availability)| match availability {
            Availability::Present(weight) => Some((*id, *weight)),
            Availability::Missing | Availability::Leaving => None,
        })
    }

    /// The groups of sessions that may exchange partitions to balance their throughput: those of each rack, or all
    /// of them if no partition has a rack.
    pub fn working_by_rack(&self) -> BTreeMap<Option<RackNumber>, BTreeMap<SessionId, Weight>> {
        let has_racks = self.partitions.iter().any(|candidate| candidate.rack.is_some());
        let mut groups = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (session, weight) in self.working() {
            let rack = if has_racks { self.racks.get(&session).copied() } else { None };
            groups.entry(rack).or_default().insert(session, weight);
        }
        groups
    }
}

impl Candidate {
    /// Whether both partitions belong to the same topic.
    pub(super) fn is_of_topic_of(&self, other: &Self) -> bool {
        // Compares the topic first, because it differs more often than the route.
        self.partition.topic == other.partition.topic && self.partition.route == other.partition.route
    }

    /// Whether the partition was released by a worker and must be assigned again.
    pub(super) fn is_in_motion(&self) -> bool {
        self.desired == DesiredState::Run
            && matches!(
                self.place,
                Place::Leaving(_) | Place::Vacant(UnassignedReason::Released | UnassignedReason::Unclean)
            )
    }
}

fn place(assignment: AssignmentState, lost: &BTreeSet<SessionId>) -> Place {
    if assignment.owner().is_some_and(|(session, _)| lost.contains(&session)) {
        return Place::Vacant(UnassignedReason::Lost);
    }
    match assignment {
        AssignmentState::Unassigned(unassigned_reason) => Place::Vacant(unassigned_reason),
        AssignmentState::Assigned { session, .. } => Place::On(session),
        AssignmentState::Releasing { session, .. } => Place::Leaving(session),
    }
}
