use proto::v1::{GetStatusReply, Problem};

use super::*;
use crate::commands::console::request::query::Query;

fn route(name: &str, source: &str, target: &str) -> Route {
    Route {
        name: name.to_owned(),
        source: source.to_owned(),
        target: target.to_owned(),
        state: "running".to_owned(),
        lag_records: 100,
        lag_state: "current".to_owned(),
        ..Route::default()
    }
}

fn draw(routes: Vec<Route>, problems: Vec<Problem>, clusters: &[TopologyCluster], query: &str) -> String {
    let status = GetStatusReply { routes, problems, ..GetStatusReply::default() };
    let query = Query::parse(query.as_bytes());
    let view = View { status: &status, query: &query, may_change: false };
    section(view, clusters, &selected_routes(view, clusters)).into_string()
}

fn titles(html: &str) -> Vec<&str> {
    html.split("<title>").skip(1).filter_map(|rest| rest.split('<').next()).collect()
}

fn problem(severity: &str, routes: &[&str]) -> Problem {
    Problem {
        severity: severity.to_owned(),
        routes: routes.iter().map(ToString::to_string).collect(),
        ..Problem::default()
    }
}

#[test]
fn direction_lag_and_health_are_in_words() {
    let routes = vec![
        Route { lag_state: "last-known".to_owned(), ..route("ab", "a", "b") },
        Route { switched: true, incarnation: 1, ..route("bc", "b", "c") },
        Route { incarnation: 2, ..route("cb", "c", "b") },
    ];
    let problems = vec![
        Problem { unreachable_cluster: "a".to_owned(), ..problem("critical", &["ab"]) },
        problem("warning", &[]),
        problem("info", &["cb"]),
    ];
    let expected = [
        "Cluster a: unreachable",
        "Cluster b",
        "Cluster c",
        "ab from a to b: critical, lag 100 (last known)",
        "bc from b to c: switched",
        "cb from c to b: running, lag 100",
    ];
    assert_eq!(titles(&draw(routes, problems, &[], "")), expected);
}

#[test]
fn the_one_bad_route_of_200_is_always_drawn() {
    let problems = || vec![problem("critical", &["r99"])];
    let parallel = (0..200).map(|number| route(&format!("r{number}"), "a", "b"));
    let html = draw(parallel.collect(), problems(), &[], "");
    assert_eq!(titles(&html)[2..], ["200 routes from a to b: 1 critical, lag 20,000"]);
    assert!(html.contains("lag 20k") && html.contains("?source=a&amp;target=b"), "{html}");

    let aggregate = (0..200).map(|number| route(&format!("r{number}"), &format!("c{number}"), "hub"));
    let html = draw(aggregate.collect(), problems(), &[], "");
    assert!(html.contains("r99 from c99 to hub: critical") && html.contains("Not drawn: 180 routes"), "{html}");
}

#[test]
fn aliases_share_a_box_which_selects_the_routes_of_both() {
    let cluster = |name: &str, alias: Option<&str>| TopologyCluster {
        name: name.to_owned(),
        aliases: Vec::from_iter(alias.map(str::to_owned)),
    };
    let clusters = [cluster("b", Some("b2")), cluster("b2", Some("b")), cluster("spare", None)];
    let routes = || vec![route("in", "a", "b"), route("out", "b2", "c"), route("within", "c", "c")];
    let html = draw(routes(), Vec::new(), &clusters, "cluster=b");
    assert_eq!(titles(&html)[..3], ["Cluster a", "Cluster b = b2", "Cluster c"]);
    assert!(html.contains("2 of 3 routes") && html.contains("Without a route: spare"), "{html}");

    let html = draw(routes(), Vec::new(), &clusters, "source=c&target=c");
    assert_eq!(titles(&html), ["Cluster c", "Cluster c", "within from c to c: running, lag 100"]);
}

#[test]
fn a_long_name_keeps_both_ends() {
    assert_eq!(shortened("production-kafka-eu-west-1", 126), "product…-west-1");
    assert_eq!(shortened("eu-west-1", 126), "eu-west-1");
}
