//! Copies with wrong schema ids: `verify` finds them, and they are a problem until they are gone or dismissed.

use std::collections::BTreeSet;

use replisome_tests::schema_registry::Fault;
use scenario::scenario;

use super::*;

const CODE: &str = "wrong-schema-ids";

#[scenario]
fn a_target_that_was_wiped_while_the_fleet_was_down_stops_the_switch_until_the_copies_expire_or_are_dismissed() {
    let mut setup = Setup::start("schemas-wiped-ids").with_conflicting_ids();
    let topic = setup.topic;
    let expired = "schemas-wiped-ids.expired";
    setup.evolve(&setup.west, "A");
    create_with_record(&setup.west, expired, "B");
    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    let checks = setup.fleet.cli(&["route", "switch", topic, "--dry-run", "--all"]);
    assert!(checks.code == 0 && !checks.stdout.contains("schema-ids"), "{checks}");

    // From here on, only the table knows what the id in this topic has meant.
    setup.west.admin().delete_records(expired, 0, 1);
    setup.fleet.workers[0].kill();
    setup.fleet.kill_controllers();
    setup.east.registry.wipe();
    setup.fleet.start_controllers();
    setup.fleet.workers[0].start();
    wait_for_wrong_topics(&setup.fleet, &[topic, expired]);
    setup.fleet.cli(&["verify", "--route", topic]).expect(1, &["another schema or none"]);
    setup.wait_until_copied();
    setup.fleet.cli(&["route", "switch", topic]).expect(4, &["wrong-schema-ids"]);

    setup.east.registry.set_fault(Some(Fault::Down));
    setup.fleet.kill_controllers();
    setup.fleet.start_controllers();
    wait_for_wrong_topics(&setup.fleet, &[topic, expired]);
    setup.fleet.cli(&["verify", "--route", topic]).expect(1, &["cannot be compared"]);
    setup.east.registry.set_fault(None);

    setup.east.admin().delete_records(expired, 0, 1);
    wait_for_wrong_topics(&setup.fleet, &[topic]);
    setup.fleet.ok(&["route", "recover", topic, "--dismiss-schema-ids"]);
    wait_for_wrong_topics(&setup.fleet, &[]);
    setup.fleet.ok(&["route", "switch", topic]);
}

#[scenario]
fn a_late_translation_is_a_problem_only_if_earlier_ids_are_wrong_and_so_is_a_reassigned_id() {
    let setup = Setup::start("schemas-belated");
    let Setup { fleet, west, east, .. } = &setup;
    let add = |topic: &str, schemas: &str| {
        let command = ["route", "add", topic, "--source", "west", "--target", "east", "--include", topic];
        fleet.ok(&[&command[..], &["--schemas", schemas]].concat());
        east.wait_for_records(topic, 1);
        fleet.ok(&["route", "wait", topic]);
    };
    let valid = "schemas-belated-valid";
    let wrong = "schemas-belated-wrong";
    let keys = "schemas-belated-keys";
    create_with_record(west, valid, "Valid");
    east.registry.register(&format!("{valid}-value"), &avro("Valid"));
    east.registry.occupy_ids(10);
    create_with_record(west, wrong, "Wrong");
    for (topic, exit_code) in [(valid, 0), (wrong, 1)] {
        add(topic, "check");
        fleet.cli(&["verify", "--route", topic]).expect(exit_code, &[]);
        let updated = fleet.cli(&["route", "update", topic, "--schemas", "translate"]);
        assert!(updated.code == 0 && !updated.to_string().contains("misread"), "{updated}");
        fleet.cli(&["verify", "--route", topic]).expect(exit_code, &[]);
    }

    west.admin().create_topic(keys, 1, &[]);
    let key = framed(west.registry.register(&format!("{keys}-key"), &avro("Key")), b"customer");
    west.send(keys, &[NewRecord::new(0, key.clone(), "address")]);
    add(keys, "translate");
    fleet.cli(&["verify", "--route", keys]).expect(0, &["without --translate-keys"]);
    fleet.ok(&["route", "update", keys, "--translate-keys", "on"]);
    wait_for_wrong_topics(fleet, &[wrong, keys]);
    for site in [west, east] {
        site.admin().replace_topic_configs(keys, &[("cleanup.policy", "compact")]);
    }
    west.send(keys, &[NewRecord { value: None, ..NewRecord::new(0, key.clone(), "") }]);
    east.wait_for_records(keys, 2);
    let differences = fleet.cli(&["verify", "--route", keys, "-o", "json"]).json()["differences"].clone();
    assert_eq!(differences[0]["key_hex"], key.iter().map(|byte| format!("{byte:02x}")).collect::<String>());

    fleet.cli(&["route", "switch", wrong]).expect(4, &["wrong-schema-ids"]);
    let checks = setup.wait_for_output(&["route", "switch", valid, "--dry-run", "--all"], &["all copies are valid"]);
    assert!(!checks.stdout.contains("misread"), "{checks}");

    // The source no longer knows the ids of the other topics, which clears neither.
    west.registry.wipe();
    assert_eq!(west.registry.register(&format!("{valid}-value"), &avro("Reassigned")), 1);
    wait_for_wrong_topics(fleet, &[valid, wrong, keys]);
}

