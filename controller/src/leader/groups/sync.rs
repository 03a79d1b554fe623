//! Runs one sync of a route's consumer groups: reads their committed offsets at the source, translates them, and
//! commits them at the target. The functions do blocking I/O, so they run outside of the async runtime.
//!
//! Each step sends the requests for all groups together, so more groups need no more round trips.
//!
//! A *route* replicates topics from a source cluster to a target cluster. `View` is a snapshot of its settings. A
//! `Position` is a group's offset in one partition. A target topic is *shared* if several routes write it. Each of them
//! then publishes a *limit*: the offset up to which a group skips none of its unread records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::identity::CommittedOffset;
use common::ids::{TopicName, TopicPartition};
use common::reason::Side;
use kafka::checkpoints::{Checkpoint, CheckpointWriter};
use kafka::client::admin::{GroupOffsets, GroupType, ListedGroup};
use kafka::client::offsets::GroupOffset;
use kafka::client::reader::{Cancellation, IsolationLevel};
use kafka::error::{Error, ErrorKind};

use super::commits::{self, CommitPlan, Offsets, TargetOffsets, TargetState};
use super::group_types::{self, CommittedOffsets};
use super::recreated::RecreatedTopics;
use super::route_limits::SharedLogs;
use super::shared::{LockedTopics, OpenTopics, SharedTopics};
use super::status::{GroupState, GroupStatus, Position, RereadReason, SyncResult};
use super::translate::{CopyProgress, SearchContext, TranslationRequest, Translator};
use super::view::View;
use crate::leader::base::context::now_ms;
use crate::leader::clusters::{Cluster, ClusterAccess, Expected};
use crate::leader::topics::NameMatcher;

/// How often unchanged offsets are committed again. Kafka deletes the offsets of a group without members after a week
/// (`offsets.retention.minutes`).
const RECOMMIT_INTERVAL: Duration = Duration::from_secs(3_600);
/// The timeout of one fetch, if a translation must read records.
const FETCH_TIMEOUT: Duration = Duration::from_secs(6);

/// The prefix of the groups in which routes commit their own progress. They are never synced: a reverse route could
/// copy such offsets back, and so change the position of a route.
const ROUTE_GROUP_PREFIX: &str = "replisome.";

/// The state that one route keeps from one sync to the next.
pub(super) struct Syncer {
    access: Arc<dyn ClusterAccess>,
    all_shared_topics: Arc<SharedTopics>,
    shared: OpenTopics,
    /// The compiled group filters. They are kept so that each pattern is compiled only once.
    matchers: Vec<NameMatcher>,
    /// The groups and partitions whose offsets the last sync has requested, for `announce_requests`.
    source_groups: Vec<String>,
    source_partitions: Vec<TopicPartition>,
    target_partitions: Vec<TopicPartition>,
    translator: Translator,
    recreated: RecreatedTopics,
    /// The groups of the last sync.
    tracked_groups: BTreeMap<String, TrackedGroup>,
    checkpoints: Option<Mm2Checkpoints>,
}

/// The writer for the checkpoint topics of MirrorMaker 2.
struct Mm2Checkpoints {
    writer: CheckpointWriter,
    /// The checkpoints of the previous sync, which need not be written again.
    written: BTreeSet<Checkpoint>,
}

/// A group of the last sync, with the offsets that this controller has committed for it at the target.
#[derive(Default)]
struct TrackedGroup {
    group_type: GroupType,
    /// Whether this route commits the group's offsets. If not, it only computes limits for another route that does.
    is_synced_by_route: bool,
    offsets: Offsets,
    recommitted_at: Option<Instant>,
}

/// The log start offsets of a partition at the source and at the target.
#[derive(Clone, Copy)]
struct LogStarts {
    source: i64,
    target: i64,
}

impl Syncer {
    pub fn new(access: Arc<dyn ClusterAccess>, all_shared_topics: Arc<SharedTopics>) -> Self {
        Self {
            access,
            all_shared_topics,
            shared: OpenTopics::default(),
            matchers: Vec::new(),
            source_groups: Vec::new(),
            source_partitions: Vec::new(),
            target_partitions: Vec::new(),
            translator: Translator::default(),
            recreated: RecreatedTopics::default(),
            tracked_groups: BTreeMap::new(),
            checkpoints: None,
        }
    }

