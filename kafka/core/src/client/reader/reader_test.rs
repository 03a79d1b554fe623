//! Tests the reader with a cluster in memory.

use std::time::{Duration, Instant};

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{Partition, TopicName};
use futures_util::FutureExt;

use super::*;
use crate::client::batch_cursor::BatchCursor;
use crate::fake::{FakeClients, FakeCluster};

const RECORDS: i64 = 60;

fn open(partitions: u32) -> (FakeCluster, Reader) {
    let cluster = FakeCluster::new("east");
    cluster.create_topic("t", partitions);
    for index in 0..partitions {
        for _ in 0..RECORDS {
            cluster.append_text("t", index, "key", "value", 1);
        }
    }
    let reader = connect(&cluster).unwrap();
    (cluster, reader)
}

fn connect(cluster: &FakeCluster) -> Result<Reader, Error> {
    let config = ClusterConfig { name: "east".parse().unwrap(), properties: ClientProperties::default() };
    let clients = FakeClients::new([(config.name.clone(), cluster.clone())]);
    Reader::open(&clients, ReadClusters::Target(&config, IsolationLevel::ReadCommitted))
}

fn partition(index: u32) -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), Partition(index))
}

/// Reads the first records of a partition, and returns how far it got.
async fn scan(reader: &Reader, index: u32) -> Result<i64, ErrorKind> {
    let partition = partition(index);
    let mut cursor = BatchCursor::new(0..RECORDS);
    let fetch = |offsets: Range<i64>| reader.read(Side::Target, &partition, offsets);
    while cursor.next_batch(fetch).await.map_err(|error| error.kind)?.is_some() {}
    // The last batch can have later records.
    Ok(cursor.position().min(RECORDS))
}

#[test]
fn round_trips_do_not_grow_with_the_partitions() {
    let round_trips = |partitions: u32| {
        let (cluster, reader) = open(partitions);
        let ends = reader.run(&Budget::default(), (0..partitions).map(|index| scan(&reader, index)));
        assert_eq!(ends, vec![Ok(RECORDS); partitions as usize]);
        cluster.waiting_polls()
    };
    assert!(round_trips(2) > 1);
    assert_eq!(round_trips(200), round_trips(2));
}

#[test]
fn a_stalled_partition_fails_alone_even_if_the_others_wait_for_memory() {
    for memory in [1, 1 << 20] {
        let (cluster, reader) = open(3);
        cluster.stall_partition("t", 0);
        let ends = reader.run(&Budget { memory, ..Budget::default() }, (0..3).map(|index| scan(&reader, index)));
        assert_eq!(ends, [Err(ErrorKind::Unreachable), Ok(RECORDS), Ok(RECORDS)]);
    }
}

#[test]
fn a_run_ends_at_its_limits_and_keeps_its_results() {
    let (cluster, reader) = open(2);
    cluster.stall_partition("t", 0);
    let budget = Budget { bytes: 1, ..Budget::default() };
    assert_eq!(reader.run_one(&budget, scan(&reader, 1)), Err(ErrorKind::BudgetExhausted));
    let budget =
        Budget { run_timeout: Some(Duration::from_secs(60)), read_timeout: Duration::MAX, ..Budget::default() };
    let ends = reader.run(&budget, (0..2).map(|index| scan(&reader, index)));
    assert_eq!(ends, [Err(ErrorKind::BudgetExhausted), Ok(RECORDS)]);
}

#[test]
fn searches_that_hold_responses_stay_within_the_memory() {
    let (_, reader) = open(200);
    let budget = Budget { memory: 16 << 10, ..Budget::default() };
    let held = || reader.scheduler.borrow().memory.bytes();
    let search = async |index: u32| {
        let _first = reader.read(Side::Target, &partition(index), 0..1).await.unwrap();
        scan(&reader, index).await.unwrap();
        held()
    };
    let peak = reader.run(&budget, (0..200).map(|index| search(199 - index))).into_iter().max().unwrap();
    assert!((1..=budget.memory).contains(&peak), "{peak}");
    assert_eq!(held(), 0);
}

#[test]
fn cancelled_and_dropped_reads_fetch_nothing() {
    let (_, reader) = open(1);
    let budget = Budget::default();
    reader.run_one(&budget, async {
        assert_eq!(scan(&reader, 0).now_or_never(), None);
        reader.read_or_end(Side::Target, &partition(0), RECORDS..i64::MAX).await.unwrap();
    });
    drop(budget.cancellation.on_drop());
    let thread = std::thread::spawn(move || (reader.run_one(&budget, scan(&reader, 0)), reader.fetched_bytes()));
    assert_eq!(thread.join().unwrap(), (Err(ErrorKind::Cancelled), 0));
}

