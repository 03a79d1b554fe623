use common::by_side::BySide;
use common::config::{ClientProperties, ClusterConfig};
use common::ids::{ClusterName, Partition, TopicName};
use common::offset_syncs::OffsetSync;
use kafka_core::client::Clients;
use kafka_core::client::reader::{IsolationLevel, ReadClusters};
use kafka_core::fake::{FakeClients, FakeCluster};

use super::*;

/// A cluster whose topic has one record for each character. All records have the same timestamp.
fn cluster(values: &str) -> FakeCluster {
    let cluster = FakeCluster::new(values);
    cluster.create_topic("t", 1);
    for value in values.chars() {
        cluster.append_text("t", 0, "key", &value.to_string(), 7);
    }
    cluster
}

/// Translates an offset for a route whose first offset sync is at the end of both logs.
fn translate(source: &FakeCluster, target: &FakeCluster, source_offset: i64) -> Translation {
    let first = OffsetSync { source: source.end("t", 0).0, sequence: 0, target: target.end("t", 0).0 };
    translate_before(source, target, source_offset, first)
}

fn translate_before(source: &FakeCluster, target: &FakeCluster, source_offset: i64, first: OffsetSync) -> Translation {
    let request = request(target, 0, source_offset);
    let translator = search(source, target, &[request.clone()].into(), OffsetSyncs::at(1, first));
    translator.get(&request).unwrap().unwrap()
}

fn at(offset: i64) -> Translation {
    Translation::at(TargetOffset::new(offset))
}

fn request(target: &FakeCluster, index: u32, source_offset: i64) -> TranslationRequest {
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(index));
    let source_offset = SourceOffset::new(source_offset);
    let target_start = TargetOffset::new(target.start("t", index).0);
    TranslationRequest { source: partition.clone(), source_offset, target: partition, target_start, is_shared: false }
}

/// Runs the first round of a new leader. All partitions have the same offset syncs.
fn search(
    source: &FakeCluster,
    target: &FakeCluster,
    requests: &BTreeSet<TranslationRequest>,
    offset_syncs: OffsetSyncs,
) -> Translator {
    let [east, west] = ["east", "west"]
        .map(|name| ClusterConfig { name: ClusterName::new(name).unwrap(), properties: ClientProperties::default() });
    let clients = FakeClients::new([(east.name.clone(), source.clone()), (west.name.clone(), target.clone())]);
    let admin = clients.admin(&west).unwrap();
    let connect = || Reader::open(&clients, ReadClusters::Both(&east, &west, IsolationLevel::ReadUncommitted));
    let context = SearchContext {
        target: &*admin,
        filters: &Filters::new(),
        connect: &connect,
        read_timeout: Duration::from_secs(1),
        cancellation: &Cancellation::default(),
    };
    let progress =
        || CopyProgress { next_offset: offset_syncs.newest().source, offset_syncs, rules: RuleHistory::default() };
    let mut translator = Translator::default();
    translator.update(&requests.iter().map(|request| (request.source.clone(), progress())).collect());
    translator.search(requests, &context).unwrap();
    translator
}

/// The end of the logs of `with_markers`.
const END: OffsetSync = OffsetSync { source: 24, sequence: 12, target: 12 };

/// A source with a marker after each record, and its copy.
fn with_markers(partitions: u32) -> BySide<FakeCluster> {
    let [source, target] = ["east", "west"].map(FakeCluster::new);
    source.create_topic("t", partitions);
    target.create_topic("t", partitions);
    for index in 0..partitions {
        for time in 1..=END.target {
            source.append_text("t", index, "key", "value", time);
            source.append_control("t", index);
            target.append_text("t", index, "key", "value", time);
        }
    }
    BySide { source, target }
}

