//! Records that a switch leaves at the old source are reported, and are recovered once.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::contents::Record;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{FROZEN, each, write_ledger};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{fill, millis_ago, numbered};
use replisome_tests::process::Replisome;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::Proxy;
use replisome_tests::socket_client::SocketClient;
use replisome_tests::{wait, with_both_engines};
use scenario::scenario;
use serde_json::{Value, json};

const RECOVER: &[&str] = &["route", "recover", "r", "--to", "{topic}.recovered"];

/// Route `r` from `west` to `east`. The fleet reaches both through proxies.
struct Sites {
    fleet: Fleet,
    west: Proxy,
    east: Proxy,
}

fn west() -> &'static str {
    shared().0.bootstrap()
}

fn east() -> &'static str {
    shared().1.bootstrap()
}

impl Sites {
    fn start(topics: &[&str], flags: &[&str]) -> Self {
        let sites = Self { fleet: Fleet::start(1, 1), west: Proxy::to(west()), east: Proxy::to(east()) };
        let fleet = &sites.fleet;
        fleet.ok(&["cluster", "add", "west", "--bootstrap", sites.west.bootstrap()]);
        fleet.ok(&["cluster", "add", "east", "--bootstrap", sites.east.bootstrap()]);
        fleet.ok(&[&["route", "add", "r", "--source", "west", "--target", "east"], flags].concat());
        fleet.wait_until_caught_up(west(), topics);
        // The first commit on a cluster creates its group coordinator, which can take longer than a switch waits.
        let admin = Admin::new(east());
        let other = format!("coordinator-{}", topics[0]);
        admin.create_topic(&other, 1, &[]);
        admin.commit(&other, &other, 0, 0, "");
        sites
    }

    fn list(&self) -> Value {
        self.fleet.json(&["route", "recover", "r"])
    }

    fn count(&self) -> usize {
        wait::until("the records are counted", TIMEOUT, || self.list()["stranded_records"].as_u64()) as usize
    }

    fn problems(&self) -> String {
        self.fleet.cli(&["status", "-o", "json"]).json()["problems"].to_string()
    }

    fn events(&self) -> String {
        self.fleet.json(&["event", "list", "--route", "r"]).to_string()
    }
}

/// The records of those topics that exist, without their offsets, in an order that does not depend on the topics.
fn records(cluster: &str, topics: &[&str]) -> Vec<Record> {
    let admin = Admin::new(cluster);
    let without_repairs = |topic: &&str| SocketClient::connect(cluster).read_without_repairs(topic);
    let all = topics.iter().filter(|topic| admin.partitions(topic) > 0).flat_map(without_repairs);
    let mut records: Vec<Record> = all.map(|record| Record { offset: 0, ..record }).collect();
    records.sort_by_key(|record| (record.partition, record.timestamp, record.value.clone()));
    records
}

#[track_caller]
fn assert_each_once(topic: &str, live: &str) {
    let expected = records(west(), &[topic]);
    let found = records(east(), &[live, &format!("{topic}.recovered")]);
    assert!(found == expected, "{topic}: {} records at the old source, {} at the new one", expected.len(), found.len());
}

