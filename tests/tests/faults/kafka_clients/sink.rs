//! Tests of the sink.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka_core::client::record::{Header, PartitionIndex, Record};
use kafka_core::client::sink::{Sink, SinkBounds};
use kafka_core::error::ErrorKind;
use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::kafka_cluster::shared;

use super::*;

fn header<'a>(name: &'a [u8], value: Option<&'a [u8]>) -> Header<'a> {
    Header { name, value }
}

#[test]
fn a_record_arrives_unchanged() {
    let (_, cluster) = shared();
    Admin::new(cluster.bootstrap()).create_topic("clients-fields", 1, &[]);
    let headers = [
        header(b"h", Some(b"1")),
        header(b"h", Some(b"")),
        header(b"h", None),
        header(b"", Some(b"no name")),
        header("ä".as_bytes(), Some(&[0, 255, 0])),
        header(b"nul\0inside", Some(b"x")),
    ];
    let now = 1_700_000_000_123;
    let base = Record {
        offset: 0,
        leader_epoch: None,
        timestamp_ms: Some(now),
        key: Some(b"key"),
        value: Some(b"value"),
        headers: &[],
    };
    let mut records = vec![
        base,
        Record { key: None, ..base },
        Record { key: Some(b""), ..base },
        Record { value: None, ..base },
        Record { value: Some(b""), ..base },
        Record { key: None, value: None, ..base },
        Record { headers: &headers, ..base },
        Record { timestamp_ms: Some(1), ..base },
        Record { timestamp_ms: Some(0), ..base },
        Record { timestamp_ms: Some(0), headers: &headers[..2], ..base },
        Record { timestamp_ms: None, ..base },
        base,
    ];
    records.iter_mut().zip(0..).for_each(|(record, offset)| record.offset = offset);
    // First send the records one by one, then all in one batch, because a batch stores timestamps as differences.
    let mut sink =
        sink_with(cluster.bootstrap(), &[("linger.ms", "50")], SinkBounds { queued_bytes: 32 * MIB, batch_bytes: MIB });
    sink.open(PartitionIndex(65_535), &place("clients-fields", 0)).unwrap();
    for record in &records {
        sink.produce(PartitionIndex(65_535), record).unwrap();
        let deliveries = drain(&mut sink);
        let offset = record.offset;
        assert_eq!(
            deliveries,
            [Delivery { slot: PartitionIndex(65_535), offset, target_offset: Some(offset), outcome: Ok(()) }]
        );
    }
    for record in &records {
        sink.produce(PartitionIndex(65_535), record).unwrap();
    }
    let deliveries = drain(&mut sink);
    let delivered =
        |offset| Delivery { slot: PartitionIndex(65_535), offset, target_offset: Some(12 + offset), outcome: Ok(()) };
    assert_eq!(deliveries, (0..12).map(delivered).collect::<Vec<_>>());

    let mut source = source(cluster.bootstrap());
    source.assign(&[at(0, "clients-fields", 0, 0)]).unwrap();
    let seen = until_end(&mut source, 0);
    let judged = contents::read(cluster.bootstrap(), "clients-fields");
    assert_eq!((seen.len() - 1, judged.len()), (24, 24));
    for (index, record) in records.iter().chain(&records).enumerate() {
        let written = Owned { offset: index as i64, ..Owned::of(record) };
        let Seen::Record(0, read) = &seen[index] else { panic!("{:?}", seen[index]) };
        assert_eq!(Owned { leader_epoch: None, ..read.clone() }, written, "record {index}");
        // The independent reader truncates header names at a NUL character, and returns −1 for a missing timestamp.
        let judged = &judged[index];
        let names: Vec<_> = written.headers.iter().map(|(name, _)| name.split(|byte| *byte == 0).next()).collect();
        let judged_names: Vec<_> = judged.headers.iter().map(|(name, _)| Some(name.as_bytes())).collect();
        assert_eq!(judged_names, names, "record {index}");
        let values = |headers: &mut dyn Iterator<Item = Option<Vec<u8>>>| headers.collect::<Vec<_>>();
        assert_eq!(
            values(&mut judged.headers.iter().map(|(_, value)| value.clone())),
            values(&mut written.headers.iter().map(|(_, value)| value.clone())),
        );
        assert_eq!((&judged.key, &judged.value), (&written.key, &written.value), "record {index}");
        assert_eq!(judged.timestamp.filter(|at| *at != -1), written.timestamp_ms, "record {index}");
    }
}