    /// Lists the groups and partitions that the next sync will probably request, so that routes can share requests.
    pub fn announce_requests(&self, route_group: String, [source, target]: &mut [Expected; 2]) {
        source.route_groups.insert(route_group);
        source.groups.extend(self.source_groups.iter().cloned());
        let synced_groups = self
            .tracked_groups
            .iter()
            .filter(|(_, tracked)| tracked.is_synced_by_route && tracked.group_type == GroupType::Consumer);
        target.groups.extend(synced_groups.map(|(name, _)| name.clone()));
        source.partitions.extend(self.source_partitions.iter().cloned());
        target.partitions.extend(self.target_partitions.iter().cloned());
    }

    /// Translates the offsets of all selected groups, and commits them at the target.
    pub fn sync(
        &mut self,
        view: &View,
        clusters: &[Cluster; 2],
        cancellation: &Cancellation,
    ) -> Result<SyncResult, Error> {
        let [source, target] = clusters;
        self.shared = self.all_shared_topics.open(view);
        // If ListGroups fails at a broker, the groups of the last sync are still synced.
        let (listed, list_error) = match source.list_groups() {
            Ok(listed) => (listed, None),
            Err(error) if self.tracked_groups.is_empty() || error.kind == ErrorKind::Authentication => {
                return Err(error);
            }
            Err(error) => (&[][..], Some(error)),
        };
        let mut groups = self.read_source_groups(view, source, listed)?;
        // The route's progress is read after the groups' offsets, so that more of those offsets count as copied.
        self.update_progress(&*source.offsets_of_route(&view.route_group)?);
        let logs = SharedLogs::read(view, clusters)?;
        self.translate(view, clusters, &logs, cancellation, &mut groups)?;
        let limits = logs.limits(view, &self.translator, &groups, list_error.is_none());
        groups.retain(|group| self.tracked_groups[&group.name].is_synced_by_route);
        let open = self.shared.clone();
        let mut shared = open.lock(view);
        shared.publish(limits);
        self.commit(view, target, shared, &mut groups)?;
        if let (Some(_), Some(matcher)) = (&view.filter, self.matchers.first()) {
            let is_selected = |name: &str| !name.starts_with(ROUTE_GROUP_PREFIX) && matcher.selects(name) == Ok(true);
            let tracked = &self.tracked_groups;
            let last_committed =
                |group: &str, partition: &TopicPartition| Some(tracked.get(group)?.offsets.get(partition)?.next_offset);
            self.recreated.skip_deleted_topics(view, &self.translator, target, is_selected, last_committed)?;
        }
        if view.mm2_checkpoints {
            self.write_checkpoints(view, target, &groups)?;
        }
        let unmoved = self.recreated.check_unmoved(view, target)?;
        Ok(SyncResult { groups: groups.into(), list_error, unmoved, ..SyncResult::default() })
    }

    /// Reads the committed offsets of the selected groups at the source. Omits groups that read no topic of the route.
    fn read_source_groups(
        &mut self,
        view: &View,
        source: &Cluster,
        listed: &[ListedGroup],
    ) -> Result<Vec<GroupStatus>, Error> {
        let matchers: Result<_, _> = view.filter.iter().chain(&view.other_filters).map(NameMatcher::new).collect();
        self.matchers = matchers.map_err(|error| Error::new(ErrorKind::Config, error))?;
        // `import mm2` keeps the positions of MirrorMaker in such groups.
        let import_prefix = format!("mm2.{}-", view.source.name);
        // The groups of the last sync stay, because no broker lists a group while its coordinator is replaced.
        let mut types: BTreeMap<_, _> =
            self.tracked_groups.iter().map(|(name, tracked)| (name, &tracked.group_type)).collect();
        types.extend(listed.iter().map(|group| (&group.name, &group.group_type)));
        types.retain(|name, _| !name.starts_with(ROUTE_GROUP_PREFIX) && !name.starts_with(&import_prefix));
        types.retain(|name, _| self.matchers.iter().any(|matcher| matcher.selects(name) != Ok(false)));
        let selected = Vec::from_iter(types);
        let consumer_groups = selected.iter().filter(|(_, group_type)| **group_type == GroupType::Consumer);
        self.source_groups = consumer_groups.map(|(name, _)| (*name).clone()).collect();
        let committed = selected.iter().zip(group_types::read(source, Side::Source, &selected)?);
        let groups = committed.filter_map(|(&(name, group_type), found)| status_of(view, name, group_type, found));
        let mut groups: Vec<GroupStatus> = groups.collect();
        let own_matcher = self.matchers.first().filter(|_| view.filter.is_some());
        let mut previous_groups = std::mem::take(&mut self.tracked_groups);
        for group in &mut groups {
            let selection = own_matcher.map_or(Ok(false), |matcher| matcher.selects(&group.name));
            let mut tracked = previous_groups.remove(&group.name).unwrap_or_default();
            tracked.group_type = group.group_type.clone();
            tracked.is_synced_by_route = selection != Ok(false);
            self.tracked_groups.insert(group.name.clone(), tracked);
            match selection {
                Ok(true) => {}
                Ok(false) => group.positions.retain(|position| view.is_shared(&position.target)),
                Err(match_error) => {
                    group.state = GroupState::Failing(Error::new(ErrorKind::Config, match_error));
                    group.positions.clear();
                }
            }
        }
        for (name, tracked) in previous_groups {
            self.recreated.note_orphaned(&name, tracked.offsets);
        }
        Ok(groups)
    }

