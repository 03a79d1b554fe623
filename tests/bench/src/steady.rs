//! Measures the latency and the cost of a steady stream, alone and beside quiet partitions.
//!
//! A JVM needs long to reach its speed. So each copier is started once, and its runs are consecutive periods after a warm-up.
//!
//! The latency is the time from when a record should have been sent until a consumer of the target has it. The busy
//! topic and one quiet topic are compared record by record, and the others by their numbers of records. MirrorMaker 2
//! has one task; more were not tried for the wide cases.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::proxy::Proxy;
use replisome_tests::{contents, load, wait};
use serde::Serialize;

use crate::brokers::{self, Brokers, Buffers, Clients};
use crate::cases::{BETWEEN_REGIONS, Link};
use crate::copiers::Copier::{self, Batches, MirrorMaker2, Records};
use crate::copiers::{Job, Running, Tuning};
use crate::report::{Latency, Range, Steady, UsageRanges};
use crate::requests::Requests;
use crate::traffic::{Arrival, Traffic};
use crate::usage::Usage;

const DEADLINE: Duration = Duration::from_secs(300);
/// The warm-up of Replisome, once the brokers are warm.
const SHORT_WARM_UP: Duration = Duration::from_secs(10);
const BUSY_PARTITIONS: i32 = 8;
const BUSY_INTERVAL: Duration = Duration::from_millis(1);
const PARTITIONS_PER_QUIET_TOPIC: i32 = 100;
/// How often each partition of a long tail gets a record.
const TAIL_INTERVAL: Duration = Duration::from_secs(10);
/// Without a tail, one quiet partition gets a record so often, to measure its latency.
const PROBE_INTERVAL: Duration = Duration::from_millis(1_370);
/// The defaults of MirrorMaker 2, which make it ask less often.
const PATIENT: [(&str, &str); 2] =
    [("src.consumer.fetch.max.wait.ms", "500"), ("refresh.topics.interval.seconds", "600")];

#[derive(clap::Args, Clone, Copy, Serialize)]
#[group(id = "streams")]
#[command(next_help_heading = "The streams")]
pub struct Options {
    /// Counts requests and bytes by request type. The copiers then go through proxies, which add to the latencies
    #[arg(long)]
    by_request_type: bool,
    /// The warm-up of each MirrorMaker, and of the brokers with the first copier. After less, a JVM is still slow
    #[arg(long, default_value_t = 90, value_name = "SECONDS")]
    warm_up: u64,
}

pub struct Stream {
    pub name: &'static str,
    quiet_topics: usize,
    load: Load,
    /// The length of a run. Each of Replisome's regular checks is part of most runs.
    seconds: u64,
    pub copiers: &'static [Copier],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    None,
    Busy,
    BusyAndTail,
    /// 10 MB/s into one partition of a source in another region, whose brokers nobody has tuned.
    Heavy,
}

/// In the order of their width, because quiet topics are kept for the next case.
pub const STREAMS: &[Stream] = &[
    Stream {
        name: "steady",
        quiet_topics: 0,
        load: Load::Busy,
        seconds: 10,
        copiers: &[Batches, Records, MirrorMaker2],
    },
    Stream { name: "idle", quiet_topics: 10, load: Load::None, seconds: 30, copiers: &[Batches, MirrorMaker2] },
    Stream { name: "wide", quiet_topics: 20, load: Load::Busy, seconds: 20, copiers: &[Batches, MirrorMaker2] },
    Stream {
        name: "wide-tail",
        quiet_topics: 20,
        load: Load::BusyAndTail,
        seconds: 20,
        copiers: &[Batches, MirrorMaker2],
    },
    Stream { name: "wide-10000", quiet_topics: 100, load: Load::Busy, seconds: 60, copiers: &[Batches] },
    // MirrorMaker 2 reads a quarter of that, so its latency only depends on the length of the run.
    Stream { name: "untuned-stream", quiet_topics: 0, load: Load::Heavy, seconds: 5, copiers: &[Batches] },
];

/// Runs the cases one after the other.
pub struct Streams<'a> {
    brokers: &'a Brokers,
    runs: u32,
    /// Thousandths of the usual times.
    size: u32,
    long_warm_up: Duration,
    /// To the source and to the target. The brokers count response bytes only for a whole listener.
    proxies: Option<[Proxy; 2]>,
    overrides: Vec<(String, String)>,
    /// Creating them takes long, so each copier appends its copies to those of the one before.
    shared_topics: Vec<String>,
    measured: usize,
}

/// The counters at the beginning or the end of a run.
struct Reading {
    at: Instant,
    cpu: Duration,
    usage: Usage,
}

