//! Requests settings and offsets for many partitions at once, and runs their comparisons in waves. Blocks.
//!
//! `run` compares all records, and ends with the first error. `run_parts` compares what the audit selects, and an error
//! of one partition ends only its own comparison.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::identity::CommittedOffset;
use common::ids::{ClusterName, Partition, TopicName, TopicPartition};
use common::offsets::StartPosition;
use common::reason::Side;
use common::record_rules::RuleHistory;
use common::route_options::Schemas;
use common::streams::is_purged;
use futures_util::future::join_all;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::batches::BEHIND_END;
use kafka_core::client::reader::{Budget, ReadClusters, Reader};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::transform::{Transform, rules_of};
use logs::compare::keys::read_other_sources;
use logs::compare::{CopiedPartition, time_lookup};
use logs::translation::offset::{SourceOffset, untyped};
use proto::v1::Assignment;

use super::blocked::{Blocked, list_offsets, report_blocked, stable_offsets};
use super::cache::{Cache, Configs};
use super::compare::MayLack;
use super::comparer::{Comparer, Started};
use super::connections::{Connections, on};
use super::failure::Failure;
use super::job::{Extent, Job, JobOutcome, TopicSettings};
use super::plan::Plan;
use super::progress::{StartProgress, VerifyProgress};
use super::report::Report;
use super::schemas::SchemaComparison;
use super::{id_samples, waves};

const READ_MEMORY_BYTES: usize = 128 << 20;
/// A quota can hold a read back for many seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Connecting in advance only saves time, so it does not wait long for a broker.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the parts of one wave are read. Then their positions are saved, and other routes take their turn.
const PART_TIME: Duration = Duration::from_secs(10);

pub struct Verifier<'a> {
    plan: &'a Plan,
    options: Options,
    started_at: Instant,
    source: &'a dyn ClusterAdmin,
    target: &'a dyn ClusterAdmin,
    /// Empty if the route's group cannot be read.
    committed: BTreeMap<TopicPartition, CommittedOffset>,
    source_configs: Configs,
    target_configs: Configs,
    reader: &'a Reader,
    schemas: &'a SchemaComparison,
    /// The sources of other routes into compacted topics, as far as they can be read.
    other_clusters: BTreeMap<ClusterName, OtherCluster>,
    /// By source partition.
    failures: RefCell<BTreeMap<TopicPartition, Failure>>,
}

#[derive(Clone, Copy)]
pub struct Options {
    pub(crate) since_ms: Option<i64>,
    pub(crate) rate: Option<usize>,
    /// For responses, and for the records around differences.
    pub(crate) memory_bytes: usize,
    /// Whether it is for `run_parts`.
    pub(crate) is_audit: bool,
    /// Tells the user at once about something that is left out.
    pub(crate) note: fn(&str),
}

impl Options {
    /// For one whole comparison.
    pub fn new(since_ms: Option<i64>, rate: Option<usize>, note: fn(&str)) -> Self {
        Self { since_ms, rate, memory_bytes: READ_MEMORY_BYTES, is_audit: false, note }
    }
}

/// The result of `run_parts`.
pub struct Parts {
    pub outcomes: Vec<(Job, JobOutcome)>,
    /// By source partition.
    pub failures: BTreeMap<TopicPartition, Failure>,
    /// The topics that the source has deleted.
    pub left_out: BTreeMap<String, String>,
}

struct OtherCluster {
    admin: Arc<dyn ClusterAdmin>,
    reader: Reader,
}

