//! One look at the consumer groups of a route. Blocks, so it runs outside of the runtime's threads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::config::ClusterConfig;
use common::identity::StoredOffset;
use common::ids::TopicPartition;
use common::offsets::NextOffset;
use common::trail::Mark;
use kafka::admin::{ClusterAdmin, OffsetQuery};
use kafka::batch::Number;
use kafka::checkpoints::{Checkpoint, CheckpointWriter};
use kafka::error::{Error, ErrorKind};
use kafka::offsets::GroupOffset;
use tokio::time::Instant;
use tracing::debug;

use super::super::now_ms;
use super::super::topics::{ClusterAccess, NameMatcher};
use super::places::{Place, Places};
use super::scan::Scanner;
use super::{GroupState, GroupStatus, Position, View};

/// How often unchanged offsets are stored again. Kafka deletes the offsets of a group without members after a week
/// (`offsets.retention.minutes`).
const RENEW_EVERY: Duration = Duration::from_secs(3_600);
/// How long the result of a search counts. Compaction can change it.
const SEARCH_EVERY: Duration = Duration::from_secs(30);

/// The start of the names of the groups in which routes store their offsets. A copy that came back would move a route.
const OWN_GROUPS: &str = "replisome.";

/// What is known of one route.
pub(super) struct Syncer {
    clusters: (ClusterConfig, ClusterConfig),
    source: Arc<dyn ClusterAdmin>,
    target: Arc<dyn ClusterAdmin>,
    scanner: Scanner,
    places: BTreeMap<TopicPartition, Places>,
    /// Target offsets that were searched for, by source offset.
    searched: BTreeMap<(TopicPartition, i64), (i64, Instant)>,
    /// The first available offsets at the target.
    starts: BTreeMap<TopicPartition, i64>,
    stored: BTreeMap<String, Stored>,
    /// The writer for the topics of MirrorMaker 2, and the current checkpoints in them.
    checkpoints: Option<(CheckpointWriter, BTreeSet<Checkpoint>)>,
}

/// What was last stored at the target for a group.
#[derive(Default)]
struct Stored {
    offsets: BTreeMap<TopicPartition, NextOffset>,
    renewed: Option<Instant>,
}

/// A group with the offsets of copied partitions.
type Found = (String, Result<Vec<(TopicPartition, i64)>, Error>);

impl Syncer {
    /// Creates the clients, which connect in the background.
    pub fn new(access: &dyn ClusterAccess, view: &View) -> Result<Self, Error> {
        let (places, searched, starts, stored) = Default::default();
        Ok(Self {
            clusters: (view.source.clone(), view.target.clone()),
            source: access.admin(&view.source)?,
            target: access.admin(&view.target)?,
            scanner: Scanner::new(access.relay(&view.source, &view.target)?),
            places,
            searched,
            starts,
            stored,
            checkpoints: None,
        })
    }

    /// Whether the clients still have the current settings.
    pub fn is_for(&self, view: &View) -> bool {
        self.clusters.0 == view.source && self.clusters.1 == view.target
    }

