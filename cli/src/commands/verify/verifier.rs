//! Reads both clusters, and chooses the comparison for each partition. Blocks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use common::config::ClusterConfig;
use common::identity::CommittedOffset;
use common::ids::{ClusterName, Partition, TopicName, TopicPartition};
use common::offset_syncs::is_computed;
use common::offsets::StartPosition;
use common::reason::Side;
use common::record_rules::RuleHistory;
use controller::compare::deleted::{Counter, Deleted};
use controller::compare::keys::{ComparedKeys, KeyComparison};
use controller::compare::{CopiedPartition, Log, list_offset, readable_offsets};
use controller::leader::topics::comparison::Comparison;
use controller::leader::topics::configs::is_compacted;
use controller::leader::topics::intent::{Intent, shorter_retention};
use kafka::batch::Batch;
use kafka::client::Clients;
use kafka::client::admin::{ClusterAdmin, OffsetQuery, TopicConfigs};
use kafka::client::batches::Fetched;
use kafka::clients::KafkaClients;
use kafka::error::{Error, ErrorKind};
use kafka::transform::{IdComparison, Transform, rules_of};
use proto::v1::Assignment;

use super::blocked::{Blocked, copied_before, may_have_copies_from, report_blocked, stable_offsets};
use super::compare::{Bounds, Compared, Feed, MayLack, compare, compare_by_offset, compare_shared};
use super::plan::Plan;
use super::progress::VerifyProgress;
use super::report::Report;
use super::schemas::ExpectedIds;
use super::stranded::Stranded;
use crate::commands::batch_reader::{Span, Throttled};
use crate::output;
use crate::output::failure::Failure;

/// About 150 MB. A partition with more keys is read several times.
const KEYS_MAX: usize = 1_000_000;
/// How much is read of each side to count deleted records.
const COUNT_BYTES_MAX: usize = 64 << 20;

pub struct Verifier<'a> {
    plan: &'a Plan,
    since_ms: Option<i64>,
    rate: Option<usize>,
    source: Arc<dyn ClusterAdmin>,
    target: Arc<dyn ClusterAdmin>,
    /// Empty if the route's group cannot be read.
    committed: BTreeMap<TopicPartition, CommittedOffset>,
    throttled: RefCell<Throttled>,
    progress: RefCell<VerifyProgress>,
    expected_ids: ExpectedIds,
    /// The sources of other routes that were needed so far; `None` for one that cannot be read.
    other_clusters: BTreeMap<ClusterName, Option<OtherCluster>>,
}

struct OtherCluster {
    admin: Arc<dyn ClusterAdmin>,
    throttled: RefCell<Throttled>,
}

/// The offsets of a partition that are compared.
struct Extent {
    source: Range<i64>,
    target: Range<i64>,
    may_lack: MayLack,
    /// How many further offsets are behind an open transaction.
    source_unstable: u64,
    target_unstable: u64,
}

/// The settings of a topic and of its copy.
struct TopicSettings {
    source: TopicConfigs,
    target: TopicConfigs,
}

impl TopicSettings {
    fn is_compacted(&self) -> bool {
        is_compacted(&self.source) || is_compacted(&self.target)
    }
}

impl<'a> Verifier<'a> {
    pub fn connect(plan: &'a Plan, since_ms: Option<i64>, rate: Option<usize>) -> Result<Self, Failure> {
        let on = |cluster: &ClusterConfig, error: Error| Failure::failed(format!("cluster {}: {error}", cluster.name));
        let admin = |cluster: &ClusterConfig| KafkaClients.admin(cluster).map_err(|error| on(cluster, error));
        let source = admin(&plan.source)?;
        let target = admin(&plan.target)?;
        let throttled = Throttled::new(&plan.source, &plan.target, rate).map_err(Failure::failed)?;
        let offsets = match source.group_offsets(&plan.group) {
            // Only the committed offsets show which rules the records had.
            Err(error) if plan.options.record_rule_flag().is_some() => return Err(on(&plan.source, error)),
            offsets => offsets.unwrap_or_default().into_iter(),
        };
        let committed = offsets
            .map(|(partition, it)| (partition, CommittedOffset::parse(it.next_offset, it.leader_epoch, &it.metadata)));
        let start = since_ms.map_or(OffsetQuery::Earliest, OffsetQuery::Time);
        Ok(Self {
            plan,
            since_ms,
            rate,
            committed: committed.collect(),
            throttled: RefCell::new(throttled),
            progress: RefCell::new(VerifyProgress::start(&*source, &plan.partitions, start)),
            source,
            target,
            expected_ids: ExpectedIds::default(),
            other_clusters: BTreeMap::new(),
        })
    }

