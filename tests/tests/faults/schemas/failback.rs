//! The reverse route gets a mode that works, or plan and switch say that there is none.

use std::net::TcpListener;

use replisome_tests::scratch::Scratch;
use scenario::scenario;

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

    // Without a new schema, the route returns as it was.
    let files = Scratch::new("schemas-failback");
    let exported = fleet.cli(&["route", "export"]).stdout;
    let file = files.write("fleet.toml", &exported).display().to_string();
    let switched = fleet.cli(&["route", "switch", topic]);
    assert!(switched.code == 0 && switched.to_string().contains("--schemas translate"), "{switched}");
    fleet.ok(&["route", "switch", back]);
    assert_eq!(fleet.json(&["apply", "-f", &file])["changes"], json!([]));
    assert_eq!(west.registry.writes(), [""; 0]);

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
    notes_a_slow_registry_in_one_sentence(fleet, keyed);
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
    // Only the route that runs may have tried to write its own subject.
    assert!(karapace.writes().iter().all(|write| write.contains("/schemas-failback-")), "{:?}", karapace.writes());
}

fn notes_a_slow_registry_in_one_sentence(fleet: &Fleet, topic: &str) {
    let silent = TcpListener::bind("127.0.0.1:0").expect("listen on a free port");
    let url = format!("http://{}", silent.local_addr().expect("a bound port"));
    fleet.ok(&["cluster", "update", "east", "--schema-registry", &url]);
    let flags = ["--source", "west", "--target", "east", "--include", topic, "--schemas", "translate"];
    let added = fleet.cli(&[&["route", "add", topic][..], &flags].concat());
    assert!(!added.to_string().lines().any(|line| line.trim_start().starts_with(':')), "{added}");
    added.expect(0, &["not fully checked yet (", "schema registry"]);
}

#[scenario]
fn a_first_source_with_fixed_modes_holds_a_new_schema_with_a_remedy_that_works() {
    let setup = Setup::start_as("schemas-fixed", [Variant::Confluent; 2]);
    let Setup { topic, fleet, west, east, .. } = &setup;
    west.registry.forbid_mode_changes();
    setup.evolve(west, "First");
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    let dry_run = ["route", "switch", topic, "--dry-run"];
    fleet.ok(&["route", "add", "neighbour", "--source", "west", "--target", "east", "--schemas", "translate"]);
    setup.wait_for_output(&dry_run, &["neighbour", "translates"]);
    fleet.ok(&["route", "remove", "neighbour"]);
    setup.wait_for_output(&dry_run, &["mode.mutability"]);
    fleet.ok(&["route", "switch", topic]);
    assert_eq!(west.registry.writes(), [""; 0]);
    setup.evolve(east, "AtTheTarget");
    setup.wait_for_output(&["status", "-o", "json"], &["Mode changes are not allowed", "--schemas translate"]);
    assert_eq!(west.read(topic).len(), 10);
    fleet.ok(&["route", "update", &format!("{topic}-back"), "--schemas", "translate"]);
    west.wait_for_records(topic, 20);
    setup.assert_same_meaning(topic);
}
