//! Finds the offset at which a consumer group continues in a partition of the other cluster: that of the first record
//! there which it has not read. The group may then repeat records, but it skips none.
//!
//! # Terms
//!
//! | term | meaning |
//! | --- | --- |
//! | home | the cluster where the group's consumers run and commit |
//! | other | the cluster for which the group needs an offset |
//! | original, copy | a record that an application has written, and one that a route has written |
//! | flow | one topic of one route. The *outgoing* one copies from the home, and the *incoming* one to the home |
//! | position | the offset before which a flow has copied all originals |
//! | point | the translation of the group's offset by one flow. The group has read that flow's records before it |
//! | foreign record | an original at the other cluster that no flow copies. The group cannot have read it |
//!
//! Each flow keeps the order of its records, so one point for each flow tells which of them are read.
//!
//! # Example
//!
//! Applications write `a b c` at home, and at the same time `X Y` at the other cluster. Both flows copy them:
//!
//! ```text
//!   home offset    1000 1001 1002 1003 1004 1005
//!   record           a    b    c    X    Y
//!
//!   other offset     0    1    2    3    4    5
//!   record           X    Y    a    b    c
//! ```
//!
//! - A group at 1003 has read `a b c`, so its outgoing point is 5. It has not read `X`, so its incoming point is 0. The
//!   result is 0, and the group repeats three records.
//! - A group at 1005 has read all five records. The result is 5, and is exact.
//!
//! The test `only_a_group_between_records_that_have_crossed_repeats_some` has these numbers.
//!
//! # Missing facts
//!
//! Nothing here does I/O. A query to a `Log` or to the `FlowTranslator` that needs records notes a search, and fails with
//! `Unknown::Pending`. The caller runs the searches, and repeats the decision. So independent queries all precede the
//! first `?`: their searches then run together.
//!
//! # Files
//!
//! - `locate` finds the points and the first unread record, and `foreign` the first foreign record.
//! - `quality` tells how good that result is: what the group repeats or misses, and whether the result will advance.
//! - `log`, `flow` and `translator` give the inputs their offset types.

mod flow;
mod foreign;
mod locate;
mod log;
mod quality;
mod translator;

use std::ops::Range;

use common::reason::Side;
use kafka_core::error::ErrorKind;

use self::flow::{Flow, Incoming, Outgoing};
use self::locate::Location;
use self::log::Log;
use self::translator::FlowTranslator;
use super::flows::TopicFlows;
use super::group_offset::{Request, Translated};
use super::log_index::{Kind, Unknown};
use super::offset::{Home, HomeOffset, Other, OtherOffset, length};
use super::partition_pair::PartitionPair;
use super::translators::Translators;

/// The decision for one group in one partition.
pub(crate) struct FirstUnread<'a> {
    request: &'a Request,
    topic: &'a TopicFlows,
    home: Log<'a, Home>,
    other: Log<'a, Other>,
    outgoing: Option<Outgoing<'a>>,
    /// Also `None` if the outgoing flow decides alone.
    incoming: Option<Incoming<'a>>,
    translator: FlowTranslator<'a>,
}

/// The results of the queries that do not depend on each other.
struct Findings {
    /// For the first offset that the group can still read at home.
    location: Location,
    /// The result for the committed offset itself, which can be before the log start offset of the home.
    first_kept: OtherOffset,
    copied_until: HomeOffset,
    late_originals: Option<Range<OtherOffset>>,
    /// Only needed at the end, so it does not delay further searches.
    uncopied: Result<u64, Unknown>,
}

impl<'a> FirstUnread<'a> {
    pub fn find(mut self) -> Result<Translated, Unknown> {
        if self.awaits_offset_syncs() {
            return Err(Unknown::Pending);
        }
        // Either cluster may have deleted more than the other.
        let committed = self.request.offset;
        let readable = committed.max(self.home.start);
        let location = self.locate(readable);
        let first_kept = if readable == committed { location.clone() } else { self.locate(committed) };
        let copied_until = self.copied_until();
        let uncopied = self.count_uncopied(readable);
        let late_originals = self.unread_late_originals(readable)?;
        self.conclude(Findings {
            location: location?,
            first_kept: first_kept?.offset,
            copied_until: copied_until?,
            late_originals,
            uncopied,
        })
    }

    /// Chooses the offset, and describes what it means for the group.
    fn conclude(&mut self, findings: Findings) -> Result<Translated, Unknown> {
        let Findings { location, first_kept, copied_until, late_originals, uncopied } = findings;
        let located = location.offset.max(first_kept);
        let late = late_originals.filter(|late| late.start < located);
        let offset = late.as_ref().map_or(located, |late| late.start);

        let mut repeated_max = late.as_ref().map_or(0, |late| length(late.start..late.end.min(located)));
        repeated_max += self.count_repeated(Location { offset, ..location })?;
        repeated_max += self.count_repeated_untracked(offset)?;
        let mut settled_until = self.offset_after_settled(offset)?;
        if late.is_some() && settled_until.is_some() {
            settled_until = settled_until.max(self.home.end);
        }
        let skip_reason = self.skip_reason(offset)?;
        let may_improve = copied_until < self.request.offset;
        let has_exact_points = location.has_exact_points();
        let is_held = location.foreign_record == Some(offset) && repeated_max > 0;
        Ok(Translated {
            offset,
            log_start: self.other.start,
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
    pub fn lower_bound(&self, offset: OtherOffset) -> OtherOffset {
        let first_copy = self.outgoing.map(|flow| flow.first_copy.unwrap_or(flow.first.target));
        let from = match self.topic.flow(self.other.side) {
            Some(opposite) if self.topic.is_two_way && opposite.leads_back => first_copy.unwrap_or(OtherOffset::ZERO),
            Some(_) if self.topic.is_two_way => OtherOffset::ZERO,
            _ => self.foreign_from().unwrap_or(offset),
        };
        self.other.first_possible(Kind::Original, from.max(self.other.start)..offset).unwrap_or(offset)
    }

    /// Fails if the bounds of a log could not be read.
    pub fn new(
        request: &'a Request,
        topic: &'a TopicFlows,
        partition: &'a mut PartitionPair,
        translators: &'a mut Translators,
    ) -> Result<Self, Unknown> {
        let outgoing = Flow::outgoing(request, topic, partition);
        let incoming = Flow::incoming(request, topic, partition);
        let (home, other) = log::home_and_other(request, topic, partition)?;
        let translator = FlowTranslator {
            translators,
            is_shared: request.is_shared,
            is_two_way: topic.is_two_way,
            has_both_flows: outgoing.is_some() && incoming.is_some(),
        };
        Ok(Self { request, topic, home, other, outgoing, incoming, translator })
    }

    /// Whether the route's own flow, or an opposite one that runs beside it, has committed no offset syncs yet.
    fn awaits_offset_syncs(&self) -> bool {
        let has_syncs =
            |origin: Side| if origin == self.home.side { self.outgoing.is_some() } else { self.incoming.is_some() };
        let needs_opposite = self.topic.is_two_way && self.topic.opposite.as_ref().is_some_and(|flow| !flow.has_ended);
        !has_syncs(Side::Source) || needs_opposite && !has_syncs(Side::Target)
    }
}

/// A route that may only write its target still translates by arithmetic.
fn or_if_denied<T>(result: Result<T, Unknown>, fallback: T) -> Result<T, Unknown> {
    match result {
        Err(Unknown::Failed(error)) if error.kind == ErrorKind::TopicDenied => Ok(fallback),
        result => result,
    }
}
