//! Tests that need their own clusters: permissions, and brokers that stop.

use std::time::{Duration, Instant};

use kafka_core::client::record::PartitionIndex;
use kafka_core::client::sink::{Sink, SinkBounds};
use kafka_core::client::source::Source;
use kafka_core::error::ErrorKind;
use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared_with_users};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{contents, kafka_tools};

use super::*;

const BOUNDS: SinkBounds = SinkBounds { queued_bytes: MIB, batch_bytes: MIB };

#[test]
fn missing_permissions_are_reported_for_a_partition_and_a_wrong_password_for_the_cluster() {
    let cluster = shared_with_users();
    let admin = Admin::new(cluster.bootstrap());
    for topic in ["clients-open", "clients-denied"] {
        admin.create_topic(topic, 1, &[]);
        Producer::new(cluster.bootstrap()).send_all(topic, &[NewRecord::new(0, "k", "v")]);
    }
    let allow = |operation: &str| {
        let who = ["--add", "--allow-principal", "User:clients", "--topic", "clients-open", "--operation", operation];
        kafka_tools::acls(cluster.bootstrap(), &who);
    };
    allow("Read");
    allow("Write");
    let login = |password: &'static str| {
        [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", "clients"),
            ("sasl.password", password),
        ]
    };

    // Reading needs no permission on a group.
    let mut reader = source_with(cluster.sasl_bootstrap(), &login("secret"), MIB);
    reader.assign(&[at(0, "clients-open", 0, 0), at(1, "clients-denied", 0, 0)]).unwrap();
    let (mut denied, mut ended) = (false, false);
    poll_until(&mut reader, "a denial and an end", |seen| {
        match seen {
            Seen::Failed(Some(1), ErrorKind::TopicDenied, _) => denied = true,
            Seen::End(0, 1) => ended = true,
            Seen::Record(0, _) => {}
            other => panic!("{other:?}"),
        }
        denied && ended
    });
    // The error is reported once for each assignment.
    assert_eq!(poll(&mut reader, Duration::from_secs(3)), None);
    reader.assign(&[at(1, "clients-denied", 0, 0)]).unwrap();
    let is_denied = |seen: &Seen| matches!(seen, Seen::Failed(Some(1), ErrorKind::TopicDenied, _));
    poll_until(&mut reader, "the second denial", is_denied);

    let mut writer = sink_with(cluster.sasl_bootstrap(), &login("secret"), BOUNDS);
    writer.open(PartitionIndex(0), &place("clients-open", 0)).unwrap();
    writer.open(PartitionIndex(1), &place("clients-denied", 0)).unwrap();
    writer.produce(PartitionIndex(0), &plain(0, b"v")).unwrap();
    assert!(matches!(drain(&mut writer)[..], [Delivery { slot: PartitionIndex(0), offset: 0, outcome: Ok(()), .. }]));
    let denied = match writer.produce(PartitionIndex(1), &plain(5, b"v")) {
        Ok(()) => drain(&mut writer)[0].outcome.unwrap_err(),
        Err(error) => error.kind,
    };
    assert_eq!(denied, ErrorKind::TopicDenied);

    let mut stranger = source_with(cluster.sasl_bootstrap(), &login("wrong"), MIB);
    stranger.assign(&[at(0, "clients-open", 0, 0)]).unwrap();
    let refused = |seen: &Seen| matches!(seen, Seen::Failed(None, ErrorKind::Authentication, _));
    let seen = poll_until(&mut stranger, "the refusal", refused);
    assert!(!format!("{seen:?}").contains("wrong"), "a password in an error: {seen:?}");
}

