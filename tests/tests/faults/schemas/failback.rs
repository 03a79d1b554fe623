//! The reverse route gets a mode that works, or plan and switch say that there is none.

use super::*;

#[test]
fn new_schemas_return_although_the_first_source_has_their_ids() {
    let setup = Setup::start("schemas-failback");
    let Setup { topic, subject, fleet, west, east } = &setup;
    let back = &format!("{topic}-back");
    let plan = ["route", "plan", topic];
    let dry_run = ["route", "switch", topic, "--dry-run"];
    setup.evolve(west, "First");
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    let planned = fleet.cli(&plan);
    assert!(planned.code == 0 && !planned.stdout.contains("reverse"), "{planned}");

    west.registry.occupy_ids(3);
    west.registry.ok("PUT", "/mode", &json!({"mode": "READONLY"}));
    for command in [&plan[..], &dry_run] {
        setup.wait_for_output(command, &["READONLY", "translate"]);
    }
    west.registry.ok("PUT", "/mode", &json!({"mode": "READWRITE"}));

    // A table would not survive other ids in its keys.
    let keyed = "keyed.schemas-failback";
    west.admin().create_topic(keyed, 1, &[]);
    west.registry.register(&format!("{keyed}-key"), &avro("First"));
    let of_keyed = ["route", "plan", "keyed", "--source", "west", "--target", "east", "--include", keyed];
    setup.wait_for_output(&[&of_keyed[..], &["--schemas", "copy", "-o", "json"]].concat(), &["keys have schemas"]);

    fleet.ok(&["route", "switch", topic]);
    fleet.ok(&["route", "wait", back, "--timeout", "50s"]);
    assert_eq!(west.registry.get(&format!("/mode/{subject}")), None);
    assert_eq!(setup.evolve(east, "AtTheTarget"), 2);
    west.wait_for_records(topic, 20);
    setup.assert_same_meaning(topic);

    fleet.ok(&["route", "switch", back]);
    setup.evolve(west, "AtTheTarget");
    setup.evolve(west, "BackHome");
    east.wait_for_records(topic, 40);
    setup.assert_same_meaning(topic);

    foresees_that_karapace_cannot_import(fleet, keyed);
}

fn foresees_that_karapace_cannot_import(fleet: &Fleet, topic: &str) {
    let karapace = FakeRegistry::start_as(Variant::Karapace);
    fleet.ok(&["cluster", "update", "east", "--schema-registry", &karapace.url()]);
    let plan = |source: &str, target: &str| {
        let flags = ["--source", source, "--target", target, "--include", topic, "--schemas", "copy"];
        fleet.json(&[&["route", "plan", "karapace"][..], &flags].concat()).to_string()
    };
    let checked = fleet.cli(&["cluster", "check", "east", "-o", "json"]).stdout;
    for output in [plan("west", "east"), plan("east", "west"), checked] {
        assert!(output.contains("no IMPORT mode"), "{output}");
    }
}
