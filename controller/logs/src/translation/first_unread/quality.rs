//! Tells how good a result is: whether it will advance, and how many records the group repeats or misses with it. Pure.
//!
//! Nothing here changes the offset itself. The parent module defines the terms.

use super::flow::{Incoming, Outgoing};
use super::locate::{Location, Point};
use super::{FirstUnread, or_if_denied};
use crate::translation::log_index::{Kind, Unknown};
use crate::translation::offset::{HomeOffset, OtherOffset, length};

impl FirstUnread<'_> {
    /// The home offset up to which the commits of the flows cover what the group has read.
    pub(super) fn copied_until(&mut self) -> Result<HomeOffset, Unknown> {
        let outgoing = self.outgoing.filter(|flow| !flow.table.has_ended);
        let incoming = self.incoming.filter(|flow| !flow.table.has_ended);
        let mut until = self.request.offset;
        if let Some(flow) = incoming.filter(|flow| flow.is_busy) {
            until = until.min(flow.newest.target);
        }
        match outgoing {
            Some(flow) if flow.is_busy || incoming.is_none() || Some(until) > self.home.end => {
                until = until.min(flow.position);
            }
            Some(flow) => until = self.home.first(Kind::Original, flow.position..until)?.unwrap_or(until),
            None => {}
        }
        if let Some(flow) = incoming {
            until = until.min(self.first_uncommitted_copy(flow, until)?.unwrap_or(until));
        }
        Ok(until)
    }

    /// The first offset at home that can have a copy which the last commit of the incoming flow does not cover.
    fn first_uncommitted_copy(&mut self, flow: Incoming<'_>, until: HomeOffset) -> Result<Option<HomeOffset>, Unknown> {
        let from = flow.newest.target;
        if self.may_have_disguised_copies(flow) {
            return Ok(Some(from));
        }
        or_if_denied(self.home.first_copy(flow, &mut self.other, from..until), Some(from))
    }

    /// Without producer ids, a copy in flight looks like an original.
    fn may_have_disguised_copies(&self, flow: Incoming<'_>) -> bool {
        flow.hides_sequences && self.other.end > Some(flow.position)
    }

    /// An upper bound of the read records from the result on.
    pub(super) fn count_repeated(&mut self, location: Location) -> Result<u64, Unknown> {
        let mut records = 0;
        if let Some((flow, point)) = self.outgoing.zip(location.outgoing) {
            records += self.count_read_copies(flow, point, location.offset)?;
        }
        if let Some((flow, point)) = self.incoming.zip(location.incoming) {
            records += self.count_read_originals(flow, point, location.offset)?;
        }
        Ok(records)
    }

    fn count_read_copies(&mut self, flow: Outgoing<'_>, point: Point, from: OtherOffset) -> Result<u64, Unknown> {
        if !point.is_exact {
            Ok(length(from..flow.newest.target))
        } else if flow.hides_sequences {
            Ok(length(from..point.offset))
        } else {
            self.other.count(Kind::Copy, from.max(flow.first_copy.unwrap_or(OtherOffset::ZERO))..point.offset)
        }
    }

    fn count_read_originals(&mut self, flow: Incoming<'_>, point: Point, from: OtherOffset) -> Result<u64, Unknown> {
        let until = if point.is_exact { point.offset.min(flow.newest.source) } else { flow.newest.source };
        let earlier = self.other.first_possible(Kind::Original, from..until.min(flow.first.source));
        let has_earlier = earlier.is_some() && self.outgoing.is_some();
        let from = if has_earlier { self.incoming_start(flow)?.offset.max(from) } else { from };
        self.other.count(Kind::Original, from..until)
    }

    /// Like `count_repeated`, for the last copies before a failover, which no offset sync covers.
    pub(super) fn count_repeated_untracked(&mut self, offset: OtherOffset) -> Result<u64, Unknown> {
        let committed = self.request.offset;
        let mut records = 0;
        if let Some(flow) = self.outgoing.filter(|flow| committed > flow.position) {
            let unread = self.home.first(Kind::Original, committed..self.home.untracked_until())?;
            if unread.is_some() {
                let copies = offset.max(flow.newest.target)..self.other.end_or_max();
                let read = self.home.count(Kind::Original, flow.position..committed)?;
                records += read.min(self.other.count_possible(Kind::Copy, copies));
            }
        }
        if let Some(flow) = self.incoming {
            let original = self.other.first(Kind::Original, offset.max(flow.position)..self.other.untracked_until())?;
            if original.is_some() {
                records += self.home.count(Kind::Copy, flow.newest.target..committed)?;
            }
        }
        Ok(records)
    }

    /// The unread records of the flows that the other cluster no longer has, or never got.
    pub(super) fn count_deleted(&self, location: Location) -> u64 {
        let start = self.other.start;
        let mut records = 0;
        if let Some((flow, point)) = self.outgoing.zip(location.outgoing) {
            // With other writers, the deleted records after the last copy were theirs.
            let has_other_writers = self.request.is_shared || self.incoming.is_some();
            let until = if has_other_writers { start.min(flow.newest.target) } else { start };
            records += point.missing + self.other.count_possible(Kind::Copy, point.offset..until);
        }
        if let Some((flow, point)) = self.incoming.zip(location.incoming) {
            let until = start.min(flow.newest.source);
            records += point.missing + self.other.count_possible(Kind::Original, point.offset..until);
        }
        records
    }

    /// The unread originals at home that no flow will copy.
    pub(super) fn count_uncopied(&mut self, read_until: HomeOffset) -> Result<u64, Unknown> {
        let Some(incoming) = self.incoming else { return Ok(0) };
        let from = match self.outgoing {
            Some(outgoing) if !outgoing.table.has_ended => return Ok(0),
            Some(outgoing) => outgoing.position,
            None => incoming.first.target,
        };
        let from = from.max(read_until).max(self.home.settled_until());
        let is_end_unclear = incoming.is_busy || self.may_have_disguised_copies(incoming);
        let until = if is_end_unclear { incoming.newest.target } else { self.home.end.unwrap_or(HomeOffset::ZERO) };
        or_if_denied(self.home.count(Kind::Original, from..until), 0)
    }

    /// See `Translated::settled_until`.
    pub(super) fn offset_after_settled(&mut self, offset: OtherOffset) -> Result<Option<HomeOffset>, Unknown> {
        let until = self.other.settled_until();
        if until <= offset {
            return Ok(None);
        }
        let mut needed = self.request.offset;
        if let Some(flow) = self.outgoing {
            let end = if until <= flow.first.target {
                flow.first.source
            } else {
                self.translator.translate(self.home.side, &self.other, &self.home, until)?.offset
            };
            needed = needed.max(end);
        }
        // An incoming flow has ended before these records, or has started after them.
        match self.incoming {
            Some(flow) if flow.first.source < until => needed = needed.max(flow.newest.target),
            Some(flow) if self.outgoing.is_none() => needed = needed.max(flow.first.target),
            _ => {}
        }
        Ok(Some(needed))
    }
}
