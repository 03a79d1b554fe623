//! One harm has one code in each view, and a healthy route has none.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::proxy::Proxy;
use replisome_tests::{load, wait};
use scenario::scenario;
use serde_json::{Value, json};

use crate::console::Console;

const CODE: &str = "copies-deleted";

fn with_code(rows: &Value) -> Option<Value> {
    rows.as_array()?.iter().find(|row| row["code"] == CODE).cloned()
}

/// Other tests give the shared source a quota for a while.
fn outlook_of(route: &Value) -> Value {
    let codes = route["failover_loss"]["codes"].as_array().into_iter().flatten();
    codes.filter(|code| **code != "quotas-missing").cloned().collect()
}

#[test]
fn a_standby_finds_deleted_copies_by_itself_and_each_view_shows_them() {
    let (west, east) = shared();
    let [harmed, healthy] = ["viewed-harmed", "viewed-healthy"];
    let fleet = Fleet::start(1, 1);
    for topic in [harmed, healthy] {
        Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
        load::fill(west.bootstrap(), topic, 1, 100, 0);
        fleet.add_route(topic, west, east, &["--include", topic]);
    }
    fleet.wait_until_caught_up(west.bootstrap(), &[harmed, healthy]);
    Admin::new(east.bootstrap()).delete_records(harmed, 0, 40);

    let problem = wait::until("status has the loss", 3 * TIMEOUT, || with_code(&fleet.json(&["status"])["problems"]));
    let fields = json!([problem["severity"], problem["state"], problem["routes"], problem["topics"]]);
    assert_eq!(fields, json!(["critical", "failed", [harmed], [harmed]]));
    assert!(problem["since"].is_string(), "{problem}");

    let outlook = |route| outlook_of(&fleet.json(&["route", "describe", route]));
    assert_eq!([outlook(harmed), outlook(healthy)], [json!([CODE]), json!([])]);
    let described = fleet.ok(&["route", "describe", harmed]);
    assert!(described.stdout.contains("would lose the copies that cluster east does not keep"), "{described}");
    assert_eq!(with_code(&fleet.json(&["route", "plan", harmed])).expect("a row")["topic"], harmed);
    let tried = fleet.cli(&["route", "switch", harmed, "--dry-run", "-o", "json"]);
    assert_eq!(with_code(&tried.json()["checks"]).expect("a check")["result"], "stop");
    let last_line = "more than traffic is in the way, so stopping the applications is not enough";
    assert!(tried.stderr.trim_end().ends_with(last_line), "{tried}");
    let series = format!(r#"replisome_condition{{code="{CODE}",route="{harmed}""#);
    wait::until_true("the metric has the code", TIMEOUT, || {
        fleet.controllers[0].probe().get("/metrics").is_some_and(|(_, text)| text.contains(&series))
    });
    let console = Console::start(&fleet, &[]);
    assert!(console.get(&format!("route?route={harmed}")).contains(CODE));

    fleet.ok(&["route", "update", healthy, "--rate-limit", "1KiB"]);
    wait::until_true("a dry run finds records in flight", TIMEOUT, || {
        load::fill(west.bootstrap(), healthy, 1, 20, 1_000);
        let tried = fleet.cli(&["route", "switch", healthy, "--dry-run"]);
        tried.code == 4 && tried.stderr.starts_with("would wait: only traffic is in the way")
    });
}

#[scenario]
fn a_new_leader_without_the_source_knows_that_the_target_keeps_less() {
    let (west, east) = shared();
    let topic = "viewed-shorter";
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[("retention.ms", "-1")]);
    Admin::new(east.bootstrap()).create_topic(topic, 1, &[("retention.ms", "3600000")]);
    load::fill(west.bootstrap(), topic, 1, 10, 0);
    let proxy = Proxy::to(west.bootstrap());
    let mut fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", proxy.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);
    fleet.ok(&["route", "add", topic, "--source", "west", "--target", "east", "--include", topic]);
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);

    fleet.kill_controllers();
    Admin::new(east.bootstrap()).grow_topic(topic, 2);
    proxy.set_down(true);
    fleet.start_controllers();
    wait::until_true("the outlook has the loss", 2 * TIMEOUT, || {
        let route = fleet.json_or_none(&["route", "describe", topic]);
        route.is_some_and(|route| outlook_of(&route) == json!(["target-wider", "target-keeps-less"]))
    });
    let notes = fleet.json(&["status"])["notes"].to_string();
    assert!(notes.contains("(target-wider)"), "{notes}");

    let has_loss = || {
        let tried = fleet.cli(&["route", "switch", topic, "--now", "--dry-run", "-o", "json"]).json();
        tried["checks"].as_array().expect("the checks").iter().any(|check| check["code"] == "target-keeps-less")
    };
    assert!(has_loss());
    Admin::new(east.bootstrap()).replace_topic_configs(topic, &[("retention.ms", "-1")]);
    wait::until_true("the remedy ends the loss without the source", TIMEOUT, || !has_loss());
}
