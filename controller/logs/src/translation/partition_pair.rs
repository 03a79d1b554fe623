//! What the commits of the routes show about a partition and its copy. Pure.

use std::marker::PhantomData;
use std::ops::Range;

use common::by_side::BySide;
use common::ids::TopicPartition;
use common::offset_syncs::{OffsetSync, OffsetSyncs};
use common::reason::Side;
use kafka_core::error::Error;

use super::flows::{Flows, OtherRoutes};
use super::log_index::{CopyMatcher, Kind, LogIndex};
use super::offset::{Offset, Role, Source, SourceOffset, Target, TargetOffset, TypedSync, untyped};
use super::offset_map::are_consistent;
use super::translate::CopyProgress;

pub(crate) struct PartitionPair {
    pub names: BySide<TopicPartition>,
    /// Of the flow that reads each cluster.
    pub progress: BySide<Option<FlowProgress>>,
    pub logs: BySide<LogIndex>,
    pub bounds: BySide<Result<LogBounds, Error>>,
    /// The first end offset of each log that was read after the flow into it had ended.
    pub ends_after_switch: BySide<Option<i64>>,
}

#[derive(Clone, Copy)]
pub(crate) struct FlowProgress {
    /// All originals before this offset are copied.
    pub position: i64,
    pub syncs: OffsetSyncs,
    /// Whether it has copied records since the last round.
    pub is_busy: bool,
}

#[derive(Clone, Copy, Default)]
pub struct LogBounds {
    pub start: i64,
    /// The high watermark, if it was read.
    pub end: Option<i64>,
}

impl PartitionPair {
    pub fn new(flows: &Flows, source: &TopicPartition) -> Self {
        Self {
            names: BySide::from_fn(|side| flows.name(side, source)),
            progress: BySide::default(),
            logs: Default::default(),
            ends_after_switch: BySide::default(),
            bounds: BySide::from_fn(|_| Ok(LogBounds::default())),
        }
    }

    pub fn name(&self, side: Side) -> &TopicPartition {
        &self.names[side]
    }

    /// Begins a round with the newest commits.
    pub fn update(&mut self, flows: &Flows, commits: BySide<Option<&CopyProgress>>) {
        self.names = BySide::from_fn(|side| flows.name(side, self.name(Side::Source)));
        let copies = BySide::from_fn(|side| self.copy_matcher(flows, side, commits[side.other()]));
        let has_same_copies = Side::BOTH.into_iter().all(|side| self.logs[side].copies == copies[side]);
        let mut both = Side::BOTH.into_iter().filter_map(|origin| self.progress[origin].as_ref().zip(commits[origin]));
        let is_continued = both.all(|(last, commit)| continues(&last.syncs, &commit.offset_syncs));
        if !has_same_copies || !is_continued {
            self.logs = copies.map(LogIndex::new);
            self.progress = BySide::default();
            self.ends_after_switch = BySide::default();
        }
        for side in Side::BOTH {
            self.logs[side].begin_round();
        }
        for origin in Side::BOTH {
            let last = self.progress[origin].take().map(|last| last.syncs.newest());
            let Some(&CopyProgress { next_offset: position, offset_syncs: syncs, .. }) = commits[origin] else {
                continue;
            };
            let is_busy = last.is_some_and(|last| last.sequence < syncs.newest().sequence);
            self.progress[origin] = Some(FlowProgress { position, syncs, is_busy });
            FlowLogs::new(&mut self.logs, origin).add_commit(SourceOffset::new(position), &syncs, last);
        }
    }

    /// `writer` is the commit of the flow into this cluster.
    fn copy_matcher(&self, flows: &Flows, side: Side, writer: Option<&CopyProgress>) -> CopyMatcher {
        let source = self.name(Side::Source);
        let topic = flows.topic(source);
        let flow = topic.flow(side.other());
        let first_copy = flow.and_then(|flow| flow.first_copies.get(&source.partition)).map_or(0, |first| first.get());
        let first_sync = writer.map_or(0, |writer| writer.offset_syncs.first().target);
        let unknown_ids = if topic.is_two_way {
            // From the rolling start on, the filter decides: whatever it keeps is copied like an original.
            let copied_back = flow.and_then(|flow| flow.copied_back.get(&source.partition));
            first_copy..first_sync.min(copied_back.map_or(0, |offsets| offsets.start.get()))
        } else if side == Side::Target && topic.other_routes != OtherRoutes::None {
            0..i64::MAX
        } else {
            first_copy..first_sync
        };
        CopyMatcher {
            producer: writer.map(|writer| writer.offset_syncs.producer),
            filter: flows.filters(side).get(self.name(side)).cloned(),
            unknown_ids,
        }
    }
}

