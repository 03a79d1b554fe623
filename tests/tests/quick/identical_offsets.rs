//! `--offsets identical` for a route, its way back, and a mirror.

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::write_ledger;
use replisome_tests::identical::{assert_identical, wait_for_offsets};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;

#[test]
fn offsets_stay_identical_after_deleted_records_with_transactions_and_on_the_way_back() {
    let ((west, east), topic) = (shared(), "identical-ledger");
    west.start_log_at(topic, 0, 1_200_000);
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    write_ledger(west.bootstrap(), topic, 3);
    let (fleet, flags) = (Fleet::start(1, 1), ["--include", topic, "--offsets", "identical"]);
    fleet.add_route("identical", west, east, &[]);
    let plan = fleet.ok(&[&["route", "plan", "identical"], &flags[..]].concat()).stdout;
    assert!(plan.contains("1200000 offsets") && plan.contains("Alter on the cluster"), "{plan}");
    fleet.ok(&[&["route", "update", "identical"], &flags[..]].concat());
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    wait_for_offsets(&fleet, "identical", topic, "identical");
    assert_eq!(assert_identical(west.bootstrap(), east.bootstrap(), topic), 21);
    assert_eq!(fleet.json(&["verify", "--route", "identical"])["equal"], 21);
    let metric = fleet.workers[0].probe().metric("replisome_partition_offsets_identical", topic, 0, "");
    assert_eq!(metric, Some(1.0));

    fleet.ok(&["route", "switch", "identical"]);
    write_ledger(east.bootstrap(), topic, 2);
    fleet.ok(&["route", "wait", "identical-back"]);
    wait_for_offsets(&fleet, "identical-back", topic, "identical");
    let [here, there] = [west, east].map(|cluster| contents::read(cluster.bootstrap(), topic));
    assert!(here.len() == 35 && here == there, "{here:?}\n{there:?}");
}

#[test]
fn a_mirror_ends_only_when_an_empty_partition_has_reached_the_offset_of_its_source() {
    let ((west, east), topic) = (shared(), "identical-mirrored");
    west.start_log_at(topic, 0, 5_000_000);
    let admin = Admin::new(west.bootstrap());
    admin.create_topic(topic, 2, &[]);
    fill(west.bootstrap(), topic, 2, 100, 0);
    admin.delete_records(topic, 0, 5_000_100);
    admin.delete_records(topic, 1, 60);
    Mirror::new(west.bootstrap(), east.bootstrap(), topic, topic)
        .flags(["--offsets", "identical"])
        .run_until_end(TIMEOUT);
    let offsets = [0, 1].map(|partition| Admin::new(east.bootstrap()).offsets(topic, partition, false));
    assert_eq!(offsets, [(5_000_100, 5_000_100), (60, 100)]);
    assert_identical(west.bootstrap(), east.bootstrap(), topic);
}
