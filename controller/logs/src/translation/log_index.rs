//! What is known about the writers of one log: where it has copies, and where it has originals. Pure.
//!
//! Offset syncs explain most offsets. A query for any other offset is noted, and `classify` fetches its batches. Markers
//! and aborted records are neither copies nor originals.

use std::collections::BTreeMap;
use std::ops::Range;

use common::batch_filter::BatchFilter;
use common::offset_syncs::is_computed;
use kafka_core::batch::Header;
use kafka_core::error::Error;

use super::range_set::RangeSet;

/// How many ranges of each set outlast a round. Two writers add ranges all the time.
const RANGES_MAX: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// A route has written the record.
    Copy,
    /// An application has written it.
    Original,
}

/// Why a query has no result.
#[derive(Clone, Debug)]
pub enum Unknown {
    Pending,
    Failed(Error),
}

/// What fetches have shown about the permission to read a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum ReadAccess {
    #[default]
    Untried,
    Granted,
    /// At least once, so groups can have passed records since.
    Denied,
}

/// Recognises the copies in a log by their producer ids.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CopyMatcher {
    /// The current id of the flow that writes the log.
    pub producer: Option<i64>,
    /// What the flow that reads the log leaves out.
    pub filter: Option<BatchFilter>,
    /// The offsets at which each id that Replisome computes counts, because not all ids of the routes are known.
    pub unknown_ids: Range<i64>,
}

#[derive(Default)]
pub(crate) struct LogIndex {
    pub copies: CopyMatcher,
    /// The offsets that have a record of each kind.
    present: [RangeSet; 2],
    /// The offsets that have none.
    absent: [RangeSet; 2],
    /// Before this offset, a record can be absent because it was deleted.
    pub gaps_until: i64,
    /// The end of the ranges to fetch, by their start and by the kind that ends the search.
    pub wanted: BTreeMap<(i64, Kind), i64>,
    /// The last stable offset, if a fetch of this round has reached it.
    pub last_stable_offset: Option<i64>,
    pub failure: Option<Error>,
    pub access: ReadAccess,
}

impl CopyMatcher {
    pub fn matches(&self, header: &Header) -> bool {
        self.producer == Some(header.producer)
            || self.unknown_ids.contains(&header.base_offset) && is_computed(header.producer)
            || self.filter.as_ref().is_some_and(|filter| filter.leaves_out(header.producer, header.base_offset))
    }
}

impl LogIndex {
    pub fn new(copies: CopyMatcher) -> Self {
        Self { copies, ..Self::default() }
    }

    pub fn begin_round(&mut self) {
        for set in self.present.iter_mut().chain(&mut self.absent) {
            set.shrink_to(RANGES_MAX);
        }
        self.wanted.clear();
        self.last_stable_offset = None;
    }

    /// The first record of a kind. An open transaction hides all that follows, so a record is assumed there.
    pub fn first(&mut self, kind: Kind, offsets: Range<i64>) -> Result<Option<i64>, Unknown> {
        let Some(unknown) = self.first_unknown(kind, offsets.clone()) else {
            return Ok(self.first_possible(kind, offsets));
        };
        if let Some(error) = &self.failure {
            return Err(Unknown::Failed(error.clone()));
        }
        let end = self.wanted.entry((unknown, kind)).or_default();
        *end = offsets.end.max(*end);
        Err(Unknown::Pending)
    }

    /// The offset that must be fetched before `first` has a result.
    pub fn first_unknown(&self, kind: Kind, offsets: Range<i64>) -> Option<i64> {
        self.first_possible(kind, offsets).filter(|offset| {
            !self.present[kind as usize].contains(*offset) && self.last_stable_offset.is_none_or(|end| *offset < end)
        })
    }

    /// The first offset that can have a record of a kind.
    pub fn first_possible(&self, kind: Kind, offsets: Range<i64>) -> Option<i64> {
        let offset = self.absent[kind as usize].next_outside(offsets.start);
        (offset < offsets.end).then_some(offset)
    }

    /// Skips the first of these offsets, as far as they have never had a record of a kind.
    pub fn skip_others(&self, kind: Kind, offsets: Range<i64>) -> i64 {
        let start = offsets.start;
        if self.gaps_until > start { start } else { self.first_possible(kind, offsets).unwrap_or(start) }
    }

    /// How many offsets can have a record of a kind.
    pub fn count_possible(&self, kind: Kind, offsets: Range<i64>) -> u64 {
        self.absent[kind as usize].count_outside(offsets)
    }

    /// Notes that these offsets have records of this kind only.
    pub fn add_records(&mut self, kind: Kind, offsets: Range<i64>) {
        self.present[kind as usize].insert(offsets.clone());
        self.add_absent(if kind == Kind::Copy { Kind::Original } else { Kind::Copy }, offsets);
    }

    pub fn add_absent(&mut self, kind: Kind, offsets: Range<i64>) {
        self.absent[kind as usize].insert(offsets);
    }

    /// Notes that a consumer gets nothing from these offsets.
    pub fn add_invisible(&mut self, offsets: Range<i64>) {
        self.add_absent(Kind::Copy, offsets.clone());
        self.add_absent(Kind::Original, offsets);
    }

    /// Notes that compaction or retention has removed these offsets.
    pub fn add_gap(&mut self, offsets: Range<i64>) {
        if !offsets.is_empty() {
            self.gaps_until = self.gaps_until.max(offsets.end);
            self.add_invisible(offsets);
        }
    }
}