#[test]
fn a_record_that_is_too_large_is_reported_for_its_partition_and_no_other_overtakes_it() {
    let (_, cluster) = shared();
    let admin = Admin::new(cluster.bootstrap());
    admin.create_topic("clients-guilty", 1, &[("max.message.bytes", "20000")]);
    admin.create_topic("clients-innocent", 2, &[]);
    let bounds = SinkBounds { queued_bytes: 16 * MIB, batch_bytes: 19_000 };
    let mut sink = sink_with(cluster.bootstrap(), &[("linger.ms", "0")], bounds);
    sink.open(PartitionIndex(0), &place("clients-guilty", 0)).unwrap();
    sink.open(PartitionIndex(1), &place("clients-innocent", 0)).unwrap();
    sink.open(PartitionIndex(2), &place("clients-innocent", 1)).unwrap();
    let value = vec![b'x'; 30_000];
    let (mut deliveries, mut next) = (Vec::new(), [0; 3]);
    let started = Instant::now();
    let end = 'produce: loop {
        assert!(started.elapsed() < MINUTE, "the sink must fail");
        for (slot, next) in next.iter_mut().enumerate() {
            let bytes = if slot == 0 && *next == 500 { value.len() } else { 100 };
            match sink.produce(PartitionIndex(slot as u16), &plain(*next, &value[..bytes])) {
                Ok(()) => *next += 1,
                Err(error) if error.kind == ErrorKind::QueueFull => std::thread::sleep(Duration::from_millis(1)),
                Err(error) => break 'produce error,
            }
        }
        sink.serve(&mut deliveries);
    };
    assert_eq!(end.kind, ErrorKind::ProducerFatal, "{end}");
    deliveries.extend(drain(&mut sink));
    let mut kinds: BTreeMap<(PartitionIndex, String), usize> = BTreeMap::new();
    let mut acknowledged = BTreeMap::new();
    for delivery in &deliveries {
        *kinds.entry((delivery.slot, format!("{:?}", delivery.outcome))).or_default() += 1;
        if delivery.outcome.is_ok() {
            let next = acknowledged.entry(delivery.slot).or_insert(0);
            assert_eq!(delivery.offset, *next, "{:?} acknowledged out of order", delivery.slot);
            *next += 1;
        }
    }
    println!("deliveries by slot and outcome: {kinds:?}");
    let guilty: Vec<_> = kinds.keys().filter(|(_, outcome)| outcome.contains("RecordTooLarge")).collect();
    assert_eq!(guilty.len(), 1, "{kinds:?}");
    assert_eq!(guilty[0].0, PartitionIndex(0), "{kinds:?}");
    for (slot, outcome) in kinds.keys().filter(|(slot, _)| *slot != PartitionIndex(0)) {
        assert!(["Ok(())", "Err(Purged)", "Err(ProducerFatal)"].contains(&&**outcome), "{slot:?} {outcome}");
    }
    // The target holds a prefix of the records, including all acknowledged ones.
    let acknowledged = acknowledged.get(&PartitionIndex(0)).copied().unwrap_or(0);
    let lies = contents::read(cluster.bootstrap(), "clients-guilty").len() as i64;
    assert!((acknowledged..=500).contains(&lies), "{lies} records, {acknowledged} acknowledged");
    assert_eq!(sink.produce(PartitionIndex(1), &plain(next[1], b"x")).unwrap_err().kind, ErrorKind::ProducerFatal);
}