    pub fn run(mut self) -> Result<Report, Failure> {
        let plan = self.plan;
        let mut report = Report { left_out: plan.left_out.clone(), ..Report::default() };
        let mut topic_settings: Option<TopicSettings> = None;
        let mut source_blocked = BTreeMap::new();
        let mut target_blocked = BTreeMap::new();
        for assignment in &plan.partitions {
            let (mut partition, is_position_known) = self.describe(assignment)?;
            let topic = partition.source.topic.as_str();
            let name = format!("{topic}-{}", partition.source.partition);
            let failed = |error: Error| Failure::failed(format!("{name}: {error}"));
            if partition.source.partition.0 == 0 && !report.left_out.contains_key(topic) {
                topic_settings = self.settings_of(&partition).map_err(failed)?;
                match &topic_settings {
                    Some(settings) if settings.is_compacted() => self.connect_other_sources(topic),
                    Some(_) => {}
                    None => {
                        report.left_out.insert(topic.to_owned(), "the source has deleted it".to_owned());
                    }
                }
            }
            if report.left_out.contains_key(topic) {
                self.progress.get_mut().skip();
                continue;
            }
            let Some(settings) = &topic_settings else {
                return Err(Failure::failed(format!("{name}: the fleet lists no partition 0; repeat the command")));
            };
            // After one hidden partition, waiting cannot make the result complete.
            let may_wait = report.hidden_partitions == 0;
            let extent = self.extent(&partition, may_wait).map_err(failed)?;
            if self.is_source_hidden(&partition, &extent) || extent.is_target_hidden(&partition) {
                report.hidden_partitions += 1;
            }
            if extent.source_unstable > 0 {
                let hides_copies = self.is_source_hidden(&partition, &extent);
                let blocked = Blocked { offsets: extent.source_unstable, hides_copies };
                source_blocked.insert(partition.source.clone(), blocked);
            }
            if extent.target_unstable > 0 {
                let hides_copies = extent.is_target_hidden(&partition);
                let blocked = Blocked { offsets: extent.target_unstable, hides_copies };
                target_blocked.insert(partition.target.clone(), blocked);
                partition.copied_until = copied_before(&partition, extent.target.end);
            }
            let lag = self.verify(&partition, extent, settings, &mut report).map_err(failed)?;
            self.expected_ids.finish_partition().map_err(failed)?;
            self.progress.get_mut().finish();
            if !is_position_known && lag > 0 {
                let why =
                    "the fleet does not know how far it is copied; wait until a worker has it, then repeat the command";
                return Err(Failure::failed(format!("{name}: {why}")));
            }
            report.lag += lag;
        }
        report_blocked(&plan.source.name, &*self.source, &source_blocked, &mut report)?;
        report_blocked(&plan.target.name, &*self.target, &target_blocked, &mut report)?;
        report.bytes = self.throttled.get_mut().bytes();
        Ok(report)
    }

