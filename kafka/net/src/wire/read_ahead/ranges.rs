//! Divides the offsets ahead of a caller into ranges, and puts their responses in order. Pure.
//!
//! ```text
//!   next_offset                                                             end_offset
//!        │ requested │    received    │ gap │   received   │ requested │ ...    │
//! ```
//!
//! The end of a range is an estimate. So a response can overlap the next one, or leave a gap before it.
//!
//! Invariant: whatever the estimates are, `take` returns the batches of a sequential read. It uses a response only if
//! that has the batch with which a Fetch request for `next_offset` would begin.

use std::collections::BTreeMap;
use std::ops::Range;

use common::offsets::LeaderEpoch;
use kafka_core::batch::Header;
use kafka_core::client::batches::{FetchPosition, Fetched};

use super::sizes::{Estimate, Sample, Sizes};
use crate::wire::reads;

/// The ranges ahead may have this many times the bytes that the caller has read, so one that stops early wastes little.
const WINDOW_GROWTH: usize = 2;

#[derive(Debug)]
pub(super) struct Ranges {
    /// The caller's next offset, and the leader epoch of the batch before it.
    next_offset: i64,
    leader_epoch: Option<LeaderEpoch>,
    /// The highest end offset that a response has shown.
    end_offset: i64,
    taken_bytes: usize,
    sizes: Sizes,
    /// By the offset of their request.
    ranges: BTreeMap<i64, State>,
}

#[derive(Debug)]
enum State {
    Requested(RangeRequest),
    Received { offsets: Range<i64>, fetched: Fetched },
}

/// A Fetch request for one range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct RangeRequest {
    pub offset: i64,
    pub estimate: Estimate,
    pub kind: RangeKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RangeKind {
    /// It has the full size, and begins below the known end.
    Full,
    /// It is smaller, and ends where another range begins or where the caller stops.
    Gap,
    /// It begins at the known end, and shows whether the log has grown since.
    Probe,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub range_bytes: usize,
    /// The memory of all partitions together, and how much of it is used.
    pub bytes_max: usize,
    pub used_bytes: usize,
    /// The caller needs no batch from this offset on.
    pub until: i64,
}

/// The whole batches of a response.
struct Contents {
    offsets: Range<i64>,
    sample: Sample,
    leader_epoch: Option<LeaderEpoch>,
}

impl Ranges {
    /// Continues after this response. Returns `None` unless it has batches in message format 2.
    pub(super) fn after(fetched: &Fetched) -> Option<Self> {
        let Contents { offsets, sample, leader_epoch } = Contents::of(&fetched.batches)?;
        Some(Self {
            next_offset: offsets.end,
            leader_epoch,
            end_offset: fetched.last_stable_offset,
            taken_bytes: sample.bytes,
            sizes: Sizes::new(sample),
            ranges: BTreeMap::new(),
        })
    }

    /// Whether a caller at this position continues these ranges. With another epoch, it has read another log.
    pub(super) fn continues_at(&self, position: FetchPosition) -> bool {
        position.offset == self.next_offset
            && position.leader_epoch.is_none_or(|epoch| Some(epoch) == self.leader_epoch)
    }

