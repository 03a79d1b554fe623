//! The leader's claims of partitions that lost their owner and must not be copied. The last owner may have lost only
//! its connection to the controllers. It then continues to copy until it finds a greater stored epoch.
//!
//! ```text
//! lost or unclean, must not be copied --BeginClaims: epoch + 1--> begun --EndClaims--> ended
//!                                                                   |                    |
//!                       assigned again under the next epoch: the claim is cleared <------+
//! ```
//!
//! Only the leader uses the claim's epoch; no session is ever granted it. So each new leader can repeat the claim. A
//! row that is to be deleted stays until its claim has ended, because the table has no other record of the pending
//! claim.
//!
//! The leader does not claim a partition that must be copied but has no available worker. Its last owner may continue
//! to copy it.

use common::ids::RoutePartition;

use crate::table::queries::desired_state::DesiredState;
use crate::table::rows::{PartitionRow, State, wrong_state};
use crate::table::types::command::{ClaimBegin, ClaimEnd, ClaimOutcome};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::Rejection;

impl State {
    /// Whether the leader must begin a claim of a partition: its last owner may still write it, and it must not be copied.
    pub fn is_to_be_claimed(&self, id: &RoutePartition, row: &PartitionRow) -> bool {
        row.owes_claim() && row.leader_claim.is_none() && self.desired_state(id) != DesiredState::Run
    }

    /// Reserves the next epoch for the leader's claim.
    pub(super) fn begin_claim(&mut self, begin: &ClaimBegin) -> Result<(), Rejection> {
        let ClaimBegin { partition: id, planned_on } = begin;
        let row = self.partitions.get(id).ok_or_else(|| Rejection::UnknownPartition(id.clone()))?;
        if row.epoch != *planned_on {
            let partition = id.clone();
            let planned_on = *planned_on;
            return Err(Rejection::StaleEpoch { partition, planned_on, found: row.epoch });
        }
        if !self.is_to_be_claimed(id, row) {
            return Err(wrong_state(id, row.assignment));
        }
        self.partitions.begin_claim(id);
        Ok(())
    }

    /// Ends a claim; a row that waited only for it goes.
    pub(super) fn end_claim(&mut self, stamp: &Stamp, end: &ClaimEnd) -> Result<(), Rejection> {
        let ClaimEnd { partition: id, epoch, outcome } = end;
        self.partitions.end_claim(id, *epoch)?;
        let text = match outcome {
            ClaimOutcome::Stands(offset) => Some(format!(
                "{id} was not released cleanly and must not be copied: claimed under epoch {epoch} at offset \
                 {offset}, which stops its last owner"
            )),
            ClaimOutcome::NothingStored => None,
            ClaimOutcome::GivenUp => Some(format!(
                "{id} was not released cleanly and could not be claimed: its last owner may copy it until it reaches a \
                 controller"
            )),
        };
        if let Some(text) = text {
            self.events.record(stamp, NewEvent::new(EventKind::Fence, text).on_partition(id));
        }
        self.drop_if_unwanted(id);
        Ok(())
    }
}
