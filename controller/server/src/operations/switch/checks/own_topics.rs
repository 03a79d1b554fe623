//! Lists the topics of a target that a switch leaves out of the reverse route.

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use kafka_core::error::Error;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::TIMEOUT;
use model::condition::{Code, Condition};
use model::switch::OwnTopics;
use model::table::State;
use model::topology::Topology;

use crate::base::Server;

/// The topics of the target that the reverse route must leave out. The inner error is that of the target.
pub async fn find(
    server: &Server,
    route: &RouteName,
    back: Option<&RouteName>,
    is_whole: bool,
) -> Result<Result<BTreeSet<TopicName>, Error>, RequestError> {
    let handle = server.leading().await?.handle;
    let Some(own) = OwnTopics::of(&handle.state(), route, back, is_whole) else { return Ok(Ok(BTreeSet::new())) };
    let name = lookup::route(&handle.state(), route)?.settings.target.clone();
    let target = lookup::cluster(&handle.state(), &name)?;
    let found = server.probes.send(target, TIMEOUT, move |admin| Ok(own.among(admin.topics()?.into_keys()))).await;
    Ok(found.map_err(|error| error.context(format_args!("listing the topics of cluster {name}"))))
}

/// Names them before the switch. `None` if there are none.
pub async fn check(server: &Server, route: &RouteName, is_whole: bool) -> Result<Option<Condition>, RequestError> {
    let handle = server.leading().await?.handle;
    let back = existing_reverse(&handle.state(), route);
    Ok(match find(server, route, back.as_ref(), is_whole).await? {
        Ok(topics) if topics.is_empty() && is_whole => OwnTopics::staying_behind(&handle.state(), route),
        Ok(topics) => OwnTopics::condition(&topics),
        Err(error) => Some(Condition::unknown(Code::OwnTopics, error)),
    })
}

/// The request for checks does not name the reverse route.
fn existing_reverse(state: &State, name: &RouteName) -> Option<RouteName> {
    let settings = &state.routes().get(name)?.settings;
    let topology = Topology::of(state);
    let found = topology.opposite_routes(settings).find(|(other_name, other)| {
        settings.way_back_of.as_ref() == Some(*other_name) || other.settings.way_back_of.as_ref() == Some(name)
    });
    found.map(|(reverse, _)| reverse.clone())
}
