//! The rounds of one incarnation of a route. Each samples and judges the topics that have waited longest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::blocking::call;
use common::ids::{Partition, Revision, RouteName, TopicName, TopicPartition};
use common::route_options::Schemas;
use kafka::client::schemas::TopicPair;
use kafka::error::{Error, ErrorKind};
use kafka::registry::{Judge, Registries, Verdict};
use kafka::transform::{Field, FoundId};
use tokio::time::{Instant, timeout};

use super::read::{Job, read};
use super::topic::SampledTopic;
use crate::compare::readable_offsets;
use crate::leader::base::context::Context;
use crate::leader::base::each_route::{Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop};
use crate::leader::base::latest::{Latest, Round};
use crate::leader::base::task_health::TaskName;
use crate::leader::base::tasks::End;
use crate::leader::clusters::{Cluster, Pools};
use crate::leader::schemas::{self, Setup, View};
use crate::state::{Command, CopiedIds, IdPair, TopicFacts};

/// A switch waits for a round, so it must be short.
const TOPICS_PER_ROUND: usize = 16;
/// A pair of ids costs about three requests, so a route averages ten a second.
const PAUSE_PER_PAIR: Duration = Duration::from_millis(300);
/// What a route fetches on average, after the first sample of each topic.
const BYTES_PER_SECOND: u64 = 200_000;
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// How long a pass over the subjects may take to repair an id before it counts as wrong.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(2);

pub type Results = Latest<RouteResult>;

#[derive(Clone, Default)]
pub struct RouteResult {
    /// For a fleet whose table cannot keep them yet.
    pub wrong: BTreeMap<TopicName, Vec<CopiedIds>>,
    /// The topics that this leader has not judged yet, or whose originals it has not found.
    pub unchecked: BTreeSet<TopicName>,
    /// Why the last check of a topic has failed.
    pub errors: BTreeMap<TopicName, Error>,
}

pub(super) struct SchemaIdsTask {
    context: Context,
    pools: Pools<2>,
    passes: schemas::Results,
    route: RouteName,
    incarnation: Revision,
    registries: Option<Arc<Registries>>,
    topics: BTreeMap<TopicName, WatchedTopic>,
}

struct WatchedTopic {
    target: TopicName,
    facts: TopicFacts,
    /// For a reverse route: where its copies begin. The records before them are originals.
    first_copies: Option<BTreeMap<Partition, i64>>,
    /// Whether the source has the topic that was copied.
    has_source: bool,
    sampled: SampledTopic,
    checked_at: Option<Instant>,
    next_sample_at: Instant,
    error: Option<Error>,
}

type Verdicts = BTreeMap<IdPair, Verdict>;

impl RouteTask for SchemaIdsTask {
    const NAME: TaskName = TaskName::SchemaIds;
    type Output = RouteResult;

    async fn round(&mut self, round: &Round<RouteResult>) -> RoundResult<RouteResult> {
        let setup = self.read_table().ok_or(Stop::Done)?;
        let mut names = Vec::from_iter(self.topics.keys().cloned());
        names.sort_by_key(|name| self.topics[name].checked_at);
        names.truncate(TOPICS_PER_ROUND);
        let mut pause = PAUSE_MIN;
        if names.is_empty() {
            self.pools.release();
        } else {
            let registries = self.registries(&setup).map_err(Stop::Failed)?;
            schemas::in_background_until(&registries, round.awaited(), self.check(&setup, &registries, &names)).await?;
            let pairs: usize = names.iter().map(|name| self.topics[name].sampled.ids.len()).sum();
            pause = pause.max(PAUSE_PER_PAIR * pairs as u32);
        }
        Ok((RoundOutcome::Complete(self.result()), Next::At(Instant::now() + pause)))
    }
}

impl SchemaIdsTask {
    pub fn new(context: Context, pools: Pools<2>, passes: schemas::Results, (route, incarnation): Incarnation) -> Self {
        Self { context, pools, passes, route, incarnation, registries: None, topics: BTreeMap::new() }
    }

