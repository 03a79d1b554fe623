//! One unbroken reading of all logs of a route: its cut, the batches that wait, and its messages for the journal. Pure.
//!
//! A hold needs no batch of an earlier one. Its first cut lies beyond a barrier, and so includes all earlier cuts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::assignment::Grant;
use common::ids::{Revision, TopicPartition};
use common::offsets::LeaderEpoch;
use kafka_core::batch::{Batch, Damaged, Transactions};
use kafka_core::client::batches::{FetchPosition, Fetched};

use super::flaws::Flaws;
use super::held_log::{Copied, Held, HeldLog};
use super::queries::GroupStart;
use crate::commits::{Groups, OffsetCommit};
use crate::cut::{Commit, Committed, Content, Cut, TransactionId};
use crate::journal::{self, Batches, GroupCut, LogBatches, OffsetCut, PartitionCut, TopicCut};

/// How many runs of records all partitions remember, to translate the offsets of groups. They take 12 MiB.
const RUNS_MAX: usize = 500_000;
const RUNS_PER_PARTITION_MIN: usize = 256;
/// The memory for a commit that waits.
const COMMIT_BYTES: usize = 256;

/// A partition of the route when a hold begins.
pub(super) struct Beginning {
    pub grant: Arc<Grant>,
    pub requested: FetchPosition,
    pub copied: Copied,
}

#[derive(Debug)]
pub(super) struct Hold {
    pub cut: Cut,
    /// The partitions of the route in order, and then those of `__consumer_offsets`.
    pub partitions: Arc<[TopicPartition]>,
    sources: Vec<Source>,
    grants: Vec<Arc<Grant>>,
    logs: Vec<HeldLog>,
    /// The first log of each topic, and how many it has.
    topics: BTreeMap<String, (usize, usize)>,
    groups: Groups,
    last_switch: Revision,
    /// The groups that have committed in transactions before this hold.
    transactional: BTreeSet<String>,
    flaws: Flaws,
    /// The source and the target offset of each group and log in the last cut. The runs of an idle group expire.
    translations: BTreeMap<(String, usize), (i64, i64)>,
    /// The frontiers of the last cut that is in the journal.
    frontiers: Option<Vec<i64>>,
    bytes: usize,
    /// Whether acknowledgements of the target will free memory.
    is_draining: bool,
    has_unpublished: bool,
}

/// What the responses have shown of a log.
#[derive(Clone, Copy, Debug, Default)]
struct Source {
    leader_epoch: Option<LeaderEpoch>,
    log_start_offset: i64,
    last_stable_offset: i64,
}

impl Hold {
    pub fn new(beginnings: Vec<Beginning>, groups: Groups, start: GroupStart, last_switch: Revision) -> Self {
        let GroupStart { logs: offsets_logs, commits } = start;
        let mut hold = Self {
            cut: Cut::new(&[], Vec::new()),
            partitions: Arc::default(),
            sources: Vec::new(),
            grants: Vec::new(),
            logs: Vec::new(),
            topics: BTreeMap::new(),
            groups,
            last_switch,
            transactional: BTreeSet::new(),
            flaws: Flaws::default(),
            translations: BTreeMap::new(),
            frontiers: None,
            bytes: 0,
            is_draining: false,
            has_unpublished: false,
        };
        let mut starts = Vec::new();
        for (index, Beginning { grant, requested, copied }) in beginnings.into_iter().enumerate() {
            // A partition that compares records has not passed them yet, so the journal needs them too.
            let start = if requested.returns_at_end { copied.syncs.newest().source } else { requested.offset };
            let mut log = HeldLog::new(start, requested.offset, copied);
            log.on_fetch(requested.offset, requested.returns_at_end);
            let leader_epoch = requested.leader_epoch.filter(|_| start == requested.offset);
            hold.sources.push(Source { leader_epoch, ..Source::default() });
            hold.topics.entry(grant.partition.topic.to_string()).or_insert((index, 0)).1 += 1;
            starts.push((grant.partition.source(), start));
            hold.logs.push(log);
            hold.grants.push(grant);
        }
        let (partitions, positions): (Vec<_>, Vec<_>) = starts.into_iter().chain(offsets_logs).unzip();
        hold.sources.resize(partitions.len(), Source::default());
        hold.partitions = partitions.into();
        hold.cut = Cut::new(&positions, commits.into_iter().filter_map(|commit| hold.in_route(commit).ok()).collect());
        hold
    }

