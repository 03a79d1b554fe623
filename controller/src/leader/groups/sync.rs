//! One look at the consumer groups of a route. Blocks, so it runs outside of the runtime's threads.
//!
//! Each step asks a cluster about all groups at once, so the number of round trips does not grow with the number of groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::identity::StoredOffset;
use common::ids::{TopicName, TopicPartition};
use kafka::checkpoints::{Checkpoint, CheckpointWriter};
use kafka::client::admin::{ClusterAdmin, GroupOffsets, OffsetQuery};
use kafka::client::offsets::GroupOffset;
use kafka::error::{Error, ErrorKind};

use super::commits::{self, AtTarget, Offsets};
use super::scan::Scanner;
use super::translate::{Question, Translator};
use super::{GroupState, GroupStatus, Position, SyncResult, View};
use crate::leader::clusters::ClusterAccess;
use crate::leader::now_ms;
use crate::leader::topics::NameMatcher;

/// How often unchanged offsets are stored again. Kafka deletes the offsets of a group without members after a week
/// (`offsets.retention.minutes`).
const RENEW_EVERY: Duration = Duration::from_secs(3_600);
/// How long one read of a search may take. All groups of the route wait meanwhile.
const READ_MAX: Duration = Duration::from_secs(6);

/// The start of the names of the groups in which routes store their offsets. A copy that came back would move a route.
const OWN_GROUPS: &str = "replisome.";

/// What is known of one route.
pub(super) struct Syncer {
    clusters: (ClusterConfig, ClusterConfig),
    source: Arc<dyn ClusterAdmin>,
    target: Arc<dyn ClusterAdmin>,
    translator: Translator,
    /// The groups of the last look.
    known: BTreeMap<String, Stored>,
    /// The writer for the topics of MirrorMaker 2, and the current checkpoints in them.
    checkpoints: Option<(CheckpointWriter, BTreeSet<Checkpoint>)>,
}

/// What was last stored at the target for a group.
#[derive(Default)]
struct Stored {
    offsets: Offsets,
    renewed: Option<Instant>,
}

/// The first available offsets of a partition at the source and at the target.
type Starts = BTreeMap<TopicPartition, Result<(i64, i64), Error>>;

impl Syncer {
    /// Creates the clients, which connect in the background.
    pub fn new(access: &dyn ClusterAccess, view: &View) -> Result<Self, Error> {
        Ok(Self {
            clusters: (view.source.clone(), view.target.clone()),
            source: access.admin(&view.source)?,
            target: access.admin(&view.target)?,
            translator: Translator::new(Scanner::new(access.batch_client(&view.source, &view.target)?, READ_MAX)),
            known: BTreeMap::new(),
            checkpoints: None,
        })
    }

    /// Whether the clients still have the current settings.
    pub fn is_for(&self, view: &View) -> bool {
        self.clusters.0 == view.source && self.clusters.1 == view.target
    }

    /// Brings the offsets of all groups to the target.
    pub fn sync(&mut self, access: &dyn ClusterAccess, view: &View) -> Result<SyncResult, Error> {
        // The known groups do not wait for a broker that fails to list its own.
        let (listed, unlisted) = match self.source.groups() {
            Ok(listed) => (listed, None),
            Err(error) if self.known.is_empty() || error.kind == ErrorKind::Authentication => return Err(error),
            Err(error) => (Vec::new(), Some(error)),
        };
        let mut groups = self.read(view, listed)?;
        // Read after the offsets of the groups, so that it tells more.
        self.learn(view)?;
        self.translate(view, &mut groups)?;
        self.store(view, &mut groups)?;
        if view.mm2_checkpoints {
            self.write_checkpoints(access, view, &groups)?;
        }
        Ok(SyncResult { groups: groups.into(), unlisted, ..SyncResult::default() })
    }

    /// The selected groups that read topics of the route, with their offsets at the source.
    fn read(&mut self, view: &View, listed: Vec<String>) -> Result<Vec<GroupStatus>, Error> {
        let matcher = NameMatcher::new(&view.filter).map_err(|error| Error::new(ErrorKind::Config, error))?;
        // No broker lists a group while its coordinator is replaced.
        let mut names: BTreeSet<String> = listed.into_iter().chain(self.known.keys().cloned()).collect();
        // `import mm2` keeps the positions of MirrorMaker in such groups.
        let imported = format!("mm2.{}-", view.source.name);
        names.retain(|name| !name.starts_with(OWN_GROUPS) && !name.starts_with(&imported));
        let selected = names.into_iter().map(|name| (matcher.selects(&name), name));
        let (selections, names): (Vec<_>, Vec<_>) = selected.filter(|(selection, _)| *selection != Ok(false)).unzip();
        let offsets = self.source.offsets_of_groups(&names)?;
        let mut groups = Vec::new();
        for ((name, offsets), selection) in names.into_iter().zip(offsets).zip(selections) {
            let Some(mut group) = status_of(view, name, offsets) else { continue };
            if let Err(undecided) = selection {
                group.state = GroupState::Failing(Error::new(ErrorKind::Config, undecided));
                group.positions.clear();
            }
            groups.push(group);
        }
        let mut before = std::mem::take(&mut self.known);
        let keep = |group: &GroupStatus| (group.name.clone(), before.remove(&group.name).unwrap_or_default());
        self.known = groups.iter().map(keep).collect();
        Ok(groups)
    }

