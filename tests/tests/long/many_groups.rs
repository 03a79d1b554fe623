//! Thousands of consumer groups, with a distant source and a distant target.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{ApiKey, OffsetCommitRequest, RequestHeader};
use kafka_protocol::protocol::{Encodable, StrBytes};
use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{each, records, wait_for_state};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::produce::Producer;
use replisome_tests::proxy::Proxy;
use replisome_tests::wait;

const GROUPS: usize = 4_000;
const ROUND_TRIP: Duration = Duration::from_millis(50);
const TOPIC: &str = "crowded";

/// Commits an offset for each group. A client for each would take minutes.
fn commit_all(bootstrap: &str, groups: &[String], offset: i64) {
    /// The oldest one of Kafka 4. Its answer ends with the error code.
    const VERSION: i16 = 2;
    each(&Vec::from_iter(groups.chunks(GROUPS / 8)), |groups| {
        let mut socket = TcpStream::connect(bootstrap).expect("connect to the broker");
        for group in *groups {
            let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
            let topic = OffsetCommitRequestTopic::default().with_name(StrBytes::from(TOPIC).into());
            let request = OffsetCommitRequest::default().with_group_id(StrBytes::from(group.clone()).into());
            let request = request.with_topics(vec![topic.with_partitions(vec![partition])]);
            let header = RequestHeader::default().with_request_api_key(ApiKey::OffsetCommit as i16);
            let mut bytes = Vec::new();
            header.with_request_api_version(VERSION).encode(&mut bytes, 1).expect("a header");
            request.encode(&mut bytes, VERSION).expect("a request");
            socket.write_all(&[&(bytes.len() as u32).to_be_bytes(), &bytes[..]].concat()).expect("send it");
            let mut length = [0; 4];
            socket.read_exact(&mut length).expect("the broker answers");
            let mut answer = vec![0; u32::from_be_bytes(length) as usize];
            socket.read_exact(&mut answer).expect("the whole answer");
            assert!(answer.ends_with(&[0, 0]), "group {group}: {answer:?}");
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