#[scenario(in_ci)]
fn after_a_lost_site_each_record_is_once_in_the_live_or_the_recovered_topic() {
    let all @ [plain, ledger, table, unseen] = ["left-plain", "left-ledger", "left-table", "left-unseen"];
    let at_west = Admin::new(west());
    let at_east = Admin::new(east());
    let write = |cluster| {
        fill(cluster, plain, 2, 100, 0);
        write_ledger(cluster, ledger, 2);
        fill(cluster, table, 1, 30, 0);
    };
    at_west.create_topic(plain, 2, &[]);
    at_west.create_topic(ledger, 1, &[]);
    at_west.create_topic(table, 1, &FROZEN);
    write(west());
    at_west.delete_records(plain, 0, 40);
    let mut sites = Sites::start(&all[..3], &["--include", "left-.*"]);

    // The last writes of the worker are still on their way when the site is lost.
    sites.east.hold_writes(true);
    write(west());
    sites.west.set_down(true);
    sites.fleet.worker("w1").kill();
    write(west());
    at_west.grow_topic(table, 2);
    fill(west(), table, 2, 5, 0);
    at_west.create_topic(unseen, 1, &[]);
    fill(west(), unseen, 1, 7, 0);
    sites.fleet.ok(&["route", "switch", "r", "--now"]);
    assert!(sites.problems().contains("stranded records on cluster west is unknown"), "{}", sites.problems());
    assert_eq!(sites.list()["stranded_records"], Value::Null);

    let total = |cluster| each(&all, |topic| records(cluster, &[topic]).len()).iter().sum::<usize>();
    write(east());
    let written = total(west()) + 244;
    let before = at_east.ends(&[plain]);
    sites.east.hold_writes(false);
    wait::until_true("late copies arrive", TIMEOUT, || at_east.ends(&[plain]) != before);
    sites.fleet.kill_controllers();
    sites.west.set_down(false);
    sites.fleet.start_all();
    assert_eq!(sites.count(), written - total(east()));
    assert_eq!(sites.list()["at_most"], false);
    assert!(sites.problems().contains("7 in topic left-unseen"), "{}", sites.problems());
    assert!(sites.events().contains("of topic left-plain after the switch"), "{}", sites.events());
    sites.fleet.cli(&["route", "remove", "r"]).expect(4, &["stranded", "--dismiss"]);
    // The copies of the table wait for its recovery.
    wait::until_true("the other topics are copied", TIMEOUT, || total(west()) >= written - 30);
    sites.fleet.wait_until_caught_up(east(), &[plain, ledger]);
    assert_eq!(total(west()), written - 30, "late copies do not travel back");

    // A forgotten producer writes behind the copies of the reverse route. The recovery outlives all processes.
    fill(west(), plain, 2, 3, 0);
    sites.east.hold_writes(true);
    sites.fleet.cli(&[RECOVER, &["--timeout", "8s"]].concat()).expect(7, &["continues"]);
    assert!(!sites.fleet.ok(&["route", "export"]).stdout.contains("recovery-"));
    let mut waiting = Replisome::start([RECOVER, &["--controllers", &sites.fleet.addresses().join(",")]].concat());
    waiting.wait_for_output("copying stranded records", TIMEOUT);
    sites.fleet.kill_controllers();
    sites.fleet.worker("w1").kill();
    waiting.wait_for_output("no controller leads", TIMEOUT);
    sites.fleet.start_all();
    sites.east.hold_writes(false);
    waiting.wait_for_code(0, TIMEOUT);
    fill(west(), plain, 1, 4, 0);
    assert_eq!(sites.fleet.json(RECOVER)["recovered_records"], 4);
    assert_eq!(sites.fleet.json(RECOVER)["recovered_records"], 0);
    assert!(!sites.problems().contains("stranded"), "{}", sites.problems());
    let configs = at_east.topic_configs("left-table.recovered");
    assert_eq!([&configs["cleanup.policy"], &configs["retention.ms"]], ["delete", "-1"]);
    each(&all, |topic| assert_each_once(topic, topic));
    assert_eq!(at_west.partitions("left-plain.recovered"), 0, "the recovered topic does not travel back");

    // The switch back does not copy the recovered records into the live topic.
    sites.fleet.ok(&["route", "switch", "r-back", "--accept", "target-wider"]);
    fill(west(), plain, 2, 10, 0);
    fill(west(), table, 2, 10, 0);
    sites.fleet.ok(&["route", "wait", "r"]);
    each(&all, |topic| assert_each_once(topic, topic));
    assert_eq!(sites.count(), 0);
}

