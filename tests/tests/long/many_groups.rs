//! Thousands of consumer groups, with a distant source and a distant target.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{each, records, wait_for_state};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::produce::Producer;
use replisome_tests::proxy::Proxy;
use replisome_tests::socket_client::{PerPartition, SocketClient};
use replisome_tests::wait;

const GROUPS: usize = 4_000;
const ROUND_TRIP: Duration = Duration::from_millis(50);
const TOPIC: &str = "crowded";

/// Commits an offset for each group. A client for each would take minutes.
fn commit_all(bootstrap: &str, groups: &[String], offset: i64) {
    let offsets = PerPartition::from([((TOPIC.to_owned(), 0), offset)]);
    each(&Vec::from_iter(groups.chunks(GROUPS / 8)), |groups| {
        let client = SocketClient::connect(bootstrap);
        for group in *groups {
            client.commit(group, &offsets);
        }
    });
}

#[test]
fn commits_of_thousands_of_groups_arrive_within_seconds_timed() {
    let (west, east) = KafkaCluster::start_pair("crowded", Options::default());
    let (here, there) = (Admin::new(west.bootstrap()), Admin::new(east.bootstrap()));
    here.create_topic(TOPIC, 1, &[]);
    Producer::new(west.bootstrap()).send_all(TOPIC, &records("order", 100));
    let groups: Vec<String> = (0..GROUPS).map(|number| format!("crowd-{number:04}")).collect();
    let last = &groups[GROUPS - 1];
    // The first commit starts the coordinator.
    here.commit(last, TOPIC, 0, 0, "");
    wait::until_true("all its partitions are loaded", TIMEOUT, || here.groups().contains(last));
    commit_all(west.bootstrap(), &groups, 10);
    let fleet = Fleet::start(1, 1);
    let _proxies = [("west", &west), ("east", &east)].map(|(name, cluster)| {
        let proxy = Proxy::to(cluster.bootstrap());
        proxy.delay(ROUND_TRIP);
        fleet.ok(&["cluster", "add", name, "--bootstrap", proxy.bootstrap()]);
        proxy
    });
    fleet.ok(&[
        "route",
        "add",
        "r",
        "--source",
        "west",
        "--target",
        "east",
        "--include",
        TOPIC,
        "--groups",
        "crowd-.*",
    ]);
    wait_for_state(&fleet, &groups, "synced");

    for (what, committing, offset) in [("one group commits", &groups[GROUPS - 1..], 20), ("all commit", &groups, 30)] {
        commit_all(west.bootstrap(), committing, offset);
        let committed = Instant::now();
        wait::until_true("the offset has arrived", TIMEOUT, || there.committed(last, TOPIC)[&0].offset == offset);
        time_limit::check(
            &format!("{what}: the last one's offset is at the target"),
            committed.elapsed(),
            Duration::from_secs(10),
        );
    }
    commit_all(west.bootstrap(), &groups, 40);
    let switched = fleet.ok(&["route", "switch", "r"]);
    time_limit::check("the switch", switched.took, Duration::from_secs(60));
    each(&Vec::from_iter(groups.iter().step_by(100)), |group| assert_eq!(there.committed(group, TOPIC)[&0].offset, 40));
}
