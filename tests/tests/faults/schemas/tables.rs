//! Compacted topics whose keys have other schema ids at the target.

use super::*;

const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact")];

#[test]
fn a_table_that_would_break_is_refused_or_held_and_stops_the_switch() {
    let setup = Setup::start("schemas-tables").with_conflicting_ids();
    let Setup { fleet, west, east, .. } = &setup;
    let add = |topic: &str, translate_keys: &str| {
        let command = ["route", "add", topic, "--source", "west", "--target", "east", "--include", topic];
        fleet.cli(&[&command[..], &["--schemas", "translate", "--translate-keys", translate_keys]].concat())
    };
    for translate_keys in ["off", "on"] {
        let [early, late] = &["early", "late"].map(|name| format!("schemas-tables-{name}-{translate_keys}"));
        west.admin().create_topic(early, 4, COMPACTED);
        write_row(west, early);
        add(early, translate_keys).expect(4, &["compacted", "--schemas copy"]);

        west.admin().create_topic(late, 4, COMPACTED);
        add(late, translate_keys).expect(0, &[]);
        write_row(west, late);
        setup.wait_until_held(late, 0, &["compacted", "--schemas copy"]);
        assert_eq!(east.read(late), []);
    }
    setup.wait_for_output(&["route", "list"], &["held"]);

    let single = "schemas-tables-single";
    west.admin().create_topic(single, 1, COMPACTED);
    write_row(west, single);
    add(single, "on").expect(0, &[]);
    east.wait_for_records(single, 1);
    fleet.ok(&["route", "switch", single]);
    write_row(east, single);
    let rows = east.read(single);
    assert_eq!(rows[0].key, rows[1].key);

    let copied = "schemas-tables-copied";
    west.admin().create_topic(copied, 4, &[]);
    write_row(west, copied);
    add(copied, "on").expect(0, &[]);
    east.wait_for_records(copied, 1);
    west.admin().replace_topic_configs(copied, COMPACTED);
    setup.wait_for_output(&["route", "switch", copied, "--dry-run"], &["neither"]);
    fleet.cli(&["route", "switch", copied]).expect(4, &["missing-schemas"]);
    let status = setup.wait_for_output(&["status", "-o", "json"], &["table-keys"]);
    assert!(!status.stdout.contains("--translate-keys"), "{status}");
}

/// As a producer does with the registry of its site.
fn write_row(site: &Site, topic: &str) {
    let key = site.registry.register(&format!("{topic}-key"), &avro("Key"));
    let value = site.registry.register(&format!("{topic}-value"), &avro("Row"));
    site.send(topic, &[NewRecord::new(0, framed(key, b"customer"), framed(value, b"address"))]);
}
