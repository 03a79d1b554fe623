//! Adds and removes controllers.
//!
//! A change of the controllers needs more than one log entry, and the leader may change during it. So each request
//! executes one step and returns the new state. The caller repeats the request with the current leader until nothing is
//! left to do. The table first records the request with its id, which identifies later steps of the same request.

use proto::v1;

use crate::api::base::errors::RequestError;
use crate::api::base::{Api, Leadership, parse};
use crate::leader::RequestContext;
use crate::raft::{MemberStep, Refused};
use crate::state::{Command, EventKind, NewEvent};

/// Executes the next step to add a controller.
pub async fn add(api: &Api, request: v1::AddControllerRequest) -> Result<v1::ControllerChangeReply, RequestError> {
    let v1::AddControllerRequest { context, id, address } = request;
    let context = parse::context(context)?;
    let id = parse::node("id", id)?;
    let address = parse::text("address", address)?;
    let leading = api.confirmed().await?;
    match api.raft.next_to_add(id, &address).await? {
        Some(step) => advance(api, &leading, context, &format!("controller {id} at {address} is added"), step).await,
        None => {
            let state = leading.handle.state();
            let change = state.change_of(context.request);
            let revision = change.unwrap_or(state.revision()).0;
            let existed = change.is_none();
            Ok(done(v1::ChangeReply { revision, existed, notes: notes(api), ..Default::default() }))
        }
    }
}

/// Executes the next step to remove a controller.
pub async fn remove(
    api: &Api,
    request: v1::RemoveControllerRequest,
) -> Result<v1::ControllerChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    let id = parse::node("id", request.id)?;
    let leading = api.confirmed().await?;
    match (api.raft.next_to_remove(id).await?, api.raft.address_of(id)) {
        (Some(step), address) => {
            let goal = format!("controller {id} at {} is removed", address.unwrap_or_default());
            advance(api, &leading, context, &goal, step).await
        }
        (None, _) => match leading.handle.state().change_of(context.request) {
            Some(revision) => Ok(done(v1::ChangeReply {
                revision: revision.0,
                existed: false,
                notes: notes(api),
                ..Default::default()
            })),
            None => Err(RequestError::NotFound(format!("there is no controller {id}"))),
        },
    }
}

async fn advance(
    api: &Api,
    leading: &Leadership,
    context: RequestContext,
    goal: &str,
    step: MemberStep,
) -> Result<v1::ControllerChangeReply, RequestError> {
    let event = Command::RecordEvents(vec![NewEvent::new(EventKind::Admin, goal)]);
    let context = api.signed(context);
    api.check_support(&event, context.address.is_some()).await?;
    leading.handle.propose_request(context, event).await?;
    let progress = api.raft.take_step(step).await?;
    Ok(v1::ControllerChangeReply { done: None, progress })
}

fn done(reply: v1::ChangeReply) -> v1::ControllerChangeReply {
    v1::ControllerChangeReply { done: Some(reply), progress: String::new() }
}

fn notes(api: &Api) -> Vec<String> {
    match api.raft.voters() {
        even if even % 2 == 0 => vec![format!(
            "the fleet has {even} controllers now, which tolerate no more failures than {}: add or remove one",
            even - 1
        )],
        _ => Vec::new(),
    }
}

impl From<Refused> for RequestError {
    fn from(Refused(text): Refused) -> Self {
        Self::Conflict(text)
    }
}
