//! Adds and removes controllers.
//!
//! A change of the controllers needs more than one log entry, and the leader may change during it. So each request
//! executes one step and returns the new state. The caller repeats the request with the current leader until nothing is
//! left to do. The table first records the request with its id, which identifies later steps of the same request.

use leader::RequestContext;
use leader::base::errors::RequestError;
use model::table::{Command, EventKind, NewEvent};
use proto::v1;
use raft::{MemberStep, Refused};

use crate::base::{Leadership, Server, parse};

/// Executes the next step to add a controller.
pub async fn add(
    server: &Server,
    request: v1::AddControllerRequest,
) -> Result<v1::ControllerChangeReply, RequestError> {
    let v1::AddControllerRequest { context, id, address } = request;
    let context = parse::context(context)?;
    let id = parse::node("id", id)?;
    let address = parse::text("address", address)?;
    let leading = server.confirmed().await?;
    match server.raft.next_to_add(id, &address).await.map_err(conflict)? {
        Some(step) => advance(server, &leading, context, &format!("controller {id} at {address} is added"), step).await,
        None => {
            let state = leading.handle.state();
            let change = state.outcome_of(context.request).map(|outcome| outcome.revision);
            let revision = change.unwrap_or(state.revision()).0;
            let existed = change.is_none();
            Ok(done(v1::ChangeReply { revision, existed, notes: notes(server), ..Default::default() }))
        }
    }
}

/// Executes the next step to remove a controller.
pub async fn remove(
    server: &Server,
    request: v1::RemoveControllerRequest,
) -> Result<v1::ControllerChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    let id = parse::node("id", request.id)?;
    let leading = server.confirmed().await?;
    match (server.raft.next_to_remove(id).await.map_err(conflict)?, server.raft.address_of(id)) {
        (Some(step), address) => {
            let goal = format!("controller {id} at {} is removed", address.unwrap_or_default());
            advance(server, &leading, context, &goal, step).await
        }
        (None, _) => match leading.handle.state().outcome_of(context.request) {
            Some(outcome) => Ok(done(v1::ChangeReply {
                revision: outcome.revision.0,
                existed: false,
                notes: notes(server),
                ..Default::default()
            })),
            None => Err(RequestError::NotFound(format!("there is no controller {id}"))),
        },
    }
}

async fn advance(
    server: &Server,
    leading: &Leadership,
    context: RequestContext,
    goal: &str,
    step: MemberStep,
) -> Result<v1::ControllerChangeReply, RequestError> {
    let event = Command::RecordEvents(vec![NewEvent::new(EventKind::Admin, goal)]);
    let context = server.signed(context);
    leading.handle.propose_request(context, event).await?;
    let progress = server.raft.take_step(step).await?;
    Ok(v1::ControllerChangeReply { done: None, progress })
}

fn done(reply: v1::ChangeReply) -> v1::ControllerChangeReply {
    v1::ControllerChangeReply { done: Some(reply), progress: String::new() }
}

fn notes(server: &Server) -> Vec<String> {
    match server.raft.voters() {
        even if even % 2 == 0 => vec![format!(
            "the fleet has {even} controllers now, which tolerate no more failures than {}: add or remove one",
            even - 1
        )],
        _ => Vec::new(),
    }
}

fn conflict(Refused(text): Refused) -> RequestError {
    RequestError::Conflict(text)
}
