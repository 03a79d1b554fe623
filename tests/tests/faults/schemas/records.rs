//! Which bytes of a record are a schema id, and which of them change.

use super::*;
use scenario::scenario;

#[scenario]
fn tombstones_short_values_and_integer_keys_are_unchanged_with_translate() {
    copy_records_without_ids("schemas-unframed-translate", "translate");
}

#[scenario]
fn tombstones_short_values_and_integer_keys_are_unchanged_with_copy() {
    copy_records_without_ids("schemas-unframed-copy", "copy");
}

fn copy_records_without_ids(topic: &'static str, schemas: &str) {
    let setup = Setup::start(topic).with_conflicting_ids();
    let Setup { west, east, .. } = &setup;
    west.registry.register("unrelated-value", &avro("Unrelated"));
    let unusual = [
        NewRecord::default(),
        NewRecord { value: None, ..NewRecord::new(0, "deleted", "") },
        NewRecord::new(0, "", ""),
        NewRecord::new(0, [0], [0, 0, 0, 1]),
        NewRecord::new(0, 1_i32.to_be_bytes(), "{\"plain\": true}"),
        NewRecord::new(0, 1_i64.to_be_bytes(), 1_i64.to_be_bytes()),
        // These keys look like id 1, which another topic uses, and like an id that does not.
        NewRecord::new(0, (1_i64 << 24).to_be_bytes(), "text"),
        NewRecord::new(0, 1_700_000_000_000_i64.to_be_bytes(), "text"),
    ];
    west.send(topic, &unusual);
    // Each of these looks like another id.
    let numbers = (1..=2_000_i64).map(|number| NewRecord::new(1, (number << 32).to_be_bytes(), "text"));
    west.send(topic, &Vec::from_iter(numbers));
    setup.add_route(schemas, &[]);
    setup.wait_until_copied();
    assert_equal(&west.read(topic), &east.read(topic));
    assert!(west.registry.request_count() < 1_000, "{} requests", west.registry.request_count());
}

#[scenario]
fn the_first_switch_copies_a_new_key_schema_among_binary_keys_and_a_new_alias() {
    let setup = Setup::start("schemas-passed-keys");
    let Setup { topic, subject, fleet, west, east } = &setup;
    let sale = west.registry.register("shop.Sale", &avro("Sale"));
    let id = sale + 1;
    west.send(topic, &[NewRecord::new(0, (i64::from(id) << 24).to_be_bytes(), "text")]);
    setup.add_route("copy", &[]);
    east.wait_for_records(topic, 1);
    assert_eq!(west.registry.register("shop.Key", &avro("Key")), id);
    west.send(topic, &[NewRecord::new(0, framed(id, b"customer"), "text")]);
    west.registry.ok("PUT", &format!("/config/{subject}"), &json!({"alias": "shop.Sale"}));
    fleet.ok(&["route", "switch", topic]);
    assert_eq!(east.registry.schema(id), west.registry.schema(id));
    assert_eq!(east.registry.mode("shop.Key"), "READWRITE");
    assert_eq!(east.registry.look_up_as_producer(subject, &json!({"schema": avro("Sale")})), Ok(sale));
}

#[scenario]
fn keys_keep_their_bytes_with_a_warning() {
    let setup = Setup::start("schemas-kept-keys").with_conflicting_ids();
    let topic = setup.topic;
    send_with_key_schema(&setup);
    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    setup.assert_same_meaning(topic);
    for command in [&["route", "plan", topic][..], &["status"], &["route", "switch", topic, "--dry-run"]] {
        setup.wait_for_output(command, &["--translate-keys"]);
    }
}

#[scenario]
fn translated_keys_stay_in_their_partition_and_tombstones_get_the_same_key() {
    let setup = Setup::start("schemas-new-keys").with_conflicting_ids();
    let Setup { topic, west, east, .. } = &setup;
    send_with_key_schema(&setup);
    setup.add_route("translate", &["--translate-keys", "on"]);
    setup.wait_until_copied();
    let key = framed(latest_id(&east.registry, &format!("{topic}-key")), b"customer");
    let expected = west.decode(topic).into_iter().map(|record| Record { key: Some(key.clone()), ..record });
    assert_equal(&Vec::from_iter(expected), &east.decode(topic));
    setup.assert_verified();
}

#[scenario]
fn an_id_in_a_header_wins_over_the_prefix() {
    let setup = Setup::start("schemas-headers").with_conflicting_ids();
    let Setup { topic, subject, west, east, .. } = &setup;
    let id = west.registry.register(subject, &avro("Order"));
    west.registry.register("shop.Refund", &avro("Refund"));
    let refund = west.registry.get("/subjects/shop.Refund/versions/1").expect("it is registered");
    let guid = refund["guid"].as_str().expect("a GUID");
    let guid_bytes = u128::from_str_radix(&guid.replace('-', ""), 16).expect("hex digits").to_be_bytes();
    let with_header = |name: &str, value: Vec<u8>| NewRecord {
        headers: vec![(name.to_owned(), Some(value))],
        ..NewRecord::new(0, "key", framed(id, b"only looks like a prefix"))
    };
    let by_id = with_header("__value_schema_id", framed(id, &[]));
    let by_guid = with_header("__value_schema_id", [&[1][..], &guid_bytes].concat());
    west.send(topic, &[by_id, by_guid]);
    setup.add_route("translate", &[]);
    setup.wait_until_copied();
    let mut expected = west.read(topic);
    expected[0].headers[0].1 = Some(framed(latest_id(&east.registry, subject), &[]));
    assert_equal(&expected, &east.read(topic));
    assert!(east.registry.get(&format!("/schemas/guids/{guid}")).is_some());

    west.send(topic, &[with_header("apicurio.value.globalId", 1_i64.to_be_bytes().to_vec())]);
    setup.wait_until_held(topic, 0, &["Apicurio"]);
}

/// Writes a record and its tombstone.
fn send_with_key_schema(Setup { topic, subject, west, .. }: &Setup) {
    let key_id = west.registry.register(&format!("{topic}-key"), &avro("Key"));
    let value_id = west.registry.register(subject, &avro("Order"));
    let record = NewRecord::new(1, framed(key_id, b"customer"), framed(value_id, b"order"));
    west.send(topic, &[record.clone(), NewRecord { value: None, ..record }]);
}

fn latest_id(registry: &Client, subject: &str) -> i32 {
    let version = registry.get(&format!("/subjects/{subject}/versions/latest")).expect("the subject exists");
    version["id"].as_i64().expect("an id") as i32
}
