//! Tests what only a lane that copies records does.

use kafka_core::client::record::PartitionIndex;
use kafka_core::client::sink::Sink;
use kafka_core::error::{Error, ErrorKind};

use crate::clock::Now;
use crate::lane::{Lane, Partition};
use crate::world_test::*;

#[test]
fn a_damaged_batch_of_the_source_is_reported_with_its_offset_and_the_remedy() {
    let mut world = RecordWorld::new(1);
    world.start(1);
    world.run_until("it is claimed", |world| world.is_copied(0));
    let error = Error::new(ErrorKind::Corrupt, "MessageSet at offset 7 failed CRC32C check");
    let now = Now::at(world.now, 0);
    let partition = &mut world.process().lane.partitions()[PartitionIndex(0)];
    partition.claim.source_failed(&error, partition.copy_state(), now);
    let Some(Reason::Waiting { text }) = world.held(0) else { panic!("the partition is not held") };
    assert!(text.contains("damaged batch: MessageSet at offset 7") && text.contains("kafka-dump-log"), "{text}");
}

#[test]
fn an_unpredicted_rejection_holds_its_partition_and_interrupts_others_once() {
    let mut world = RecordWorld::new(2);
    fill(&world, 0, 0..50);
    fill(&world, 1, 0..50);
    world.target.refuse_record("t", 0, 20, ErrorKind::InvalidRecord);
    world.start(2);
    world.run_until("the other is copied", |world| world.is_copied(1));
    world.run_for(Duration::from_secs(2));
    assert!(matches!(world.held(0), Some(Reason::RecordRefused { offset: 20, .. })), "{:?}", world.held(0));
    assert_eq!(world.committed_offset(0), Some(20));
    world.check_order(0);
    world.check_order(1);
}

#[test]
fn while_no_broker_of_the_target_can_be_reached_the_source_is_not_read() {
    let mut world = RecordWorld::new(2);
    fill(&world, 0, 0..10);
    world.start(2);
    world.run_until("it is copied", |world| world.is_copied(0));
    world.target.stall();
    fill(&world, 0, 10..20);
    world.run_for(Duration::from_secs(2));
    fill(&world, 0, 20..30);
    fill(&world, 1, 0..10);
    world.run_for(MINUTE);
    assert_eq!(world.process().lane.producer.sink.outstanding(), 10, "what came later is still at the source");
    world.target.unstall();
    world.run_until("all is copied", |world| world.is_copied(0) && world.is_copied(1));
    assert_eq!(world.target.records("t", 0).len(), 30, "nothing came twice");
}

#[test]
fn a_topic_with_a_small_limit_gets_batches_that_fit() {
    let mut world = RecordWorld::new(1);
    world.target.set_config("t", "max.message.bytes", "700");
    fill(&world, 0, 0..100);
    world.start(1);
    world.run_until("it is copied", |world| world.is_copied(0));
    assert_eq!(world.process().lane.producer.bounds.batch_bytes, 700);
    assert_eq!(world.target.records("t", 0).len(), 100);
}

#[test]
fn smaller_batches_do_not_wait_for_a_stalled_partition() {
    let mut world = RecordWorld::new(2);
    fill(&world, 0, 0..10);
    fill(&world, 1, 0..10);
    world.start(2);
    world.run_until("both are copied", |world| world.is_copied(0) && world.is_copied(1));
    world.target.stall_partition("t", 0);
    fill(&world, 0, 10..20);
    world.run_for(Duration::from_secs(2));
    world.target.set_config("t", "max.message.bytes", "100000");
    world.run_for(Duration::from_secs(30));
    fill(&world, 1, 10..20);
    world.run_until("the neighbour is copied", |world| world.is_copied(1));
    world.stop_all(2, Duration::from_secs(10));
    world.await_release();
}

#[test]
fn a_large_record_is_copied_beside_a_stalled_neighbour() {
    let mut world = RecordWorld::new(2);
    fill(&world, 0, 0..10);
    world.start(2);
    world.run_until("it is copied", |world| world.is_copied(0));
    world.target.stall_partition("t", 0);
    for number in 0..100 {
        world.source.append_text("t", 0, "key", &format!("{number}-{}", "x".repeat(100)), 900_000);
    }
    world.run_for(Duration::from_secs(5));
    world.source.append_text("t", 1, "key", &"y".repeat((1 << 20) - 200), 900_000);
    world.run_until("the large record is copied", |world| world.is_copied(1));
}

#[test]
fn a_silent_reader_is_assigned_again_but_a_full_partition_is_not() {
    let mut world = RecordWorld::new(2);
    fill(&world, 0, 0..10);
    world.start(2);
    world.run_until("it is copied", |world| world.is_copied(0));
    world.process().lane.source.lose_track(PartitionIndex(0));
    fill(&world, 0, 10..20);
    fill(&world, 1, 0..10);
    world.run_until("the neighbour is copied", |world| world.is_copied(1));
    assert_eq!(world.committed_offset(0), Some(10));
    let before = world.now;
    world.run_until("it is read again", |world| world.is_copied(0));
    assert!(world.now - before < Duration::from_secs(15), "{:?}", world.now - before);
    assert_eq!(world.target.records("t", 0).len(), 20, "nothing came twice");
}

#[test]
fn records_above_their_share_of_the_memory_are_copied_one_by_one_beside_a_stalled_neighbour() {
    let mut world = RecordWorld::new(2);
    fill(&world, 0, 0..1);
    world.start(2);
    world.run_until("it is copied", |world| world.is_copied(0));
    world.target.stall_partition("t", 0);
    let value = "x".repeat(world.memory_bytes / 6);
    world.source.append_text("t", 0, "key", &value, 900_000);
    world.run_for(Duration::from_secs(5));
    for _ in 0..3 {
        world.source.append_text("t", 1, "key", &value, 900_000);
    }
    world.run_until("the neighbour is copied", |world| world.is_copied(1));
}

#[test]
fn a_release_is_clean_if_all_sent_records_are_acknowledged_and_committed() {
    #[derive(PartialEq, Debug)]
    enum Fault {
        None,
        TargetStalls,
        SourceUnreachable,
    }
    for fault in [Fault::None, Fault::TargetStalls, Fault::SourceUnreachable] {
        let mut world = RecordWorld::new(1);
        fill(&world, 0, 0..10);
        world.start(1);
        world.run_until("it is copied", |world| world.is_copied(0));
        fill(&world, 0, 10..20);
        if fault == Fault::TargetStalls {
            world.target.stall_partition("t", 0);
            world.run_for(Duration::from_secs(2));
        } else {
            world.run_until("all has arrived", |world| world.target.records("t", 0).len() == 20);
            world.source.set_unreachable(fault == Fault::SourceUnreachable);
        }
        world.stop_all(1, Duration::from_secs(10));
        assert_eq!(world.await_release(), [fault == Fault::None], "{fault:?}");
    }
}

#[test]
fn a_stalled_partition_does_not_fill_the_memory() {
    let mut world = RecordWorld::new(2);
    world.target.stall_partition("t", 0);
    fill(&world, 0, 0..2_000);
    fill(&world, 1, 0..2_000);
    world.start(2);
    world.run_until("the neighbour is copied", |world| world.is_copied(1));
    assert!(world.process().lane.in_flight_bytes() <= world.memory_bytes / 4);
}