    pub(super) fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Whether a request of this size would leave known records before `until` unread.
    pub(super) fn has_more_than(&self, bytes: usize, until: i64) -> bool {
        self.end_offset.min(until).saturating_sub(self.next_offset) > self.sizes.range(bytes).offsets
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(super) fn received_bytes(&self) -> usize {
        self.ranges.values().filter(|state| !state.is_requested()).map(State::bytes).sum()
    }

    /// The size of the requested and the received ranges.
    pub(super) fn bytes(&self) -> usize {
        self.ranges.values().map(State::bytes).sum()
    }

    /// The request to send next, if one may be sent. The caller's next batch needs no free memory.
    pub(super) fn next_request(&self, limits: Limits) -> Option<RangeRequest> {
        let full = self.sizes.range(limits.range_bytes);
        let request_for = |offsets: Range<i64>| match offsets.end.saturating_sub(offsets.start) {
            count if count < full.offsets => {
                RangeRequest { offset: offsets.start, estimate: self.sizes.gap(count), kind: RangeKind::Gap }
            }
            _ => RangeRequest { offset: offsets.start, estimate: full, kind: RangeKind::Full },
        };
        let fits = |request: &RangeRequest, bytes_max: usize| {
            request.offset == self.next_offset || limits.used_bytes + request.estimate.bytes <= bytes_max
        };
        let mut covered_until = self.next_offset;
        let mut is_exact = true;
        for state in self.ranges.values() {
            let offsets = state.offsets();
            if covered_until < offsets.start {
                let request = request_for(covered_until..offsets.start);
                // A small gap next to an estimate may not exist.
                if request.kind == RangeKind::Full || is_exact && !state.is_requested() {
                    return Some(request).filter(|request| fits(request, limits.bytes_max));
                }
            }
            if offsets.end > covered_until {
                covered_until = offsets.end;
                is_exact = !state.is_requested();
            }
        }
        if covered_until >= limits.until {
            return None;
        }
        let request = request_for(covered_until..limits.until);
        if covered_until >= self.end_offset {
            return self.is_empty().then_some(RangeRequest { kind: RangeKind::Probe, ..request });
        }
        let is_within_window = self.bytes() < self.taken_bytes.saturating_mul(WINDOW_GROWTH);
        // The last quarter of the memory is kept for gaps.
        Some(request).filter(|request| is_within_window && fits(request, limits.bytes_max / 4 * 3))
    }

    pub(super) fn on_sent(&mut self, request: RangeRequest) {
        self.ranges.insert(request.offset, State::Requested(request));
    }

    /// Lets a range be requested again.
    pub(super) fn on_unserved(&mut self, request: RangeRequest) {
        self.ranges.remove(&request.offset);
    }

    /// Returns false if the response has no batch that ends after the offset of its request.
    pub(super) fn on_received(&mut self, request: RangeRequest, fetched: Fetched) -> bool {
        self.ranges.remove(&request.offset);
        let Some(contents) = Contents::of(&fetched.batches) else { return false };
        if contents.offsets.end <= request.offset {
            return false;
        }
        self.end_offset = self.end_offset.max(fetched.last_stable_offset);
        // A response with few batches says little about the next ones.
        if request.kind != RangeKind::Gap && contents.offsets.end < fetched.last_stable_offset {
            self.sizes.add(contents.sample);
        }
        // If the first batch begins after the requested offset, compaction has removed the batches between.
        let offsets = contents.offsets.start.min(request.offset)..contents.offsets.end;
        if offsets.end > self.next_offset {
            self.ranges.insert(request.offset, State::Received { offsets, fetched });
        }
        true
    }

    /// Returns the caller's next batches, if they have arrived.
    pub(super) fn take(&mut self) -> Option<Fetched> {
        let next_offset = self.next_offset;
        let is_next = |_: &i64, state: &mut State| !state.is_requested() && state.offsets().contains(&next_offset);
        let Some((_, State::Received { mut fetched, .. })) = self.ranges.extract_if(.., is_next).next() else {
            return None;
        };
        drop_batches_before(&mut fetched, next_offset);
        let contents = Contents::of(&fetched.batches).expect("its last batch ends after the next offset");
        fetched.batches.truncate(contents.sample.bytes);
        fetched.last_stable_offset = self.end_offset;
        self.next_offset = contents.offsets.end;
        self.leader_epoch = contents.leader_epoch;
        self.taken_bytes = self.taken_bytes.saturating_add(contents.sample.bytes);
        self.ranges.retain(|_, state| state.is_requested() || state.offsets().end > contents.offsets.end);
        Some(fetched)
    }
}

impl State {
    fn is_requested(&self) -> bool {
        matches!(self, Self::Requested(_))
    }

    /// The offsets whose next batch is in the response. For a request, they are an estimate.
    fn offsets(&self) -> Range<i64> {
        match self {
            Self::Requested(request) => request.offset..request.offset.saturating_add(request.estimate.offsets),
            Self::Received { offsets, .. } => offsets.clone(),
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Requested(request) => request.estimate.bytes,
            Self::Received { fetched, .. } => fetched.batches.len(),
        }
    }
}

impl Contents {
    /// Returns `None` without a whole batch, and if any is in an older format or out of order.
    fn of(batches: &[u8]) -> Option<Self> {
        let first_offset = Header::read(batches)?.base_offset;
        let mut offsets = first_offset..first_offset;
        let mut sample = Sample { offsets: 0, bytes: 0, batches: 0 };
        let mut leader_epoch = None;
        for batch in reads::batches(batches) {
            let header = Header::read(batch)?;
            if header.base_offset < offsets.end || header.next_offset() <= header.base_offset {
                return None;
            }
            offsets.end = header.next_offset();
            sample.bytes += batch.len();
            sample.batches += 1;
            leader_epoch = header.known_leader_epoch();
        }
        sample.offsets = offsets.end.saturating_sub(offsets.start);
        (sample.batches > 0).then_some(Self { offsets, sample, leader_epoch })
    }
}

/// Removes the batches that end at or before this offset, and the aborted transactions that their markers end. Without
/// its marker, such a transaction would hide the later ones of its producer.
fn drop_batches_before(fetched: &mut Fetched, offset: i64) {
    let mut bytes = 0;
    for batch in reads::batches(&fetched.batches) {
        let Some(header) = Header::read(batch).filter(|header| header.next_offset() <= offset) else { break };
        if header.is_control() {
            fetched
                .aborted
                .retain(|aborted| aborted.producer != header.producer || aborted.first_offset > header.base_offset);
        }
        bytes += batch.len();
    }
    fetched.batches = fetched.batches.slice(bytes..);
}

#[cfg(test)]
#[path = "ranges_test.rs"]
mod tests;
