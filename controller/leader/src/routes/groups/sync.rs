//! Runs one sync of a route's groups: `read`, `decide` and `commit`. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use common::by_side::BySide;
use common::clock::now_ms;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::checkpoints::{Checkpoint, CheckpointWriter};
use kafka_core::client::reader::Cancellation;
use kafka_core::error::Error;
use logs::translation::pair::Pair;
use model::table::Command;
use parking_lot::Mutex;

use super::commit::Writer;
use super::commit::recreated::RecreatedTopics;
use super::commit::stop::StopCheck;
use super::decide::Context;
use super::group::Group;
use super::memory::{Memory, OffsetsByGroup};
use super::move_requests::RouteMoves;
use super::read::limits::SharedLogs;
use super::read::positions::Requests;
use super::read::quiet::Reports;
use super::read::source_offsets::{SourceOffsets, is_large};
use super::read::{GroupReader, Lists, is_refusal};
use super::shared::{Limits, OpenTopics, SharedTopics};
use super::status::{GroupStatus, Position, SyncResult};
use super::view::GroupsView;
use crate::clusters::{Cluster, ClusterAccess, Expected};

/// The state that one route keeps from one sync to the next.
pub(crate) struct Syncer {
    access: Arc<dyn ClusterAccess>,
    all_shared_topics: Arc<SharedTopics>,
    shared: OpenTopics,
    /// Locked for a whole sync, so that the tasks before and after a `route update` never sync at once.
    memory: Arc<Mutex<Memory>>,
    reader: GroupReader,
    source_offsets: SourceOffsets,
    pair: Pair,
    recreated: RecreatedTopics,
    checkpoints: Option<CheckpointWriter>,
}

#[derive(Clone, Copy)]
pub(crate) struct SyncInput<'a> {
    pub view: &'a GroupsView,
    pub clusters: BySide<&'a Cluster>,
    pub requested: &'a RouteMoves,
    pub cancellation: &'a Cancellation,
    /// Whether a command waits for the result.
    pub is_awaited: bool,
    pub reports: &'a dyn Fn() -> Reports,
    /// Whether this controller still leads, and the table still has the homes and topics of the view.
    pub is_current: &'a dyn Fn() -> bool,
}

pub(crate) struct Synced {
    pub result: SyncResult,
    /// See `Lists::why_incomplete`.
    pub why_incomplete: Option<String>,
    /// The groups whose home changes without a command, by their new home.
    pub new_homes: BySide<BTreeSet<String>>,
    /// They record which `unnamed` groups the route follows.
    pub records: Vec<Command>,
}

impl SyncInput<'_> {
    /// Whether an operator's command depends on the sync.
    fn needs_all_offsets(&self) -> bool {
        self.is_awaited
            || !self.requested.moves.is_empty()
            || Side::BOTH.into_iter().any(|side| !self.view.switching[side].is_empty())
    }
}

impl Syncer {
    pub fn new(
        access: Arc<dyn ClusterAccess>,
        all_shared_topics: Arc<SharedTopics>,
        memory: Arc<Mutex<Memory>>,
    ) -> Self {
        Self {
            access,
            all_shared_topics,
            shared: OpenTopics::default(),
            memory,
            reader: GroupReader::default(),
            source_offsets: SourceOffsets::default(),
            pair: Pair::default(),
            recreated: RecreatedTopics::default(),
            checkpoints: None,
        }
    }

    /// Lists the groups and partitions that the next sync will probably request, so that routes can share requests.
    pub fn announce_requests(&self, view: &GroupsView, [source, target]: &mut [Expected; 2]) {
        // A large route requests only some of these.
        if !is_large(view) {
            source.route_groups.insert(view.route_group.clone());
            source.partitions.extend(self.pair.partitions_at(Side::Source).cloned());
        }
        target.partitions.extend(self.pair.partitions_at(Side::Target).cloned());
        for (side, expected) in [(Side::Source, source), (Side::Target, target)] {
            expected.groups.extend(self.reader.requested_groups(side).iter().cloned());
        }
    }

