//! In a rolling switch, one registry assigns ids.

use replisome_tests::fleet::{items, words};
use replisome_tests::groups::FROZEN;
use replisome_tests::schema_registry::Fault;
use scenario::scenario;

use super::*;

/// Confluent's error code for a subject that is not in mode READWRITE.
const NOT_PERMITTED: u16 = 42205;
const RECORD_NAME: &str = "shop.Refund";

#[scenario]
fn one_registry_assigns_ids_through_switches_of_a_table_a_cancel_and_the_end() {
    let setup = Setup::start("schemas-rolling");
    let Setup { topic, subject, west, east, .. } = &setup;
    let table = &format!("{topic}.table");
    let of_table = &format!("{table}-value");
    let subjects = [subject.as_str(), of_table, RECORD_NAME];
    west.admin().create_topic(table, 1, &FROZEN);
    // The route imports nothing into this subject before the start.
    assert_eq!(setup.evolve(west, "First"), east.registry.register(subject, &avro("First")));
    west.send(table, &records(0, &[west.registry.register(of_table, &avro("Row"))]));
    west.registry.register(RECORD_NAME, &avro("Refund"));
    west.admin().commit(topic, topic, 0, 4, "");
    setup.add_route("copy", &["--subjects", "shop.*", "--groups", topic]);
    setup.wait_until_copied();

    run(&setup, "route switch ROUTE --rolling").expect(0, &["register new schemas at cluster west"]);
    assert_locked(east, &format!("{topic}-key"));
    let [order, ..] = evolve_all(west, east, subjects, "Rolling");
    east.send(topic, &records(0, &[order; 10]));
    west.wait_for_records(topic, 20);
    setup.evolve(west, "AtWest");
    east.wait_for_records(topic, 30);
    west.admin().commit(topic, topic, 0, 25, "");
    run(&setup, "group move ROUTE --route ROUTE --to east").expect(0, &[]);
    assert_eq!(east.admin().committed(topic, topic)[&0].offset, 25);
    run(&setup, "route update ROUTE --schemas check").expect(4, &["both registries would assign ids"]);

    run(&setup, "route switch ROUTE --topic ROUTE.table").expect(0, &[]);
    let [_, row, _] = evolve_all(west, east, subjects, "TableAtEast");
    east.send(table, &records(0, &[row]));
    west.wait_for_records(table, 2);
    assert_no_schema_problem(&setup);
    run(&setup, "route switch ROUTE-back --topic ROUTE.table").expect(0, &[]);
    evolve_all(west, east, subjects, "TableAtWest");
    run(&setup, "route switch ROUTE --cancel").expect(0, &[]);
    evolve_all(west, east, subjects, "Cancelled");

    run(&setup, "route switch ROUTE --rolling").expect(0, &[]);
    run(&setup, "route switch ROUTE --topic ROUTE.table").expect(0, &[]);
    let last = west.registry.register(of_table, &avro("Last"));
    run(&setup, "route switch ROUTE").expect(0, &["register new schemas at cluster east"]);
    assert_eq!(east.registry.schema(last), west.registry.schema(last));
    let [order, ..] = evolve_all(east, west, subjects, "Ended");
    east.send(topic, &records(0, &[order]));
    west.wait_for_records(topic, 31);
    setup.assert_same_meaning(topic);
    setup.assert_same_meaning(table);
    run(&setup, "verify --route ROUTE-back").expect(0, &[]);
    assert_no_schema_problem(&setup);

    run(&setup, "route remove ROUTE-back").expect(0, &[]);
    wait_for_mode(west, &subjects, "READWRITE");
}

