//! A route of 0.3.0 did not have to name the topics that have schemas.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::schema_registry::{FakeRegistry, avro, framed, unframed};
use replisome_tests::{contents, process, wait};

#[test]
fn a_route_with_record_names_keeps_translating_after_an_upgrade_and_a_switch() {
    const NAME: &str = "upgrade-record-names";
    let (west, east) = shared();
    let mut fleet = Fleet::prepare(1, 1);
    for node in fleet.controllers.iter_mut().chain(&mut fleet.workers) {
        node.set_binary(&super::binary());
    }
    fleet.start_all();
    let west_registry = FakeRegistry::start();
    let east_registry = FakeRegistry::start();
    east_registry.occupy_ids(10);
    fleet.add_cluster_with_registry("west", west, &west_registry);
    fleet.add_cluster_with_registry("east", east, &east_registry);
    Admin::new(west.bootstrap()).create_topic(NAME, 1, &[]);
    fleet.ok(&[
        "route",
        "add",
        NAME,
        "--source",
        "west",
        "--target",
        "east",
        "--include",
        NAME,
        "--schemas",
        "translate",
    ]);
    for node in fleet.controllers.iter_mut().chain(&mut fleet.workers) {
        node.stop(TIMEOUT);
        node.set_binary(&process::binary());
        node.start();
    }
    let copy = |route: &str, source: &str, target: &str, id: i32| {
        Producer::new(source).send_all(NAME, &[NewRecord::new(0, "key", framed(id, b"ann"))]);
        fleet.ok(&["route", "wait", route, "--timeout", "50s"]);
        let value = contents::read(target, NAME).pop().and_then(|record| record.value).expect("a copy");
        unframed(&value).expect("it has an id").0
    };
    let west_id = west_registry.register("shop.Buyer", &avro("Buyer"));
    let east_id = copy(NAME, west.bootstrap(), east.bootstrap(), west_id);
    assert_eq!(east_registry.schema(east_id), west_registry.schema(west_id));
    fleet.ok(&["route", "update", NAME, "--subjects", "shop.*"]);
    fleet.ok(&["route", "switch", NAME]);
    let back = &format!("{NAME}-back");
    assert_eq!(copy(back, east.bootstrap(), west.bootstrap(), east_id), west_id);

    let has_finding = || fleet.json(&["status"])["problems"].to_string().contains("schemas-assumed");
    wait::until_true("status names the topic", TIMEOUT, has_finding);
    let checks = fleet.cli(&["route", "switch", back, "--dry-run"]).to_string();
    assert!(checks.contains("--schema-topics"), "{checks}");
    fleet.ok(&["route", "update", back, "--schema-topics", NAME]);
    assert_eq!(copy(back, east.bootstrap(), west.bootstrap(), east_id), west_id);
    assert!(!has_finding());
}
