//! Executes one step of a switch. Each step starts from the table, so any leader can execute the next one.

use std::collections::BTreeSet;
use std::time::Duration;

use common::config::RouteSettings;
use common::ids::{RouteName, TopicName};
use common::states::SwitchState;
use futures_util::future::try_join_all;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::checks::{rolling_start, source_replicas};
use leader::{LeaderHandle, RequestContext};
use model::condition::Code;
use model::switch::rolling::Selection;
use model::switch::{Observation, Obstacle, Refresh, Report, Stage, Step, obstacle_by, reverse};
use model::table::{Command, Cutover, Switch, SwitchChange, SwitchPlan};
use tokio::time::{Instant, timeout};

use super::checks::{self, source_writes};
use super::cutover::{self, Scope};
use super::{completion, fence, rolling};
use crate::base::switches::{OpenSearches, SourceFence, SwitchWork};
use crate::base::{Leadership, Server};
use crate::views::progress;

/// How long a step waits for a result that it has requested. A later step gets a slower one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

pub struct StepRequest {
    /// For the command that completes the switch.
    pub context: RequestContext,
    pub route: RouteName,
    /// Empty for the whole route.
    pub topics: BTreeSet<TopicName>,
    pub keep_draining: bool,
    pub starts_rolling: bool,
    pub is_from_leader: bool,
}

pub async fn run(server: &Server, request: StepRequest) -> Result<Report, RequestError> {
    let mut server = server.for_switch().await?;
    let leading = server.confirmed().await?;
    let handle = &leading.handle;
    let in_table = || {
        let switch = lookup::route(&handle.state(), &request.route)?.switch_of(&request.topics).cloned();
        Ok::<_, RequestError>(switch.filter(|switch| switch.plan.starts_rolling() || !request.starts_rolling))
    };
    let Some(Switch { id, .. }) = in_table()? else { return ended(&server, handle, &request).await };
    let run = leading.switches.of(id);
    let mut work = run.work.lock().await;
    // Another request may have had the lock.
    let Some(switch) = in_table()?.filter(|switch| switch.id == id) else {
        return ended(&server, handle, &request).await;
    };
    let source = lookup::route(&handle.state(), &request.route)?.settings.source.clone();
    if switch.plan.is_failover() {
        server.probes = server.probes.without_waiting_for(source.clone());
    }
    if run.take_restart() && matches!(work.fence, SourceFence::Reopened { .. }) {
        work.fence = SourceFence::Open;
    }
    let result =
        Execution { server: &server, leading: &leading, request: &request, switch, work: &mut work }.step().await;
    fence::after_step(handle, &source, &mut work.fence, &result).await;
    if !request.is_from_leader {
        run.end_request();
    }
    run.set_failure(match result.as_ref().map(|report| &report.obstacle) {
        Ok(Some(Obstacle::Refusal(why))) => Some(why.clone()),
        Ok(Some(_)) => None,
        // An intermediate step tells nothing new.
        Ok(None) => run.failure(),
        Err(error) => Some(error.to_string()),
    });
    result
}

pub struct Execution<'a> {
    pub server: &'a Server,
    pub leading: &'a Leadership,
    pub request: &'a StepRequest,
    pub switch: Switch,
    pub work: &'a mut SwitchWork,
}

