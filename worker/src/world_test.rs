//! The environment for the tests of a lane: two in-memory clusters, and at most one process that copies between them.

use std::sync::Arc;

use common::assignment::{Grant, Renewal};
use common::batch_filter::BatchFilter;
use common::config::{ClientProperties, ClusterConfig, Engine, RouteConfig};
use common::ids::{
    ClusterName, Epoch, FleetId, Partition, Revision, RouteName, RoutePartition, SessionId, TopicId, TopicName,
    TopicPartition,
};
use common::offsets::StartPosition;
use common::origin_tag::OriginTag;
use common::route_options::RouteOptions;
use kafka_core::client::Clients;
use kafka_core::client::admin::OffsetQuery;
use kafka_core::client::source::SourceBounds;
use kafka_core::fake::{FakeBatchClient, FakeClients, FakeCluster};
use tokio::time::Instant;

use crate::batches::BatchLane;
use crate::clock::{Moment, Now};
use crate::host::{Host, Turn, Work};
use crate::lane::Lane;
use crate::lane::pulse::{BEAT_INTERVAL, Pulse};
use crate::lane::report::PartitionStatus;
use crate::lease::Lease;
use crate::offsets::committer::Committer;
use crate::offsets::ends::EndOffsets;
use crate::offsets::request::{Assignment, Response};
use crate::rates::Rates;
use crate::records::RecordLane;
use crate::schemas::SchemaQueue;

pub(crate) use std::time::Duration;

pub(crate) use common::assignment::Phase;
pub(crate) use common::offsets::NextOffset;
pub(crate) use common::reason::{Reason, Side};

pub(super) const GROUP: &str = "g";
pub(super) const MINUTE: Duration = Duration::from_secs(60);

/// Makes a test for each engine of each function.
macro_rules! with_both_engines {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            #[test]
            fn records() {
                super::$test::<crate::world_test::Records>();
            }

            #[test]
            fn batches() {
                super::$test::<crate::world_test::Batches>();
            }
        }
    )*};
}
pub(super) use with_both_engines;

/// The lane of an engine.
pub(super) trait Tested: Lane + Sized {
    const ENGINE: Engine;

    fn create(clients: &Arc<FakeClients>, memory_bytes: usize, rates: &Arc<Rates>, now: Now) -> Self;
}

pub(super) type Records = RecordLane<FakeClients>;
pub(super) type Batches = BatchLane<FakeBatchClient>;
pub(super) type RecordWorld = WorldOf<Records>;
pub(super) type BatchWorld = WorldOf<Batches>;

impl Tested for Records {
    const ENGINE: Engine = Engine::Records;

    fn create(clients: &Arc<FakeClients>, memory_bytes: usize, _: &Arc<Rates>, now: Now) -> Self {
        Self::new(clients.clone(), &route(), memory_bytes, now).expect("known")
    }
}

impl Tested for Batches {
    const ENGINE: Engine = Engine::Batches;

    fn create(clients: &Arc<FakeClients>, memory_bytes: usize, rates: &Arc<Rates>, now: Now) -> Self {
        let client =
            clients.batch_client(&cluster("source"), &cluster("target"), SourceBounds { queued_bytes: memory_bytes });
        let schemas = SchemaQueue::new(clients.clone(), |_| panic!("these routes have no schemas"));
        Self::new(client.expect("known"), schemas, memory_bytes, rates.clone(), now)
    }
}

pub(super) struct Clusters {
    pub(super) source: FakeCluster,
    pub(super) target: FakeCluster,
    pub(super) clients: Arc<FakeClients>,
}

impl Clusters {
    /// Both clusters have topic `t` with this many partitions.
    pub(super) fn new(partitions: u32) -> Self {
        let source = FakeCluster::new("source");
        let target = FakeCluster::new("target");
        source.create_topic("t", partitions);
        target.create_topic("t", partitions);
        let clients =
            FakeClients::new([(cluster("source").name, source.clone()), (cluster("target").name, target.clone())]);
        Self { source, target, clients: Arc::new(clients) }
    }
}

/// One process: a lane and its committer. Dropping it is a crash.
pub(super) struct Process<K> {
    pub(super) lane: K,
    committer: Committer,
    pulse: Pulse,
    pub(super) responses: Vec<Response>,
    /// While this is set, the lane receives no responses.
    pub(super) is_committer_slow: bool,
    /// How many requests the committer has served.
    pub(super) requests: usize,
}

