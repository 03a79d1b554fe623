//! Counts the transaction markers among the target offsets that this route has not written. Pure.
//!
//! Records of other producers are reported, but their markers must not be. For example, after a failover the old source
//! aborts a transaction that was left open.

use common::offset_syncs::is_computed;
use kafka::batch::Batch;
use kafka::client::batches::{Fetched, RequestId};

use crate::lane::foreign_writes::UnexplainedRange;

/// Offsets that are still unread after this many fetches count as records.
const FETCHES_MAX: u32 = 64;

#[derive(Debug)]
pub(super) struct ForeignMarkers {
    /// The offsets that are still to be fetched, and how many of them other producers have written.
    remaining: UnexplainedRange,
    markers: u64,
    fetches: u32,
    pub request: Option<RequestId>,
}

impl ForeignMarkers {
    pub(super) fn new(remaining: UnexplainedRange) -> Self {
        Self { remaining, markers: 0, fetches: 0, request: None }
    }

    /// The offset to fetch with this id, unless a fetch is in flight.
    pub(super) fn next_fetch(&mut self, id: RequestId) -> Option<i64> {
        if self.request.is_some() {
            return None;
        }
        self.request = Some(id);
        Some(self.remaining.offsets.start)
    }

    /// Handles a Fetch response, or an error if `fetched` is `None`. Returns the number of markers once the count is
    /// finished. `producer` is our own producer id.
    pub(super) fn on_fetched(&mut self, fetched: Option<Fetched>, producer: i64) -> Option<u64> {
        self.request = None;
        self.fetches += 1;
        let Some(mut fetched) = fetched else { return Some(self.markers) };
        let UnexplainedRange { offsets, count } = &mut self.remaining;
        *offsets = offsets.start.max(fetched.log_start_offset)..offsets.end.min(fetched.last_stable_offset);
        while offsets.start < offsets.end
            && let Some(Ok(batch)) = Batch::take(&mut fetched.batches)
        {
            let header = batch.header;
            let fills_gap = is_computed(header.producer) && batch.is_marker_at_intended_offset();
            if header.next_offset() > offsets.start && header.producer != producer && !fills_gap {
                self.markers += u64::from(header.is_control());
                *count = count.saturating_sub(header.records.unsigned_abs().into());
            }
            offsets.start = offsets.start.max(header.next_offset());
        }
        (offsets.start >= offsets.end || *count == 0 || self.fetches == FETCHES_MAX).then_some(self.markers)
    }
}
