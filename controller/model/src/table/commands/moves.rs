//! Moves of partitions between sessions: the planner's, an operator's, and those that follow from the end of a session.
//! The states of a partition are in `rows::AssignmentState`.

use common::ids::{Epoch, RoutePartition, SessionId, WorkerId};

use crate::table::rows::{AssignmentState, Destination, PartitionRow, State, wrong_state};
use crate::table::types::command::{Cause, Move, Release, Step};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    /// Checks one step of a plan against the current table and applies it.
    pub(super) fn apply_move(&mut self, stamp: &Stamp, step: &Move) -> Result<(), Rejection> {
        self.check_move(step)?;
        let id = &step.partition;
        let why = self.why(step);
        match step.step {
            Step::Release { from } => {
                if step.cause.needs_budget() {
                    self.charge(from);
                }
                self.take_back(stamp, id, &why);
            }
            Step::Assign { to } => {
                let epoch = self.partitions.assign(id, to);
                let text = format!("{id} is assigned to {}: {why}", self.owner_name(to, epoch));
                self.events.record(stamp, NewEvent::new(EventKind::Move, text).on_partition(id));
            }
        }
        Ok(())
    }

    /// The cause of a move. For display only.
    fn why(&self, step: &Move) -> String {
        let PartitionRow { pin, destination, .. } = &self.partitions[&step.partition];
        match (step.cause, pin, destination) {
            (Cause::Pinned, Some(worker), _) => format!("{} to worker {worker}", step.cause),
            (Cause::Load, _, Some(destination)) => destination.why.clone(),
            _ => step.cause.to_string(),
        }
    }

    /// Checks the partition and its epoch, and for an assignment also the session and the desired state.
    pub(super) fn check_move(&self, step: &Move) -> Result<(), Rejection> {
        let id = &step.partition;
        let row = self.partitions.get(id).ok_or_else(|| Rejection::UnknownPartition(id.clone()))?;
        if row.epoch != step.planned_on {
            let partition = id.clone();
            let planned_on = step.planned_on;
            return Err(Rejection::StaleEpoch { partition, planned_on, found: row.epoch });
        }
        match (row.assignment, step.step) {
            (AssignmentState::Assigned { session, .. }, Step::Release { from }) if session == from => {
                if let Some(why) = self.stays(id, from, step.cause) {
                    return Err(Rejection::Stays { partition: id.clone(), why: why.to_owned() });
                }
                Ok(())
            }
            (AssignmentState::Unassigned(_), Step::Assign { to }) => self.check_takes(to, id),
            (assignment, _) => Err(wrong_state(id, assignment)),
        }
    }

    /// Whether a session may get a partition.
    pub(super) fn check_takes(&self, to: SessionId, id: &RoutePartition) -> Result<(), Rejection> {
        let session = self.sessions().get(&to).ok_or(Rejection::UnknownSession(to))?;
        if self.is_draining(to) {
            return Err(Rejection::SessionDraining(to));
        }
        // `check_pool` needs a known route. A partition that must be copied has one.
        self.check_wanted(id)?;
        self.check_pool(&session.worker, id)
    }

    /// Completes a release.
    pub(super) fn apply_release(&mut self, stamp: &Stamp, release: &Release) -> Result<(), Rejection> {
        let Release { partition: id, epoch, clean } = release;
        let session = self.partitions.end_release(release)?;
        if !clean {
            let owner = self.owner_name(session, *epoch);
            let text = format!(
                "unclean release: {id} was released by {owner} with records or offsets pending; the next \
                 owner starts at the stored offset and may repeat records"
            );
            self.events.record(stamp, NewEvent::new(EventKind::Fence, text).on_partition(id));
        }
        self.drop_if_unwanted(id);
        Ok(())
    }

    /// Withdraws a grant if its claim found a greater stored pair. The next grant gets a greater epoch.
    pub(super) fn raise_epoch(
        &mut self,
        stamp: &Stamp,
        id: &RoutePartition,
        granted: Epoch,
        stored: Epoch,
    ) -> Result<Effect, Rejection> {
        self.partitions.raise_epoch(id, granted, stored, stamp.revision)?;
        let text = format!(
            "{id} was granted under epoch {granted}, but a greater pair (epoch {stored}) is stored; the next grant \
             uses a greater epoch"
        );
        self.events.record(stamp, NewEvent::new(EventKind::Fence, text).on_partition(id));
        Ok(Effect::Done)
    }

    /// Moves a partition to another worker: releases it if it is assigned, and the next plan assigns it to that worker.
    pub(super) fn move_partition(
        &mut self,
        stamp: &Stamp,
        id: &RoutePartition,
        worker: &WorkerId,
    ) -> Result<Effect, Rejection> {
        let row = self.partitions.get(id).ok_or_else(|| Rejection::UnknownPartition(id.clone()))?;
        if !self.workers.contains_key(worker) {
            return Err(Rejection::UnknownWorker(worker.clone()));
        }
        let to = self.session_of(worker).ok_or_else(|| Rejection::WorkerAbsent(worker.clone()))?;
        if self.is_draining(to) {
            return Err(Rejection::WorkerDraining(worker.clone()));
        }
        self.check_pool(worker, id)?;
        self.check_wanted(id)?;
        if let Some(pin) = self.pinned_session(id, row).filter(|pin| *pin != to && !self.is_draining(*pin)) {
            let worker = self.sessions[&pin].worker.clone();
            return Err(Rejection::Pinned { partition: id.clone(), worker });
        }
        let is_there = matches!(row.assignment, AssignmentState::Assigned { session, .. } if session == to);
        let requested = row.destination.as_ref().filter(|sent| sent.cause == Cause::Operator);
        if is_there || requested.is_some_and(|sent| sent.session == to) {
            return Ok(Effect::Exists);
        }
        self.send(stamp, id, to, Cause::Operator, format!("an operator moved it to worker {worker}"));
        Ok(Effect::Done)
    }

    /// Sends a known partition to a session: releases it if it is assigned, and the next plan assigns it to that
    /// session.
    pub(super) fn send(&mut self, stamp: &Stamp, id: &RoutePartition, to: SessionId, cause: Cause, why: String) {
        self.take_back(stamp, id, &why);
        self.partitions.set_destination(id, Some(Destination { session: to, cause, why }));
    }

    /// Starts a release if the partition is assigned.
    pub(super) fn take_back(&mut self, stamp: &Stamp, id: &RoutePartition, why: &str) {
        let Some((session, epoch)) = self.partitions.release(id, stamp.revision) else { return };
        let text = format!("{id} is released by {}: {why}", self.owner_name(session, epoch));
        self.events.record(stamp, NewEvent::new(EventKind::Move, text).on_partition(id));
    }

    fn owner_name(&self, session: SessionId, epoch: Epoch) -> String {
        let worker = &self.sessions[&session].worker;
        format!("{worker} (session {session}, epoch {epoch})")
    }

    /// Takes all partitions from a session that has ended. Returns their number.
    pub(super) fn vacate(&mut self, lost: SessionId) -> usize {
        let vacated = self.partitions.vacate(lost);
        for id in &vacated {
            self.drop_if_unwanted(id);
        }
        vacated.len()
    }
}
