use common::config::{ClientProperties, ClusterConfig, NameFilter, RouteSettings};
use common::ids::{ClusterName, FleetId, FleetIncarnation, Partition, TopicId};
use model::table::{Command, Envelope, PartitionFacts, SwitchCommand, TopicFacts};

use super::*;
use crate::fixtures::{settings, topic};

fn name(name: &str) -> RouteName {
    RouteName::new(name).unwrap()
}

fn cluster(name: &str) -> ClusterName {
    ClusterName::new(name).unwrap()
}

fn id(number: u128) -> TopicId {
    TopicId(uuid::Uuid::from_u128(number))
}

fn apply(state: &mut State, command: Command) {
    let revision = state.revision().next();
    let envelope = Envelope { request: None, actor: "test".into(), address: None, time_ms: 0, command };
    state.apply(revision, envelope).unwrap();
}

/// A table with routes between clusters `a`, `b`, `c` and others: name, source, target, and the pattern of topics.
fn table(routes: &[(&str, &str, &str, &str)]) -> State {
    let mut state = State::new(FleetId::new("f").unwrap(), FleetIncarnation::default());
    for name in ["a", "b", "c", "other-a", "other-b"] {
        let config = ClusterConfig { name: cluster(name), properties: ClientProperties::default() };
        apply(&mut state, Command::AddCluster(config));
    }
    for (route, source, target, include) in routes {
        let filter = NameFilter { include: vec![(*include).to_owned()], exclude: Vec::new() };
        let settings = RouteSettings { source: cluster(source), target: cluster(target), filter, ..settings() };
        apply(&mut state, Command::AddRoute { route: name(route), settings });
    }
    state
}

/// What a look finds: a topic that can be copied, with its ids on both sides.
fn found(state: &State, route: &str, source: &str, target: &str, ids: (u128, u128)) -> TopicReport {
    let facts = TopicFacts { source_topic_id: id(ids.0), target_topic_id: id(ids.1), partitions: 1 };
    let new = PartitionFacts { stored_epoch: Default::default(), start: common::offsets::StartPosition::Earliest };
    TopicReport {
        route: name(route),
        incarnation: state.routes()[&name(route)].incarnation,
        seen: state.revision(),
        leader_racks: None,
        topic: topic(source),
        target: topic(target),
        finding: Finding::Ready { facts, new_partitions: [(Partition(0), new)].into(), extra_partitions: None },
    }
}

/// Lets a look of a route find a topic. Returns why it has to wait, if it has.
fn inspect(state: &mut State, route: &str, source: &str, target: &str, ids: (u128, u128)) -> Option<String> {
    let mut inspection = Inspection::default();
    inspection.reports.push(found(state, route, source, target, ids));
    hold_back(state, &name(route), &mut inspection, false);
    let reason = inspection.reports.iter().find_map(|report| match &report.finding {
        Finding::Waiting(reason) => Some(reason.to_string()),
        Finding::Ready { .. } => None,
    });
    assert_eq!(reason.is_some(), inspection.stop.contains(&topic(source)));
    apply(state, Command::ReportTopics(inspection.reports));
    reason
}

#[test]
fn of_two_routes_in_opposite_directions_the_newer_one_waits() {
    let mut state = table(&[("ab", "a", "b", ".*"), ("ba", "b", "a", ".*")]);
    let reason =
        inspect(&mut state, "ba", "t", "t", (2, 1)).expect("it waits though the other route has not looked yet");
    assert!(reason.contains("route ab") && reason.contains("cluster a"), "{reason}");
    assert_eq!(inspect(&mut state, "ab", "t", "t", (1, 2)), None);
}

#[test]
fn a_topic_that_is_copied_already_comes_before_a_new_one_of_an_older_route() {
    let mut state = table(&[("ab", "a", "b", "none"), ("ba", "b", "a", "t")]);
    assert_eq!(inspect(&mut state, "ba", "t", "t", (2, 1)), None);
    assert!(inspect(&mut state, "ab", "t", "t", (1, 2)).is_some_and(|reason| reason.contains("route ba")));
}

#[test]
fn longer_ways_and_other_names_lead_back_too() {
    let mut state = table(&[("ab", "a", "b", "none"), ("bc", "b", "c", "u"), ("ca", "c", "a", "none")]);
    assert_eq!(inspect(&mut state, "ab", "t", "u", (1, 2)), None);
    assert_eq!(inspect(&mut state, "bc", "u", "u", (2, 3)), None);
    assert_eq!(inspect(&mut state, "ca", "u", "copy-of-t", (3, 4)), None, "it ends there");
    let reason = inspect(&mut state, "ca", "v", "t", (5, 1));
    assert_eq!(reason, None, "it begins there");
    let mut state = table(&[("ab", "a", "b", "none"), ("bc", "b", "c", "u"), ("ca", "c", "a", "none")]);
    inspect(&mut state, "ab", "t", "u", (1, 2));
    let reason = inspect(&mut state, "ca", "u", "t", (3, 1)).expect("a loop");
    assert!(reason.contains("route ab, then bc"), "{reason}");
}

