//! Compacted topics whose keys have other schema ids at the target.

use super::*;
use scenario::scenario;

const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact")];

#[scenario]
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
        let key = west.registry.register(&format!("{late}-key"), &avro("Key"));
        west.send(late, &[NewRecord::new(0, framed(key, b"customer"), "a value without a schema")]);
        setup.wait_until_held(late, 0, &["compacted", "--schemas copy"]);
        assert_eq!(east.read(late), []);
    }
    setup.wait_for_output(&["route", "list"], &["held"]);

    let by_guid = "schemas-tables-guid";
    west.admin().create_topic(by_guid, 4, COMPACTED);
    west.registry.register(&format!("{by_guid}-key"), &avro("Key"));
    let version = west.registry.get(&format!("/subjects/{by_guid}-key/versions/1")).expect("it is registered");
    let guid =
        u128::from_str_radix(&version["guid"].as_str().expect("a GUID").replace('-', ""), 16).expect("hex digits");
    let headers = vec![("__key_schema_id".to_owned(), Some([&[1][..], &guid.to_be_bytes()].concat()))];
    west.send(by_guid, &[NewRecord { headers, ..NewRecord::new(2, framed(1, b"no prefix"), "address") }]);
    add(by_guid, "off").expect(0, &[]);
    east.wait_for_records(by_guid, 1);
    let switched = fleet.cli(&["route", "switch", by_guid]);
    assert!(switched.code == 0 && !switched.to_string().contains("schema-keys"), "{switched}");
    assert_equal(&west.read(by_guid), &east.read(by_guid));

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
    fleet.cli(&["route", "switch", copied]).expect(4, &["table-keys", "--accept"]);
    let status = setup.wait_for_output(&["status", "-o", "json"], &["table-keys"]);
    assert!(!status.stdout.contains("--translate-keys"), "{status}");
}

/// As a producer does with the registry of its site.
fn write_row(site: &Site, topic: &str) {
    let key = site.registry.register(&format!("{topic}-key"), &avro("Key"));
    let value = site.registry.register(&format!("{topic}-value"), &avro("Row"));
    site.send(topic, &[NewRecord::new(0, framed(key, b"customer"), framed(value, b"address"))]);
}
