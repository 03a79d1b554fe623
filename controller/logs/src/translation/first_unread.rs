//! Decides the offset of a group at the cluster that is not its home. It does no I/O: a missing fact is noted for a
//! search, and the caller repeats the decision after that.
//!
//! The *outgoing* flow copies from the home to the other cluster, and the *incoming* flow from there to the home. Each
//! keeps the order of its records. So the group's offset translates to one *point* for each flow, before which it has read
//! that flow's records. *Foreign* records are originals at the other cluster that no flow copies.
//!
//! ```text
//!   other cluster:  c o c o O c O C O      c: copy of the outgoing flow, o: original, uppercase: unread
//!                           ^   ^
//!                           │   └ the outgoing point
//!                           └ the incoming point, and the result: one copy is repeated
//! ```

use std::ops::Range;

use common::offset_syncs::OffsetSync;
use common::reason::Side;
use kafka_core::error::ErrorKind;

use super::flows::{OtherRoutes, Stranded, TopicFlow, TopicFlows};
use super::log_index::{Kind, LogIndex, ReadAccess, Unknown};
use super::offset_map::Mapping;
use super::pair::{Request, SkipReason, Translated};
use super::partition_pair::{FlowProgress, LogBounds, PartitionPair};
use super::translate::{Translation, TranslationRequest};
use super::translators::Translators;

pub(crate) struct FirstUnread<'a> {
    request: &'a Request,
    topic: &'a TopicFlows,
    partition: &'a mut PartitionPair,
    translators: &'a mut Translators,
    bounds: [LogBounds; 2],
    home: Side,
    other: Side,
    outgoing: Option<Flow<'a>>,
    incoming: Option<Flow<'a>>,
}

/// A flow with offset syncs in this partition. Their `source` is at its origin.
#[derive(Clone, Copy)]
struct Flow<'a> {
    table: &'a TopicFlow,
    position: i64,
    first: OffsetSync,
    newest: OffsetSync,
    /// Where its copies begin, including those with earlier producer ids.
    first_copy: Option<i64>,
    /// Whether its next commit will explain the end of the logs, so that they need not be fetched.
    is_busy: bool,
    hides_sequences: bool,
    keeps_offsets: bool,
}

/// The result for one home offset.
#[derive(Clone, Copy)]
struct Location {
    offset: i64,
    outgoing: Option<Translation>,
    incoming: Option<Translation>,
    foreign_record: Option<i64>,
}

impl<'a> FirstUnread<'a> {
    pub fn new(
        request: &'a Request,
        topic: &'a TopicFlows,
        partition: &'a mut PartitionPair,
        translators: &'a mut Translators,
    ) -> Result<Self, Unknown> {
        let [source, target] = partition.bounds.clone().map(|bounds| bounds.map_err(Unknown::Failed));
        let bounds = [source?, target?];
        let flow = |origin: Side| {
            let table = topic.flow(origin)?;
            let FlowProgress { position, syncs, is_busy } = partition.progress[origin as usize]?;
            Some(Flow {
                table,
                position,
                first: syncs.first(),
                newest: syncs.newest(),
                first_copy: table.first_copies.get(&request.source.partition).copied(),
                is_busy: is_busy && !request.is_thorough,
                hides_sequences: syncs.hides_sequences,
                keeps_offsets: syncs.diverged.is_some(),
            })
        };
        let home = request.home;
        let other = home.other();
        let outgoing = flow(home);
        let incoming = if topic.needs_both_flows(home) { flow(other) } else { None };
        Ok(Self { request, topic, partition, translators, bounds, home, other, outgoing, incoming })
    }