    /// Also returns whether it is known how far the partition is copied.
    fn describe(&self, assignment: &Assignment) -> Result<(CopiedPartition, bool), Failure> {
        let id = assignment.partition.clone().unwrap_or_default();
        let named = |topic: &str| {
            TopicName::new(topic)
                .map(|topic| TopicPartition::new(topic, Partition(id.partition)))
                .map_err(Failure::failed)
        };
        let source = named(&id.topic)?;
        let target = named(&assignment.target_topic)?;
        let committed = self.committed.get(&source);
        let reported = assignment.next_offset.or(assignment.stored_offset);
        let copied_until = reported.or(committed.map(|committed| committed.position.next_offset.0));
        let copies_all = self.plan.complete.contains(&id.topic) && !self.plan.is_reverse;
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
            is_shared: self.plan.other_sources.contains_key(&id.topic) || self.plan.formerly_shared.contains(&id.topic),
            source,
            target,
        };
        Ok((partition, copied_until.is_some()))
    }

    /// `None` if the source has deleted the topic.
    fn settings_of(&self, partition: &CopiedPartition) -> Result<Option<TopicSettings>, Error> {
        let source = match configs(&*self.source, &partition.source) {
            Err(error) if error.kind == ErrorKind::UnknownTopic => return Ok(None),
            source => source?,
        };
        Ok(Some(TopicSettings { source, target: configs(&*self.target, &partition.target)? }))
    }

    /// Two topics with the same retention delete a record at different times, which is no loss.
    fn is_deletion_a_loss(
        &self,
        partition: &CopiedPartition,
        settings: &TopicSettings,
        deleted: Deleted,
    ) -> Result<bool, Error> {
        if shorter_retention(&self.plan.options).is_ok_and(|topics| topics.matches(&partition.source.topic)) {
            return Ok(false);
        }
        let TopicSettings { source, target } = settings;
        // An original may keep the defaults of its own cluster.
        let has_own_limit = target.0.iter().any(|(key, config)| key.starts_with("retention.") && config.is_override);
        let original = (self.plan.is_reverse && !has_own_limit).then(BTreeMap::new);
        let intent = &Intent { is_shared: partition.is_shared, original, ..Intent::default() };
        let comparison = Comparison { source, target, intent };
        if comparison.loses_records() {
            return Ok(true);
        }
        // The retention may have been raised since.
        if target.retention_bytes().is_some() {
            return Ok(false);
        }
        let Some(retention_ms) = target.retention_ms() else { return Ok(true) };
        // One percent allows for clocks that differ.
        let expired_before_ms = (jiff::Timestamp::now().as_millisecond() - retention_ms / 100 * 99).max(0);
        match deleted.max_timestamp_ms {
            Some(timestamp) => Ok(timestamp >= expired_before_ms),
            None => {
                Ok(list_offset(&*self.source, &partition.source, OffsetQuery::Time(expired_before_ms))? < deleted.until)
            }
        }
    }

    fn connect_other_sources(&mut self, topic: &str) {
        let rate = self.rate;
        let connect = |cluster: &ClusterConfig| {
            let admin = KafkaClients.admin(cluster)?;
            admin.cluster_id()?;
            Ok::<_, Error>(OtherCluster { admin, throttled: RefCell::new(Throttled::new(cluster, cluster, rate)?) })
        };
        for other in self.plan.other_sources.get(topic).into_iter().flatten() {
            let name = &other.cluster.name;
            let note = |error: &Error| {
                output::note(format!("note: keys that may come from cluster {name} are not compared: {error}"));
            };
            self.other_clusters.entry(name.clone()).or_insert_with(|| connect(&other.cluster).inspect_err(note).ok());
        }
    }

    /// Returns how many offsets are not copied yet.
    fn verify(
        &self,
        partition: &CopiedPartition,
        mut extent: Extent,
        settings: &TopicSettings,
        report: &mut Report,
    ) -> Result<u64, Error> {
        let is_compacted = settings.is_compacted();
        let deleted = self.count_deleted(partition, &extent, is_compacted)?;
        report.deleted += deleted.map_or(0, |deleted| deleted.records);
        report.deleted_is_estimate |= deleted.is_none_or(|deleted| deleted.is_estimate);
        if let Some(deleted) = deleted
            && deleted.records > 0
            && self.since_ms.is_none()
            && self.is_deletion_a_loss(partition, settings, deleted)?
        {
            report.add_lost(partition, extent.source.start, deleted.records);
        }
        if let Some(time) = self.since_ms {
            let start = list_offset(&*self.target, &partition.target, OffsetQuery::Time(time))?;
            // A target that sets timestamps begins earlier. One that has older records has deleted none of these.
            extent.may_lack = MayLack { source: true, target: extent.may_lack.target && start == extent.target.start };
            extent.target.start = start;
        } else if !is_compacted && self.is_interleaved(partition) {
            report.skipped += skip_to_first_copy(partition, deleted.unwrap_or_default(), &mut extent);
        } else if !is_compacted {
            report.skipped += self.align_starts(partition, &mut extent)?;
        }
        report.skipped += self.skip_unknown_rules(partition, &mut extent);
        let compares_records = !is_compacted || self.plan.options.keeps_offsets();
        let mut uncopied_from = None;
        if compares_records {
            let compared = self.compare_records(partition, &extent, is_compacted)?;
            uncopied_from = compared.uncopied_from;
            report.add_stranded(self.plan.stranded(&partition.source), compared.stranded);
            report.add_records(partition, compared);
        }
        // A hidden record can be the last one of any key.
        if is_compacted && !self.is_source_hidden(partition, &extent) {
            let compared = self.compare_keys(partition, &extent)?;
            if !compares_records {
                uncopied_from = compared.uncopied_from;
                report.equal += compared.equal;
            }
            report.add_stranded(self.plan.stranded(&partition.source), compared.stranded);
            report.add_keys(partition, compared);
        }
        if extent.is_target_hidden(partition) {
            // The rest may be copied, and counts as unreadable.
            return Ok(0);
        }
        Ok(uncopied_from.map_or(0, |from| u64::try_from(extent.source.end - from).unwrap_or(0)))
    }

    /// Starts both sides at an offset sync if it is unknown which of the earlier records were meant to be copied. Returns
    /// how many offsets of the source that skips.
    fn skip_unknown_rules(&self, partition: &CopiedPartition, extent: &mut Extent) -> u64 {
        let known_from = self.committed.get(&partition.source).map_or(0, |committed| committed.rules.known_from());
        let Some(syncs) = partition.offset_syncs.filter(|_| known_from > 0 || self.plan.starts_at_switch) else {
            return 0;
        };
        let sync = syncs.entries().iter().copied().rfind(|sync| sync.source >= known_from).unwrap_or(syncs.newest());
        if extent.source.start <= sync.source && extent.target.start <= sync.target {
            extent.may_lack = MayLack::default();
        }
        let before = extent.source.start;
        extent.source.start = before.max(sync.source);
        extent.target.start = extent.target.start.max(sync.target);
        extent.source.start.abs_diff(before)
    }

    /// Whether the target can have records that an open transaction hides at the source. Only a switch causes that.
    fn is_source_hidden(&self, partition: &CopiedPartition, extent: &Extent) -> bool {
        extent.source_unstable > 0 && self.may_be_at_target(partition, extent.source.end)
    }

    fn may_be_at_target(&self, partition: &CopiedPartition, source_offset: i64) -> bool {
        self.plan.is_switched || partition.copied_until > source_offset
    }

    /// Whether records of other routes can lie between the copies. With identical offsets, those are a difference.
    fn is_interleaved(&self, partition: &CopiedPartition) -> bool {
        partition.is_shared && !self.plan.options.keeps_offsets()
    }

    /// All of the target, and the source from `--since` on.
    fn extent(&self, partition: &CopiedPartition, may_wait: bool) -> Result<Extent, Error> {
        // The target first: what it has then, the source has, too.
        let (target, target_unstable) =
            stable_offsets(&*self.target, &partition.target, |at| may_wait && may_have_copies_from(partition, at))?;
        let (mut source, source_unstable) =
            stable_offsets(&*self.source, &partition.source, |at| may_wait && self.may_be_at_target(partition, at))?;
        let is_partial = !self.plan.complete.contains(partition.source.topic.as_str());
        let is_partial_copy = self.plan.partial_copies.contains(partition.source.topic.as_str());
        let may_lack = MayLack {
            source: is_partial || is_partial_copy || source.start > 0,
            target: is_partial || target.start > 0,
        };
        if let Some(time) = self.since_ms {
            source.start = list_offset(&*self.source, &partition.source, OffsetQuery::Time(time))?;
        }
        Ok(Extent { source, target, may_lack, source_unstable, target_unstable })
    }

    /// `None` if the number is unknown.
    fn count_deleted(
        &self,
        partition: &CopiedPartition,
        extent: &Extent,
        is_compacted: bool,
    ) -> Result<Option<Deleted>, Error> {
        let source = Log { offsets: extent.source.clone(), fetch: &|at| self.fetch(Side::Source, partition, at) };
        let target = Log { offsets: extent.target.clone(), fetch: &|at| self.fetch(Side::Target, partition, at) };
        let counter = Counter {
            partition,
            source: &source,
            target: &target,
            source_admin: &*self.source,
            is_compacted,
            bytes_max: COUNT_BYTES_MAX,
        };
        match counter.count() {
            Err(error) if matches!(error.kind, ErrorKind::Unsupported | ErrorKind::OffsetOutOfRange) => {
                output::note(format!("note: {}: deleted records were not counted: {error}", partition.source));
                Ok(None)
            }
            deleted => deleted.map(Some),
        }
    }

    /// Retention may have removed more on one side. Lets the other one begin at the same record or before it, and
    /// returns how many offsets of the source that skips.
    fn align_starts(&self, partition: &CopiedPartition, extent: &mut Extent) -> Result<u64, Error> {
        if !extent.may_lack.source && !extent.may_lack.target {
            return Ok(0);
        }
        let first_time = |side| {
            let first = extent.span(side, partition).next(&mut self.throttled.borrow_mut())?;
            Ok::<_, Error>(first.map(|batch| batch.header.base_timestamp))
        };
        let times = first_time(Side::Source)?.zip(first_time(Side::Target)?);
        let before = extent.source.start;
        match times {
            Some((source, target)) if source < target && extent.may_lack.target => {
                extent.source.start = list_offset(&*self.source, &partition.source, OffsetQuery::Time(target))?;
            }
            Some((source, target)) if source > target && extent.may_lack.source => {
                extent.target.start = list_offset(&*self.target, &partition.target, OffsetQuery::Time(source))?;
            }
            _ => {}
        }
        Ok(extent.source.start.abs_diff(before))
    }

    fn compare_records(
        &self,
        partition: &CopiedPartition,
        extent: &Extent,
        is_compacted: bool,
    ) -> Result<Compared, Error> {
        let bounds = Bounds {
            copied_until: partition.copied_until,
            starts: (extent.source.start, extent.target.start),
            may_lack: extent.may_lack,
            keeps_offsets: self.plan.options.keeps_offsets(),
            is_source_hidden: self.is_source_hidden(partition, extent),
        };
        let mut throttled = self.throttled.borrow_mut();
        let mut progress = self.progress.borrow_mut();
        let target_ids = |schema| self.expected_ids.get(self.plan, partition, schema);
        let mut sides = Sides {
            throttled: &mut throttled,
            source: extent.span(Side::Source, partition),
            target: extent.span(Side::Target, partition),
            transform: &partition.transform,
            schema_ids: IdComparison::Expect(&target_ids),
            progress: &mut progress,
            stranded: self.plan.stranded(&partition.source),
        };
        if is_compacted {
            compare_by_offset(&mut sides, bounds, extent.target.end)
        } else if self.is_interleaved(partition) {
            compare_shared(&mut sides, bounds)
        } else {
            compare(&mut sides, bounds)
        }
    }

    fn compare_keys(&self, partition: &CopiedPartition, extent: &Extent) -> Result<ComparedKeys, Error> {
        let topic = partition.source.topic.as_str();
        let mut others = Vec::new();
        let mut lacks_other_source = self.plan.formerly_shared.contains(topic);
        for other in self.plan.other_sources.get(topic).into_iter().flatten() {
            let Some(Some(cluster)) = self.other_clusters.get(&other.cluster.name) else {
                lacks_other_source = true;
                continue;
            };
            let theirs = TopicPartition::new(other.topic.clone(), partition.source.partition);
            let offsets = match readable_offsets(&*cluster.admin, &theirs) {
                Err(error) if error.kind == ErrorKind::UnknownTopic => continue,
                offsets => offsets?,
            };
            others.push((offsets, move |at: i64| cluster.throttled.borrow_mut().read(Side::Source, &theirs, at)));
        }
        let other_sources: Vec<Log<'_>> =
            others.iter().map(|(offsets, fetch)| Log { offsets: offsets.clone(), fetch }).collect();
        let is_foreign = |producer: i64, _offset: i64| {
            let is_own = partition.offset_syncs.is_some_and(|offset_syncs| offset_syncs.producer == producer);
            partition.is_shared && !is_own && (lacks_other_source || is_computed(producer))
        };
        let is_partial = self.since_ms.is_some() || !self.plan.complete.contains(topic);
        let source = Log { offsets: extent.source.clone(), fetch: &|at| self.fetch(Side::Source, partition, at) };
        let target = Log { offsets: extent.target.clone(), fetch: &|at| self.fetch(Side::Target, partition, at) };
        // A route that began later has not written the target's earlier records.
        let source_start = extent.source.start.max(i64::from(is_partial || self.plan.partial_copies.contains(topic)));
        let target_ids = |schema| self.expected_ids.get(self.plan, partition, schema);
        let stranded = self.plan.stranded(&partition.source);
        let comparison = KeyComparison {
            partition,
            source: &source,
            target: &target,
            schema_ids: IdComparison::Expect(&target_ids),
            other_sources: &other_sources,
            is_foreign: &is_foreign,
            is_stranded: &|side, producer, offset| stranded.contains(side, producer, offset),
            source_alone_until: if is_partial || extent.may_lack.target { i64::MAX } else { 0 },
            target_alone_until: partition.target_bound(source_start),
            keys_max: KEYS_MAX,
        };
        comparison.run()
    }

    fn fetch(&self, side: Side, partition: &CopiedPartition, offset: i64) -> Result<Fetched, Error> {
        let mut throttled = self.throttled.borrow_mut();
        if side == Side::Target {
            return throttled.read(side, &partition.target, offset);
        }
        self.progress.borrow_mut().show(offset, throttled.bytes());
        throttled.read(side, &partition.source, offset)
    }
}

