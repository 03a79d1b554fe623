//! No subject stays in IMPORT mode.

use replisome_tests::schema_registry::Fault;
use scenario::scenario;

use super::*;

#[scenario]
fn import_modes_end_after_a_crash_and_after_a_removal_with_an_outage_and_an_election() {
    let mut setup = Setup::with_fleet("schemas-modes", Fleet::start(3, 1));
    let Setup { topic, subject, fleet, west, east } = &setup;
    let set_mode = |path: &str, mode: &str| east.registry.ok("PUT", path, &json!({"mode": mode}));
    set_mode("/mode", "IMPORT");
    let flags = ["--source", "west", "--target", "east", "--schemas", "translate", "--include", "schemas-modes-none"];
    fleet.cli(&[&["route", "add", "schemas-modes-none"][..], &flags].concat()).expect(0, &["IMPORT", "READWRITE"]);
    set_mode("/mode", "READWRITE");

    west.registry.register("customer", &avro("Customer"));
    west.send(topic, &records(0, &[west.registry.register_json(subject, &referring_to("customer", 1))]));
    set_mode("/mode/unrelated", "IMPORT");
    east.registry.register_json("unrelated", &json!({"schema": avro("Unrelated"), "id": 50, "version": 1}));
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    // This is what a writer leaves if it is killed after an import.
    set_mode("/mode/customer?force=true", "IMPORT");
    wait_until_writable(east, "customer");

    east.registry.set_fault(Some(Fault::Down));
    west.registry.set_fault(Some(Fault::Down));
    // No copy references this record name.
    let id = west.registry.register("shop.Refund", &avro("Refund"));
    set_mode("/mode/shop.Refund", "IMPORT");
    east.registry.register_json("shop.Refund", &json!({"schema": avro("Refund"), "id": id, "version": 1}));
    set_mode("/mode/customer?force=true", "IMPORT");
    fleet.ok(&["route", "remove", topic]);
    setup.wait_for_output(&["status", "-o", "json"], &["may have left subjects"]);
    assert_eq!(east.registry.mode(subject), "IMPORT");
    let leader = setup.fleet.leader();
    setup.fleet.controllers[leader].kill();

    let Setup { subject, west, east, .. } = &setup;
    east.registry.set_fault(None);
    wait_until_writable(east, subject);
    wait_until_writable(east, "customer");
    setup.wait_for_output(&["status", "-o", "json"], &["import-mode", "shop.Refund"]);
    west.registry.set_fault(None);
    wait_until_writable(east, "shop.Refund");
    assert_eq!(east.registry.mode("unrelated"), "IMPORT");
}

#[track_caller]
fn wait_until_writable(site: &Site, subject: &str) {
    wait::until_true(&format!("{subject} is writable"), TIMEOUT, || site.registry.mode(subject) == "READWRITE");
}
