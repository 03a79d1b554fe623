//! A record waits for its schema. Other partitions continue.

use replisome_tests::schema_registry::Fault;
use scenario::scenario;

use super::*;

#[scenario]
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

#[scenario]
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

#[scenario]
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

#[scenario]
fn numbers_keep_their_values_beside_subjects_of_record_names() {
    let setup = Setup::start("schemas-numbers").with_conflicting_ids();
    let Setup { topic, subject, fleet, west, east } = &setup;
    let number = 20_000_000_i64.to_be_bytes();
    let id = west.registry.register("shop.Buyer", &avro("Buyer"));
    assert_eq!(unframed(&number).expect("it looks like an id").0, id);
    assert_eq!(west.registry.register(subject, &avro("Buyer")), id);
    west.send(topic, &[NewRecord::new(0, number, framed(id, b"ann"))]);
    let [counts, pairs, buyers] = ["counts", "pairs", "buyers"].map(|name| format!("{topic}.{name}"));
    for (name, value) in [(&counts, number.to_vec()), (&pairs, number.repeat(2)), (&buyers, framed(id, b"bob"))] {
        west.admin().create_topic(name, 1, &[]);
        west.send(name, &[NewRecord::new(0, "key", value)]);
    }
    let remedies = ["--schema-topics", "--schemaless-topics"];
    setup.add_route("translate", &["--translate-keys", "on"]);
    setup.wait_until_held(topic, 0, &["--translate-keys off"]);
    for name in [&counts, &pairs, &buyers] {
        setup.wait_until_held(name, 0, &remedies);
    }

    // Neither the remedy for another topic nor a named subject makes an id of a number.
    let update = ["route", "update", topic, "--translate-keys", "off"];
    fleet.ok(&[&update[..], &["--schema-topics", &buyers, "--subjects", "shop.*"]].concat());
    east.wait_for_records(&buyers, 1);
    setup.wait_until_held(&counts, 0, &remedies);
    setup.wait_until_held(&pairs, 0, &remedies);
    fleet.ok(&[&update[..], &["--schemaless-topics", &counts, "--schemaless-topics", &pairs]].concat());
    setup.wait_until_copied();
    for name in [&counts, &pairs] {
        assert_equal(&west.read(name), &east.read(name));
    }
    setup.assert_same_meaning(topic);
    setup.assert_same_meaning(&buyers);
    setup.assert_verified();

    // Once the topic is not known to have schemas, its value of 8 bytes is a changed number.
    fleet.ok(&["route", "update", topic, "--schema-topics", "other"]);
    fleet.cli(&["verify", "--route", topic]).expect(1, &[buyers.as_str(), "--schema-topics"]);
}

#[scenario]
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