    /// Takes over what only an earlier cut knows about the groups that stand still.
    pub fn remember(&mut self, earlier: &journal::Cut) {
        let log_of = |(topic, number, partition): (&TopicCut, u32, &PartitionCut)| {
            let (first, _) = self.topics.get(&topic.source).filter(|(_, count)| (number as usize) < *count)?;
            let index = first + number as usize;
            let has_same_copies = self.grants[index].target_topic_id.to_string() == topic.target_id
                && self.logs[index].producer() == partition.producer;
            has_same_copies.then_some(index)
        };
        let logs = Vec::from_iter(earlier.partitions().map(log_of));
        for GroupCut { name, offsets } in &earlier.groups {
            self.transactional.extend(offsets.iter().any(|offset| offset.is_transactional).then(|| name.clone()));
            for offset in offsets {
                if let (Some(Some(log)), Some(target)) = (logs.get(offset.log as usize), offset.target_offset) {
                    self.translations.insert((name.clone(), *log), (offset.source_offset, target));
                }
            }
        }
    }

    pub fn fetch_position(&self, index: usize) -> FetchPosition {
        let leader_epoch = self.sources[index].leader_epoch;
        FetchPosition { offset: self.cut.position(index), leader_epoch, returns_at_end: false }
    }

    /// When memory gets short, it is left to the logs that the cut waits for.
    pub fn may_fetch(&self, index: usize, bytes_max: usize) -> bool {
        self.bytes < bytes_max / 3 * 2 || self.bytes < bytes_max && self.cut.awaits(index)
    }

    /// Whether the cut cannot grow without more memory. Call it after a cut was offered to the journal.
    pub fn overflows(&self, bytes_max: usize) -> bool {
        self.bytes >= bytes_max && !self.is_draining && self.awaited().is_some()
    }

    /// Whether batches wait for the next cut.
    pub fn has_unpublished(&self) -> bool {
        self.has_unpublished
    }

    /// A log that the cut waits for.
    pub fn awaited(&self) -> Option<&TopicPartition> {
        self.partitions.iter().enumerate().find(|(index, _)| self.cut.awaits(*index)).map(|(_, partition)| partition)
    }

    /// Takes the response to a fetch from `fetch_position`.
    pub fn on_fetched(&mut self, index: usize, fetched: Fetched, now_ms: i64) -> Result<(), Damaged> {
        let Fetched { mut batches, aborted, log_start_offset, last_stable_offset } = fetched;
        self.sources[index] = Source { log_start_offset, last_stable_offset, ..self.sources[index] };
        let mut transactions = Transactions::new(aborted);
        while let Some(batch) = Batch::take(&mut batches) {
            let batch = batch?;
            // The header decides what is in the cut, and a failover could not fetch the batch again.
            batch.check()?;
            let is_committed = transactions.is_visible(&batch);
            let header = batch.header;
            let position = self.cut.position(index);
            if header.next_offset() <= position {
                continue;
            }
            if header.base_offset > position || !header.is_gapless() {
                self.cut.on_compacted();
            }
            self.sources[index].leader_epoch = header.known_leader_epoch();
            let content = self.keep(index, batch, is_committed, now_ms)?;
            let base_offset = header.base_offset.max(position);
            if self.cut.read(index, base_offset, header.next_offset(), content).is_some() {
                self.flaws.on_old_transaction(&self.partitions[index].topic, now_ms);
            }
        }
        Ok(())
    }

    /// See `HeldLog::on_fetch`.
    pub fn on_partition_fetch(&mut self, index: usize, position: FetchPosition) -> bool {
        self.logs[index].on_fetch(position.offset, position.returns_at_end)
    }