#[scenario]
fn records_of_a_forgotten_producer_stop_the_switch_back_and_stay_recoverable() {
    let topics @ [moved, stays] = ["forgotten-moved", "forgotten-stays"];
    let live = "west.forgotten-moved";
    let at_west = Admin::new(west());
    for topic in topics {
        at_west.create_topic(topic, 1, &[]);
        fill(west(), topic, 1, 50, 0);
    }
    let sites =
        Sites::start(&topics, &["--include", "forgotten-.*", "--rename", "west.{topic}", "--offsets", "identical"]);
    let fleet = &sites.fleet;
    fleet.ok(&["route", "switch", "r", "--topic", moved]);
    fill(east(), live, 1, 20, 0);
    fill(west(), stays, 1, 20, 0);
    fleet.ok(&["route", "wait", "r-back"]);
    assert_eq!(sites.count(), 0);

    fill(west(), moved, 1, 5, 0);
    wait::until_true("status tells", TIMEOUT, || {
        sites.problems().contains("5 stranded records in topic forgotten-moved")
    });
    let metric = r#"replisome_route_stranded_records{route="r"} 5"#;
    wait::until_true(metric, TIMEOUT, || {
        fleet.controllers[0].probe().get("/metrics").is_some_and(|(_, text)| text.contains(metric))
    });
    Admin::new(east()).create_topic("forgotten-moved.short", 1, &[("retention.ms", "3600000")]);
    for (template, code, text) in
        [("x", 2, "needs {topic}"), ("west.{topic}", 4, "belongs to route"), ("{topic}.short", 4, "retention.ms=-1")]
    {
        fleet.cli(&["route", "recover", "r", "--to", template]).expect(code, &[text]);
    }
    fleet.ok(RECOVER);
    assert_each_once(moved, live);

    fill(west(), moved, 1, 2, 0);
    fleet.ok(&["route", "recover", "r", "--dismiss"]);
    assert!(sites.events().contains("2 stranded records of topic forgotten-moved dismissed"), "{}", sites.events());

    fill(west(), moved, 1, 3, 0);
    let back = ["route", "switch", "r-back", "--topic", live, "--accept", "offsets-differ"];
    fleet.cli(&back).expect(4, &["stranded-records"]);
    fleet.ok(&[&back[..], &["--accept", "stranded-records"]].concat());
    fill(west(), moved, 1, 10, 0);
    assert_eq!(sites.count(), 3);
    fleet.ok(RECOVER);
    assert_eq!(records(west(), &["forgotten-moved.recovered"]), records(west(), &[moved])[77..80]);
    fleet.ok(&["route", "wait", "r"]);
    assert_eq!(records(east(), &[live, "west.forgotten-moved.recovered"]).len(), 80);
}

#[scenario]
fn the_engine_records_gives_an_upper_bound_and_a_recreated_topic_is_a_loss() {
    let topics @ [kept, recreated] = ["bound-kept", "bound-recreated"];
    let at_west = Admin::new(west());
    for topic in topics {
        at_west.create_topic(topic, 1, &[]);
        fill(west(), topic, 1, 50, 0);
    }
    let mut sites = Sites::start(&topics, &["--include", "bound-.*", "--engine", "records"]);
    sites.fleet.ok(&["route", "wait", "r"]);
    sites.west.set_down(true);
    sites.fleet.worker("w1").kill();
    fill(west(), kept, 1, 25, 0);
    at_west.delete_topic(recreated);
    at_west.create_topic(recreated, 1, &[]);
    sites.fleet.cli(&["route", "switch", "r", "--now"]).expect(0, &["may not be copied back", kept]);
    fill(east(), kept, 1, 10, 0);
    sites.west.set_down(false);
    wait::until_true("status tells", TIMEOUT, || {
        sites.problems().contains("at most 25 stranded records in topic bound-kept")
    });
    assert!(sites.problems().contains("bound-recreated (the topic was deleted"), "{}", sites.problems());
    assert_eq!(sites.list()["stranded_records"], Value::Null);

    sites.fleet.worker("w1").start();
    sites.fleet.ok(&["route", "wait", "r-back"]);
    sites.fleet.cli(RECOVER).expect(1, &["25 stranded records", "others are lost"]);
    assert_each_once(kept, kept);
    sites.fleet.ok(&["route", "recover", "r", "--dismiss"]);
    assert_eq!(sites.count(), 0);
}

