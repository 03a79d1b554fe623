//! Brokers that stall, die and return while mirrors copy: no record is lost, the order is preserved, and memory stays
//! bounded. Each test has its own clusters for the faults, and a mirror for each engine.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::compare::{assert_equal, assert_equal_hashes};
use replisome_tests::engine::Engine;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{KafkaCluster, OF_TWO, Options, shared};
use replisome_tests::load::{Load, Pace, fill, usual_pace};
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::process::{Replisome, is_full};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{contents, kafka_tools, wait};

const MINUTE: Duration = Duration::from_secs(60);
const PARTITIONS: i32 = 4;
const RSS_MAX: u64 = 200 << 20;

/// A mirror of one topic.
struct Copying<'a> {
    topic: &'static str,
    source: &'a str,
    target: &'a str,
    running: Replisome,
}

/// Creates a source topic for each engine, with this many records of this size in each partition.
fn create(name: &str, source: &KafkaCluster, records: usize, value_len: usize) {
    for topic in Engine::BOTH.map(|engine| engine.prefixed(name)) {
        Admin::new(source.bootstrap()).create_topic(topic, PARTITIONS, &[]);
        fill(source.bootstrap(), topic, PARTITIONS, records, value_len);
    }
}

fn load(name: &str, source: &KafkaCluster, pace: Pace) -> Load {
    let places = Engine::BOTH.map(|engine| (0..PARTITIONS).map(move |partition| (engine.prefixed(name), partition)));
    Load::start(source.bootstrap(), &Vec::from_iter(places.into_iter().flatten()), pace)
}

impl<'a> Copying<'a> {
    fn start(name: &str, engine: Engine, source: &'a KafkaCluster, target: &'a KafkaCluster) -> Self {
        let (topic, source, target) = (engine.prefixed(name), source.bootstrap(), target.bootstrap());
        let running =
            Mirror::new(source, target, topic, topic).flags(["--num.streams", "2"]).flags(engine.flag()).start();
        Self { topic, source, target, running }
    }

    #[track_caller]
    fn assert_runs(&mut self) {
        assert_eq!(self.running.try_wait(), None, "the mirror of {} ended\n{}", self.topic, self.running.tail());
    }

    /// Waits until more than `count` further records are at the target.
    #[track_caller]
    fn wait_for_more_than(&mut self, count: i64) {
        let (admin, topic) = (Admin::new(self.target), self.topic);
        let arrived = || admin.ends(&[topic]).values().sum::<i64>();
        let before = arrived();
        let found = wait::until_or_none(2 * MINUTE, || {
            self.assert_runs();
            (arrived() > before + count).then_some(())
        });
        assert!(found.is_some(), "{topic}: no more than {count} records arrive\n{}", self.running.tail());
    }

    /// Waits until the mirror has copied all records, stops it, and asserts that each record has arrived once.
    #[track_caller]
    fn finish(mut self) {
        let (admin, topic) = (Admin::new(self.source), self.topic);
        let ends: Vec<i64> = admin.ends(&[topic]).into_values().collect();
        let stored =
            || admin.committed(topic, topic).into_values().map(|committed| committed.offset).collect::<Vec<_>>();
        let all = wait::until_or_none(3 * MINUTE, || (stored() == ends).then_some(()));
        assert!(all.is_some(), "{topic}: ends {ends:?}, stored {:?}\n{}", stored(), self.running.tail());
        let exit = self.running.stop(MINUTE);
        assert_eq!(exit.code, Some(0), "{}", self.running.tail());
        eprintln!("{topic}: {ends:?} records; peak RSS {} MiB", exit.rss_peak_bytes >> 20);
        assert_equal_hashes(&contents::hashes(self.source, topic), &contents::hashes(self.target, topic));
        assert!(exit.rss_peak_bytes <= RSS_MAX, "{topic}: RSS {} MiB", exit.rss_peak_bytes >> 20);
    }
}

