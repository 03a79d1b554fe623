//! With tiered storage on both sides, a broker can answer with no records and no error. That never counts as the end of a partition.

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents::{self, Record};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{advance, each, next_record, wait_for_state};
use replisome_tests::load::numbered;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;
use replisome_tests::tiered_storage::{Store, TieredCluster};
use replisome_tests::wait;

const GROUPS: usize = 50;

/// A source and a target. A test changes their stores, so it has them to itself.
struct Clusters([TieredCluster; 2]);

impl Clusters {
    fn take() -> MutexGuard<'static, Self> {
        static CLUSTERS: LazyLock<Mutex<Clusters>> = LazyLock::new(|| {
            let start = |name| thread::spawn(move || TieredCluster::start(name));
            Mutex::new(Clusters(
                ["tiered-source", "tiered-target"].map(start).map(|one| one.join().expect("it starts")),
            ))
        });
        let clusters = CLUSTERS.lock().unwrap_or_else(PoisonError::into_inner);
        clusters.set(Store::Fast);
        clusters
    }

    fn addresses(&self) -> [&str; 2] {
        self.0.each_ref().map(|cluster| cluster.kafka.bootstrap())
    }

    fn set(&self, store: Store) {
        each(&self.0, |cluster| cluster.set(store));
    }

    /// Creates a topic on both, and writes 5 MB to the source in transactions. Each fourth one is aborted.
    fn fill(&self, topic: &str) {
        self.0.iter().for_each(|cluster| cluster.create_topic(topic));
        let producer = Producer::transactional(self.addresses()[0], topic);
        for round in 0..20 {
            producer.begin();
            producer.send_all(topic, &(0..250).map(|_| numbered(0, 1_000)).collect::<Vec<NewRecord>>());
            if round % 4 == 1 { producer.abort() } else { producer.commit() }
        }
    }

    fn wait_until_moved(&self, topic: &str) {
        self.0.iter().for_each(|cluster| cluster.wait_until_moved(topic));
    }

    fn contents(&self, topic: &str) -> [Vec<Record>; 2] {
        self.addresses().map(|address| contents::read(address, topic))
    }
}

fn groups_and_verify(topic: &str, store: Store) {
    let clusters = Clusters::take();
    let [source, target] = &clusters.0;
    clusters.fill(topic);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("tiered", &source.kafka, &target.kafka, &["--include", topic]);
    fleet.wait_until_caught_up(source.kafka.bootstrap(), &[topic]);
    let records = clusters.contents(topic);
    let groups: Vec<String> = (0..GROUPS).map(|number| format!("{topic}-{number}")).collect();
    advance(&mut Random::for_test(), source.kafka.bootstrap(), &[topic], &groups);
    clusters.wait_until_moved(topic);

    clusters.set(store);
    fleet.ok(&["route", "update", "tiered", "--groups", &format!("{topic}-.*")]);
    if store == Store::AlwaysSlow {
        fleet.cli(&["verify", "--route", "tiered"]).expect(1, &["remote.fetch.max.wait.ms"]);
        wait::until_true("status names the cause", TIMEOUT, || {
            fleet.cli(&["status"]).stdout.contains("remote.fetch.max.wait.ms")
        });
        fleet.cli(&["route", "switch", "tiered", "--dry-run"]).expect(4, &["nothing was changed"]);
        clusters.set(Store::Fast);
    }
    wait_for_state(&fleet, &groups, "synced");
    // Offsets at the target never go back, so a wrong one would still be there.
    let admins = clusters.addresses().map(Admin::new);
    each(&groups, |group| {
        let next = |side: usize| next_record(&records[side], admins[side].committed(group, topic)[&0].offset);
        assert_eq!(next(1), next(0), "group {group}");
    });
    let report = fleet.json(&["verify", "--route", "tiered"]);
    assert_eq!((report["equal"].as_u64(), &report["lag"]), (Some(records[0].len() as u64), &0.into()), "{report:#}");
    eprintln!("{store:?}: {GROUPS} groups continue exactly; verify found all {} records equal", records[0].len());
}

#[test]
fn groups_and_verify_are_exact_if_the_store_is_sometimes_slow() {
    groups_and_verify("sometimes", Store::SometimesSlow);
}

#[test]
fn groups_and_verify_are_exact_under_a_quota() {
    groups_and_verify("quota", Store::UnderQuota);
}

#[test]
fn groups_and_verify_fail_with_the_reason_while_the_store_is_always_slow() {
    groups_and_verify("always", Store::AlwaysSlow);
}

#[test]
fn a_new_owner_finds_the_records_of_a_killed_one_in_a_slow_store() {
    let clusters = Clusters::take();
    let [source, target] = clusters.addresses();
    for store in [Store::SometimesSlow, Store::UnderQuota, Store::AlwaysSlow] {
        let topic = &format!("killed-{store:?}");
        clusters.fill(topic);
        let mirror = Mirror::new(source, target, topic, topic);
        let mut first = mirror.clone().flags(["--offset.commit.interval.ms", "600000"]).start();
        let count = contents::read(source, topic).len() as i64;
        wait::until_true("all is copied", TIMEOUT, || Admin::new(target).offsets(topic, 0, true).1 == count);
        first.kill();
        assert_eq!(Admin::new(source).committed(topic, topic)[&0].offset, 0, "the next owner must search all of it");
        Producer::new(source).send_all(topic, [&numbered(0, 0)]);
        clusters.wait_until_moved(topic);

        clusters.set(store);
        let second = mirror.start();
        if store == Store::AlwaysSlow {
            wait::until_true("it names the cause", TIMEOUT, || second.stderr().contains("remote.fetch.max.wait.ms"));
            clusters.set(Store::Fast);
        }
        wait::until_true("the new record is copied", 2 * TIMEOUT, || {
            Admin::new(target).offsets(topic, 0, true).1 > count
        });
        clusters.set(Store::Fast);
        wait::until_true("its offset is stored", TIMEOUT, || {
            Admin::new(source).committed(topic, topic)[&0].offset == Admin::new(source).offsets(topic, 0, true).1
        });
        let [here, there] = clusters.contents(topic);
        assert_equal(&here, &there);
        eprintln!("{store:?}: {} records, none lost, none twice", here.len());
    }
}
