//! The last steps of a planned switch or a failover, once its topics are paused and released.
//!
//! ```text
//!   store the cutovers ──> prepare the handover ──> commit its start offsets ──> one command changes both routes
//!                                                         marks, timestamps, groups and the fence follow <──┘
//! ```
//!
//! Each part before that command can leave the switch paused, and the next step repeats it.

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use common::lag::Lag;
use common::states::SwitchState;
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::checks::{own_topics, switch_kind};
use leader::routes::groups;
use leader::routes::schemas;
use leader::routes::topics::settings::timestamps::Exchange;
use model::switch::{Observation, Obstacle, Report, SourcePosition};
use model::table::{Command, Rejection, Risk, State};

use super::cutover::{self, Scope};
use super::handover::{self, Handover};
use super::moved_groups::MovedGroups;
use super::step::{Execution, StepRequest};
use super::{fence, marks, roll_forward};
use crate::base::Server;

/// Why a step ends before the handover.
pub(super) enum Interruption {
    /// Without an obstacle, the next step can follow at once.
    StaysPaused(Option<Obstacle>),
    Failed(RequestError),
}

impl From<RequestError> for Interruption {
    fn from(error: RequestError) -> Self {
        Self::Failed(error)
    }
}

impl From<Obstacle> for Interruption {
    fn from(obstacle: Obstacle) -> Self {
        Self::StaysPaused(Some(obstacle))
    }
}

impl Execution<'_> {
    pub async fn complete(mut self, mut observed: Observation) -> Result<Report, RequestError> {
        let result = self.try_complete(&mut observed).await;
        let plan = &self.switch.plan;
        match result {
            Ok(notes) => {
                let done = Report { notes, ..self.work.machine.report(SwitchState::Done, None, plan, observed) };
                Ok(fence::once_open(&self.leading.handle, &self.request.route, &plan.topics, done).await)
            }
            Err(Interruption::StaysPaused(why)) => {
                Ok(self.work.machine.report(SwitchState::Paused, why, plan, observed))
            }
            Err(Interruption::Failed(error)) => Err(error),
        }
    }

    /// Returns notes.
    async fn try_complete(&mut self, observed: &mut Observation) -> Result<Vec<String>, Interruption> {
        self.roll_forward().await?;
        self.store_cutovers().await?;
        self.count_loss(observed)?;
        let topics = self.named_topics()?;
        let handover = self.prepare_handover(&topics, observed).await?;
        if let Some(why) = cutover::commit(self.server, &self.switch, &handover).await? {
            return Err(Obstacle::WaitingFor(why).into());
        }
        self.hand_over(handover, &topics, observed).await
    }

    /// Succeeds only if the table has had them all before this step.
    async fn store_cutovers(&mut self) -> Result<(), Interruption> {
        if self.switch.plan.is_whole() {
            self.forget_deleted_topics().await?;
        }
        let handle = &self.leading.handle;
        let route = &self.request.route;
        let found =
            cutover::find(self.server, handle, route, &self.switch, Scope::All, &mut self.work.searches).await?;
        if found.entries.is_empty() && found.waiting_for.is_none() {
            return Ok(());
        }
        self.record_cutovers(found.entries).await?;
        Err(Interruption::StaysPaused(found.waiting_for.map(Obstacle::WaitingFor)))
    }

    /// Replaces the lag and the positions by those of the cutovers.
    fn count_loss(&self, observed: &mut Observation) -> Result<(), Obstacle> {
        let handle = &self.leading.handle;
        let plan = &self.switch.plan;
        let Copied { loss, positions } = Copied::of(handle, &handle.state(), self.request);
        observed.positions = positions;
        if plan.is_failover() || loss.records() > 0 {
            observed.lag = loss;
        }
        if loss.records() == 0 || plan.is_failover() || plan.accepted.contains(&Risk::LostRecords) {
            return Ok(());
        }
        let risk = Risk::LostRecords;
        Err(Obstacle::Refusal(format!(
            "the target lacks records at the cutover; to switch without them, add --accept {risk}"
        )))
    }

    /// Those of the plan that are still to be switched. Empty for the whole route.
    fn named_topics(&self) -> Result<BTreeSet<TopicName>, RequestError> {
        let route = &self.request.route;
        let plan = &self.switch.plan;
        let state = self.leading.handle.state();
        let named = state.active_topics(route).map(|(name, _)| name).filter(|name| plan.topics.contains(*name));
        let topics = BTreeSet::from_iter(named.cloned());
        if topics.is_empty() && !plan.is_whole() {
            return Err(Rejection::RouteChanged(route.clone()).into());
        }
        Ok(topics)
    }

    async fn prepare_handover(
        &mut self,
        topics: &BTreeSet<TopicName>,
        observed: &Observation,
    ) -> Result<Handover, Interruption> {
        let handle = &self.leading.handle;
        let route = &self.request.route;
        let plan = &self.switch.plan;
        let checker = &self.server.checker().await?;
        let own_topics = own_topics::find(checker, route, Some(&plan.reverse_route), plan.is_whole()).await?;
        let own_topics = own_topics.map_err(|error| Obstacle::WaitingFor(error.to_string()))?;
        let schemas = schemas::hand_over(checker, route, plan, &mut self.work.schemas).await?;
        let mut proposed = self.reverse_settings()?;
        proposed.options.schemas = schemas.reverse_mode.unwrap_or(proposed.options.schemas);
        let mut handover =
            handover::prepare(self.server, route, topics, plan.reverse_route.clone(), proposed, own_topics).await?;
        handover.command.is_adopted = marks::is_adopted(handle, route).await.map_err(Obstacle::WaitingFor)?;
        marks::check_adoption(handle, route, plan)?;
        if !plan.accepted.contains(&Risk::SharedTarget) {
            // A failover passes this check without the operator's consent.
            handover.start_paused(switch_kind::neighbours(checker, route, topics).await.topics_with_shared_target());
        }
        handover.move_groups(&handle.state(), observed, plan);
        handover.notes.extend(schemas.notes);
        handover.notes.extend(observed.preexisting_records());
        handover.notes.extend(cutover::note_on_ends(&handle.state(), &self.switch));
        Ok(handover)
    }

    /// Changes both routes. What follows cannot fail the switch, and only adds notes.
    async fn hand_over(
        &mut self,
        Handover { command, mut notes, .. }: Handover,
        topics: &BTreeSet<TopicName>,
        observed: &mut Observation,
    ) -> Result<Vec<String>, Interruption> {
        let handle = &self.leading.handle;
        let StepRequest { route, context, .. } = self.request;
        let checker = self.server.checker().await?;
        if command.is_adopted {
            // The lag includes the copies of the reverse route, and the offsets at the target are those of production.
            observed.lag = Lag::UNKNOWN;
            notes.push("the earlier switch is adopted; the reverse route and all groups keep their offsets".into());
        } else {
            let handed_over = groups::hand_over(&checker, route, &self.switch, observed.replaced_groups()).await?;
            notes.extend(handed_over.map_err(Obstacle::WaitingFor)?);
            self.commit_offsets_of_cut().await?;
        }
        let moved_groups = MovedGroups::of(handle, route, &self.switch.plan, observed);
        let mut timestamps = Exchange::of(&checker, route, topics).await;
        if let Some(timestamps) = &mut timestamps {
            timestamps.read_source(&checker).await;
        }
        self.server.change(context.clone(), Command::Switch(command), Vec::new()).await?;
        notes.extend(marks::written(handle, route).await);
        if let Some(timestamps) = timestamps {
            notes.extend(timestamps.apply(&checker).await);
        }
        notes.extend(moved_groups.finish(self.server, handle, context).await);
        Ok(notes)
    }
}