#[scenario]
fn a_wiped_target_heals_with_copy_and_with_translate_one_lost_id_stops_the_next_switch() {
    let setup = Setup::start("schemas-healing");
    let id = setup.evolve(&setup.west, "A");
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    setup.east.registry.wipe();
    wait::until_true("the id is imported again", TIMEOUT, || setup.east.registry.schema(id).is_some());
    setup.assert_same_meaning(setup.topic);
    setup.assert_verified();
    setup.fleet.ok(&["route", "switch", setup.topic]);

    // The id is in the last of many topics, and between the leader's samples.
    let Setup { fleet, west, east, .. } = &setup;
    let route = "schemas-rare-id";
    for number in 0..20 {
        create_with_record(west, &format!("{route}.{number:02}"), "Usual");
    }
    let topic = format!("{route}.19");
    let subject = format!("{topic}-value");
    let usual = west.registry.register(&subject, &avro("Usual"));
    let rare = west.registry.register(&subject, &avro("Rare"));
    for ids in [vec![usual; 2_000], vec![rare], vec![usual; 2_000]] {
        west.send(&topic, &records(0, &ids));
    }
    let include = format!("{route}.*");
    let command = ["route", "add", route, "--source", "west", "--target", "east", "--include", &include];
    fleet.ok(&[&command[..], &["--schemas", "translate"]].concat());
    east.wait_for_records(&topic, 4_002);
    fleet.ok(&["route", "wait", route]);
    let lost_id = east.registry.register(&subject, &avro("Rare"));
    fleet.ok(&["route", "pause", route]);
    for query in ["", "?permanent=true"] {
        east.registry.ok("DELETE", &format!("/subjects/{subject}/versions/2{query}"), &Value::Null);
    }
    east.registry.occupy_ids(1);
    assert_ne!(east.registry.register(&subject, &avro("Rare")), lost_id);
    fleet.ok(&["route", "resume", route]);
    fleet.cli(&["route", "switch", route]).expect(4, &["wrong schema ids"]);
    wait_for_wrong_topics(fleet, &[topic.as_str()]);
}

fn create_with_record(site: &Site, topic: &str, record_name: &str) {
    site.admin().create_topic(topic, 1, &[]);
    site.send(topic, &records(0, &[site.registry.register(&format!("{topic}-value"), &avro(record_name))]));
}

#[track_caller]
fn wait_for_wrong_topics(fleet: &Fleet, expected: &[&str]) {
    wait::until_true(&format!("exactly {expected:?} have wrong ids"), TIMEOUT, || {
        let Ok(status) = serde_json::from_str::<Value>(&fleet.cli(&["status", "-o", "json"]).stdout) else {
            return false;
        };
        let problems = status["problems"].as_array().into_iter().flatten().filter(|problem| problem["code"] == CODE);
        let topics = problems.filter_map(|problem| problem["topics"].as_array()).flatten();
        BTreeSet::from_iter(topics.filter_map(Value::as_str)) == BTreeSet::from_iter(expected.iter().copied())
    });
}
