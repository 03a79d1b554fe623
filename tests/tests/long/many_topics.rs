//! A route creates thousands of target topics about as fast as an admin client.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::wait;

const TOPICS: usize = 2_000;
const DEADLINE: Duration = Duration::from_secs(300);

/// The time until the broker has created the logs of all topics.
fn measure(cluster: &KafkaCluster, topics: &[String], create: impl FnOnce()) -> Duration {
    let (admin, start) = (Admin::new(cluster.bootstrap()), Instant::now());
    create();
    wait::until_true("all topics exist", DEADLINE, || {
        admin.topics().keys().filter(|topic| topic.starts_with("many-")).count() == topics.len()
    });
    admin.offsets(topics.last().expect("there are topics"), 0, false);
    start.elapsed()
}

#[test]
fn a_route_creates_topics_in_at_most_twice_the_time_of_an_admin_client_timed() {
    let (source, target) = KafkaCluster::start_pair("many", Options::default());
    let topics: Vec<String> = (0..TOPICS).map(|number| format!("many-{number:04}")).collect();
    // The worker starts later: on two cores, copying would take half of the processor time from the target broker.
    let mut fleet = Fleet::start(1, 0);
    fleet.add_route("many", &source, &target, &[]);
    let admin = Admin::new(source.bootstrap());
    let of_client = measure(&source, &topics, || topics.chunks(500).for_each(|some| admin.create_topics(some)));
    let of_route = measure(&target, &topics, || drop(fleet.ok(&["route", "update", "many", "--include", "many-.*"])));
    eprintln!("{TOPICS} topics: {of_client:.1?} by an admin client, {of_route:.1?} by a route");
    time_limit::check("a route creates the topics", of_route, 2 * of_client);

    fleet.add_worker().start();
    fleet.wait_for_table("all partitions have a worker", DEADLINE, |table| {
        table.counts().values().sum::<usize>() == TOPICS
    });
    let plans = fleet.controllers[0].output().lines().filter(|line| line.contains("assign ")).count();
    assert!((1..TOPICS / 20).contains(&plans), "{plans} log lines are about assignments");
}
