//! Routes in both directions and in triangles copy topics with equal names: no record returns, and none arrives twice.

use std::collections::BTreeMap;

use replisome_tests::admin::Admin;
use replisome_tests::contents::{self, Record};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{KafkaCluster, shared, shared_with_users};
use replisome_tests::load::fill;
use replisome_tests::process::is_full;
use replisome_tests::wait;
use scenario::scenario;
use serde_json::json;

const PARTITIONS: i32 = 2;
const KILLS: usize = 2;

type Clusters<'a> = BTreeMap<&'a str, &'a KafkaCluster>;

fn start_fleet(clusters: &Clusters<'_>, workers: usize) -> Fleet {
    let fleet = Fleet::start(1, workers);
    for (name, cluster) in clusters {
        fleet.ok(&["cluster", "add", name, "--bootstrap", cluster.bootstrap()]);
    }
    fleet
}

/// The command that adds a route such as `ab`, from cluster `a` to cluster `b`.
fn add<'a>(route: &'a str, topics: &'a str, provenance: &'a str) -> [&'a str; 11] {
    let (source, target) = route.split_at(1);
    ["route", "add", route, "--source", source, "--target", target, "--include", topics, "--provenance", provenance]
}

/// The records of a cluster, by the cluster in which they were produced, without offsets and provenance headers.
fn by_origin(name: &str, cluster: &KafkaCluster, topic: &str) -> BTreeMap<String, Vec<Record>> {
    let mut found = BTreeMap::<String, Vec<Record>>::new();
    for mut record in contents::read(cluster.bootstrap(), topic) {
        let mark = record.headers.pop_if(|(key, _)| key == "replisome-provenance").and_then(|(_, value)| value);
        let origin = mark.map_or_else(|| name.to_owned(), |mark| char::from(mark[0]).to_string());
        found.entry(origin).or_default().push(Record { offset: 0, ..record });
    }
    found
}

/// Waits until each route has stored this offset for each partition.
fn wait_until_read(fleet: &Fleet, end: usize) {
    wait::until_true("each route has read all records", TIMEOUT, || {
        let rows = fleet.json(&["assignment", "list"]);
        rows.as_array().expect("a list").iter().all(|row| row["stored_offset"].as_u64() >= Some(end as u64))
    });
}

/// Writes to all clusters while workers are killed. Each cluster must then have the records of all, once and in order.
fn copy_everywhere(topic: &str, clusters: &Clusters<'_>, routes: &[&str]) -> Fleet {
    let records: usize = if is_full() { 1_000_000 } else { 40_000 };
    let admins: Vec<Admin> = clusters.values().map(|cluster| Admin::new(cluster.bootstrap())).collect();
    admins.iter().for_each(|admin| admin.create_topic(topic, PARTITIONS, &[]));
    let mut fleet = start_fleet(clusters, 2);
    for route in routes {
        // Not all clusters have an authorizer.
        fleet.ok(&[&add(route, topic, "header")[..], &["--acls", "off"]].concat());
    }
    let per_round = records / KILLS;
    let wait_for = |count: usize| {
        let has_them = |admin: &Admin| admin.ends(&[topic]).values().sum::<i64>() >= count as i64;
        wait::until_true(&format!("each cluster has {count} records"), TIMEOUT, || admins.iter().all(has_them));
    };
    for round in 0..KILLS {
        replisome_tests::threads::scope(|scope| {
            for cluster in clusters.values() {
                scope.spawn(|| fill(cluster.bootstrap(), topic, PARTITIONS, per_round / PARTITIONS as usize, 0));
            }
            // Some copies have arrived, and their offsets are not stored yet.
            wait_for((round * clusters.len() + 1) * per_round + 1);
            fleet.workers[round % 2].kill();
            fleet.workers[round % 2].start();
        });
    }
    wait_for(records * clusters.len());
    wait_until_read(&fleet, records * clusters.len() / PARTITIONS as usize);
    let mut all = clusters.iter().map(|(name, cluster)| by_origin(name, cluster, topic));
    let first = all.next().expect("a cluster");
    assert_eq!(first.values().map(Vec::len).collect::<Vec<_>>(), vec![records; clusters.len()]);
    assert!(all.all(|other| other == first), "the clusters have different records");
    let reports = routes.iter().map(|route| fleet.json(&["verify", "--route", route]));
    let verified: u64 = reports.map(|report| report["equal"].as_u64().expect("a number")).sum();
    assert_eq!(verified as usize, records * clusters.len() * (clusters.len() - 1));
    eprintln!(
        "{topic}: {records} records from each of {} clusters, {KILLS} kills: each everywhere once",
        clusters.len()
    );
    fleet
}

#[scenario(in_ci)]
fn two_directions_copy_each_record_once() {
    let (a, b) = shared();
    copy_everywhere("pair", &[("a", a), ("b", b)].into(), &["ab", "ba"]);
}

#[test]
fn triangles_copy_each_record_once() {
    let (a, b) = shared();
    let c = shared_with_users();
    let clusters = [("a", a), ("b", b), ("c", c)].into();
    copy_everywhere("ring", &clusters, &["ab", "bc", "ca"]);
    let fleet = copy_everywhere("mesh", &clusters, &["ab", "ba", "bc", "cb", "ca", "ac"]);

    // Without the direct route, new records of a pass through b. Those that arrived directly do not come again.
    let [at_a, at_c] = [a, c].map(|cluster| Admin::new(cluster.bootstrap()));
    let write_to_a = || {
        fill(a.bootstrap(), "mesh", PARTITIONS, 100, 0);
        wait_until_read(&fleet, at_a.offsets("mesh", 0, false).1 as usize);
    };
    write_to_a();
    let removed = fleet.ok(&["route", "remove", "ac"]);
    assert!(fleet.table().of_route("ac").rows.is_empty(), "the route can still copy: {}", removed.stderr);
    write_to_a();
    assert_eq!(at_c.ends(&["mesh"]), at_a.ends(&["mesh"]));
    drop(fleet);

    // With other patterns, nothing tells the route from b to c that the records of a arrive directly.
    let fleet = start_fleet(&clusters, 0);
    Admin::new(a.bootstrap()).create_topic("unlike", 1, &[]);
    for (route, topics) in [("ab", "unlike"), ("ac", "unlike.*"), ("bc", "unlike")] {
        fleet.ok(&add(route, topics, "header"));
    }
    let waiting = fleet.wait_for_topic("bc", "unlike", "waiting", None);
    assert!(waiting.to_string().contains("records of cluster a could arrive twice at cluster c"), "{waiting}");
}

#[scenario]
fn a_loop_needs_the_header_on_all_its_routes() {
    let (a, b) = shared();
    Admin::new(a.bootstrap()).create_topic("loop", 1, &[]);
    let fleet = start_fleet(&[("a", a), ("b", b)].into(), 1);
    fleet.ok(&add("ab", "loop", "header"));
    fleet.wait_until_copying(1);
    fleet.cli(&add("ba", "loop", "none")).expect(4, &["without end", "--provenance header"]);
    fleet.ok(&add("ba", "loop", "header"));
    fleet.cli(&["route", "update", "ab", "--provenance", "none"]).expect(4, &["without end"]);
    fleet.cli(&["route", "update", "ab", "--engine", "records"]).expect(4, &["needs whole batches"]);
    fleet.cli(&["route", "switch", "ab"]).expect(4, &["needs no switch"]);
    assert_eq!(fleet.json(&["route", "describe", "ab"])["provenance"], json!("header"));
}