#[scenario]
fn one_registry_assigns_ids_through_a_new_topic_elections_and_a_failover() {
    let mut setup = Setup::start("schemas-elected");
    let Setup { topic, subject, west, east, .. } = &setup;
    west.registry.register("customer", &avro("Customer"));
    west.send(topic, &records(0, &[west.registry.register_json(subject, &referring_to("customer", 1))]));
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    run(&setup, "route switch ROUTE --rolling").expect(0, &[]);

    // No route knows this topic yet, so its subject is not locked.
    let new_topic = &format!("{topic}.new");
    let names = [subject.clone(), format!("{new_topic}-value"), "customer".to_owned()];
    let subjects = names.each_ref().map(String::as_str);
    let id = east.registry.register(subjects[1], &avro("BornAtEast"));
    east.admin().create_topic(new_topic, 1, &[]);
    east.send(new_topic, &records(0, &[id]));
    west.wait_for_records(new_topic, 1);
    setup.assert_same_meaning(new_topic);
    wait_for_mode(west, &subjects, "READWRITE");
    wait_for_mode(east, &subjects, "IMPORT");

    // An end that is interrupted after its last pass leaves these modes.
    setup.fleet.kill_controllers();
    for (site, mode) in [(&setup.west, "IMPORT"), (&setup.east, "READWRITE")] {
        site.registry.ok("PUT", &format!("/mode/{}?force=true", setup.subject), &json!({"mode": mode}));
    }
    setup.fleet.start_controllers();
    wait_for_mode(&setup.west, &subjects, "READWRITE");
    wait_for_mode(&setup.east, &subjects, "IMPORT");
    evolve_all(&setup.west, &setup.east, subjects, "Elected");

    setup.fleet.kill_controllers();
    setup.west.registry.set_fault(Some(Fault::Down));
    setup.fleet.start_controllers();
    setup.fleet.leader();
    run(&setup, "route switch ROUTE --now").expect(0, &[]);
    wait_for_mode(&setup.east, &subjects, "READWRITE");
    setup.west.registry.set_fault(None);
    wait_for_mode(&setup.west, &subjects, "IMPORT");
    evolve_all(&setup.east, &setup.west, subjects, "FailedOver");
}

#[scenario]
fn two_writable_registries_are_named_at_the_start_and_their_conflict_has_a_way_out() {
    let setup = Setup::start("schemas-writable");
    let Setup { topic, subject, west, east, .. } = &setup;
    let warning = ["both accept new schemas", "misread", "--schemas copy"];
    let warns = || run(&setup, "route switch ROUTE --rolling --dry-run").contains(warning[0]);
    setup.add_route("none", &[]);
    setup.wait_until_copied();
    assert_eq!(setup.evolve(west, "First"), east.registry.register(subject, &avro("First")));
    assert!(!warns(), "the operator has declined schemas");
    run(&setup, "route update ROUTE --schemas check").expect(0, &[]);
    for mode in ["READONLY", "READWRITE"] {
        east.registry.ok("PUT", "/mode", &json!({"mode": mode}));
        assert_eq!(warns(), mode == "READWRITE");
    }
    run(&setup, "route switch ROUTE --rolling").expect(4, &warning);
    run(&setup, "route switch ROUTE --rolling --accept two-registries").expect(0, &[]);

    let id = setup.evolve(east, "Gift");
    let status = ["status", "-o", "json"];
    let shown = setup.wait_for_output(&status, &["-back --schemas copy", "is the latest at the source"]);
    assert!(!shown.contains("soft-delete") && !shown.contains("--schemas translate"), "{shown}");
    assert_eq!(setup.evolve(west, "Referrer"), id);
    let cancel = format!("route switch {topic} --cancel --accept missing-schemas");
    setup.wait_for_output(&status, &[&cancel]);
    run(&setup, "route update ROUTE --schemas translate").expect(4, &["--accept missing-schemas"]);
    run(&setup, &cancel).expect(0, &[]);
    run(&setup, "route update ROUTE --schemas translate").expect(0, &[]);
}

