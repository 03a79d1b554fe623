//! `--schemas copy` keeps ids, versions and batches, and overwrites nothing.

use replisome_tests::groups::wait_for_offsets;
use replisome_tests::identical::assert_identical;
use replisome_tests::kafka_cluster::KafkaCluster;
use replisome_tests::schema_registry::{Apicurio, Fault, contract};
use scenario::scenario;

use super::*;

#[test]
fn ids_versions_references_soft_deletes_and_batches_reach_a_renamed_topic() {
    let setup = Setup::start("schemas-import");
    let Setup { topic, subject, west, east, .. } = &setup;
    west.registry.occupy_ids(5);
    let [_, deleted] = ["Erased", "Deleted"].map(|name| west.registry.register(subject, &avro(name)));
    for version in ["1", "1?permanent=true", "2"] {
        west.registry.ok("DELETE", &format!("/subjects/{subject}/versions/{version}"), &Value::Null);
    }
    west.registry.register("shop/customer", &avro("Customer"));
    let mut order = referring_to("shop/customer", 1);
    order["metadata"] = json!({"properties": {"owner": "sales"}});
    order["ruleSet"] = json!({"domainRules": [{"name": "valid", "type": "CEL", "expr": "true"}]});
    let protobuf = json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\";\nmessage Order {}\n"});
    let unused = json!({"schemaType": "JSON", "schema": "{\"type\": \"object\"}"});
    let [order, protobuf, _] = [order, protobuf, unused].map(|schema| west.registry.register_json(subject, &schema));
    west.registry.ok("PUT", &format!("/config/{subject}"), &json!({"compatibility": "FORWARD"}));
    let properties = [("compression.codec", "gzip"), ("compression.level", "3"), ("linger.ms", "1000")];
    Producer::with(west.bootstrap, &properties).send_all(topic, &records(0, &[order, deleted, protobuf].repeat(100)));

    setup.add_route("copy", &["--rename", "dr.{topic}"]);
    setup.wait_until_copied();
    let copy = format!("dr.{topic}");
    assert_equal(&west.decode(topic), &east.decode(&copy));
    assert_eq!(compressed_records(shared().1, &copy), compressed_records(shared().0, topic));
    wait_for_subject(&setup, subject, &format!("dr.{subject}"));
    wait_for_subject(&setup, "shop%2Fcustomer", "shop%2Fcustomer");
    assert_eq!(east.registry.get("/subjects"), Some(json!([format!("dr.{subject}"), "shop/customer"])));
    assert_eq!(east.registry.mode("unrelated-value"), "READWRITE");
    assert_eq!(west.registry.writes(), [""; 0]);
}

#[test]
fn a_switch_makes_the_target_writable_and_new_schemas_come_back_with_identical_offsets() {
    let setup = Setup::start("schemas-switch");
    let Setup { topic, subject, fleet, west, east } = &setup;
    setup.evolve(west, "First");
    west.admin().delete_records(topic, 0, 3);
    setup.add_route("copy", &["--offsets", "identical"]);
    setup.wait_until_copied();
    assert_eq!(east.registry.mode(subject), "IMPORT");

    let last_minute = west.registry.register(subject, &avro("LastMinute"));
    fleet.ok(&["route", "switch", topic]);
    assert_eq!(east.registry.schema(last_minute), west.registry.schema(last_minute));
    assert_eq!(east.registry.mode(subject), "READWRITE");
    setup.evolve(east, "AtTheTarget");
    fleet.ok(&["route", "switch", &format!("{topic}-back")]);
    assert_eq!(west.registry.mode(subject), "READWRITE");
    setup.evolve(west, "BackHome");
    setup.wait_until_copied();
    assert_eq!(assert_identical(west.bootstrap, east.bootstrap, topic), 27);
    assert_eq!(describe(&east.registry, subject), describe(&west.registry, subject));
}

#[scenario]
fn conflicting_ids_are_refused_and_a_context_takes_them_in_both_directions() {
    let setup = Setup::start("schemas-context").with_conflicting_ids();
    let Setup { topic, subject, fleet, west, east } = &setup;
    west.registry.register("customer", &avro("Customer"));
    let id = west.registry.register_json(subject, &referring_to("customer", 1));
    west.send(topic, &records(0, &[id]));
    setup.try_add_route("copy", &[]).expect(4, &["another schema", "--schemas translate"]);
    assert_eq!(east.registry.writes(), [""; 0]);

    setup.add_route("copy", &["--schema-context", ".west"]);
    setup.wait_until_copied();
    let in_context = format!(":.west:{subject}");
    assert_eq!(describe(&east.registry, &in_context), describe(&west.registry, subject));
    assert_ne!(east.registry.schema(id), west.registry.schema(id));

    fleet.ok(&["route", "switch", topic]);
    let id = east.registry.register(&in_context, &avro("AtTheTarget"));
    east.send(topic, &records(0, &[id]));
    west.wait_for_records(topic, 2);
    assert_eq!(describe(&west.registry, subject), describe(&east.registry, &in_context));
    assert_equal(&east.read(topic), &west.read(topic));
}

