//! A route creates and assigns thousands of target topics in few steps.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};

const TOPICS: usize = 2_000;
const DEADLINE: Duration = Duration::from_secs(300);

#[test]
fn a_route_creates_thousands_of_topics_and_assigns_them_in_few_steps() {
    let (source, target) = KafkaCluster::start_pair("many", Options::default());
    let topics: Vec<String> = (0..TOPICS).map(|number| format!("many-{number:04}")).collect();
    // The worker starts later: on two cores, copying would take half of the processor time from the target broker.
    let mut fleet = Fleet::start(1, 0);
    fleet.add_route("many", &source, &target, &[]);
    let admin = Admin::new(source.bootstrap());
    topics.chunks(500).for_each(|some| admin.create_topics(some));
    admin.wait_for_logs(&topics, DEADLINE);
    fleet.ok(&["route", "update", "many", "--include", "many-.*"]);
    Admin::new(target.bootstrap()).wait_for_logs(&topics, DEADLINE);

    fleet.add_worker().start();
    fleet.wait_for_table("all partitions have a worker", DEADLINE, |table| {
        table.counts().values().sum::<usize>() == TOPICS
    });
    let plans = fleet.controllers[0].output().lines().filter(|line| line.contains("assign ")).count();
    assert!((1..TOPICS / 20).contains(&plans), "{plans} log lines are about assignments");
}