    /// The result for a fetch of a partition, if the journal allows one.
    pub fn serve(&mut self, index: usize, position: FetchPosition, bytes_max: usize) -> Option<Fetched> {
        let frontier = self.frontiers.as_ref()?[index];
        let end = self.cut.position(index);
        let batches = self.logs[index].serve(position.offset, frontier, bytes_max);
        let Source { log_start_offset, last_stable_offset, .. } = self.sources[index];
        (batches.is_some() || position.returns_at_end && frontier == end).then(|| Fetched {
            batches: batches.unwrap_or_default(),
            aborted: Vec::new(),
            // What the source has deleted meanwhile is still here.
            log_start_offset: log_start_offset.min(position.offset),
            last_stable_offset: last_stable_offset.max(end),
        })
    }

    /// Frees what the target has acknowledged. `copied` has one value for each partition of the route.
    pub fn release(&mut self, copied: impl Iterator<Item = Copied>) {
        let runs_max = (RUNS_MAX / self.logs.len()).max(RUNS_PER_PARTITION_MIN);
        self.logs.iter_mut().zip(copied).for_each(|(log, copied)| log.release(copied, runs_max));
        self.bytes = self.logs.iter().map(|log| log.bytes).sum::<usize>() + self.cut.waiting_commits() * COMMIT_BYTES;
        let frontiers = self.frontiers.iter().flatten();
        self.is_draining = self.logs.iter().zip(frontiers).any(|(log, frontier)| log.has_batches_before(*frontier));
    }

    /// Advances the cut, and returns the messages for the journal, the first of which lands at `offset`. `None` while
    /// the cut is unreliable.
    pub fn next_cut(&mut self, offset: i64) -> Option<(Batches, journal::Cut)> {
        self.cut.advance();
        self.has_unpublished = false;
        let point_ms = self.cut.point_ms().filter(|_| self.logs.iter().all(HeldLog::follows_target))?;
        let mut logs = Vec::new();
        let mut batches_from = offset;
        for (index, log) in self.logs.iter_mut().enumerate() {
            let mut batches = Vec::new();
            for Held { batch, transaction, journaled_at, .. } in log.batches_mut().filter(|held| held.is_visible) {
                if journaled_at.is_none() && self.cut.contains(index, batch.header.base_offset, *transaction) {
                    *journaled_at = Some(offset);
                    batches.push(batch.bytes().clone());
                }
                batches_from = batches_from.min(journaled_at.unwrap_or(offset));
            }
            logs.extend((!batches.is_empty()).then_some(LogBatches { log: index as u32, batches }));
        }
        let groups = self.group_cuts();
        let is_behind = |offset: &OffsetCut| {
            let is_before_anchor = offset.source_offset < self.logs[offset.log as usize].anchor().source;
            is_before_anchor && offset.target_offset.is_none()
        };
        // The offsets from before the hold do not show how they were committed.
        let transactional = groups.iter().filter(|group| group.offsets.iter().any(|offset| offset.is_transactional));
        let behind = transactional.filter(|group| group.offsets.iter().any(is_behind));
        let flaws = self.flaws.describe(point_ms, &BTreeSet::from_iter(behind.map(|group| &*group.name)));
        let (topics, last_switch) = (self.topic_cuts(), self.last_switch.0);
        Some((Batches { logs }, journal::Cut { point_ms, batches_from, topics, groups, flaws, last_switch }))
    }

    /// Lets the partitions copy up to the frontiers of a cut that is in the journal.
    pub fn on_journaled(&mut self, cut: &journal::Cut) {
        self.frontiers = Some(cut.partitions().map(|(.., partition)| partition.frontier).collect());
    }