#[scenario]
fn a_partition_that_is_added_after_a_planned_switch_is_counted_unless_the_engine_records_writes_it() {
    let topic = "added-after-switch";
    let at_west = Admin::new(west());
    at_west.create_topic(topic, 1, &[]);
    fill(west(), topic, 1, 10, 0);
    let sites = Sites::start(&[topic], &["--include", topic, "--engine", "records"]);
    sites.fleet.ok(&["route", "switch", "r"]);
    assert_eq!(sites.count(), 0);

    Admin::new(east()).grow_topic(topic, 2);
    fill(east(), topic, 2, 3, 0);
    let copies = || at_west.ends(&[topic]).get(&(topic.to_owned(), 1)).copied();
    wait::until_true("the reverse route has written partition 1", TIMEOUT, || copies() == Some(3));

    // Only the old source has partition 2, so its records cannot be copies.
    at_west.grow_topic(topic, 3);
    fill(west(), topic, 3, 7, 0);
    wait::until_true("partition 2 is counted", TIMEOUT, || sites.count() >= 7);
    assert_eq!(sites.count(), 7, "{}", sites.problems());

    // An open transaction delays the count of partition 3 until the reverse route has that partition too.
    at_west.grow_topic(topic, 4);
    let producer = Producer::transactional(west(), topic);
    producer.begin();
    producer.send_all(topic, &[numbered(3, 0), numbered(3, 1)]);
    let is_blocked = || sites.list().to_string().contains("open transaction at offset 0");
    wait::until_true("a scan has found the transaction", TIMEOUT, is_blocked);
    Admin::new(east()).grow_topic(topic, 4);
    sites.fleet.wait_for_table("r-back has partition 3", TIMEOUT, |table| table.of_route("r-back").rows.len() == 4);
    producer.commit();
    wait::until_true("partition 3 is counted", TIMEOUT, || sites.count() >= 9);
    assert_eq!(sites.count(), 9, "{}", sites.problems());
}

