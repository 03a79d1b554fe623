//! Another producer writes to a target topic.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{load, wait, with_both_engines};

const DEADLINE: Duration = Duration::from_secs(60);

with_both_engines!(a_mirror_warns_of_another_producer_while_it_has_nothing_to_copy);
fn a_mirror_warns_of_another_producer_while_it_has_nothing_to_copy(engine: Engine) {
    let (source, target) = shared();
    let (topic, admin) = (engine.prefixed("foreign-writer"), Admin::new(source.bootstrap()));
    admin.create_topic(topic, 1, &[]);
    load::fill(source.bootstrap(), topic, 1, 100, 10);
    let mut mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic).flags(engine.flag()).start();
    wait::until_true("everything is copied", DEADLINE, || {
        admin.committed(topic, topic).get(&0).is_some_and(|stored| stored.offset == 100)
    });
    load::fill(target.bootstrap(), topic, 1, 1, 10);
    mirror.wait_for_output("another producer has written 1 record to the target topic", DEADLINE);
}

#[test]
fn the_status_names_each_route_with_another_producer_until_its_topic_is_copied_anew() {
    let ((source, target), fleet) = (shared(), Fleet::start(1, 1));
    let names = ["two-writers-a", "two-writers-b"];
    for (name, policy) in names.into_iter().zip(["delete", "compact"]) {
        Admin::new(source.bootstrap()).create_topic(name, 1, &[("cleanup.policy", policy)]);
        load::fill(source.bootstrap(), name, 1, 10, 10);
        fleet.add_route(name, source, target, &["--include", name]);
    }
    fleet.wait_until_caught_up(source.bootstrap(), &names);
    // A read-only schema registry writes this at its start.
    let noop = NewRecord { value: None, ..NewRecord::new(0, r#"{"keytype":"NOOP","magic":0}"#, "") };
    Producer::new(target.bootstrap()).send_all(names[1], &[noop]);
    names.iter().for_each(|name| load::fill(target.bootstrap(), name, 1, 1, 10));
    wait::until_true("each route has its command", DEADLINE, || {
        let status = fleet.cli(&["status"]).stdout;
        names.iter().all(|name| status.contains(&format!("replisome verify --route {name}")))
    });
    let status = fleet.json(&["status"]).to_string();
    assert!(status.contains("has written 1 record to target topic two-writers-b"), "{status}");
    assert_eq!(names.map(|name| status.contains(&format!("switch {name} --rolling"))), [true, false], "{status}");

    let [repaired, other] = names;
    Admin::new(target.bootstrap()).delete_topic(repaired);
    fleet.wait_for_topic(repaired, repaired, "waiting", None);
    let missing = format!("does not have topic {repaired}");
    fleet.cli(&["verify", "--route", repaired]).expect(1, &[&missing, "replisome status"]);
    fleet.ok(&["topic", "resume", "--route", repaired, repaired, "--from-start"]);
    fleet.wait_until_copying(names.len());
    fleet.wait_until_caught_up(source.bootstrap(), &names);
    let status = fleet.cli(&["status"]).stdout;
    let is_reported = |name: &str| status.contains(&format!("replisome verify --route {name}"));
    assert_eq!([is_reported(repaired), is_reported(other)], [false, true], "{status}");
}