pub(super) struct WorldOf<K: Tested> {
    pub(super) source: FakeCluster,
    pub(super) target: FakeCluster,
    pub(super) clients: Arc<FakeClients>,
    /// For the next process.
    pub(super) source_topic: &'static str,
    pub(super) memory_bytes: usize,
    pub(super) commit_interval: Duration,
    pub(super) options: RouteOptions,
    pub(super) start_position: StartPosition,
    pub(super) tags_copies: bool,
    pub(super) is_rolling: bool,
    pub(super) target_has_topic_ids: bool,
    /// With `tags_copies`: the producer ids that are left out besides the tagged ones.
    pub(super) left_out_producers: Vec<i64>,
    pub(super) rates: Arc<Rates>,
    pub(super) now: Instant,
    /// When the end offsets of source partitions are requested next.
    next_ends_poll_at: Instant,
    pub(super) session: u128,
    pub(super) epoch: u64,
    pub(super) process: Option<Process<K>>,
}

pub(super) fn topic(name: &str) -> TopicName {
    TopicName::new(name).expect("legal")
}

pub(super) fn cluster(name: &str) -> ClusterConfig {
    ClusterConfig { name: ClusterName::new(name).expect("legal"), properties: ClientProperties::default() }
}

pub(super) fn route() -> RouteConfig {
    RouteConfig {
        name: RouteName::new("r").expect("legal"),
        fleet: FleetId::new("f").expect("legal"),
        incarnation: Revision(1),
        offsets_since: Revision(1),
        source: cluster("source"),
        target: cluster("target"),
        group: GROUP.to_owned(),
        options: Default::default(),
        engine: Engine::Records,
        accept_foreign_offsets: false,
        commit_interval: Duration::from_secs(1),
        left_out: None,
        tags_copies: false,
        recovers: None,
        last_switch: Some(Revision(1)),
        consistency: None,
    }
}

/// A grant of a partition of topic `t`, whose ids are unknown.
pub(super) fn grant(partition: u32, epoch: u64) -> Grant {
    Grant {
        partition: route_partition(partition),
        epoch: Epoch(epoch),
        target_topic: topic("t"),
        source_topic_id: TopicId::NONE,
        target_topic_id: TopicId::NONE,
        start: StartPosition::Earliest,
        noted_offset: None,
        accept_foreign_offset: false,
        filter: None,
        is_rolling: false,
    }
}

/// Makes the calls of a committer in order, so that a test can repeat them.
struct OneThread;

impl Host for OneThread {
    fn start(&self, name: String, _: Box<dyn Work>) -> Option<std::thread::JoinHandle<()>> {
        unreachable!("a committer starts no loop, such as {name}")
    }

    fn rss_bytes(&self) -> u64 {
        0
    }
}

pub(super) fn committer(clients: &FakeClients, session: u128, lease: Lease) -> Committer {
    Committer {
        session: SessionId::from_number(session),
        lease: Arc::new(lease),
        host: Arc::new(OneThread),
        source: clients.admin(&cluster("source")).expect("known"),
        target: clients.admin(&cluster("target")).expect("known"),
        offsets: clients.offset_store(&cluster("source")).expect("known"),
        producer_expiry: Default::default(),
        target_limits: Default::default(),
    }
}

impl<K: Tested> WorldOf<K> {
    /// Both clusters have topic `t` with this many partitions.
    pub(super) fn new(partitions: u32) -> Self {
        let Clusters { source, target, clients } = Clusters::new(partitions);
        let now = Instant::now();
        let memory_bytes = 256 << 10;
        let commit_interval = Duration::from_secs(1);
        Self {
            source,
            target,
            clients,
            source_topic: "t",
            memory_bytes,
            commit_interval,
            options: RouteOptions::default(),
            start_position: StartPosition::Earliest,
            tags_copies: false,
            is_rolling: false,
            target_has_topic_ids: true,
            left_out_producers: Vec::new(),
            rates: Arc::default(),
            now,
            next_ends_poll_at: now,
            session: 0,
            epoch: 0,
            process: None,
        }
    }

    /// A world with one partition whose source is the target of this one.
    pub(super) fn next_in_chain(&self) -> Self {
        let next = Self::new(1);
        let source = self.target.clone();
        let clusters = [(cluster("source").name, source.clone()), (cluster("target").name, next.target.clone())];
        Self { source, clients: Arc::new(FakeClients::new(clusters)), options: self.options.clone(), ..next }
    }

    /// A world that copies between the same clusters in the opposite direction.
    pub(super) fn reversed(&self) -> Self {
        let source = self.target.clone();
        let target = self.source.clone();
        let clusters = [(cluster("source").name, source.clone()), (cluster("target").name, target.clone())];
        Self { source, target, clients: Arc::new(FakeClients::new(clusters)), ..Self::new(1) }
    }

