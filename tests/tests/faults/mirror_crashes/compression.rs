//! `compression.type` in the producer's file does not weaken the delivery.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{contents, wait};

use super::MINUTE;

#[test]
fn a_mirror_that_compresses_repeats_no_record_after_a_crash() {
    let topic = "crash-compressing";
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    Admin::new(target.bootstrap()).create_topic(topic, 1, &[]);
    let records = Vec::from_iter((0..600).map(|number| NewRecord::new(0, number.to_string(), "text ".repeat(400))));
    let producer = Producer::new(source.bootstrap());
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic).producer("compression.type", "zstd");
    producer.send_all(topic, &records);
    let mut crashing = mirror.clone().flags(["--offset.commit.interval.ms", "60000"]).start();
    wait::until_true("all records arrive", MINUTE, || Admin::new(target.bootstrap()).offsets(topic, 0, false).1 == 600);
    crashing.kill();
    let committed = Admin::new(source.bootstrap()).committed(topic, topic)[&0].offset;
    assert!(committed < 600, "the crash has left no uncommitted copy");

    mirror.run_until_end(MINUTE);
    assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
    assert!(target.stored_bytes(topic, 0) < source.stored_bytes(topic, 0) / 10, "the copies are not compressed");
}
