use std::time::Duration;

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{Partition, TopicName, TopicPartition};
use common::offset_syncs::{DivergedRange, OffsetSync};
use common::offsets::{NextOffset, OptionalOffset};
use kafka_core::batch::{Builder, Codec, ProducerSequence, RawRecord};
use kafka_core::client::Clients;
use kafka_core::client::batches::Fetched;
use kafka_core::client::reader::{Cancellation, IsolationLevel, ReadClusters, Reader};
use kafka_core::fake::{FakeClients, FakeCluster};
use model::table::{Checkpoint, ShortOffsetSyncs};

use super::{Search, Searches, find};

const OURS: i64 = 1 << 62;
const APPLICATION: i64 = 7;

#[derive(PartialEq, Debug)]
struct Found {
    sync: OffsetSync,
    beyond: u64,
    end: i64,
}

fn sync(source: i64, sequence: u64, target: i64) -> OffsetSync {
    OffsetSync { source, sequence, target }
}

fn offset_syncs(first_source: i64, newest: OffsetSync) -> ShortOffsetSyncs {
    ShortOffsetSyncs {
        producer: OURS,
        first: sync(first_source, 0, 0),
        newest,
        diverged: None,
        hides_sequences: false,
        foreign_until: 0,
    }
}

/// Searches a log with batches of these producers and sizes, one batch for each read. Also returns the number
/// of reads.
fn search(offset_syncs: ShortOffsetSyncs, batches: &[(i64, i64)]) -> (Found, usize) {
    search_with(offset_syncs, batches, |search| search)
}

fn search_with(offset_syncs: ShortOffsetSyncs, batches: &[(i64, i64)], adapt: fn(Search) -> Search) -> (Found, usize) {
    let mut log = Vec::new();
    let mut end = 0_i64;
    let mut sequence = 0;
    for &(producer, records) in batches {
        let mut builder = Builder::new(Codec::None);
        (0..records).for_each(|_| builder.push(&RawRecord { offset: 0, timestamp_ms: 1, body: &[0, 1, 0] }));
        let stamped = builder.finish(0, -1).unwrap().with_sequence(ProducerSequence { producer, sequence });
        let bytes = [&end.to_be_bytes()[..], &stamped.header[8..], &stamped.records].concat();
        end += records;
        sequence += if producer == OURS { records.unsigned_abs() } else { 0 };
        log.push((end, bytes));
    }
    let next_offset = NextOffset(offset_syncs.newest.source);
    let checkpoint = Checkpoint {
        next_offset,
        source_end: OptionalOffset::NONE,
        offset_syncs: Some(offset_syncs),
        records_beyond: 0,
    };
    let mut search = adapt(Search::new(checkpoint, 0..end).unwrap());
    let mut reads = 0;
    while let Some(offsets) = search.next_read() {
        let (_, bytes) = log.iter().find(|(end, _)| *end > offsets.start).unwrap();
        search
            .on_fetched(Fetched { batches: bytes.clone().into(), last_stable_offset: end, ..Fetched::default() })
            .unwrap();
        reads += 1;
    }
    let result = search.result();
    let sync = result.checkpoint.offset_syncs.unwrap().newest;
    assert_eq!(result.checkpoint.next_offset.0, sync.source);
    (Found { sync, beyond: result.checkpoint.records_beyond, end: result.end.0 }, reads)
}

#[test]
fn one_read_counts_the_copies_behind_an_old_sync() {
    let newest = sync(110, 10, 10);
    assert_eq!(
        search(offset_syncs(100, newest), &[(OURS, 10); 50]),
        (Found { sync: newest, beyond: 490, end: 500 }, 1)
    );
}

#[test]
fn records_of_applications_are_no_copies() {
    let newest = sync(110, 10, 10);
    let log = [(OURS, 10), (APPLICATION, 3), (OURS, 5), (APPLICATION, 40)];
    assert_eq!(search(offset_syncs(100, newest), &log).0, Found { sync: newest, beyond: 5, end: 18 });
    let unused = sync(100, 0, 0);
    for log in [&[][..], &[(APPLICATION, 40)]] {
        assert_eq!(search(offset_syncs(100, unused), log).0, Found { sync: unused, beyond: 0, end: 0 });
    }
}

#[test]
fn copies_under_a_later_producer_id_do_not_travel_back() {
    let log = [(OURS, 10), (OURS + 99, 5), (APPLICATION, 40)];
    assert_eq!(search(offset_syncs(100, sync(110, 10, 10)), &log).0.end, 15);
}

#[test]
fn identical_offsets_hold_up_to_the_last_copy_unless_another_producer_came_between() {
    let offset_syncs =
        ShortOffsetSyncs { diverged: Some(DivergedRange::default()), ..offset_syncs(0, sync(10, 10, 10)) };
    let found = search(offset_syncs, &[(OURS, 10), (OURS, 5), (APPLICATION, 3)]).0;
    assert_eq!(found, Found { sync: sync(15, 15, 15), beyond: 0, end: 15 });
    let found = search(offset_syncs, &[(OURS, 10), (APPLICATION, 3), (OURS, 5)]).0;
    assert_eq!(found, Found { sync: offset_syncs.newest, beyond: 5, end: 18 });
}