    /// `None` if the incarnation has ended. Wrong copies are watched until they are gone, also after a switch.
    fn read_table(&mut self) -> Option<Setup> {
        let state = self.context.log.read();
        let route = state.routes().get(&self.route).filter(|route| route.incarnation == self.incarnation)?;
        let setup = View::of(&state, &self.route)?.setup;
        let mut before = std::mem::take(&mut self.topics);
        for (name, row) in state.topics_of(&self.route).filter(|(_, row)| !row.leaving) {
            let Some(facts) = row.facts else { continue };
            let known = before.remove(name).filter(|topic| topic.facts.ids() == facts.ids());
            let mut topic = known.unwrap_or_else(|| WatchedTopic::new(row.target.clone(), facts));
            topic.facts = facts;
            topic.first_copies = route.settings.way_back_of.is_some().then(|| row.first_copies.clone());
            topic.has_source = !row.is_source_missing() && !row.is_source_recreated();
            if state.keeps_target_state() {
                topic.sampled.ids.clone_from(&row.schema_ids);
            }
            let is_active = !route.switched && !row.switched && setup.options.schemas != Schemas::Check;
            if is_active || topic.sampled.ids.iter().any(CopiedIds::is_wrong) {
                self.topics.insert(name.clone(), topic);
            }
        }
        Some(setup)
    }

    fn registries(&mut self, setup: &Setup) -> Result<Arc<Registries>, Error> {
        if let Some(registries) = &self.registries {
            return Ok(registries.clone());
        }
        let registries = Arc::new(setup.registries(&*self.pools.access())?);
        Ok(self.registries.insert(registries).clone())
    }

    /// After an error of one step, the others continue with what is known.
    async fn check(&mut self, setup: &Setup, registries: &Arc<Registries>, names: &[TopicName]) -> Result<(), End> {
        let mut error = self.read_offsets(setup, names).await.err();
        if error.is_none() {
            error = self.read_samples(setup, names).await.err();
        }
        let mut has_waited = false;
        let mut outage: Option<Error> = None;
        for name in names {
            let mut verdicts = match outage.clone() {
                Some(outage) => Err(outage),
                None => self.judge(setup, registries, name).await,
            };
            if !has_waited && verdicts.as_ref().is_ok_and(|verdicts| self.topics[name].has_news(verdicts)) {
                // With `copy`, a pass restores the ids of a wiped registry. A follower also gets time to catch up.
                let _ = timeout(REPAIR_TIMEOUT, self.passes.refresh(&self.route)).await;
                has_waited = true;
                verdicts = self.judge(setup, registries, name).await;
            }
            let failure = verdicts.as_ref().err().cloned();
            outage = failure.clone().filter(|failure| failure.kind == ErrorKind::Unreachable);
            let topic = self.topic(name);
            topic.error = topic.error.take().or(error.clone()).or(failure);
            topic.checked_at = Some(Instant::now());
            self.store(name, verdicts.unwrap_or_default()).await?;
        }
        Ok(())
    }

    async fn read_offsets(&mut self, setup: &Setup, names: &[TopicName]) -> Result<(), Error> {
        let mut sources = Vec::new();
        let mut targets = Vec::new();
        for name in names {
            let topic = self.topic(name);
            topic.error = None;
            for partition in (0..topic.facts.partitions).map(Partition) {
                sources.push(TopicPartition::new(name.clone(), partition));
                targets.push(TopicPartition::new(topic.target.clone(), partition));
            }
        }
        let request = move |[_, target]: &[Cluster; 2]| readable_offsets(target.admin(), &targets);
        let results = self.pools.run([&setup.source, &setup.target], |_| (), request).await?;
        for (source, result) in sources.into_iter().zip(results) {
            let topic = self.topic(&source.topic);
            match result {
                Ok(mut offsets) => {
                    if let Some(first_copies) = &topic.first_copies {
                        let Some(first) = first_copies.get(&source.partition) else { continue };
                        offsets.start = offsets.start.max(*first);
                    }
                    topic.sampled.offsets.insert(source.partition, offsets);
                }
                Err(error) => topic.error = Some(error),
            }
        }
        Ok(())
    }