impl<'a> Verifier<'a> {
    pub fn connect(
        plan: &'a Plan,
        connections: &'a Connections,
        cache: &'a mut Cache,
        options: Options,
    ) -> Result<Self, Failure> {
        let source = &*connections.source;
        let target = &*connections.target;
        let reader = &connections.reader;
        let Cache { schemas, source_topics, target_topics } = cache;
        let pairs = plan.compared().map(source_and_target).collect::<Result<Vec<_>, _>>()?;
        let (sources, targets): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
        let (offsets, source_configs, target_configs) = thread::scope(|scope| {
            let source_configs = scope.spawn(|| source_topics.load(source, &sources));
            let target_configs = scope.spawn(|| target_topics.load(target, &targets));
            let offsets = scope.spawn(|| plan.group.as_ref().map(|group| source.group_offsets(group)).transpose());
            if !options.is_audit {
                connect_reader(reader, &sources, &targets);
            }
            (join(offsets), join(source_configs), join(target_configs))
        });
        let offsets = match offsets {
            // Only the committed offsets show which rules the records had.
            Err(error) if plan.options.record_rule_flag().is_some() || options.is_audit => {
                return Err(on(&plan.source, error));
            }
            offsets => offsets.ok().flatten().unwrap_or_default().into_iter(),
        };
        let committed = offsets
            .map(|(partition, it)| (partition, CommittedOffset::parse(it.next_offset, it.leader_epoch, &it.metadata)));
        Ok(Self {
            plan,
            options,
            started_at: Instant::now(),
            source,
            target,
            committed: committed.collect(),
            source_configs: source_configs.map_err(|error| on(&plan.source, error))?,
            target_configs: target_configs.map_err(|error| on(&plan.target, error))?,
            reader,
            schemas,
            other_clusters: BTreeMap::new(),
            failures: RefCell::default(),
        })
    }

    /// Compares the jobs that `select` keeps. It sees their extents, and can limit them to a part.
    pub fn run_parts(mut self, select: impl FnMut(&mut Job) -> bool) -> Result<Parts, Failure> {
        let mut left_out = BTreeMap::new();
        let mut jobs = self.jobs(&mut left_out)?;
        self.update_extents(&mut jobs)?;
        jobs.retain(|job| !self.has_failed(job));
        jobs.retain_mut(select);
        self.connect_other_sources(&jobs);
        jobs.retain(|job| !self.has_failed(job));
        let mut outcomes = self.compare(jobs, None)?;
        outcomes.retain(|(job, _)| !self.has_failed(job));
        Ok(Parts { outcomes, failures: self.failures.take(), left_out })
    }

    /// Only the audit continues with the other partitions.
    fn fail(&self, partition: &TopicPartition, failure: Failure) -> Result<(), Failure> {
        if !self.options.is_audit {
            return Err(failure);
        }
        self.failures.borrow_mut().entry(partition.clone()).or_insert(failure);
        Ok(())
    }

    fn has_failed(&self, job: &Job) -> bool {
        self.failures.borrow().contains_key(&job.partition.source)
    }

    pub fn run(mut self, start_progress: StartProgress) -> Result<Report, Failure> {
        let plan = self.plan;
        let mut report = Report { left_out: plan.left_out.clone(), is_switched: plan.is_switched, ..Report::default() };
        let mut jobs = self.jobs(&mut report.left_out)?;
        self.connect_other_sources(&jobs);
        let copied_back_until = self.read_reverse_offsets()?;
        let mut source_blocked = BTreeMap::new();
        let mut target_blocked = BTreeMap::new();
        self.update_extents(&mut jobs)?;
        let ranges = jobs.iter().map(|job| untyped(job.extent.source.clone())).collect();
        let progress = RefCell::new(VerifyProgress::start(ranges, start_progress));
        let outcomes = self.compare(jobs, Some(&progress))?;
        drop(progress);
        for (job, outcome) in outcomes {
            job.report(outcome, plan, &mut report)?;
            let Job { partition, extent, .. } = job;
            if extent.source_unstable > 0 {
                let blocked = Blocked {
                    from: extent.source.end.get(),
                    offsets: extent.source_unstable,
                    hides_copies: extent.is_source_hidden,
                };
                source_blocked.insert(partition.source, blocked);
            }
            if extent.target_unstable > 0 {
                let blocked = Blocked {
                    from: extent.target.end.get(),
                    offsets: extent.target_unstable,
                    hides_copies: extent.is_target_hidden,
                };
                target_blocked.insert(partition.target, blocked);
            }
        }
        report_blocked(&plan.source.name, self.source, &source_blocked, &mut report)?;
        report_blocked(&plan.target.name, self.target, &target_blocked, &mut report)?;
        report.count_as_lag(&copied_back_until);
        report.schema_notes = self.schemas.notes(|topic| report.differs_in(topic.as_str()));
        report.bytes = self.reader.fetched_bytes();
        Ok(report)
    }

