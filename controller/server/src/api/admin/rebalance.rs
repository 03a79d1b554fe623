//! Runs and freezes balancing moves.

use leader::base::errors::RequestError;
use model::planner::WAVE_MAX;
use model::table::{Balance, Cause, Command, Run};
use proto::v1;

use crate::base::{Leadership, Server, parse};
use crate::views::rebalance::{moves_max, shifts};

/// Moves partitions until each worker has its even share. Starts nothing if there is nothing to move. A repeated
/// request gets the same response as the first one, even if nothing is left to move.
pub async fn run(server: &Server, request: v1::RunRebalanceRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    let moves_max = moves_max(request.moves_max)?;
    let request_id = context.request;
    let look = move |leading: &Leadership| {
        let state = leading.handle.state();
        if state.outcome_of(request_id).is_some() {
            return None;
        }
        let for_balance = shifts(&state, moves_max).into_iter().filter(|shift| shift.cause == Cause::Balance);
        Some((for_balance.count(), state.revision().0, state.balance()))
    };
    let Some((count, revision, balance)) = server.read_table(look).await? else {
        return server.change(context, Command::Rebalance { moves_max }, Vec::new()).await;
    };
    if count == 0 && balance == Balance::Idle {
        let notes = vec!["nothing to move: each worker has its even share".to_owned()];
        return Ok(v1::ChangeReply { revision, existed: true, notes, ..Default::default() });
    }
    let notes = vec![format!("partitions to move: {count}, at most {WAVE_MAX} of a pool at a time")];
    let mut reply = server.change(context, Command::Rebalance { moves_max }, notes).await?;
    if let Some(Run { since, .. }) = balance.run().filter(|_| reply.existed) {
        reply.notes = vec![format!("a rebalance has been running since revision {since}")];
    }
    Ok(reply)
}

/// Stops optional moves: balancing, and moves to pinned workers.
pub async fn freeze(server: &Server, request: v1::FreezeRebalanceRequest) -> Result<v1::ChangeReply, RequestError> {
    server.change(parse::context(request.context)?, Command::Freeze, Vec::new()).await
}

/// Allows optional moves again.
pub async fn unfreeze(server: &Server, request: v1::UnfreezeRebalanceRequest) -> Result<v1::ChangeReply, RequestError> {
    server.change(parse::context(request.context)?, Command::Unfreeze, Vec::new()).await
}