    pub fn find(mut self) -> Result<Translated, Unknown> {
        let awaits_opposite = self.topic.is_two_way && self.topic.opposite.as_ref().is_some_and(|flow| !flow.has_ended);
        if self.flow(Side::Source).is_none() || awaits_opposite && self.flow(Side::Target).is_none() {
            return Err(Unknown::Pending);
        }
        // Either cluster may have deleted more than the other. Each `?` comes late, so that the searches run together.
        let committed = self.request.offset;
        let readable = committed.max(self.start(self.home));
        let location = self.locate(readable);
        let first_kept = if readable == committed { location.clone() } else { self.locate(committed) };
        let copied_until = self.copied_until();
        let uncopied = self.count_uncopied(readable);
        let late = self.unread_late_originals(readable)?;
        let location = location?;
        let first_kept = first_kept?.offset;
        let copied_until = copied_until?;

        let mut offset = location.offset.max(first_kept);
        let mut repeated_max = 0;
        let late = late.filter(|late| late.start < offset);
        if let Some(late) = &late {
            repeated_max = length(late.start..late.end.min(offset));
            offset = late.start;
        }
        repeated_max +=
            self.count_repeated(Location { offset, ..location })? + self.count_repeated_untracked(offset)?;
        let mut settled_until = self.offset_after_settled(offset)?;
        if late.is_some() && settled_until.is_some() {
            settled_until = settled_until.max(self.end(self.home));
        }
        let skip_reason = self.skip_reason(offset)?;
        let may_improve = copied_until < committed;
        let has_exact_points = location.outgoing.iter().chain(&location.incoming).all(|point| point.is_exact);
        let is_held = location.foreign_record == Some(offset) && repeated_max > 0;
        Ok(Translated {
            offset,
            log_start: self.start(self.other),
            purged_from: (first_kept < offset).then_some(first_kept),
            may_improve,
            is_exact: has_exact_points && !may_improve && repeated_max == 0,
            repeated_max,
            translated_until: (has_exact_points && !is_held).then_some(copied_until),
            missing: self.count_deleted(location) + uncopied?,
            has_later_copies: self.outgoing.is_some_and(|flow| offset < flow.newest.target)
                || self.incoming.is_some_and(|flow| offset < flow.newest.source),
            is_held,
            foreign_record: location.foreign_record,
            has_unread_late_copy: late.is_some(),
            preexisting_offsets: self.count_preexisting(offset),
            skip_reason,
            settled_until,
        })
    }

    /// Lowers a result of the outgoing flow to the first offset that can have an unread original. Needs no search.
    pub fn lower_bound(&self, offset: i64) -> i64 {
        let first_copy = self.outgoing.map(|flow| flow.first_copy.unwrap_or(flow.first.target));
        let from = match self.topic.flow(self.other) {
            Some(opposite) if self.topic.is_two_way && opposite.leads_back => first_copy.unwrap_or(0),
            Some(_) if self.topic.is_two_way => 0,
            _ => self.foreign_from().unwrap_or(offset),
        };
        let kept = from.max(self.start(self.other))..offset;
        self.log(self.other).first_possible(Kind::Original, kept).unwrap_or(offset)
    }

    fn locate(&mut self, home_offset: i64) -> Result<Location, Unknown> {
        let outgoing = self.outgoing.map(|flow| self.outgoing_point(flow, home_offset)).transpose();
        let incoming = self.incoming.map(|flow| self.incoming_point(flow, home_offset)).transpose()?;
        let outgoing = outgoing?;
        let start = self.start(self.other);
        // The group needs nothing before this offset, apart from the unread records that are searched now.
        let passed = self.request.other_offset.unwrap_or(0).max(self.settled_until(self.other));
        let passed = passed.min(self.end(self.other).unwrap_or(passed));
        let mut offset = outgoing.iter().chain(&incoming).map(|point| point.offset).fold(passed.max(start), i64::max);
        if let Some((flow, point)) = self.outgoing.zip(outgoing) {
            offset = self.first_unread_copy(flow, home_offset, point.offset.max(start)..offset)?.unwrap_or(offset);
        }
        if let Some((flow, point)) = self.incoming.zip(incoming) {
            offset = self.first_unread_original(flow, home_offset, point.offset.max(start)..offset)?.unwrap_or(offset);
        }
        // Other routes can take a group beyond the last copy of this one.
        let is_unlimited = self.request.is_shared && self.outgoing.is_some_and(|flow| flow.newest.target <= offset);
        let until = if is_unlimited { self.end(self.other).unwrap_or(offset) } else { offset };
        let foreign_record = self.first_foreign(until)?;
        Ok(Location { offset: offset.min(foreign_record.unwrap_or(offset)), outgoing, incoming, foreign_record })
    }

    /// Before its first offset sync, a flow compares records. That is avoided where the home has only copies.
    fn outgoing_point(&mut self, flow: Flow<'_>, mut offset: i64) -> Result<Translation, Unknown> {
        if self.is_interleaved() && offset < flow.first.source {
            offset = self.first(self.home, Kind::Original, offset..flow.first.source)?.unwrap_or(flow.first.source);
        }
        self.translate(self.home, self.home, offset)
    }

