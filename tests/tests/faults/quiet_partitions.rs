//! Quiet partitions leave the Fetch requests of busy ones, and lose no record with or without a fetch session.

use std::sync::mpsc::{Receiver, channel};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, fill, numbered, usual_pace};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::Producer;
use replisome_tests::proxy::{ApiKey, Proxy};
use replisome_tests::{contents, wait};

const BUSY: &str = "sessions-busy";
const QUIET: &str = "sessions-quiet";
const QUIET_PARTITIONS: i32 = 30;

/// The session epoch of a Fetch request, and how many quiet partitions it lists.
type Fetch = (i32, usize);

/// Shows the following requests. `change` replaces the id and the epoch of their sessions.
fn watch(proxy: &Proxy, change: fn(i32, i32) -> (i32, i32)) -> Receiver<Fetch> {
    let (sender, fetches) = channel();
    proxy.on_fetch(move |request| {
        // Sessions name topics only by their ids.
        let quiet = request.topics.iter().filter(|topic| topic.topic.as_str() != BUSY);
        let _ = sender.send((request.session_epoch, quiet.map(|topic| topic.partitions.len()).sum()));
        (request.session_id, request.session_epoch) = change(request.session_id, request.session_epoch);
    });
    fetches
}

#[track_caller]
fn wait_for(what: &str, fetches: &Receiver<Fetch>, is_wanted: fn(Fetch) -> bool) {
    wait::until_true(what, TIMEOUT, || fetches.try_iter().any(is_wanted));
}

#[test]
fn quiet_partitions_are_not_listed_and_get_all_records_whatever_happens_to_their_session() {
    let (source, target) = (shared().0.bootstrap(), shared().1.bootstrap());
    for admin in [source, target].map(Admin::new) {
        admin.create_topic(BUSY, 1, &[]);
        admin.create_topic(QUIET, QUIET_PARTITIONS, &[]);
    }
    let proxy = Proxy::to(source);
    let _mirror =
        Mirror::new(proxy.bootstrap(), target, "sessions", "sessions-.*").flags(["--num.streams", "1"]).start();
    let load = Load::start(source, &[(BUSY, 0)], usual_pace());
    let wait_until_equal = |topic| {
        let expected = contents::hashes(source, topic);
        wait::until_true("the target has each record once", TIMEOUT, || contents::hashes(target, topic) == expected);
    };
    let wait_until_quiet = || {
        let fetches = watch(&proxy, |id, epoch| (id, epoch));
        wait_for("a request of a session lists nothing", &fetches, |(epoch, quiet)| epoch > 0 && quiet == 0);
        wait_for("the busy partition is alone in its request", &fetches, |fetch| fetch == (-1, 0));
    };

    // More than one response can hold.
    wait_until_quiet();
    fill(source, QUIET, QUIET_PARTITIONS, 2, 30_000);
    wait_until_equal(QUIET);

    let producer = Producer::transactional(source, "sessions");
    producer.begin();
    producer.send_all(QUIET, &[numbered(7, 10)]);
    wait_until_quiet();
    producer.commit();
    wait::until_true("the transaction has its marker", TIMEOUT, || contents::hashes(source, QUIET)[&7].len() == 3);
    wait_until_equal(QUIET);

    let evicted = |id: i32, epoch| (if epoch > 0 { id ^ 1 } else { id }, epoch);
    let without_free_slot = |id, _| (id, -1);
    for fault in [evicted, without_free_slot] {
        wait_until_quiet();
        let fetches = watch(&proxy, fault);
        wait_for("all are listed again", &fetches, |(epoch, quiet)| epoch == 0 && quiet >= QUIET_PARTITIONS as usize);
        fill(source, QUIET, QUIET_PARTITIONS, 1, 10);
        wait_until_equal(QUIET);
    }
    // Sessions without topic ids, as before Kafka 3.1.
    wait_until_quiet();
    proxy.limit_versions(&[(ApiKey::Fetch, 12)]);
    wait_until_quiet();
    fill(source, QUIET, QUIET_PARTITIONS, 1, 10);
    wait_until_equal(QUIET);
    load.stop();
    wait_until_equal(BUSY);
}