#[scenario]
fn a_soft_deleted_version_of_the_target_is_neither_overwritten_nor_erased() {
    let setup = Setup::start("schemas-taken");
    let Setup { topic, subject, west, east, .. } = &setup;
    east.registry.register(subject, &avro("Theirs"));
    east.registry.ok("DELETE", &format!("/subjects/{subject}/versions/1"), &Value::Null);
    let before = describe(&east.registry, subject);
    setup.add_route("copy", &[]);
    // The id is free at the target, so the registry would accept the import.
    west.registry.occupy_ids(1);
    setup.evolve(west, "Ours");
    setup.wait_until_held(topic, 0, &[subject, "version 1"]);
    let planned = setup.fleet.json(&["route", "plan", topic]);
    let conflicts = planned.as_array().expect("rows").iter().filter(|row| row["code"] == "schema-conflict");
    assert_eq!(conflicts.filter(|row| row.to_string().contains("use --schemas translate")).count(), 1, "{planned:#}");
    let status = setup.wait_for_output(&["status"], &["schema-conflict", "copying-waits"]);
    for remedy in ["--schema-context", "NONE"] {
        assert_eq!(status.stdout.matches(remedy).count(), 1, "{status}");
    }
    assert_eq!(describe(&east.registry, subject), before);
    assert_eq!(east.read(topic), []);

    // An earlier import leaves this mode, and the leader ends it.
    east.registry.ok("PUT", &format!("/mode/{subject}?force=true"), &json!({"mode": "IMPORT"}));
    let updated = setup.fleet.ok(&["route", "update", topic, "--schemas", "translate"]);
    assert!(!updated.to_string().contains("READWRITE"), "{updated}");
    setup.wait_until_copied();
    setup.assert_same_meaning(topic);
}

#[scenario]
fn no_record_is_copied_if_the_registry_accepts_an_import_but_assigns_its_own_id() {
    let setup = Setup::start_as("schemas-renumbered", [Variant::Confluent; 2]);
    let Setup { topic, west, east, .. } = &setup;
    east.registry.set_fault(Some(Fault::IgnoresIds));
    west.registry.occupy_ids(5);
    setup.evolve(west, "Order");
    setup.add_route("copy", &[]);
    setup.wait_until_held(topic, 0, &["translate"]);
    assert_eq!(east.read(topic), []);
}

#[test]
fn apicurio_is_refused_before_any_write_works_with_translate_and_keeps_the_contract() {
    let apicurio = Apicurio::start();
    let setup = Setup::start("schemas-apicurio");
    let Setup { topic, subject, fleet, west, east } = &setup;
    fleet.ok(&["cluster", "update", "east", "--schema-registry", &apicurio.url()]);
    west.registry.occupy_ids(5);
    setup.evolve(west, "Order");
    setup.try_add_route("copy", &[]).expect(4, &["IMPORT", "--schemas translate"]);
    assert_eq!(apicurio.get("/subjects"), Some(json!([])));
    assert_eq!(fleet.json(&["route", "list"]), json!([]));

    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    assert_equal(&west.decode(topic), &decode(east.read(topic), &apicurio));

    // These versions differ only in their references, and Apicurio identifies a schema by its text.
    let customers = [avro("Customer"), avro("Customer").replace("string", "bytes")];
    for (version, customer) in (1..).zip(&customers) {
        let customer_id = west.registry.register("customer", customer);
        west.send(topic, &records(1, &[west.registry.register_json(subject, &referring_to("customer", version))]));
        setup.wait_until_copied();
        let copy = east.read(topic).pop().and_then(|record| record.value).expect("a value");
        let (id, _) = unframed(&copy).expect("a schema id");
        let order = apicurio.get(&format!("/schemas/ids/{id}")).expect("the id exists");
        let referenced = apicurio.get(&format!("/subjects/customer/versions/{}", order["references"][0]["version"]));
        assert_eq!(referenced.expect("the version exists")["schema"], json!(west.registry.schema(customer_id)));
    }

    // A test of its own would need another JVM.
    contract::assert_kept(&apicurio, "apicurio");
}

#[scenario]
fn a_new_leader_copies_schemas_and_fails_over_without_the_source_registry() {
    let mut setup = Setup::with_fleet("schemas-election", Fleet::start(3, 1));
    setup.evolve(&setup.west, "First");
    setup.add_route("copy", &["--groups", setup.topic]);
    setup.wait_until_copied();
    let leader = setup.fleet.leader();
    setup.fleet.controllers[leader].kill();

    let Setup { topic, subject, fleet, west, east } = &setup;
    setup.evolve(west, "DuringTheElection");
    east.wait_for_records(topic, 20);
    setup.assert_same_meaning(topic);
    west.registry.register(subject, &avro("WithoutRecords"));
    wait_for_subject(&setup, subject, subject);

    west.registry.set_fault(Some(Fault::Down));
    west.admin().commit(topic, topic, 0, 13, "");
    west.admin().commit(topic, topic, 1, 0, "");
    wait_for_offsets(fleet, [west.bootstrap, east.bootstrap], &[topic], &[topic.to_string()]);
    fleet.ok(&["route", "switch", topic, "--now"]);
    // The lost site has given the next id to a schema of its own.
    west.registry.occupy_ids(1);
    setup.evolve(east, "AfterTheFailover");
    west.registry.set_fault(None);
    west.wait_for_records(topic, 30);
    setup.assert_same_meaning(topic);
}