    fn incoming_point(&mut self, flow: Flow<'_>, mut offset: i64) -> Result<Translation, Unknown> {
        if let Some(outgoing) = self.outgoing
            && offset < flow.first.target
        {
            // The outgoing flow covers the earlier records, except for copies with an earlier producer id.
            // After a failover, late ones can be among the records that it has read.
            let covered_until = if self.topic.is_two_way {
                0
            } else if flow.hides_sequences {
                outgoing.position
            } else {
                outgoing.first.source
            };
            offset = offset.max(covered_until).max(flow.first_copy.unwrap_or(0)).min(flow.first.target);
            if !flow.hides_sequences {
                offset = self.first(self.home, Kind::Copy, offset..flow.first.target)?.unwrap_or(flow.first.target);
            }
        }
        let mut point = self.translate(self.other, self.home, offset)?;
        if point.offset >= flow.newest.source && !self.topic.is_two_way && !flow.keeps_offsets {
            point.offset = point.offset.max(flow.position);
        }
        Ok(point)
    }

    /// The first original that the incoming flow has copied, with any producer id.
    fn incoming_start(&mut self, flow: Flow<'_>) -> Result<Translation, Unknown> {
        if flow.first_copy == Some(flow.first.target) {
            return Ok(Translation::at(flow.first.source));
        }
        match self.outgoing {
            Some(outgoing) if !self.topic.is_two_way => self.incoming_point(flow, outgoing.position),
            _ => self.incoming_point(flow, 0),
        }
    }

    /// `offsets` begin at the point of the outgoing flow.
    fn first_unread_copy(
        &mut self,
        flow: Flow<'_>,
        home_offset: i64,
        offsets: Range<i64>,
    ) -> Result<Option<i64>, Unknown> {
        let Range { start, end } = offsets;
        if start >= end {
            return Ok(None);
        }
        let copies_end = if flow.table.has_ended { end.min(flow.newest.target) } else { end };
        let can_advance = start >= flow.first.target
            && !flow.hides_sequences
            && !self.request.is_shared
            && (!flow.keeps_offsets || start < self.settled_until(self.other));
        if !can_advance && start < copies_end {
            return Ok(Some(start));
        }
        if let Some(copy) = or_if_denied(self.first_copy(self.other, start..copies_end), Some(start))? {
            return Ok(Some(copy));
        }
        let untracked = home_offset.max(flow.position)..self.untracked_until(self.home);
        Ok(self.first(self.home, Kind::Original, untracked)?.map(|_| start.max(copies_end)))
    }

    /// `offsets` begin at the point of the incoming flow. What follows the position of an ended flow is stranded.
    fn first_unread_original(
        &mut self,
        flow: Flow<'_>,
        home_offset: i64,
        offsets: Range<i64>,
    ) -> Result<Option<i64>, Unknown> {
        let Range { start, end } = offsets;
        if start >= end {
            return Ok(None);
        }
        // A comparison has found the record itself, and with one direction, so has a count.
        let is_at_record = start < if self.topic.is_two_way { flow.first.source } else { flow.newest.source };
        if is_at_record {
            return Ok(Some(start));
        }
        let originals_end = if flow.table.has_ended { end.min(flow.position) } else { end };
        let original = self.first(self.other, Kind::Original, start..originals_end)?;
        if original.is_some() || originals_end == end || self.untracked_until(self.other) <= flow.position {
            return Ok(original);
        }
        // The outgoing flow can lag behind the last copies of a failover. It also comes across any that arrive later.
        let home_end = self.end(self.home).unwrap_or(i64::MAX);
        let end_after_switch = *self.partition.ends_after_switch[self.home as usize].get_or_insert(home_end);
        let until = match self.outgoing {
            Some(outgoing) if outgoing.newest.target > self.untracked_until(self.other) => {
                outgoing.position.max(end_after_switch)
            }
            _ => i64::MAX,
        };
        let untracked = self.first(self.home, Kind::Copy, home_offset.max(flow.newest.target)..until)?;
        Ok(untracked.map(|_| start.max(originals_end)))
    }

