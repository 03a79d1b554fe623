//! `--consistent on` with transactions in a chosen order. The tier `long` has the test with Java applications.
//!
//! Each test with groups has its own clusters, because an open transaction of another test could hold `__consumer_offsets`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ListOffsetsRequest;
use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::fleet::{Fleet, TIMEOUT, words};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::{fill, millis_ago};
use replisome_tests::proxy::{Profile, Proxy};
use replisome_tests::sites::{Side, Sites};
use replisome_tests::socket_client::{Operation, Resource, SocketClient, TransactionalProducer};
use replisome_tests::wait;

const ROUTE: &str = "r --source west --target east --include bank-.* --groups bank-.*";
const JOURNAL_PREFIX: &str = "__replisome-journal-";
const GROUP: &str = "bank-clerk";
const DEBITS: &str = "bank-debits";
const CREDITS: &str = "bank-credits";
const RECEIPTS: &str = "bank-receipts";
const TOPICS: [&str; 3] = [DEBITS, CREDITS, RECEIPTS];

/// The applications at one cluster. Each topic has one partition.
struct Bank(SocketClient);

impl Bank {
    /// Writes the name of the transaction to each topic, and leaves it open.
    fn begin(&self, name: &str, topics: &[&str]) -> TransactionalProducer {
        let mut producer = self.0.init_transactions(name);
        let batch = |topic: &&str| (((*topic).to_owned(), 0), vec![(Vec::new(), name.into())]);
        self.0.produce_in_transaction(&mut producer, topics.iter().map(batch).collect());
        producer
    }

    fn transfer(&self, name: &str) {
        self.0.end_transaction_version_2(self.begin(name, &[DEBITS, CREDITS]), true);
        [DEBITS, CREDITS].iter().for_each(|topic| self.0.await_markers(topic));
    }

    /// The group reads a topic to its end, and writes a receipt.
    fn process(&self, name: &str, input: &str) {
        let producer = self.begin(name, &[RECEIPTS]);
        self.0.commit_in_transaction(&producer, GROUP, (input, 0), self.0.end_offsets(input)[&0], name);
        self.0.end_transaction_version_2(producer, true);
        self.0.await_markers(RECEIPTS);
    }
}

fn values(bootstrap: &str, topic: &str) -> Vec<String> {
    let records = contents::read(bootstrap, topic).into_iter();
    records.map(|record| String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned()).collect()
}

fn journals(admin: &Admin) -> Vec<String> {
    admin.topics().into_keys().filter(|topic| topic.starts_with(JOURNAL_PREFIX)).collect()
}

#[track_caller]
fn wait_for_a_new_point(fleet: &Fleet, route: &str) {
    let now_ms = millis_ago(Duration::ZERO);
    wait::until_true("the route has a new consistent point", TIMEOUT, || {
        fleet.json(&["route", "describe", route])["consistent_point_ms"].as_i64() > Some(now_ms)
    });
}

#[track_caller]
fn wait_for_no_point(fleet: &Fleet, why: &str) {
    wait::until_true(&format!("route describe says: {why}"), TIMEOUT, || {
        fleet.ok(&["route", "describe", "r"]).contains(why)
    });
    assert!(fleet.json(&["route", "describe", "r"])["consistent_point_ms"].is_null());
}

fn assert_refusals(sites: &Sites) {
    for flags in ["--offsets identical", "--keep-key a", "--provenance header", "--on-purge delete"] {
        let refused = sites.run(&format!("route add {ROUTE} --consistent on {flags}"));
        assert!(refused.code != 0 && refused.contains("--consistent on"), "{refused}");
    }
}