#[test]
fn one_cluster_under_two_names_is_recognised_by_its_topics() {
    let mut state = table(&[("ab", "a", "b", "t"), ("ba", "other-b", "other-a", "t")]);
    assert_eq!(inspect(&mut state, "ab", "t", "t", (1, 2)), None);
    assert!(inspect(&mut state, "ba", "t", "t", (2, 1)).is_some());
}

#[test]
fn what_is_paused_removed_or_left_out_leads_nowhere() {
    let mut state = table(&[("ab", "a", "b", "t"), ("ba", "b", "a", "t")]);
    inspect(&mut state, "ab", "t", "t", (1, 2));
    assert!(inspect(&mut state, "ba", "t", "t", (2, 1)).is_some());
    apply(&mut state, Command::PauseRoute { route: name("ab"), reason: String::new() });
    assert_eq!(inspect(&mut state, "ba", "t", "t", (2, 1)), None);
    let mut state = table(&[("ab", "a", "b", "t"), ("ba", "b", "a", "t")]);
    inspect(&mut state, "ab", "t", "t", (1, 2));
    apply(&mut state, Command::RemoveTopic { route: name("ab"), topic: topic("t") });
    assert_eq!(inspect(&mut state, "ba", "t", "t", (2, 1)), None);
    let mut state = table(&[("ab", "a", "b", "x"), ("ba", "b", "a", ".*")]);
    assert_eq!(inspect(&mut state, "ba", "t", "t", (2, 1)), None);
}

#[test]
fn a_reverse_route_gets_a_topic_of_the_opposite_route_by_a_switch_and_not_by_a_pause() {
    let mut state = table(&[("ab", "a", "b", ".*"), ("ba", "b", "a", ".*")]);
    let settings = RouteSettings { reverse_of: Some(name("ab")), ..state.routes()[&name("ba")].settings.clone() };
    let switch = |source| {
        Command::Switch(SwitchCommand {
            route: name("ab"),
            reverse_route: name("ba"),
            settings: settings.clone(),
            topics: [topic(source)].into(),
            named: [].into(),
            is_whole: false,
            paused: [].into(),
            left_out: [].into(),
            rolling: false,
            staying_groups: [].into(),
            returning_groups: [].into(),
            own_topics: [].into(),
            is_adopted: false,
        })
    };
    inspect(&mut state, "ab", "moved", "moved", (3, 4));
    inspect(&mut state, "ab", "t", "t", (1, 2));
    apply(&mut state, Command::PauseRoute { route: name("ab"), reason: String::new() });
    apply(&mut state, switch("moved"));
    assert!(inspect(&mut state, "ba", "t", "t", (2, 1)).is_some_and(|reason| reason.contains("not switched it")));
    apply(&mut state, switch("t"));
    assert_eq!(inspect(&mut state, "ba", "t", "t", (2, 1)), None);
}

#[test]
fn a_topic_is_copied_to_one_target_topic_by_one_route() {
    let mut state = table(&[("one", "a", "b", "t"), ("two", "a", "b", ".*"), ("three", "c", "b", ".*")]);
    assert_eq!(inspect(&mut state, "one", "t", "t", (1, 2)), None);
    assert!(inspect(&mut state, "two", "t", "t", (1, 2)).is_some_and(|reason| reason.contains("route one")));
    assert_eq!(inspect(&mut state, "three", "t", "t", (3, 2)), None, "another source's topic may be added to it");
}

#[test]
fn two_that_run_already_are_found_by_a_thorough_look() {
    let mut state = table(&[("ab", "a", "b", "t"), ("ba", "b", "a", "t")]);
    for report in [found(&state, "ab", "t", "t", (1, 2)), found(&state, "ba", "t", "t", (2, 1))] {
        apply(&mut state, Command::ReportTopics(vec![report]));
    }
    for (route, stops) in [("ab", false), ("ba", true)] {
        let mut inspection = Inspection::default();
        hold_back(&state, &name(route), &mut inspection, true);
        assert_eq!(
            (inspection.stop.len(), inspection.reports.len()),
            (usize::from(stops), usize::from(stops)),
            "{route}"
        );
    }
}
