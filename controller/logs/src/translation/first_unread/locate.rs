//! Finds the first unread record at the other cluster. Pure. The parent module defines the terms.
//!
//! The search starts with the highest offset that the group may have reached, and lowers it to the first unread copy,
//! to the first unread original of the incoming flow, and to the first foreign record.

use std::ops::Range;

use super::flow::{Incoming, Outgoing};
use super::{FirstUnread, or_if_denied};
use crate::translation::log_index::{Kind, Unknown};
use crate::translation::offset::{Home, HomeOffset, Other, OtherOffset, TypedSync};
use crate::translation::translate::Translation;

/// The translation of a home offset by one flow.
pub(super) type Point = Translation<Other>;

/// The result for one home offset.
#[derive(Clone, Copy)]
pub(super) struct Location {
    pub offset: OtherOffset,
    pub outgoing: Option<Point>,
    pub incoming: Option<Point>,
    pub foreign_record: Option<OtherOffset>,
}

impl Location {
    pub fn has_exact_points(&self) -> bool {
        self.outgoing.iter().chain(&self.incoming).all(|point| point.is_exact)
    }
}

impl FirstUnread<'_> {
    /// The first unread record of a group that has read the home up to `read_until`.
    pub(super) fn locate(&mut self, read_until: HomeOffset) -> Result<Location, Unknown> {
        let outgoing = self.outgoing.map(|flow| self.outgoing_point(flow, read_until)).transpose();
        let incoming = self.incoming.map(|flow| self.incoming_point(flow, read_until)).transpose()?;
        let outgoing = outgoing?;
        let start = self.other.start;
        let points = outgoing.iter().chain(&incoming).map(|point| point.offset);
        let mut offset = points.fold(self.passed_until(), OtherOffset::max);
        if let Some((flow, point)) = self.outgoing.zip(outgoing) {
            offset = self.first_unread_copy(flow, read_until, point.offset.max(start)..offset)?.unwrap_or(offset);
        }
        if let Some((flow, point)) = self.incoming.zip(incoming) {
            offset = self.first_unread_original(flow, read_until, point.offset.max(start)..offset)?.unwrap_or(offset);
        }
        // Other routes can take a group beyond the last copy of this one.
        let is_unlimited = self.request.is_shared && self.outgoing.is_some_and(|flow| flow.newest.target <= offset);
        let until = if is_unlimited { self.other.end.unwrap_or(offset) } else { offset };
        let foreign_record = self.first_foreign(until)?;
        Ok(Location { offset: offset.min(foreign_record.unwrap_or(offset)), outgoing, incoming, foreign_record })
    }

    /// The group needs nothing before this offset, apart from unread records of the flows.
    fn passed_until(&self) -> OtherOffset {
        let passed = self.request.other_offset.unwrap_or(OtherOffset::ZERO).max(self.other.settled_until());
        passed.min(self.other.end_or_max()).max(self.other.start)
    }

    /// Before its first offset sync, a flow compares records. That is avoided where the home has only copies.
    fn outgoing_point(&mut self, flow: Outgoing<'_>, mut offset: HomeOffset) -> Result<Point, Unknown> {
        if self.translator.is_interleaved() && offset < flow.first.source {
            offset = self.home.first(Kind::Original, offset..flow.first.source)?.unwrap_or(flow.first.source);
        }
        self.translator.translate(self.home.side, &self.home, &self.other, offset)
    }

    fn incoming_point(&mut self, flow: Incoming<'_>, mut offset: HomeOffset) -> Result<Point, Unknown> {
        if let Some(outgoing) = self.outgoing
            && offset < flow.first.target
        {
            offset = self.skip_covered(flow, outgoing, offset)?;
        }
        let mut point = self.translator.translate(self.other.side, &self.home, &self.other, offset)?;
        if point.offset >= flow.newest.source && !self.topic.is_two_way && !flow.keeps_offsets {
            point.offset = point.offset.max(flow.position);
        }
        Ok(point)
    }

    /// Advances an offset towards the first offset sync of the incoming flow. The outgoing flow covers the records before
    /// that, except for copies with an earlier producer id. After a failover, late ones can be among those it has read.
    fn skip_covered(
        &mut self,
        incoming: Incoming<'_>,
        outgoing: Outgoing<'_>,
        offset: HomeOffset,
    ) -> Result<HomeOffset, Unknown> {
        let covered_until = if self.topic.is_two_way {
            HomeOffset::ZERO
        } else if incoming.hides_sequences {
            outgoing.position
        } else {
            outgoing.first.source
        };
        let first_sync = incoming.first.target;
        let offset = offset.max(covered_until).max(incoming.first_copy.unwrap_or(HomeOffset::ZERO)).min(first_sync);
        if incoming.hides_sequences {
            return Ok(offset);
        }
        Ok(self.home.first(Kind::Copy, offset..first_sync)?.unwrap_or(first_sync))
    }

    /// The first original that the incoming flow has copied, with any producer id.
    pub(super) fn incoming_start(&mut self, flow: Incoming<'_>) -> Result<Point, Unknown> {
        if flow.first_copy == Some(flow.first.target) {
            return Ok(Point::at(flow.first.source));
        }
        match self.outgoing {
            Some(outgoing) if !self.topic.is_two_way => self.incoming_point(flow, outgoing.position),
            _ => self.incoming_point(flow, HomeOffset::ZERO),
        }
    }

    /// `offsets` begin at the point of the outgoing flow.
    fn first_unread_copy(
        &mut self,
        flow: Outgoing<'_>,
        read_until: HomeOffset,
        offsets: Range<OtherOffset>,
    ) -> Result<Option<OtherOffset>, Unknown> {
        let Range { start, end } = offsets;
        if start >= end {
            return Ok(None);
        }
        let copies_end = if flow.table.has_ended { end.min(flow.newest.target) } else { end };
        let can_advance = start >= flow.first.target
            && !flow.hides_sequences
            && !self.request.is_shared
            && (!flow.keeps_offsets || start < self.other.settled_until());
        if !can_advance && start < copies_end {
            return Ok(Some(start));
        }
        let copy = or_if_denied(self.other.first_copy(flow, &mut self.home, start..copies_end), Some(start))?;
        if copy.is_some() {
            return Ok(copy);
        }
        // After a failover, unread originals can have copies that follow the newest offset sync.
        let untracked = read_until.max(flow.position)..self.home.untracked_until();
        Ok(self.home.first(Kind::Original, untracked)?.map(|_| start.max(copies_end)))
    }

    /// `offsets` begin at the point of the incoming flow. What follows the position of an ended flow is stranded.
    fn first_unread_original(
        &mut self,
        flow: Incoming<'_>,
        read_until: HomeOffset,
        offsets: Range<OtherOffset>,
    ) -> Result<Option<OtherOffset>, Unknown> {
        let Range { start, end } = offsets;
        if start >= end {
            return Ok(None);
        }
        // A comparison has found the record itself, and with one direction, so has a count.
        let found_until = if self.topic.is_two_way { flow.first.source } else { flow.newest.source };
        if start < found_until {
            return Ok(Some(start));
        }
        let originals_end = if flow.table.has_ended { end.min(flow.position) } else { end };
        let original = self.other.first(Kind::Original, start..originals_end)?;
        if original.is_some() || originals_end == end || self.other.untracked_until() <= flow.position {
            return Ok(original);
        }
        Ok(self.first_untracked_copy(flow, read_until)?.map(|_| start.max(originals_end)))
    }

    /// The first unread copy at home that the incoming flow has written after its newest offset sync, before a failover.
    fn first_untracked_copy(
        &mut self,
        flow: Incoming<'_>,
        read_until: HomeOffset,
    ) -> Result<Option<HomeOffset>, Unknown> {
        // The outgoing flow can lag behind the last copies of a failover. It also comes across any that arrive later.
        let end_after_switch = self.home.pin_end_after_switch();
        let until = match self.outgoing {
            Some(outgoing) if outgoing.newest.target > self.other.untracked_until() => {
                outgoing.position.max(end_after_switch)
            }
            _ => HomeOffset::MAX,
        };
        self.home.first(Kind::Copy, read_until.max(flow.newest.target)..until)
    }

    /// The originals of the copies that have reached the home after a failover, if the group has not read all of those.
    /// They precede all copies of the reverse route, which otherwise decides alone.
    pub(super) fn unread_late_originals(
        &mut self,
        read_until: HomeOffset,
    ) -> Result<Option<Range<OtherOffset>>, Unknown> {
        let (Some(flow), None) = (self.topic.flow(self.other.side), self.incoming) else { return Ok(None) };
        let Some((checkpoint, until)) = flow.late_originals(self.request.source.partition) else { return Ok(None) };
        let Some(syncs) = checkpoint.offset_syncs else { return Ok(None) };
        let newest = TypedSync::<Other, Home>::new(syncs.newest);
        let until = OtherOffset::new(until);
        let originals = OtherOffset::new(checkpoint.copied_until().0).max(self.other.start)..until;
        let copied = or_if_denied(self.other.count(Kind::Original, newest.source..until), 0)?;
        if originals.is_empty() || copied <= checkpoint.records_beyond {
            return Ok(None);
        }
        let from = newest.target.saturating_add(checkpoint.records_beyond).max(read_until);
        Ok(self.home.first(Kind::Copy, from..HomeOffset::MAX)?.map(|_| originals))
    }
}
