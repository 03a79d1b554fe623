//! Hundreds of partitions in a store that needs 50 ms for each read. Kafka 3.9 looks up their times in sequence, and the
//! current release has a bounded queue for their reads.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::each;
use replisome_tests::kafka_cluster::{Release, shared};
use replisome_tests::tiered_storage::TieredCluster;
use replisome_tests::{load, wait};

const TOPIC: &str = "tiered-history";
const PARTITIONS: i32 = 200;
const LATENCY: Duration = Duration::from_millis(50);
const LONG_AGO: &str = "2001-01-01T00:00:00Z";
const REMOTE: (&str, &str) = ("remote.storage.enable", "true");
const LOCAL: (&str, &str) = ("local.retention.ms", "1000");
const MONTH: (&str, &str) = ("retention.ms", "2592000000");

#[test]
fn a_wide_tiered_topic_is_copied_verified_and_switched() {
    let releases = [("tiered-new", Release::Current), ("tiered-old", Release::V3_9)];
    let clusters = each(&releases, |(name, release)| TieredCluster::start_release(name, *release));
    let [new, old] = [0, 1].map(|index| &clusters[index]);
    let admins = [new, old].map(|cluster| Admin::new(cluster.kafka.bootstrap()));
    admins[0].create_topic(TOPIC, PARTITIONS, &[REMOTE, LOCAL, MONTH, ("segment.index.bytes", "1024")]);
    load::fill(new.kafka.bootstrap(), TOPIC, PARTITIONS, 5, 100);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("tiered", &new.kafka, &old.kafka, &["--include", TOPIC]);
    fleet.wait_until_caught_up(new.kafka.bootstrap(), &[TOPIC]);
    let configs = admins[1].topic_configs(TOPIC);
    assert_eq!([&configs[REMOTE.0], &configs[LOCAL.0]], [REMOTE.1, LOCAL.1]);
    local_limits_follow_with_the_retention(&fleet, &admins);
    for cluster in &clusters {
        wait::until_true("all records are only in the store", 4 * TIMEOUT, || {
            (0..PARTITIONS).all(|partition| cluster.kafka.stored_bytes(TOPIC, partition) == 0)
        });
    }

    new.set_latency(LATENCY);
    assert_verified(&fleet, &["--route", "tiered"]);
    old.set_latency(LATENCY);
    a_late_start_works_and_a_copy_without_tiering_is_reported(old);

    for admin in &admins {
        (0..PARTITIONS).for_each(|partition| admin.delete_records(TOPIC, partition, 2));
    }
    fleet.wait_for_codes(&[]);
    eprintln!("the switch took {:?}", fleet.ok(&["route", "switch", "tiered"]).took);
}

/// The target would refuse the new retention alone, because it is below the old local limit.
fn local_limits_follow_with_the_retention(fleet: &Fleet, [source, target]: &[Admin; 2]) {
    let topic = "shortened";
    source.create_topic(topic, 1, &[REMOTE, (LOCAL.0, "86400000"), MONTH]);
    let route = [topic, "--source", "west", "--target", "east", "--include", topic, "-o", "json"];
    let plan = fleet.ok(&[&["route", "plan"][..], &route].concat()).stdout;
    assert!(plan.contains("remote.storage.enable=true") && !plan.contains("target-not-tiered"), "{plan}");
    fleet.ok(&[&["route", "add"][..], &route].concat());
    fleet.ok(&["route", "wait", topic]);
    source.replace_topic_configs(topic, &[REMOTE, LOCAL, (MONTH.0, "3600000")]);
    wait::until_true("the retention follows", TIMEOUT, || target.topic_configs(topic)[MONTH.0] == "3600000");
}

fn a_late_start_works_and_a_copy_without_tiering_is_reported(source: &TieredCluster) {
    let target = shared().1.bootstrap();
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", source.kafka.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", target]);
    let route = ["plain", "--source", "west", "--target", "east", "--include", TOPIC];
    let plan = fleet.json(&[&["route", "plan"][..], &route].concat()).to_string();
    assert!(plan.contains("target-not-tiered") && !plan.contains("remote.storage.enable=true"), "{plan}");
    fleet.ok(&[&["route", "add"][..], &route, &["--start", LONG_AGO]].concat());
    let target = Admin::new(target);
    wait::until_true("all partitions are copied", 3 * TIMEOUT, || {
        fleet.table().rows.values().filter(|row| row.next_offset == Some(5)).count() == PARTITIONS as usize
    });
    let problem = fleet.wait_for_codes(&["target-not-tiered"]).remove(0).to_string();
    assert!(problem.contains("keeps only local.retention.ms=1000 on disk"), "{problem}");
    assert!(!target.topic_configs(TOPIC).contains_key(LOCAL.0));
    target.replace_topic_configs(TOPIC, &[MONTH, (REMOTE.0, "false")]);

    // The lookups now take longer than one attempt may.
    source.set_latency(LATENCY * 5 / 2);
    let slow_until = source.reads() + PARTITIONS as u64;
    std::thread::scope(|scope| {
        scope.spawn(|| assert_verified(&fleet, &["--route", "plain", "--since", LONG_AGO]));
        wait::until_true("the times are looked up", 2 * TIMEOUT, || source.reads() >= slow_until);
        source.set_latency(Duration::ZERO);
    });
    source.set_latency(LATENCY);
    fleet.wait_for_codes(&[]);
}

fn assert_verified(fleet: &Fleet, flags: &[&str]) {
    let output = fleet.ok(&[&["verify", "-o", "json"][..], flags].concat());
    assert_eq!(output.json()["equal"], 5 * PARTITIONS, "{output}");
    eprintln!("verify {flags:?} took {:?}", output.took);
}
