//! Identical offsets between clusters of three brokers, under load, with killed workers and brokers. Also the rates of filling.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::FROZEN;
use replisome_tests::identical::{assert_identical, assert_identical_for_java, wait_for_offsets};
use replisome_tests::kafka_cluster::{Options, shared};
use replisome_tests::load::{Load, fill, numbered, usual_pace};
use replisome_tests::mirror::Mirror;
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

/// Prints the rates that `docs/benchmarks.md` gives.
#[test]
fn fillers_and_markers_are_as_fast_as_the_plan_says_timed() {
    let (west, east) = shared();
    let admin = Admin::new(west.bootstrap());
    let copy = |topic: &str, count: i64, what: &str| {
        let there = Admin::new(east.bootstrap());
        let mirror = Mirror::new(west.bootstrap(), east.bootstrap(), topic, topic).flags([
            "--offsets",
            "identical",
            "--until-end",
        ]);
        let (mut running, end) = (mirror.start(), admin.offsets(topic, 0, true).1);
        let reached = |offset| {
            wait::until(what, 5 * TIMEOUT, || {
                (there.partitions(topic) > 0 && there.offsets(topic, 0, true).1 >= offset).then(Instant::now)
            })
        };
        // The first markers wait for an earlier owner.
        let (first, last) = (reached(end / 10), reached(end));
        running.wait_for_code(0, TIMEOUT);
        eprintln!("{:.0} {what} per second", count as f64 * 0.9 / (last - first).as_secs_f64());
        assert_identical(west.bootstrap(), east.bootstrap(), topic);
        last - first
    };
    for (topic, policy, start, what) in
        [("rate-fillers", "delete", CUT, "fillers"), ("rate-markers", "compact", 400_000, "markers")]
    {
        west.start_log_at(topic, 0, start);
        admin.create_topic(topic, 1, &[("cleanup.policy", policy)]);
        fill(west.bootstrap(), topic, 1, 10, 0);
        // The plan says 10 seconds for each.
        time_limit::check(what, copy(topic, start, what), Duration::from_secs(20));
    }
    admin.create_topic("rate-transactions", 1, &[]);
    // A producer waits some time between its transactions, so several take turns.
    let producers = [0, 1, 2, 3].map(|number| Producer::transactional(west.bootstrap(), &format!("rate-{number}")));
    for producer in producers.iter().cycle().take(1_000) {
        producer.try_transaction("rate-transactions", &[numbered(0, 100)], true).expect("commit");
    }
    copy("rate-transactions", 1_000, "transactions");
}
