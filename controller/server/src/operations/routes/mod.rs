//! Adds, updates, removes, pauses and resumes routes.

mod add;
mod admission;
mod checks;
pub(crate) mod conflicts;
mod consistent;
mod defaults;
pub(crate) mod engines;
mod group;
mod kept_offsets;
mod path_change;
pub(crate) mod plan;
pub(crate) mod positions;
mod purpose;
pub(crate) mod record_options;
pub(crate) mod recover;
pub(crate) mod rolling_limits;
pub(crate) mod settings;
pub(crate) mod start;
mod update;

use common::ids::RouteName;
use kafka_core::error::ErrorKind;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::{schemas, stranded};
use model::switch::request;
use model::table::{Command, State};
use proto::v1;

use crate::base::{Server, parse};
use crate::operations::fence;
use crate::views::groups;

pub use add::{NewRoute, add, check_new, check_reverse};
pub use update::{check_update, update};

/// Removes a route.
pub async fn remove(server: &Server, request: v1::RemoveRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    let mut notes = stranded::check_removal(&server.checker().await?, &route).await?;
    notes.extend(groups::note_on_removal(server, route.clone(), None).await?);
    notes.extend(schemas::note_on_removal(&server.leading().await?.handle.state(), &route));
    let handle = server.leading().await?.handle;
    fence::check_removal(&handle.state(), &route, None)?;
    let fenced = fence::clusters_of(&handle.state(), &route);
    let settings = handle.state().routes().get(&route).map(|row| row.settings.clone());
    // The deletion of offsets that it could never commit would be denied too, and would block its name.
    let has_never_copied =
        handle.state().routes().get(&route).is_some_and(|row| !row.has_discovered_topics && row.partitions == 0);
    let is_denied = handle.topic_errors().get(&route).is_some_and(|error| error.kind == ErrorKind::GroupDenied);
    let keep_offsets = request.keep_offsets || has_never_copied && is_denied;
    let command = Command::RemoveRoute { route: route.clone(), keep_offsets };
    let mut reply = path_change::propose(server, parse::context(request.context)?, command, notes).await?;
    if let Some(settings) = settings {
        reply.notes.extend(consistent::delete_journal(server, &route, &settings).await);
    }
    fence::settle(&handle, &fenced, &mut reply).await;
    Ok(reply)
}

/// Stops a route until it is resumed.
pub async fn pause(server: &Server, request: v1::PauseRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let command =
        Command::PauseRoute { route: parse::name(&request.name)?, reason: parse::text("reason", request.reason)? };
    server.change(parse::context(request.context)?, command, Vec::new()).await
}

/// Ends a pause.
pub async fn resume(server: &Server, request: v1::ResumeRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    let resumed = route.clone();
    server.read_table(move |leading| conflicts::check_resumed_route(&leading.handle.state(), &resumed)).await??;
    check_resumable(&server.leading().await?.handle.state(), &route)?;
    server.change(parse::context(request.context)?, Command::ResumeRoute { route }, Vec::new()).await
}

/// See `request::check_resumable`.
pub fn check_resumable(state: &State, route: &RouteName) -> Result<(), RequestError> {
    request::check_resumable(route, lookup::route(state, route)?).map_err(RequestError::Conflict)
}