    /// Passes the route's committed offsets and their offset syncs to the translator.
    fn update_progress(&mut self, route_offsets: &GroupOffsets) {
        let mut progress = BTreeMap::new();
        for (partition, offset) in route_offsets {
            if let CommittedOffset { offset_syncs: Some(offset_syncs), rules, .. } = parse_metadata(offset) {
                progress
                    .insert(partition.clone(), CopyProgress { next_offset: offset.next_offset.0, offset_syncs, rules });
            }
        }
        self.translator.update(&progress);
    }

    /// Finds the target offset of each position, and how many unread records the target lacks.
    fn translate(
        &mut self,
        view: &View,
        clusters: &[Cluster; 2],
        logs: &SharedLogs,
        cancellation: &Cancellation,
        groups: &mut [GroupStatus],
    ) -> Result<(), Error> {
        let starts = self.read_log_starts(view, clusters, groups)?;
        // Each position needs two translations: its committed offset, and the first offset that it can still read.
        let requests = |Position { source, target, next_at_source, .. }: &Position| {
            let LogStarts { source: source_start, target: target_start } = starts[source].clone()?;
            let is_shared = view.is_shared(target);
            let request = |source_offset| TranslationRequest {
                source: source.clone(),
                source_offset,
                target: target.clone(),
                target_start,
                is_shared,
            };
            Ok::<_, Error>([*next_at_source, source_start.max(*next_at_source)].map(request))
        };
        let all = groups.iter().flat_map(|group| &group.positions).flat_map(requests).flatten();
        let all = all.chain(logs.requests(&self.translator));
        let [source, target] = clusters;
        let connect = || source.reader("groups", target, IsolationLevel::ReadUncommitted);
        let context = SearchContext {
            target: target.admin(),
            filters: &view.batch_filters,
            connect: &connect,
            read_timeout: FETCH_TIMEOUT,
            cancellation,
        };
        self.translator.search(&all.collect(), &context)?;
        for group in groups {
            for position in &mut group.positions {
                let result = requests(position)
                    .and_then(|[committed, readable]| self.set_translation(position, &committed, &readable));
                if let Err(error) = result {
                    group.state = GroupState::Failing(error);
                }
            }
        }
        Ok(())
    }

    /// Fills in the target side of a position, once both requests are translated. `committed` has the group's offset,
    /// and `readable` has the first offset from there on that the source has not deleted.
    fn set_translation(
        &self,
        position: &mut Position,
        committed: &TranslationRequest,
        readable: &TranslationRequest,
    ) -> Result<(), Error> {
        let translation = self.translator.get(committed)?;
        let first_unread = if readable == committed { translation } else { self.translator.get(readable)? };
        let Some((translation, first_unread)) = translation.zip(first_unread) else { return Ok(()) };
        // Either cluster may have deleted more than the other.
        let first_kept = translation.offset.max(committed.target_start);
        position.next_at_target = Some(first_kept.max(first_unread.offset));
        position.purged_from = (first_kept < first_unread.offset).then_some(first_kept);
        position.target_start = committed.target_start;
        let newest_sync = self.translator.newest_sync(&committed.source);
        let deleted_until = match newest_sync {
            // Deleted records after this route's last copy were written by other routes.
            Some(newest) if committed.is_shared => committed.target_start.min(newest.target),
            _ => committed.target_start,
        };
        position.missing = first_unread.missing + u64::try_from(deleted_until - first_unread.offset).unwrap_or(0);
        if newest_sync.is_some_and(|newest| newest.target <= first_unread.offset) {
            // The target has no further copy that the group could read again.
            position.reread_reason = None;
        }
        position.is_copied = self.translator.has_copied(&committed.source, committed.source_offset);
        position.is_exact = position.is_copied && first_unread.is_exact;
        if first_unread.is_exact {
            let copied_until = self.translator.copied_until(&committed.source);
            position.translated_until = copied_until.map(|end| end.min(committed.source_offset));
        }
        Ok(())
    }

