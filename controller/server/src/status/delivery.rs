//! Routes whose target allows no exactly-once delivery. Pure.

use common::command;
use model::condition::{Code, Condition};
use proto::v1;

/// The routes that copy whole batches, but not exactly once.
pub fn conditions(routes: &[v1::Route]) -> Vec<Condition> {
    let is_limited = |route: &&v1::Route| {
        route.engine() == v1::Engine::Batches && route.delivery() == v1::Delivery::AtLeastOnce && !route.switched
    };
    let describe = |route: &v1::Route| {
        let what = format!("route {} delivers at-least-once: {}", route.name, needs_sequences(&route.target));
        let check = command!("replisome cluster check {}", route.target);
        Condition::failed(
            Code::AtLeastOnce,
            what,
            format!("expect repeated records after a failure; for what else holds there: {check}"),
        )
        .affecting([&route.name])
    };
    routes.iter().filter(is_limited).map(describe).collect()
}

pub fn needs_sequences(target: &str) -> String {
    format!(
        "cluster {target} does not return the producer ids and sequences of batches, which exactly-once delivery needs"
    )
}
