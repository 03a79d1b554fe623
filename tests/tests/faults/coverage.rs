//! What a route covers: lists with commas, patterns without a match, and names that ACLs hide.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, Output, TIMEOUT};
use replisome_tests::kafka_cluster::{KafkaCluster, shared, shared_with_users};
use replisome_tests::kafka_tools::acls;
use replisome_tests::load::fill;
use replisome_tests::scratch::Scratch;
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::json;

use crate::console::Console;

const WEST_TO_EAST: &str = "--source west --target east";

#[scenario]
fn a_list_with_commas_selects_each_name() {
    let (west, east) = shared();
    create(west, &["comma-a", "comma-bb", "comma-c", "comma-d", "comma-e"], &["comma-g", "comma-h", "comma-i"]);
    let fleet = fleet_of(west, east);
    let add = format!(
        "route add r {WEST_TO_EAST} --include comma-a,comma-b{{1,3}},comma-[c,d] --exclude comma-c,comma-d \
         --groups comma-(g,h,i) --exclude-groups comma-h,comma-i"
    );
    says(&fleet, &add, 0, &["(comma-a, comma-bb)", "(comma-g)", "(comma-h, comma-i"]);
    says(&fleet, &add, 0, &["already exists"]);
    says(&fleet, "route wait r", 0, &["2 partitions"]);
    assert_equal(&contents::read(west.bootstrap(), "comma-bb"), &contents::read(east.bootstrap(), "comma-bb"));

    let files = Scratch::new("comma");
    let route = "[routes.q]\nsource = 'west'\ntarget = 'east'\ninclude = ['comma-c, comma-d']\n\
                 shorter-retention = ['comma-c,comma-d']\ndrop-key = ['x,y']";
    let apply = format!("apply -f {}", files.write("fleet.toml", route).display());
    says(&fleet, &apply, 0, &["add route q"]);
    let again = says(&fleet, &apply, 0, &[]);
    assert!(!again.stdout.contains("update route"), "{again}");
    let described = fleet.json(&["route", "describe", "q"]);
    assert_eq!([&described["include"], &described["shorter_retention"]], [&json!(["comma-c", "comma-d"]); 2]);
    assert_eq!(described["drop_key"], json!(["x,y"]));
    let topics = &described["coverage"]["topics"];
    assert_eq!([&topics["covered"], &topics["covered_by_other_routes"]], [2, 2]);
    let uncovered = topics["uncovered"].to_string();
    assert!(uncovered.contains("comma-e") && !uncovered.contains("comma-a"), "{uncovered}");
    fleet.wait_for_codes(&[]);
}

#[scenario(in_ci)]
fn a_pattern_without_a_match_is_explained_and_only_a_failover_moves_no_topic() {
    let (west, east) = shared();
    create(west, &["typo-orders", "typo-orders-dlq"], &["typo-billing"]);
    let fleet = fleet_of(west, east);
    for (flags, code, cause) in [
        ("--include *", 2, "write '.*'"),
        ("--include typo-orders*", 0, "to match typo-orders-dlq"),
        ("--include Typo-Orders", 0, "letter case"),
        ("--include typo-orders-dlq|typo-ordres", 0, "did you mean typo-orders?"),
    ] {
        says(&fleet, &format!("route plan r {WEST_TO_EAST} {flags}"), code, &[cause]);
    }
    says(&fleet, "route plan r --source east --target west --include typo-orders", 0, &["swapped", "covers 0 of"]);

    let causes = ["selects no topic", "write 'typo-.*'"];
    says(&fleet, &format!("route add r {WEST_TO_EAST} --include typo-*"), 0, &causes);
    wait_for_note(&fleet, "topics-unmatched", true);
    fleet.wait_for_codes(&[]);
    let described = says(&fleet, "route describe r", 0, &causes);
    assert!(!described.stdout.contains("RPO 0"), "{described}");
    assert!(fleet.json(&["route", "list"])[0]["failover_loss"]["seconds"].is_null());
    for switch in ["r", "r --dry-run", "r --rolling", "r --detach", "--from west --to east"] {
        let refused = says(&fleet, &format!("route switch {switch} --all"), 4, &causes);
        assert!(!refused.contains("all records are at"), "{refused}");
    }

    says(&fleet, "route update r --include typo-orders --groups typo-biling", 0, &["did you mean typo-billing?"]);
    wait_for_note(&fleet, "groups-unmatched", true);
    says(&fleet, "route wait r", 0, &[]);
    let checks = fleet.cli(&["route", "switch", "r", "--dry-run"]);
    assert!(checks.stdout.contains("did you mean typo-billing?"), "{checks}");
    says(&fleet, "route update r --groups typo-billing", 0, &["(typo-billing)"]);
    wait_for_note(&fleet, "unmatched", false);

    says(&fleet, &format!("route add empty {WEST_TO_EAST}"), 0, &["covers 0 of"]);
    says(&fleet, "route switch empty", 4, &["selects no topic"]);
    says(&fleet, "route switch empty --now", 0, &["switched"]);
}