#[scenario]
fn an_id_that_another_application_takes_at_the_target_holds_records_until_the_cancel() {
    let setup = Setup::start("schemas-seized");
    let Setup { topic, west, east, .. } = &setup;
    setup.evolve(west, "First");
    setup.add_route("copy", &[]);
    setup.wait_until_copied();
    run(&setup, "route switch ROUTE --rolling").expect(0, &[]);
    assert_eq!(east.registry.register("unrelated-value", &avro("Unrelated")), setup.evolve(west, "Second"));
    setup.wait_until_held(topic, 0, &["means another schema"]);
    let cancel = format!("route switch {topic} --cancel --accept missing-schemas");
    setup.wait_for_output(&["status", "-o", "json"], &[&cancel]);
    run(&setup, &cancel).expect(0, &[]);
    run(&setup, "route update ROUTE --schemas translate").expect(0, &[]);
    east.wait_for_records(topic, 20);
    setup.assert_same_meaning(topic);
}

#[scenario(in_ci)]
fn a_rolling_switch_that_has_begun_with_check_can_get_copy() {
    let setup = Setup::start("schemas-late-copy");
    let Setup { topic, subject, west, east, .. } = &setup;
    assert_eq!(setup.evolve(west, "First"), east.registry.register(subject, &avro("First")));
    setup.add_route("check", &[]);
    setup.wait_until_copied();
    run(&setup, "route switch ROUTE --rolling --accept two-registries").expect(0, &[]);
    let id = setup.evolve(east, "Gift");
    west.wait_for_records(topic, 20);
    run(&setup, "route update ROUTE-back --schemas copy").expect(0, &[]);
    wait::until_true("west has the schema", TIMEOUT, || west.registry.schema(id).is_some());
    run(&setup, "route update ROUTE --schemas copy").expect(0, &[]);
    wait_for_mode(west, &[subject], "READWRITE");
    wait_for_mode(east, &[subject], "IMPORT");
    setup.evolve(west, "Referrer");
    east.wait_for_records(topic, 30);
    setup.assert_same_meaning(topic);
}

/// `ROUTE` stands for the name of the route, of its topic and of its group.
fn run(setup: &Setup, command: &str) -> Output {
    setup.fleet.cli(&words(&command.replace("ROUTE", setup.topic)))
}

/// Registers a version of each subject, and waits until producers with default settings get its id at the other site.
#[track_caller]
fn evolve_all(assigning: &Site, locked: &Site, subjects: [&str; 3], name: &str) -> [i32; 3] {
    let versions = [0, 1, 2].map(|index| {
        let body = json!({"schema": avro(&format!("{name}{index}"))});
        assert_locked(locked, subjects[index]);
        (subjects[index], assigning.registry.register_json(subjects[index], &body), body)
    });
    versions.map(|(subject, id, body)| {
        wait::until_true(&format!("{subject} has {name}"), TIMEOUT, || {
            locked.registry.look_up_as_producer(subject, &body) == Ok(id)
        });
        assert_eq!(locked.registry.register_as_producer(subject, &body), Ok(id));
        assert_locked(locked, subject);
        id
    })
}

#[track_caller]
fn assert_locked(site: &Site, subject: &str) {
    let registered = site.registry.register_as_producer(subject, &json!({"schema": avro("Refused")}));
    assert_eq!(registered, Err(NOT_PERMITTED), "{subject}");
}

#[track_caller]
fn wait_for_mode(site: &Site, subjects: &[&str], mode: &str) {
    for subject in subjects {
        wait::until_true(&format!("{subject} has mode {mode}"), TIMEOUT, || site.registry.mode(subject) == mode);
    }
}

#[track_caller]
fn assert_no_schema_problem(setup: &Setup) {
    let status = setup.fleet.json(&["status"]);
    let codes = items(&status["problems"]).iter().filter_map(|problem| problem["code"].as_str());
    let mut lasting = codes.filter(|code| *code != "schemas-pending");
    assert!(!lasting.any(|code| ["schema", "import", "registries"].iter().any(|it| code.contains(it))), "{status}");
}