/// The first record of a shared target can be another route's, so its time tells nothing. Returns how many offsets of
/// the source are skipped.
fn skip_to_first_copy(partition: &CopiedPartition, deleted: Deleted, extent: &mut Extent) -> u64 {
    let before = extent.source.start;
    let late_offset_syncs = partition.offset_syncs.filter(|_| partition.start == StartPosition::Latest);
    extent.source.start =
        before.max(deleted.until).max(late_offset_syncs.map_or(0, |offset_syncs| offset_syncs.first().source));
    extent.source.start.abs_diff(before)
}

impl Extent {
    fn is_target_hidden(&self, partition: &CopiedPartition) -> bool {
        self.target_unstable > 0 && may_have_copies_from(partition, self.target.end)
    }

    fn span(&self, side: Side, partition: &CopiedPartition) -> Span {
        match side {
            Side::Source => Span::new(side, partition.source.clone(), self.source.start..self.source.end),
            Side::Target => Span::new(side, partition.target.clone(), self.target.start..self.target.end),
        }
    }
}

/// Both sides of a partition.
struct Sides<'a> {
    throttled: &'a mut Throttled,
    source: Span,
    target: Span,
    transform: &'a Transform,
    schema_ids: IdComparison<'a>,
    progress: &'a mut VerifyProgress,
    stranded: Stranded<'a>,
}

impl Feed for Sides<'_> {
    fn next(&mut self, side: Side) -> Result<Option<Batch>, Error> {
        let span = if side == Side::Source { &mut self.source } else { &mut self.target };
        loop {
            let Some(batch) = span.next(self.throttled)? else { return Ok(None) };
            if side == Side::Source {
                self.progress.show(batch.header.base_offset, self.throttled.bytes());
            }
            let copies = self.transform.copies_in(side, &batch, self.schema_ids);
            if let Some(copies) = copies.map_err(|error| Error::new(ErrorKind::Corrupt, error))? {
                return Ok(Some(copies));
            }
        }
    }

    fn is_stranded(&self, side: Side, producer: i64, offset: i64) -> bool {
        self.stranded.contains(side, producer, offset)
    }

    fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.source.has_gap) | std::mem::take(&mut self.target.has_gap)
    }
}

fn configs(admin: &dyn ClusterAdmin, partition: &TopicPartition) -> Result<TopicConfigs, Error> {
    admin.topic_configs(std::slice::from_ref(&partition.topic))?.remove(0)
}
