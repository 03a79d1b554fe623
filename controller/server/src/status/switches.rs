//! Switches that need an operator, for `status`.

use common::command;
use common::ids::RouteName;
use common::shell::Command;
use model::condition::{Code, Condition};
use model::switch::reverse;
use model::table::{State, Switch};

use crate::base::switches::SwitchRuns;

/// Interrupted switches, and detached ones that cannot continue.
pub fn conditions(state: &State, runs: &SwitchRuns) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for (name, route) in state.routes() {
        for switch in &route.switches {
            let run = runs.of(switch.id);
            let is_stuck = if is_advanced_by_leader(switch) { run.failure().is_some() } else { run.is_interrupted() };
            if is_stuck {
                conditions.push(condition(state, name, switch, run.failure()));
            }
        }
    }
    conditions
}

/// Whether a switch goes on without requests. Nobody expects the start of a rolling switch to stop the copy, so the
/// leader ends its pause.
pub fn is_advanced_by_leader(switch: &Switch) -> bool {
    switch.plan.detached || switch.plan.starts_rolling() && switch.pause.is_some()
}

fn condition(state: &State, route: &RouteName, switch: &Switch, failure: Option<String>) -> Condition {
    let verb = if is_advanced_by_leader(switch) { "cannot continue" } else { "was interrupted" };
    let effect = match switch.pause {
        Some(_) if state.rolling_partner(route).is_some() => "new records of its topics do not reach its target",
        Some(_) => "its topics are not copied in either direction",
        None => "the route still copies",
    };
    let code = if switch.pause.is_some() { Code::SwitchLeftPaused } else { Code::SwitchInterrupted };
    let cause = failure.map(|failure| format!(": {failure}")).unwrap_or_default();
    let plan = &switch.plan;
    let of_switch = |command: Command| command.with_operands([route]).with("--topic", joined(&plan.topics));
    let verb_command =
        if plan.is_failover() { command!("replisome route failover") } else { command!("replisome route switch") };
    let reverse_route = Some(&plan.reverse_route)
        .filter(|reverse_route| reverse_route.as_str() != reverse::default_name(route.as_str()));
    let finish = of_switch(verb_command).with("--back", reverse_route);
    let finish =
        if plan.starts_rolling() { finish.and("--rolling") } else { finish }.with("--accept", joined(&plan.accepted));
    let cancel = of_switch(command!("replisome route switch")).and("--cancel");
    Condition::failed(
        code,
        format!("its switch {verb} in the state {}, and {effect}{cause}", switch.state()),
        format!("finish it: {finish}; or cancel it: {cancel}"),
    )
    .on_route(route)
}

/// The value of a flag that takes a list. `None` without values.
fn joined(values: impl IntoIterator<Item = impl ToString>) -> Option<String> {
    let values = Vec::from_iter(values.into_iter().map(|value| value.to_string()));
    (!values.is_empty()).then(|| values.join(","))
}
