//! Records the rack of a worker that has registered during an upgrade, when the table could not store it yet. So the
//! worker needs no restart after `controller upgrade-format`.

use std::future::pending;

use common::ids::SessionId;
use common::rack::Rack;
use model::table::Command;

use crate::base::context::Context;

/// Runs beside the session's connection, and never ends.
pub(super) async fn record(context: &Context, session: SessionId, rack: Option<Rack>) -> ! {
    let Some(rack) = rack else { pending().await };
    let mut revisions = context.log.revisions();
    while context.log.read().sessions().get(&session).is_some_and(|known| known.rack.is_none()) {
        let can_store = context.log.read().has_newest_format();
        // After an unknown outcome, the next change of the table brings another attempt.
        if can_store && context.propose_or_log(Command::NoteRack { session, rack: rack.clone() }).await.is_err() {
            break;
        }
        if revisions.changed().await.is_err() {
            break;
        }
    }
    pending().await
}
