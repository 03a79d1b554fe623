//! `offset translate`, with the source and after its loss.

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::fleet::Fleet;
use replisome_tests::groups::{next_record, write_ledger};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::fill;
use replisome_tests::scratch::Scratch;
use scenario::scenario;
use serde_json::json;

#[scenario(in_ci)]
fn each_offset_is_exact_and_without_the_source_none_is_too_far() {
    let (west, east) = (KafkaCluster::start("translate", Options::default()), shared().1);
    let (admin, [plain, ledger]) = (Admin::new(west.bootstrap()), ["translate-plain", "translate-ledger"]);
    [plain, ledger].iter().for_each(|topic| admin.create_topic(topic, 1, &[]));
    fill(west.bootstrap(), plain, 1, 1_000, 0);
    admin.delete_records(plain, 0, 300);
    write_ledger(west.bootstrap(), ledger, 5);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", &west, east, &["--include", "translate-.*"]);
    fleet.ok(&["route", "wait", "r"]);

    let [here, there] = [west.bootstrap(), east.bootstrap()].map(|cluster| contents::read(cluster, ledger));
    let asked = (0..=admin.offsets(ledger, 0, false).1)
        .map(|offset| json!({"topic": ledger, "partition": 0, "offset": offset}));
    let files = Scratch::new("translate");
    let file = files.write("offsets.json", &json!(Vec::from_iter(asked)).to_string());
    let translate = |wait| {
        let rows = fleet.translate(&[
            "--route",
            "r",
            "translate-plain:0:600",
            "--wait",
            wait,
            "--file",
            file.to_str().expect("a path"),
        ]);
        let row = |row: &serde_json::Value| (row["target_offset"].as_i64().expect("an offset"), row["exact"] == true);
        Vec::from_iter(rows.as_array().expect("a list").iter().map(row))
    };
    let exact = translate("30s");
    assert_eq!(exact[0], (300, true));
    for (offset, &(found, is_exact)) in (0..).zip(&exact[1..]) {
        assert!(
            is_exact && next_record(&here, offset) == next_record(&there, found),
            "{offset} became {found}, {is_exact}"
        );
    }
    fleet.cli(&["offset", "translate", "--route", "r", "translate-plain:0:5000"]).expect(4, &["1 offset is not exact"]);
    fleet
        .cli(&["offset", "translate", "--route", "r", "translate-plain:7:0"])
        .expect(3, &["does not copy partition 7"]);

    admin.delete_records(plain, 0, 900);
    assert_eq!(translate("30s")[0], exact[0], "the target still has the records that the source has deleted");

    west.kill();
    let estimated = translate("1s");
    assert_eq!((estimated[0], estimated.last()), (exact[0], exact.last()));
    for (&(found, is_exact), &(right, _)) in estimated.iter().zip(&exact) {
        assert!(found <= right && (found == right || !is_exact), "{estimated:?}");
    }
    let after_return = replisome_tests::threads::scope(|scope| {
        scope.spawn(|| west.start_again());
        translate("2m")
    });
    assert_eq!(after_return, exact, "the command waits for the source");
}

#[scenario]
fn without_whole_batches_records_are_compared_and_those_of_other_producers_are_not_skipped() {
    let ((west, east), topic) = (shared(), "compared-offsets");
    let admin = Admin::new(west.bootstrap());
    admin.create_topic(topic, 1, &[]);
    fill(west.bootstrap(), topic, 1, 1_000, 0);
    admin.delete_records(topic, 0, 300);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", topic, "--engine", "records"]);
    fleet.ok(&["route", "wait", "r"]);
    let translate = |offset: i64| {
        let rows = fleet.translate(&["--route", "r", &format!("{topic}:0:{offset}")]);
        (rows[0]["target_offset"].as_i64(), rows[0]["exact"] == true)
    };
    assert_eq!([600, 1_000].map(translate), [(Some(300), true), (Some(700), true)]);
    fill(east.bootstrap(), topic, 1, 50, 0);
    assert_eq!([600, 1_000].map(translate), [(Some(300), true), (Some(700), false)]);
}