    /// By target topic and partition. They must be read before the records, so that the source has all earlier ones.
    fn read_reverse_offsets(&self) -> Result<BTreeMap<(String, u32), i64>, Failure> {
        let mut offsets = BTreeMap::new();
        for group in &self.plan.reverse_groups {
            let committed = match self.target.group_offsets(group) {
                // The reverse route copies nothing without that permission.
                Err(error) if error.kind == ErrorKind::GroupDenied => continue,
                committed => committed.map_err(|error| on(&self.plan.target, error))?,
            };
            for (TopicPartition { topic, partition }, offset) in committed {
                offsets.insert((topic.to_string(), partition.0), offset.next_offset.0);
            }
        }
        Ok(offsets)
    }

    /// Leaves out the topics that the source has deleted.
    fn jobs(&self, left_out: &mut BTreeMap<String, String>) -> Result<Vec<Job>, Failure> {
        let plan = self.plan;
        let partitions = plan.compared().map(|row| self.describe(row)).collect::<Result<Vec<_>, _>>()?;
        let mut jobs = Vec::new();
        for of_topic in partitions.chunk_by(|one, other| one.0.source.topic == other.0.source.topic) {
            let first = &of_topic[0].0;
            let settings = match self.settings(first) {
                Ok(Some(settings)) => Rc::new(settings),
                Ok(None) => {
                    left_out.insert(first.source.topic.to_string(), "the source has deleted it".to_owned());
                    continue;
                }
                Err(failure) => {
                    of_topic.iter().try_for_each(|(partition, _)| self.fail(&partition.source, failure.clone()))?;
                    continue;
                }
            };
            for (partition, is_position_known) in of_topic {
                let known_from = self.committed.get(&partition.source).map_or(0, |it| it.rules.known_from());
                let mut job = Job {
                    index: jobs.len(),
                    partition: partition.clone(),
                    is_position_known: *is_position_known,
                    rules_known_from: SourceOffset::new(known_from),
                    is_interleaved: partition.is_shared && !plan.options.keeps_offsets(),
                    settings: settings.clone(),
                    extent: Extent::default(),
                    part: None,
                };
                if let Some(topic) = plan.two_way.get(partition.source.topic.as_str()) {
                    job.limit_to_one_origin(topic);
                }
                if !plan.is_opposite || job.partition.two_way.is_some() {
                    jobs.push(job);
                }
            }
        }
        Ok(jobs)
    }

    /// `None` if the source has deleted the topic.
    fn settings(&self, partition: &CopiedPartition) -> Result<Option<TopicSettings>, Failure> {
        let plan = self.plan;
        let (source, source_id) = match self.source_configs[&partition.source.topic].clone() {
            Err(error) if error.kind == ErrorKind::UnknownTopic => return Ok(None),
            source => source.map_err(|error| on(&plan.source, error))?,
        };
        let (target, target_id) = match self.target_configs[&partition.target.topic].clone() {
            Err(error) if error.kind == ErrorKind::UnknownTopic => {
                let others = if self.options.is_audit { "" } else { ", or compare other topics with --topic" };
                return Err(Failure::failed(format!(
                    "cluster {} does not have topic {}; see `replisome status`{others}",
                    plan.target.name, partition.target.topic
                )));
            }
            target => target.map_err(|error| on(&plan.target, error))?,
        };
        let is_compacted = source.is_compacted() || target.is_compacted();
        Ok(Some(TopicSettings { source, target, is_compacted, ids: BySide { source: source_id, target: target_id } }))
    }