    /// Reads the log start offsets of the groups' partitions, by source partition.
    fn read_log_starts(
        &mut self,
        view: &View,
        [source, target]: &[Cluster; 2],
        groups: &[GroupStatus],
    ) -> Result<BTreeMap<TopicPartition, Result<LogStarts, Error>>, Error> {
        let positions = groups.iter().flat_map(|group| &group.positions);
        let partitions: BTreeSet<&TopicPartition> = positions.map(|position| &position.source).collect();
        self.target_partitions = partitions.iter().map(|partition| view.at_target(partition)).collect();
        self.source_partitions = partitions.into_iter().cloned().collect();
        let starts = target.starts(&self.target_partitions)?.into_iter().zip(source.starts(&self.source_partitions)?);
        let starts = starts.map(|(target, source)| Ok(LogStarts { source: source?.0, target: target?.0 }));
        Ok(self.source_partitions.iter().cloned().zip(starts).collect())
    }

    /// Reads the committed offsets of each group at the target. Routes share cached responses, but a commit must not
    /// replace a newer offset. So the groups that need a commit are read again, without the cache.
    fn read_target_offsets(
        &self,
        view: &View,
        target: &Cluster,
        groups: &[GroupStatus],
        now: Instant,
    ) -> Result<Vec<Result<TargetOffsets, Error>>, Error> {
        let read = |target: &Cluster, groups: Vec<&GroupStatus>| {
            let names: Vec<_> = groups.iter().map(|group| (&group.name, &group.group_type)).collect();
            let responses = group_types::read(target, Side::Target, &names)?;
            // One request caches the end offsets for all share groups.
            target.ends(&Vec::from_iter(unknown_partitions(&groups, &responses)))?;
            let responses = groups.iter().zip(responses);
            Ok::<Vec<_>, Error>(responses.map(|(group, all)| offsets_of_positions(target, group, &all?)).collect())
        };
        let has_advanced =
            |group: &GroupStatus| commits::has_advanced(&group.positions, &self.tracked_groups[&group.name].offsets);
        // Cached responses save nothing if a commit is likely, or if another route may have committed during this round.
        if !view.shared.is_empty() || groups.iter().any(has_advanced) {
            return read(&target.fresh(), groups.iter().collect());
        }
        let mut current = read(target, groups.iter().collect())?;
        let (groups_to_commit, outdated): (Vec<_>, Vec<_>) = groups
            .iter()
            .zip(&mut current)
            .filter(|(group, current)| {
                current.as_ref().is_ok_and(|current| !self.plan(view, group, current, now).offsets.is_empty())
            })
            .unzip();
        for (outdated, fresh) in outdated.into_iter().zip(read(&target.fresh(), groups_to_commit)?) {
            *outdated = fresh;
        }
        Ok(current)
    }

    /// Decides which offsets of a group to commit.
    fn plan(&self, view: &View, group: &GroupStatus, current: &TargetOffsets, now: Instant) -> CommitPlan {
        let may_rewind = view.rewinds && group.positions.iter().all(|position| position.is_exact);
        let tracked = &self.tracked_groups[&group.name];
        // The start offsets of a share group do not expire, and setting one drops the acknowledgements after it.
        let expires = group.group_type == GroupType::Consumer;
        let recommits_unchanged =
            expires && tracked.recommitted_at.is_none_or(|recommitted_at| now - recommitted_at >= RECOMMIT_INTERVAL);
        commits::plan(
            &group.positions,
            &TargetState { current, last_committed: &tracked.offsets, may_rewind, recommits_unchanged },
        )
    }

