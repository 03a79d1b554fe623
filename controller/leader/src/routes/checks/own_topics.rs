//! Lists the topics of a target that a switch leaves out of the reverse route.

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use model::switch::OwnTopics;
use model::switch::target_topics::AtStart;
use model::table::{State, SwitchPlan};

use super::target_topics;
use crate::Checker;
use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::clusters::probes::TIMEOUT;

/// The topics of the target that the reverse route must leave out. The inner error is that of the target.
pub async fn find(
    checker: &Checker,
    route: &RouteName,
    reverse_route: Option<&RouteName>,
    is_whole: bool,
) -> Result<Result<BTreeSet<TopicName>, Error>, RequestError> {
    let handle = &checker.handle;
    let Some(own) = OwnTopics::of(&handle.state(), route, reverse_route, is_whole) else {
        return Ok(Ok(BTreeSet::new()));
    };
    let name = lookup::route(&handle.state(), route)?.settings.target.clone();
    let target = lookup::cluster(&handle.state(), &name)?;
    let found = checker.probes.topics(target, TIMEOUT).await.map(|topics| own.among(topics.keys().cloned()));
    Ok(found.map_err(|error| error.context(format_args!("listing the topics of cluster {name}"))))
}

/// Names them before the switch, and those that join a rolling switch instead.
pub async fn check(checker: &Checker, route: &RouteName, plan: &SwitchPlan) -> Result<Vec<Condition>, RequestError> {
    let handle = &checker.handle;
    let reverse_route = existing_reverse(&handle.state(), route);
    let at_start = async {
        if plan.starts_rolling() {
            target_topics::at_start(checker, route, plan).await
        } else {
            Ok(Ok(AtStart::default()))
        }
    };
    let (mut topics, at_start) =
        match tokio::try_join!(find(checker, route, reverse_route.as_ref(), plan.is_whole()), at_start)? {
            (Ok(topics), Ok(at_start)) => (topics, at_start),
            (Err(error), _) | (_, Err(error)) => return Ok(vec![Condition::unknown(Code::OwnTopics, error)]),
        };
    topics.retain(|topic| !at_start.joining.contains_key(topic));
    let left_out = if topics.is_empty() && plan.is_whole() {
        OwnTopics::staying_behind(&handle.state(), route)
    } else {
        OwnTopics::condition(&topics)
    };
    Ok(left_out.into_iter().chain(at_start.condition()).collect())
}

/// The request for checks does not name the reverse route.
fn existing_reverse(state: &State, name: &RouteName) -> Option<RouteName> {
    state.routes().get(name)?;
    state.paired_routes(name).into_iter().next()
}
