//! Moves and pins assignments.

use common::ids::{RoutePartition, WorkerId};
use leader::base::errors::RequestError;
use model::table::{Command, Rejection, State};
use proto::{Malformed, v1};

use crate::base::{Server, parse};

/// Gives one partition to another worker.
pub async fn change_owner(
    server: &Server,
    request: v1::MoveAssignmentRequest,
) -> Result<v1::ChangeReply, RequestError> {
    let partition = named(request.partition)?;
    let to = parse::name(&request.worker)?;
    let context = parse::context(request.context)?;
    check_undivided(&server.leading().await?.handle.state(), &partition, &to)?;
    server.change(context, Command::MovePartition { partition, to }, Vec::new()).await
}

/// Has a partition be with one worker whenever that takes work.
pub async fn pin(server: &Server, request: v1::PinAssignmentRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    let to = parse::name::<WorkerId>(&request.worker)?;
    let partition = named(request.partition)?;
    let command = Command::PinPartition { partition: partition.clone(), to: to.clone() };
    let notes = {
        let leading = server.leading().await?;
        let state = leading.handle.state();
        check_undivided(&state, &partition, &to)?;
        let absent = || format!("worker {to} takes no work now: the partition goes there once it does");
        let frozen = || "moves for balance are frozen: the partition goes there once that ends".to_owned();
        let frozen = state.balance().is_frozen().then(frozen);
        (!state.takes_work(&to)).then(absent).into_iter().chain(frozen).collect()
    };
    server.change(context, command, notes).await
}

/// Ends that.
pub async fn unpin(server: &Server, request: v1::UnpinAssignmentRequest) -> Result<v1::ChangeReply, RequestError> {
    let command = Command::UnpinPartition { partition: named(request.partition)? };
    server.change(parse::context(request.context)?, command, Vec::new()).await
}

/// The pin of one partition holds all of a consistent route.
fn check_undivided(state: &State, partition: &RoutePartition, to: &WorkerId) -> Result<(), RequestError> {
    if !state.routes().get(&partition.route).is_some_and(|route| route.settings.options.consistent) {
        return Ok(());
    }
    let others = state.partitions_of_route(&partition.route).filter(|(id, _)| *id != partition);
    let Some((id, worker)) = others.filter_map(|(id, row)| Some((id, row.pin.as_ref()?))).find(|(_, pin)| *pin != to)
    else {
        return Ok(());
    };
    let pinned = Rejection::Pinned { partition: id.clone(), worker: worker.clone() };
    Err(RequestError::Conflict(format!("with --consistent on, the route runs on one worker, and {pinned}")))
}

/// The partition that a request must name.
fn named(partition: Option<v1::RoutePartition>) -> Result<RoutePartition, RequestError> {
    Ok(partition.ok_or_else(|| Malformed::missing("partition"))?.try_into()?)
}