    /// The originals of the copies that have reached the home after a failover, if the group has not read all of those.
    /// They precede all copies of the reverse route, which otherwise decides alone.
    fn unread_late_originals(&mut self, home_offset: i64) -> Result<Option<Range<i64>>, Unknown> {
        let (Some(flow), None) = (self.topic.flow(self.other), self.incoming) else { return Ok(None) };
        let Some((checkpoint, until)) = flow.late_originals(self.request.source.partition) else { return Ok(None) };
        let Some(newest) = checkpoint.offset_syncs.map(|syncs| syncs.newest) else { return Ok(None) };
        let originals = checkpoint.copied_until().0.max(self.start(self.other))..until;
        let copied = or_if_denied(self.count(self.other, Kind::Original, newest.source..until), 0)?;
        if originals.is_empty() || copied <= checkpoint.records_beyond {
            return Ok(None);
        }
        let from = newest.target.saturating_add_unsigned(checkpoint.records_beyond).max(home_offset);
        let end = self.end(self.home).unwrap_or(i64::MAX);
        Ok(self.first(self.home, Kind::Copy, from..end)?.map(|_| originals))
    }

    /// The offset from which foreign records count. `None` if there can be none, or if they are passed.
    fn foreign_from(&self) -> Option<i64> {
        let flow = self.outgoing?;
        let look_like_copies = self.topic.other_routes == OtherRoutes::Records
            || flow.hides_sequences && self.topic.other_routes != OtherRoutes::None;
        if self.ignores_foreign() || look_like_copies {
            return None;
        }
        let first_copy = if flow.hides_sequences { flow.first.target } else { self.first_copy_since_switch(flow) };
        Some(first_copy.max(self.request.other_offset.unwrap_or(0)))
    }

    fn ignores_foreign(&self) -> bool {
        let is_copied_or_stranded = self
            .topic
            .flow(self.other)
            .is_some_and(|opposite| !opposite.leads_back || opposite.has_ended && self.incoming.is_none());
        self.request.passes_foreign_records || is_copied_or_stranded
    }

    fn first_copy_since_switch(&self, flow: Flow<'_>) -> i64 {
        let noted = flow.table.first_copies_since_switch.get(&self.request.source.partition);
        noted.map_or(flow.first.target, |first_copy| flow.first.target.min(*first_copy))
    }

    /// See `Translated::preexisting_offsets`.
    fn count_preexisting(&self, offset: i64) -> u64 {
        let (Some(flow), Side::Source) = (self.outgoing, self.home) else { return 0 };
        let first_copy = self.first_copy_since_switch(flow);
        let is_switched_back = flow.first_copy.is_some_and(|earliest| earliest < first_copy);
        // The table does not show that a route has begun at the offsets of another tool.
        let has_started_late = first_copy == flow.first.target && flow.first.source > self.start(self.home);
        let are_expected = flow.table.is_takeover
            || flow.table.leads_back
            || flow.keeps_offsets
            || is_switched_back
            || has_started_late
            || self.topic.other_routes != OtherRoutes::None;
        if are_expected { 0 } else { length(self.start(self.other)..first_copy.min(offset)) }
    }

    /// Why foreign records between the first copy and this result can have gone unnoticed.
    fn skip_reason(&mut self, offset: i64) -> Result<Option<SkipReason>, Unknown> {
        let Some(flow) = self.outgoing else { return Ok(None) };
        let from = self.first_copy_since_switch(flow).max(self.start(self.other));
        let until = self.incoming.map_or(offset, |incoming| offset.min(incoming.first.source));
        if self.ignores_foreign() || until <= from {
            return Ok(None);
        }
        let copies = flow.newest.sequence.saturating_sub(flow.first.sequence);
        if length(flow.first.target..flow.newest.target) > copies {
            if self.topic.other_routes != OtherRoutes::None {
                return Ok(Some(SkipReason::SeveralRoutes));
            }
            if self.has_unreadable(from..until)? {
                return Ok(Some(SkipReason::ReadDenied));
            }
        }
        Ok((from < flow.first.target).then_some(SkipReason::NewProducerId))
    }

