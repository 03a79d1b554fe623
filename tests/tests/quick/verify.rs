//! `replisome verify` finds what differs between the clusters of a route.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::process::{Replisome, is_full};
use replisome_tests::produce::{NewRecord, Producer};
use serde_json::json;

const RECORDS: usize = 100_000;

#[test]
fn topics_without_differences_are_equal_while_they_are_copied() {
    let (source, target) = shared();
    let topic = "verify-live";
    let admin = Admin::new(source.bootstrap());
    admin.create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, RECORDS / 2, 100);
    admin.delete_records(topic, 0, 1_000);
    let transactions = Producer::transactional(source.bootstrap(), "verify");
    for ends_in_abort in [true, false] {
        transactions.begin();
        transactions.send(topic, &NewRecord::new(0, "key", "in a transaction"));
        transactions.flush();
        if ends_in_abort { transactions.abort() } else { transactions.commit() }
    }
    let fleet = Fleet::start(1, 1);
    fleet.add_route("batches", source, target, &["--include", topic]);
    let names = ["--include", topic, "--engine", "records", "--rename", "single.{topic}"];
    fleet.ok(&[&["route", "add", "records", "--source", "west", "--target", "east"], &names[..]].concat());
    for route in ["batches", "records"] {
        fleet.ok(&["route", "wait", route]);
    }
    let load = Load::start(source.bootstrap(), &[(topic, 0)], usual_pace());
    for route in ["batches", "records"] {
        let report = fleet.json(&["verify", "--route", route, "--topic", topic]);
        assert_eq!((&report["differences"], &report["left_out"]), (&json!([]), &json!({})), "{report:#}");
        assert!(report["equal"].as_u64().expect("a number") > RECORDS as u64 - 1_000, "{report:#}");
    }
    load.stop();
    let since = fleet.json(&["verify", "--route", "batches", "--since", "2100-01-01T00:00:00Z", "--rate", "100MiB"]);
    assert_eq!((&since["equal"], &since["differences"]), (&json!(0), &json!([])));
    fleet.cli(&["verify", "--route", "batches", "--topic", "other"]).expect(3, &["copies no topic other"]);
}

#[test]
fn each_difference_is_named_with_its_offsets() {
    let (source, target) = shared();
    let topic = "verify-damaged";
    for cluster in [source, target] {
        Admin::new(cluster.bootstrap()).create_topic(topic, 1, &[]);
    }
    let record = |number: usize| {
        let record = NewRecord::new(0, format!("key {number}"), format!("value {number}"));
        NewRecord { timestamp: Some(1_700_000_000_000 + number as i64), ..record }
    };
    let count = if is_full() { 10_000_000 } else { RECORDS };
    let mut records: Vec<NewRecord> = (0..count).map(record).collect();
    Producer::new(source.bootstrap()).send_all(topic, &records);
    records[90_000].value = Some(b"another value".to_vec());
    records.swap(70_000, 70_001);
    records.insert(50_000, record(49_000));
    records.remove(10_000);
    Producer::new(target.bootstrap()).send_all(topic, &records);

    let fleet = Fleet::start(1, 1);
    fleet.add_route("damaged", source, target, &["--include", topic, "--start", "latest"]);
    fleet.wait_until_copying(1);
    let mut verify =
        Replisome::start(["verify", "--route", "damaged", "-o", "json", "--controllers", &fleet.addresses()[0]]);
    let cpu = verify.wait_for_code(1, TIMEOUT).cpu;
    assert!(verify.stderr().contains("the clusters differ in 4 places"), "{}", verify.tail());
    let report: serde_json::Value = serde_json::from_str(&verify.stdout()).expect("JSON");
    let gigabytes = report["bytes"].as_f64().expect("a number") / 1e9;
    eprintln!("{count} records, {gigabytes:.3} GB read: {:.1} CPU-seconds per GB", cpu.as_secs_f64() / gigabytes);
    let found: Vec<_> = report["differences"].as_array().expect("a list").iter().collect();
    let places = [
        ("missing", json!(10_000), json!(null)),
        ("duplicate", json!(null), json!(49_999)),
        ("moved", found[2]["source_offset"].clone(), found[2]["target_offset"].clone()),
        ("changed", json!(90_000), json!(90_000)),
    ];
    for (found, (kind, here, there)) in found.iter().zip(places) {
        assert_eq!((&found["kind"], &found["source_offset"], &found["target_offset"]), (&json!(kind), &here, &there));
        assert_eq!((&found["topic"], &found["partition"], &found["records"]), (&json!(topic), &json!(0), &json!(1)));
    }
    assert!([70_000, 70_001].contains(&found[2]["source_offset"].as_i64().expect("an offset")));
}
