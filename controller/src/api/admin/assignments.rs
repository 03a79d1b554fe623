//! Moves and pins assignments.

use common::ids::{RoutePartition, WorkerId};
use proto::{Malformed, v1};

use crate::api::base::errors::RequestError;
use crate::api::base::{Api, parse};
use crate::state::Command;

/// Gives one partition to another worker.
pub async fn change_owner(api: &Api, request: v1::MoveAssignmentRequest) -> Result<v1::ChangeReply, RequestError> {
    let command = Command::MovePartition { partition: named(request.partition)?, to: parse::name(&request.worker)? };
    api.change(parse::context(request.context)?, command, Vec::new()).await
}

/// Has a partition be with one worker whenever that takes work.
pub async fn pin(api: &Api, request: v1::PinAssignmentRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    let to = parse::name::<WorkerId>(&request.worker)?;
    let command = Command::PinPartition { partition: named(request.partition)?, to: to.clone() };
    let notes = {
        let leading = api.leading().await?;
        let state = leading.handle.state();
        let absent = || format!("worker {to} takes no work now: the partition goes there once it does");
        let frozen = || "moves for balance are frozen: the partition goes there once that ends".to_owned();
        let frozen = state.balance().is_frozen().then(frozen);
        (!state.takes_work(&to)).then(absent).into_iter().chain(frozen).collect()
    };
    api.change(context, command, notes).await
}

/// Ends that.
pub async fn unpin(api: &Api, request: v1::UnpinAssignmentRequest) -> Result<v1::ChangeReply, RequestError> {
    let command = Command::UnpinPartition { partition: named(request.partition)? };
    api.change(parse::context(request.context)?, command, Vec::new()).await
}

/// The partition that a request must name.
fn named(partition: Option<v1::RoutePartition>) -> Result<RoutePartition, RequestError> {
    Ok(partition.ok_or_else(|| Malformed::missing("partition"))?.try_into()?)
}
