//! The sequential round trips of an operation do not grow with the number of partitions.

use std::slice::from_ref;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::each;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::proxy::{Proxy, RoundTrips};
use replisome_tests::socket_client::{Batch, PerPartition, SocketClient};
use replisome_tests::wait;

/// More gaps than the offset syncs of a partition can describe, so a translation must read records.
const TRANSACTIONS: i64 = 40;
const RECORDS_PER_BATCH: i64 = 3;
/// Requests that are sent together overlap even on a busy machine.
const ROUND_TRIP: Duration = Duration::from_millis(60);

#[test]
fn ten_times_the_partitions_need_at_most_twice_the_round_trips() {
    let counts = each(&[3, 30], |partitions| count_round_trips(*partitions));
    let mut failed = Vec::new();
    for ((operation, few), (_, many)) in counts[0].into_iter().zip(counts[1]) {
        eprintln!("{operation}: {few} round trips for 6 partitions, {many} for 60");
        if few == 0 || many > 2 * few {
            failed.push((operation, few, many));
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

/// For two transactional topics with this many partitions each. One of them is compacted.
fn count_round_trips(partitions: i32) -> [(&'static str, u64); 3] {
    let (west, east) = shared();
    let source = SocketClient::connect(west.bootstrap());
    let target = SocketClient::connect(east.bootstrap());
    let name = format!("round-trips-{partitions}");
    let topics = ["delete", "compact"].map(|policy| {
        let topic = format!("{name}-{policy}");
        source.create_topics(from_ref(&topic), partitions, policy);
        topic
    });
    let names = topics.each_ref().map(String::as_str);
    let mut producer = source.init_transactions(&name);
    let mut write = |transaction: i64| {
        let record = |index| (format!("key {transaction} {index}").into_bytes(), b"value".to_vec());
        let batch: Batch = (0..RECORDS_PER_BATCH).map(record).collect();
        source.produce_transaction(&mut producer, everywhere(&topics, partitions, &batch));
    };
    // Each transaction has a marker at the source, and none at the target.
    let source_offsets = |transactions: i64| everywhere(&topics, partitions, &(transactions * (RECORDS_PER_BATCH + 1)));
    let wait_for_markers = |transactions: i64| {
        let admin = Admin::new(west.bootstrap());
        wait::until_true("the markers are written", TIMEOUT, || admin.ends(&names) == source_offsets(transactions));
    };
    (0..TRANSACTIONS).for_each(&mut write);
    wait_for_markers(TRANSACTIONS);

    let mut fleet = Fleet::start(1, 1);
    let round_trips = RoundTrips::default();
    let proxies = [west.bootstrap(), east.bootstrap()].map(Proxy::to);
    for (cluster, proxy) in ["west", "east"].into_iter().zip(&proxies) {
        round_trips.watch(proxy);
        fleet.ok(&["cluster", "add", cluster, "--bootstrap", proxy.bootstrap()]);
    }
    let include = format!("{name}-.*");
    fleet.ok(&[
        "route",
        "add",
        &name,
        "--source",
        "west",
        "--target",
        "east",
        "--include",
        &include,
        "--groups",
        &name,
    ]);
    fleet.ok(&["route", "wait", &name]);
    fleet.worker("w1").stop(TIMEOUT);
    for proxy in &proxies {
        proxy.delay(ROUND_TRIP);
    }

    let records_per_transaction = 2 * i64::from(partitions) * RECORDS_PER_BATCH;
    let verify = round_trips.during(|| {
        assert_eq!(fleet.json(&["verify", "--route", &name])["equal"], TRANSACTIONS * records_per_transaction);
    });
    let group_sync = round_trips.during(|| {
        // Several syncs, so that one request of another task does not decide the result.
        for read in [7, 17, 27] {
            source.commit(&name, &source_offsets(read));
            let translated = everywhere(&topics, partitions, &(read * RECORDS_PER_BATCH));
            wait::until_true("the group is synced", TIMEOUT, || target.committed(&name) == translated);
        }
    });

    proxies[0].set_down(true);
    write(TRANSACTIONS);
    wait_for_markers(TRANSACTIONS + 1);
    fleet.ok(&["route", "switch", &name, "--now"]);
    let stranded = round_trips.during(|| {
        proxies[0].set_down(false);
        let count = wait::until("the stranded records are counted", TIMEOUT, || {
            fleet.json_or_none(&["route", "recover", &name])?["stranded_records"].as_i64()
        });
        assert_eq!(count, records_per_transaction);
    });
    [("verify", verify), ("three group syncs", group_sync), ("a count of stranded records", stranded)]
}

/// The same value for each partition.
fn everywhere<T: Clone>(topics: &[String], partitions: i32, value: &T) -> PerPartition<T> {
    topics.iter().flat_map(|topic| (0..partitions).map(move |index| ((topic.clone(), index), value.clone()))).collect()
}
