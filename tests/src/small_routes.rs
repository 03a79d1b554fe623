//! Routes of one topic with one partition, for tests and benchmarks with many routes. Their source is the cluster `west`.

use std::time::Duration;

use crate::admin::Admin;
use crate::engine::Engine;
use crate::fleet::Fleet;
use crate::kafka_cluster::KafkaCluster;
use crate::produce::{NewRecord, Producer};
use crate::{groups, wait};

/// One in so many idle routes also keeps a consumer group at the target.
const GROUP_EVERY: usize = 4;
/// Tokio ends an idle thread after 10 s. Until then, those from the start of the routes still count.
const THREAD_KEEP_ALIVE: Duration = Duration::from_secs(12);
const DEADLINE: Duration = Duration::from_secs(240);

/// Adds routes to the cluster `east`, and waits until they are idle.
pub fn add_idle_routes(fleet: &Fleet, source: &KafkaCluster, engine: Engine, count: usize) {
    let topics = topics_with_one_record(source, "idle", count);
    let admin = Admin::new(source.bootstrap());
    // The engine `records` does not translate offsets.
    let has_group = |number: usize| engine == Engine::Batches && number.is_multiple_of(GROUP_EVERY);
    groups::each(&Vec::from_iter(topics.iter().enumerate()), |&(number, topic)| {
        if has_group(number) {
            admin.commit(topic, topic, 0, 1, "");
        }
        let groups = ["--groups", topic];
        add_route(fleet, topic, "east", engine, if has_group(number) { &groups } else { &[] });
    });
    wait_until_stored(fleet, &topics, 1);
    let groups = (0..count).filter(|number| has_group(*number)).count();
    wait::until_true("all groups are at the target", DEADLINE, || {
        let Some(rows) = fleet.json_or_none(&["group", "list"]) else { return false };
        rows.as_array().expect("a list").iter().filter(|group| group["state"] == "synced").count() == groups
    });
    wait::pass(THREAD_KEEP_ALIVE);
}

/// One controller and one worker with these clusters.
pub fn fleet_of(clusters: &[(&str, &KafkaCluster)]) -> Fleet {
    let fleet = Fleet::start(1, 1);
    for (name, cluster) in clusters {
        fleet.ok(&["cluster", "add", name, "--bootstrap", cluster.bootstrap()]);
    }
    fleet
}

/// Adds a route with the name of its only topic.
pub fn add_route(fleet: &Fleet, topic: &str, target: &str, engine: Engine, flags: &[&str]) {
    let route = ["route", "add", topic, "--source", "west", "--target", target, "--include", topic];
    fleet.ok(&[&route, &engine.flag()[..], flags].concat());
}

/// Creates topics with one partition and one record each, and returns their names.
pub fn topics_with_one_record(cluster: &KafkaCluster, prefix: &str, count: usize) -> Vec<String> {
    let topics: Vec<String> = (0..count).map(|number| format!("{prefix}-{number:03}")).collect();
    Admin::new(cluster.bootstrap()).create_topics(&topics);
    send_one_record(cluster, &topics);
    topics
}

/// Writes one record to each topic.
pub fn send_one_record(cluster: &KafkaCluster, topics: &[String]) {
    let producer = Producer::new(cluster.bootstrap());
    topics.iter().for_each(|topic| producer.send(topic, &NewRecord::new(0, "key", "value")));
    producer.flush();
}

/// Waits until the target has acknowledged so many records of each topic, and the offsets are stored.
pub fn wait_until_stored(fleet: &Fleet, topics: &[String], records: i64) {
    fleet.wait_for_table("the records are copied", DEADLINE, |table| {
        let stored = |topic: &String| table.rows.get(&(topic.clone(), 0))?.stored_offset;
        topics.iter().all(|topic| stored(topic) == Some(records))
    });
}
