//! The case `consistent`: what `--consistent on` costs. It and an ordinary route copy the same transactions between the same brokers,
//! from a near source and from a distant one.
//!
//! ```text
//! one fleet:     a backlog of 1 GB ─> speed, memory
//! another fleet: 1,000 records per second ─> latency, RPO, bytes, memory
//!                half the ordinary route's speed with the backlog ─> speed, RPO, memory ─> half of that, if it falls behind
//! ```

mod load;

use std::thread;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::contents::{self, Hashes};
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::KafkaCluster;
use replisome_tests::load::millis_ago;
use replisome_tests::socket_client::SocketClient;
use replisome_tests::wait;

use crate::brokers::{self, Brokers, Buffers};
use crate::cases::Link;
use crate::copiers::Copier;
use crate::report::Figure;
use load::{GROUP, INPUT, Load, Producers};

pub const NAME: &str = "consistent";
const BACKLOG: &str = "backlog";
const BACKLOG_BYTES: f64 = 1e9;
const PARTITIONS: i32 = 6;
const WARM_UP: Duration = Duration::from_secs(4);
const LIGHT_DURATION: Duration = Duration::from_secs(10);
const HEAVY_DURATION: Duration = Duration::from_secs(12);
/// The heavy loads, as parts of the ordinary route's speed with the backlog.
const SHARES: [(&str, f64); 3] = [("half", 0.5), ("a quarter", 0.25), ("an eighth", 0.125)];
/// A route carries a heavy load if it has copied all of it so soon after its end, and has always had its consistent point.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(370);
const DEADLINE: Duration = Duration::from_secs(120);

/// One kind of route over one link.
struct Variant<'a> {
    name: String,
    link: Link,
    is_consistent: bool,
    brokers: &'a Brokers,
    figures: Vec<Figure>,
}

/// What `route describe` has reported during a load.
#[derive(Default)]
struct Reports {
    count: usize,
    rpo_seconds: Vec<f64>,
    /// The age of each consistent point.
    point_seconds: Vec<f64>,
}

/// `size` is in thousandths of the usual backlog and durations.
pub fn measure(size: u32) -> Vec<Figure> {
    let scale = f64::from(size) / 1_000.0;
    let brokers = &Brokers::start(true, Buffers::Tuned);
    let source = brokers.source.bootstrap();
    let mut producers = Producers::start(source);
    let backlog = Load::heavy(BACKLOG_BYTES * scale, Duration::ZERO);
    Admin::new(source).create_topic(BACKLOG, PARTITIONS, &[]);
    producers.write(BACKLOG, backlog);
    let hashes = wait::until("the backlog is readable", DEADLINE, || {
        let hashes = contents::hashes(source, BACKLOG);
        (hashes.values().map(Vec::len).sum::<usize>() as u64 == backlog.records()).then_some(hashes)
    });
    // Brokers and producers are slow until Java has compiled their code.
    Variant { name: "warm-up".to_owned(), ..Variant::new(Link::Plain, false, brokers) }
        .copy_backlog("warm-up", &hashes);
    Admin::new(source).create_topic("warm-up", PARTITIONS, &[]);
    producers.write("warm-up", Load::light(2 * WARM_UP));

    let mut figures = Vec::new();
    for link in [Link::Plain, Link::FarSource(200)] {
        let _delay = brokers::delay(link);
        let mut ordinary_speed = None;
        for is_consistent in [false, true] {
            let mut variant = Variant::new(link, is_consistent, brokers);
            let id = variant.name.replace([',', ' '], "");
            let speed = variant.copy_backlog(&format!("{id}-backlog"), &hashes);
            variant.copy_streams(&id, &mut producers, *ordinary_speed.get_or_insert(speed), scale);
            figures.extend(variant.figures);
        }
    }
    figures
}

impl<'a> Variant<'a> {
    fn new(link: Link, is_consistent: bool, brokers: &'a Brokers) -> Self {
        let kind = if is_consistent { "consistent" } else { "ordinary" };
        let name = format!("{kind}, {} ms", link.round_trip().unwrap_or_default().as_millis());
        Self { name, link, is_consistent, brokers, figures: Vec::new() }
    }