/// Everything about a subject, except its name, its mode and the times of its versions.
fn describe(registry: &Client, subject: &str) -> Value {
    let path = format!("/subjects/{subject}/versions");
    let numbers = registry.get(&format!("{path}?deleted=true")).unwrap_or_default();
    let mut versions = Vec::new();
    for number in numbers.as_array().into_iter().flatten() {
        let mut version = registry.get(&format!("{path}/{number}?deleted=true")).expect("a listed version");
        version["subject"] = Value::Null;
        version["ts"] = Value::Null;
        versions.push(version);
    }
    json!({"versions": versions, "live": registry.get(&path), "config": registry.get(&format!("/config/{subject}"))})
}

#[track_caller]
fn wait_for_subject(setup: &Setup, source_subject: &str, target_subject: &str) {
    let expected = describe(&setup.west.registry, source_subject);
    let found = || describe(&setup.east.registry, target_subject);
    wait::until_or_none(TIMEOUT, || (found() == expected).then_some(()));
    assert_eq!(found(), expected, "{}", setup.fleet.tail());
}

/// The only batch of partition 0, without its header.
fn compressed_records(cluster: &KafkaCluster, topic: &str) -> Vec<u8> {
    const BATCH_HEADER_BYTES: usize = 61;
    let mut segment = std::fs::read(&cluster.segments(topic, 0)[0]).expect("read the segment");
    segment.split_off(BATCH_HEADER_BYTES)
}

#[scenario]
fn a_switched_topic_and_a_removed_route_end_only_their_own_import_mode() {
    let setup = Setup::start("schemas-release");
    let Setup { topic, subject, fleet, west, east } = &setup;
    let staying = "schemas-release.other-value";
    west.admin().create_topic("schemas-release.other", 1, &[]);
    west.registry.register(staying, &avro("Staying"));
    setup.evolve(west, "Moving");
    setup.add_route("copy", &["--subjects", ".*"]);
    setup.wait_until_copied();
    wait::until_true("the other subject is imported", TIMEOUT, || east.registry.mode(staying) == "IMPORT");

    fleet.ok(&["route", "switch", topic, "--topic", topic]);
    assert_eq!([east.registry.mode(subject), east.registry.mode(staying)], ["READWRITE", "IMPORT"]);
    fleet.ok(&["route", "recover", topic]);
    fleet.ok(&["route", "remove", topic]);
    wait::until_true("the other subject is writable", TIMEOUT, || east.registry.mode(staying) == "READWRITE");
}

#[scenario]
fn stranded_records_are_recovered_with_their_schema_although_its_id_is_taken() {
    let setup = Setup::start("schemas-stranded");
    let Setup { topic, fleet, west, east, .. } = &setup;
    setup.evolve(west, "Copied");
    let buyers = &format!("{topic}.buyers");
    west.admin().create_topic(buyers, 1, &[]);
    let buyer = |name: &str| {
        let id = west.registry.register(&format!("shop.{name}"), &avro(name));
        west.send(buyers, &[NewRecord::new(0, "key", framed(id, b"no integer"))]);
    };
    buyer("Early");
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    fleet.ok(&["route", "switch", topic, "--now"]);
    assert_eq!(setup.evolve(west, "Stranded"), east.registry.register("unrelated-value", &avro("Unrelated")));
    buyer("Late");

    wait::until_true("the value that may be binary data is held", TIMEOUT, || {
        let recovery = fleet.cli(&["route", "recover", topic, "--to", "{topic}.recovered", "--timeout", "5s"]);
        assert_ne!(recovery.code, 0, "{recovery}");
        fleet.cli(&["status"]).stdout.contains("--schema-topics")
    });
    east.wait_for_records(&format!("{topic}.recovered"), 10);
    let values = |records: Vec<Record>| Vec::from_iter(records.into_iter().map(|record| record.value));
    assert_eq!(values(east.decode(&format!("{topic}.recovered"))), values(west.decode(topic))[10..]);
    assert!(east.read(&format!("{buyers}.recovered")).is_empty());

    let update = format!("replisome route update {topic} --schema-topics");
    let status = setup.wait_for_output(&["status"], &[update.as_str(), "route remove recovery-"]).stdout;
    let (_, rest) = status.split_once("route remove recovery-").expect("it was awaited");
    let revision: String = rest.chars().take_while(char::is_ascii_digit).collect();
    fleet.ok(&["route", "update", topic, "--schema-topics", buyers]);
    fleet.ok(&["route", "remove", &format!("recovery-{revision}")]);
    fleet.ok(&["route", "recover", topic, "--to", "{topic}.again"]);
    assert_eq!(values(east.decode(&format!("{buyers}.again"))), values(west.decode(buyers))[1..]);
}
