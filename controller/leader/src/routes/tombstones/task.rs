//! The rounds of one route: reads settings and records where they are needed, and publishes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::{Revision, RouteName, RoutePartition, TopicName};
use common::plural::{counted, grouped};
use kafka_core::client::reader::Cancellation;
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use model::table::{Command, EventKind, NewEvent, State};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::finding::{Finding, RouteFindings, describe_stale_keys, describe_waiting};
use super::read::{Limits, Reads};
use super::route::{Inputs, Route, Topics};
use super::topic::WatchedTopic;
use super::window::Progress;
use crate::LeaderHandle;
use crate::base::context::Context;
use crate::base::table_work::TableWork;
use crate::base::tasks::End;
use crate::clusters::{Cluster, Pools};
use crate::driver::latest::{Latest, Round};
use crate::driver::{Next, RoundOutcome, RoundResult, RouteTask, Stop};
use crate::routes::tombstones::check::current_conditions;

const ROUND_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a scan of the table, as a multiple of its time.
const SCAN_PAUSE: u32 = 60;
/// The pause after reads, as a multiple of what they took beyond `ROUND_INTERVAL`.
const READ_PAUSE: u32 = 20;
/// How long a round waits for reads. A switch waits a little longer for the round.
const READ_WAIT: Duration = Duration::from_secs(3);

pub(crate) struct TombstonesTask {
    route: Arc<Route>,
    pools: Pools<2>,
    work: TableWork,
    findings: RouteFindings,
    topics: Topics,
    next_reads: Instant,
    step: Option<AbortOnDropHandle<Step>>,
    large_steps: Arc<Semaphore>,
}

/// A step of reads that has ended.
struct Step {
    /// `None` for a partition that has left the table.
    results: Vec<(RoutePartition, Option<Result<Progress, Error>>)>,
    took: Duration,
    /// Knows whether the call was slow.
    pools: Pools<2>,
}

impl RouteTask for TombstonesTask {
    const NAME: &'static str = "tombstones";
    const CODE_IF_FAILED: Option<Code> = Some(Code::StaleKeys);
    type Output = RouteFindings;

    async fn round(&mut self, round: &Round<RouteFindings>) -> RoundResult<RouteFindings> {
        let Some(clusters) = self.route.clusters() else {
            self.route.inputs.observations.first_offsets.prune(&self.route.context.log.read());
            return Err(Stop::Done);
        };
        self.check(&clusters, round).await?;
        let next = self.pools.next_tick(ROUND_INTERVAL, self.work.took * SCAN_PAUSE);
        Ok((RoundOutcome::Complete(self.findings.clone()), Next::At(next)))
    }

    fn conditions(_: &Latest<RouteFindings>, handle: &LeaderHandle, state: &State) -> Vec<Condition> {
        current_conditions(state, handle)
    }
}

impl TombstonesTask {
    pub fn new(
        context: Context,
        pools: Pools<2>,
        work: TableWork,
        inputs: Inputs,
        large_steps: Arc<Semaphore>,
        id: (RouteName, Revision),
    ) -> Self {
        let route = Arc::new(Route { name: id.0, added: id.1, context, inputs });
        Self {
            route,
            pools,
            work,
            findings: RouteFindings::new(),
            topics: Topics::new(),
            next_reads: Instant::now(),
            step: None,
            large_steps,
        }
    }

    async fn check(&mut self, clusters: &[ClusterConfig; 2], round: &Round<RouteFindings>) -> Result<(), End> {
        let is_awaited = round.is_awaited();
        let now = Instant::now();
        let route = self.route.clone();
        let topics = std::mem::take(&mut self.topics);
        self.topics = self.work.run(move || route.observe(topics, now)).await;
        let is_wanted = |topic: &WatchedTopic| is_awaited || !topic.was_just_refused(now);

        let unknown = self.topics.iter().filter(|(_, topic)| is_wanted(topic) && topic.needs_settings(now));
        let unknown: Vec<TopicName> = unknown.map(|(name, _)| name.clone()).collect();
        if unknown.is_empty() {
            self.pools.release();
        } else {
            // What the table knows must not wait for a lost source.
            self.publish(round).await?;
            self.read_settings(clusters, unknown, now).await;
        }
        for topic in self.topics.values_mut() {
            topic.apply_settings(now);
        }
        self.publish(round).await?;

        // Reads start only between steps, so a window that is new cannot get the result of its predecessor. A step of
        // an earlier round is not waited for.
        if self.step.as_ref().is_none_or(|step| step.is_finished()) {
            let deadline = now + READ_WAIT;
            self.finish_step(deadline).await;
            if is_awaited || now >= self.next_reads {
                for topic in self.topics.values_mut().filter(|topic| is_wanted(topic) && !topic.needs_settings(now)) {
                    topic.windows.values_mut().for_each(|window| window.start_due_read(is_awaited));
                }
                while self.step.is_none() && self.start_step(clusters) {
                    self.finish_step(deadline).await;
                }
            }
            self.publish(round).await?;
        }
        Ok(())
    }

    async fn read_settings(&mut self, clusters: &[ClusterConfig; 2], names: Vec<TopicName>, now: Instant) {
        let expected = names.clone();
        let requested = names.clone();
        let response = self.pools.run(
            clusters.each_ref(),
            move |[source, _]| source.configs.extend(expected),
            move |[source, _]| source.topic_configs(&requested),
        );
        let results = response.await.unwrap_or_else(|error| vec![Err(error); names.len()]);
        for (name, result) in names.iter().zip(results) {
            let Some(topic) = self.topics.get_mut(name) else { continue };
            match result {
                Ok(configs) => topic.on_settings(&configs, now),
                Err(error) => topic.on_error(error, now),
            }
        }
    }

