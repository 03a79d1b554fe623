//! Where the origin of a batch is hard to tell, no record returns to it, and none is dropped.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::Producer;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Client, Sites};
use replisome_tests::wait;

const UNKNOWN_PRODUCER_ID: i16 = 59;
/// Long enough for several fetches and writes.
const UNINFORMED_TIME: Duration = Duration::from_secs(2);

#[test]
fn a_frozen_worker_that_wakes_after_the_start_returns_no_record() {
    let topic = "woken-orders";
    let clusters = shared();
    let mut fleet = Fleet::prepare(1, 2).behind_relays();
    fleet.start_all();
    let mut sites = Sites::new(fleet, clusters);
    sites.create_topic(West, topic, 2, 20);
    sites.add_route("r", "woken", "");
    sites.fleet.wait_for_counts(&[("w1", 1), ("w2", 1)]);

    // Nobody copies a record of west meanwhile, so east would accept the next sequence of this worker.
    sites.fleet.worker("w1").signal(Signal::Stop);
    sites.ok("route switch r --rolling");
    sites.write_and_wait(East, topic, 20);
    let pid = sites.fleet.worker("w1").process().pid();
    sites.fleet.cut_off(pid);
    sites.fleet.worker("w1").signal(Signal::Continue);
    sites.write_and_wait(East, topic, 20);
    wait::pass(UNINFORMED_TIME);
    sites.assert_each_once(topic, &Side::BOTH);

    sites.fleet.mend();
    sites.fleet.wait_for_worker("w1", "live");
    sites.assert_each_once(topic, &Side::BOTH);
}

#[test]
fn both_routes_change_their_producer_ids_under_load() {
    let topic = "successor-orders";
    let mut sites = Sites::start();
    sites.create_topic(West, topic, 2, 20);
    sites.add_route("r", "successor", "");
    sites.ok("route switch r --rolling");
    // The error code for each id that the fleet has used.
    let errors = Arc::new(Mutex::new(BTreeMap::<i64, Option<i16>>::new()));
    for side in Side::BOTH {
        let errors = errors.clone();
        sites.proxy(side).refuse_batches(move |batch| *errors.lock().unwrap().entry(batch.producer).or_default());
    }
    let producers = Side::BOTH.map(|side| sites.start_producer(side, topic, Client::Idempotent));
    sites.wait_until_copied(topic);

    // The first round replaces the id from before the start, which has no origin tag.
    for round in 1..=2 {
        errors.lock().unwrap().values_mut().for_each(|error| *error = Some(UNKNOWN_PRODUCER_ID));
        for side in Side::BOTH {
            sites.write_and_wait(side, topic, 2);
        }
        assert!(errors.lock().unwrap().len() >= 4 * (round + 1), "each of four partitions has a new id");
    }
    // The next owner must recognise all these ids.
    sites.fleet.worker("w1").kill();
    sites.fleet.worker("w1").start();
    sites.wait_until_copied(topic);
    drop(producers);
    sites.assert_each_once(topic, &Side::BOTH);
}

#[test]
fn all_routes_of_a_site_roll_and_copy_the_records_of_a_mirror_that_feeds_the_source() {
    let topics @ [fed, _] = ["mirrorfed-orders", "unfed-orders"];
    let north = shared_with_users().bootstrap();
    let sites = Sites::start();
    for topic in topics {
        sites.create_topic(West, topic, 1, 10);
    }
    Admin::new(north).create_topic(fed, 1, &[]);
    let at_north = Producer::new(north);
    let _mirror =
        Mirror::new(north, sites.bootstrap(West), "feeding-mirror", fed).flags(Engine::Batches.flag()).start();
    sites.write_with(&at_north, West, fed, 10);
    sites.add_route("fed", "mirrorfed", "");
    sites.add_route("plain", "unfed", "");
    sites.wait_until_copied(fed);

    sites.ok("route switch --from west --to east --rolling");
    for _ in 0..3 {
        sites.write(East, fed, 10);
        sites.write_with(&at_north, West, fed, 10);
    }
    for topic in topics {
        sites.assert_each_once(topic, &Side::BOTH);
    }
    sites.ok("route switch --from west --to east");
    for topic in topics {
        sites.assert_each_once(topic, &[East]);
    }
    for route in ["fed", "plain"] {
        assert_eq!(sites.json(&format!("route describe {route}"))["switched"], true);
    }
}
