//! The rounds of one route: observes positions, reads settings and records where they are needed, and publishes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::config::{ClusterConfig, Engine};
use common::ids::{Partition, Revision, RouteName, RoutePartition, TopicName};
use kafka::error::Error;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::finding::{Finding, RouteFindings, describe_stale_keys, describe_waiting};
use super::read::{Job, Reads};
use super::topic::WatchedTopic;
use super::window::{Gaps, Position, Request, Response};
use crate::compare::RouteCopies;
use crate::leader::base::context::Context;
use crate::leader::base::each_route::{Next, RoundOutcome, RoundResult, RouteTask, Stop};
use crate::leader::base::latest::Round;
use crate::leader::base::table_work::TableWork;
use crate::leader::base::task_health::TaskName;
use crate::leader::base::tasks::End;
use crate::leader::clusters::{Cluster, Pools};
use crate::leader::lag::Lags;
use crate::leader::observed::Observations;
use crate::state::{Command, EventKind, NewEvent};

const ROUND_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a scan of the table, as a multiple of its time.
const SCAN_PAUSE: u32 = 60;
/// The pause after reads, as a multiple of what they took beyond `ROUND_INTERVAL`.
const READ_PAUSE: u32 = 20;
/// How many partitions are read before the findings are published.
const JOBS_MAX: usize = 100;

/// What the task shares with others.
#[derive(Clone)]
pub(crate) struct Inputs {
    pub observations: Arc<Observations>,
    pub lags: Arc<Lags>,
}

type Topics = BTreeMap<TopicName, WatchedTopic>;

pub(super) struct TombstonesTask {
    route: Arc<Route>,
    pools: Pools<2>,
    work: TableWork,
    findings: RouteFindings,
    topics: Topics,
    next_reads: Instant,
}

/// The route in the table and in the observations.
struct Route {
    name: RouteName,
    added: Revision,
    context: Context,
    inputs: Inputs,
}

impl RouteTask for TombstonesTask {
    const NAME: TaskName = TaskName::Tombstones;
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
}