    /// Keeps a batch of the route, unless it is aborted. Returns what it means for the cut.
    fn keep(&mut self, index: usize, batch: Batch, is_committed: bool, now_ms: i64) -> Result<Content, Damaged> {
        let header = batch.header;
        let id = TransactionId { producer: header.producer, epoch: header.producer_epoch };
        let transaction = header.is_transactional().then_some(id);
        let is_left_out = |grant: &Arc<Grant>| {
            grant.filter.as_ref().is_some_and(|filter| filter.leaves_out(header.producer, header.base_offset))
        };
        let is_visible = is_committed && header.records > 0 && !self.grants.get(index).is_some_and(is_left_out);
        let content = match is_visible {
            false if header.is_control() => Content::Marker(id),
            false => Content::Nothing,
            true if index < self.logs.len() => Content::Records(transaction),
            true => match self.commits_in(&batch, now_ms)? {
                commits if commits.is_empty() => Content::Nothing,
                commits => Content::Commits(transaction, commits),
            },
        };
        if matches!(content, Content::Records(Some(_)) | Content::Commits(Some(_), _)) {
            self.flaws.on_transaction(id.producer, now_ms);
        }
        let is_aborted = !is_committed && header.is_transactional() && !header.is_control();
        if let Some(log) = self.logs.get_mut(index).filter(|_| !is_aborted) {
            self.bytes += batch.size();
            self.has_unpublished = true;
            log.push(Held { batch, is_visible, transaction, journaled_at: None })?;
        }
        Ok(content)
    }

    /// Those of the route's groups and partitions. Any other one in a transaction can be a flaw.
    fn commits_in(&mut self, batch: &Batch, now_ms: i64) -> Result<Vec<Commit>, Damaged> {
        let header = batch.header;
        let mut commits = Vec::new();
        for commit in self.groups.commits_in(batch)? {
            if header.is_transactional() && !self.groups.selects(&commit.group) {
                self.flaws.on_other_group(header.producer, commit.group, now_ms);
                continue;
            }
            match self.in_route(commit) {
                Ok(commit) => commits.push(commit),
                Err(other) if header.is_transactional() => {
                    self.flaws.on_other_read(header.producer, other.group, other.topic, now_ms);
                }
                Err(_) => {}
            }
        }
        Ok(commits)
    }

    /// Returns the commit itself if it is for another topic or partition.
    fn in_route(&self, commit: OffsetCommit) -> Result<Commit, OffsetCommit> {
        let partition = commit.partition as usize;
        let Some((first, _)) = self.topics.get(&commit.topic).filter(|(_, count)| partition < *count) else {
            return Err(commit);
        };
        let OffsetCommit { group, offset, metadata, written_at, .. } = commit;
        Ok(Commit { group, log: first + partition, offset, metadata, written_at })
    }

    fn topic_cuts(&self) -> Vec<TopicCut> {
        let partition_cut = |index: usize| {
            let log = &self.logs[index];
            let anchor = log.anchor();
            PartitionCut {
                frontier: self.cut.frontier(index),
                producer: log.producer(),
                source_offset: anchor.source,
                sequence: anchor.sequence,
                target_offset: anchor.target,
            }
        };
        let topic_cut = |(name, &(first, count)): (&String, &(usize, usize))| TopicCut {
            source: name.clone(),
            target_id: self.grants[first].target_topic_id.to_string(),
            partitions: (first..first + count).map(partition_cut).collect(),
        };
        self.topics.iter().map(topic_cut).collect()
    }

    fn group_cuts(&mut self) -> Vec<GroupCut> {
        let earlier = std::mem::take(&mut self.translations);
        let mut groups = Vec::<GroupCut>::new();
        for Committed { commit, is_transactional } in self.cut.offsets() {
            let Some(source_offset) = commit.offset else { continue };
            let log = &self.logs[commit.log];
            let key = (commit.group.clone(), commit.log);
            let known = earlier.get(&key).filter(|(source, _)| *source == source_offset).map(|(_, target)| *target);
            let is_before_anchor = source_offset < log.anchor().source;
            let target_offset = is_before_anchor.then(|| known.or_else(|| log.translate(source_offset))).flatten();
            self.translations.extend(target_offset.map(|target| (key, (source_offset, target))));
            if groups.last().is_none_or(|group| group.name != commit.group) {
                groups.push(GroupCut { name: commit.group.clone(), offsets: Vec::new() });
            }
            groups.last_mut().expect("it was just added").offsets.push(OffsetCut {
                log: commit.log as u32,
                source_offset,
                target_offset,
                metadata: commit.metadata.clone(),
                is_transactional: *is_transactional || self.transactional.contains(&commit.group),
            });
        }
        groups
    }
}