type Ends = BTreeMap<(String, i32), i64>;

impl<'a> Streams<'a> {
    pub fn new(brokers: &'a Brokers, runs: u32, size: u32, options: Options, overrides: &[(String, String)]) -> Self {
        let overrides = [&PATIENT.map(|(key, value)| (key.to_owned(), value.to_owned())), overrides].concat();
        let long_warm_up = Duration::from_secs(options.warm_up);
        let proxies = options.by_request_type.then(|| brokers.start_proxies());
        Self { brokers, runs, size, long_warm_up, proxies, overrides, shared_topics: Vec::new(), measured: 0 }
    }

    pub fn measure(&mut self, stream: &Stream, copier: Copier) -> Steady {
        let (source, target) = (self.brokers.source.bootstrap(), self.brokers.target.bootstrap());
        let topics = self.create_topics(stream);
        let before = ends(target, &topics);
        let _delay = brokers::delay(stream.link());
        let mut running = self.start(copier, &topics, stream.link());
        self.wait_until_copied(&mut running, &topics, &before);
        let mut steady = self.run(stream, &topics, copier, &running);
        self.wait_until_copied(&mut running, &topics, &before);
        steady.rss_peak_mib = running.rss_peak_bytes() >> 20;
        let own_topics = &topics[..topics.len().min(2)];
        own_topics.iter().for_each(|topic| copier.assert_copied(&contents::hashes(source, topic), target, topic));
        // The copier must end before its topics are deleted.
        drop(running);
        for admin in [source, target].map(Admin::new) {
            own_topics.iter().for_each(|topic| admin.delete_topic(topic));
        }
        self.measured += 1;
        eprintln!("{} | {}", steady.cells().join(" | "), steady.per_second.cells("", "")[2..].join(" | "));
        steady
    }

    /// Returns the busy topic, and then the quiet ones. The first two are new.
    fn create_topics(&mut self, stream: &Stream) -> Vec<String> {
        let (source, target) = (self.brokers.source.bootstrap(), self.brokers.target.bootstrap());
        let create = |topic: String, partitions| {
            [target, source].iter().for_each(|cluster| Admin::new(cluster).create_topic(&topic, partitions, &[]));
            load::fill(source, &topic, partitions, 1, 0);
            topic
        };
        let mut topics = vec![create(format!("busy-{}", self.measured), stream.busy_partitions())];
        if let Some(shared) = stream.quiet_topics.checked_sub(1) {
            topics.push(create(format!("probed-{}", self.measured), PARTITIONS_PER_QUIET_TOPIC));
            for number in self.shared_topics.len()..shared {
                self.shared_topics.push(create(format!("quiet-{number}"), PARTITIONS_PER_QUIET_TOPIC));
            }
            topics.extend_from_slice(&self.shared_topics[..shared]);
        }
        topics
    }

    fn start(&self, copier: Copier, topics: &[String], link: Link) -> Running {
        let tuning = Tuning { tasks: 1, batch_bytes: 16 << 10, linger_ms: 0, codec: "none" };
        let clients = match &self.proxies {
            Some(proxies) if link == Link::Plain => Clients::through(proxies),
            _ => self.brokers.clients(link),
        };
        copier.start(&Job {
            topic: &topics.join("|"),
            dropped_header: None,
            has_earlier_copies: true,
            clients,
            tuning,
            overrides: &self.overrides,
        })
    }

    /// Waits until each target partition has grown by exactly the records of its source.
    fn wait_until_copied(&self, running: &mut Running, topics: &[String], before: &Ends) {
        let mut expected = ends(self.brokers.source.bootstrap(), topics);
        expected.iter_mut().for_each(|(partition, end)| *end += before[partition]);
        wait::until_true("all records are copied once", DEADLINE, || {
            running.assert_runs();
            ends(self.brokers.target.bootstrap(), topics) == expected
        });
    }