#[test]
fn a_target_that_stalls_under_full_load_loses_no_record_and_memory_stays_bounded() {
    let stall = Duration::from_secs(if is_full() { 120 } else { 20 });
    let (source, target) = (shared().0, KafkaCluster::start("stall", Options::default()));
    create("stall", source, 0, 0);
    let mut mirrors = Engine::BOTH.map(|engine| Copying::start("stall", engine, source, &target));
    let load = load("stall", source, Pace { batch: 200, value_len: 250, ..usual_pace() });
    mirrors.iter_mut().for_each(|mirror| mirror.wait_for_more_than(1_000));
    target.signal(Signal::Stop);
    // Each mirror gets a backlog of 300 MB, which is more than the limit for its memory.
    mirrors.iter().for_each(|mirror| fill(mirror.source, mirror.topic, PARTITIONS, 7_500, 10_000));
    wait::pass(stall);
    load.stop();
    mirrors.iter_mut().for_each(Copying::assert_runs);
    target.signal(Signal::Continue);
    mirrors.into_iter().for_each(Copying::finish);
}

#[test]
fn brokers_restarted_three_times_on_each_side_lose_no_record() {
    let (source, target) = KafkaCluster::start_pair("restarts", Options::default());
    create("restarts", &source, 5_000, 100);
    let load = load("restarts", &source, Pace { batch: 20, value_len: 100, ..usual_pace() });
    let mut mirrors = Engine::BOTH.map(|engine| Copying::start("restarts", engine, &source, &target));
    mirrors.iter_mut().for_each(|mirror| mirror.wait_for_more_than(0));
    for round in 0..3 {
        for (side, cluster) in [&target, &source].into_iter().enumerate() {
            match (round + side) % 2 {
                0 => cluster.kill(),
                _ => cluster.stop(),
            }
            cluster.start_again();
            mirrors.iter_mut().for_each(|mirror| mirror.wait_for_more_than(0));
        }
    }
    load.stop();
    mirrors.into_iter().for_each(Copying::finish);
}

#[test]
fn partitions_whose_leaders_move_get_each_record_once() {
    let options = Options { properties: OF_TWO, ..Options::default() };
    let (source, target) = KafkaCluster::start_pair("leaders", options);
    let others = [&source, &target].map(|first| (first, first.join(2, options)));
    [&source, &target].into_iter().for_each(|cluster| create("leaders", cluster, 0, 0));
    let mut mirrors = Engine::BOTH.map(|engine| Copying::start("leaders", engine, &source, &target));
    let load = load("leaders", &source, usual_pace());
    for (cluster, other) in &others {
        mirrors.iter_mut().for_each(|mirror| mirror.wait_for_more_than(0));
        other.kill();
        other.start_again();
        let admin = Admin::new(cluster.bootstrap());
        wait::until_true("both brokers lead partitions again", MINUTE, || {
            mirrors.iter().map(|mirror| admin.leaders(mirror.topic)).all(|ids| ids.contains(&1) && ids.contains(&2))
        });
    }
    mirrors.iter_mut().for_each(|mirror| mirror.wait_for_more_than(0));
    load.stop();
    for mirror in mirrors {
        assert!(!mirror.running.stderr().contains("has lost"), "{}", mirror.running.tail());
        mirror.finish();
    }
}

#[test]
fn the_lag_is_right_while_the_target_is_down_and_stays_known_without_the_source_timed() {
    let (source, target) = KafkaCluster::start_pair("lag", Options::default());
    let topics = Engine::BOTH.map(Engine::name);
    topics.iter().for_each(|topic| Admin::new(source.bootstrap()).create_topic(topic, 1, &[]));
    let send = |count| topics.iter().for_each(|topic| fill(source.bootstrap(), topic, 1, count, 100));
    send(5);
    let probes = Engine::BOTH.map(|_| Probe::default());
    let start = |(engine, probe): (Engine, &Probe)| {
        let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), engine.name(), engine.name());
        mirror.flags(["--http-listen", probe.address()]).flags(engine.flag()).start()
    };
    let mirrors: Vec<Replisome> = Engine::BOTH.into_iter().zip(&probes).map(start).collect();
    let lags = || {
        probes.each_ref().map(|probe| {
            let (_, metrics) = probe.get("/metrics")?;
            let value = |name: &str| {
                metrics.lines().find(|line| line.starts_with(name))?.rsplit_once(' ')?.1.parse::<f64>().ok()
            };
            Some((value("replisome_partition_lag_records{")?, value("replisome_topic_lag_records{")?))
        })
    };
    let tails = || mirrors.iter().map(Replisome::tail).collect::<String>();
    let wait_for_lag = |lag: f64| {
        let reached = wait::until_or_none(MINUTE, || (lags() == [Some((lag, lag)); 2]).then_some(()));
        assert!(reached.is_some(), "the lag is not {lag} but {:?}\n{}", lags(), tails());
    };
    wait_for_lag(0.0);
    target.kill();
    send(7);
    let sent = Instant::now();
    wait_for_lag(7.0);
    time_limit::check("the lag is known without the target", sent.elapsed(), Duration::from_secs(5));
    source.kill();
    wait::pass(Duration::from_secs(3));
    assert_eq!(lags(), [Some((7.0, 7.0)); 2], "{}", tails());
}

