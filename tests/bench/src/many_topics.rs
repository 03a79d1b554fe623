//! The case `many-topics`: how long a route needs to create many target topics, compared with an admin client.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::KafkaCluster;

use crate::brokers;
use crate::report::Figure;

pub const NAME: &str = "many-topics";
const TOPICS_PER_REQUEST: usize = 500;
const DEADLINE: Duration = Duration::from_secs(300);

/// `size` is in thousandths of 2,000 topics.
pub fn measure(size: u32) -> Vec<Figure> {
    let topics = Vec::from_iter((0..2 * size).map(|number| format!("many-{number:04}")));
    let (west, east) = brokers::plain_pair(NAME);
    // It has no worker: on two cores, copying would take half of the processor time from the target broker.
    let fleet = Fleet::start(1, 0);
    fleet.add_route("many", &west, &east, &[]);

    let client_seconds = seconds_to_create(&west, &topics, |admin| {
        topics.chunks(TOPICS_PER_REQUEST).for_each(|some| admin.create_topics(some));
    });
    let route_seconds = seconds_to_create(&east, &topics, |_| {
        fleet.ok(&["route", "update", "many", "--include", "many-.*"]);
    });
    let of = format!("{} topics", topics.len());
    eprintln!("{NAME}: {of}: {client_seconds:.1} s by an admin client, {route_seconds:.1} s by a route");
    vec![
        Figure::new("an admin client creates them at the source", &of, client_seconds, "s"),
        Figure::new("a route creates them at the target", &of, route_seconds, "s"),
    ]
}

/// The time from the start of `create` until the broker has the logs of the topics.
fn seconds_to_create(cluster: &KafkaCluster, topics: &[String], create: impl FnOnce(&Admin)) -> f64 {
    let admin = Admin::new(cluster.bootstrap());
    let started = Instant::now();
    create(&admin);
    admin.wait_for_logs(topics, DEADLINE);
    started.elapsed().as_secs_f64()
}
