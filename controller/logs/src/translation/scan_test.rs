use std::collections::VecDeque;
use std::time::{Duration, Instant};

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{Partition, TopicName};
use common::offset_syncs::OffsetSync;
use kafka_core::batch::{Aborted, Builder, Codec, RawRecord, SequencedBatch};
use kafka_core::client::Clients;
use kafka_core::client::batches::{BatchClient, Event, FetchPosition, RequestId};
use kafka_core::client::reader::{Budget, IsolationLevel, ReadClusters, Reader};
use kafka_core::fake::{FakeClients, FakeCluster};
use tokio_util::bytes::BytesMut;

use super::*;

const OURS: i64 = 1 << 62;
const OTHER: i64 = 5;
const TIMEOUT: Duration = Duration::from_secs(60);

/// The source and the target partition. A Fetch response has two batches.
#[derive(Default)]
struct Logs {
    source: Vec<Batch>,
    target: Vec<Batch>,
    aborted: Vec<Aborted>,
    /// How many of the next responses have no records, as with slow tiered storage.
    empty_responses: usize,
    responses: VecDeque<Event>,
}

impl BatchClient for Logs {
    fn fetch(&mut self, request_id: RequestId, side: Side, _: &TopicPartition, from: FetchPosition) {
        let log = if side == Side::Source { &self.source } else { &self.target };
        let start = log.first().map_or(0, |batch| batch.header.base_offset);
        let end = log.last().map_or(0, |batch| batch.header.next_offset());
        let mut batches = BytesMut::new();
        if self.empty_responses > 0 {
            self.empty_responses -= 1;
        } else if (start..=end).contains(&from.offset) {
            let found = log.iter().filter(|batch| batch.header.next_offset() > from.offset);
            for batch in found.take(2) {
                batches.extend_from_slice(batch.bytes());
            }
        }
        let fetched = Fetched {
            batches: batches.freeze(),
            aborted: self.aborted.clone(),
            log_start_offset: start,
            last_stable_offset: end,
        };
        self.responses.push_back(Event::Fetched { request_id, outcome: Ok(fetched) });
    }

    fn cancel(&mut self, _: RequestId) {}

    fn write(&mut self, _: RequestId, _: &TopicPartition, _: SequencedBatch) {
        panic!("nothing is written");
    }

    fn send_log_operation(&mut self, _: RequestId, _: &TopicPartition, _: kafka_core::client::batches::LogOperation) {
        panic!("nothing is written");
    }

    fn poll(&mut self, _: Duration) -> Option<Event> {
        self.responses.pop_front()
    }

    fn limit_source_fetch_bytes(&mut self, _: Option<usize>) {}

    fn last_error(&self, _: Side) -> Option<&str> {
        None
    }
}

/// A batch with these values, which are one character each.
fn batch(offset: i64, values: &str, change: impl FnOnce(&mut kafka_core::batch::Header)) -> Batch {
    let mut builder = Builder::new(Codec::None);
    for value in values.bytes() {
        builder.push(&RawRecord { offset: 0, timestamp_ms: 7, body: &[1, 2, value, 0] });
    }
    builder.finish_with_header(offset, 0, change).expect("there is no codec")
}

fn sequenced(offset: i64, values: &str, producer: i64, sequence: i32) -> Batch {
    batch(offset, values, |header| {
        header.producer = producer;
        header.base_sequence = sequence;
    })
}

/// The first three responses are empty, which must not change any result.
fn logs(source: Vec<Batch>, target: Vec<Batch>) -> Logs {
    Logs { source, target, empty_responses: 3, ..Logs::default() }
}

fn scan<T>(logs: Logs, search: impl AsyncFnOnce(&mut Scanner<'_>) -> T) -> T {
    scan_behind(0, TIMEOUT, logs, search)
}

/// Searches while `older` other searches are active, in a run that is overdue after `time`.
fn scan_behind<T>(older: usize, time: Duration, logs: Logs, search: impl AsyncFnOnce(&mut Scanner<'_>) -> T) -> T {
    let config = ClusterConfig { name: "east".parse().unwrap(), properties: ClientProperties::default() };
    let reader = Reader::new(Box::new(logs), ReadClusters::Both(&config, &config, IsolationLevel::ReadUncommitted));
    let target = FakeClients::new([(config.name.clone(), FakeCluster::new("west"))]).admin(&config).unwrap();
    let partition = partition();
    let run = Run::new(&reader, &*target, Instant::now() + time);
    for index in 0..=older {
        run.start_search(index);
    }
    let mut scanner = Scanner::new(&run, older, &partition, &partition);
    reader.run_one(&Budget::default(), search(&mut scanner))
}

fn partition() -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), Partition(0))
}