    /// Also returns whether it is known how far the partition is copied.
    fn describe(&self, assignment: &Assignment) -> Result<(CopiedPartition, bool), Failure> {
        let id = assignment.partition.clone().unwrap_or_default();
        let (source, target) = source_and_target(assignment)?;
        let committed = self.committed.get(&source);
        let reported = assignment.next_offset.or(assignment.stored_offset);
        let copied_until = reported.or(committed.map(|committed| committed.position.next_offset.0));
        // An application that has been at the target has purged the copies before the first offset sync.
        let may_have_returned = is_purged(&id.topic) && committed.is_some_and(|it| it.offset_syncs.is_some());
        let copies_all = self.plan.complete.contains(&id.topic) && !self.plan.is_reverse && !may_have_returned;
        let provenance =
            self.plan.provenance.as_ref().map(|provenance| provenance.for_topic(&source.topic, &target.topic));
        let history = match committed.filter(|committed| committed.owner().is_some()) {
            // The later records are the copies of the reverse route, so the target has all of them.
            Some(committed) if self.plan.is_switched => {
                committed.rules.without_filter_from(committed.position.next_offset.0)
            }
            Some(committed) => committed.rules.clone(),
            None => RuleHistory::constant(rules_of(&self.plan.options, &source.topic).map_err(Failure::failed)?),
        };
        let partition = CopiedPartition {
            start: if copies_all { StartPosition::Earliest } else { StartPosition::Latest },
            copied_until: copied_until.unwrap_or(0),
            offset_syncs: committed.and_then(|committed| committed.offset_syncs),
            originals: None,
            transform: Transform::new(provenance, &history).map_err(Failure::failed)?,
            is_shared: self.plan.is_shared(&id.topic),
            two_way: None,
            source,
            target,
        };
        Ok((partition, copied_until.is_some()))
    }

    fn connect_other_sources(&mut self, jobs: &[Job]) {
        let plan = self.plan;
        let connect = |cluster: &ClusterConfig| {
            let admin = plan.kafka.admin(cluster)?;
            admin.cluster_id()?;
            Ok::<_, Error>(OtherCluster { admin, reader: plan.reader(ReadClusters::Source(cluster))? })
        };
        let compacted = jobs.iter().filter(|job| job.compares_keys());
        let others = compacted.filter_map(|job| plan.other_sources.get(job.partition.source.topic.as_str())).flatten();
        for (name, cluster) in BTreeMap::from_iter(others.map(|other| (&other.cluster.name, &other.cluster))) {
            match connect(cluster) {
                Ok(other) => {
                    self.other_clusters.insert(name.clone(), other);
                }
                Err(error) if self.options.is_audit => {
                    let failure = on(cluster, error);
                    let needs_cluster = |job: &&Job| {
                        let mut others =
                            plan.other_sources.get(job.partition.source.topic.as_str()).into_iter().flatten();
                        job.compares_keys() && others.any(|other| other.cluster.name == *name)
                    };
                    let failed =
                        jobs.iter().filter(needs_cluster).map(|job| (job.partition.source.clone(), failure.clone()));
                    self.failures.get_mut().extend(failed);
                }
                Err(error) => {
                    (self.options.note)(&format!("keys that may come from cluster {name} are not compared: {error}"));
                }
            }
        }
    }

    /// Keeps the order of the jobs.
    fn compare(
        &self,
        mut jobs: Vec<Job>,
        progress: Option<&RefCell<VerifyProgress>>,
    ) -> Result<Vec<(Job, JobOutcome)>, Failure> {
        // Partitions of a similar size end at a similar time.
        jobs.sort_by_key(Job::offsets);
        if self.plan.options.schemas != Schemas::None && self.schemas.is_new() {
            self.schemas.prefetch(self.plan, &id_samples::read(self.reader, &self.budget(), &jobs));
        }
        let weight = |job: &Job| waves::weight(job.offsets(), job.is_interleaved && !job.compares_keys());
        let mut outcomes: Vec<JobOutcome> = Vec::new();
        while outcomes.len() < jobs.len() {
            let remaining = &mut jobs[outcomes.len()..];
            let length = waves::length(remaining.iter().map(weight));
            let wave = &mut remaining[..length];
            if !outcomes.is_empty() && !self.options.is_audit {
                // Retention has gone on meanwhile.
                self.update_extents(wave)?;
            }
            for job in wave.iter_mut().filter(|job| job.extent.target_unstable > 0) {
                job.limit_to_readable_copies();
            }
            outcomes.extend(self.compare_wave(wave, progress).map_err(Failure::failed)?);
        }
        let mut results = Vec::from_iter(jobs.into_iter().zip(outcomes));
        results.sort_by_key(|(job, _)| job.index);
        Ok(results)
    }