#[test]
fn a_failover_completes_whole_transactions_and_the_others_are_recovered() {
    let (west, east) = KafkaCluster::start_pair("whole", Options::default());
    let mut sites = Sites::new(Fleet::start(1, 2), (&west, &east));
    TOPICS.iter().for_each(|topic| sites.create_shifted_topic(topic, 1));
    let bank = Bank(SocketClient::connect(west.bootstrap()));
    bank.transfer("first");
    bank.process("read-first", DEBITS);
    assert_refusals(&sites);
    sites.expect(&format!("route plan {ROUTE}"), 0, &["--consistent on", "one worker"]);
    sites.add_route("r", "bank", "--consistent on");
    wait_for_a_new_point(&sites.fleet, "r");
    assert_eq!(sites.fleet.table().counts().into_values().max(), Some(TOPICS.len()));
    sites.ok(&format!("assignment pin -r r -t {DEBITS} -p 0 --to w1"));
    for verb in ["pin", "move"] {
        sites.expect(&format!("assignment {verb} -r r -t {CREDITS} -p 0 --to w2"), 4, &["one worker", DEBITS]);
    }
    sites.fleet.wait_for_counts(&[("w1", TOPICS.len())]);
    sites.ok(&format!("assignment unpin -r r -t {DEBITS} -p 0"));
    wait_for_a_new_point(&sites.fleet, "r");
    for flags in ["--rolling", &format!("--now --topic {DEBITS}")] {
        let refused = sites.run(&format!("route switch r {flags}"));
        assert!(refused.code != 0 && refused.contains("--consistent on"), "{refused}");
    }

    // From now on, only the journal gets records.
    let (takes_copies, refusals) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let (takes, count) = (takes_copies.clone(), refusals.clone());
    sites.proxy(Side::East).refuse_batches(move |batch| {
        let is_refused = batch.producer >= 0 && !takes.load(Ordering::SeqCst);
        count.fetch_add(is_refused.into(), Ordering::SeqCst);
        is_refused.then_some(ResponseError::NotEnoughReplicas.code())
    });
    let barriers = Arc::new(AtomicUsize::new(0));
    let count = barriers.clone();
    sites.proxy(Side::West).on_request(move |request: &mut ListOffsetsRequest| {
        let is_barrier = request.topics.iter().any(|topic| topic.name.as_str() == "__consumer_offsets");
        count.fetch_add(is_barrier.into(), Ordering::SeqCst);
    });
    bank.0.end_transaction_version_2(bank.begin("aborted", &[DEBITS, CREDITS]), false);
    bank.transfer("second");
    bank.process("read-second", DEBITS);

    // `quick` lies behind `slow`, and becomes whole. `slow` cannot, because `open` hides the end of a partition.
    let slow = bank.begin("slow", &[DEBITS, CREDITS]);
    let ends = bank.0.end_offsets(CREDITS);
    bank.0.end_transaction_version_2(bank.begin("quick", &[DEBITS, CREDITS]), true);
    wait::until_true("the markers are written", TIMEOUT, || {
        sites.admin(Side::West).offsets(CREDITS, 0, true).1 >= ends[&0] + 2
    });
    let before = barriers.load(Ordering::SeqCst);
    wait::until_true("two barriers have followed", TIMEOUT, || barriers.load(Ordering::SeqCst) > before + 3);
    let open = bank.begin("open", &[RECEIPTS]);
    bank.0.end_transaction_version_2(slow, true);
    let [journal] = &journals(sites.admin(Side::East))[..] else { panic!("there is one journal") };
    wait::until_true("the journal has the later transaction", TIMEOUT, || {
        values(east.bootstrap(), journal).iter().any(|value| value.contains("quick"))
    });
    assert_eq!(values(east.bootstrap(), DEBITS), ["first"]);

    sites.proxy(Side::West).set_down(true);
    sites.fleet.workers.iter_mut().for_each(|worker| _ = worker.kill());
    sites.kill_leader();
    refusals.store(0, Ordering::SeqCst);
    thread::scope(|scope| {
        let fleet = &sites.fleet;
        let failover = scope.spawn(|| fleet.cli_within(3 * TIMEOUT, &words("route switch r --now")));
        wait::until_true("the failover appends records", 2 * TIMEOUT, || refusals.load(Ordering::SeqCst) > 0);
        takes_copies.store(true, Ordering::SeqCst);
        let output = failover.join().expect("it does not panic");
        assert!(output.code == 0 && output.contains("is consistent as of"), "{output}");
    });
    sites.expect("route switch r --now", 0, &["is consistent as of"]);
    let live = TOPICS.map(|topic| values(east.bootstrap(), topic));
    assert_eq!(
        live,
        [&["first", "second", "quick"][..], &["first", "second", "quick"], &["read-first", "read-second"]]
    );
    let committed = &sites.admin(Side::East).committed(GROUP, DEBITS)[&0];
    assert_eq!((committed.offset, &*committed.metadata), (2, "read-second"));

    bank.0.end_transaction_version_2(open, true);
    sites.proxy(Side::West).set_down(false);
    sites.fleet.workers.iter_mut().for_each(|worker| worker.start());
    let bank = Bank(SocketClient::connect(east.bootstrap()));
    bank.transfer("at-east");
    bank.process("read-at-east", DEBITS);
    sites.ok("route recover r --to {topic}.recovered");
    let recovered = TOPICS.map(|topic| values(east.bootstrap(), &format!("{topic}.recovered")));
    assert_eq!(recovered, [["slow"], ["slow"], ["open"]]);
    wait_for_a_new_point(&sites.fleet, "r-back");
    assert!(
        sites.run("route switch r-back --now --dry-run --all").contains("keeps what an earlier failover has stranded")
    );
    sites.ok("route switch r-back");
    assert_eq!(values(west.bootstrap(), DEBITS), ["first", "second", "slow", "quick", "at-east"]);
    wait_for_a_new_point(&sites.fleet, "r");
    sites.ok("verify r");

    sites.ok("route update r --consistent off");
    sites.ok("route remove r-back");
    for side in Side::BOTH {
        wait::until_true("the journal has gone with the option", TIMEOUT, || journals(sites.admin(side)).is_empty());
    }
}

