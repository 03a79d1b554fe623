//! The case `many-groups`: the leader's memory while it syncs many consumer groups of one route, and switches that route.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, items};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::socket_client::SocketClient;
use replisome_tests::{groups, wait};

use crate::brokers;
use crate::many_routes::leader_peak_mib;
use crate::report::Figure;

pub const NAME: &str = "many-groups";
const TOPICS: usize = 10;
/// Each group has an offset in each partition of one topic.
const PARTITIONS: i32 = 4;
const DEADLINE: Duration = Duration::from_secs(240);

/// `size` is in thousandths of 10,500 groups.
pub fn measure(size: u32) -> Vec<Figure> {
    let count = (10_500 * size as usize).div_ceil(1_000);
    let (west, east) = brokers::plain_pair(NAME);
    let topics = Vec::from_iter((0..TOPICS).map(|number| format!("orders-{number}")));
    let (admin, producer) = (Admin::new(west.bootstrap()), Producer::new(west.bootstrap()));
    for topic in &topics {
        admin.create_topic(topic, PARTITIONS, &[]);
        for partition in (0..PARTITIONS).flat_map(|partition| [partition; 2]) {
            producer.send(topic, &NewRecord::new(partition, "key", "value"));
        }
    }
    producer.flush();
    let numbers = Vec::from_iter(0..count);
    groups::each(&Vec::from_iter(numbers.chunks(500)), |numbers| {
        let client = SocketClient::connect(west.bootstrap());
        for number in *numbers {
            let offsets = (0..PARTITIONS).map(|partition| ((topics[number % TOPICS].clone(), partition), 1));
            client.commit(&format!("group-{number:05}"), &offsets.collect());
        }
    });

    let mut fleet = Fleet::start(1, 1);
    fleet.add_route("many", &west, &east, &["--include", "orders-.*", "--groups", "group-.*"]);
    wait::until_true("all groups are at the target", DEADLINE, || {
        // Each list costs the leader time and memory.
        wait::pass(Duration::from_secs(5));
        let Some(rows) = fleet.json_or_none(&["group", "list"]) else { return false };
        items(&rows).iter().filter(|group| group["state"] == "synced").count() == count
    });
    let of = format!("{count} groups of {PARTITIONS} partitions");
    let mut figures =
        vec![Figure::new("leader's peak memory before a switch", &of, leader_peak_mib(&mut fleet), "MiB")];
    let switch = fleet.cli_within(DEADLINE, &["route", "switch", "many"]);
    switch.expect(0, &[]);
    figures.push(Figure::new("leader's peak memory in a switch", &of, leader_peak_mib(&mut fleet), "MiB"));
    figures.push(Figure::new("switch", &of, switch.took.as_secs_f64(), "s"));
    for Figure { what, of, value, unit } in &figures {
        eprintln!("{NAME}: {what}, {of}: {value:.1} {unit}");
    }
    figures
}
