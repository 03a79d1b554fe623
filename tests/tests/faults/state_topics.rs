//! A pattern does not copy the state of a tool into a topic that the target already has.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT, problems_of};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::{contents, wait};
use scenario::scenario;

/// Creates a topic with one record in each of these clusters.
fn create(topic: &str, clusters: &[&str]) {
    for cluster in clusters {
        Admin::new(cluster).create_topic(topic, 1, &[]);
        fill(cluster, topic, 1, 1, 0);
    }
}

#[scenario]
fn a_route_and_its_reverse_leave_the_state_of_both_clusters_alone_until_it_is_named() {
    let (west, east) = shared();
    let both = [west.bootstrap(), east.bootstrap()];
    let counts = |topic| both.map(|cluster| contents::read(cluster, topic).len());
    let [registry, connect, moved] = ["_schemas-toolstate", "toolstate-connect-offsets", "kafkasql-toolstate"];
    create(registry, &both);
    create(connect, &both);
    create(moved, &both[..1]);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("tools", west, east, &["--include", ".*toolstate.*"]);
    fleet.ok(&["route", "wait", "tools"]);
    let plan = fleet.ok(&["route", "plan", "tools"]).stdout;
    assert!(plan.contains(&format!("topic {registry} is left out")), "{plan}");
    let problems = problems_of(&fleet.json(&["status"]));
    assert!(problems.is_empty(), "{problems:#?}");

    let switch = fleet.ok(&["route", "switch", "tools"]).to_string();
    assert!(switch.contains("state-topics"), "{switch}");
    for topic in [registry, connect, moved] {
        fill(east.bootstrap(), topic, 1, 1, 0);
    }
    fleet.ok(&["route", "wait", "tools-back"]);
    assert_eq!([registry, connect, moved].map(counts), [[1, 2], [1, 2], [2, 2]]);
    let mixes = |route| fleet.json(&["event", "list", "--route", route]).to_string().contains("mixes both states");
    assert!(!mixes("tools-back"), "the state returns to its own topic");
    fleet.ok(&["route", "switch", "tools-back"]);

    fleet.ok(&["topic", "add", "--route", "tools", connect]);
    fleet.wait_for_topic("tools", connect, "waiting", Some("not-admitted"));
    fleet.ok(&["topic", "resume", "--route", "tools", connect, "--continue"]);
    fleet.ok(&["route", "wait", "tools"]);
    assert_eq!([registry, connect].map(counts), [[1, 2], [1, 3]]);
    wait::until_true("a foreign state is named", TIMEOUT, || mixes("tools"));
}

#[test]
fn a_mirror_copies_only_the_state_that_is_named_or_its_own() {
    let (west, east) = shared();
    let both = [west.bootstrap(), east.bootstrap()];
    let topics = ["_schemas-mirrored-1", "_schemas-mirrored-2", "_schemas-mirrored-3"];
    let [foreign, named, own] = topics;
    create(foreign, &both);
    create(named, &both);
    create(own, &both[..1]);
    let mirror = Mirror::new(both[0], both[1], "mirrored-state", &format!("_schemas-mirrored-.*,{named}"));
    let mirror = mirror.flags(["--until-end"]);
    for copies in [2, 3] {
        fill(west.bootstrap(), own, 1, 1, 0);
        let mut running = mirror.start();
        running.wait_for_code(0, TIMEOUT);
        assert!(running.stderr().contains(&format!("topic {foreign} is left out")), "{}", running.tail());
        assert_eq!(topics.map(|topic| contents::read(east.bootstrap(), topic).len()), [1, 2, copies]);
    }
}
