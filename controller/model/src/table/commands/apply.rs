//! Applies a command. The table changes in no other way.

use common::bug::{self, Bug};
use common::ids::Revision;

use super::batch;
use crate::derived::Derived;
use crate::table::queries::invariants;
use crate::table::rows::{Session, State};
use crate::table::stored::fingerprint;
use crate::table::types::command::{Command, Envelope};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::outcome::{Effect, Outcome, Rejection};

impl State {
    /// Applies a command as change `revision`, completely or not at all. The same commands in the same order produce
    /// the same table on every controller. A rejected command, or a batch with only refused items, does not use up the
    /// revision.
    ///
    /// # Panics
    /// If the revision is not greater than the last one, or, in unit tests, if an invariant is violated.
    pub fn apply(&mut self, revision: Revision, envelope: Envelope) -> Result<Outcome, Rejection> {
        if cfg!(test) { self.apply_checked(revision, envelope) } else { self.apply_unchecked(revision, envelope) }
    }

    /// Like `apply`, but checks the invariants in every build. Copies the whole table.
    ///
    /// # Panics
    /// If the revision is not greater than the last one, or if an invariant is violated.
    pub fn apply_checked(&mut self, revision: Revision, envelope: Envelope) -> Result<Outcome, Rejection> {
        let before = self.clone();
        invariants::check(&before).unwrap_or_else(|violation| panic!("before revision {revision}: {violation}"));
        let result = self.apply_unchecked(revision, envelope);
        invariants::check(self).unwrap_or_else(|violation| panic!("after revision {revision}: {violation}"));
        invariants::check_step(&before, self).unwrap_or_else(|violation| panic!("in revision {revision}: {violation}"));
        assert!(
            self.revision == revision || *self == before,
            "revision {revision} was not used up, but the table changed"
        );
        result
    }

    fn apply_unchecked(&mut self, revision: Revision, envelope: Envelope) -> Result<Outcome, Rejection> {
        self.derived = Derived::suspended();
        let result = self.execute(revision, envelope);
        self.derived = Derived::default();
        result
    }

    fn execute(&mut self, revision: Revision, envelope: Envelope) -> Result<Outcome, Rejection> {
        assert!(revision > self.revision, "revision {revision} was applied after {}", self.revision);
        let Envelope { request, actor, address, time_ms, command } = envelope;
        let audit = address.zip(request).map(|(address, request)| self.audit(&command, address, request));
        let request = request.map(|id| (id, fingerprint(&command)));
        let compared = |fingerprint| self.supports(Feature::ComparedRequests).then_some(fingerprint);
        if let Some(result) = request.and_then(|(id, fingerprint)| self.requests.result(id, compared(fingerprint))) {
            return result;
        }
        let is_mere_batch = matches!(
            command,
            Command::Moves(_)
                | Command::Exchange(_)
                | Command::Released(_)
                | Command::ReportTopics(_)
                | Command::BeginClaims(_)
                | Command::EndClaims(_)
                | Command::NoteOffsets(_)
                | Command::NoteCheckpoints(_)
                | Command::NoteSources(_)
        );
        let stamp = Stamp { revision, time_ms, actor };
        let effect = self.dispatch(&stamp, command)?;
        if let Some(audit) = audit.filter(|_| effect != Effect::Exists) {
            self.events.record(&stamp, audit);
        }
        let outcome = Outcome { revision, effect };
        if is_mere_batch && matches!(outcome.effect, Effect::Batch { applied: 0, .. }) {
            // The table is unchanged, so no task has to wake up.
            return Ok(outcome);
        }
        self.revision = revision;
        if let Some((id, fingerprint)) = request
            && !bug::is(Bug::NoRequestIds)
        {
            self.requests.remember(id, fingerprint, &outcome);
        }
        Ok(outcome)
    }