#[test]
fn a_route_says_why_it_has_no_consistent_point_and_still_copies() {
    const USER: &str = "copier";
    use Operation::{Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};

    let (west, east) = KafkaCluster::start_pair("flaws", Options { users: &[(USER, "secret")], ..Options::default() });
    let (bank, target) = (Bank(SocketClient::connect(west.bootstrap())), SocketClient::connect(east.bootstrap()));
    bank.0.allow(USER, &[Read, DescribeConfigs], Resource::Topic, &["bank-*"]);
    bank.0.allow(USER, &[Read, Delete], Resource::Group, &["replisome.*", "bank-*"]);
    target.allow(USER, &[Write, Read, DescribeConfigs, Create, Alter, AlterConfigs], Resource::Topic, &["bank-*"]);
    target.allow(USER, &[Read, Delete], Resource::Group, &["replisome.*", "bank-*"]);
    target.allow(USER, &[Describe, DescribeConfigs], Resource::Cluster, &["kafka-cluster"]);
    TOPICS.iter().chain(&["rates"]).for_each(|topic| bank.0.create_topic(topic, 1, &[]));
    let mut fleet = Fleet::prepare(1, 1);
    fleet
        .controllers
        .iter_mut()
        .chain(&mut fleet.workers)
        .for_each(|node| node.set_environment("KAFKA_PASSWORD", "secret"));
    fleet.start_all();
    for (name, cluster) in [("west", &west), ("east", &east)] {
        fleet.ok(&words(&format!(
            "cluster add {name} --bootstrap {} --property security.protocol=SASL_PLAINTEXT --property sasl.mechanism=PLAIN \
             --property sasl.username={USER} --property sasl.password=${{env:KAFKA_PASSWORD}}",
            cluster.sasl_bootstrap()
        )));
    }
    fleet.ok(&words(&format!("route add {ROUTE} --consistent on")));
    fleet.wait_until_copying(TOPICS.len());
    let assert_copies = |name: &str| {
        bank.transfer(name);
        wait::until_true("the route copies", TIMEOUT, || values(east.bootstrap(), DEBITS).contains(&name.to_owned()));
    };

    wait_for_no_point(&fleet, "grant it Create, Read, Write and Delete");
    assert_copies("without-journal");
    target.allow(USER, &[Create, Read, Write, Delete], Resource::Topic, &[&format!("{JOURNAL_PREFIX}*")]);
    wait_for_no_point(&fleet, "may not read topic __consumer_offsets");
    assert_copies("without-offsets");
    bank.0.allow(USER, &[Read], Resource::Topic, &["__consumer_offsets"]);
    wait_for_a_new_point(&fleet, "r");

    bank.process("read-rates", "rates");
    wait_for_no_point(&fleet, "also read rates");
    let producer = bank.begin("other-group", &[RECEIPTS]);
    bank.0.commit_in_transaction(&producer, "auditor", (DEBITS, 0), 1, "");
    bank.0.end_transaction_version_2(producer, true);
    wait_for_no_point(&fleet, "for group auditor, which the route does not keep");
    bank.0.end_transaction(&bank.begin("old-client", &[DEBITS]), true);
    wait_for_no_point(&fleet, "transactions version 1 in bank-debits");
    assert_copies("after-old-client");

    // The readers are compared once a minute, and for each new topic.
    target.allow("curious", &[Read], Resource::Topic, &["_*"]);
    bank.0.create_topic("bank-fees", 1, &[]);
    wait_for_no_point(&fleet, "the journal would have more readers");
    assert_eq!(journals(&Admin::new(east.bootstrap())), [""; 0]);
    assert_copies("after-exposure");
    let failover = fleet.ok(&words("route switch r --now"));
    assert!(failover.contains("cluster east is not consistent: the route has no journal"), "{failover}");
}

#[test]
fn a_hosted_service_gets_a_journal_unless_it_would_let_that_expire() {
    let (west, east) = shared();
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west.bootstrap()]);
    let add_route = |route: &str, profile: Profile| {
        let topic = format!("journaled-{}", profile.name);
        Admin::new(west.bootstrap()).create_topic(&topic, 1, &[("retention.ms", "259200000")]);
        fill(west.bootstrap(), &topic, 1, 10, 0);
        let service = Proxy::with_profile(east.bootstrap(), profile);
        fleet.ok(&["cluster", "add", profile.name, "--bootstrap", service.bootstrap()]);
        let clusters = format!("--source west --target {}", profile.name);
        fleet.ok(&words(&format!("route add {route} {clusters} --include {topic} --no-groups --consistent on")));
        service
    };
    let profiles = [Profile::MSK_SERVERLESS, Profile::MSK_EXPRESS];
    let _services = profiles.map(|profile| add_route(profile.name, profile));
    let _event_hubs = add_route("r", Profile::EVENT_HUBS);
    for profile in profiles {
        wait_for_a_new_point(&fleet, profile.name);
    }
    wait_for_no_point(&fleet, "does not allow retention.ms=-1");
}
