//! Routes that commit their offsets in a consumer group which the owner of the source has assigned.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::load::fill;
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use replisome_tests::{contents, kafka_tools, wait};
use scenario::scenario;

const CLUSTERS: &str = "--source west --target east";

#[test]
fn an_account_with_one_group_id_copies() {
    let topic = "granted-orders";
    let west = shared_with_users();
    let east = shared().1;
    let admin = Admin::new(west.bootstrap());
    admin.create_topic(topic, 1, &[]);
    fill(west.bootstrap(), topic, 1, 20, 0);
    for grant in
        ["--consumer --topic granted-orders --group granted-42", "--operation DescribeConfigs --topic granted-orders"]
    {
        kafka_tools::acls(west.bootstrap(), &words(&format!("--add --allow-principal User:tenant {grant}")));
    }
    let files = Scratch::new("granted");
    let fleet = Fleet::start(1, 1);
    fleet.ok(&words(&format!(
        "cluster add west --bootstrap {} --property security.protocol=SASL_PLAINTEXT --property sasl.mechanism=PLAIN \
         --property sasl.username=tenant --property sasl.password=${{file:{}}}",
        west.sasl_bootstrap(),
        files.write("password", "secret").display()
    )));
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);
    let add = |flags: &str| fleet.cli(&words(&format!("route add r {CLUSTERS} --include {topic} {flags}")));
    let plan = fleet.cli(&words(&format!("route plan r {CLUSTERS} --include {topic}")));
    [plan, add("")].iter().for_each(|output| output.expect_anywhere(0, &["its own consumer group", "--group-id ID"]));
    wait::until_true("status has the remedy", TIMEOUT, || fleet.cli(&["status"]).contains("--group-id ID"));
    fleet.ok(&["route", "remove", "r"]);
    add("--group-id granted-24").expect(4, &["--group-id granted-24", "denies"]);
    add("--group-id granted-42").expect(0, &[]);
    fleet.settle("r");
    assert_eq!(admin.committed("granted-42", topic)[&0].offset, 20);
    fleet.wait_for_codes(&[]);

    // The account may not delete the group.
    fleet.ok(&["route", "remove", "r"]);
    fleet.follow_remedy("route remove r --keep-offsets");
    fill(west.bootstrap(), topic, 1, 20, 0);
    add("--group-id granted-42").expect(4, &["--continue"]);
    add("--group-id granted-42 --continue").expect(0, &[]);
    fleet.ok(&["route", "wait", "r"]);
    assert_equal(&contents::read(west.bootstrap(), topic), &contents::read(east.bootstrap(), topic));
}

#[scenario(in_ci)]
fn a_group_of_somebody_else_is_refused_unless_it_is_taken_over() {
    let topic = "occupied-orders";
    let sites = Sites::start();
    let ids = sites.create_topic(West, topic, 1, 20);
    let add = format!("route add r {CLUSTERS} --include {topic} --group-id");
    let member = sites.start_member(West, "occupied-live", topic);
    member.wait_for(&ids);
    sites.expect(&format!("{add} occupied-live --take-over-group occupied-live"), 4, &["has members"]);
    member.stop();
    sites.set_offset(West, "occupied-idle", topic, 5);
    for flags in ["", "--continue", "--take-over-group occupied-live"] {
        sites.expect(&format!("{add} occupied-idle {flags}"), 4, &[topic, "--groups"]);
    }
    sites.expect(&format!("{add} a\u{1b}b"), 2, &["--group-id"]);

    sites.ok(&format!("{add} occupied-idle --take-over-group occupied-idle"));
    sites.ok("route wait r");
    assert_eq!(sites.ids(East, topic), ids[5..]);
    sites.expect(&format!("{add} occupied-idle"), 0, &["already exists"]);
    sites.expect("route update r --group-id occupied-new", 4, &["cannot be changed"]);
    for verb in ["plan", "add"] {
        sites.expect(&format!("route {verb} q {CLUSTERS} --group-id occupied-idle --continue"), 4, &["route r"]);
    }
}

#[scenario]
fn a_route_that_is_renamed_in_its_file_keeps_its_group_id() {
    let topic = "regrouped-orders";
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 0);
    sites.add_route("r", "regrouped", "--group-id regrouped-copier");
    sites.fleet.wait_until_copying(1);
    let exported = sites.ok("route export").stdout;
    assert!(exported.contains("group-id = \"regrouped-copier\""), "{exported}");
    let files = Scratch::new("regrouped");
    let file = files.write("fleet.toml", &exported.replace("[routes.r]", "[routes.q]"));
    sites.ok(&format!("apply --prune -f {}", file.display()));
    sites.write(West, topic, 10);
    // Meanwhile, the leader looks for late commits of the removed route.
    sites.fleet.settle("q");
    assert_eq!(sites.json("route describe q")["group"], "regrouped-copier");
    assert_eq!(sites.offset(West, "regrouped-copier", topic), Some(10));
    sites.ok("route remove q");
    sites.wait_for_offset(West, "regrouped-copier", topic, None);
}

#[scenario]
fn the_group_id_stays_at_its_cluster_although_the_patterns_for_groups_match_it() {
    let topic = "staying-orders";
    let mut sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    // Until a worker commits, these offsets look like those of an application.
    sites.fleet.worker("w1").stop(TIMEOUT);
    for group in ["staying-app", "staying-copier"] {
        sites.set_offset(West, group, topic, 0);
    }
    sites.ok(&format!(
        "route add r {CLUSTERS} --include {topic} --groups staying-.* --group-id staying-copier --take-over-group staying-copier"
    ));
    let groups = wait::until("the route has listed its groups", TIMEOUT, || {
        Some(sites.run("group list").stdout).filter(|groups| groups.contains("staying-app"))
    });
    assert!(!groups.contains("staying-copier"), "{groups}");
    sites.fleet.worker("w1").start();
    sites.ok("route wait r");

    sites.ok("route switch r");
    sites.write_and_wait(East, topic, 10);
    sites.ok("route switch r-back");
    sites.write_and_wait(West, topic, 10);
    sites.wait_for_offset(West, "staying-copier", topic, Some(30));
    sites.assert_each_once(topic, &[West]);
    assert_eq!(sites.offset(East, "staying-copier", topic), None);
}

#[scenario]
fn a_reverse_route_that_is_added_beforehand_has_its_own_group_id() {
    for (prefix, flags) in [("prepared", ""), ("prerolling", "--rolling")] {
        let topic = &format!("{prefix}-orders");
        let group = &format!("{prefix}-copier");
        let sites = Sites::start();
        sites.create_topic(West, topic, 1, 10);
        sites.add_route("r", prefix, &format!("--group-id {group}"));
        sites.ok(&format!("route add r-back --source east --target west --group-id {group}"));
        sites.ok(&format!("route switch r {flags}"));
        sites.write_and_wait(East, topic, 10);
        sites.wait_for_offset(East, group, topic, Some(20));
        sites.assert_each_once(topic, &[East]);
        assert_eq!(sites.json("route describe r-back")["include"][0], format!("{prefix}-.*"));
    }
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}
