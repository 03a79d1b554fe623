//! What the commits of the routes show about a partition and its copy. Pure.

use std::ops::Range;

use common::ids::TopicPartition;
use common::offset_syncs::{OffsetSync, OffsetSyncs};
use common::reason::Side;
use kafka_core::error::Error;

use super::flows::{Flows, OtherRoutes, SIDES};
use super::log_index::{CopyMatcher, Kind, LogIndex};
use super::offset_map::are_consistent;
use super::translate::CopyProgress;

/// All arrays are indexed by `Side`.
pub(crate) struct PartitionPair {
    pub names: [TopicPartition; 2],
    /// Of the flow that reads each cluster.
    pub progress: [Option<FlowProgress>; 2],
    pub logs: [LogIndex; 2],
    pub bounds: [Result<LogBounds, Error>; 2],
    /// The first end offset of each log that was read after the flow into it had ended.
    pub ends_after_switch: [Option<i64>; 2],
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
            names: SIDES.map(|side| flows.name(side, source)),
            progress: [None; 2],
            logs: Default::default(),
            ends_after_switch: [None; 2],
            bounds: SIDES.map(|_| Ok(LogBounds::default())),
        }
    }

    pub fn name(&self, side: Side) -> &TopicPartition {
        &self.names[side as usize]
    }

    /// Begins a round with the newest commits.
    pub fn update(&mut self, flows: &Flows, commits: [Option<&CopyProgress>; 2]) {
        self.names = SIDES.map(|side| flows.name(side, self.name(Side::Source)));
        let copies = SIDES.map(|side| self.copy_matcher(flows, side, commits[side.other() as usize]));
        let has_same_copies = self.logs.iter().zip(&copies).all(|(log, copies)| log.copies == *copies);
        let mut both = self.progress.iter().zip(commits).filter_map(|(last, commit)| last.as_ref().zip(commit));
        let is_continued = both.all(|(last, commit)| continues(&last.syncs, &commit.offset_syncs));
        if !has_same_copies || !is_continued {
            self.logs = copies.map(LogIndex::new);
            self.progress = [None; 2];
            self.ends_after_switch = [None; 2];
        }
        for log in &mut self.logs {
            log.begin_round();
        }
        for (origin, commit) in SIDES.into_iter().zip(commits) {
            let last = self.progress[origin as usize].take().map(|last| last.syncs.newest());
            let Some(&CopyProgress { next_offset: position, offset_syncs: syncs, .. }) = commit else { continue };
            let is_busy = last.is_some_and(|last| last.sequence < syncs.newest().sequence);
            self.progress[origin as usize] = Some(FlowProgress { position, syncs, is_busy });
            let mut all = Vec::from_iter(syncs.entries().iter().copied().chain(last));
            all.sort_unstable();
            for (from, to) in all.iter().zip(all.iter().skip(1)) {
                self.add_between(origin, *from, *to);
            }
            self.logs[origin as usize].add_absent(Kind::Original, syncs.newest().source..position);
            self.logs[origin.other() as usize].add_absent(Kind::Copy, syncs.newest().target..syncs.next_copy_from());
            for offsets in identical_ranges(&syncs, position).into_iter().flatten() {
                self.logs[origin.other() as usize].add_absent(Kind::Original, offsets);
            }
        }
    }

    /// A log has nothing else between two offset syncs if it has grown by the number of copied records.
    fn add_between(&mut self, origin: Side, from: OffsetSync, to: OffsetSync) {
        let records = to.sequence.cast_signed() - from.sequence.cast_signed();
        if records == 0 && from.target == to.target {
            // The flow has only passed batches that it leaves out.
            self.logs[origin as usize].add_absent(Kind::Original, from.source..to.source);
        }
        let originals = (origin, Kind::Original, from.source..to.source);
        let copies = (origin.other(), Kind::Copy, from.target..to.target);
        for (side, kind, offsets) in [originals, copies] {
            let log = &mut self.logs[side as usize];
            let start = log.skip_others(kind, offsets.clone());
            if offsets.end - start == records {
                log.add_records(kind, start..offsets.end);
            }
        }
    }

    /// `writer` is the commit of the flow into this cluster.
    fn copy_matcher(&self, flows: &Flows, side: Side, writer: Option<&CopyProgress>) -> CopyMatcher {
        let source = self.name(Side::Source);
        let topic = flows.topic(source);
        let flow = topic.flow(side.other());
        let first_copy = flow.and_then(|flow| flow.first_copies.get(&source.partition).copied()).unwrap_or(0);
        let first_sync = writer.map_or(0, |writer| writer.offset_syncs.first().target);
        let unknown_ids = if topic.is_two_way {
            // From the rolling start on, the filter decides: whatever it keeps is copied like an original.
            let copied_back = flow.and_then(|flow| flow.copied_back.get(&source.partition));
            first_copy..first_sync.min(copied_back.map_or(0, |offsets| offsets.start))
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

/// False if the target has lost records since an earlier commit.
fn continues(earlier: &OffsetSyncs, syncs: &OffsetSyncs) -> bool {
    let last = earlier.newest();
    let records = syncs.newest().sequence.cast_signed() - last.sequence.cast_signed();
    let next_copy_max = if records > 0 { syncs.newest().target - records } else { syncs.next_copy_from() };
    earlier.rewinds() == syncs.rewinds()
        && earlier.next_copy_from() <= next_copy_max
        && last.sequence <= syncs.newest().sequence
        && syncs.entries().iter().all(|sync| are_consistent(last, *sync))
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