#[test]
fn a_sync_goes_back_if_the_target_has_lost_records() {
    let gapless = offset_syncs(100, sync(5_100, 5_000, 5_000));
    let with_transactions = offset_syncs(100, sync(6_000, 5_000, 5_000));
    for log in [&[(OURS, 10)][..], &[(OURS, 10), (APPLICATION, 4_990)], &[(OURS, 10), (APPLICATION, 9_000)]] {
        assert_eq!(search(gapless, log).0, Found { sync: sync(110, 10, 10), beyond: 0, end: 10 });
        assert_eq!(search(with_transactions, log).0, Found { sync: sync(100, 0, 0), beyond: 10, end: 10 });
    }
    assert_eq!(search(gapless, &[(APPLICATION, 9_000)]).0, Found { sync: sync(100, 0, 0), beyond: 0, end: 0 });
}

#[test]
fn at_a_target_without_producer_ids_the_copies_end_at_the_sync() {
    let newest = sync(130, 30, 30);
    let offset_syncs = ShortOffsetSyncs { hides_sequences: true, ..offset_syncs(100, newest) };
    assert_eq!(search(offset_syncs, &[(-1, 10); 5]), (Found { sync: newest, beyond: 0, end: 30 }, 0));
    assert_eq!(search(offset_syncs, &[(-1, 10); 2]), (Found { sync: offset_syncs.first, beyond: 0, end: 20 }, 0));
}

#[test]
fn a_cancelled_search_has_no_result_and_can_continue() {
    let target = FakeCluster::new("west");
    target.create_topic("t", 1);
    target.append_text("t", 0, "key", "value", 1);
    let config = ClusterConfig { name: "west".parse().unwrap(), properties: ClientProperties::default() };
    let clients = FakeClients::new([(config.name.clone(), target.clone())]);
    let clusters = ReadClusters::Both(&config, &config, IsolationLevel::ReadUncommitted);
    let reader = Reader::new(Box::new(clients.fetch_client(clusters).unwrap()), clusters);
    let checkpoint = Checkpoint {
        next_offset: NextOffset::ZERO,
        source_end: OptionalOffset::NONE,
        offset_syncs: Some(offset_syncs(0, sync(0, 0, 0))),
        records_beyond: 0,
    };
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
    let mut searches = Searches::from([(partition.clone(), Search::new(checkpoint, 0..1).unwrap())]);
    let timeout = Duration::from_secs(60);
    let cancellation = Cancellation::default();
    cancellation.cancel();
    assert!(find(&reader, &mut searches, timeout, &cancellation).is_empty());
    assert_eq!(reader.fetched_bytes(), 0);
    assert!(find(&reader, &mut searches, timeout, &Cancellation::default())[&partition].is_ok());
}

#[test]
fn records_that_the_route_has_passed_are_not_read() {
    let newest = sync(900, 10, 10);
    let log = [vec![(OURS, 10)], vec![(APPLICATION, 10); 100], vec![(OURS, 5), (APPLICATION, 3)]].concat();
    let offset_syncs = ShortOffsetSyncs { foreign_until: 1_010, ..offset_syncs(100, newest) };
    assert_eq!(search(offset_syncs, &log), (Found { sync: newest, beyond: 5, end: 1_015 }, 4));
    assert_eq!(search(offset_syncs, &log[..101]), (Found { sync: newest, beyond: 0, end: 10 }, 2));
    let truncated = [(OURS, 10), (APPLICATION, 10), (OURS, 5), (APPLICATION, 3)];
    assert_eq!(search(offset_syncs, &truncated).0.beyond, 5);
}

#[test]
fn a_failover_of_many_rolling_partitions_reads_little_of_each() {
    let newest = sync(110, 10, 10);
    let log = [vec![(OURS, 10), (APPLICATION, 3), (OURS, 5)], vec![(APPLICATION, 2_000); 50]].concat();
    let (found, reads) = search_with(offset_syncs(100, newest), &log, |search| search.in_rolling_topic(10_000));
    assert_eq!(found, Found { sync: newest, beyond: 5, end: 18 });
    assert!(reads < 12, "{reads}");
}

#[test]
fn copies_of_an_earlier_producer_id_are_before_the_end() {
    let log = [(OURS + 99, 10), (APPLICATION, 5), (OURS + 99, 5), (APPLICATION, 40)];
    let first = sync(115, 0, 20);
    // The current id has written nothing, or the target has lost all its copies.
    for newest in [first, sync(125, 10, 30)] {
        assert_eq!(search(ShortOffsetSyncs { first, ..offset_syncs(0, newest) }, &log).0.end, 20);
    }
}
