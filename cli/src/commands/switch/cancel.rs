//! `--cancel`: ends the switches in progress. If there is none, it ends a rolling switch at the source.

use std::collections::BTreeSet;

use common::command;
use common::ids::TopicName;
use model::table::SwitchPlan;
use proto::v1::{CancelSwitchRequest, ChangeReply, Route, Topic};

use super::FIND_OUT;
use super::args::SwitchArgs;
use super::select::{self, Selected};
use crate::client::{self, Admin, Fleet};
use crate::output::failure::Failure;
use crate::output::{self, print};

/// The switches of reverse routes that the command means. Empty if it means the switches in progress.
pub async fn reverse_switches(fleet: &Fleet, args: &SwitchArgs) -> Result<Vec<Selected>, Failure> {
    let all = client::lasting_routes(fleet).await?;
    let meant = Vec::from_iter(all.iter().filter(|route| args.selects(route)));
    // The leader cancels them for a failover.
    if !args.now && meant.iter().any(|route| has_switch_in_progress(route, &args.topic)) {
        return Ok(Vec::new());
    }
    let mut selected = Vec::new();
    for route in meant.into_iter().filter(|route| route.rolling_switch().is_some()) {
        let Some(reverse) = all.iter().find(|other| other.name == route.rolling_with) else { continue };
        let Some(topics) = reverse_topics(&client::topics(fleet, &reverse.name).await?, &args.topic)? else { continue };
        let plan = SwitchPlan { topics, ..args.plan(route.name.parse().map_err(Failure::failed)?) };
        selected.push(Selected::new(args, reverse.clone(), plan));
    }
    Ok(selected)
}

pub async fn switches_in_progress(fleet: &Fleet, args: &SwitchArgs) -> Result<(), Failure> {
    let (routes, _) = select::routes(fleet, args).await?;
    // A script may repeat the command that has ended a rolling switch.
    let is_switching = routes.iter().any(|route| !route.switches.is_empty() || !route.rolling_with.is_empty());
    let flags = [
        (args.now, "--now"),
        (args.dry_run, "--dry-run"),
        (args.detach, "--detach"),
        (!args.accept.is_empty() && is_switching, "--accept"),
    ];
    if let Some((_, flag)) = flags.into_iter().find(|(is_given, _)| *is_given) {
        return Err(Failure::usage(format!(
            "--cancel takes {flag} only for the route that has started a rolling switch, and has no other switch in \
             progress: see `replisome route list`"
        )));
    }
    let mut total = ChangeReply { existed: true, ..Default::default() };
    let mut cancelled = Vec::new();
    for route in routes.iter().filter(|route| args.name.is_some() || !route.switched) {
        let reply = send(fleet, &route.name, &args.topic).await?;
        total.revision = reply.revision;
        if !reply.existed {
            total.existed = false;
            cancelled.push(route.name.as_str());
        }
    }
    let done = format!("switch of route {} cancelled", cancelled.join(", "));
    print::change(fleet.format, &total, &done, "no switch is in progress")?;
    for forward in routes.iter().filter_map(Route::forward_route) {
        let finish = command!("replisome route switch {}", forward);
        let undo = finish.clone().and("--cancel");
        output::note(format!("the rolling switch continues; to finish it: {finish}; to take it back: {undo}"));
    }
    Ok(())
}

/// No topics stand for all switches of the route.
pub async fn send(
    fleet: &Fleet,
    route: &str,
    topics: impl IntoIterator<Item = &TopicName>,
) -> Result<ChangeReply, Failure> {
    let topics = topics.into_iter().map(ToString::to_string).collect();
    let request = CancelSwitchRequest { context: None, name: route.to_owned(), topics };
    let call = async |mut admin: Admin, context| {
        admin.cancel_switch(CancelSwitchRequest { context: Some(context), ..request.clone() }).await
    };
    fleet.client.change(FIND_OUT, call).await
}

fn has_switch_in_progress(route: &Route, topics: &[TopicName]) -> bool {
    let is_named = |topic: &String| topics.iter().any(|named| named.as_str() == topic);
    route.switches.iter().any(|switch| {
        !switch.is_rolling() && (topics.is_empty() || switch.topics.is_empty() || switch.topics.iter().any(is_named))
    })
}

/// The topics for the plan of the reverse route, by its rows. `named` has names of the forward route's source. `None`
/// if none of them is rolling.
fn reverse_topics(rows: &[Topic], named: &[TopicName]) -> Result<Option<BTreeSet<TopicName>>, Failure> {
    let is_copy_of = |row: &Topic, name: &TopicName| row.target_topic == name.as_str();
    let returns = |row: &Topic| row.rolling || row.returns_at_cancel;
    let is_meant = |row: &Topic| returns(row) && (named.is_empty() || named.iter().any(|name| is_copy_of(row, name)));
    if !rows.iter().any(|row| row.rolling && is_meant(row)) {
        return Ok(None);
    }
    if let Some(name) = named.iter().find(|name| !rows.iter().any(|row| returns(row) && is_copy_of(row, name))) {
        return Err(Failure::conflict(format!("topic {name} is not in the rolling switch: leave it out of --topic")));
    }
    if rows.iter().all(|row| row.switched || is_meant(row)) {
        return Ok(Some(BTreeSet::new()));
    }
    let topics = rows.iter().filter(|row| is_meant(row)).map(|row| row.topic.parse::<TopicName>());
    Ok(Some(topics.collect::<Result<_, _>>().map_err(Failure::failed)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_topics_of_the_rolling_switch_return_and_the_whole_reverse_route_if_it_has_no_others() {
        let row = |name: &str, rolling| Topic {
            topic: format!("w.{name}"),
            target_topic: name.into(),
            rolling,
            ..Topic::default()
        };
        let rows = [row("a", true), row("b", true), row("moved", false)];
        let names = |text: &str| Vec::from_iter(text.split_whitespace().map(|name| TopicName::new(name).unwrap()));
        for (count, named, expected) in [
            (2, "", Some("")),
            (2, "a b", Some("")),
            (2, "a", Some("w.a")),
            (3, "", Some("w.a w.b")),
            (3, "moved", None),
        ] {
            let expected = expected.map(|text| BTreeSet::from_iter(names(text)));
            assert_eq!(reverse_topics(&rows[..count], &names(named)), Ok(expected), "{named}");
        }
        assert!(reverse_topics(&rows, &names("a moved")).is_err());
        let table = Topic { returns_at_cancel: true, ..row("table", false) };
        let rows = [row("a", true), table, row("moved", false)];
        assert_eq!(reverse_topics(&rows[..2], &[]), Ok(Some(BTreeSet::new())));
        assert_eq!(reverse_topics(&rows, &[]), Ok(Some(BTreeSet::from_iter(names("w.a w.table")))));
    }
}