#[test]
fn a_broker_restart_loses_nothing_and_a_stalled_broker_blocks_no_caller_timed() {
    let cluster = KafkaCluster::start("clients-restarted", Options::default());
    Admin::new(cluster.bootstrap()).create_topic("clients-restarted", 1, &[]);
    let mut reader = source(cluster.bootstrap());
    let mut writer = sink_with(cluster.bootstrap(), &[], BOUNDS);
    let mut store = offsets(cluster.bootstrap(), "clients-restarted");
    reader.assign(&[at(0, "clients-restarted", 0, 0)]).unwrap();
    writer.open(PartitionIndex(0), &place("clients-restarted", 0)).unwrap();
    let write = |writer: &mut LibrdkafkaSink, numbers: std::ops::Range<i64>| {
        for number in numbers {
            writer.produce(PartitionIndex(0), &plain(number, b"v")).unwrap();
        }
    };
    write(&mut writer, 0..100);
    let delivered = drain(&mut writer);
    assert_eq!(delivered.len(), 100);
    cluster.kill();
    write(&mut writer, 100..200);
    cluster.start_again();
    write(&mut writer, 200..300);
    let delivered: Vec<_> = drain(&mut writer).iter().map(|delivery| (delivery.offset, delivery.outcome)).collect();
    assert_eq!(delivered, (100..300).map(|offset| (offset, Ok(()))).collect::<Vec<_>>());
    assert_eq!(contents::read(cluster.bootstrap(), "clients-restarted").len(), 300);
    let seen = poll_until(&mut reader, "the end", |seen| *seen == Seen::End(0, 300));
    assert_eq!(seen_offsets(&seen, 0), (0..300).collect::<Vec<_>>());
    let troubles = seen.iter().filter(|seen| matches!(seen, Seen::Failed(..)));
    assert!(troubles.clone().all(|seen| matches!(seen, Seen::Failed(None, ErrorKind::Unreachable, _))), "{seen:?}");
    let commit = [(place("clients-restarted", 0), stored(300))];
    assert_eq!(store.commit(&commit).unwrap(), [Ok(())]);

    // The restarted leader has a new epoch. No record after the restart has the old epoch.
    let Some(Seen::Record(0, last)) = seen.iter().rfind(|seen| matches!(seen, Seen::Record(..))) else { panic!() };
    assert!(last.leader_epoch > Some(LeaderEpoch(0)), "{last:?}");
    let after = |next_offset| Position { next_offset: NextOffset(next_offset), leader_epoch: Some(LeaderEpoch(0)) };
    let truncated = |seen: &Seen| matches!(seen, Seen::Failed(Some(0), ErrorKind::Truncated, _));
    // Repeat this while the partition is being read from a valid position: the client must stop that reader first.
    for _ in 0..40 {
        reader.assign(&[at(0, "clients-restarted", 0, 100)]).unwrap();
        reader.assign(&[(PartitionIndex(0), place("clients-restarted", 0), after(250))]).unwrap();
        let seen = poll_until(&mut reader, "the truncation", truncated);
        assert_eq!(seen_offsets(&seen, 0), [0; 0]);
    }
    reader.assign(&[(PartitionIndex(0), place("clients-restarted", 0), after(100))]).unwrap();
    assert_eq!(seen_offsets(&until_end(&mut reader, 0), 0), (100..300).collect::<Vec<_>>());

    // The offset before the position may be a transaction marker with a later epoch than the last record. This is not a
    // truncation.
    let transactions = Producer::transactional(cluster.bootstrap(), "clients-restarted");
    transactions.begin();
    transactions.send_all("clients-restarted", &[NewRecord::new(0, "k", "v")]);
    cluster.restart();
    transactions.commit();
    for is_committed in [true, false] {
        transactions.begin();
        transactions.send_all("clients-restarted", &[NewRecord::new(0, "k", "v")]);
        if is_committed { transactions.commit() } else { transactions.abort() }
    }
    let epoch = last.leader_epoch;
    // 300 record, 301 marker after the restart, 302 record, 303 marker, 304 aborted record, 305 marker
    for (next_offset, expected) in [(302, vec![302]), (301, vec![302]), (304, vec![]), (306, vec![])] {
        reader
            .assign(&[(
                PartitionIndex(0),
                place("clients-restarted", 0),
                Position { leader_epoch: epoch, ..after(next_offset) },
            )])
            .unwrap();
        let seen =
            poll_until(&mut reader, "an answer", |seen| matches!(seen, Seen::End(0, 306) | Seen::Failed(Some(0), ..)));
        let is_truncated = seen.iter().any(truncated);
        // Record 302 has a later epoch. A reader at 304 or 306 with the old epoch has therefore read a different
        // record.
        assert_eq!((seen_offsets(&seen, 0), is_truncated), (expected, next_offset > 302), "{next_offset}: {seen:?}");
    }

    cluster.signal(Signal::Stop);
    write(&mut writer, 300..301);
    std::thread::sleep(Duration::from_millis(300));
    let started = Instant::now();
    drop(writer);
    drop(reader);
    time_limit::check("dropping clients of a stalled broker", started.elapsed(), Duration::from_secs(2));
    assert_eq!(store.commit(&commit).unwrap_err().kind, ErrorKind::Unreachable);
    drop(store);
    time_limit::check("a commit to a stalled broker", started.elapsed(), Duration::from_secs(12));
    cluster.signal(Signal::Continue);
}

fn stored(offset: i64) -> kafka_core::client::offsets::GroupOffset {
    let next_offset = NextOffset(offset);
    kafka_core::client::offsets::GroupOffset { next_offset, leader_epoch: None, metadata: String::new() }
}