    /// Continues the reads of the first stage that has any. Returns whether there is one.
    fn start_step(&mut self, clusters: &[ClusterConfig; 2]) -> bool {
        let mut due = Vec::new();
        for (name, topic) in &self.topics {
            for (partition, window) in &topic.windows {
                let Some(read) = window.ready_read() else { continue };
                let id = RoutePartition { route: self.route.name.clone(), topic: name.clone(), partition: *partition };
                due.push((id, read));
            }
        }
        let Some(stage) = due.iter().map(|(_, read)| read.stage).min() else { return false };
        due.retain(|(_, read)| read.stage == stage);
        due.truncate(Limits::of(stage).partitions);
        let ids = Vec::from_iter(due.iter().map(|(id, _)| id.clone()));
        let route = self.route.clone();
        let configs = clusters.clone();
        let large_steps = self.large_steps.clone();
        let mut pools = self.pools.clone();
        let step = async move {
            let name = route.name.clone();
            let _permit = if stage.is_large() { large_steps.acquire_owned().await.ok() } else { None };
            let cancellation = Cancellation::default();
            let _cancel_with_task = cancellation.on_drop();
            let access = pools.access();
            let read = move |[source, target]: &[Cluster; 2]| {
                let is_mirror = route.context.config.is_mirror;
                let may_write = &|id: &RoutePartition| route.may_write(id);
                let clusters = BySide { source, target };
                let reads = Reads { access: &*access, clusters, is_mirror, cancellation, may_write };
                let (known, jobs) = route.jobs(&due);
                reads.run(stage, &jobs).map(|results| BTreeMap::from_iter(known.into_iter().zip(results)))
            };
            let started_at = Instant::now();
            let mut response = pools.run(configs.each_ref(), |_| (), read).await;
            let took = started_at.elapsed();
            debug!(route = %name, ?stage, partitions = ids.len(), ?took, "keys read");
            let mut results = Vec::new();
            for id in ids {
                let result = match &mut response {
                    Ok(known) => known.remove(&id),
                    Err(error) => Some(Err(error.clone())),
                };
                results.push((id, result));
            }
            Step { results, took, pools }
        };
        self.step = Some(AbortOnDropHandle::new(tokio::spawn(step)));
        true
    }

    /// Takes in the results of the running step, if it ends in time.
    async fn finish_step(&mut self, deadline: Instant) {
        let Some(step) = &mut self.step else { return };
        let Ok(ended) = timeout_at(deadline, step).await else { return };
        self.step = None;
        let Step { results, took, pools } = match ended {
            Ok(step) => step,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => return std::future::pending().await,
        };
        self.pools = pools;
        let now = Instant::now();
        for (id, result) in results {
            let Some(topic) = self.topics.get_mut(&id.topic) else { continue };
            let Some(window) = topic.windows.get_mut(&id.partition) else { continue };
            match result {
                Some(Ok(progress)) => {
                    window.on_progress(progress);
                    topic.forget_outdated_error();
                    // A wait for a lost cluster is no load that needs a pause.
                    if took > ROUND_INTERVAL {
                        self.next_reads = now + (took - ROUND_INTERVAL) * READ_PAUSE;
                    }
                }
                Some(Err(error)) => {
                    window.read = None;
                    topic.on_error(error, now);
                }
                None => window.read = None,
            }
        }
    }

    /// Records events and what the next leader needs, and then shows the findings.
    async fn publish(&mut self, round: &Round<RouteFindings>) -> Result<(), End> {
        let Route { name: route, context, .. } = &*self.route;
        let mut findings = RouteFindings::new();
        for (name, topic) in &mut self.topics {
            let finding = topic.finding();
            if let Some(retention) = finding.waiting
                && self.findings.get(name).is_none_or(|before| before.waiting.is_none())
            {
                warn!(%route, topic = %name, "{}", describe_waiting(retention));
            }
            let mut news = None;
            let repaired = topic.take_repaired_keys();
            if repaired > 0 {
                let keys = counted(grouped(repaired), "stale key");
                news = Some(format!("{keys} of the target repaired with the source's value or a tombstone"));
            } else if finding.stale_keys > topic.announced_stale_keys {
                let text = describe_stale_keys(finding.stale_keys);
                warn!(%route, topic = %name, "{text}");
                news = Some(text);
            } else if finding.stale_keys == 0 && topic.announced_stale_keys > 0 && !topic.is_repairing() {
                let text = if finding.is_too_large {
                    "its stale keys may remain, but it is too large for the leader to count them again"
                } else {
                    "the target no longer has stale keys"
                };
                news = Some(text.to_owned());
            }
            topic.announced_stale_keys = finding.stale_keys;
            if let Some(text) = news {
                let event = NewEvent::new(EventKind::Topic, format!("topic {name}: {text}")).on_topic(route, name);
                context.propose_or_log(Command::RecordEvents(vec![event])).await?;
            }
            let checks = topic.checks();
            if checks != topic.noted {
                // The next round finds out whether the table has them.
                topic.noted.clone_from(&checks);
                let command =
                    Command::NoteTombstones { route: route.clone(), topic: name.clone(), facts: topic.facts, checks };
                context.propose_or_log(command).await?;
            }
            if finding != Finding::default() {
                findings.insert(name.clone(), finding);
            }
        }
        round.publish(findings.clone());
        self.findings = findings;
        Ok(())
    }
}