    /// Reads how far each partition is copied.
    fn learn(&mut self, view: &View) -> Result<(), Error> {
        let own = self.source.group_offsets(&view.own_group)?.into_iter();
        let trails = own.filter_map(|(place, offset)| Some((place, (offset.next_offset.0, parsed(&offset).trail?))));
        self.translator.learn(&trails.collect());
        Ok(())
    }

    /// Finds the target offset of each position, and how many unread records the target lacks.
    fn translate(&mut self, view: &View, groups: &mut [GroupStatus]) -> Result<(), Error> {
        let starts = self.starts(view, groups)?;
        // The offset of a group, and the first record that it can still read at the source.
        let questions = |Position { source, target, next_at_source, .. }: &Position| {
            let (source_start, target_start) = starts[source].clone()?;
            let question = |next| Question { source: source.clone(), next, target: target.clone(), target_start };
            Ok::<_, Error>([*next_at_source, source_start.max(*next_at_source)].map(question))
        };
        let all = groups.iter().flat_map(|group| &group.positions).flat_map(questions).flatten();
        self.translator.search(&all.collect(), &*self.target);
        let translate = |position: &mut Position| {
            let [next, readable] = questions(position)?;
            let (Some(found), Some(unread)) = (self.translator.get(&next)?, self.translator.get(&readable)?) else {
                return Ok(());
            };
            // The target may have deleted more than the source.
            position.next_at_target = Some(found.offset.max(next.target_start));
            position.missing = unread.missing + u64::try_from(next.target_start - unread.offset).unwrap_or(0);
            position.is_copied = self.translator.has_copied(&next.source, next.next);
            position.is_exact = position.is_copied && found.is_exact;
            Ok(())
        };
        for group in groups {
            if let Some(error) = group.positions.iter_mut().map(translate).filter_map(Result::err).last() {
                group.state = GroupState::Failing(error);
            }
        }
        Ok(())
    }

    /// Reads where the partitions of these groups begin. The start at the source matters only where the target has deleted records.
    fn starts(&self, view: &View, groups: &[GroupStatus]) -> Result<Starts, Error> {
        let earliest = |admin: &dyn ClusterAdmin, places: Vec<TopicPartition>| {
            let queries: Vec<_> = places.into_iter().map(|place| (place, OffsetQuery::Earliest)).collect();
            if queries.is_empty() { Ok(Vec::new()) } else { admin.offsets(&queries) }
        };
        let positions = groups.iter().flat_map(|group| &group.positions);
        let places: BTreeSet<&TopicPartition> = positions.map(|position| &position.source).collect();
        let there = earliest(&*self.target, places.iter().map(|place| view.at_target(place)).collect())?;
        let mut starts: Starts = places
            .into_iter()
            .zip(there)
            .map(|(place, start)| (place.clone(), start.map(|start| (0, start.0))))
            .collect();
        let shortened: Vec<_> = starts.iter_mut().filter(|(_, starts)| matches!(starts, Ok((_, 1..)))).collect();
        let here = earliest(&*self.source, shortened.iter().map(|(place, _)| (*place).clone()).collect())?;
        for ((_, starts), here) in shortened.into_iter().zip(here) {
            *starts = starts.clone().and_then(|(_, there)| Ok((here?.0, there)));
        }
        Ok(starts)
    }

