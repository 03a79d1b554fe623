//! Ordinary changes work or are refused, and the remedy of a finding leads out of it.

use std::time::Duration;

use replisome_tests::groups::records;
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;
use serde_json::json;

const WEST_TO_EAST: &str = "--source west --target east";

#[scenario]
fn a_renamed_route_continues_after_copies_whose_originals_have_expired() {
    let topic = "outlived-orders";
    let sites = Sites::start();
    let files = Scratch::new("dead-ends");
    let apply = |route: &str| {
        let clusters = sites.ok("route export").stdout;
        let clusters = clusters.split("[routes.").next().unwrap_or_default();
        let text = format!("{clusters}[routes.{route}]\nsource = 'west'\ntarget = 'east'\ninclude = ['{topic}']\n");
        sites.ok(&format!("apply --prune -f {}", files.write("fleet.toml", &text).display()));
    };
    sites.create_topic(West, topic, 1, 3);
    apply("first");
    sites.ok("route wait first");
    sites.admin(West).delete_records(topic, 0, 3);
    apply("second");
    sites.write_and_wait(West, topic, 2);

    sites.admin(West).delete_records(topic, 0, 5);
    sites.ok("route remove second");
    sites.ok(&format!("route add third {WEST_TO_EAST} --include {topic}"));
    sites.write_and_wait(West, topic, 2);
    sites.assert_all_once("east", topic, &sites.ids(East, topic));
}

#[scenario]
fn a_start_that_could_not_take_effect_is_refused() {
    let sites = Sites::start();
    sites.create_topic(West, "started-orders", 1, 10);
    sites.add_route("r", "started", "");
    sites.expect("route update r --start latest", 4, &["--start cannot be changed", "route remove r"]);
    assert!(!sites.ok("route export").contains("latest"));
    sites.ok("route update r --start earliest");
}

#[scenario]
fn one_command_leaves_out_all_topics_that_wait() {
    let sites = Sites::start();
    sites.create_topic(West, "platform-orders", 1, 5);
    for topic in ["platform-canary", "platform-metrics"] {
        sites.create_topic(West, topic, 1, 5);
        sites.create_topic(East, topic, 1, 5);
    }
    sites.ok(&format!("route add r {WEST_TO_EAST} --include platform-.* --exclude platform-old"));
    let remedy = "route update r --exclude platform-old --exclude 'platform-canary|platform-metrics'";
    sites.wait_for_finding("platform-canary", &[remedy]);
    sites.ok(&remedy.replace('\'', ""));
    sites.wait_for_no_finding("platform-");
    sites.wait_until_copied("platform-orders");
}

#[scenario]
fn an_abandoned_group_is_excluded_instead_of_accepting_losses_for_all() {
    let [topic, group] = ["skipped-orders", "console-consumer-7"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.set_offset(West, group, topic, 2);
    sites.ok(&format!("route add r {WEST_TO_EAST} --include {topic} --start latest"));
    let remedy = format!("route update r --exclude-groups {group}");
    sites.wait_for_finding(group, &["unread-records", &remedy]);
    sites.expect("route switch r", 4, &[&remedy]);
    sites.ok(&remedy);
    wait_for_value("the readiness", &json!("ready"), || sites.json("route describe r")["readiness"]["state"].take());
    sites.ok("route switch r");
}

#[scenario]
fn a_move_suggests_no_route_that_has_never_kept_the_group() {
    let [topic, group] = ["beside-orders", "beside-shipping"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.create_topic(West, "beside_schemas", 1, 10);
    sites.set_offset(West, group, topic, 4);
    sites.add_route("r", "beside", "");
    sites.wait_for_offset(East, group, topic, Some(4));
    sites.ok(&format!("route add a-schemas {WEST_TO_EAST} --include beside_schemas"));
    let moved = sites.ok(&format!("group move {group} --route r --to east"));
    assert!(!moved.contains("--offsets-from"), "{moved}");
}

#[scenario]
fn records_that_have_expired_before_the_retention_was_raised_are_no_purge() {
    let topic = "raised-orders";
    let sites = Sites::start();
    sites.admin(West).create_topic(topic, 1, &[("retention.ms", "86400000")]);
    sites.admin(East).create_topic(topic, 1, &[("retention.ms", "-1")]);
    let timestamp = Some(millis_ago(Duration::from_hours(24) - Duration::from_mins(5)));
    let old = Vec::from_iter(records("old", 3).into_iter().map(|record| NewRecord { timestamp, ..record }));
    Producer::new(sites.bootstrap(West)).send_all(topic, &old);
    sites.add_route("r", "raised", "");
    // Within the margin for clocks, this looks like their expiry.
    sites.admin(West).delete_records(topic, 0, 3);
    sites.admin(West).replace_topic_configs(topic, &[("retention.ms", "5184000000")]);
    wait_for_value("the exit code of the dry run", &0, || sites.run("route switch r --dry-run").code);

    sites.write(West, topic, 2);
    sites.ok("route wait r");
    sites.admin(West).delete_records(topic, 0, 5);
    sites.expect("route switch r", 4, &["purged-records"]);
}