    /// See `Memory::at_switch`.
    pub fn on_switch(&self, offsets: OffsetsByGroup) {
        self.memory.lock().at_switch = offsets;
    }

    /// `None` if the view has become outdated.
    pub fn sync(&mut self, input: SyncInput<'_>) -> Result<Option<Synced>, Error> {
        let SyncInput { view, clusters, requested, is_current, .. } = input;
        let memory = self.memory.clone();
        let mut memory = memory.lock();
        if !is_current() {
            return Ok(None);
        }
        self.shared = self.all_shared_topics.open(view);
        let now = Instant::now();
        if input.needs_all_offsets() {
            self.reader.forget();
        }
        let lists = Lists::read(view, clusters, &memory)?;
        let mut groups = self.reader.read(view, clusters, &lists, &mut memory, now)?;
        let context = Context { view, requested, has_list: BySide::from_fn(|side| lists.error(side).is_none()), now };
        // The groups have taken their memory along, so it must be returned before an error is.
        let has_committed = self.translate_and_commit(input, &context, &mut groups);
        let mut new_homes = BySide::<BTreeSet<String>>::default();
        let first_copy = |source: &TopicPartition| Some(self.pair.translator().first_sync(source)?.target.get());
        for group in &groups {
            if let Some(home) = context.new_home(group, first_copy) {
                new_homes[home].insert(group.status.name.clone());
            }
        }
        let records = context.records(&groups, |name| lists.get(Side::Target, name).is_some());
        let mut statuses = self.remember(groups, &mut memory);
        statuses.retain(|status| !new_homes.target.contains(&status.name));
        memory.has_synced |= !view.is_starting;
        if !has_committed? {
            return Ok(None);
        }
        let mut refused = None;
        if let Some(unnamed) = &view.unnamed {
            refused = take_refused(&mut statuses, requested);
            // A reverse route has no group until one moves, and the first route has looked for hidden ones.
            if refused.is_none() && !unnamed.is_reverse {
                refused = self.reader.why_hidden(clusters.source, &lists, now)?.map(|error| (error, Vec::new()));
            }
        }
        let unlisted = Vec::from_iter(statuses.extract_if(.., |status| !status.is_listed()));
        let groups = statuses;
        let target = clusters.target;
        if view.filter.is_some() {
            let is_selected = |name: &str| {
                self.reader.selects(name)
                    && view.home(name) == Side::Source
                    && (view.unnamed.is_none() || view.synced.groups.contains(name))
            };
            let last_committed = |group: &str, partition: &TopicPartition| {
                Some(memory.groups.get(group)?.synced.at_standby.get(partition)?.next_offset)
            };
            self.recreated.skip_deleted_topics(view, self.pair.translator(), target, is_selected, last_committed)?;
        }
        if view.mm2_checkpoints {
            self.write_checkpoints(view, target, &groups)?;
        }
        let mut list_error = lists.error(Side::Source);
        if !view.groups_at_target.is_empty() {
            list_error = list_error.or(lists.error(Side::Target));
        }
        let result = SyncResult {
            groups: groups.into(),
            unlisted: unlisted.into(),
            list_error: list_error.cloned(),
            awaits_topics: view.is_starting && view.topics.is_empty(),
            unmoved: self.recreated.check_unmoved(view, target)?,
            refused,
            ..SyncResult::default()
        };
        Ok(Some(Synced { result, why_incomplete: lists.why_incomplete(view), new_homes, records }))
    }