    /// All of the target, and the source from `--since` on.
    fn update_extents(&self, jobs: &mut [Job]) -> Result<(), Failure> {
        let plan = self.plan;
        let may_be_at_target = |job: &Job, offset: SourceOffset| plan.is_switched || job.copied_until() > offset;
        let targets = Vec::from_iter(jobs.iter().map(|job| job.partition.target.clone()));
        let sources = Vec::from_iter(jobs.iter().map(|job| job.partition.source.clone()));
        // The target first: what it has then, the source has, too.
        let at_target = stable_offsets(self.target, &targets, |index, at| jobs[index].may_have_copies_from(at))
            .map_err(|error| on(&plan.target, error))?;
        let at_source = stable_offsets(self.source, &sources, |index, at| may_be_at_target(&jobs[index], at))
            .map_err(|error| on(&plan.source, error))?;
        for ((job, at_source), at_target) in jobs.iter_mut().zip(at_source).zip(at_target) {
            let at_source = at_source.map_err(|error| on(&plan.source, error));
            let at_target = at_target.map_err(|error| on(&plan.target, error));
            let ((source, source_unstable), (target, target_unstable)) = match (at_source, at_target) {
                (Ok(at_source), Ok(at_target)) => (at_source, at_target),
                (_, Err(failure)) | (Err(failure), _) => {
                    self.fail(&job.partition.source, failure)?;
                    continue;
                }
            };
            let topic = job.partition.source.topic.as_str();
            let is_partial = !plan.complete.contains(topic);
            job.extent = Extent {
                may_lack: MayLack {
                    source: is_partial || plan.partial_copies.contains(topic) || source.start.get() > 0,
                    target: is_partial || target.start.get() > 0,
                },
                is_source_hidden: source_unstable > 0 && may_be_at_target(job, source.end),
                is_target_hidden: target_unstable > 0 && job.may_have_copies_from(target.end),
                source,
                target,
                source_unstable,
                target_unstable,
            };
        }
        if let Some(time) = self.options.since_ms {
            let [starts] = list_offsets(self.source, &sources, [OffsetQuery::Time(time)])
                .map_err(|error| on(&plan.source, error))?;
            for (job, start) in jobs.iter_mut().zip(starts) {
                job.extent.source.start = SourceOffset::new(start.map_err(|error| on(&plan.source, error))?);
            }
        }
        Ok(())
    }

    fn compare_wave(&self, jobs: &[Job], progress: Option<&RefCell<VerifyProgress>>) -> Result<Vec<JobOutcome>, Error> {
        let comparer = Comparer {
            plan: self.plan,
            since_ms: self.options.since_ms,
            reader: self.reader,
            source_times: time_lookup(self.reader, &self.plan.source.name, self.source),
            target_times: time_lookup(self.reader, &self.plan.target.name, self.target),
            schemas: self.schemas,
            progress,
            note: self.options.note,
            // The fleet knows where offsets differ, and the audit has compared them when the records were new.
            compares_by_offset: self.plan.options.keeps_offsets() && !self.options.is_audit,
            pause_at: Instant::now() + PART_TIME,
            other_clusters: self.other_clusters.keys().cloned().collect(),
            table_bytes: waves::table_bytes(jobs.iter().filter(|job| job.compares_keys()).count()),
        };
        let mut started = self.run_searches(jobs, jobs.iter().map(|job| comparer.start(job)))?;
        for (name, cluster) in &self.other_clusters {
            let tables = jobs.iter().zip(&mut started).filter_map(|(job, started)| {
                let source = &job.partition.source;
                let others = self.plan.other_sources.get(source.topic.as_str())?.iter();
                let topics = others.filter(|other| other.cluster.name == *name).map(|other| other.topic.clone());
                let partitions = Vec::from_iter(topics.map(|topic| TopicPartition::new(topic, source.partition)));
                Some((&mut started.keys.as_mut()?.1, partitions))
            });
            let budget = Budget { rate: self.options.rate.map(|rate| rate as u64), ..self.budget() };
            let results = read_other_sources(&*cluster.admin, &cluster.reader, &budget, tables.collect())?;
            results.into_iter().collect::<Result<(), Error>>()?;
        }
        self.run_searches(jobs, started.into_iter().map(Started::finish))
    }