#[scenario]
fn an_open_transaction_delays_only_the_records_behind_it_and_stops_the_switch_back() {
    let topics @ [blocked, plain, table] = ["unended-blocked", "unended-plain", "unended-table"];
    let at_west = Admin::new(west());
    at_west.create_topic(blocked, 2, &[]);
    at_west.create_topic(plain, 1, &[]);
    at_west.create_topic(table, 1, &FROZEN);
    let write = |cluster, records| {
        for topic in topics {
            fill(cluster, topic, 1, records, 0);
        }
    };
    write(west(), 10);
    let producer = Producer::transactional(west(), "unended");
    let mut sites = Sites::start(&topics, &["--include", "unended-.*"]);
    sites.fleet.ok(&["route", "wait", "r"]);
    sites.west.set_down(true);
    sites.fleet.worker("w1").kill();
    write(west(), 5);
    producer.begin();
    let timestamp = Some(millis_ago(Duration::from_secs(7_200)));
    for topic in [blocked, table] {
        producer.send_all(topic, &[NewRecord { timestamp, ..numbered(0, 0) }]);
    }
    fill(west(), blocked, 2, 3, 0);
    sites.fleet.ok(&["route", "switch", "r", "--now"]);
    write(east(), 200);
    sites.west.set_down(false);
    sites.fleet.worker("w1").start();
    let fleet = &sites.fleet;
    // The copies of the table wait for its recovery.
    fleet.wait_until_caught_up(east(), &[blocked, plain]);

    let named = ["open transaction at offset 15 of producer", "2 hours old", "kafka-transactions"];
    wait::until_true("status tells", TIMEOUT, || sites.problems().contains("18 stranded records: 8 in topic"));
    wait::until_true("status names it", TIMEOUT, || named.iter().all(|text| sites.problems().contains(text)));
    let partial = fleet.cli(RECOVER);
    eprintln!("{partial}\n{}", fleet.cli(&["status"]));
    partial.expect(1, &["18 stranded records of route r recovered", "repeat the command"]);
    partial.expect(1, &named);
    assert_eq!(topics.map(|topic| records(east(), &[&format!("{topic}.recovered")]).len()), [8, 5, 5]);
    for route in ["r", "r-back"] {
        let verified = fleet.cli(&["verify", "--route", route, "-o", "json"]);
        assert_eq!(verified.json()["differences"], json!([]), "{verified}");
        verified.expect(1, &["the rest of 2 partitions cannot be read yet"]);
        verified.expect(1, &named);
    }
    let refused = fleet.cli(&["route", "switch", "r-back"]);
    eprintln!("{refused}");
    refused.expect(4, &["--accept blocking-transaction"]);
    assert!(!refused.to_string().contains("cannot repair"), "the keys are repaired after the recovery: {refused}");

    producer.commit();
    assert_eq!(sites.count(), 5);
    assert_eq!(fleet.json(RECOVER)["recovered_records"], 5);
    fleet.ok(&["route", "wait", "r-back"]);
    each(&topics, |topic| assert_each_once(topic, topic));
    let assert_verified = |route| {
        // The six stranded records of the table count only until their keys are repaired.
        let report = wait::until("only the other topics have stranded records", TIMEOUT, || {
            Some(fleet.json(&["verify", "--route", route])).filter(|report| report["stranded"] == 17)
        });
        assert_eq!(report["recovered_topics"], json!([blocked, plain].map(|topic| format!("{topic}.recovered"))));
    };
    assert_verified("r-back");
    fleet.ok(&["route", "switch", "r-back"]);
    write(west(), 10);
    fleet.ok(&["route", "wait", "r"]);
    assert_verified("r");

    // A transaction behind the last copy hides none.
    let producer = Producer::transactional(east(), "unended");
    producer.begin();
    producer.send_all(plain, &[numbered(0, 0)]);
    wait::until_true("an offset sync shows that", TIMEOUT, || {
        fleet.json_or_none(&["verify", "--route", "r"]).is_some()
    });
    producer.abort();

    // Other differences still count, and the table has only the first ones.
    fill(east(), table, 1, 300, 0);
    let verified = fleet.cli(&["verify", "--route", "r"]);
    verified.expect(1, &["differ in 300 places", "and 250 more"]);
    assert_eq!(verified.stdout.lines().count(), 3 + 51, "the summary, and the first differences");

    // Short transactions at the target are no finding, however old their timestamps are.
    let dry_run = replisome_tests::threads::scope(|scope| {
        let dry_run = scope.spawn(|| fleet.cli(&["route", "switch", "r", "--dry-run", "--all"]));
        while !dry_run.is_finished() {
            producer.begin();
            producer.send_all(plain, &[NewRecord { timestamp, ..numbered(0, 0) }]);
            producer.commit();
        }
        dry_run.join().unwrap()
    });
    assert!(dry_run.to_string().contains("writers") && !dry_run.to_string().contains("open transaction"), "{dry_run}");
}

with_both_engines!(a_worker_that_was_cut_off_waits_for_the_controllers_for_a_bounded_time);

fn a_worker_that_was_cut_off_waits_for_the_controllers_for_a_bounded_time(engine: Engine) {
    let topic = &format!("cut-off-site-{engine:?}");
    Admin::new(west()).create_topic(topic, 1, &[]);
    fill(west(), topic, 1, 10, 0);
    let mut sites = Sites::start(&[topic], &[&["--include", topic][..], &engine.flag()].concat());
    sites.fleet.kill_controllers();
    sites.east.set_down(true);
    fill(west(), topic, 1, 10, 0);
    let wait_until_held = |reason| {
        wait::until_true(reason, TIMEOUT, || sites.fleet.workers[0].probe().held(topic, 0).as_deref() == Some(reason));
    };
    wait_until_held("unreachable");
    sites.east.set_down(false);
    wait_until_held("waiting");
    assert_eq!(records(east(), &[topic]).len(), 10);
    wait::until_true("copying continues without controllers", TIMEOUT, || records(east(), &[topic]).len() == 20);
}