impl Execution<'_> {
    async fn step(mut self) -> Result<Report, RequestError> {
        let route = &self.request.route;
        let stage = match &self.switch.pause {
            None => Stage::Draining,
            Some(pause) if pause.start_offsets.is_empty() => Stage::Paused,
            Some(_) => Stage::CutOver,
        };
        let mut observed = self.observe(stage).await?;
        let mut state = self.switch.state();
        // Three steps read what the machine needs for its decision, and each comes at most once.
        let obstacle = loop {
            let step = self.work.machine.next(stage, &self.switch.plan, &observed, Instant::now().into_std());
            let found = match step {
                Step::CloseSource => self.close_source(stage, &mut observed).await?,
                Step::CheckReplicas => self.check_replicas().await?,
                Step::ReadTarget => self.read_target(&mut observed).await?,
                Step::Stay(why) => break Some(why),
                Step::CheckClusters => {
                    let checks = checks::for_step(self.server, route, &self.switch.plan, self.work).await?;
                    self.work.machine.on_cluster_checks(checks, Instant::now().into_std());
                    break None;
                }
                Step::Pause if self.request.keep_draining => break Some(Obstacle::OtherRoutes),
                Step::Pause => {
                    let obstacle = self.pause().await?;
                    if obstacle.is_none() {
                        state = SwitchState::Paused;
                    }
                    break obstacle;
                }
                Step::Drain => {
                    self.change(SwitchChange::Drain).await?;
                    state = SwitchState::Draining;
                    break None;
                }
                Step::Complete if self.switch.plan.starts_rolling() => return self.start_rolling(observed).await,
                Step::Complete => return self.complete(observed).await,
            };
            self.work.machine.on_result(step, found);
        };
        Ok(self.work.machine.report(state, obstacle, &self.switch.plan, observed))
    }

    async fn observe(&self, stage: Stage) -> Result<Observation, RequestError> {
        let route = &self.request.route;
        let plan = &self.switch.plan;
        // Topics that keep running during the pause are left out.
        let paused = SwitchPlan { topics: self.switch.partial_pause().unwrap_or(&plan.topics).clone(), ..plan.clone() };
        let mut observed = Observation::of(&progress::read(self.server, route).await?, &paused);
        if let Some(result) = self.work.machine.refresh(stage, plan, &observed, Instant::now().into_std()) {
            // With many groups, it is large.
            drop(observed);
            // The progress shows whether the result has arrived.
            let _ = timeout(REFRESH_TIMEOUT, refresh(&self.leading.handle, route, result)).await;
            observed = Observation::of(&progress::read(self.server, route).await?, &paused);
        }
        if stage != Stage::Draining && observed.needs_source_writes() {
            observed.on_source_writes(source_writes::find(self.server, route, &plan.topics).await?);
        }
        observed.is_source_open &= !matches!(self.work.fence, SourceFence::Closed { .. });
        Ok(observed)
    }

    /// Returns why it has not paused.
    async fn pause(&mut self) -> Result<Option<Obstacle>, RequestError> {
        let plan = &self.switch.plan;
        let mut change = SwitchChange::Pause;
        if plan.starts_rolling() && plan.is_whole() {
            let Selection { topics, conditions } =
                rolling_start::select(&self.server.checker().await?, &self.request.route, plan).await?;
            if let Some(obstacle) = obstacle_by(&conditions, plan) {
                return Ok(Some(obstacle));
            }
            // During a pause, Kafka Streams could purge records that are not copied yet.
            if conditions.iter().any(|condition| condition.code == Code::OneWayTopics) {
                change = SwitchChange::PauseTopics { topics };
            }
        }
        self.work.searches = OpenSearches::default();
        self.work.schemas = None;
        self.work.cut = None;
        self.change(change).await?;
        Ok(None)
    }

    async fn close_source(
        &mut self,
        stage: Stage,
        observed: &mut Observation,
    ) -> Result<Option<Obstacle>, RequestError> {
        let handle = &self.leading.handle;
        let obstacle = fence::close_source(handle, &self.request.route, &self.switch, &mut self.work.fence).await?;
        if obstacle.is_none() {
            *observed = self.observe(stage).await?;
        }
        Ok(obstacle)
    }

    async fn check_replicas(&self) -> Result<Option<Obstacle>, RequestError> {
        let plan = &self.switch.plan;
        let found = source_replicas::check(&self.server.checker().await?, &self.request.route, plan).await?;
        Ok(obstacle_by(found.as_slice(), plan))
    }

    async fn read_target(&self, observed: &mut Observation) -> Result<Option<Obstacle>, RequestError> {
        let handle = &self.leading.handle;
        let searches = &mut OpenSearches::default();
        let found = cutover::find(self.server, handle, &self.request.route, &self.switch, Scope::All, searches).await?;
        observed.add_shared(&found.shared);
        Ok(found.waiting_for.filter(|_| found.shared.is_empty()).map(Obstacle::WaitingFor))
    }

    /// For the reverse route, in case it does not exist.
    pub fn reverse_settings(&self) -> Result<RouteSettings, RequestError> {
        let route = &self.request.route;
        let state = self.leading.handle.state();
        Ok(reverse::settings(&state, route, lookup::route(&state, route)?, &self.switch.plan))
    }

    /// Their copies become the target's own topics. Otherwise the reverse route would create them again.
    pub async fn forget_deleted_topics(&self) -> Result<(), RequestError> {
        let route = &self.request.route;
        let deleted = self.leading.handle.state().deleted_topics(route);
        let commands = deleted.into_iter().map(|topic| Command::ForgetTopic { route: route.clone(), topic });
        self.server.change_all(&self.request.context, commands.collect()).await
    }

    pub async fn record_cutovers(&self, entries: Vec<Vec<Cutover>>) -> Result<(), RequestError> {
        let mut proposals = Vec::new();
        for cutovers in entries {
            proposals.push(self.change(SwitchChange::NoteCutovers(cutovers)));
        }
        try_join_all(proposals).await.map(drop)
    }

    pub async fn change(&self, change: SwitchChange) -> Result<(), RequestError> {
        let command = Command::ChangeSwitch { route: self.request.route.clone(), id: self.switch.id, change };
        self.leading.handle.propose(&self.switch.started_by, command).await?;
        Ok(())
    }
}

/// The report on a switch that has left the table.
async fn ended(server: &Server, handle: &LeaderHandle, request: &StepRequest) -> Result<Report, RequestError> {
    if request.starts_rolling {
        rolling::ended(server, handle, request).await
    } else {
        completion::ended(server, handle, request).await
    }
}

async fn refresh(handle: &LeaderHandle, route: &RouteName, result: Refresh) {
    match result {
        Refresh::Groups => _ = handle.sync_groups(route).await,
        Refresh::Lag => handle.read_lag(route).await,
    }
}
