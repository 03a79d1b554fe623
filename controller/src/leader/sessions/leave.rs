//! Ends the session of a worker that shut down cleanly: it drained, announced its end and closed the connection.

use std::collections::BTreeSet;

use common::ids::SessionId;
use tokio::sync::Mutex;

use super::leases::moves_of;
use crate::leader::assignment::reconcile::{count_moves, propose_releases, released_by};
use crate::leader::base::context::Context;
use crate::leader::base::entries::entries;
use crate::leader::base::tasks::End;
use crate::state::command::Release;
use crate::state::{Cause, Command, Move};

/// Ends the session without waiting. The worker may have disconnected before its releases were recorded, so the table
/// may still show them as pending. It is sufficient that the worker runs nothing. The log entry that ends the session
/// also assigns its partitions, unless other workers leave at the same time. In that case the next plan assigns the
/// partitions of all of them together.
pub(super) async fn leave(context: &Context, leaving: &Mutex<()>, session: SessionId) -> Result<(), End> {
    if !has_left(context, session) {
        return Ok(());
    }
    let alone = leaving.try_lock();
    let (released, moves) = if alone.is_ok() { handover(context, session).await } else { Default::default() };
    if !has_left(context, session) {
        return Ok(());
    }
    let mut released = entries(released, |_| 1);
    let last = released.pop().unwrap_or_default();
    for entry in released {
        propose_releases(context, entry).await?;
    }
    let reason = "it released all partitions and shut down".to_owned();
    let end = Command::ExpireSession { session, reason: reason.clone(), moves: moves.clone() };
    // Both are queued one after the other, so usually one log entry contains first the releases and then the end of the
    // session.
    let (given_back, ended) = tokio::join!(biased; propose_releases(context, last), context.propose_or_log(end));
    given_back?;
    // If the outcome is unknown, the session becomes overdue after its grace period.
    if let Some(outcome) = ended? {
        count_moves(&moves, Some(&outcome));
        context.registry.remove(session, &reason);
    }
    Ok(())
}

fn has_left(context: &Context, session: SessionId) -> bool {
    context.registry.runs_nothing(session) && !context.registry.is_attached(session)
}

/// The releases that the table does not contain yet, and the moves of all partitions of the session.
async fn handover(context: &Context, session: SessionId) -> (Vec<Release>, Vec<Move>) {
    let of = context.clone();
    let mut work = context.table_work();
    let observe = move || {
        let mut moves = moves_of(&of, session, &BTreeSet::from([session])).unwrap_or_default();
        moves.iter_mut().filter(|step| step.cause == Cause::SessionLost).for_each(|step| step.cause = Cause::Released);
        (released_by(&of, session), moves)
    };
    work.run(observe).await
}
