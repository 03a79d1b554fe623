//! Decides whether lost copies may be written again with their sequences. Pure.
//!
//! The leader keeps the offset syncs of a producer id, also those of lost copies. They would translate too far if a
//! record got a lower target offset than before. That happens if the source has removed an earlier original, or if the
//! target has also lost records of other producers. A successor id makes the leader discard these offset syncs.

use kafka::batch::Batch;
use kafka::client::batches::Fetched;

/// Copies that the target has acknowledged and then lost.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostCopies {
    pub producer: i64,
    /// The source offset after their originals.
    pub originals_end: i64,
    /// Whether some may get lower target offsets than before.
    pub may_shift: bool,
}

impl LostCopies {
    /// Whether the response to a Fetch of the source has a gap among the originals.
    pub(super) fn may_lack_originals(self, fetch_offset: i64, fetched: &Fetched) -> bool {
        if fetch_offset < fetched.log_start_offset.min(self.originals_end) {
            return true;
        }
        let mut batches = fetched.batches.clone();
        let mut next_offset = fetch_offset;
        while next_offset < self.originals_end
            && let Some(Ok(Batch { header, .. })) = Batch::take(&mut batches)
        {
            if header.base_offset > next_offset || !header.is_gapless() {
                return true;
            }
            next_offset = next_offset.max(header.next_offset());
        }
        false
    }
}