/// The logs that one flow reads and writes.
struct FlowLogs<'a> {
    source: FlowLog<'a, Source>,
    target: FlowLog<'a, Target>,
}

/// Takes only offsets of the cluster `C`.
struct FlowLog<'a, C> {
    index: &'a mut LogIndex,
    cluster: PhantomData<C>,
}

impl<'a> FlowLogs<'a> {
    fn new(logs: &'a mut BySide<LogIndex>, origin: Side) -> Self {
        let (source, target) = logs.split_mut(origin);
        Self {
            source: FlowLog { index: source, cluster: PhantomData },
            target: FlowLog { index: target, cluster: PhantomData },
        }
    }

    /// `last` is the newest offset sync of the previous commit.
    fn add_commit(&mut self, position: SourceOffset, syncs: &OffsetSyncs, last: Option<OffsetSync>) {
        let mut all: Vec<TypedSync> = syncs.entries().iter().copied().chain(last).map(TypedSync::new).collect();
        all.sort_unstable();
        for (from, to) in all.iter().zip(all.iter().skip(1)) {
            self.add_between(*from, *to);
        }
        let newest: TypedSync = TypedSync::new(syncs.newest());
        self.source.add_absent(Kind::Original, newest.source..position);
        self.target.add_absent(Kind::Copy, newest.target..TargetOffset::new(syncs.next_copy_from()));
        for offsets in identical_ranges(syncs, position.get()).into_iter().flatten() {
            self.target.add_absent(Kind::Original, TargetOffset::range(offsets));
        }
    }

    fn add_between(&mut self, from: TypedSync, to: TypedSync) {
        let records = to.sequence.cast_signed() - from.sequence.cast_signed();
        if records == 0 && from.target == to.target {
            // The flow has only passed batches that it leaves out.
            self.source.add_absent(Kind::Original, from.source..to.source);
        }
        self.source.add_if_alone(Kind::Original, from.source..to.source, records);
        self.target.add_if_alone(Kind::Copy, from.target..to.target, records);
    }
}

impl<C: Role> FlowLog<'_, C> {
    fn add_absent(&mut self, kind: Kind, offsets: Range<Offset<C>>) {
        self.index.add_absent(kind, untyped(offsets));
    }

    /// A log has nothing else between two offset syncs if it has grown by the number of copied records.
    fn add_if_alone(&mut self, kind: Kind, offsets: Range<Offset<C>>, records: i64) {
        let offsets = untyped(offsets);
        let start = self.index.skip_others(kind, offsets.clone());
        if offsets.end - start == records {
            self.index.add_records(kind, start..offsets.end);
        }
    }
}

/// False if the target has lost records since an earlier commit.
fn continues(earlier: &OffsetSyncs, syncs: &OffsetSyncs) -> bool {
    let last = earlier.newest();
    let records = syncs.newest().sequence.cast_signed() - last.sequence.cast_signed();
    let next_copy_max = if records > 0 { syncs.newest().target - records } else { syncs.next_copy_from() };
    earlier.rewinds() == syncs.rewinds()
        && earlier.next_copy_from() <= next_copy_max
        && last.sequence <= syncs.newest().sequence
        && syncs.entries().iter().all(|sync| are_consistent(TypedSync::new(last), TypedSync::new(*sync)))
}

/// The offsets before and after the diverged range, if the flow keeps offsets identical.
fn identical_ranges(syncs: &OffsetSyncs, position: i64) -> Option<[Range<i64>; 2]> {
    let diverged = syncs.diverged?;
    let OffsetSync { source, target, .. } = syncs.newest();
    let end = if source == target { position.max(source) } else { source.min(target) };
    // The target offsets between the first offset sync and the first copy were only used up.
    let start = syncs.identical_from().min(syncs.first().target);
    Some([start..diverged.from.min(end), diverged.until.max(start)..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rewind_is_a_loss_even_if_the_offset_syncs_are_consistent() {
        let earlier = OffsetSyncs::at(7, OffsetSync { source: 60, sequence: 60, target: 61 });
        let mut later = OffsetSyncs::at(7, OffsetSync { source: 70, sequence: 70, target: 75 });
        assert!(continues(&earlier, &later));

        later.count_rewind();
        assert!(!continues(&earlier, &later));
    }
}
