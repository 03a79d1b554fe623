//! The notes of `route add` and `route update`: the failed conditions that the plan of this change would show.

use std::time::Duration;

use common::command;
use common::ids::RouteName;
use leader::Checker;
use leader::routes::topics::acls::{Access, forecast};
use leader::routes::topics::preview::{Planned, preview};
use model::condition::{ConditionState, Note, merge_topics};
use model::table::Command;
use tokio::time::timeout;

/// A CLI waits two minutes for the response to a change, which has other checks too.
const DURATION_MAX: Duration = Duration::from_secs(20);
/// For a cluster that has stopped responding.
const TIMEOUT: Duration = Duration::from_secs(3);

pub async fn notes(checker: &Checker, route: &RouteName, command: Command) -> Vec<Note> {
    let name = route.clone();
    let Ok(preview) = checker.read_table(move |handle| preview(&handle.state(), &name, command)).await else {
        // The route is switched, or the table will reject the command.
        return Vec::new();
    };
    let settings = preview.view.settings.clone();
    let clusters = preview.view.clusters();
    let planning =
        checker.probes.send_to_both(clusters.clone(), TIMEOUT, move |source, target| preview.changes(source, target));
    let (planned, access) = tokio::join!(
        timeout(DURATION_MAX, planning),
        timeout(DURATION_MAX, Access::of_both(checker, &settings, clusters))
    );
    let (Ok(Ok(Planned { mut conditions, topics, .. })), Ok(access)) = (planned, access) else {
        let plan = command!("replisome route plan {}", route);
        return vec![Note::from(format!("the target is not compared with the source yet; to do that: {plan}"))];
    };
    conditions.extend(forecast(&settings, &topics, &access));
    conditions
        .retain(|condition| condition.state == ConditionState::Failed && condition.concerns(settings.options.purpose));
    merge_topics(conditions).iter().map(Note::from).collect()
}
