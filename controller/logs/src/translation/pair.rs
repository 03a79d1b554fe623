//! Translates the offsets of groups between a topic and its copy, in either direction. The functions do blocking I/O.
//!
//! A group's *home* is the cluster where its consumers run. Its offset at the *other* cluster is that of the first record
//! there which it has not read. `Side` always means a cluster of the route that syncs the groups.
//!
//! ```text
//!   commits of both routes ──> first_unread (pure) ──> results
//!                                 │          ^
//!                                 v          │
//!                     translate: counts and comparisons
//!                     classify:  who wrote these batches?
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::ids::{Epoch, TopicName, TopicPartition};
use common::reason::Side;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{Cancellation, IsolationLevel, Reader};
use kafka_core::error::Error;

use super::classify::Classifier;
use super::cluster::SyncCluster;
use super::first_unread::FirstUnread;
use super::flows::{Flows, Progress};
use super::group_offset::{Request, Translated};
use super::log_index::Unknown;
use super::offset::{OtherOffset, TargetOffset};
use super::partition_pair::{LogBounds, PartitionPair};
use super::translate::{SearchContext, TranslationRequest, Translator};
use super::translators::Translators;

/// The timeout of one fetch, if a translation must read records.
const FETCH_TIMEOUT: Duration = Duration::from_secs(6);
/// After this time, a sync starts no further kind of search. Each kind has a shorter limit of its own.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(8);
/// How many searches of one offset can follow each other in a sync. Two writers usually need three.
const STEPS_MAX: usize = 12;

/// What the translation of one route keeps from one sync to the next.
#[derive(Default)]
pub struct Pair {
    translators: Translators,
    classifier: Classifier,
    /// The partitions of the last requests, by their names at the source.
    partitions: BTreeMap<TopicPartition, PartitionPair>,
    /// `Translated::foreign_record` of the last results for shared partitions, by group and source partition.
    foreign_records: BTreeMap<(String, TopicPartition), Option<OtherOffset>>,
    /// `TopicFlow::copy_epoch` of the route's own flows in the last round.
    copy_epochs: BTreeMap<TopicName, Epoch>,
}

/// `None` while the result is unknown: a search has not ended, or the route has committed no offset syncs.
pub type Outcome = Result<Option<Translated>, Error>;

/// How searches reach the clusters.
pub struct Connections<'a> {
    pub admins: BySide<&'a dyn ClusterAdmin>,
    /// Opens a reader whose source is this cluster, and whose target has this isolation level.
    pub connect: &'a dyn Fn(Side, IsolationLevel) -> Result<Reader, Error>,
    pub read_timeout: Duration,
    pub cancellation: &'a Cancellation,
}

/// The partitions whose targets other routes write, too.
pub struct SharedPartitions {
    /// By source partition.
    pub target_ends: BTreeMap<TopicPartition, TargetOffset>,
    /// The offsets to translate besides those of the groups.
    pub requests: Vec<TranslationRequest>,
}

