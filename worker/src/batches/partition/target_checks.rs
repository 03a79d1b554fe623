//! Runs two checks of the target while a partition is copied. `ForeignMarkers` counts the transaction markers of other
//! producers. `ReturnedFillers` deletes placeholder records that have reappeared after a broker crash.

use common::reason::Side;
use kafka_core::client::batches::{Event, LogOperation, RequestId};

use super::{Context, Partition, Request, Stage, target_position};
use crate::batches::foreign_markers::ForeignMarkers;
use crate::batches::returned_fillers::CheckRequest;
use crate::clock::Now;

impl Partition {
    pub(super) fn send_target_checks(&mut self, cx: &mut Context<'_>) {
        if !matches!(self.stage, Stage::Copying(_)) {
            return;
        }
        if self.foreign_markers.is_none() {
            self.foreign_markers = self.claim.report.foreign_writes.unexplained().map(ForeignMarkers::new);
        }
        if let Some(offset) = self.foreign_markers.as_mut().and_then(|markers| markers.next_fetch(cx.next_id())) {
            cx.send(Request::Fetch(cx.next_id(), Side::Target, target_position(offset)));
        }
        if self.gap_status().is_moving_log_start {
            return;
        }
        let Some(identical) = &mut self.identical else { return };
        let id = cx.next_id();
        match identical.returned_fillers.next_request(id, self.recovery.offset_syncs().newest().target, cx.now) {
            Some(CheckRequest::Fetch { offset }) => cx.send(Request::Fetch(id, Side::Target, target_position(offset))),
            Some(CheckRequest::Delete { before }) => {
                cx.send(Request::LogOperation(id, LogOperation::Delete { before }))
            }
            None => {}
        }
    }

    pub(super) fn cancel_target_checks(&mut self, cx: &mut Context<'_>) {
        cx.cancel(self.foreign_markers.as_mut().and_then(|markers| markers.request.take()));
        cx.cancel(self.identical.as_mut().and_then(|identical| identical.returned_fillers.cancel()));
    }

    pub(super) fn is_target_check(&self, id: RequestId) -> bool {
        self.foreign_markers.as_ref().is_some_and(|markers| markers.request == Some(id))
            || self.identical.as_ref().is_some_and(|identical| identical.returned_fillers.awaits(id))
    }

    pub(super) fn on_target_check_response(&mut self, response: Event, now: Now) {
        let fillers = self.identical.as_mut().map(|identical| &mut identical.returned_fillers);
        let fillers = fillers.filter(|fillers| fillers.awaits(response.request_id()));
        match (fillers, response) {
            (Some(fillers), Event::Fetched { outcome, .. }) => fillers.on_fetched(outcome.ok(), now),
            (Some(fillers), Event::Written { outcome, .. }) => {
                let end = fillers.on_deleted(outcome.is_ok());
                let result = match outcome {
                    Ok(_) => "they were deleted again".to_owned(),
                    Err(error) => format!("they cannot be deleted: {error}; use kafka-delete-records"),
                };
                let text = format!("the target has brought back the fillers before offset {end}; {result}");
                self.claim.report.log_event(text, now);
            }
            (None, Event::Fetched { outcome, .. }) => {
                let Some(markers) = &mut self.foreign_markers else { return };
                if let Some(count) = markers.on_fetched(outcome.ok(), self.writer.next_sequence().producer) {
                    self.claim.report.foreign_writes.resolve_unexplained(count, now);
                    self.foreign_markers = None;
                }
            }
            (None, Event::Written { .. }) => {}
        }
    }
}
