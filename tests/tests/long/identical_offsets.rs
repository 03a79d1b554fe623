//! Identical offsets between clusters of three brokers, under load, with killed workers and brokers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::FROZEN;
use replisome_tests::identical::{assert_identical, assert_identical_for_java, wait_for_offsets};
use replisome_tests::kafka_cluster::Options;
use replisome_tests::load::{Load, numbered, usual_pace};
use replisome_tests::produce::{Producer, compacted_topic};
use replisome_tests::replicated_cluster::{BROKERS, ReplicatedCluster};
use replisome_tests::wait;

const TOPICS: [&str; 4] = ["same-plain", "same-cut", "same-ledger", "same-compacted"];
const CUT: i64 = 100_000_000;

/// Commits and aborts transactions in turns. A producer that has failed is replaced.
fn write_transactions(bootstrap: &str, is_over: &AtomicBool) {
    let (mut producer, mut commits) = (None, false);
    while !is_over.load(Ordering::Relaxed) || producer.is_none() {
        let records: Vec<_> = (0..12).map(|number| numbered(number % 3, 0)).collect();
        commits = !commits;
        producer = producer.or_else(|| Producer::try_transactional(bootstrap, "ledger", "none").ok());
        producer = producer.filter(|producer| producer.try_transaction(TOPICS[2], &records, commits).is_ok());
        wait::pass(Duration::from_millis(100));
    }
}

#[test]
fn offsets_stay_identical_with_ten_killed_workers_and_a_killed_broker_on_each_side() {
    let properties = &[("transaction.state.log.replication.factor", "3")];
    let [west, east] =
        ["west", "east"].map(|name| ReplicatedCluster::start_with(name, Options { properties, ..Options::default() }));
    let (source, target, admin) = (west.bootstrap(), east.bootstrap(), Admin::new(west.bootstrap()));
    BROKERS.iter().for_each(|id| west.broker(*id).start_log_at(TOPICS[1], 0, CUT));
    TOPICS[..3].iter().for_each(|topic| admin.create_topic(topic, 3, &[]));
    compacted_topic(source, TOPICS[3], 3, 200, 5);
    admin.replace_topic_configs(TOPICS[3], &FROZEN);
    let places = [0, 1, 3].map(|topic| [0, 1, 2].map(|partition| (TOPICS[topic], partition)));
    let (load, is_over) = (Load::start(source, places.as_flattened(), usual_pace()), AtomicBool::new(false));
    let mut fleet = Fleet::start(1, 3);
    thread::scope(|scope| {
        scope.spawn(|| write_transactions(source, &is_over));
        let faults = scope.spawn(|| {
            fleet.ok(&["cluster", "add", "west", "--bootstrap", source]);
            fleet.ok(&["cluster", "add", "east", "--bootstrap", target]);
            fleet.ok(&[
                "route",
                "add",
                "r",
                "--source",
                "west",
                "--target",
                "east",
                "--include",
                "same-.*",
                "--offsets",
                "identical",
            ]);
            for round in 0..10 {
                // The first kills hit the partition that is still being prepared, and the others those with transactions.
                let (hit, before) = (
                    (TOPICS[if round < 2 { 1 } else { 2 }].to_owned(), round % 3 * i32::from(round >= 2)),
                    fleet.wait_until_copying(12),
                );
                let watched = (TOPICS[2].to_owned(), hit.1);
                let table = fleet.wait_for_table("transactions are copied", TIMEOUT, |table| {
                    table.is_copying(12)
                        && table.rows[&watched].next_offset > before.rows[&watched].next_offset.map(|next| next + 20)
                });
                let worker = fleet.worker(&table.rows[&hit].owner.worker);
                worker.kill();
                worker.start();
                if let Some((cluster, topic)) =
                    [(3, &west), (6, &east)].iter().find(|(at, _)| *at == round).map(|(_, it)| (it, TOPICS[2]))
                {
                    let broker = cluster.broker(Admin::new(cluster.bootstrap()).leaders(topic)[0]);
                    broker.kill();
                    broker.start_again();
                    cluster.wait_until_in_sync(&BROKERS);
                }
            }
        });
        let outcome = faults.join();
        is_over.store(true, Ordering::Relaxed);
        outcome.expect("all faults were injected");
    });
    load.stop();
    fleet.wait_for_table("the target is prepared", 10 * TIMEOUT, |table| {
        table.rows[&(TOPICS[1].to_owned(), 0)].next_offset > Some(CUT)
    });
    fleet.ok(&["route", "wait", "r"]);
    let counts = TOPICS.map(|topic| {
        wait_for_offsets(&fleet, "r", topic, "identical");
        assert_identical(source, target, topic)
    });
    assert_eq!(Admin::new(target).offsets(TOPICS[1], 0, true).0, CUT);
    assert_identical_for_java(source, target, "same-.*", counts.iter().sum());
    eprintln!(
        "identical for both consumers at both levels: {:?}; {}",
        TOPICS.iter().zip(counts).collect::<Vec<_>>(),
        fleet.ok(&["verify", "--route", "r"]).stdout
    );
}