impl Pair {
    /// The partitions of one side that the next sync will probably request.
    pub fn partitions_at(&self, side: Side) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.values().map(move |partition| partition.name(side))
    }

    /// Reads the progress of the routes. Call it in each sync after the groups' offsets were read, so that more of those
    /// count as copied. Then call `translate`.
    pub fn read_progress(
        &mut self,
        flows: &Flows,
        clusters: BySide<&impl SyncCluster>,
        requests: &[Request],
    ) -> Result<(), Error> {
        let BySide { source, target } = clusters;
        let own = flows.progress(Side::Source, &flows.group, &*source.offsets_of_route(&flows.group)?);
        let mut opposite = Progress::new();
        for group in opposite_groups(flows, requests) {
            opposite.extend(flows.progress(Side::Target, group, &*target.offsets_of_route(group)?));
        }
        self.update(flows, &BySide { source: own, target: opposite }, requests);
        Ok(())
    }

    /// Returns one outcome for each request. They must be those of `read_progress`, and include the groups for which
    /// the route only computes limits.
    pub fn translate(
        &mut self,
        flows: &Flows,
        clusters: BySide<&impl SyncCluster>,
        shared: SharedPartitions,
        cancellation: &Cancellation,
        requests: &[Request],
    ) -> Result<Vec<Outcome>, Error> {
        self.read_bounds(flows, clusters, &shared, requests)?;
        self.translators.forward_mut().requests.extend(shared.requests);
        let connect =
            |side: Side, isolation_level| clusters[side].reader("groups", clusters[side.other()], isolation_level);
        let admins = clusters.map(SyncCluster::admin);
        let connections = Connections { admins, connect: &connect, read_timeout: FETCH_TIMEOUT, cancellation };
        let outcomes = self.search(flows, requests, &connections, Instant::now() + SEARCH_TIME_MAX)?;
        self.foreign_records.clear();
        for (request, outcome) in requests.iter().zip(&outcomes).filter(|(request, _)| request.is_shared) {
            if let Ok(Some(translated)) = outcome {
                self.foreign_records.insert((request.group.clone(), request.source.clone()), translated.foreign_record);
            }
        }
        Ok(outcomes)
    }

    /// The translator for the route's own copies, from its source to its target.
    pub fn translator(&self) -> &Translator {
        &self.translators.forward().translator
    }

    pub fn translator_mut(&mut self) -> &mut Translator {
        &mut self.translators.forward_mut().translator
    }

    /// How far the records of applications let a group advance in a shared partition. `None` if that is unknown.
    pub fn foreign_limit(&self, group: &str, source: &TopicPartition) -> Option<OtherOffset> {
        Some(self.foreign_records.get(&(group.to_owned(), source.clone()))?.unwrap_or(OtherOffset::MAX))
    }

    /// Begins a round. `progress` is indexed by the side that a flow reads.
    pub fn update(&mut self, flows: &Flows, progress: &BySide<Progress>, requests: &[Request]) {
        self.forget_lost_copies(flows);
        let sources = BTreeSet::from_iter(requests.iter().map(|request| &request.source));
        self.partitions.retain(|source, _| sources.contains(source));
        for source in sources {
            let partition = self.partitions.entry(source.clone()).or_insert_with(|| PartitionPair::new(flows, source));
            partition.update(flows, progress.as_ref().map(|progress| progress.get(source)));
        }
        // Most routes only ever translate in their own direction, and need no second set of offset syncs.
        let needs_all = |request: &&Request| {
            request.home == Side::Target || flows.topic(&request.source).flow(Side::Target).is_some()
        };
        let sources = BTreeSet::from_iter(requests.iter().filter(needs_all).map(|request| &request.source));
        self.translators.update(
            flows,
            progress,
            &Vec::from_iter(sources.into_iter().map(|source| &self.partitions[source])),
        );
        self.classifier.begin_round();
    }

    /// The end offsets must be read after the progress of the routes.
    pub fn set_bounds(&mut self, source: &TopicPartition, side: Side, bounds: Result<LogBounds, Error>) {
        if let Some(partition) = self.partitions.get_mut(source) {
            partition.bounds[side] = bounds;
        }
    }

    /// Decides each request, and runs the searches that the decisions need. None starts after the deadline.
    pub fn search(
        &mut self,
        flows: &Flows,
        requests: &[Request],
        connections: &Connections<'_>,
        deadline: Instant,
    ) -> Result<Vec<Outcome>, Error> {
        let mut outcomes = Vec::from_iter(requests.iter().map(|request| self.decide(flows, request)));
        for _ in 0..STEPS_MAX {
            let has_searched = self.run_searches(flows, connections, deadline)?;
            if !has_searched {
                break;
            }
            for (request, outcome) in requests.iter().zip(&mut outcomes) {
                if !matches!(outcome, Ok(Some(_))) {
                    *outcome = self.decide(flows, request);
                }
            }
        }
        Ok(outcomes)
    }

    /// See `FirstUnread::lower_bound`.
    pub fn lower_bound(&mut self, flows: &Flows, request: &Request, offset: OtherOffset) -> OtherOffset {
        self.first_unread(flows, request).map_or(OtherOffset::ZERO, |first_unread| first_unread.lower_bound(offset))
    }

    /// Starts again if a topic is copied anew into a target topic without an id. The new copy can have the producer id of
    /// the lost one, and other target offsets if the source was compacted in between.
    fn forget_lost_copies(&mut self, flows: &Flows) {
        let epochs = flows.topics.iter().filter_map(|(name, topic)| Some((name.clone(), topic.own.copy_epoch?)));
        let epochs = BTreeMap::from_iter(epochs);
        if epochs.iter().any(|(name, epoch)| self.copy_epochs.get(name).is_some_and(|known| known != epoch)) {
            *self = Self::default();
        }
        self.copy_epochs = epochs;
    }

    fn decide(&mut self, flows: &Flows, request: &Request) -> Outcome {
        match self.first_unread(flows, request).and_then(FirstUnread::find) {
            Ok(translated) => Ok(Some(translated)),
            Err(Unknown::Pending) => Ok(None),
            Err(Unknown::Failed(error)) => Err(error),
        }
    }

    fn first_unread<'a>(&'a mut self, flows: &'a Flows, request: &'a Request) -> Result<FirstUnread<'a>, Unknown> {
        let partition = self.partitions.get_mut(&request.source).ok_or(Unknown::Pending)?;
        FirstUnread::new(request, flows.topic(&request.source), partition, &mut self.translators)
    }

    /// Returns whether any search was due.
    fn run_searches(&mut self, flows: &Flows, connections: &Connections<'_>, deadline: Instant) -> Result<bool, Error> {
        let Connections { admins, read_timeout, cancellation, .. } = *connections;
        // An aborted record is invisible only to `read_committed`.
        let connect = || (connections.connect)(Side::Source, IsolationLevel::ReadCommitted);
        let target = admins.target;
        let filters = flows.filters(Side::Source);
        let context = SearchContext { target, filters, connect: &connect, read_timeout, cancellation };
        let mut has_searched = self.classifier.run(self.partitions.values_mut(), &context, deadline)?;
        for origin in Side::BOTH {
            for from in Side::BOTH {
                let queue = self.translators.get_mut(origin, from);
                let is_due = std::mem::take(&mut queue.is_due);
                if !is_due || Instant::now() >= deadline {
                    continue;
                }
                let connect = || (connections.connect)(origin, IsolationLevel::ReadUncommitted);
                let target = admins[from.other()];
                let filters = flows.filters(origin);
                let context = SearchContext { target, filters, connect: &connect, read_timeout, cancellation };
                queue.translator.search(&queue.requests, &context)?;
                has_searched = true;
            }
        }
        Ok(has_searched)
    }

    /// Reads the log start offsets, and the end offsets where the route's own direction is not enough.
    fn read_bounds(
        &mut self,
        flows: &Flows,
        clusters: BySide<&impl SyncCluster>,
        shared: &SharedPartitions,
        requests: &[Request],
    ) -> Result<(), Error> {
        let with_ends = requests.iter().filter(|request| {
            let topic = flows.topic(&request.source);
            let late = topic.opposite.as_ref().and_then(|flow| flow.late_originals(request.source.partition));
            topic.needs_both_flows(request.home) || !topic.own.copied_back.is_empty() || late.is_some()
        });
        let with_ends = BTreeSet::from_iter(with_ends.map(|request| &request.source));
        for side in [Side::Target, Side::Source] {
            let cluster = clusters[side];
            let names = Vec::from_iter(with_ends.iter().map(|source| flows.name(side, source)));
            let mut ends = BTreeMap::from_iter(with_ends.iter().copied().zip(cluster.current_ends(&names)?));
            let names = Vec::from_iter(self.partitions.values().map(|partition| partition.name(side).clone()));
            for ((source, partition), start) in self.partitions.iter_mut().zip(cluster.starts(&names)?) {
                let end = ends.remove(source).transpose();
                let shared_end =
                    if side == Side::Target { shared.target_ends.get(source).map(|end| end.get()) } else { None };
                partition.bounds[side] =
                    start.and_then(|start| Ok(LogBounds { start: start.0, end: end?.map(|end| end.0).or(shared_end) }));
            }
        }
        Ok(())
    }
}

/// The groups of the routes in the opposite direction whose progress these requests need.
pub fn opposite_groups<'a>(flows: &'a Flows, requests: &[Request]) -> BTreeSet<&'a str> {
    let requests = requests.iter().filter(|request| flows.topic(&request.source).needs_both_flows(request.home));
    requests.filter_map(|request| Some(flows.topic(&request.source).flow(Side::Target)?.group.as_str())).collect()
}

#[cfg(test)]
#[path = "pair_test.rs"]
mod tests;