    /// Returns the bytes per second, from the first record at the target to the last.
    fn copy_backlog(&mut self, route: &str, hashes: &Hashes) -> f64 {
        let target = &self.brokers.target;
        let admin = Admin::new(target.bootstrap());
        admin.create_topic(BACKLOG, PARTITIONS, &[]);
        admin.ends(&[BACKLOG]);
        let mut fleet = self.start_route(route, BACKLOG);
        let early = wait::until("the copy starts", DEADLINE, || Some(bytes(target, BACKLOG)).filter(|it| *it > 0.0));
        let started = Instant::now();
        self.wait_for_records(BACKLOG, hashes.values().map(Vec::len).sum::<usize>() as u64);
        let all = bytes(target, BACKLOG);
        let speed = (all - early) / started.elapsed().as_secs_f64();
        assert!(early < all / 2.0, "the copy is too short to be measured: raise --size");
        self.add("backlog: speed", speed / 1e6, "MB/s");
        self.add_memory("backlog", &mut fleet);
        drop(fleet);
        Copier::Batches.assert_copied(hashes, target.bootstrap(), BACKLOG);
        self.clear_target();
        speed
    }

    fn copy_streams(&mut self, route: &str, producers: &mut Producers, ordinary_speed: f64, scale: f64) {
        let topics = ["light", "heavy"].map(|load| format!("{route}-{load}"));
        let [light, heavy] = &topics;
        let admin = Admin::new(self.brokers.source.bootstrap());
        topics.iter().for_each(|topic| admin.create_topic(topic, PARTITIONS, &[]));
        let mut fleet = self.start_route(route, &topics.join("|"));
        self.copy_light(&fleet, route, light, producers, LIGHT_DURATION.mul_f64(scale));
        self.add_memory("1,000 records/s", &mut fleet);
        let duration = HEAVY_DURATION.mul_f64(scale);
        let mut records = 0;
        for (share, factor) in SHARES {
            let what = format!("{share} of the ordinary speed");
            let load = Load::heavy(ordinary_speed * factor * duration.as_secs_f64(), duration);
            records += load.records();
            self.wait_until_current(&fleet, route);
            let before = bytes(&self.brokers.source, heavy);
            let started = Instant::now();
            let ((written, catch_up), reports) = watch(&fleet, route, || {
                producers.write(heavy, load);
                let written = started.elapsed();
                self.wait_for_records(heavy, records);
                (written, started.elapsed() - written)
            });
            let speed = (bytes(&self.brokers.source, heavy) - before) / written.as_secs_f64();
            self.add(&format!("{what}: load that the producers reach"), speed / 1e6, "MB/s");
            self.add(&format!("{what}: all copied after its end"), catch_up.as_secs_f64(), "s");
            self.add_reports(&what, &reports);
            self.add_memory(&what, &mut fleet);
            if catch_up <= CATCH_UP_MAX && (!self.is_consistent || reports.point_seconds.len() == reports.count) {
                break;
            }
        }
        drop(fleet);
        topics.iter().for_each(|topic| admin.delete_topic(topic));
        self.clear_target();
    }

    fn copy_light(&mut self, fleet: &Fleet, route: &str, topic: &str, producers: &mut Producers, duration: Duration) {
        let brokers = self.brokers;
        let [warm_up, load] = [WARM_UP, duration].map(Load::light);
        self.wait_until_current(fleet, route);
        let target = brokers.target.bootstrap();
        let (latencies, reports, usage, seconds) = thread::scope(|scope| {
            let reader = scope.spawn(|| load::latencies(target, topic, warm_up.records() + load.records()));
            producers.write(topic, warm_up);
            let before = brokers.usage();
            let started = Instant::now();
            let ((usage, seconds), reports) = watch(fleet, route, || {
                producers.write(topic, load);
                (brokers.usage() - before, started.elapsed().as_secs_f64())
            });
            (reader.join().expect("all records arrive"), reports, usage, seconds)
        });
        Copier::Batches.assert_copied(&contents::hashes(brokers.source.bootstrap(), topic), target, topic);
        let what = "1,000 records/s";
        let latencies = &latencies[warm_up.records() as usize..];
        let records = load.records() as f64;
        self.add(&format!("{what}: load that the producers reach"), records / seconds, "per second");
        self.add(&format!("{what}: median latency"), percentile(latencies, 50), "ms");
        self.add(&format!("{what}: p99 latency"), percentile(latencies, 99), "ms");
        self.add_reports(what, &reports);
        self.add(&format!("{what}: source link, per record"), usage.source.link_bytes as f64 / records, "B");
        self.add(&format!("{what}: target link, per record"), usage.target.link_bytes as f64 / records, "B");
    }

