//! What the leader knows about its routes without a request: from its tasks, from the reports of workers, and from the table.

use std::collections::BTreeMap;

use common::command;
use common::ids::{RouteName, TopicName};
use common::plural::counted;
use leader::LeaderHandle;
use leader::observed::incidents::{Kind, Subject};
use model::condition::{Code, Condition};
use model::table::State;

use crate::base::rolling::can_roll;

/// The conditions of all routes. Those of single topics are not merged.
pub struct CurrentConditions {
    pub of_targets: Vec<Condition>,
    /// Failed requests of tasks, which the outage of a cluster can explain.
    pub of_requests: Vec<Condition>,
}

pub fn all(handle: &LeaderHandle, state: &State) -> CurrentConditions {
    let mut conditions = incident_conditions(state, &handle.incidents(state));
    conditions.extend(handle.conditions(state));
    let purpose = |one: &Condition| Some(state.purpose(&one.scope.route.as_ref()?.parse().ok()?));
    conditions.retain(|one| purpose(one).is_none_or(|purpose| one.concerns(purpose)));
    let (of_requests, of_targets) = conditions.into_iter().partition(|one| one.request_error.is_some());
    CurrentConditions { of_targets, of_requests }
}

/// Target topics that have lost records, and those that other producers write to.
fn incident_conditions(state: &State, incidents: &BTreeMap<Subject, u64>) -> Vec<Condition> {
    let describe = |((kind, route, topic), records): (&Subject, &u64)| {
        let target = &state.topics().get(&(route.clone(), topic.clone()))?.target;
        let records = counted(*records, "record");
        let verify = command!("replisome verify --route {}", route);
        let condition = match kind {
            Kind::Lost => Condition::failed(
                Code::CopiesLost,
                format!("target topic {target} has lost {records} that it had acknowledged"),
                format!(
                    "to copy them again, set the route's offset back to the first of them, which this finds: {verify}"
                ),
            ),
            Kind::Foreign => Condition::failed(
                Code::OtherProducer,
                format!("another producer has written {records} to target topic {target}"),
                format!(
                    "stop that producer, whose records this finds: {verify}{}",
                    advice_on_moves(state, route, topic)
                ),
            ),
        };
        Some(condition.on_route(route).on_topic(topic))
    };
    incidents.iter().filter_map(describe).collect()
}

/// For a producer that has moved early in a migration. Continues a remedy.
fn advice_on_moves(state: &State, name: &RouteName, topic: &TopicName) -> String {
    if can_roll(state, name, topic) && !state.is_feed(name) {
        let switch = command!("replisome route switch {} --rolling --topic {}", name, topic);
        format!("; or let producers move one by one: {switch}")
    } else if state.rolling_of(name).is_some() {
        "; the rolling switch does not include this topic".to_owned()
    } else {
        String::new()
    }
}
