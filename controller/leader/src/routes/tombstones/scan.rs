//! Searches the window of a partition for gaps, and its backlog for tombstones.

use std::ops::ControlFlow;

use kafka_core::batch::Damaged;
use kafka_core::error::Error;
use logs::compare::Log;

use super::window::{Request, Scan};

/// How much of a backlog is searched. A longer one is taken to have tombstones.
const BACKLOG_BYTES_MAX: usize = 64 << 20;

/// After an error, a call with the same `scan` continues.
pub(super) async fn scan(source: &Log<'_>, request: Request, scan: &mut Scan) -> Result<(), Error> {
    let end = if request.is_behind { source.offsets.end } else { request.next };
    let from = if request.may_have_expired { request.from } else { request.next };
    scan.position = scan.position.max(from).max(source.offsets.start);
    let batches = source.each_batch(scan.position..end, |batch, is_visible| {
        scan.has_gap |= batch.header.base_offset > scan.position || !batch.header.is_gapless();
        scan.position = batch.header.next_offset();
        if request.is_behind && scan.position > request.next {
            scan.backlog_bytes += batch.size();
            if is_visible && batch.header.records > 0 && !scan.has_waiting_tombstones {
                batch.each_record::<Damaged>(|record| {
                    scan.has_waiting_tombstones |= record.read(|record| record.value.is_none()) == Some(true);
                    Ok(())
                })?;
            }
        }
        let is_decided =
            (scan.has_gap || !request.may_have_expired) && (scan.has_waiting_tombstones || !request.is_behind);
        Ok(if is_decided || scan.backlog_bytes > BACKLOG_BYTES_MAX {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    });
    let flow = batches.await?;
    scan.has_gap |= flow.is_continue() && scan.position < end;
    scan.has_waiting_tombstones |= scan.backlog_bytes > BACKLOG_BYTES_MAX;
    Ok(())
}
