//! The case `identical-offsets`: how fast one partition gets fillers, markers and transactions with `--offsets identical`.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::identical::assert_identical;
use replisome_tests::load::{fill, numbered};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::Producer;
use replisome_tests::wait;

use crate::brokers;
use crate::report::Figure;

pub const NAME: &str = "identical-offsets";
const DEADLINE: Duration = Duration::from_secs(300);

/// `size` is in thousandths of the usual numbers.
pub fn measure(size: u32) -> Vec<Figure> {
    let (west, east) = brokers::plain_pair(NAME);
    let source = west.bootstrap();
    let admin = Admin::new(source);
    let scaled = |count: i64| count * i64::from(size) / 1_000;
    let mut figures = Vec::new();
    // A compacted topic cannot delete fillers, so it gets markers.
    for (topic, policy, count) in [("fillers", "delete", scaled(100_000_000)), ("markers", "compact", scaled(400_000))]
    {
        west.start_log_at(topic, 0, count);
        admin.create_topic(topic, 1, &[("cleanup.policy", policy)]);
        fill(source, topic, 1, 10, 0);
        figures.push(copy(source, east.bootstrap(), topic, count));
    }
    let topic = "transactions";
    let count = scaled(1_000);
    admin.create_topic(topic, 1, &[]);
    // A producer waits some time between its transactions, so several take turns.
    let producers = [0, 1, 2, 3].map(|number| Producer::transactional(source, &format!("rate-{number}")));
    for producer in producers.iter().cycle().take(count as usize) {
        producer.try_transaction(topic, &[numbered(0, 100)], true).expect("commit");
    }
    figures.push(copy(source, east.bootstrap(), topic, count));
    figures
}

/// Copies a topic that is named for what the target gets `count` times.
fn copy(source: &str, target: &str, topic: &str, count: i64) -> Figure {
    let end = Admin::new(source).offsets(topic, 0, true).1;
    let admin = Admin::new(target);
    let reach = |offset: i64| {
        wait::until(&format!("the target of {topic} reaches offset {offset}"), DEADLINE, || {
            (admin.partitions(topic) > 0 && admin.offsets(topic, 0, true).1 >= offset).then(Instant::now)
        })
    };
    let mut running =
        Mirror::new(source, target, topic, topic).flags(["--offsets", "identical", "--until-end"]).start();
    // The first tenth does not count, because the first markers wait for an earlier owner.
    let first = reach(end / 10);
    let last = reach(end);
    running.wait_for_code(0, DEADLINE);
    assert_identical(source, target, topic);
    let rate = count as f64 * 0.9 / (last - first).as_secs_f64();
    eprintln!("{NAME}: {rate:.0} {topic} per second");
    Figure::new(topic, &format!("{count} in one partition"), rate, "per second")
}