    /// Commits the translated offsets at the target, and decides the state of each group.
    fn commit(
        &mut self,
        view: &View,
        target: &Cluster,
        mut shared: LockedTopics<'_>,
        groups: &mut [GroupStatus],
    ) -> Result<(), Error> {
        let mut pending_commits = Vec::new();
        let now = Instant::now();
        let current = self.read_target_offsets(view, target, groups, now)?;
        for (group, current) in groups.iter_mut().zip(current) {
            let last_committed = &mut self.tracked_groups.entry(group.name.clone()).or_default().offsets;
            shared.restrict(group, &current.as_ref().unwrap_or(&TargetOffsets::default()).known, last_committed);
            let current = match current {
                Ok(current) => current,
                Err(error) => {
                    group.escalate_state(GroupState::Failing(error));
                    continue;
                }
            };
            for position in &mut group.positions {
                position.committed_at_target = current.known.get(&position.target).map(|offset| offset.next_offset.0);
            }
            let CommitPlan { offsets, state, recommits_unchanged } = self.plan(view, group, &current, now);
            group.escalate_state(state);
            if !group.positions.iter().all(|position| position.is_copied) {
                group.escalate_state(GroupState::Copying);
            } else if group.missing() > 0 {
                group.escalate_state(GroupState::Incomplete);
            }
            if !offsets.is_empty() {
                pending_commits.push((group, offsets, recommits_unchanged));
            }
        }
        let commits: Vec<_> = pending_commits.iter().map(|(group, offsets, _)| (&**group, offsets)).collect();
        let outcomes = group_types::commit(target, &commits)?;
        for ((group, offsets, recommits_unchanged), outcome) in pending_commits.into_iter().zip(outcomes) {
            match outcome {
                Err(error) if error.kind == ErrorKind::GroupHasMembers => group.escalate_state(GroupState::InUse),
                Err(error) => group.escalate_state(GroupState::Failing(error)),
                Ok(()) => {
                    let offsets: Offsets = offsets.into_iter().collect();
                    for position in &mut group.positions {
                        let committed = offsets.get(&position.target).map(|offset| offset.next_offset.0);
                        position.committed_at_target = committed.or(position.committed_at_target);
                    }
                    shared.record_commit(&group.name, &offsets);
                    let tracked = self.tracked_groups.entry(group.name.clone()).or_default();
                    tracked.offsets.extend(offsets);
                    if recommits_unchanged {
                        tracked.recommitted_at = Some(Instant::now());
                    }
                }
            }
        }
        drop(shared);
        for position in groups.iter_mut().flat_map(|group| &mut group.positions) {
            let offsets = position.committed_at_target.zip(position.next_at_target);
            if position.purged_from.is_some() && offsets.is_some_and(|(committed, next)| committed < next) {
                position.reread_reason = Some(RereadReason::Purged);
            }
        }
        detect_groups_active_at_target(target, groups);
        Ok(())
    }

    /// Writes the positions that have changed to the topics of MirrorMaker 2.
    fn write_checkpoints(&mut self, view: &View, target: &Cluster, groups: &[GroupStatus]) -> Result<(), Error> {
        let Mm2Checkpoints { mut writer, written } = match self.checkpoints.take() {
            Some(checkpoints) => checkpoints,
            None => {
                let client = self.access.batch_client(&view.source, &view.target)?;
                let writer = CheckpointWriter::new(&view.source.name, target.admin(), client)?;
                Mm2Checkpoints { writer, written: BTreeSet::new() }
            }
        };
        let mut current = BTreeSet::new();
        for group in groups {
            for position in group.positions.iter().filter(|position| position.is_copied) {
                let Position { source, target, next_at_source: source_offset, next_at_target, .. } = position.clone();
                let Some(target_offset) = next_at_target else { continue };
                current.insert(Checkpoint { source, source_offset, target, target_offset, group: group.name.clone() });
            }
        }
        writer.write(&current.difference(&written).collect::<Vec<_>>(), now_ms())?;
        self.checkpoints = Some(Mm2Checkpoints { writer, written: current });
        Ok(())
    }
}

