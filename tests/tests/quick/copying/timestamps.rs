//! Timestamps of any age: none, the first milliseconds of 1970, years ago, and the near future.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::socket_client::SocketClient;

use super::{COPY_DEADLINE, assert_copied, mirror};

/// The start of the year 2001.
const YEAR_2001: i64 = 978_307_200_000;
const NO_TIMESTAMP: i64 = -1;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

fn record(partition: i32, number: usize, timestamp: i64) -> NewRecord {
    let record = NewRecord::new(partition, format!("key {number}"), format!("value {number}"));
    NewRecord { timestamp: Some(timestamp), ..record }
}

#[test]
fn a_record_keeps_any_timestamp_even_a_missing_one() {
    let (source, target) = shared();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970").as_millis() as i64;
    let timestamps = [NO_TIMESTAMP, 0, 1, YEAR_2001, now, now + 1_800_000];
    let client = SocketClient::connect_with(source.bootstrap(), REQUEST_TIMEOUT, Duration::ZERO);
    for (topic, codec, engine) in [("ages", "none", "batches"), ("ages-packed", "zstd", "records")] {
        Admin::new(source.bootstrap()).create_topic(topic, 2, &[]);
        for (number, timestamp) in timestamps.into_iter().enumerate() {
            client.produce_batch(None, topic, vec![record(0, number, timestamp)]);
        }
        // All timestamps in one batch, ascending and descending.
        let mixed: Vec<_> = timestamps.iter().chain(timestamps.iter().rev()).copied().enumerate().collect();
        let mixed: Vec<_> = mixed.into_iter().map(|(number, timestamp)| record(1, number, timestamp)).collect();
        client.produce_batch(None, topic, mixed);
        let by_client = NewRecord { timestamp: Some(YEAR_2001), ..NewRecord::new(1, "k", "by a client") };
        Producer::new(source.bootstrap()).send_all(topic, &[by_client]);

        mirror(topic, topic)
            .producer("compression.type", codec)
            .flags(["--engine", engine])
            .run_until_end(COPY_DEADLINE);
        assert_copied(topic, topic);
        let found = contents::read(target.bootstrap(), topic).into_iter().map(|record| record.timestamp);
        let expected: Vec<_> = timestamps.iter().map(|stamp| (*stamp != NO_TIMESTAMP).then_some(*stamp)).collect();
        assert_eq!(found.take(timestamps.len()).collect::<Vec<_>>(), expected, "in partition 0 of {topic}");
    }
}