    /// Starts a new process, with every partition granted under the next epoch.
    pub(super) fn start(&mut self, partitions: u32) {
        self.session += 1;
        self.epoch += 1;
        let lease = Lease::new(Moment::at(self.now));
        let for_ever = Duration::from_secs(1 << 30);
        lease.renew(&Renewal { every: for_ever, lease: for_ever, ..Renewal::default() }, Moment::at(self.now));
        let committer = committer(&self.clients, self.session, lease);
        let lane = K::create(&self.clients, self.memory_bytes, &self.rates, self.clock());
        let pulse = Pulse::new(Moment::at(self.now));
        self.process =
            Some(Process { lane, committer, pulse, responses: Vec::new(), is_committer_slow: false, requests: 0 });
        let route = RouteConfig { commit_interval: self.commit_interval, options: self.options.clone(), ..route() };
        self.rates.set_routes([&route].into_iter(), self.now);
        for partition in 0..partitions {
            self.assign(&route, partition, "t");
        }
    }

    /// Gives the process a partition of a route that copies the source topic to this topic.
    pub(super) fn assign(&mut self, route: &RouteConfig, partition: u32, target: &str) {
        let origin = self.target.topic_id(target).map(OriginTag::of);
        let filter = BatchFilter { producers: self.left_out_producers.clone(), origin, ..BatchFilter::default() };
        let grant = Grant {
            partition: RoutePartition {
                route: route.name.clone(),
                topic: topic(self.source_topic),
                ..route_partition(partition)
            },
            target_topic: topic(target),
            source_topic_id: self.source.topic_id(self.source_topic).unwrap_or_default(),
            target_topic_id: self.target.topic_id(target).filter(|_| self.target_has_topic_ids).unwrap_or_default(),
            start: self.start_position,
            filter: self.tags_copies.then(|| Box::new(filter)),
            is_rolling: self.is_rolling,
            ..grant(partition, self.epoch)
        };
        let route = Arc::new(RouteConfig { engine: K::ENGINE, tags_copies: self.tags_copies, ..route.clone() });
        let now = self.clock();
        self.process().lane.start(Arc::new(Assignment { route, grant }), now);
    }

    pub(super) fn process(&mut self) -> &mut Process<K> {
        self.process.as_mut().expect("a process runs")
    }

    /// No two processes start in the same millisecond.
    fn clock(&self) -> Now {
        Now::at(self.now, 999_999 + self.session as i64)
    }

    /// Runs one step, then advances the time by the wait that the step requested.
    pub(super) fn step(&mut self) {
        if self.now >= self.next_ends_poll_at {
            self.read_ends();
        }
        let now = self.clock();
        let Process { lane, committer, pulse, responses, is_committer_slow, requests } = self.process();
        pulse.beat(now.moment);
        let arrived = if *is_committer_slow { Vec::new() } else { std::mem::take(responses) };
        let new_requests = lane.check(arrived.into_iter(), pulse, now);
        *requests += new_requests.len();
        if !new_requests.is_empty() {
            responses.extend(committer.serve(new_requests, now.instant));
        }
        lane.partitions().take_changed();
        let (Turn::Next(wait) | Turn::Pause(wait)) = lane.copy(now, Duration::ZERO) else {
            panic!("the lane has ended")
        };
        self.now += wait.clamp(Duration::from_micros(10), Duration::from_millis(20));
    }

    /// Runs one step that takes this long, while the other threads of the process run as usual.
    fn slow_step(&mut self, time: Duration) {
        let end = self.now + time;
        self.step();
        while self.now < end {
            let now = Moment::at(self.now);
            self.process().pulse.beat(now);
            self.now = end.min(self.now + BEAT_INTERVAL);
        }
    }