    /// Whether the other cluster denies Read, and the offset syncs do not explain these offsets.
    fn has_unreadable(&mut self, offsets: Range<i64>) -> Result<bool, Unknown> {
        let Some(unknown) = self.log(self.other).first_unknown(Kind::Original, offsets) else { return Ok(false) };
        // A new leader has fetched nothing before `other_offset`.
        let must_try = self.request.is_thorough && self.log(self.other).access == ReadAccess::Untried;
        if must_try {
            or_if_denied(self.first(self.other, Kind::Original, unknown..unknown + 1), None)?;
        }
        Ok(self.log(self.other).access == ReadAccess::Denied)
    }

    /// If a removed route has copied this original to the home, and the group has read all copies of that route, returns
    /// where the route has stopped.
    fn end_of_removed_flow(&mut self, offset: i64) -> Result<Option<i64>, Unknown> {
        let (Some(flow), None) = (self.outgoing, self.topic.flow(self.other)) else { return Ok(None) };
        let copied = flow.table.copied_back.get(&self.request.source.partition);
        let Some(copied) = copied.filter(|copied| copied.contains(&offset)) else { return Ok(None) };
        let home_end = self.end(self.home).ok_or(Unknown::Pending)?;
        let unread = self.request.offset..*self.partition.ends_after_switch[self.home as usize].get_or_insert(home_end);
        Ok(self.first(self.home, Kind::Copy, unread)?.is_none().then_some(copied.end))
    }

    fn first_foreign(&mut self, until: i64) -> Result<Option<i64>, Unknown> {
        let Some(mut from) = self.foreign_from() else { return Ok(None) };
        let until = self.incoming.map_or(until, |flow| until.min(flow.first.source));
        while let Some(offset) = or_if_denied(self.first(self.other, Kind::Original, from..until), None)? {
            let mut stranded = self.stranded(self.other).into_iter().flat_map(|stranded| &stranded.ranges);
            if let Some(range) = stranded.find(|range| range.contains(&offset)) {
                from = range.end;
                continue;
            }
            if let Some(end) = self.end_of_removed_flow(offset)? {
                from = end;
                continue;
            }
            let start = self.incoming.map(|flow| self.incoming_start(flow)).transpose()?;
            let is_copied = start.is_some_and(|start| start.is_exact && start.offset <= offset);
            return Ok((!is_copied).then_some(offset));
        }
        Ok(None)
    }

    /// The home offset up to which the commits of the flows cover what the group has read.
    fn copied_until(&mut self) -> Result<i64, Unknown> {
        let outgoing = self.outgoing.filter(|flow| !flow.table.has_ended);
        let incoming = self.incoming.filter(|flow| !flow.table.has_ended);
        let mut until = self.request.offset;
        if let Some(flow) = incoming.filter(|flow| flow.is_busy) {
            until = until.min(flow.newest.target);
        }
        match outgoing {
            Some(flow) if flow.is_busy || incoming.is_none() || Some(until) > self.end(self.home) => {
                until = until.min(flow.position);
            }
            Some(flow) => until = self.first(self.home, Kind::Original, flow.position..until)?.unwrap_or(until),
            None => {}
        }
        if let Some(flow) = incoming {
            let unexplained = flow.newest.target..until;
            let copy = if flow.hides_sequences && self.end(self.other) > Some(flow.position) {
                Some(unexplained.start)
            } else {
                or_if_denied(self.first_copy(self.home, unexplained), Some(flow.newest.target))?
            };
            until = until.min(copy.unwrap_or(until));
        }
        Ok(until)
    }

    /// An upper bound of the read records from the result on.
    fn count_repeated(&mut self, location: Location) -> Result<u64, Unknown> {
        let offset = location.offset;
        let mut records = 0;
        if let Some((flow, point)) = self.outgoing.zip(location.outgoing) {
            records += if !point.is_exact {
                length(offset..flow.newest.target)
            } else if flow.hides_sequences {
                length(offset..point.offset)
            } else {
                self.count(self.other, Kind::Copy, offset.max(flow.first_copy.unwrap_or(0))..point.offset)?
            };
        }
        if let Some((flow, point)) = self.incoming.zip(location.incoming) {
            let until = if point.is_exact { point.offset.min(flow.newest.source) } else { flow.newest.source };
            let earlier = self.log(self.other).first_possible(Kind::Original, offset..until.min(flow.first.source));
            let has_earlier = earlier.is_some() && self.outgoing.is_some();
            let from = if has_earlier { self.incoming_start(flow)?.offset.max(offset) } else { offset };
            records += self.count(self.other, Kind::Original, from..until)?;
        }
        Ok(records)
    }