    /// Brings the offsets of all groups to the target.
    pub fn look(&mut self, access: &dyn ClusterAccess, view: &View) -> Result<Vec<GroupStatus>, Error> {
        let groups = self.find(view)?;
        // Read after the offsets of the groups, so that it tells more.
        self.learn(view, &groups)?;
        self.stored.retain(|name, _| groups.iter().any(|(group, _)| group == name));
        let sync = |(name, offsets): Found| match offsets {
            Ok(offsets) => self.sync(view, name, offsets),
            Err(error) => GroupStatus { name, state: GroupState::Failing(error), positions: Vec::new() },
        };
        let groups: Vec<GroupStatus> = groups.into_iter().map(sync).collect();
        if view.writes_checkpoints {
            self.write_checkpoints(access, view, &groups)?;
        }
        Ok(groups)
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
                let relay = access.relay(&view.source, &view.target)?;
                (CheckpointWriter::new(&view.source.name, &*self.target, relay)?, BTreeSet::new())
            }
        };
        let mut current = BTreeSet::new();
        for group in groups {
            for Position { source, target, next_at_source: source_offset, next_at_target } in
                group.positions.iter().cloned()
            {
                let is_copied = self.places.get(&source).is_some_and(|places| places.has_copied(source_offset));
                let Some(target_offset) = next_at_target.filter(|_| is_copied) else { continue };
                current.insert(Checkpoint { source, source_offset, target, target_offset, group: group.name.clone() });
            }
        }
        writer.write(&current.difference(&written).collect::<Vec<_>>(), now_ms())?;
        self.checkpoints = Some((writer, current));
        Ok(())
    }

    /// The selected groups that read copied topics.
    fn find(&self, view: &View) -> Result<Vec<Found>, Error> {
        let matcher = NameMatcher::new(&view.filter).map_err(|error| Error::new(ErrorKind::Config, error))?;
        let mut names = self.source.groups()?;
        names.retain(|name| !name.starts_with(OWN_GROUPS) && matcher.matches_name(name));
        names.sort();
        let mut groups: Vec<Found> = Vec::new();
        for name in names {
            let offsets = match self.source.group_offsets(&name) {
                // Probably the whole cluster does not answer.
                Err(error) if error.kind == ErrorKind::Unreachable && groups.is_empty() => return Err(error),
                Err(error) => Err(error),
                // The group of a mirror.
                Ok(offsets) if offsets.iter().any(|(_, offset)| parsed(offset).owner().is_some()) => continue,
                Ok(offsets) => {
                    let copied = offsets.into_iter().filter(|(place, _)| view.topics.contains_key(&place.topic));
                    Ok(copied.map(|(place, offset)| (place, offset.next_offset.0)).collect::<Vec<_>>())
                }
            };
            if offsets.as_ref().is_ok_and(Vec::is_empty) {
                continue;
            }
            groups.push((name, offsets));
        }
        Ok(groups)
    }

    /// Reads how far each partition is copied, and where it begins at the target.
    fn learn(&mut self, view: &View, groups: &[Found]) -> Result<(), Error> {
        let own: BTreeMap<_, _> = self.source.group_offsets(&view.own_group)?.into_iter().collect();
        self.places.retain(|place, _| own.contains_key(place));
        for (place, offset) in own {
            let next_offset = offset.next_offset.0;
            if let Some(trail) = parsed(&offset).trail {
                self.places.entry(place).or_default().learn(next_offset, &trail);
            }
        }
        let read = groups.iter().filter_map(|(_, offsets)| offsets.as_ref().ok()).flatten();
        let targets: BTreeSet<TopicPartition> = read.map(|(place, _)| view.at_target(place)).collect();
        let queries: Vec<_> = targets.iter().map(|place| (place.clone(), OffsetQuery::Earliest)).collect();
        let starts = if queries.is_empty() { Vec::new() } else { self.target.offsets(&queries)? };
        self.starts =
            targets.into_iter().zip(starts).filter_map(|(place, start)| Some((place, start.ok()?.0))).collect();
        self.searched.retain(|_, (_, at)| at.elapsed() < SEARCH_EVERY);
        Ok(())
    }

    fn sync(&mut self, view: &View, name: String, offsets: Vec<(TopicPartition, i64)>) -> GroupStatus {
        let mut positions = Vec::new();
        let (mut is_copied, mut failure) = (true, None);
        for (source, next) in offsets {
            let target = view.at_target(&source);
            let found = self.translate(&source, &target, next).unwrap_or_else(|error| {
                failure = Some(error);
                None
            });
            // The target may have deleted more than the source.
            let found = found.map(|offset| offset.max(self.starts.get(&target).copied().unwrap_or_default()));
            let has_copied = self.places.get(&source).is_some_and(|places| places.has_copied(next));
            is_copied &= has_copied && found.is_some();
            positions.push(Position { source, target, next_at_source: next, next_at_target: found });
        }
        let state = self.store(&name, &positions, view.rewinds && is_copied).unwrap_or_else(|error| match error.kind {
            ErrorKind::GroupHasMembers => GroupState::InUse,
            _ => GroupState::Failing(error),
        });
        let state = match (failure, state) {
            (Some(error), _) => GroupState::Failing(error),
            (None, GroupState::Synced) if !is_copied => GroupState::Copying,
            (None, state) => state,
        };
        GroupStatus { name, state, positions }
    }

    /// Stores the offsets of a group at the target. Without `rewinds`, it leaves out those that would go back, or that somebody
    /// has set back.
    fn store(&mut self, name: &str, positions: &[Position], rewinds: bool) -> Result<GroupState, Error> {
        let there: BTreeMap<_, _> = self.target.group_offsets(name)?.into_iter().collect();
        let known = self.stored.entry(name.to_owned()).or_default();
        let is_due = known.renewed.is_none_or(|renewed| renewed.elapsed() >= RENEW_EVERY);
        let (mut offsets, mut state) = (Vec::new(), GroupState::Synced);
        for Position { target, next_at_target, .. } in positions {
            let Some(next) = next_at_target.map(NextOffset) else { continue };
            match there.get(target).map(|offset| offset.next_offset) {
                Some(offset) if rewinds && offset != next => offsets.push((target.clone(), next)),
                Some(offset) if offset > next => state = GroupState::Ahead,
                Some(offset) if known.offsets.get(target).is_some_and(|stored| offset < *stored) => {
                    state = GroupState::InUse;
                }
                Some(offset) if offset == next && !is_due => {}
                _ => offsets.push((target.clone(), next)),
            }
        }
        if !offsets.is_empty() {
            debug!(group = name, ?offsets, "storing the offsets of a group at the target");
            self.target.set_group_offsets(name, &offsets)?;
            known.offsets.extend(offsets);
            known.renewed = is_due.then(Instant::now).or(known.renewed);
        }
        Ok(state)
    }

    /// The target offset of the first record from a source offset on. `None` if it is not known yet.
    fn translate(&mut self, source: &TopicPartition, target: &TopicPartition, next: i64) -> Result<Option<i64>, Error> {
        let Some(places) = self.places.get(source) else { return Ok(None) };
        let place = places.of(next);
        if let Place::At(offset) = place {
            return Ok(Some(offset));
        }
        let key = (source.clone(), next);
        if let Some((offset, _)) = self.searched.get(&key) {
            return Ok(Some(*offset));
        }
        let found = match place {
            Place::Between(before, after) => self.count(source, target, next, (before, after))?,
            Place::Before(first) => Some(self.search(source, target, next, first)?),
            Place::At(_) | Place::Unknown => None,
        };
        self.searched.extend(found.map(|offset| (key, (offset, Instant::now()))));
        Ok(found)
    }

    /// Counts the records from a mark on.
    fn count(
        &mut self,
        source: &TopicPartition,
        target: &TopicPartition,
        next: i64,
        (before, after): (Mark, Mark),
    ) -> Result<Option<i64>, Error> {
        let counted = self.scanner.count(source, before.source, next)?;
        if counted.has_gaps {
            // The source had more records when they were copied. The next one is behind those that are left.
            let first = before.target + counted.records.cast_signed();
            let found = self.scanner.find_record((source, next, after.source), (target, first, after.target))?;
            return Ok(Some(found.unwrap_or(after.target)));
        }
        let sequence = before.sequence + counted.records;
        let Some(places) = self.places.get_mut(source) else { return Ok(None) };
        let number = Number { producer: places.producer, sequence };
        let found = self.scanner.find_number(target, number, (before, after))?;
        places.add(Mark { source: counted.until, sequence, target: found });
        // There can be too much to count at once.
        Ok((counted.until == next).then_some(found))
    }

    /// Searches for a record that was copied before the first known mark, perhaps by another engine or tool.
    fn search(
        &mut self,
        source: &TopicPartition,
        target: &TopicPartition,
        next: i64,
        first: Mark,
    ) -> Result<i64, Error> {
        let Some(time) = self.scanner.least_time(source, next, first.source)? else { return Ok(first.target) };
        let start = self.starts.get(target).copied().unwrap_or_default();
        let since = match time {
            0.. => self.target.offsets(&[(target.clone(), OffsetQuery::Time(time))])?.pop().transpose()?,
            _ => None,
        };
        // Records with other timestamps may be before this time.
        for from in [since.map_or(start, |since| since.0), start] {
            let found = self.scanner.find_record((source, next, first.source), (target, from, first.target))?;
            if let Some(found) = found {
                return Ok(found);
            }
        }
        Ok(first.target)
    }
}

fn parsed(offset: &GroupOffset) -> StoredOffset {
    StoredOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
