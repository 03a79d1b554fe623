//! An id means what the consumers of its topic get, also where a registry has contexts.

use replisome_tests::fleet::run_cli;
use scenario::scenario;

use super::*;

const TEAM: &str = "--schema-context .team:.team";

#[scenario]
fn a_topic_with_its_subject_in_another_context_is_held_until_the_route_names_it() {
    let setup = Setup::start("schemas-team");
    let Setup { topic, fleet, east, .. } = &setup;
    send_payment(&setup);
    let plan = ["route", "plan", topic, "--source", "west", "--target", "east", "--include", topic, "--schemas"];
    for mode in ["check", "copy", "translate"] {
        setup.wait_for_output(&[&plan[..], &[mode]].concat(), &[TEAM]);
    }
    setup.try_add_route("copy", &[]).expect(0, &[TEAM]);
    setup.wait_until_held(topic, 0, &[TEAM]);
    setup.wait_for_output(&["route", "switch", topic, "--dry-run"], &[TEAM]);
    wait::until_true("status has the problem", TIMEOUT, || has_problem(fleet, "subject-in-other-context"));
    assert!(east.read(topic).is_empty());

    fleet.ok(&["route", "update", topic, "--schema-context", ".team:.team"]);
    setup.wait_until_copied();
    for address in ["", "/contexts/.team"] {
        assert!(schema_of_first_record(east, address, topic).contains("Payment"));
    }
    setup.assert_verified();

    // A route that only checks holds nothing, so the finding alone stops its switch.
    fleet.ok(&["route", "update", topic, "--schemas", "check", "--schema-context", ".:."]);
    setup.wait_until_copied();
    wait::until_true("status has the problem again", TIMEOUT, || has_problem(fleet, "subject-in-other-context"));
    fleet.cli(&["route", "switch", topic]).expect(4, &["--accept subject-in-other-context"]);
}

#[test]
fn verify_finds_the_copies_of_a_worker_that_looks_ids_up_without_their_subject() {
    let mut fleet = Fleet::prepare(1, 1);
    fleet.workers[0].set_environment("REPLISOME_BUG", "bare-schema-id");
    fleet.start_all();
    let setup = Setup::with_fleet("schemas-planted", fleet);
    let Setup { topic, fleet, west, east, .. } = &setup;
    send_payment(&setup);
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    assert_equal(&west.read(topic), &east.read(topic));
    assert!(schema_of_first_record(east, "", topic).contains("Refund"), "is the binary built with the feature bugs?");

    // It finds them even if its own process has the bug.
    let controllers = fleet.addresses().join(",");
    let verify = ["verify", "--route", topic, "-o", "json", "--controllers", &controllers];
    let verified = run_cli(&verify, &[("REPLISOME_BUG", "bare-schema-id")]);
    assert_eq!(verified.code, 1, "{verified}");
    assert!(verified.json()["differences"].to_string().contains(topic), "{verified}");
}

#[scenario]
fn contexts_of_the_target_that_mislead_consumers_are_reported() {
    let setup = Setup::start("schemas-strategy");
    let Setup { topic, subject, west, east, .. } = &setup;
    let id = west.registry.register("shop.Click", &avro("Click"));
    west.send(topic, &records(0, &[id]));
    let warning = "subject name strategy";
    setup.try_add_route("copy", &["--schema-context", ".west"]).expect(0, &[warning]);
    setup.wait_until_copied();
    for command in [&["route", "plan", topic][..], &["status"], &["route", "switch", topic, "--dry-run"]] {
        setup.wait_for_output(command, &[warning]);
    }
    let as_consumer = |subject: &str| east.registry.get(&format!("/contexts/.west/schemas/ids/{id}?subject={subject}"));
    assert_eq!(as_consumer(subject), None);
    assert!(as_consumer("shop.Click").is_some());

    // The bare id is right at the target, but consumers would get the one of another context.
    let shadowed = "schemas-shadowed";
    west.admin().create_topic(shadowed, 1, &[]);
    assert_eq!(west.registry.register(&format!("{shadowed}-value"), &avro("Click")), id);
    assert_eq!(east.registry.register("clicks-value", &avro("Click")), id);
    assert_eq!(east.registry.register(&format!(":.old:{shadowed}-value"), &avro("Refund")), id);
    let plan = ["route", "plan", shadowed, "--source", "west", "--target", "east", "--include", shadowed];
    setup.wait_for_output(&[&plan[..], &["--schemas", "check"]].concat(), &["means another schema"]);
}

#[scenario]
fn dead_letters_that_consumers_cannot_decode_in_a_context_stop_the_switch() {
    let setup = Setup::start("schemas-undeliverable");
    let Setup { topic, subject, fleet, west, east } = &setup;
    let id = west.registry.register("payments-value", &avro("Payment"));
    west.send(topic, &records(0, &[id]));
    setup.try_add_route("copy", &["--schema-context", ".west"]).expect(0, &["has no subject"]);
    setup.wait_until_copied();
    assert_eq!(east.registry.in_context(".west").schema_as_consumer(subject, id), Err(40403));
    fleet.cli(&["verify", "--route", topic]).expect(1, &[]);
    wait::until_true("status has the problem", TIMEOUT, || has_problem(fleet, "wrong-schema-ids"));
    fleet.cli(&["route", "switch", topic]).expect(4, &["the subject of another one", "--accept wrong-schema-ids"]);
}

/// Writes a record whose schema is in a context. The default context has another schema under the same id.
fn send_payment(Setup { topic, subject, west, .. }: &Setup) {
    let id = west.registry.register(&format!(":.team:{subject}"), &avro("Payment"));
    assert_eq!(west.registry.register("refunds-value", &avro("Refund")), id);
    west.send(topic, &records(0, &[id]));
    assert!(schema_of_first_record(west, "", topic).contains("Payment"));
}

/// What a consumer gets whose registry address ends with `address`.
fn schema_of_first_record(site: &Site, address: &str, topic: &str) -> String {
    let value = site.read(topic).remove(0).value.expect("a value");
    let (id, _) = unframed(&value).expect("it has an id");
    let found = site.registry.get(&format!("{address}/schemas/ids/{id}?subject={topic}-value"));
    found.expect("the registry has the id")["schema"].to_string()
}

fn has_problem(fleet: &Fleet, code: &str) -> bool {
    fleet.json(&["status"])["problems"].to_string().contains(code)
}
