//! A record waits for its schema. Other partitions continue.

use replisome_tests::schema_registry::Fault;

use super::*;

#[test]
fn an_unknown_id_holds_its_partition_until_it_is_registered_or_ignored() {
    let setup = Setup::start("schemas-unknown").with_conflicting_ids();
    let Setup { topic, subject, fleet, west, east } = &setup;
    let known = west.registry.register(subject, &avro("Known"));
    west.send(topic, &records(0, &[known, 2, 777, known]));
    setup.add_route("translate", &[]);
    setup.wait_until_held(topic, 0, &["--ignore-schema-id 2", "--schemaless-topics"]);
    west.send(topic, &records(1, &[known; 5]));
    east.wait_for_records(topic, 6);

    assert_eq!(west.registry.register(subject, &avro("Late")), 2);
    setup.wait_until_held(topic, 0, &["--ignore-schema-id 777"]);
    setup.wait_for_output(&["status"], &["--ignore-schema-id 777"]);
    fleet.ok(&["route", "update", topic, "--ignore-schema-id", "777"]);
    setup.wait_until_copied();
    let mut originals = west.read(topic);
    let mut copies = east.read(topic);
    assert_eq!(copies.remove(2), originals.remove(2));
    assert_equal(&decode(originals, &west.registry), &decode(copies, &east.registry));
    setup.assert_verified();
}

#[test]
fn a_failing_registry_holds_only_new_ids_with_copy() {
    hold_and_resume(&Setup::start("schemas-outage-copy"), "copy", [Fault::Down, Fault::EndlessResponse]);
}

#[test]
fn a_failing_registry_holds_only_new_ids_with_translate() {
    let setup = Setup::start("schemas-outage-translate").with_conflicting_ids();
    hold_and_resume(&setup, "translate", [Fault::ProxyNotFound, Fault::StoreError]);
}

/// The source's registry has the first fault, then the target's has the second one.
fn hold_and_resume(setup: &Setup, schemas: &str, faults: [Fault; 2]) {
    let Setup { topic, west, east, .. } = setup;
    let known = setup.evolve(west, "Known");
    west.send(topic, &records(1, &[known]));
    setup.add_route(schemas, &[]);
    setup.wait_until_copied();
    for ((name, site), fault) in [("west", west), ("east", east)].into_iter().zip(faults) {
        let copied = east.read(topic).len();
        site.registry.set_fault(Some(fault));
        setup.evolve(west, &format!("During{fault:?}"));
        setup.wait_until_held(topic, 0, &[&format!("the schema registry of cluster {name}")]);
        west.send(topic, &records(1, &[known]));
        east.wait_for_records(topic, copied + 1);
        site.registry.set_fault(None);
        east.wait_for_records(topic, copied + 11);
    }
    setup.assert_same_meaning(topic);
}

#[test]
fn binary_data_that_looks_like_an_id_is_never_rewritten() {
    let setup = Setup::start("schemas-binary").with_conflicting_ids();
    let Setup { topic, fleet, west, east, .. } = &setup;
    let id = west.registry.register("unrelated-value", &avro("Unrelated"));
    west.send(topic, &records(0, &[id, 777]));
    setup.add_route("translate", &[]);
    setup.wait_until_held(topic, 0, &["--subjects", "--schemaless-topics"]);
    fleet.ok(&["route", "update", topic, "--schemaless-topics", topic]);
    setup.wait_until_copied();
    assert_equal(&west.read(topic), &east.read(topic));
    assert_eq!(east.registry.writes(), [""; 0]);
}

#[test]
fn an_id_that_the_source_gives_to_another_schema_holds_its_partition() {
    let setup = Setup::start("schemas-reassigned").with_conflicting_ids();
    let Setup { topic, subject, fleet, west, .. } = &setup;
    let id = setup.evolve(west, "First");
    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    west.registry.ok("DELETE", &format!("/subjects/{subject}/versions/1"), &Value::Null);
    west.registry.ok("DELETE", &format!("/subjects/{subject}/versions/1?permanent=true"), &Value::Null);
    west.registry.ok("PUT", "/mode?force=true", &json!({"mode": "IMPORT"}));
    west.registry.register_json(subject, &json!({"schema": avro("Other"), "id": id, "version": 1}));
    wait::until_true("the worker notices it", 2 * TIMEOUT, || {
        west.send(topic, &records(0, &[id]));
        fleet.cli(&["status"]).stdout.contains(&format!("has given id {id} to another schema"))
    });
}
