use common::config::{ClientProperties, ClusterConfig};
use common::ids::{ClusterName, Partition, TopicName};
use kafka::client::Clients;
use kafka::client::source::SourceBounds;
use kafka::fake::{FakeClients, FakeCluster};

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
    let [east, west] = ["east", "west"]
        .map(|name| ClusterConfig { name: ClusterName::new(name).unwrap(), properties: ClientProperties::default() });
    let clients = FakeClients::new([(east.name.clone(), source.clone()), (west.name.clone(), target.clone())]);
    let client = clients.batch_client(&east, &west, SourceBounds { queued_bytes: 1 << 20 }).unwrap();
    let admin = clients.admin(&west).unwrap();
    let mut search = Search { scanner: Scanner::new(Box::new(client), Duration::from_secs(60)), admin: &*admin };
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
    let request = TranslationRequest {
        source: partition.clone(),
        source_offset,
        target: partition,
        target_start: target.start("t", 0).0,
        is_shared: false,
    };
    search.compare_before(&request, first).unwrap()
}

#[test]
fn stranded_records_do_not_hide_deleted_unread_records() {
    let source = cluster("abcde");
    let target = cluster("abcdexyz");
    assert_eq!(translate(&source, &target, 1), Translation::at(1));
    target.delete_records("t", 0, 3);
    assert_eq!(translate(&source, &target, 1), Translation { missing: 2, ..Translation::at(3) });
    assert_eq!(translate(&source, &target, 3), Translation::at(3));
}

#[test]
fn records_that_compaction_has_replaced_are_not_missing() {
    let target = cluster("abcdexyz");
    target.set_config("t", "cleanup.policy", "compact");
    target.compact_away("t", 0, 1);
    assert_eq!(translate(&cluster("abcde"), &target, 1), Translation::at(2));
}

#[test]
fn an_early_match_of_an_equal_record_does_not_make_records_missing() {
    assert_eq!(translate(&cluster("cbabc"), &cluster("cbabcxyz"), 2), Translation::at(0));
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
    assert_eq!(translate_before(&source, &target, 1, first), Translation::at(3));
}