#[test]
fn a_batch_is_refused_as_a_whole_and_two_bad_records_are_identified() {
    let (_, cluster) = shared();
    Admin::new(cluster.bootstrap()).create_topic("clients-compacted", 1, &[("cleanup.policy", "compact")]);
    let refused = |bad: &[i64]| {
        let bounds = SinkBounds { queued_bytes: MIB, batch_bytes: MIB };
        let mut sink = sink_with(cluster.bootstrap(), &[("linger.ms", "200")], bounds);
        sink.open(PartitionIndex(0), &place("clients-compacted", 0)).unwrap();
        for offset in 0..10 {
            let key = if bad.contains(&offset) { None } else { Some(&b"k"[..]) };
            sink.produce(PartitionIndex(0), &Record { key, ..plain(offset, b"v") }).unwrap();
        }
        drain(&mut sink).iter().map(|delivery| (delivery.offset, delivery.outcome)).collect::<Vec<_>>()
    };
    let all = (0..10).map(|offset| (offset, Err(ErrorKind::InvalidRecord)));
    assert_eq!(refused(&[4]), all.collect::<Vec<_>>(), "with one bad record, all records of the batch get its error");
    let kind = |offset| if [4, 6].contains(&offset) { ErrorKind::InvalidRecord } else { ErrorKind::ProducerFatal };
    assert_eq!(refused(&[4, 6]), (0..10).map(|offset| (offset, Err(kind(offset)))).collect::<Vec<_>>());
    assert!(contents::read(cluster.bootstrap(), "clients-compacted").is_empty());
}

#[test]
fn a_missing_topic_fails_its_records_and_ends_the_sink() {
    let (_, cluster) = shared();
    Admin::new(cluster.bootstrap()).create_topic("clients-one-partition", 1, &[]);
    let mut sink = sink(cluster.bootstrap());
    sink.open(PartitionIndex(0), &place("clients-missing", 0)).unwrap();
    sink.produce(PartitionIndex(0), &plain(7, b"v")).unwrap();
    let deliveries = drain(&mut sink);
    assert_eq!(
        deliveries,
        [Delivery { slot: PartitionIndex(0), offset: 7, target_offset: None, outcome: Err(ErrorKind::UnknownTopic) }]
    );
    assert_eq!(sink.produce(PartitionIndex(0), &plain(8, b"v")).unwrap_err().kind, ErrorKind::ProducerFatal);
}

#[test]
fn a_full_queue_is_reported_and_a_record_larger_than_the_queue_is_sent_alone() {
    let (_, cluster) = shared();
    Admin::new(cluster.bootstrap()).create_topic("clients-full", 1, &[]);
    let bounds = SinkBounds { queued_bytes: 10_000, batch_bytes: MIB };
    let mut sink = sink_with(cluster.bootstrap(), &[("linger.ms", "100")], bounds);
    sink.open(PartitionIndex(0), &place("clients-full", 0)).unwrap();
    let value = vec![b'x'; 100_000];
    sink.produce(PartitionIndex(0), &plain(0, &value)).unwrap();
    assert_eq!(sink.produce(PartitionIndex(0), &plain(1, b"")).unwrap_err().kind, ErrorKind::QueueFull);
    assert_eq!(drain(&mut sink).len(), 1);
    let fits = (0..1_000)
        .take_while(|offset| sink.produce(PartitionIndex(0), &plain(*offset, &value[..1_000])).is_ok())
        .count();
    assert!((5..10).contains(&fits), "{fits} records of 1,000 bytes");
    assert_eq!(drain(&mut sink).len(), fits);
}

#[test]
fn a_purge_returns_every_record_and_dropping_does_not_block_timed() {
    let mut sink = sink("127.0.0.1:1");
    sink.open(PartitionIndex(0), &place("clients-nowhere", 0)).unwrap();
    for offset in 0..100 {
        sink.produce(PartitionIndex(0), &plain(offset, b"v")).unwrap();
    }
    let mut deliveries = Vec::new();
    sink.serve(&mut deliveries);
    assert_eq!((deliveries.len(), sink.outstanding()), (0, 100));
    sink.purge();
    let deliveries = drain(&mut sink);
    assert!(deliveries.iter().all(|delivery| delivery.outcome == Err(ErrorKind::Purged)), "{deliveries:?}");
    assert_eq!(deliveries.len(), 100);

    let mut sink = super::sink("127.0.0.1:1");
    sink.open(PartitionIndex(0), &place("clients-nowhere", 0)).unwrap();
    sink.produce(PartitionIndex(0), &plain(0, b"v")).unwrap();
    let started = Instant::now();
    drop(sink);
    time_limit::check("dropping a sink without a cluster", started.elapsed(), Duration::from_secs(1));
}