    /// Requests the end offsets, as the engine does once a second.
    fn read_ends(&mut self) {
        let clients = &self.clients;
        let now = self.now;
        let ends_of = |name| {
            move |partition: &TopicPartition| {
                let queries =
                    [OffsetQuery::LastStable, OffsetQuery::HighWatermark].map(|query| (partition.clone(), query));
                let admin = clients.admin(&cluster(name)).expect("known");
                let [last_stable, high_watermark] = admin.offsets(&queries).ok()?.try_into().ok()?;
                Some(EndOffsets::new(last_stable.ok()?, high_watermark.ok()?, None, now, 1_000_000))
            }
        };
        let clock = self.clock();
        let lane = &mut self.process.as_mut().expect("a process runs").lane;
        lane.update_end_offsets(|partition, _| ends_of("source")(partition), ends_of("target"), clock);
        self.next_ends_poll_at = self.now + Duration::from_secs(1);
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.step();
        }
    }

    /// Runs steps until a condition holds, for at most an hour of the lane's time.
    pub(super) fn run_until(&mut self, what: &str, condition: impl Fn(&mut Self) -> bool) {
        self.run_slowly_until(what, Duration::ZERO, condition);
    }

    /// Like `run_until`, but each step takes at least this long.
    pub(super) fn run_slowly_until(&mut self, what: &str, step_time: Duration, condition: impl Fn(&mut Self) -> bool) {
        let end = self.now + 60 * MINUTE;
        while !condition(self) {
            assert!(self.now < end, "waited an hour until {what}: {:?}", self.phases());
            self.slow_step(step_time);
        }
    }

    pub(super) fn stop_all(&mut self, partitions: u32, within: Duration) {
        let now = self.clock();
        for partition in 0..partitions {
            self.process().lane.stop(&route_partition(partition), now.instant + within, now);
        }
    }

    /// Runs until the lane has no partitions. Returns whether each one was released cleanly.
    pub(super) fn await_release(&mut self) -> Vec<bool> {
        self.run_until("all is released", |world| world.process().lane.partitions().is_empty());
        self.process().lane.partitions().take_released().into_iter().map(|released| released.clean).collect()
    }

    pub(super) fn statuses(&mut self) -> Vec<PartitionStatus> {
        let now = self.clock();
        let lane = &mut self.process().lane;
        let indexes = lane.partitions().indexes();
        lane.statuses(indexes, now)
    }

    pub(super) fn phases(&mut self) -> Vec<Phase> {
        self.statuses().into_iter().map(|status| status.phase).collect()
    }

    /// How many foreign and lost records the lane reports.
    pub(super) fn incidents(&mut self) -> (u64, u64) {
        let statuses = self.statuses();
        let foreign = statuses.iter().flat_map(|status| status.progress.foreign).map(|foreign| foreign.records).sum();
        (foreign, statuses.iter().flat_map(|status| status.progress.lost).map(|lost| lost.records).sum())
    }

    /// How many repeated records the lane reports.
    pub(super) fn repeated(&mut self) -> u64 {
        self.statuses().iter().map(|status| status.progress.repeated).sum()
    }

    pub(super) fn held(&mut self, partition: usize) -> Option<Reason> {
        match self.phases().get(partition) {
            Some(Phase::Held(reason)) => Some((**reason).clone()),
            _ => None,
        }
    }

    pub(super) fn committed_offset(&self, partition: u32) -> Option<i64> {
        Some(self.source.group_offset(GROUP, self.source_topic, partition)?.next_offset.0)
    }

    pub(super) fn is_copied(&self, partition: u32) -> bool {
        self.committed_offset(partition) == Some(self.source.end(self.source_topic, partition).0)
    }

    /// D1, D2, D3: the records at the target, in order of first arrival, are a prefix of the source. Returns their
    /// number.
    pub(super) fn check_order(&self, partition: u32) -> usize {
        let mut first = Vec::new();
        for record in self.target.records("t", partition) {
            if !first.iter().any(|known: &kafka_core::fake::StoredRecord| known.same_content(&record)) {
                first.push(record);
            }
        }
        let source = self.source.records("t", partition);
        assert!(first.len() <= source.len(), "phantom records at the target");
        for (arrived, original) in first.iter().zip(&source) {
            assert!(arrived.same_content(original), "partition {partition}: found {arrived:?}, expected {original:?}");
        }
        first.len()
    }

    /// Each record of the source arrived at most once, in order.
    pub(super) fn check_once(&self, partition: u32) {
        let source = self.source.records("t", partition);
        let target = self.target.records("t", partition);
        assert!(
            target.len() <= source.len(),
            "partition {partition}: {} records became {}",
            source.len(),
            target.len()
        );
        for (arrived, original) in target.iter().zip(&source) {
            assert!(arrived.same_content(original), "partition {partition}: found {arrived:?}, expected {original:?}");
        }
    }

    /// D6: all records below the committed offset are at the target.
    pub(super) fn check_stored(&self, partition: u32) {
        let Some(committed) = self.committed_offset(partition) else { return };
        let target = self.target.records("t", partition);
        for record in self.source.records("t", partition).iter().filter(|record| record.offset < committed) {
            let arrived = target.iter().any(|other| other.same_content(record));
            assert!(
                arrived,
                "partition {partition}: committed {committed}, but {} is not at the target",
                record.offset
            );
        }
    }
}

pub(super) fn route_partition(partition: u32) -> RoutePartition {
    let route = RouteName::new("r").expect("legal");
    RoutePartition { route, topic: topic("t"), partition: Partition(partition) }
}

pub(super) fn fill<K: Tested>(world: &WorldOf<K>, partition: u32, records: std::ops::Range<u32>) {
    for number in records {
        world.source.append_text("t", partition, "key", &format!("{partition}-{number}"), 900_000);
    }
}