    fn run(&self, stream: &Stream, topics: &[String], copier: Copier, running: &Running) -> Steady {
        let source = self.brokers.source.bootstrap();
        let target = self.brokers.target.bootstrap();
        // The first measurement also warms up the brokers.
        let is_cold = self.measured == 0 || matches!(running, Running::MirrorMaker(_));
        // Each second of a heavy load takes a slow copier four.
        let warm_up = if is_cold && stream.load != Load::Heavy { self.long_warm_up } else { SHORT_WARM_UP };
        let period = Duration::from_secs(stream.seconds) * self.size / 1_000;
        let begin = Instant::now() + Duration::from_secs(1);
        let traffic = stream.traffic(topics, begin, warm_up + period * self.runs);
        let read_after = |runs| {
            wait::pass((begin + warm_up + period * runs).saturating_duration_since(Instant::now()));
            Reading { at: Instant::now(), cpu: running.cpu(), usage: self.brokers.usage() }
        };
        let (readings, by_request_type, arrivals) = thread::scope(|scope| {
            let readers = traffic.map(|traffic| {
                let traffic = traffic?;
                scope.spawn(move || traffic.write(source));
                Some(scope.spawn(move || traffic.read(target)))
            });
            let mut readings = vec![read_after(0)];
            self.take_requests(copier, warm_up);
            let counted_from = Instant::now();
            readings.extend((1..=self.runs).map(read_after));
            let by_request_type = self.take_requests(copier, counted_from.elapsed());
            (readings, by_request_type, readers.map(|reader| Some(reader?.join().expect("all records arrive"))))
        });
        let [busy, quiet] = arrivals.map(|arrivals| latency(&arrivals?, &readings));
        let runs = || readings.windows(2).map(|pair| (&pair[0], &pair[1], (pair[1].at - pair[0].at).as_secs_f64()));
        let usages = Vec::from_iter(runs().map(|(first, last, seconds)| (last.usage - first.usage, seconds)));
        Steady {
            case: stream.name.to_owned(),
            copier,
            busy,
            quiet,
            cores: Range::of(runs().map(|(first, last, seconds)| (last.cpu - first.cpu).as_secs_f64() / seconds)),
            per_second: UsageRanges::of(&usages),
            rss_peak_mib: 0,
            by_request_type,
        }
    }

    /// The traffic since the previous call, which was `period` ago.
    fn take_requests(&self, copier: Copier, period: Duration) -> Option<Requests> {
        let [source, target] = self.proxies.as_ref()?.each_ref().map(Proxy::take_traffic_by_type);
        Some(Requests::new(period.as_secs_f64(), [("source", source), ("target", target)], copier.name()))
    }
}

impl Stream {
    pub fn link(&self) -> Link {
        if self.load == Load::Heavy { BETWEEN_REGIONS } else { Link::Plain }
    }

    pub fn buffers(&self) -> Buffers {
        if self.load == Load::Heavy { Buffers::Default } else { Buffers::Tuned }
    }

    fn busy_partitions(&self) -> i32 {
        if self.load == Load::Heavy { 1 } else { BUSY_PARTITIONS }
    }

    /// The records for the busy topic, and those for the quiet ones.
    fn traffic<'a>(&self, topics: &'a [String], begin: Instant, duration: Duration) -> [Option<Traffic<'a>>; 2] {
        let (busy, quiet) = topics.split_at(1);
        let busy = Traffic {
            topics: busy,
            partitions: self.busy_partitions(),
            value_bytes: 100,
            begin,
            interval: BUSY_INTERVAL,
            duration,
        };
        let of_quiet = |topics, interval| Traffic { topics, interval, partitions: PARTITIONS_PER_QUIET_TOPIC, ..busy };
        let quiet_partitions = quiet.len() as u32 * PARTITIONS_PER_QUIET_TOPIC.unsigned_abs();
        match self.load {
            Load::None => [None, None],
            Load::Heavy => [Some(Traffic { value_bytes: 10_000, ..busy }), None],
            Load::Busy => [Some(busy), quiet.get(..1).map(|probed| of_quiet(probed, PROBE_INTERVAL))],
            Load::BusyAndTail => [Some(busy), Some(of_quiet(quiet, TAIL_INTERVAL / quiet_partitions))],
        }
    }
}

fn ends(bootstrap: &str, topics: &[String]) -> Ends {
    Admin::new(bootstrap).ends(&Vec::from_iter(topics.iter().map(String::as_str)))
}

/// `None` if a run was too short for a record.
fn latency(arrivals: &[Arrival], readings: &[Reading]) -> Option<Latency> {
    let sorted = |pair: &[Reading]| {
        let of_run = arrivals.iter().filter(|arrival| (pair[0].at..pair[1].at).contains(&arrival.due));
        let mut latencies = Vec::from_iter(of_run.map(|arrival| arrival.latency));
        latencies.sort_unstable();
        (!latencies.is_empty()).then_some(latencies)
    };
    let runs: Vec<_> = readings.windows(2).map(sorted).collect::<Option<_>>()?;
    let percentile =
        |percent: usize| Range::of(runs.iter().map(|run| run[run.len() * percent / 100].as_secs_f64() * 1e3));
    Some(Latency { median_ms: percentile(50), p99_ms: percentile(99) })
}
