//! Which subjects and versions reach the target.

use super::*;
use scenario::scenario;

/// See OneCricketeer/schema-registry-transfer-smt#12.
#[scenario]
fn versions_keep_their_order_if_records_use_the_newest_first() {
    let setup = Setup::start("schemas-order").with_conflicting_ids();
    let Setup { topic, subject, fleet, west, east } = &setup;
    setup.add_route("translate", &[]);
    fleet.wait_until_copying(2);
    // It is compatible to remove a field, but not to add it again.
    let old = west.registry.register(subject, &avro("Order"));
    let new = west.registry.register(subject, r#"{"type":"record","name":"Order","fields":[]}"#);
    west.send(topic, &records(0, &[new, old, new]));
    setup.wait_until_copied();
    setup.assert_same_meaning(topic);
    let latest = east.registry.get(&format!("/subjects/{subject}/versions/latest")).expect("the subject exists");
    assert_eq!(latest["schema"], json!(west.registry.schema(new)));
}

#[scenario]
fn a_history_that_the_compatibility_level_no_longer_allows_is_registered() {
    let setup = Setup::start("schemas-history").with_conflicting_ids();
    let Setup { topic, subject, west, east, .. } = &setup;
    let config = format!("/config/{subject}");
    west.registry.ok("PUT", &config, &json!({"compatibility": "NONE"}));
    let old = west.registry.register(subject, r#"{"type":"record","name":"Order","fields":[]}"#);
    let new = west.registry.register(subject, &avro("Order"));
    west.registry.ok("PUT", &config, &json!({"compatibility": "FULL"}));
    west.send(topic, &records(0, &[old, new]));
    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    setup.assert_same_meaning(topic);
    wait::until_true("the level is copied", TIMEOUT, || east.registry.get(&config) == west.registry.get(&config));
}

/// See OneCricketeer/schema-registry-transfer-smt#29.
#[scenario]
fn subjects_of_record_names_keep_their_names_and_references_get_the_versions_of_the_target() {
    let setup = Setup::start("schemas-names").with_conflicting_ids();
    let Setup { topic, west, east, .. } = &setup;
    east.registry.register("shop.Customer", &avro("TheirCustomer"));
    let customer = west.registry.register("shop.Customer", &avro("Customer"));
    let order = west.registry.register_json("shop.Order", &referring_to("shop.Customer", 1));
    west.send(topic, &records(0, &[order, customer]));
    setup.add_route("translate", &["--rename", "dr.{topic}", "--subjects", r"shop\..*"]);
    setup.wait_until_held(topic, 0, &["--schema-topics"]);
    setup.fleet.ok(&["route", "update", topic, "--schema-topics", topic]);
    setup.wait_until_copied();
    setup.assert_verified();
    assert_equal(&west.decode(topic), &east.decode(&format!("dr.{topic}")));
    let copy = east.registry.get("/subjects/shop.Order/versions/1").expect("the subject exists");
    assert_eq!(copy["references"], referring_to("shop.Customer", 2)["references"]);
    assert_eq!(east.registry.get(&format!("/subjects/dr.{topic}-value/versions")), None);
}

#[scenario]
fn without_controllers_a_worker_copies_a_deleted_subject_with_a_deleted_reference() {
    for (topic, schemas) in [("schemas-alone-copy", "copy"), ("schemas-alone-translate", "translate")] {
        let mut setup = Setup::start(topic);
        setup.add_route(schemas, &[]);
        setup.fleet.wait_until_copying(2);
        setup.fleet.kill_controllers();
        let Setup { subject, west, east, .. } = &setup;
        west.registry.occupy_ids(5);
        west.registry.register("customer", &avro("Customer"));
        let id = west.registry.register_json(subject, &referring_to("customer", 1));
        for subject in [subject, "customer"] {
            west.registry.ok("DELETE", &format!("/subjects/{subject}/versions/1"), &Value::Null);
        }
        west.send(topic, &records(0, &[id]));
        east.wait_for_records(topic, 1);
        setup.assert_same_meaning(topic);
    }
}

/// See tchiotludo/akhq#1022.
#[scenario]
fn a_dead_letter_topic_uses_the_subject_of_another_topic_once_that_is_named() {
    let setup = Setup::start("schemas-dead-letters").with_conflicting_ids();
    let Setup { topic, fleet, west, .. } = &setup;
    let id = west.registry.register("payments-value", &avro("Payment"));
    west.send(topic, &records(0, &[id]));
    setup.add_route("translate", &[]);
    setup.wait_until_held(topic, 0, &["--subjects", "payments-value", "--schema-topics"]);
    fleet.ok(&["route", "update", topic, "--subjects", "payments-value", "--schema-topics", topic]);
    setup.wait_until_copied();
    setup.assert_same_meaning(topic);
}

/// See redpanda-data/connect#4734.
#[scenario]
fn a_schema_that_many_subjects_share_needs_a_linear_number_of_requests() {
    const SUBJECTS: usize = 200;
    let setup = Setup::start("schemas-shared");
    let Setup { west, east, .. } = &setup;
    for number in 1..SUBJECTS {
        west.registry.register(&format!("tenant-{number}-value"), &avro("Event"));
    }
    setup.evolve(west, "Event");
    setup.add_route("translate", &["--subjects", "tenant-.*"]);
    wait::until_true("all subjects exist", TIMEOUT, || {
        east.registry.get("/subjects") == west.registry.get("/subjects")
    });
    let requests = west.registry.request_count() + east.registry.request_count();
    eprintln!("{requests} requests for {SUBJECTS} subjects");
    assert!(requests < 40 * SUBJECTS, "{requests} requests");
}

#[scenario]
fn a_switch_needs_the_association_and_then_leaves_the_source_alone() {
    let setup = Setup::start("schemas-associated").with_conflicting_ids();
    let Setup { topic, fleet, west, east, .. } = &setup;
    west.registry.ok("PUT", "/config", &json!({"compatibility": "FULL_TRANSITIVE"}));
    east.registry.ok("PUT", "/config", &json!({"compatibility": "NONE", "normalize": true}));
    let id = west.registry.register("shop.Sale", &avro("Sale"));
    west.registry.associate(topic, "shop.Sale");
    west.send(topic, &records(0, &[id]));
    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    setup.wait_for_output(&["status"], &["association", "shop.Sale"]);
    fleet.cli(&["route", "switch", topic]).expect(4, &["--accept schema"]);

    east.registry.associate(topic, "shop.Sale");
    fleet.ok(&["route", "switch", topic]);
    setup.assert_same_meaning(topic);
    let subject = east.registry.subject_of(topic, "value");
    assert!(east.registry.look_up_as_producer(&subject, &json!({"schema": avro("Sale")})).is_ok());
    let incompatible = json!({"schema": r#"{"type":"record","name":"Sale","fields":[]}"#});
    assert!(east.registry.register_as_producer(&subject, &incompatible).is_err());
    fleet.ok(&["route", "switch", &format!("{topic}-back")]);
    assert_eq!(west.registry.writes(), [""; 0]);
}
