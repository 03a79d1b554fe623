//! The case `identical-offsets`: how fast one partition gets fillers, markers and transactions with `--offsets identical`.

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use replisome_tests::admin::{Admin, CALL_DEADLINE, client_config};
use replisome_tests::identical::assert_identical;
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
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
    write_transactions(source, topic, count);
    figures.push(copy(source, east.bootstrap(), topic, count));
    figures
}

/// Commits transactions of one record, one after the other.
fn write_transactions(bootstrap: &str, topic: &str, count: i64) {
    // A producer waits some time between its transactions, so several take turns.
    let producers = [0, 1, 2, 3].map(|number| Producer::transactional(bootstrap, &format!("rate-{number}")));
    for (number, producer) in (0..count).zip(producers.iter().cycle()) {
        let record = NewRecord { value: Some(format!("{number:0100}").into_bytes()), ..NewRecord::default() };
        producer.begin();
        producer.send(topic, &record);
        producer.commit_promptly();
    }
}

/// Copies a topic that is named for what the target gets `count` times.
fn copy(source: &str, target: &str, topic: &str, count: i64) -> Figure {
    let end = Admin::new(source).offsets(topic, 0, true).1;
    let admin = Admin::new(target);
    let mut running =
        Mirror::new(source, target, topic, topic).flags(["--offsets", "identical", "--until-end"]).start();
    // A client that has seen a partition without a leader keeps this state for a long time.
    wait::until_true(&format!("the target of {topic} has a leader"), DEADLINE, || {
        admin.leaders(topic).first().is_some_and(|leader| *leader >= 0)
    });
    let client: BaseConsumer =
        client_config(target).set("isolation.level", "read_uncommitted").create().expect("create a consumer");
    let reach = |offset: i64| {
        wait::until(&format!("the target of {topic} reaches offset {offset}"), DEADLINE, || {
            let (_, high_watermark) = client.fetch_watermarks(topic, 0, CALL_DEADLINE).ok()?;
            (high_watermark >= offset).then(|| (high_watermark, Instant::now()))
        })
    };
    // The first tenth does not count, because the first markers wait for an earlier owner.
    let (first_offset, first_time) = reach(end / 10);
    let (last_offset, last_time) = reach(end);
    running.wait_for_code(0, DEADLINE);
    assert_identical(source, target, topic);
    assert!(first_offset < last_offset, "the copy of {topic} is too short to be measured: raise --size");
    let offsets_per_second = (last_offset - first_offset) as f64 / (last_time - first_time).as_secs_f64();
    // A transaction takes two offsets: those of its record and of its marker.
    let rate = offsets_per_second * count as f64 / end as f64;
    eprintln!("{NAME}: {rate:.0} {topic} per second");
    Figure::new(topic, &format!("{count} in one partition"), rate, "per second")
}
