//! What a command works with, and the requests that several commands send.

use common::ids::RouteName;
use common::plural::listed;
use common::states::{ControllerRole, TopicState};
use proto::v1::{
    ChangeReply, Controller, GetStatusReply, GetStatusRequest, ListRoutesRequest, ListTopicsRequest, RequestContext,
    Route, Topic,
};
use tonic::{Response, Status};

use super::attempt::Admin;
use super::retry::Client;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Format};

/// The connection to a fleet, and the output format.
pub struct Fleet {
    pub client: Client,
    pub format: Format,
}

impl Fleet {
    /// Sends a change and prints `done`, or `exists` if there was nothing to change. `find_out` is the command that
    /// shows whether the change was applied.
    pub async fn change(
        &self,
        find_out: &str,
        done: &str,
        exists: &str,
        call: impl AsyncFn(Admin, RequestContext) -> Result<Response<ChangeReply>, Status>,
    ) -> Result<(), Failure> {
        let reply = self.client.change(find_out, call).await?;
        print::change(self.format, &reply, done, exists)
    }
}

pub async fn routes(fleet: &Fleet) -> Result<Vec<Route>, Failure> {
    Ok(fleet.client.read(async |mut admin| admin.list_routes(ListRoutesRequest::default()).await).await?.routes)
}

/// The routes that an operator has added or a switch has made, without those that are being removed.
pub async fn lasting_routes(fleet: &Fleet) -> Result<Vec<Route>, Failure> {
    let mut all = routes(fleet).await?;
    all.retain(|route| !route.is_leaving() && !route.is_temporary());
    Ok(all)
}

/// The given route, or else the only one of the fleet. A command that changes something must be given its route.
pub async fn given_or_only_route(fleet: &Fleet, given: Option<RouteName>) -> Result<RouteName, Failure> {
    if let Some(name) = given {
        return Ok(name);
    }
    match &lasting_routes(fleet).await?[..] {
        [only] => only.name.parse().map_err(Failure::failed),
        [] => Err(Failure::new(Exit::NotFound, "the fleet has no route; to add one: `replisome route add --help`")),
        all => {
            let names = listed(all.iter().map(|route| &route.name));
            Err(Failure::usage(format!("the fleet has {} routes, so name one of them: {names}", all.len())))
        }
    }
}

/// The topics of a route, without those that are being removed.
pub async fn topics(fleet: &Fleet, route: &str) -> Result<Vec<Topic>, Failure> {
    let request = ListTopicsRequest { route: route.to_owned(), ..Default::default() };
    let reply = fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?;
    Ok(reply.topics.into_iter().filter(|topic| topic.state != TopicState::Leaving.name()).collect())
}

/// The status from the leader, or else from the controller with the newest table.
pub async fn status(fleet: &Fleet) -> Result<GetStatusReply, Failure> {
    let call = async |mut admin: Admin| admin.get_status(GetStatusRequest {}).await;
    let leader = |reply: &GetStatusReply| leader_address(&reply.controllers);
    fleet.client.read_from_best(call, |reply| reply.led, |reply| reply.revision, leader).await
}

pub fn leader_address(controllers: &[Controller]) -> Option<String> {
    let leader = controllers.iter().find(|controller| controller.role == ControllerRole::Leader.name())?;
    Some(leader.address.clone())
}
