//! The partition at one cluster, for queries that take and return only offsets of that cluster. Pure.
//!
//! The queries that return a `Result` note a search if the `LogIndex` cannot decide them.

use std::ops::Range;

use common::by_side::BySide;
use common::ids::TopicPartition;
use common::reason::Side;

use super::flow::Flow;
use crate::translation::flows::{Stranded, TopicFlows};
use crate::translation::group_offset::Request;
use crate::translation::log_index::{CopyMatcher, Kind, LogIndex, ReadAccess, Unknown};
use crate::translation::offset::{Home, Offset, Other, Role, untyped};
use crate::translation::partition_pair::{LogBounds, PartitionPair};

pub(super) struct Log<'a, C> {
    pub side: Side,
    pub name: &'a TopicPartition,
    /// The log start offset.
    pub start: Offset<C>,
    /// The high watermark, if it was read.
    pub end: Option<Offset<C>>,
    stranded: Option<&'a Stranded>,
    index: &'a mut LogIndex,
    end_after_switch: &'a mut Option<i64>,
}

/// Fails if the bounds of a log could not be read.
pub(super) fn home_and_other<'a>(
    request: &Request,
    topic: &'a TopicFlows,
    partition: &'a mut PartitionPair,
) -> Result<(Log<'a, Home>, Log<'a, Other>), Unknown> {
    let PartitionPair { names, logs, bounds, ends_after_switch, .. } = partition;
    let names: &'a BySide<TopicPartition> = names;
    let bounds = bounds.clone().map(|bounds| bounds.map_err(Unknown::Failed));
    let bounds = BySide { source: bounds.source?, target: bounds.target? };
    let stranded = BySide::from_fn(|side| topic.flow(side)?.stranded.get(&request.source.partition));
    let home = request.home;
    let other = home.other();
    let (home_index, other_index) = logs.split_mut(home);
    let (home_end, other_end) = ends_after_switch.split_mut(home);
    Ok((
        Log::new(home, &names[home], bounds[home], stranded[home], home_index, home_end),
        Log::new(other, &names[other], bounds[other], stranded[other], other_index, other_end),
    ))
}

impl<'a, C: Role> Log<'a, C> {
    /// The first record of a kind that the log still has in these offsets.
    pub fn first(&mut self, kind: Kind, offsets: Range<Offset<C>>) -> Result<Option<Offset<C>>, Unknown> {
        let kept = offsets.start.max(self.start)..offsets.end.min(self.end_or_max());
        Ok(self.index.first(kind, untyped(kept))?.map(Offset::new))
    }

    /// Like `first`, for the copies of the flow from `origin`. After the newest offset sync, a copy needs an original
    /// after the position of its flow. So that log is searched instead, if it is shorter.
    pub fn first_copy<S: Role>(
        &mut self,
        flow: Flow<'_, S, C>,
        origin: &mut Log<'_, S>,
        offsets: Range<Offset<C>>,
    ) -> Result<Option<Offset<C>>, Unknown> {
        let Some((end, origin_end)) = self.end.zip(origin.end) else { return self.first(Kind::Copy, offsets) };
        let until = offsets.end.min(end);
        if let Some(copy) = self.first(Kind::Copy, offsets.start..until.min(flow.newest.target))? {
            return Ok(Some(copy));
        }
        let copies_max = self.count_possible(Kind::Copy, offsets.start.max(flow.newest.target)..until);
        let uncopied = flow.position..origin_end;
        if origin.start <= flow.position && origin.count_possible(Kind::Original, uncopied.clone()) < copies_max {
            let original = origin.first(Kind::Original, uncopied)?;
            if original.is_none() && origin.gaps_until() <= flow.position {
                self.index.add_absent(Kind::Copy, untyped(flow.newest.target..until));
            }
        }
        self.first(Kind::Copy, offsets)
    }

    /// An upper bound of the records of a kind, which is 0 if there are none.
    pub fn count(&mut self, kind: Kind, offsets: Range<Offset<C>>) -> Result<u64, Unknown> {
        let first = self.first(kind, offsets.clone())?;
        Ok(first.map_or(0, |first| self.count_possible(kind, first..offsets.end)))
    }

    /// See `LogIndex::first_possible`.
    pub fn first_possible(&self, kind: Kind, offsets: Range<Offset<C>>) -> Option<Offset<C>> {
        self.index.first_possible(kind, untyped(offsets)).map(Offset::new)
    }

    /// See `LogIndex::first_unknown`.
    pub fn first_unknown(&self, kind: Kind, offsets: Range<Offset<C>>) -> Option<Offset<C>> {
        self.index.first_unknown(kind, untyped(offsets)).map(Offset::new)
    }

    /// See `LogIndex::count_possible`.
    pub fn count_possible(&self, kind: Kind, offsets: Range<Offset<C>>) -> u64 {
        self.index.count_possible(kind, untyped(offsets))
    }

    /// Skips the first of these offsets, as far as they have never had a record of the flow that reads `origin`.
    pub fn skip_to_flow(&self, origin: Side, offsets: Range<Offset<C>>) -> Offset<C> {
        let kind = if self.side == origin { Kind::Original } else { Kind::Copy };
        Offset::new(self.index.skip_others(kind, untyped(offsets)))
    }

    pub fn end_or_max(&self) -> Offset<C> {
        self.end.unwrap_or(Offset::MAX)
    }

    /// Remembers the end of the log at the first call, and returns that. Call it once the flow into this log has ended.
    pub fn pin_end_after_switch(&mut self) -> Offset<C> {
        let end = self.end_or_max();
        Offset::new(*self.end_after_switch.get_or_insert(end.get()))
    }

    /// The end of the stranded records, if this offset is among them.
    pub fn end_of_stranded(&self, offset: Offset<C>) -> Option<Offset<C>> {
        let range = self.stranded?.ranges.iter().find(|range| range.contains(&offset.get()))?;
        Some(Offset::new(range.end))
    }

    /// The end of the stranded records that were recovered or dismissed.
    pub fn settled_until(&self) -> Offset<C> {
        Offset::new(self.stranded.map_or(0, |stranded| stranded.settled_until))
    }

    /// See `Stranded::untracked_until`.
    pub fn untracked_until(&self) -> Offset<C> {
        Offset::new(self.stranded.map_or(0, |stranded| stranded.untracked_until))
    }

    pub fn access(&self) -> ReadAccess {
        self.index.access
    }

    pub fn copy_matcher(&self) -> &CopyMatcher {
        &self.index.copies
    }

    fn gaps_until(&self) -> Offset<C> {
        Offset::new(self.index.gaps_until)
    }

    fn new(
        side: Side,
        name: &'a TopicPartition,
        bounds: LogBounds,
        stranded: Option<&'a Stranded>,
        index: &'a mut LogIndex,
        end_after_switch: &'a mut Option<i64>,
    ) -> Self {
        let start = Offset::new(bounds.start);
        let end = bounds.end.map(Offset::new);
        Self { side, name, start, end, stranded, index, end_after_switch }
    }
}