    /// Starts a fleet with one worker, whose only route copies these topics, the input and the group.
    fn start_route(&self, route: &str, topics: &str) -> Fleet {
        let fleet = Fleet::start(1, 1);
        let clients = self.brokers.clients(self.link);
        for (name, properties) in [("west", &clients.source), ("east", &clients.target)] {
            let [("bootstrap.servers", bootstrap)] = &properties[..] else { unreachable!("the link is plain") };
            fleet.ok(&["cluster", "add", name, "--bootstrap", bootstrap]);
        }
        let add = ["route", "add", route, "--source", "west", "--target", "east"];
        let option: &[&str] = if self.is_consistent { &["--consistent", "on"] } else { &[] };
        fleet.ok(&[&add[..], &["--include", topics, "--include", INPUT, "--groups", GROUP], option].concat());
        fleet
    }

    fn wait_until_current(&self, fleet: &Fleet, route: &str) {
        let now_ms = millis_ago(Duration::ZERO);
        fleet.ok(&["route", "wait", route]);
        if self.is_consistent {
            wait::until_true("the route has a new consistent point", DEADLINE, || {
                fleet.json(&["route", "describe", route])["consistent_point_ms"].as_i64() > Some(now_ms)
            });
        }
    }

    /// The target has no markers, so its offsets count records.
    fn wait_for_records(&self, topic: &str, records: u64) {
        let client = SocketClient::connect(self.brokers.target.bootstrap());
        let copied = || client.end_offsets(topic).values().sum::<i64>().unsigned_abs();
        wait::until_true(&format!("{topic} is copied"), DEADLINE, || copied() >= records);
        assert_eq!(copied(), records, "the records of {topic} at the target");
    }

    /// Deletes the copies and the journal, so the next route starts as this one did.
    fn clear_target(&self) {
        let admin = Admin::new(self.brokers.target.bootstrap());
        let of_kafka = ["__consumer_offsets", "__transaction_state"];
        admin.topics().keys().filter(|it| !of_kafka.contains(&it.as_str())).for_each(|it| admin.delete_topic(it));
    }

    fn add_reports(&mut self, what: &str, reports: &Reports) {
        for (name, seconds) in [("RPO", &reports.rpo_seconds), ("age of the consistent point", &reports.point_seconds)]
        {
            if !seconds.is_empty() {
                self.add(&format!("{what}: median {name}"), percentile(seconds, 50), "s");
                self.add(&format!("{what}: greatest {name}"), percentile(seconds, 100), "s");
            }
        }
        let percent = |seconds: &[f64]| (100 * seconds.len() / reports.count) as f64;
        if reports.rpo_seconds.len() < reports.count {
            self.add(&format!("{what}: reports with a known RPO"), percent(&reports.rpo_seconds), "%");
        }
        if self.is_consistent {
            self.add(&format!("{what}: reports with a consistent point"), percent(&reports.point_seconds), "%");
        }
    }

    fn add_memory(&mut self, what: &str, fleet: &mut Fleet) {
        let mib = fleet.workers[0].process().rss_peak_bytes() >> 20;
        self.add(&format!("{what}: worker's peak memory"), mib as f64, "MiB");
    }

    fn add(&mut self, what: &str, value: f64, unit: &str) {
        eprintln!("{NAME}: {}: {what}: {value:.2} {unit}", self.name);
        self.figures.push(Figure::new(what, &self.name, value, unit));
    }
}

/// Collects the route's reports while the work runs.
fn watch<T: Send>(fleet: &Fleet, route: &str, work: impl FnOnce() -> T + Send) -> (T, Reports) {
    thread::scope(|scope| {
        let work = scope.spawn(work);
        let mut reports = Reports::default();
        while reports.count == 0 || !work.is_finished() {
            wait::pass(SAMPLE_INTERVAL);
            let report = fleet.json(&["route", "describe", route]);
            let age = |point_ms| (millis_ago(Duration::ZERO) - point_ms) as f64 / 1e3;
            reports.count += 1;
            reports.rpo_seconds.extend(report["failover_loss"]["seconds"].as_f64());
            reports.point_seconds.extend(report["consistent_point_ms"].as_i64().map(age));
        }
        (work.join().expect("the load is copied"), reports)
    })
}

fn bytes(cluster: &KafkaCluster, topic: &str) -> f64 {
    (0..PARTITIONS).map(|partition| cluster.stored_bytes(topic, partition)).sum::<u64>() as f64
}

fn percentile(values: &[f64], percent: usize) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(sorted.len() - 1) * percent / 100]
}