    /// Stores the offsets at the target, and decides the state of each group.
    fn store(&mut self, view: &View, groups: &mut [GroupStatus]) -> Result<(), Error> {
        let names: Vec<String> = groups.iter().map(|group| group.name.clone()).collect();
        let (mut commits, mut committing) = (Vec::new(), Vec::new());
        for (group, current) in groups.iter_mut().zip(self.target.offsets_of_groups(&names)?) {
            let current: Offsets = match current {
                Ok(current) => current.into_iter().collect(),
                Err(error) => {
                    group.worsen(GroupState::Failing(error));
                    continue;
                }
            };
            for position in &mut group.positions {
                position.stored_at_target = current.get(&position.target).map(|offset| offset.next_offset.0);
            }
            let is_copied = group.positions.iter().all(|position| position.is_copied);
            let rewinds = view.rewinds && group.positions.iter().all(|position| position.is_exact);
            let known = &self.known[&group.name];
            let renews = known.renewed.is_none_or(|renewed| renewed.elapsed() >= RENEW_EVERY);
            let target = AtTarget { current: &current, ours: &known.offsets, rewinds, renews };
            let (offsets, state) = commits::plan(&group.positions, &target);
            group.worsen(state);
            if !is_copied {
                group.worsen(GroupState::Copying);
            } else if group.missing() > 0 {
                group.worsen(GroupState::Incomplete);
            }
            if !offsets.is_empty() {
                commits.push((group.name.clone(), offsets));
                committing.push((group, renews));
            }
        }
        let outcomes = self.target.set_offsets_of_groups(&commits)?;
        for (((group, renews), (name, offsets)), outcome) in committing.into_iter().zip(commits).zip(outcomes) {
            match outcome {
                Err(error) if error.kind == ErrorKind::GroupHasMembers => group.worsen(GroupState::InUse),
                Err(error) => group.worsen(GroupState::Failing(error)),
                Ok(()) => {
                    let offsets: Offsets = offsets.into_iter().collect();
                    for position in &mut group.positions {
                        let committed = offsets.get(&position.target).map(|offset| offset.next_offset.0);
                        position.stored_at_target = committed.or(position.stored_at_target);
                    }
                    let known = self.known.entry(name).or_default();
                    known.offsets.extend(offsets);
                    known.renewed = renews.then(Instant::now).or(known.renewed);
                }
            }
        }
        self.find_moved(groups);
        Ok(())
    }

    /// A group that is ahead and has members at the target has moved there. While that is unknown, it stays ahead.
    fn find_moved(&self, groups: &mut [GroupStatus]) {
        let mut ahead = groups.iter_mut().filter(|group| group.state == GroupState::Ahead).peekable();
        if ahead.peek().is_some()
            && let Ok(all) = self.target.groups()
            && let Ok(empty) = self.target.empty_groups()
        {
            let busy = &BTreeSet::from_iter(all) - &BTreeSet::from_iter(empty);
            ahead.filter(|group| busy.contains(&group.name)).for_each(|group| group.state = GroupState::InUse);
        }
    }

    /// Writes the positions that have changed to the topics of MirrorMaker 2.
    fn write_checkpoints(
        &mut self,
        access: &dyn ClusterAccess,
        view: &View,
        groups: &[GroupStatus],
    ) -> Result<(), Error> {
        let (mut writer, written) = match self.checkpoints.take() {
            Some(known) => known,
            None => {
                let relay = access.batch_client(&view.source, &view.target)?;
                (CheckpointWriter::new(&view.source.name, &*self.target, relay)?, BTreeSet::new())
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
        self.checkpoints = Some((writer, current));
        Ok(())
    }
}

/// A group with its offsets at the source. `None` if it does not concern the route.
fn status_of(view: &View, name: String, offsets: Result<GroupOffsets, Error>) -> Option<GroupStatus> {
    let (mut state, offsets) = match offsets {
        // The group of a mirror.
        Ok(offsets) if offsets.iter().any(|(_, offset)| parsed(offset).owner().is_some()) => return None,
        Ok(offsets) => (GroupState::Synced, offsets),
        Err(error) => (GroupState::Failing(error), Vec::new()),
    };
    let (mut copied, others): (Vec<_>, Vec<_>) =
        offsets.into_iter().partition(|(place, _)| view.topics.contains_key(&place.topic));
    let left_out: BTreeSet<TopicName> = others.into_iter().map(|(place, _)| place.topic).collect();
    if !left_out.is_disjoint(&view.copies_of_target) {
        state = GroupState::Incomplete;
    } else if copied.is_empty() && state == GroupState::Synced {
        return None;
    }
    copied.sort_by(|(one, _), (other, _)| one.cmp(other));
    let position = |(source, offset): (TopicPartition, GroupOffset)| Position {
        target: view.at_target(&source),
        source,
        next_at_source: offset.next_offset.0,
        metadata: offset.metadata,
        next_at_target: None,
        is_copied: false,
        is_exact: false,
        stored_at_target: None,
        missing: 0,
    };
    Some(GroupStatus { name, state, positions: copied.into_iter().map(position).collect(), left_out })
}

fn parsed(offset: &GroupOffset) -> StoredOffset {
    StoredOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