    async fn read_samples(&mut self, setup: &Setup, names: &[TopicName]) -> Result<(), Error> {
        let now = Instant::now();
        let jobs = Vec::from_iter(names.iter().flat_map(|name| self.topics[name].jobs(name, now)));
        let read_topics = BTreeSet::from_iter(jobs.iter().map(|job| &job.source.topic)).len() as u64;
        if read_topics == 0 {
            return Ok(());
        }
        let cluster_names = [setup.source.name.clone(), setup.target.name.clone()];
        let work = move |clusters: &[Cluster; 2]| read(clusters, &cluster_names, &jobs);
        let samples = self.pools.run([&setup.source, &setup.target], |_| (), work).await?;
        let bytes_of_all_topics = samples.fetched_bytes / read_topics * self.topics.len() as u64;
        let next_sample_at = now + Duration::from_secs(bytes_of_all_topics / BYTES_PER_SECOND);
        for (source, result) in samples.results {
            let topic = self.topic(&source.topic);
            match result {
                Ok(sample) => {
                    topic.sampled.on_sample(source.partition, sample);
                    topic.next_sample_at = next_sample_at;
                }
                Err(error) => topic.error = Some(error),
            }
        }
        Ok(())
    }

    async fn judge(&self, setup: &Setup, registries: &Arc<Registries>, name: &TopicName) -> Result<Verdicts, Error> {
        let topic = &self.topics[name];
        let pairs = topic.sampled.pairs(setup.options.schemas == Schemas::Copy || setup.options.translate_keys);
        let topics = TopicPair { source: name.clone(), target: topic.target.clone() };
        let registries = registries.clone();
        let access = self.pools.access();
        let judging = call(&*access, move || -> Result<Verdicts, Error> {
            let mut judges =
                [Field::Key, Field::Value].map(|field| Judge::new(registries.clone(), topics.clone(), field));
            let mut verdicts = Verdicts::new();
            for (pair, may_be_integer) in pairs {
                let original = FoundId { field: pair.field, id: pair.source, may_be_integer };
                verdicts.insert(pair, judges[pair.field as usize].compare(original, pair.target)?);
            }
            Ok(verdicts)
        });
        judging.await.unwrap_or_else(|panicked| Err(Error::new(ErrorKind::Other, panicked)))
    }

    /// The next round finds out whether the table has them.
    async fn store(&mut self, name: &TopicName, verdicts: Verdicts) -> Result<(), End> {
        let may_note = self.context.log.read().keeps_target_state();
        let topic = self.topic(name);
        let facts = topic.facts;
        let ids = topic.sampled.judged(&verdicts);
        let earlier = std::mem::replace(&mut topic.sampled.ids, ids.clone());
        if may_note && ids != earlier {
            let command = Command::NoteSchemaIds { route: self.route.clone(), topic: name.clone(), facts, ids };
            self.context.propose_or_log(command).await?;
        }
        Ok(())
    }

    fn result(&self) -> RouteResult {
        let mut result = RouteResult::default();
        for (name, topic) in &self.topics {
            if topic.sampled.ids.iter().any(CopiedIds::is_wrong) {
                result.wrong.insert(name.clone(), topic.sampled.ids.clone());
            }
            if topic.checked_at.is_none() || topic.sampled.is_inconclusive() {
                result.unchecked.insert(name.clone());
            }
            result.errors.extend(topic.error.clone().map(|error| (name.clone(), error)));
        }
        result
    }

    fn topic(&mut self, name: &TopicName) -> &mut WatchedTopic {
        self.topics.get_mut(name).expect("topics are removed only between rounds")
    }
}

impl WatchedTopic {
    fn new(target: TopicName, facts: TopicFacts) -> Self {
        Self {
            target,
            facts,
            first_copies: None,
            has_source: true,
            sampled: SampledTopic::default(),
            checked_at: None,
            next_sample_at: Instant::now(),
            error: None,
        }
    }

    fn jobs(&self, name: &TopicName, now: Instant) -> Vec<Job> {
        if !self.has_source || self.error.is_some() || now < self.next_sample_at {
            return Vec::new();
        }
        let job = |partition: Partition| Job {
            source: TopicPartition::new(name.clone(), partition),
            target: TopicPartition::new(self.target.clone(), partition),
            target_offsets: self.sampled.offsets[&partition].clone(),
        };
        self.sampled.due_partitions().into_iter().map(job).collect()
    }

    fn has_news(&self, verdicts: &Verdicts) -> bool {
        self.sampled.judged(verdicts).iter().any(|ids| ids.is_newly_wrong(&self.sampled.ids))
    }
}
