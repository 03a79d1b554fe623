//! What an operator reads before and after a failover.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, Link, TIMEOUT, items};
use replisome_tests::groups::{wait_for_state, write_ledger};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared, shared_with_users};
use replisome_tests::load::{Load, Pace, STEADY, fill, millis_ago};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::Proxy;
use replisome_tests::socket_client::{Operation, Resource, SocketClient};
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::{Value, json};

use crate::console::Console;

const ROUND_TRIP: Duration = Duration::from_millis(200);

/// Adds a route for the topic with its name, from a source behind a proxy.
fn add_route_behind(fleet: &Fleet, proxy: &Proxy, name: &str) {
    fleet.ok(&["cluster", "add", "west", "--bootstrap", proxy.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", shared().1.bootstrap()]);
    fleet.ok(&["route", "add", name, "--source", "west", "--target", "east", "--include", name]);
}

fn row(fleet: &Fleet, route: &str) -> Value {
    let routes = fleet.json(&["route", "list"]);
    items(&routes).iter().find(|row| row["name"] == route).expect("the route exists").clone()
}

#[track_caller]
fn wait_for_readiness(fleet: &Fleet, route: &str, state: &str, codes: &[&str]) {
    let expected = json!({"state": state, "codes": codes, "standby": true});
    wait::until_true(&format!("route {route} is {expected}"), TIMEOUT, || {
        let found = row(fleet, route)["readiness"].take();
        wait::observe(&found);
        found == expected
    });
}

fn millis(time: &Value) -> i64 {
    time.as_str().expect("a time").parse::<jiff::Timestamp>().expect("a time").as_millisecond()
}

#[test]
fn the_rpo_is_not_below_the_true_one_in_a_loss_under_load() {
    lose_source_under_load("rpo-once", 1);
}

#[test]
fn the_rpo_is_never_below_the_true_one_in_twenty_losses() {
    lose_source_under_load("rpo-often", 20);
}

/// The true RPO is the time from the first record that the target lacks to the loss. The broker sets the timestamps.
fn lose_source_under_load(name: &str, losses: u64) {
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(name, 2, &[("message.timestamp.type", "LogAppendTime")]);
    let proxy = Proxy::to(west.bootstrap());
    let mut fleet = Fleet::prepare(1, 1).behind_relays();
    fleet.start_all();
    add_route_behind(&fleet, &proxy, name);
    fleet.wait_until_copying(2);
    let loss = || row(&fleet, name)["failover_loss"].take();
    let idle =
        wait::until("the idle route has an RPO", TIMEOUT, || Some(loss()).filter(|loss| loss["seconds"].is_number()));
    assert!(idle["records"] == 0 && idle["seconds"].as_f64() > Some(0.0), "{idle}");

    proxy.delay(ROUND_TRIP);
    fleet.set_link(0, Link { round_trip: ROUND_TRIP, bits_per_second: None });
    let load = Load::start(west.bootstrap(), &[(name, 0), (name, 1)], Pace { interval: 2 * STEADY.interval, ..STEADY });
    let mut outages = Vec::new();
    for number in 0..losses {
        let restored_ms = millis_ago(Duration::ZERO);
        wait::until_true("the route has caught up", TIMEOUT, || {
            let loss = loss();
            let has_caught_up =
                loss["recovery_point"].is_string() && millis(&loss["recovery_point"]) > restored_ms + 3_000;
            has_caught_up && loss["lower_bound"] == false
        });
        // Each loss meets another phase of the reports.
        wait::pass(Duration::from_millis(number * 50));
        let before = loss();
        assert!(before["records"].as_u64() > Some(0), "{before}");
        proxy.set_down(true);
        let lost_ms = millis_ago(Duration::ZERO);
        let at_loss = loss();
        let noticed = wait::until("the fleet notices the loss", TIMEOUT, || {
            Some(loss()).filter(|loss| loss["lower_bound"] == true && loss["recovery_point"].is_string())
        });
        let copied = Admin::new(east.bootstrap()).ends(&[name]);
        outages.push((lost_ms, [at_loss, noticed].map(|loss| millis(&loss["recovery_point"])), copied));
        proxy.set_down(false);
    }
    load.stop();

    let records = contents::read(west.bootstrap(), name);
    for (lost_ms, recovery_points, copied) in outages {
        let missing = records.iter().filter(|record| record.offset >= copied[&(name.to_owned(), record.partition)]);
        let true_ms = lost_ms - missing.filter_map(|record| record.timestamp).min().expect("the load went on");
        let [at_loss, noticed] = recovery_points.map(|point_ms| lost_ms - point_ms);
        eprintln!("RPO in ms: true {true_ms}, reported at the loss {at_loss}, and once it was noticed {noticed}");
        assert!(true_ms <= at_loss.min(noticed));
    }
}

#[scenario(in_ci)]
fn a_new_leader_gives_no_advice_from_reports_that_are_older_than_the_loss() {
    const NAME: &str = "outlook-old-reports";
    Admin::new(shared().0.bootstrap()).create_topic(NAME, 1, &[]);
    let proxy = Proxy::to(shared().0.bootstrap());
    let mut fleet = Fleet::start(1, 1);
    add_route_behind(&fleet, &proxy, NAME);
    fleet.wait_until_copying(1);
    wait::until_true("the route has an RPO", TIMEOUT, || row(&fleet, NAME)["failover_loss"]["seconds"].is_number());
    fleet.kill_controllers();
    proxy.set_down(true);
    fleet.start_controllers();
    wait::until_true("the status suggests a failover", TIMEOUT, || {
        let problems = fleet.json_or_none(&["status"]).map(|status| status["problems"].to_string()).unwrap_or_default();
        assert!(!problems.contains("no route needs a failover"), "{problems}");
        problems.contains("route failover --from west --to east")
    });
}

#[test]
fn a_standby_without_users_and_acls_is_not_ready_in_each_view_and_other_routes_cause_no_alarm() {
    const NAME: &str = "ready-pay";
    const METRIC: &str = "replisome_route_failover_ready";
    let west = shared_with_users();
    let east = &KafkaCluster::start("standby", Options { users: &[("admin", "secret")], ..Options::default() });
    let [source, target] = [west, east].map(|cluster| SocketClient::connect(cluster.bootstrap()));
    let grant = |client: &SocketClient| {
        client.create_user(NAME, "secret");
        client.allow(NAME, &[Operation::Write], Resource::Topic, &["ready-*"]);
        client.allow(NAME, &[Operation::Write], Resource::TransactionalId, &[NAME]);
    };
    grant(&source);
    let fleet = Fleet::start(1, 1);
    for (route, flags) in [
        (NAME, &["--groups", NAME][..]),
        ("ready-renamed", &["--rename", "west.{topic}"]),
        ("ready-feed", &["--purpose", "feed"]),
    ] {
        source.create_topic(route, 1, &[]);
        fill(west.bootstrap(), route, 1, 10, 0);
        Admin::new(west.bootstrap()).commit(route, route, 0, 5, "");
        fleet.add_route(route, west, east, &[&["--include", route, "--acls", "off"], flags].concat());
    }

    let codes = ["acls-missing", "users-missing"];
    wait_for_readiness(&fleet, NAME, "not-ready", &codes);
    assert_eq!(row(&fleet, "ready-feed")["readiness"]["standby"], false);
    let status = fleet.ok(&["status"]).stdout;
    let line = status.lines().nth(1).expect("a second line");
    assert!(line.starts_with("not ready: failover of route ready-pay (acls-missing, users-missing); RPO"), "{status}");
    let probe = fleet.controllers[0].probe();
    wait::until_true("only the standby has the metric", TIMEOUT, || {
        let series = [NAME, "ready-renamed", "ready-feed"].map(|route| probe.sum(METRIC, route));
        series == [Some(0.0), None, None]
    });
    let page = Console::start(&fleet, &[]).get("");
    assert!(page.find("not ready").expect("the verdict") < page.find(r#"id="problems""#).expect("the problems"));
    let dry_run = || fleet.cli(&["route", "failover", NAME, "--dry-run"]).stdout;
    assert!(dry_run().starts_with("not ready (acls-missing, users-missing): nothing stops the failover"));

    // A dry run renews the results, in both directions.
    grant(&target);
    wait::until_true("the brokers have applied that", TIMEOUT, || dry_run().starts_with("ready: "));
    assert_eq!(row(&fleet, NAME)["readiness"]["state"], "ready");
    wait::until_true("the metric follows", TIMEOUT, || probe.sum(METRIC, NAME) == Some(1.0));
    Admin::new(west.bootstrap()).commit("ready-forgotten", NAME, 0, 5, "");
    assert!(dry_run().starts_with("not ready (groups-unselected)"));
    assert_eq!(row(&fleet, NAME)["readiness"]["codes"], json!(["groups-unselected"]));
}

#[test]
fn an_excluded_changelog_makes_a_route_not_ready_and_a_failover_names_what_is_transactional() {
    const NAME: &str = "torn";
    let (west, east) = shared();
    let admin = Admin::new(west.bootstrap());
    for topic in ["torn.transfers", "torn.plain", "torn-ledger-sums-changelog"] {
        admin.create_topic(topic, 1, &[]);
    }
    write_ledger(west.bootstrap(), "torn.transfers", 2);
    fill(west.bootstrap(), "torn.plain", 1, 10, 0);
    admin.commit("torn-ledger", "torn.transfers", 0, 0, "");
    admin.commit("torn-mail", "torn.plain", 0, 0, "");
    let mut fleet = Fleet::start(1, 1);
    let flags =
        ["--include", r"torn\..*", "--exclude", ".*-changelog", "--groups", "torn-.*", "--offsets", "identical"];
    fleet.add_route(NAME, west, east, &flags);
    wait_for_readiness(&fleet, NAME, "not-ready", &["changelogs-excluded"]);
    fleet.ok(&["topic", "add", "--route", NAME, "torn-ledger-sums-changelog"]);
    wait_for_readiness(&fleet, NAME, "ready", &[]);
    fleet.ok(&["route", "wait", NAME]);
    wait_for_state(&fleet, &["torn-ledger", "torn-mail"].map(str::to_owned), "synced");

    // Without a worker, a lag is more than traffic, in the console too.
    fleet.workers[0].stop(TIMEOUT);
    fill(west.bootstrap(), "torn.plain", 1, 10, 0);
    wait::until_true("the leader sees the lag", TIMEOUT, || row(&fleet, NAME)["lag"] == 10);
    fleet.cli(&["route", "switch", NAME, "--dry-run"]).expect(4, &["would be refused"]);
    let page = Console::start(&fleet, &[]).get("switch?route=torn");
    assert!(page.contains("A switch would be refused"), "{page}");

    let failover = fleet.json(&["route", "failover", NAME]);
    let named = items(&failover["checks"]).iter().filter(|check| check["code"] == "transactions-torn");
    assert_eq!(
        Value::from_iter(named.map(|check| check["names"].clone())),
        json!([["torn.transfers"], ["torn-ledger"]])
    );
}

#[scenario]
fn a_failover_of_a_transactional_changelog_is_described_truthfully() {
    const NAME: &str = "outlook-store-changelog";
    let started_at = Instant::now();
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(NAME, 1, &[]);
    let yesterday =
        SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is right") - Duration::from_hours(24);
    let record = NewRecord::new(0, "key", "value");
    let old = NewRecord { timestamp: Some(yesterday.as_millis() as i64), ..record.clone() };
    Producer::new(west.bootstrap()).send_all(NAME, [&old]);
    let mut fleet = Fleet::start(1, 1);
    fleet.add_route(NAME, west, east, &["--include", NAME]);
    fleet.ok(&["route", "wait", NAME]);
    let warns_of_state = |command: &[&str]| fleet.cli(command).stdout.contains("application.id");
    assert!(warns_of_state(&["route", "switch", NAME, "--dry-run", "--now"]));
    assert!(!warns_of_state(&["route", "switch", NAME, "--dry-run"]));
    assert!(!warns_of_state(&["status"]));

    let producer = Producer::transactional(west.bootstrap(), NAME);
    producer.begin();
    producer.send_all(NAME, [&record]);
    let rpo = wait::until("the open transaction counts", TIMEOUT, || {
        fleet.json(&["route", "describe", NAME])["failover_loss"]["seconds"].as_f64().filter(|seconds| *seconds > 1.0)
    });
    assert!(rpo < started_at.elapsed().as_secs_f64(), "{rpo} s");

    // One record is missing, and its marker.
    fleet.workers[0].kill();
    producer.commit();
    wait::until_true("the leader sees both", TIMEOUT, || fleet.json(&["route", "describe", NAME])["lag"] == 2);
    let failover = fleet.ok(&["route", "switch", NAME, "--now"]).to_string();
    assert!(failover.contains("about 2 records") && !failover.contains("at least"), "{failover}");
    assert!(failover.contains("plus any number of later"), "{failover}");

    for command in
        [&["route", "list"][..], &["route", "describe", NAME], &["topic", "list"], &["assignment", "list"], &["status"]]
    {
        let table = fleet.ok(command).stdout;
        assert!(table.contains("switched") && !table.contains("paused"), "{table}");
    }
    assert_eq!(fleet.json(&["route", "describe", NAME])["state"], "paused");
    assert_eq!(fleet.json(&["status"])["partitions"]["paused"], 1);
}
