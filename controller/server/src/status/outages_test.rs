use kafka_core::error::{ErrorKind, Suspect};

use super::*;
use crate::base::reachability::Reachability;

const LOST_MS: i64 = 1_000;

fn route(name: &str, source: &str, target: &str) -> Route {
    Route {
        name: name.into(),
        source: source.into(),
        target: target.into(),
        partitions: 1,
        lag_records: 125,
        lag_state: "current".into(),
        recovery_point_ms: Some(1_699_999_996_000),
        source_seen_ms: Some(1_700_000_000_000),
        ..Route::default()
    }
}

fn error(kind: ErrorKind) -> Error {
    Error::new(kind, "host:1: Connection refused").with_suspect(Suspect::BootstrapServers)
}

fn unreachable(clusters: &[&str]) -> Responses {
    let mut responses = Responses::default();
    for name in clusters {
        responses.note(name.parse().unwrap(), Reachability::NoBroker(error(ErrorKind::Unreachable)));
        responses.lost_ms.insert(name.parse().unwrap(), LOST_MS);
    }
    responses
}

fn copying_at(routes: &[&str], at_ms: i64) -> CopyingRoutes {
    let reached = BySide { source: Some(at_ms), target: Some(at_ms) };
    CopyingRoutes(routes.iter().map(|name| (name.to_string(), reached)).collect())
}

fn copying(routes: &[&str]) -> CopyingRoutes {
    copying_at(routes, LOST_MS + 1)
}

/// The only problem while the leader cannot reach cluster `west`.
fn problem(routes: &[Route], copying_routes: &[&str]) -> Condition {
    let mut problems = Outages::new(&unreachable(&["west"]), routes, &copying(copying_routes)).conditions();
    assert_eq!(problems.len(), 1, "{problems:?}");
    problems.remove(0)
}

#[test]
fn a_lost_source_has_the_loss_of_its_routes_and_the_command() {
    let routes = [route("a", "west", "east"), route("b", "west", "east"), route("c", "north", "east")];
    let Condition { detail: what, remedy, .. } = problem(&routes, &["c"]);
    assert_eq!(
        what,
        "cluster west does not respond; a failover of routes a, b to cluster east would lose about 250 records, as \
         of 2023-11-14T22:13:20Z, plus any number of later or uncounted ones (all writes up to \
         2023-11-14T22:13:16Z are copied, no groups kept)"
    );
    assert_eq!(
        remedy,
        "check its brokers and the network (host:1: Connection refused); if it is lost, fail over to cluster east: \
         `replisome route failover --from west --to east`; see docs/failover.md"
    );
    let many = Vec::from_iter((0..500).map(|number| route(&format!("r{number}"), "west", "east")));
    assert!(problem(&many, &[]).detail.contains("routes r0, r1, r2, r3, r4 and 495 more to"));
}

#[test]
fn other_outages_have_their_own_text_and_suggest_no_failover() {
    let from = route("a", "west", "east");
    let to = route("back", "east", "west");
    let switched = Route { switched: true, ..from.clone() };
    let writing = Route { records_per_second: Some(9), ..to.clone() };
    let new = Route { partitions: 0, ..from.clone() };
    for (problem, expected) in [
        (
            problem(&[switched, to.clone()], &[]),
            "route a is already switched away from it; route back cannot copy to it",
        ),
        (problem(&[to], &["back"]), "does not respond; route back cannot copy to it (lag: 125)"),
        (problem(&[writing], &["back"]), "but workers have reached it"),
        (problem(&[from], &["a"]), "but workers have reached it"),
        (problem(&[new], &[]), "bootstrap.servers"),
    ] {
        assert!(problem.detail.contains(expected) && !problem.remedy.contains("route failover"), "{problem:?}");
    }
}

#[test]
fn reports_from_before_the_loss_give_no_advice() {
    let routes = [route("a", "west", "east"), Route { records_per_second: Some(9), ..route("back", "east", "west") }];
    let problems =
        Outages::new(&unreachable(&["west"]), &routes, &copying_at(&["a", "back"], LOST_MS - 1)).conditions();
    let [Condition { detail, remedy, .. }] = &problems[..] else { panic!("{problems:?}") };
    assert!(detail.contains("no worker is known to have reached it since") && !remedy.contains("failover"), "{remedy}");
}

#[test]
fn no_failover_to_an_unreachable_target_is_suggested() {
    let routes = [route("a", "west", "east")];
    let problems = Outages::new(&unreachable(&["east", "west"]), &routes, &copying(&[])).conditions();
    let remedy = &problems[1].remedy;
    assert!(remedy.contains("east does not respond either") && !remedy.contains("route failover"), "{remedy}");
}

#[test]
fn a_refused_login_one_lost_broker_and_an_unused_cluster_are_no_outage() {
    let mut clusters = unreachable(&["unused"]);
    clusters.note("west".parse().unwrap(), Reachability::NoBroker(error(ErrorKind::Authentication)));
    clusters.note("east".parse().unwrap(), Reachability::SomeBrokers);
    assert_eq!(Outages::new(&clusters, &[route("a", "west", "east")], &copying(&[])).conditions(), []);
}

#[test]
fn a_kdc_that_is_down_is_no_reason_for_a_failover() {
    let error = Error::new(ErrorKind::Unreachable, "no KDC responds").with_suspect(Suspect::Kdc);
    let mut clusters = Responses::default();
    clusters.note("west".parse().unwrap(), Reachability::NoBroker(error));
    assert_eq!(Outages::new(&clusters, &[route("a", "west", "east")], &copying(&[])).conditions(), []);
}

#[test]
fn only_what_follows_from_an_outage_disappears() {
    let clusters = unreachable(&["west"]);
    let routes = [route("a", "west", "east"), route("b", "west", "east"), route("c", "north", "east")];
    let outages = Outages::new(&clusters, &routes, &copying(&[]));
    let errors = [("a", ErrorKind::Unreachable), ("b", ErrorKind::TopicDenied), ("c", ErrorKind::Unreachable)];
    let failure = |route, kind| {
        Condition::failed(Code::InspectionFailed, "", "").on_route(route).with_request_error(&error(kind))
    };
    assert_eq!(errors.map(|(route, kind)| outages.explains_request(&failure(route, kind))), [true, false, false]);

    let stall = |side| Stall {
        exclusions: Vec::new(),
        route: "a".parse().unwrap(),
        topic: "t".parse().unwrap(),
        partition: None,
        reason: Reason::Unreachable { side, error: String::new() },
        similar: Vec::new(),
        restore: None,
    };
    assert!(outages.explains(&stall(Side::Source)));
    assert!(!outages.explains(&stall(Side::Target)));
    assert!(!Outages::new(&clusters, &routes, &copying(&["b"])).explains(&stall(Side::Source)));
}
