//! The engine `batches` behind a proxy that refuses producer ids.

use std::collections::BTreeSet;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::proxy::Proxy;
use replisome_tests::{contents, load, wait};

const DEADLINE: Duration = Duration::from_secs(90);
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
const UNKNOWN_PRODUCER_ID: i16 = 59;

fn assert_copied(topic: &str) {
    let (source, target) = shared();
    assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
}

#[test]
fn each_record_arrives_once_although_the_target_forgets_and_refuses_each_producer_id() {
    let (source, target) = shared();
    let (topic, admin, proxy) = ("refused-ids", Admin::new(source.bootstrap()), Proxy::to(target.bootstrap()));
    admin.create_topic(topic, 2, &[]);
    let (mut seen, mut codes) = (BTreeSet::new(), [UNKNOWN_PRODUCER_ID, OUT_OF_ORDER_SEQUENCE_NUMBER]);
    proxy.refuse_batches(move |batch| {
        codes.reverse();
        (!seen.insert(batch.producer)).then_some(codes[0])
    });
    let _mirror =
        Mirror::new(source.bootstrap(), proxy.bootstrap(), topic, topic).flags(Engine::Batches.flag()).start();
    for round in 1..=3 {
        load::fill(source.bootstrap(), topic, 2, 50, 10);
        wait::until_true("everything is copied", DEADLINE, || {
            admin.committed(topic, topic).values().map(|stored| stored.offset).sum::<i64>() == round * 100
        });
    }
    assert_copied(topic);
}