    /// Returns false if the view has become outdated.
    fn translate_and_commit(
        &mut self,
        input: SyncInput<'_>,
        context: &Context<'_>,
        groups: &mut [Group],
    ) -> Result<bool, Error> {
        let SyncInput { view, clusters, requested, is_current, .. } = input;
        let limits = self.translate(input, context.has_list.source, groups)?;
        let mut shared = self.shared.lock(view);
        shared.publish(limits);
        for home in Side::BOTH {
            let writer = Writer { context, clusters, standby: home.other() };
            let planned = writer.plan(groups, &mut shared)?;
            if !is_current() {
                return Ok(false);
            }
            writer.execute(planned, &mut shared)?;
        }
        drop(shared);
        for side in Side::BOTH {
            StopCheck { view, requested, cluster: clusters[side], side }.run(groups)?;
        }
        Ok(true)
    }

    /// Fills in the positions, and returns the route's limits.
    fn translate(
        &mut self,
        input: SyncInput<'_>,
        has_all_groups: bool,
        groups: &mut [Group],
    ) -> Result<BTreeMap<TopicPartition, Limits>, Error> {
        let SyncInput { view, clusters, requested, cancellation, reports, .. } = input;
        let requests = Requests::of(view, clusters, requested, groups)?;
        if input.needs_all_offsets() {
            self.source_offsets.forget();
        }
        let source = self.source_offsets.read(view, clusters.source, &requests.all, reports)?;
        let clusters = BySide { source: source.as_ref().unwrap_or(clusters.source), target: clusters.target };
        self.pair.read_progress(&view.flows, clusters, &requests.all)?;
        let logs = SharedLogs::read(view, clusters)?;
        let shared = logs.partitions(self.pair.translator());
        requests.enter(self.pair.translate(&view.flows, clusters, shared, cancellation, &requests.all)?, groups);
        if view.shared.is_empty() {
            return Ok(BTreeMap::new());
        }
        let at_source = groups.iter().map(|group| &group.status).filter(|status| status.home == Side::Source);
        Ok(logs.limits(view, &self.pair, &Vec::from_iter(at_source.cloned()), has_all_groups))
    }

    /// Replaces the groups of the last sync. Returns those that the route commits for.
    fn remember(&mut self, groups: Vec<Group>, memory: &mut Memory) -> Vec<GroupStatus> {
        for (name, gone) in std::mem::take(&mut memory.groups) {
            self.recreated.record_orphaned(&name, gone.synced.at_standby);
        }
        let mut statuses = Vec::with_capacity(groups.len());
        for group in groups {
            memory.groups.insert(group.status.name.clone(), group.memory);
            if group.is_synced_by_route {
                statuses.push(group.status);
            }
        }
        statuses
    }

    /// Writes the positions that have changed to the topics of MirrorMaker 2.
    fn write_checkpoints(&mut self, view: &GroupsView, target: &Cluster, groups: &[GroupStatus]) -> Result<(), Error> {
        let mut writer = match self.checkpoints.take() {
            Some(writer) => writer,
            None => {
                let client = self.access.batch_client(&view.source, &view.target)?;
                CheckpointWriter::new(&view.source.name, target.admin(), client)?
            }
        };
        let mut current = BTreeSet::new();
        for group in groups.iter().filter(|group| group.home == Side::Source) {
            for position in group.positions.iter().filter(|position| position.is_copied) {
                let Position { source, target, next_at_source: source_offset, next_at_target, .. } = position.clone();
                let Some(target_offset) = next_at_target else { continue };
                current.insert(Checkpoint { source, source_offset, target, target_offset, group: group.name.clone() });
            }
        }
        writer.write(current, now_ms())?;
        self.checkpoints = Some(writer);
        Ok(())
    }
}

/// See `SyncResult::refused`. A group that is to move or has another home was named.
fn take_refused(groups: &mut Vec<GroupStatus>, requested: &RouteMoves) -> Option<(Error, Vec<String>)> {
    let is_refused = |group: &mut GroupStatus| {
        group.failure().is_some_and(is_refusal) && group.home == Side::Source && !requested.concern(&group.name)
    };
    let refused = Vec::from_iter(groups.extract_if(.., is_refused));
    Some((refused.first()?.failure()?.clone(), refused.into_iter().map(|group| group.name).collect()))
}