    /// The same for the last copies before a failover, which no offset sync covers.
    fn count_repeated_untracked(&mut self, offset: i64) -> Result<u64, Unknown> {
        let committed = self.request.offset;
        let mut records = 0;
        if let Some(flow) = self.outgoing
            && committed > flow.position
            && self.first(self.home, Kind::Original, committed..self.untracked_until(self.home))?.is_some()
        {
            let copies = offset.max(flow.newest.target)..self.end(self.other).unwrap_or(i64::MAX);
            let read = self.count(self.home, Kind::Original, flow.position..committed)?;
            records += read.min(self.log(self.other).count_possible(Kind::Copy, copies));
        }
        if let Some(flow) = self.incoming {
            let originals = offset.max(flow.position)..self.untracked_until(self.other);
            if self.first(self.other, Kind::Original, originals)?.is_some() {
                records += self.count(self.home, Kind::Copy, flow.newest.target..committed)?;
            }
        }
        Ok(records)
    }

    /// The unread records of the flows that the other cluster no longer has, or never got.
    fn count_deleted(&self, location: Location) -> u64 {
        let start = self.start(self.other);
        let log = self.log(self.other);
        let mut records = 0;
        if let Some((flow, point)) = self.outgoing.zip(location.outgoing) {
            // With other writers, the deleted records after the last copy were theirs.
            let has_other_writers = self.request.is_shared || self.incoming.is_some();
            let until = if has_other_writers { start.min(flow.newest.target) } else { start };
            records += point.missing + log.count_possible(Kind::Copy, point.offset..until);
        }
        if let Some((flow, point)) = self.incoming.zip(location.incoming) {
            records += point.missing + log.count_possible(Kind::Original, point.offset..start.min(flow.newest.source));
        }
        records
    }

    /// The unread originals at home that no flow will copy.
    fn count_uncopied(&mut self, home_offset: i64) -> Result<u64, Unknown> {
        let Some(incoming) = self.incoming else { return Ok(0) };
        let from = match self.outgoing {
            Some(outgoing) if !outgoing.table.has_ended => return Ok(0),
            Some(outgoing) => outgoing.position,
            None => incoming.first.target,
        };
        let end = self.end(self.home).unwrap_or(0);
        // Without producer ids, a copy in flight looks like an original.
        let is_end_unclear =
            incoming.is_busy || incoming.hides_sequences && self.end(self.other) > Some(incoming.position);
        let until = if is_end_unclear { incoming.newest.target } else { end };
        let from = from.max(home_offset).max(self.settled_until(self.home));
        or_if_denied(self.count(self.home, Kind::Original, from..until), 0)
    }

    /// See `Translated::settled_until`.
    fn offset_after_settled(&mut self, offset: i64) -> Result<Option<i64>, Unknown> {
        let until = self.settled_until(self.other);
        if until <= offset {
            return Ok(None);
        }
        let mut home_offset = self.request.offset;
        if let Some(flow) = self.outgoing {
            let is_before = until <= flow.first.target;
            let end = if is_before { flow.first.source } else { self.translate(self.home, self.other, until)?.offset };
            home_offset = home_offset.max(end);
        }
        // An incoming flow has ended before these records, or has started after them.
        match self.incoming {
            Some(flow) if flow.first.source < until => home_offset = home_offset.max(flow.newest.target),
            Some(flow) if self.outgoing.is_none() => home_offset = home_offset.max(flow.first.target),
            _ => {}
        }
        Ok(Some(home_offset))
    }