/// Checks the translations for groups at these records of each partition. Returns the round trips to both clusters.
fn round_trips(partitions: u32, records: &[i64], offset_syncs: OffsetSyncs) -> BySide<u64> {
    let BySide { source, target } = with_markers(partitions);
    let mut requests = BTreeSet::new();
    for index in 0..partitions {
        requests.extend(records.iter().map(|record| request(&target, index, 2 * record)));
    }
    let translator = search(&source, &target, &requests, offset_syncs);
    for request in &requests {
        assert_eq!(translator.get(request), Ok(Some(at(request.source_offset.get() / 2))), "{request:?}");
    }
    BySide { source: source.waiting_polls(), target: target.waiting_polls() }
}

#[test]
fn round_trips_do_not_grow_with_partitions_or_groups() {
    let counted = OffsetSyncs::between(1, OffsetSync::default(), END, None);
    let new_reverse_route = OffsetSyncs::at(1, OffsetSync { sequence: 0, ..END });
    for offset_syncs in [counted, new_reverse_route] {
        let few = round_trips(3, &[1, 11], offset_syncs);
        assert!(few.source > 0);
        assert_eq!(round_trips(30, &[1, 11], offset_syncs), few);
        assert_eq!(round_trips(3, &Vec::from_iter(1..=11), offset_syncs).source, few.source);
    }
    assert_eq!(round_trips(3, &[1, 11], counted).target, 0, "the offset syncs show that nobody else has written");
}

#[test]
fn a_stalled_partition_fails_alone() {
    let BySide { source, target } = with_markers(2);
    source.stall_partition("t", 0);
    let requests = [0, 1].map(|index| request(&target, index, 10));
    let offset_syncs = OffsetSyncs::between(1, OffsetSync::default(), END, None);
    let translator = search(&source, &target, &requests.clone().into(), offset_syncs);
    let results = requests.map(|request| translator.get(&request).map_err(|error| error.kind));
    assert_eq!(results, [Err(ErrorKind::Unreachable), Ok(Some(at(5)))]);
}

#[test]
fn stranded_records_do_not_hide_deleted_unread_records() {
    let source = cluster("abcde");
    let target = cluster("abcdexyz");
    assert_eq!(translate(&source, &target, 1), at(1));
    target.delete_records("t", 0, 3);
    assert_eq!(translate(&source, &target, 1), Translation { missing: 2, ..at(3) });
    assert_eq!(translate(&source, &target, 3), at(3));
}

#[test]
fn records_that_compaction_has_replaced_are_not_missing() {
    let target = cluster("abcdexyz");
    target.set_config("t", "cleanup.policy", "compact");
    target.compact_away("t", 0, 1);
    assert_eq!(translate(&cluster("abcde"), &target, 1), at(2));
}

#[test]
fn an_early_match_of_an_equal_record_does_not_make_records_missing() {
    assert_eq!(translate(&cluster("cbabc"), &cluster("cbabcxyz"), 2), at(0));
}

#[test]
fn equal_records_are_not_repeated_after_a_purge_of_what_the_group_has_read() {
    let source = cluster("abbab");
    source.append_control("t", 0);
    source.delete_records("t", 0, 3);
    let target = cluster("abbab");
    let end = OffsetSync { source: 6, sequence: 5, target: 5 };
    for (committed, expected) in [(2, 3), (3, 3), (4, 4), (5, 5)] {
        let request = request(&target, 0, committed);
        let offset_syncs = OffsetSyncs::between(1, OffsetSync::default(), end, None);
        let translator = search(&source, &target, &[request.clone()].into(), offset_syncs);
        assert_eq!(translator.get(&request), Ok(Some(at(expected))), "{committed}");
    }
}

#[test]
fn originals_that_later_copies_have_all_replaced_are_not_missing() {
    let source = cluster("abc");
    let target = cluster("abc");
    target.set_config("t", "cleanup.policy", "compact");
    target.append_text("t", 0, "other", "d", 7);
    target.compact_away("t", 0, 1);
    target.compact_away("t", 0, 2);
    let first = OffsetSync { source: 3, sequence: 0, target: 3 };
    assert_eq!(translate_before(&source, &target, 1, first).missing, 2);
    target.append_text("t", 0, "key", "e", 7);
    assert_eq!(translate_before(&source, &target, 1, first), at(3));
}