#[test]
fn an_account_with_few_rights_is_told_what_it_lacks() {
    let west = shared_with_users();
    let (_, east) = shared();
    create(west, &["few-a", "few-left", "hidden-z"], &["few-seen", "few-other", "hidden-g"]);
    grant_reading(west, "--topic few- --group few- --group replisome.");
    let fleet = Fleet::start(1, 1);
    let files = Scratch::new("few");
    let login = format!(
        "--property security.protocol=SASL_PLAINTEXT --property sasl.mechanism=PLAIN \
         --property sasl.username=coverage --property sasl.password=${{file:{}}}",
        files.write("password", "secret").display()
    );
    says(&fleet, &format!("cluster add west --bootstrap {} {login}", west.sasl_bootstrap()), 0, &[]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);

    let denials = ["topic hidden-z is denied", "group hidden-g is denied"];
    let sentence = "1 of 2 topics (few-a) and 1 of 2 groups (few-seen) of cluster west; no route covers 1 topic \
                    (few-left) and 1 group (few-other)";
    let all = [denials[0], denials[1], sentence];
    let route = format!("r {WEST_TO_EAST} --include few-a|hidden-z --groups few-seen --groups hidden-g");
    let plan = says(&fleet, &format!("route plan {route}"), 0, &all).stdout;
    assert!(plan.contains("grant Describe on the cluster") && !plan.contains("no response"), "{plan}");
    says(&fleet, &format!("route add {route}"), 0, &all);
    fleet.wait_for_codes(&["topics-denied", "groups-denied"]);
    fleet.wait_until_copying(1);
    says(&fleet, "route describe r", 0, &all);
    says(&fleet, "route switch r --dry-run", 4, &all);
    let page = Console::start(&fleet, &["--read-only"]).get("route?route=r");
    assert!(all.iter().all(|text| page.contains(text)), "{page}");
    says(&fleet, "route switch r", 4, &denials);
    says(&fleet, "route switch r --now --dry-run", 4, &denials);
    says(&fleet, "verify --route r", 1, &["access is denied: hidden-z"]);
    says(&fleet, "group move hidden-g --route r --to east", 4, &["denied at cluster west"]);

    grant_reading(west, "--topic hidden- --group hidden-");
    fleet.wait_until_copying(2);
    fleet.wait_for_codes(&[]);
    says(&fleet, "route switch r --dry-run", 4, &["--exclude-groups few-other"]);
    says(&fleet, "route update r --exclude-groups few-other", 0, &[]);
    let switched = says(&fleet, "route switch r", 0, &["cluster west denies Write", "r-back cannot copy back"]);
    assert!(!switched.stderr.contains("no response"), "{switched}");
    assert_equal(&contents::read(west.bootstrap(), "hidden-z"), &contents::read(east.bootstrap(), "hidden-z"));
    assert_eq!(Admin::new(east.bootstrap()).committed("hidden-g", "few-a")[&0].offset, 5);
}

/// The groups read the first topic.
fn create(cluster: &KafkaCluster, topics: &[&str], groups: &[&str]) {
    let admin = Admin::new(cluster.bootstrap());
    for topic in topics {
        admin.create_topic(topic, 1, &[]);
        fill(cluster.bootstrap(), topic, 1, 10, 0);
    }
    for group in groups {
        admin.commit(group, topics[0], 0, 5, "");
    }
}

fn fleet_of(west: &KafkaCluster, east: &KafkaCluster) -> Fleet {
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);
    fleet
}

fn grant_reading(cluster: &KafkaCluster, prefixes: &str) {
    let flags = format!(
        "--add --allow-principal User:coverage --operation Read --operation DescribeConfigs \
         --resource-pattern-type prefixed {prefixes}"
    );
    acls(cluster.bootstrap(), &Vec::from_iter(flags.split_whitespace()));
}

#[track_caller]
fn says(fleet: &Fleet, command: &str, code: i32, texts: &[&str]) -> Output {
    let output = fleet.cli(&Vec::from_iter(command.split_whitespace()));
    output.expect(code, &[]);
    for text in texts {
        assert!(output.stdout.contains(text) || output.stderr.contains(text), "{text:?} is missing: {output}");
    }
    output
}

#[track_caller]
fn wait_for_note(fleet: &Fleet, code: &str, is_expected: bool) {
    wait::until_true(&format!("it is {is_expected} that status notes {code}"), TIMEOUT, || {
        fleet.json(&["status"])["notes"].to_string().contains(code) == is_expected
    });
}