/// Changes `Ahead` to `InUse` for groups with members at the target. If ListGroups fails, they stay `Ahead`.
fn detect_groups_active_at_target(target: &Cluster, groups: &mut [GroupStatus]) {
    if !groups.iter().any(|group| group.state == GroupState::Ahead) {
        return;
    }
    let Ok(listed) = target.list_groups() else { return };
    let active_groups: BTreeSet<_> = listed.iter().filter(|group| group.has_members).map(|group| &group.name).collect();
    for group in groups {
        if group.state == GroupState::Ahead && active_groups.contains(&group.name) {
            group.state = GroupState::InUse;
        }
    }
}

/// The target partitions of those positions for which the target may have withheld an offset.
fn unknown_partitions(
    groups: &[&GroupStatus],
    responses: &[Result<CommittedOffsets, Error>],
) -> BTreeSet<TopicPartition> {
    let mut partitions = BTreeSet::new();
    for (group, response) in groups.iter().zip(responses) {
        let Ok(committed) = response else { continue };
        let targets = group.positions.iter().map(|position| &position.target);
        partitions.extend(targets.filter(|target| committed.unknown.contains(*target)).cloned());
    }
    partitions
}

/// The offsets at the target that belong to the positions of a group.
fn offsets_of_positions(target: &Cluster, group: &GroupStatus, all: &CommittedOffsets) -> Result<TargetOffsets, Error> {
    let targets: BTreeSet<&TopicPartition> = group.positions.iter().map(|position| &position.target).collect();
    let known = all.offsets.iter().filter(|(partition, _)| targets.contains(partition)).cloned().collect();
    let partitions = Vec::from_iter(all.unknown.iter().filter(|partition| targets.contains(*partition)).cloned());
    let mut unknown = BTreeMap::new();
    if !partitions.is_empty() {
        for (partition, end) in partitions.iter().zip(target.ends(&partitions)?) {
            unknown.insert(partition.clone(), end?);
        }
    }
    Ok(TargetOffsets { known, unknown })
}

/// A group with its offsets at the source. `None` if it does not concern the route.
fn status_of(
    view: &View,
    name: &str,
    group_type: &GroupType,
    committed: Result<CommittedOffsets, Error>,
) -> Option<GroupStatus> {
    let is_relevant_topic = |topic| view.topics.contains_key(topic) || view.copies_of_target.contains(topic);
    let (mut state, offsets) = match committed.as_ref().map(|committed| &committed.offsets) {
        Ok(offsets) if !offsets.iter().any(|(partition, _)| is_relevant_topic(&partition.topic)) => return None,
        // An owner in the metadata shows that Replisome commits its own progress in this group, as `replisome mirror`
        // does.
        Ok(offsets) if offsets.iter().any(|(_, offset)| parse_metadata(offset).owner().is_some()) => return None,
        Ok(offsets) => (GroupState::Synced, offsets.as_slice()),
        Err(error) => (GroupState::Failing(error.clone()), &[][..]),
    };
    let (mut copied, others): (Vec<_>, Vec<_>) =
        offsets.iter().partition(|(partition, _)| view.topics.contains_key(&partition.topic));
    let uncopied_topics: BTreeSet<TopicName> =
        others.into_iter().map(|(partition, _)| partition.topic.clone()).collect();
    let lacks_offsets = !uncopied_topics.is_disjoint(&view.copies_of_target);
    if lacks_offsets {
        state = GroupState::Incomplete;
    }
    copied.sort_by(|(one, _), (other, _)| one.cmp(other));
    let is_inexact = |source: &TopicPartition| committed.as_ref().is_ok_and(|found| found.inexact.contains(source));
    let position = |(source, offset): (TopicPartition, GroupOffset)| Position {
        target: view.at_target(&source),
        reread_reason: is_inexact(&source).then_some(RereadReason::StartOffset),
        is_assumed: committed.as_ref().is_ok_and(|found| found.assumed.contains(&source)),
        source,
        next_at_source: offset.next_offset.0,
        metadata: offset.metadata,
        target_start: 0,
        next_at_target: None,
        purged_from: None,
        is_copied: false,
        is_exact: false,
        translated_until: None,
        committed_at_target: None,
        missing: 0,
        waits_for: None,
    };
    Some(GroupStatus {
        name: name.to_owned(),
        group_type: group_type.clone(),
        state,
        positions: copied.into_iter().cloned().map(position).collect(),
        uncopied_topics,
        lacks_offsets,
    })
}

fn parse_metadata(offset: &GroupOffset) -> CommittedOffset {
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