#[test]
fn searches_share_a_lookup() {
    let (_, reader) = open(1);
    let requests = Cell::new(0);
    let lookup = Lookup::new(&reader, |keys: &[u32]| {
        requests.set(requests.get() + 1);
        Ok(keys.iter().map(|key| Ok(key * 2)).collect())
    });
    assert_eq!(reader.run(&Budget::default(), [3, 1, 3].map(|key| lookup.get(key))), [Ok(6), Ok(2), Ok(6)]);
    assert_eq!(requests.get(), 1);
}

#[test]
fn batches_that_exceed_the_request_and_the_memory_are_read() {
    let (cluster, reader) = open(20);
    let budget = Budget { memory: 32 << 10, ..Budget::default() };
    for index in 0..20 {
        cluster.append_text("t", index, "key", &"v".repeat(2 * budget.memory), 1);
    }
    let search = async |index: u32| {
        let large = reader.read(Side::Target, &partition(index), RECORDS..RECORDS + 1).await.unwrap();
        let end = scan(&reader, index).await;
        assert!(large.batches.len() > budget.memory);
        end
    };
    assert_eq!(reader.run(&budget, (0..20).map(|index| search(19 - index))), vec![Ok(RECORDS); 20]);
}

#[test]
fn large_first_batches_of_many_partitions_keep_to_the_rate() {
    let (cluster, reader) = open(20);
    for index in 0..20 {
        cluster.append_text("t", index, "key", &"v".repeat(500_000), 1);
    }
    let budget = Budget { rate: Some(1_000_000), run_timeout: Some(Duration::from_secs(2)), ..Budget::default() };
    let search = async |index: u32| reader.read(Side::Target, &partition(index), RECORDS..RECORDS + 1).await.is_ok();
    let completed = reader.run(&budget, (0..20).map(|index| search(19 - index)));
    assert!(completed[0]);
    assert!(reader.fetched_bytes() < 3_000_000, "{}", reader.fetched_bytes());
}

#[test]
fn a_run_keeps_to_its_part_of_the_shared_memory_and_waits_for_no_other() {
    static MEMORY: SharedMemory = SharedMemory::new(64 << 10);
    let reader = open(200).1.with_shared_memory(&MEMORY);
    let search = async |index: u32| {
        let _first = reader.read(Side::Target, &partition(index), 0..1).await.unwrap();
        scan(&reader, index).await.unwrap();
        assert_eq!(reader.memory_limit(), 16 << 10);
        reader.scheduler.borrow().memory.bytes()
    };
    let other_runs = [(); 3].map(|()| MEMORY.start_run());
    let peak = reader.run(&Budget::default(), (0..200).map(|index| search(199 - index))).into_iter().max().unwrap();
    assert!(peak <= 16 << 10, "{peak}");
    drop(other_runs);
    assert_eq!(reader.run_one(&Budget::default(), async { reader.memory_limit() }), 64 << 10);
}

#[test]
fn a_probe_waits_for_a_stalled_partition_instead_of_the_runs() {
    let (cluster, reader) = open(2);
    cluster.stall_partition("t", 0);
    let budget = Budget { defer_after: Duration::ZERO, ..Budget::default() };
    let ends = reader.run(&budget, (0..2).map(|index| scan(&reader, index)));
    assert_eq!(ends, [Err(ErrorKind::BudgetExhausted), Ok(RECORDS)]);
    let probe_until = |expected: Result<i64, ErrorKind>| {
        let started_at = Instant::now();
        while reader.run_one(&budget, scan(&reader, 0)) != expected {
            assert!(started_at.elapsed() < Duration::from_secs(60), "never {expected:?}");
            reader.probe_stalls(&|| connect(&cluster), budget.read_timeout).unwrap();
            std::thread::yield_now();
        }
    };
    probe_until(Err(ErrorKind::Unreachable));
    let at_once = reader.run_one(&budget, async { scan(&reader, 0).now_or_never() });
    assert_eq!(at_once, Some(Err(ErrorKind::Unreachable)));
    cluster.unstall_partition("t", 0);
    probe_until(Ok(RECORDS));
    cluster.stall_partition("t", 0);
    assert_eq!(reader.run_one(&budget, scan(&reader, 0)), Err(ErrorKind::Unreachable), "it is deferred only once");
}