#[test]
fn only_records_that_consumers_see_are_counted() {
    const TRANSACTIONAL: i16 = 1 << 4;
    const CONTROL: i16 = 1 << 5;
    let in_transaction = |offset, values: &str, more| {
        batch(offset, values, |header| {
            header.producer = OTHER;
            header.attributes = TRANSACTIONAL | more;
        })
    };
    let source = vec![
        batch(0, "abc", |_| ()),
        in_transaction(3, "de", 0),
        in_transaction(5, "x", CONTROL),
        batch(6, "fgh", |_| ()),
        batch(12, "i", |_| ()),
    ];
    let count = |aborted: &[Aborted], from: i64, to: i64| {
        let logs = Logs { source: source.clone(), aborted: aborted.to_vec(), empty_responses: 3, ..Logs::default() };
        let RecordCount { records, until, has_gaps, .. } =
            scan(logs, async |scanner| scanner.count(SourceOffset::range(from..to)).await).unwrap();
        assert_eq!(until.get(), to);
        (records, has_gaps)
    };
    assert_eq!(count(&[], 0, 9), (8, false), "without the end of the transaction");
    let aborted = [Aborted { first_offset: 3, producer: OTHER }];
    assert_eq!(count(&aborted, 0, 9), (6, false));
    assert_eq!(count(&aborted, 1, 7), (3, false), "from the middle of a batch to the middle of another");
    assert_eq!(count(&[], 6, 13), (4, true), "offsets are missing");
    assert_eq!(count(&[], 6, 11), (3, true), "what follows the last record is missing");
    assert_eq!(count(&[], 13, 13), (0, false));
}

#[test]
fn a_sequence_is_found_between_records_of_others_and_after_compaction() {
    let target = vec![
        sequenced(10, "abc", OURS, 0),
        sequenced(13, "xy", OTHER, 9),
        sequenced(15, "de", OURS, 3),
        sequenced(20, "h", OURS, 7),
    ];
    let before = TypedSync::new(OffsetSync { source: 0, sequence: 0, target: 10 });
    let after = TypedSync::new(OffsetSync { source: 8, sequence: 8, target: 21 });
    let find = |sequence| {
        let wanted = ProducerSequence { producer: OURS, sequence };
        scan(logs(Vec::new(), target.clone()), async |scanner| scanner.find_sequence(wanted, before, after).await)
            .unwrap()
    };
    let found: Vec<i64> = (0..9).map(find).map(TargetOffset::get).collect();
    assert_eq!(found, [10, 11, 12, 15, 16, 18, 19, 20, 21], "the records 5 and 6 are gone");
    for (sequence, expected) in (0..8).zip(found) {
        let wanted = ProducerSequence { producer: OURS, sequence };
        let found = scan(logs(Vec::new(), target.clone()), async |scanner| {
            scanner.find_sequence_in_shared(wanted, before, after).await
        });
        assert_eq!(found, Ok(TargetOffset::new(expected)));
    }
}

#[test]
fn the_next_record_that_both_sides_have_is_found() {
    let source = vec![batch(0, "abcde", |_| ())];
    let target = vec![batch(100, "xab", |_| ()), batch(103, "de", |_| ())];
    let find = |from: i64| {
        scan(logs(source.clone(), target.clone()), async |scanner| {
            scanner.find_record(SourceOffset::range(from..5), TargetOffset::range(100..105)).await
        })
        .unwrap()
    };
    let at = |source, target| Match::At { source: SourceOffset::new(source), target: TargetOffset::new(target) };
    assert_eq!([0, 1, 2, 3, 4, 5].map(find), [at(0, 101), at(1, 102), at(3, 103), at(3, 103), at(4, 104), Match::None]);
    let target = vec![batch(100, "bcd", |header| {
        header.attributes = 1 << 3;
        header.max_timestamp = 99;
    })];
    let found = scan(logs(source.clone(), target), async |scanner| {
        scanner.find_record(SourceOffset::range(2..5), TargetOffset::range(100..103)).await
    });
    assert_eq!(found, Ok(at(2, 101)), "the target has set other timestamps");
    assert_eq!(
        scan(logs(source, Vec::new()), async |scanner| scanner.min_timestamp(SourceOffset::range(2..5)).await),
        Ok(Some(7))
    );
}

#[test]
fn what_cannot_be_read_is_an_error_and_not_the_end() {
    let log = vec![sequenced(0, "abcde", OURS, 0)];
    let before = TypedSync::new(OffsetSync { source: 0, sequence: 0, target: 0 });
    let after = TypedSync::new(OffsetSync { source: 9, sequence: 9, target: 10 });
    for (empty_responses, why) in [(usize::MAX, "remote.fetch.max.wait.ms"), (0, "it now ends at offset 5")] {
        let logs = || Logs { source: log.clone(), target: log.clone(), empty_responses, ..Logs::default() };
        let wanted = ProducerSequence { producer: OURS, sequence: if empty_responses > 0 { 2 } else { 7 } };
        let errors = [
            scan(logs(), async |scanner| scanner.count(SourceOffset::range(0..9)).await).unwrap_err(),
            scan(logs(), async |scanner| scanner.find_sequence(wanted, before, after).await).unwrap_err(),
            scan(logs(), async |scanner| {
                scanner.find_record(SourceOffset::range(0..9), TargetOffset::range(0..9)).await
            })
            .unwrap_err(),
            scan(logs(), async |scanner| scanner.min_timestamp(SourceOffset::range(0..9)).await).unwrap_err(),
        ];
        assert!(errors.iter().all(|error| error.text.contains(why)), "{errors:?}");
    }
}

#[test]
fn only_the_oldest_searches_continue_in_an_overdue_run() {
    for (older, expected) in [(3, Ok(2)), (1_024, Err(ErrorKind::BudgetExhausted))] {
        let logs = logs(vec![batch(0, "ab", |_| ())], Vec::new());
        let count =
            scan_behind(older, Duration::ZERO, logs, async |scanner| scanner.count(SourceOffset::range(0..2)).await);
        assert_eq!(count.map(|count| count.records).map_err(|error| error.kind), expected);
    }
}