#[test]
fn a_target_that_returns_without_its_latest_records_gets_each_of_them_once() {
    let (source, target) = (shared().0, KafkaCluster::start("loss", Options::default()));
    let topic = "outages-loss";
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("loss", source, &target, &["--include", topic]);
    let copy_more = || {
        fill(source.bootstrap(), topic, 1, 500, 100);
        fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    };
    (0..4).for_each(|_| copy_more());
    target.kill();
    target.lose_latest(topic, 0, 100_000);
    target.start_again();
    copy_more();
    let read = |cluster: &KafkaCluster| contents::hashes(cluster.bootstrap(), topic);
    assert_equal_hashes(&read(source), &read(&target));
    let told = wait::until("the fleet reports the loss", MINUTE, || {
        let events = fleet.json_or_none(&["event", "list"])?;
        let texts = events.as_array()?.iter().filter_map(|event| event["text"].as_str());
        let told: Vec<String> = texts.filter(|text| text.contains("the target has lost")).map(str::to_owned).collect();
        (!told.is_empty()).then_some(told)
    });
    let numbers: Vec<usize> = told[0].split(' ').filter_map(|word| word.parse().ok()).collect();
    assert!(told.len() == 1 && numbers.iter().sum::<usize>() == 2_000, "lost records and first offset: {told:?}");
}

#[test]
fn a_target_that_enforces_a_quota_is_waited_for() {
    let target = KafkaCluster::start("quota", Options::default());
    let (source, target) = (shared().0.bootstrap(), target.bootstrap());
    let quota = ["--add-config", "producer_byte_rate=30000"];
    kafka_tools::configs(target, &[&["--alter", "--entity-type", "clients", "--entity-default"], &quota[..]].concat());
    let copy = |engine: Engine| {
        let topic = engine.prefixed("quota");
        [source, target].iter().for_each(|cluster| Admin::new(cluster).create_topic(topic, 1, &[]));
        let mirror = Mirror::new(source, target, topic, topic).producer("client.id", topic).flags(engine.flag());
        let (_running, admin, began) = (mirror.start(), Admin::new(target), Instant::now());
        // The first record uses the quota of 30 s. The broker allows that of 10 s at once, and then pauses for the other 20 s.
        for (count, bytes) in [(1, 900_000), (2, 100)] {
            fill(source, topic, 1, 1, bytes);
            wait::until_true("the record arrives", MINUTE, || admin.offsets(topic, 0, true).1 == count);
        }
        assert!(began.elapsed() >= Duration::from_secs(18), "{engine} evaded the quota after {:?}", began.elapsed());
    };
    std::thread::scope(|scope| {
        scope.spawn(|| copy(Engine::Records));
        copy(Engine::Batches);
    });
}

/// The marker of the transaction has a later leader epoch than the last record.
#[test]
fn a_transaction_that_ends_after_a_restart_of_the_broker_is_no_lost_record() {
    let (source, target) = (KafkaCluster::start("epochs", Options::default()), shared().1);
    let topic = "epochs";
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    let open = Producer::transactional(source.bootstrap(), topic);
    open.begin();
    open.send_all(topic, &[NewRecord::new(0, "k", "committed")]);
    source.restart();
    open.commit();
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic);
    mirror.run_until_end(MINUTE);
    mirror.run_until_end(MINUTE);
    Producer::new(source.bootstrap()).send_all(topic, &[NewRecord::new(0, "k", "later")]);
    mirror.run_until_end(MINUTE);
    assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
}