    fn dispatch(&mut self, stamp: &Stamp, command: Command) -> Result<Effect, Rejection> {
        match command {
            Command::BeginLeadership => {
                self.controller_epoch = self.controller_epoch.next();
                if self.supports(Feature::ElectionEvents) {
                    let text = format!("a leader was elected; the controller epoch is {}", self.controller_epoch);
                    self.events.record(stamp, NewEvent::new(EventKind::Session, text));
                }
                if bug::is(Bug::MovesOnElection) {
                    self.sessions.keys().for_each(|session| drop(self.partitions.vacate(*session)));
                }
                Ok(Effect::Done)
            }
            Command::AddCluster(cluster) => self.add_cluster(stamp, cluster),
            Command::AddRoute { route, settings } => self.add_route(stamp, route, settings),
            Command::RemoveCluster { cluster } => self.remove_cluster(stamp, &cluster),
            Command::RemoveRoute { route, keep_offsets } => self.remove_route(stamp, &route, keep_offsets),
            Command::OffsetsDeleted { route, incarnation } => self.offsets_deleted(stamp, &route, incarnation),
            Command::ImportsEnded { route, changed } => Ok(self.imports_ended(&route, changed)),
            Command::PauseRoute { route, reason } => self.set_route_paused(stamp, &route, true, &reason),
            Command::ResumeRoute { route } => {
                let resumed = self.set_route_paused(stamp, &route, false, "")?;
                self.cancel_resumed_switches(stamp, &route);
                Ok(resumed)
            }
            Command::AddTopic { route, topic, target, start } => self.add_topic(stamp, route, topic, target, start),
            Command::RemoveTopic { route, topic } => self.remove_topic(stamp, &route, &topic),
            Command::PauseTopic { route, topic, partition, reason } => {
                self.set_topic_paused(stamp, (&route, &topic), partition, Some(&reason))
            }
            Command::ResumeTopic { route, topic, partition, accept_foreign_offsets } => {
                let resumed = self.set_topic_paused(stamp, (&route, &topic), partition, None)?;
                self.cancel_resumed_switches(stamp, &route);
                if accept_foreign_offsets {
                    self.accept_foreign_offsets(stamp, &route, &topic, partition);
                    return Ok(Effect::Done);
                }
                Ok(resumed)
            }
            Command::MovePartition { partition, to } => self.move_partition(stamp, &partition, &to),
            Command::PinPartition { partition, to } => self.pin_partition(stamp, &partition, to),
            Command::UnpinPartition { partition } => self.unpin_partition(stamp, &partition),
            Command::ReportTopics(reports) => Ok(batch(reports, |report| self.report_topic(stamp, report))),
            Command::SurveyRoute { route, incarnation } => self.end_discovery(&route, incarnation),
            Command::UpdateSynced { route, incarnation, changes } => self.update_synced(&route, incarnation, changes),
            Command::UpdateFence { cluster, topics } => self.update_fence(&cluster, topics),
            Command::RegisterSession { session, worker, address, software, weight, pool, replaces, rack } => {
                let draining = false;
                let registered = stamp.revision;
                let moves_left = 0;
                let registered = Session {
                    worker,
                    address,
                    software,
                    weight,
                    pool,
                    rack,
                    draining,
                    registered,
                    moves_left,
                    owed_since: None,
                };
                self.register_session(stamp, session, registered, replaces)
            }
            Command::NoteRack { session, rack } => self.record_rack(stamp, session, rack),
            Command::NoteLeaderRacks { route, topic, racks } => {
                self.topic(&route, &topic)?;
                self.record_leader_racks(stamp, &route, &topic, racks);
                Ok(Effect::Done)
            }
            Command::DrainSession { session } => self.drain_session(stamp, session),
            Command::Rebalance { moves_max } => self.rebalance(stamp, moves_max),
            Command::Freeze => Ok(self.freeze(stamp)),
            Command::Unfreeze => Ok(self.unfreeze(stamp)),
            Command::Settle { sessions, run, seen } => Ok(self.settle(stamp, &sessions, run, seen)),
            Command::DrainWorker { worker } => self.set_drained(stamp, &worker, true),
            Command::UndrainWorker { worker } => self.set_drained(stamp, &worker, false),
            Command::RemoveWorker { worker } => self.remove_worker(stamp, &worker),
            Command::ExpireSession { session, reason, moves } => {
                let known = self.sessions().get(&session).ok_or(Rejection::UnknownSession(session))?;
                if self.holds.contains_key(&known.pool) && !known.draining {
                    return Err(Rejection::MovesHeld(session));
                }
                self.end_session(stamp, session, &reason);
                Ok(batch(moves, |step| self.apply_move(stamp, &step)))
            }
            Command::HoldMoves { pool, lost, registered, lasts } => {
                Ok(self.hold_moves(stamp, pool, (lost, registered), lasts))
            }
            Command::EndHold { pool, reason } => Ok(self.end_holds(stamp, pool.as_ref(), &reason)),
            Command::Moves(moves) => Ok(batch(moves, |step| self.apply_move(stamp, &step))),
            Command::Exchange(all) => Ok(batch(all, |exchange| self.apply_exchange(stamp, &exchange))),
            Command::Released(releases) => Ok(batch(releases, |release| self.apply_release(stamp, &release))),
            Command::BeginClaims(begins) => Ok(batch(begins, |begin| self.begin_claim(&begin))),
            Command::EndClaims(ends) => Ok(batch(ends, |end| self.end_claim(stamp, &end))),
            Command::RaiseEpoch { partition, granted, stored } => self.raise_epoch(stamp, &partition, granted, stored),
            Command::NoteOffsets(all) => Ok(batch(all, |noted| self.record_offset(&noted))),
            Command::RecordEvents(events) => {
                for event in events {
                    self.events.record(stamp, event);
                }
                Ok(Effect::Done)
            }
            Command::NoteMissedSwitch { route, .. } if !self.routes.contains_key(&route) => {
                Err(Rejection::UnknownRoute(route))
            }
            Command::NoteMissedSwitch { route, revision } => {
                self.routes.record_missed_switch(&route, revision);
                Ok(Effect::Done)
            }
            Command::IdentifyCluster { cluster, identity } => self.identify_cluster(stamp, cluster, identity),
            Command::UpdateCluster { from, to } => self.update_cluster(stamp, &from, to),
            Command::UpdateRoute { route, from, to, unmatched } => {
                self.update_route(stamp, &route, &from, to, &unmatched)
            }
            Command::AddToken { name, role, hash, expires_ms } => self.add_token(stamp, name, role, hash, expires_ms),
            Command::RemoveToken { name } => self.remove_token(stamp, &name),
            Command::Stranded { route, action } => self.apply_stranded(stamp, &route, action),
            Command::ForgetStarts { route, topic } => self.copy_from_start(stamp, &route, &topic),
            Command::ForgetTopic { route, topic } => self.forget_topic(stamp, &route, &topic),
            Command::Switch(command) if command.rolling => self.start_rolling(stamp, command),
            Command::Switch(command) => self.switch(stamp, &command),
            Command::JoinRolling { route, topic } => self.join_rolling(stamp, &route, &topic),
            Command::MoveGroups { routes, groups, to } => self.move_groups(stamp, &routes, &groups, &to),
            Command::EnableFormat { format } => Ok(self.enable_format(stamp, format)),
            Command::NoteCheckpoints(all) => Ok(batch(all, |noted| self.record_checkpoint(noted))),
            Command::NoteSources(all) => Ok(batch(all, |noted| self.record_source(&noted))),
            Command::NoteTombstones { route, topic, facts, checks } => {
                self.record_tombstones(&route, &topic, facts, checks)
            }
            Command::NoteSchemaIds { route, topic, facts, ids } => {
                self.record_schema_ids(stamp, &route, &topic, facts, ids)
            }
            Command::DismissSchemaIds { route } => self.dismiss_schema_ids(stamp, &route),
            Command::NoteAudit { route, added, progress, differences } => {
                self.record_audit(stamp, &route, added, progress, differences)
            }
            Command::DismissAudit { route } => self.dismiss_audit(stamp, &route),
            Command::RetireAudit { routes } => self.retire_audit(stamp, &routes),
            Command::StartSwitch { route, plan } => self.start_switch(stamp, &route, plan),
            Command::ChangeSwitch { route, id, change } => self.change_switch(stamp, &route, id, change),
            Command::CancelSwitch { route, topics } => self.cancel_switch(stamp, &route, &topics),
        }
    }
}
