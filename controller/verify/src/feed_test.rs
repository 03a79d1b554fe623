use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::StartPosition;
use common::origin_tag::OriginTag;
use futures_util::FutureExt;
use kafka_core::batch::{Builder, Codec, RawRecord};
use kafka_core::client::batches::Fetched;
use logs::compare::{CopiedPartition, Log};
use logs::translation::offset::{SourceOffset, TargetOffset};
use model::table::{TwoWay, TwoWayLog};

use super::*;
use crate::compare::{Bounds, Kind, MayLack, compare};

/// One batch for each letter. A lowercase letter is the copy of an uppercase one.
fn log(text: &str) -> Log<'_> {
    let end = text.len() as i64;
    Log::from_fn(0..end, move |offset| {
        let letter = text.as_bytes()[offset as usize];
        let mut builder = Builder::new(Codec::None);
        builder.push(&RawRecord { offset: 0, timestamp_ms: 1, body: &[1, 2, letter.to_ascii_lowercase(), 0] });
        let producer = if letter.is_ascii_lowercase() { OriginTag::from(1).apply(0) } else { 7 };
        let batch = builder.finish_with_header(offset, 0, |header| header.producer = producer).unwrap();
        Ok(Fetched { batches: batch.bytes().clone(), last_stable_offset: end, ..Fetched::default() })
    })
}

/// The differences in one direction. The first six offsets of the source are copied.
fn differences(source: &str, target: &str) -> Vec<Kind> {
    let name = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
    let copies = |begins_with_copies| TwoWayLog {
        start_offset: 0,
        begins_with_copies,
        copy_tag: OriginTag::from(1),
        copy_producers: Vec::new(),
    };
    let partition = CopiedPartition {
        source: name.clone(),
        target: name,
        start: StartPosition::Earliest,
        copied_until: 6,
        offset_syncs: None,
        originals: None,
        transform: Transform::default(),
        is_shared: false,
        two_way: Some(TwoWay { source: copies(false), target: copies(true) }),
    };
    let source = log(source);
    let target = log(target);
    let mut filtered = FilterCounts::default();
    let mut feed = PartitionFeed {
        batches: BySide {
            source: VisibleBatches::new(&source, Side::Source, &partition),
            target: VisibleBatches::new(&target, Side::Target, &partition),
        },
        transform: &partition.transform,
        schema_ids: IdComparison::Ignore,
        stranded: Stranded(&[]),
        keys: None,
        memory: MemoryGuard::default(),
        passed: 0..partition.copied_until,
        filtered: &mut filtered,
        pause_at: None,
    };
    let bounds = Bounds {
        copied_until: SourceOffset::new(partition.copied_until),
        source_start: SourceOffset::new(0),
        target_start: TargetOffset::new(0),
        source_end: SourceOffset::new(source.offsets.end),
        target_end: TargetOffset::new(target.offsets.end),
        passed_from: None,
        has_source_duplicates: false,
        may_lack: MayLack::default(),
        keeps_offsets: false,
        is_source_hidden: false,
        has_computed_copies: false,
    };
    let compared = compare(&mut feed, bounds).now_or_never().unwrap().unwrap();
    compared.differences.iter().map(|difference| difference.kind).collect()
}

#[test]
fn each_origin_of_a_two_way_partition_is_compared_in_its_own_order() {
    for (case, west, east, at_east, at_west) in [
        ("crossed on the link", "ABxCyz", "XYaZbc", None, None),
        ("both are behind", "ABxCyzD", "XYaZbcW", None, None),
        ("missing", "ABxCyz", "XYaZc", Some(Kind::Missing), None),
        ("repeated", "ABxCyxz", "XYaZbc", None, Some(Kind::Duplicate)),
        ("returned to its origin", "ABxCyaz", "XYaZbc", None, Some(Kind::Extra)),
    ] {
        assert_eq!(differences(west, east), Vec::from_iter(at_east), "{case}");
        assert_eq!(differences(east, west), Vec::from_iter(at_west), "{case}");
    }
}