impl TombstonesTask {
    pub fn new(context: Context, pools: Pools<2>, work: TableWork, inputs: Inputs, id: (RouteName, Revision)) -> Self {
        let route = Arc::new(Route { name: id.0, added: id.1, context, inputs });
        Self { route, pools, work, findings: RouteFindings::new(), topics: Topics::new(), next_reads: Instant::now() }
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
        let mut due = Vec::new();
        for (name, topic) in &mut self.topics {
            topic.apply_settings(now);
            if !is_wanted(topic) || topic.needs_settings(now) {
                continue;
            }
            for (partition, window) in &topic.windows {
                let Some(request) = window.request(is_awaited) else { continue };
                let id = RoutePartition { route: self.route.name.clone(), topic: name.clone(), partition: *partition };
                due.push((id, request));
            }
        }
        self.publish(round).await?;

        if is_awaited || now >= self.next_reads {
            let mut took = Duration::ZERO;
            for requests in due.chunks(JOBS_MAX) {
                let begun = Instant::now();
                if self.read_records(clusters, requests, now).await {
                    took += begun.elapsed();
                }
                self.publish(round).await?;
            }
            self.next_reads = Instant::now() + took.saturating_sub(ROUND_INTERVAL) * READ_PAUSE;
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

    /// Returns whether any read has succeeded. A wait for a lost cluster is no load that needs a pause.
    async fn read_records(
        &mut self,
        clusters: &[ClusterConfig; 2],
        requests: &[(RoutePartition, Request)],
        now: Instant,
    ) -> bool {
        let cancelled = CancellationToken::new();
        let _cancel_with_task = cancelled.clone().drop_guard();
        let route = self.route.clone();
        let access = self.pools.access();
        let configs = clusters.clone();
        let requested = requests.to_vec();
        let read = move |clusters: &[Cluster; 2]| {
            let is_mirror = route.context.config.may_have_rival;
            let readers = RefCell::default();
            let reads = Reads { access: &*access, configs: &configs, clusters, is_mirror, cancelled, readers };
            let mut results: Vec<Option<Result<Response, Error>>> = Vec::new();
            for job in route.jobs(&requested) {
                let result = job.map(|job| reads.run(&job));
                // Each further read would wait for its own timeout.
                let is_outage = matches!(&result, Some(Err(error)) if error.is_retryable())
                    && clusters.iter().any(|cluster| cluster.admin().cluster_id().is_err());
                results.push(result);
                if is_outage {
                    break;
                }
            }
            Ok(results)
        };
        let results = self.pools.run(clusters.each_ref(), |_| (), read).await;
        let results = results.unwrap_or_else(|error| vec![Some(Err(error)); requests.len()]);
        let mut has_succeeded = false;
        for ((id, _), result) in requests.iter().zip(results) {
            let Some((topic, result)) = self.topics.get_mut(&id.topic).zip(result) else { continue };
            match result {
                Ok(response) => {
                    has_succeeded = true;
                    topic.windows.entry(id.partition).and_modify(|window| window.on_response(response));
                    topic.forget_outdated_error();
                }
                Err(error) => topic.on_error(error, now),
            }
        }
        has_succeeded
    }

    /// Records events and what the next leader needs, and then shows the findings.
    async fn publish(&mut self, round: &Round<RouteFindings>) -> Result<(), End> {
        let Route { name: route, context, .. } = &*self.route;
        let may_note = context.log.read().keeps_topology_state();
        let mut findings = RouteFindings::new();
        for (name, topic) in &mut self.topics {
            let finding = topic.finding();
            if let Some(retention) = finding.waiting
                && self.findings.get(name).is_none_or(|before| before.waiting.is_none())
            {
                warn!(%route, topic = %name, "{}", describe_waiting(retention));
            }
            let mut news = None;
            if finding.stale_keys > topic.announced_stale_keys {
                let text = describe_stale_keys(finding.stale_keys);
                warn!(%route, topic = %name, "{text}; write the tombstones again, or copy the topic anew");
                news = Some(text);
            } else if finding.stale_keys == 0 && topic.announced_stale_keys > 0 {
                news = Some("the target no longer has keys that the source has deleted".to_owned());
            }
            topic.announced_stale_keys = finding.stale_keys;
            if let Some(text) = news {
                let event = NewEvent::new(EventKind::Topic, format!("topic {name}: {text}")).on_topic(route, name);
                context.propose_or_log(Command::RecordEvents(vec![event])).await?;
            }
            let checks = topic.checks();
            if may_note && checks != topic.noted {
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

impl Route {
    /// The source and the target; `None` if the route is gone.
    fn clusters(&self) -> Option<[ClusterConfig; 2]> {
        let config = self.context.log.read().route_config(&self.name)?;
        (config.offsets_since == self.added).then_some([config.source, config.target])
    }

    /// Gives each window its position. Forgets the topics that are switched, removed or created again.
    fn observe(&self, mut before: Topics, now: Instant) -> Topics {
        let missing = self.context.missing();
        let Observations { positions, first_offsets, .. } = &*self.inputs.observations;
        let state = self.context.log.read();
        let mut topics = Topics::new();
        if state
            .routes()
            .get(&self.name)
            .is_none_or(|route| route.switched || route.leaving || route.recovers.is_some())
        {
            return topics;
        }
        for (name, row) in state.topics_of(&self.name).filter(|(_, row)| !row.leaving && !row.switched) {
            let Some(facts) = row.facts else { continue };
            let found_at = first_offsets.take(&self.name, name, facts.partitions).unwrap_or_default();
            let is_new = found_at.contains_key(&Partition(0));
            let known = before.remove(name).filter(|topic| topic.facts.ids() == facts.ids() && !is_new);
            let mut topic = known.unwrap_or_else(|| WatchedTopic::new(facts, row.tombstones.clone()));
            topic.facts = facts;
            topic.noted.clone_from(&row.tombstones);
            for (id, slot) in state.slots_of(&self.name, name) {
                let from = || {
                    let noted = slot.checkpoint.as_deref().map(|it| it.next_offset).or(slot.noted_offset.get());
                    found_at.get(&id.partition).copied().unwrap_or(noted).map(|offset| offset.0)
                };
                let window = topic.window(id.partition, now, from);
                let Some(reached) = positions.of(id, slot) else { continue };
                let owner = slot.life.owner().filter(|(session, _)| !missing.contains(session));
                let is_current = owner.is_some_and(|owner| self.context.registry.reports_lag(owner, id))
                    || self.inputs.lags.of(id).is_some_and(|lag| lag.current().is_some());
                let next = reached.next_offset.0;
                let end = reached.source_end.get().filter(|_| is_current).map(|end| end.0);
                window.observe(
                    Position { next, end, gaps: reached.offset_syncs.map(|offset_syncs| Gaps::of(offset_syncs, next)) },
                    now,
                );
            }
            topics.insert(name.clone(), topic);
        }
        topics
    }

    /// `None` for a partition that has left the table.
    fn jobs(&self, requests: &[(RoutePartition, Request)]) -> Vec<Option<Job>> {
        let state = self.context.log.read();
        let copies = RouteCopies::of(&state, &self.name);
        let job = |(id, request): &(RoutePartition, Request)| {
            let reached = self.inputs.observations.positions.of(id, state.slots().get(id)?)?;
            let partition = copies.partition(id, reached.next_offset, reached.offset_syncs)?;
            let other_writers = copies.other_writers(&partition.target.topic);
            let settings = &state.routes().get(&self.name)?.settings;
            let copies_batches = settings.engine == Engine::Batches;
            let switched = settings.way_back_of.as_ref().and_then(|name| state.routes().get(name));
            let handed_over = switched.and_then(|route| route.handed_over(&partition.target.topic));
            let cursor = handed_over.and_then(|topic| topic.cursors.get(id.partition.0 as usize));
            let stranded_until = cursor.map_or(0, |cursor| cursor.end.unwrap_or(i64::MAX));
            Some(Job { request: *request, partition, other_writers, copies_batches, stranded_until })
        };
        requests.iter().map(job).collect()
    }
}
