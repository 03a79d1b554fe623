//! Topics that their source has deleted. Nothing is left to copy, so they stall nothing.

use common::command;
use common::ids::{RouteName, TopicName};
use common::lag::{Basis, Lag};
use common::plural::counted_with;

use crate::condition::{Code, Condition};
use crate::leader::LeaderHandle;
use crate::state::State;

pub fn of_route(state: &State, handle: &LeaderHandle, route: &RouteName) -> Vec<Condition> {
    if state.routes().get(route).is_none_or(|route| route.switched) {
        return Vec::new();
    }
    let describe = |topic: &TopicName| {
        let reached = state.slots_of(route, topic).map(|(id, slot)| handle.reached(id, slot));
        let lag: Lag = reached.map(|reached| reached.map_or(Lag::UNKNOWN, |it| it.checkpoint().lag())).sum();
        let (code, outcome) = match lag.records() {
            0 if lag == Lag::new(0, Basis::LastKnown) => (Code::TopicDeleted, "the target keeps its copy".to_owned()),
            0 => (Code::TopicDeletedEarly, "it is not known whether all its records were copied".to_owned()),
            offsets => {
                (Code::TopicDeletedEarly, format!("{} not copied", counted_with(offsets, "offset", ["was", "were"])))
            }
        };
        let remedy = format!("to forget it: {}", command!("replisome topic remove --route {} {}", route, topic));
        let detail = format!("the source has deleted topic {topic}; {outcome}");
        Condition::failed(code, detail, remedy).on_route(route).on_topic(topic)
    };
    state.deleted_topics(route).iter().map(describe).collect()
}
