//! `--schemas check` reports, and writes nothing.

use super::*;
use scenario::scenario;

#[scenario(in_ci)]
fn plan_status_and_switch_name_missing_and_different_ids_and_nothing_is_written() {
    let setup = Setup::start("schemas-check");
    let Setup { topic, subject, fleet, west, east } = &setup;
    for name in ["Same", "Different", "Missing"] {
        setup.evolve(west, name);
    }
    east.registry.register(subject, &avro("Same"));
    east.registry.register("other-value", &avro("Other"));
    setup.add_route("check", &[]);
    setup.wait_until_copied();
    assert_equal(&west.read(topic), &east.read(topic));

    let different = format!("id 2 (subject {subject}, version 2) means another schema at ");
    let missing = format!("id 3 (subject {subject}, version 3) is missing at ");
    for command in [&["route", "plan", topic][..], &["status"], &["route", "switch", topic, "--dry-run"]] {
        let output = setup.wait_for_output(command, &[&different, &missing]);
        assert!(!output.stdout.contains("id 1 "), "{output}");
    }
    fleet.cli(&["route", "switch", topic]).expect(4, &["--accept schema-conflict,schemas-missing"]);
    fleet.ok(&["route", "switch", topic, "--accept", "missing-schemas"]);
    assert_eq!([west.registry.writes(), east.registry.writes()].concat(), [""; 0]);
}