    /// Runs one search for each job. The first error ends all of them, except in the audit.
    fn run_searches<T: Default, F: Future<Output = Result<T, Error>>>(
        &self,
        jobs: &[Job],
        searches: impl Iterator<Item = F>,
    ) -> Result<Vec<T>, Error> {
        let budget = &self.budget();
        let searches = jobs.iter().zip(searches).map(|(job, search)| async move {
            let result = search.await.map_err(|error| in_partition(&job.partition.source, error));
            let result = self.schemas.check().and(result);
            let Err(error) = result else { return result };
            if self.fail(&job.partition.source, Failure::failed(&error)).is_ok() {
                return Ok(T::default());
            }
            budget.cancellation.cancel();
            Err(error)
        });
        let mut results = self.reader.run(budget, searches);
        // The cause comes before the searches that it has cancelled.
        results.sort_by_key(|result| result.as_ref().is_err_and(|error| error.kind == ErrorKind::Cancelled));
        let values = results.into_iter().collect::<Result<Vec<T>, Error>>()?;
        if let Some(rate) = self.reader_rate() {
            // The reader limits each run alone, and does not wait after its last responses.
            let earliest = Duration::from_secs_f64(self.reader.fetched_bytes() as f64 / rate.max(1) as f64);
            thread::sleep(earliest.saturating_sub(self.started_at.elapsed()));
        }
        Ok(values)
    }

    fn budget(&self) -> Budget {
        Budget {
            bytes: u64::MAX,
            memory: self.options.memory_bytes,
            read_timeout: READ_TIMEOUT,
            rate: self.reader_rate().map(|rate| rate as u64),
            ..Budget::default()
        }
    }

    /// The readers of the audit keep to a rate that they share.
    fn reader_rate(&self) -> Option<usize> {
        if self.options.is_audit { None } else { self.options.rate }
    }
}

/// Names the partition, unless a request has failed: that error already names its partition or its broker.
fn in_partition(partition: &TopicPartition, error: Error) -> Error {
    match error.kind {
        ErrorKind::Unreachable | ErrorKind::UnknownTopic | ErrorKind::TopicDenied => error,
        _ => error.context(partition),
    }
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().expect("requests do not panic")
}

fn source_and_target(assignment: &Assignment) -> Result<(TopicPartition, TopicPartition), Failure> {
    let id = assignment.partition.clone().unwrap_or_default();
    let named = |topic: &str| {
        TopicName::new(topic).map(|topic| TopicPartition::new(topic, Partition(id.partition))).map_err(Failure::failed)
    };
    Ok((named(&id.topic)?, named(&assignment.target_topic)?))
}

/// Lets the reader find all leaders and connect to them, and fetches no records. Errors show again when it reads.
fn connect_reader(reader: &Reader, sources: &[TopicPartition], targets: &[TopicPartition]) {
    let reads = [(Side::Source, sources), (Side::Target, targets)].into_iter().flat_map(|(side, partitions)| {
        partitions.iter().map(move |partition| reader.read_or_end(side, partition, BEHIND_END..BEHIND_END))
    });
    let budget = Budget { memory: READ_MEMORY_BYTES, run_timeout: Some(CONNECT_TIMEOUT), ..Budget::default() };
    reader.run_one(&budget, join_all(reads));
}

#[cfg(test)]
mod tests {
    use common::config::ClientProperties;
    use kafka_core::fake::{FakeClients, FakeCluster};

    use super::*;

    #[test]
    fn an_error_names_its_partition_once() {
        let cluster = FakeCluster::new("west");
        cluster.create_topic("orders", 1);
        cluster.append_text("orders", 0, "key", "value", 1);
        cluster.stall_partition("orders", 0);
        let config = ClusterConfig { name: "west".parse().unwrap(), properties: ClientProperties::default() };
        let clients = FakeClients::new([(config.name.clone(), cluster)]);
        let reader = Reader::open(&clients, ReadClusters::Source(&config)).unwrap();
        let partition = TopicPartition::new(TopicName::new("orders").unwrap(), Partition(0));
        let timeout = reader.run_one(&Budget::default(), reader.read(Side::Source, &partition, 0..1)).unwrap_err();
        for error in [timeout, Error::new(ErrorKind::Corrupt, "a wrong checksum")] {
            let text = in_partition(&partition, error).text;
            assert_eq!(text.matches("orders").count(), 1, "{text}");
        }
    }
}