    /// Translates an offset of the cluster `from` with the flow that reads `origin`.
    fn translate(&mut self, origin: Side, from: Side, offset: i64) -> Result<Translation, Unknown> {
        let to = from.other();
        let request = TranslationRequest {
            source: self.partition.name(from).clone(),
            source_offset: offset,
            target: self.partition.name(to).clone(),
            target_start: self.start(to),
            is_shared: if origin == from { self.request.is_shared } else { !self.topic.is_two_way },
        };
        let tells_flows_apart =
            if origin == from { self.is_interleaved() } else { self.outgoing.is_some() && self.incoming.is_some() };
        let logs = &self.partition.logs;
        let queue = self.translators.get_mut(origin, from);
        if let Some(offset_map) = queue.translator.offset_map_mut(&request.source) {
            offset_map.copies = tells_flows_apart.then(|| logs[from as usize].copies.clone());
            // While a flow was idle, the other one can have filled both logs for weeks. A count begins after that.
            if self.topic.is_two_way
                && !offset_map.hides_sequences
                && let Mapping::Between(before, after) = request.locate(offset_map)
            {
                let next_record = |side: Side, offsets: Range<i64>| {
                    logs[side as usize].skip_others(if side == origin { Kind::Original } else { Kind::Copy }, offsets)
                };
                let source = next_record(from, before.source..after.source);
                offset_map.add(OffsetSync { source, target: next_record(to, before.target..after.target), ..before });
            }
        }
        queue.get(request)
    }

    /// Like `first`. After the newest offset sync, a copy needs an original after the position of its flow. So that log
    /// is searched instead, if it is shorter.
    fn first_copy(&mut self, side: Side, offsets: Range<i64>) -> Result<Option<i64>, Unknown> {
        let origin = side.other();
        if let Some(flow) = self.flow(origin)
            && let Some((end, origin_end)) = self.end(side).zip(self.end(origin))
        {
            let until = offsets.end.min(end);
            if let Some(copy) = self.first(side, Kind::Copy, offsets.start..until.min(flow.newest.target))? {
                return Ok(Some(copy));
            }
            let copies_max = self.log(side).count_possible(Kind::Copy, offsets.start.max(flow.newest.target)..until);
            let uncopied = flow.position..origin_end;
            if self.start(origin) <= flow.position
                && self.log(origin).count_possible(Kind::Original, uncopied.clone()) < copies_max
                && self.first(origin, Kind::Original, uncopied)?.is_none()
                && self.log(origin).gaps_until <= flow.position
            {
                self.partition.logs[side as usize].add_absent(Kind::Copy, flow.newest.target..until);
            }
        }
        self.first(side, Kind::Copy, offsets)
    }

    /// An upper bound of the records of a kind, which is 0 if there are none.
    fn count(&mut self, side: Side, kind: Kind, offsets: Range<i64>) -> Result<u64, Unknown> {
        let first = self.first(side, kind, offsets.clone())?;
        Ok(first.map_or(0, |first| self.log(side).count_possible(kind, first..offsets.end)))
    }

    fn first(&mut self, side: Side, kind: Kind, offsets: Range<i64>) -> Result<Option<i64>, Unknown> {
        let offsets = offsets.start.max(self.start(side))..offsets.end.min(self.end(side).unwrap_or(i64::MAX));
        self.partition.logs[side as usize].first(kind, offsets)
    }

    /// Whether the home can have the records of both flows in another order than the other cluster.
    fn is_interleaved(&self) -> bool {
        self.topic.is_two_way && self.outgoing.is_some() && self.incoming.is_some()
    }

    fn flow(&self, origin: Side) -> Option<Flow<'a>> {
        if origin == self.home { self.outgoing } else { self.incoming }
    }

    fn stranded(&self, side: Side) -> Option<&'a Stranded> {
        self.topic.flow(side)?.stranded.get(&self.request.source.partition)
    }

    fn settled_until(&self, side: Side) -> i64 {
        self.stranded(side).map_or(0, |stranded| stranded.settled_until)
    }

    fn untracked_until(&self, side: Side) -> i64 {
        self.stranded(side).map_or(0, |stranded| stranded.untracked_until)
    }

    fn log(&self, side: Side) -> &LogIndex {
        &self.partition.logs[side as usize]
    }

    fn start(&self, side: Side) -> i64 {
        self.bounds[side as usize].start
    }

    fn end(&self, side: Side) -> Option<i64> {
        self.bounds[side as usize].end
    }
}

/// A route that may only write its target still translates by arithmetic.
fn or_if_denied<T>(result: Result<T, Unknown>, fallback: T) -> Result<T, Unknown> {
    match result {
        Err(Unknown::Failed(error)) if error.kind == ErrorKind::TopicDenied => Ok(fallback),
        result => result,
    }
}

fn length(offsets: Range<i64>) -> u64 {
    u64::try_from(offsets.end - offsets.start).unwrap_or(0)
}
