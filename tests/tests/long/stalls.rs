//! A partition that gets nowhere says why, and continues when the cause is gone. The reports take 15 to 30 seconds.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::proxy::Proxy;
use replisome_tests::{contents, load, wait, with_both_engines};

const DEADLINE: Duration = Duration::from_secs(90);
const UNKNOWN_PRODUCER_ID: i16 = 59;

/// Copies a new topic between these addresses. Calls `mend` when the mirror has printed `reason`.
fn copy_after(topic: &str, (from, to): (&str, &str), engine: Engine, reason: &str, mend: impl FnOnce()) {
    let (source, target) = shared();
    let admin = Admin::new(source.bootstrap());
    admin.create_topic(topic, 1, &[]);
    load::fill(source.bootstrap(), topic, 1, 100, 10);
    let mut mirror = Mirror::new(from, to, topic, topic).flags(engine.flag()).start();
    mirror.wait_for_output(reason, DEADLINE);
    mend();
    wait::until_true("everything is copied", DEADLINE, || {
        admin.committed(topic, topic).get(&0).is_some_and(|stored| stored.offset == 100)
    });
    assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
}

with_both_engines!(a_source_that_gives_only_empty_answers_is_reported);
fn a_source_that_gives_only_empty_answers_is_reported(engine: Engine) {
    let (source, target) = shared();
    let proxy = Proxy::to(source.bootstrap());
    proxy.empty_answers(true);
    let (topic, addresses) = (engine.prefixed("only-empty"), (proxy.bootstrap(), target.bootstrap()));
    copy_after(topic, addresses, engine, "remote.fetch.max.wait.ms", || proxy.empty_answers(false));
}

#[test]
fn a_target_that_refuses_all_producer_ids_is_reported_with_the_other_engine() {
    let (source, target) = shared();
    let proxy = Proxy::to(target.bootstrap());
    proxy.refuse_batches(|_| Some(UNKNOWN_PRODUCER_ID));
    let addresses = (source.bootstrap(), proxy.bootstrap());
    copy_after("all-refused", addresses, Engine::Batches, "--engine records", || proxy.refuse_batches(|_| None));
}
