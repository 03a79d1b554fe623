//! Topics that their source has deleted. Nothing is left to copy, so they stall nothing.

use common::command;
use common::ids::{RouteName, TopicName};
use common::lag::{Basis, Lag};
use common::plural::counted_with;
use model::condition::{Code, Condition};
use model::table::State;

use crate::LeaderHandle;

pub fn of_route(state: &State, handle: &LeaderHandle, route: &RouteName) -> Vec<Condition> {
    if state.routes().get(route).is_none_or(|route| route.switched) {
        return Vec::new();
    }
    let describe = |topic: &TopicName| {
        let lags = state.partitions_of(route, topic).map(|(id, row)| match handle.reached(id, row) {
            Some(reached) => handle.without_opposite_copies(state, id, reached.next_offset, reached.checkpoint().lag()),
            None => Lag::UNKNOWN,
        });
        let lag: Lag = lags.sum();
        let detail = |outcome: &str| format!("the source has deleted topic {topic}; {outcome}");
        let remedy = format!("to forget it: {}", command!("replisome topic remove --route {} {}", route, topic));
        let condition = if lag.records() > 0 {
            let outcome = format!("{} not copied", counted_with(lag.records(), "offset", ["was", "were"]));
            Condition::failed(Code::TopicDeletedEarly, detail(&outcome), remedy)
        } else if lag == Lag::new(0, Basis::LastKnown) {
            Condition::failed(Code::TopicDeleted, detail("the target keeps its copy"), remedy)
        } else {
            Condition::unknown(Code::TopicDeletedEarly, detail("its copy may lack records")).with_remedy(remedy)
        };
        condition.on_route(route).on_topic(topic)
    };
    state.deleted_topics(route).iter().map(describe).collect()
}