/// How far the topics of a switch were copied, by their final checkpoints.
struct Copied {
    loss: Lag,
    positions: Vec<SourcePosition>,
}

impl Copied {
    fn of(handle: &LeaderHandle, state: &State, StepRequest { route, topics, .. }: &StepRequest) -> Self {
        let has_discovered_topics = state.routes().get(route).is_some_and(|route| route.has_discovered_topics);
        let mut loss = if has_discovered_topics { Lag::ZERO } else { Lag::UNKNOWN };
        if topics.is_empty() {
            loss = loss + handle.new_topics(state, route).0.into_values().sum();
        }
        let mut positions = Vec::new();
        for (name, topic) in state.topics_of(route) {
            let is_covered = if topics.is_empty() { !topic.is_switched() } else { topics.contains(name) };
            if !is_covered || topic.is_leaving() {
                continue;
            }
            loss = loss + handle.lag_beyond(route, name, topic);
            for (id, row) in state.partitions_of(route, name) {
                let checkpoint = row.checkpoint.as_deref();
                let lag =
                    checkpoint.map(|last| handle.without_opposite_copies(state, id, last.copied_until(), last.lag()));
                loss = loss + lag.unwrap_or(Lag::UNKNOWN);
                let next_offset = checkpoint.map(|checkpoint| checkpoint.copied_until()).or(row.noted_offset.get());
                positions.push(SourcePosition {
                    topic: name.clone(),
                    partition: id.partition,
                    next_offset: next_offset.map(|next| next.0),
                    end_offset: checkpoint.and_then(|checkpoint| checkpoint.source_end.get()).map(|end| end.0),
                });
            }
        }
        Self { loss, positions }
    }
}

/// The report on a switch that has left the table.
pub async fn ended(server: &Server, handle: &LeaderHandle, request: &StepRequest) -> Result<Report, RequestError> {
    let mut done = {
        let state = handle.state();
        lookup::route(&state, &request.route)?;
        if !is_switched(&state, &request.route, &request.topics) {
            return Ok(Report::new(SwitchState::Cancelled));
        }
        let Copied { loss, positions } = Copied::of(handle, &state, request);
        let source_seen_ms = handle.source_seen_ms(&state, &request.route);
        Report { lag: Some(loss), source_seen_ms, positions, ..Report::new(SwitchState::Done) }
    };
    // The leader or the request can have ended right after the handover.
    let checker = server.checker().await?;
    if let Some(timestamps) = Exchange::of(&checker, &request.route, &request.topics).await {
        done.notes = timestamps.apply_to_target(&checker).await;
    }
    done.notes.extend(roll_forward::recorded_verdict(&handle.state(), &request.route));
    Ok(fence::once_open(handle, &request.route, &request.topics, done).await)
}

/// Whether the whole route is switched, or each of these topics.
pub fn is_switched(state: &State, route: &RouteName, topics: &BTreeSet<TopicName>) -> bool {
    let is_topic_switched =
        |topic: &TopicName| state.topics().get(&(route.clone(), topic.clone())).is_some_and(|row| row.is_switched());
    state.routes().get(route).is_some_and(|route| route.is_switched())
        || !topics.is_empty() && topics.iter().all(is_topic_switched)
}
