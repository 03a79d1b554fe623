//! The environment for the tests of a lane: two in-memory clusters, and at most one process that copies between them.

use common::assignment::Renewal;
use common::config::{ClientProperties, ClusterConfig, Engine, RouteConfig};
use common::ids::{ClusterName, Epoch, FleetId, Partition, Revision, RouteName, SessionId, TopicName};
use common::offsets::StartPosition;
use kafka::client::Clients;
use kafka::client::admin::OffsetQuery;
use kafka::client::sink::SinkBounds;
use kafka::client::source::SourceBounds;
use kafka::fake::{FakeClients, FakeCluster};

use super::*;
use crate::clock::Moment;
use crate::engine::lane_thread::{ByBatches, ByRecords, Kit};
use crate::lease::Lease;
use crate::offsets::committer::Committer;
use crate::offsets::request::{Answer, Question};

pub(super) const GROUP: &str = "g";
pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const BOUNDS: LaneBounds =
    LaneBounds { in_flight_bytes: 64 * 1024, batch_bytes: 1_000_000, commit_interval: Duration::from_secs(1) };

/// A committer that answers immediately. While it is slow, the lane does not receive its answers.
pub(super) struct DirectLedger {
    pub(super) committer: Committer,
    pub(super) now: Instant,
    pub(super) answers: Option<Vec<Answer>>,
    pub(super) is_slow: bool,
    /// How many questions it has answered.
    pub(super) questions: usize,
}

impl Ledger for DirectLedger {
    fn ask(&mut self, questions: Vec<Question>) {
        assert!(self.answers.is_none(), "one set of questions at a time");
        self.questions += questions.len();
        self.answers = Some(self.committer.answer(&questions, self.now));
    }

    fn answers(&mut self) -> Option<Vec<Answer>> {
        if self.is_slow { None } else { self.answers.take() }
    }
}

/// A form of copying that is tested.
pub(super) trait Tested: Kit {
    const ENGINE: Engine;

    fn with(clients: FakeClients) -> Self;
}

impl Tested for ByRecords<FakeClients> {
    const ENGINE: Engine = Engine::Records;

    fn with(clients: FakeClients) -> Self {
        Self(Arc::new(clients))
    }
}

impl Tested for ByBatches<FakeClients> {
    const ENGINE: Engine = Engine::Batches;

    fn with(clients: FakeClients) -> Self {
        Self(Arc::new(clients))
    }
}

/// Records are copied one by one.
pub(super) type World = WorldOf<ByRecords<FakeClients>>;
/// Whole batches are copied.
pub(super) type BatchWorld = WorldOf<ByBatches<FakeClients>>;

/// One process: a lane and its clients. Dropping it is a crash.
pub(super) struct Process<K: Tested> {
    pub(super) lane: Lane<K::Form>,
    pub(super) source: K::Source,
    pub(super) sink: K::Sink,
    pub(super) ledger: DirectLedger,
}

pub(super) struct WorldOf<K: Tested> {
    pub(super) source: FakeCluster,
    pub(super) target: FakeCluster,
    pub(super) clients: FakeClients,
    pub(super) now: Instant,
    /// When the end offsets of source partitions are requested next.
    pub(super) look_due: Instant,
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
    }
}

/// A lease that always stays attached.
pub(super) fn attached(now: Instant) -> Arc<Lease> {
    let lease = Lease::new(Moment::at(now));
    let for_ever = Duration::from_secs(1 << 30);
    lease.renew(&Renewal { every: for_ever, lease: for_ever, ..Renewal::default() }, Moment::at(now));
    Arc::new(lease)
}

impl<K: Tested> WorldOf<K> {
    /// Both clusters have topic `t` with this many partitions.
    pub(super) fn new(partitions: u32) -> Self {
        let (source, target) = (FakeCluster::new("source"), FakeCluster::new("target"));
        source.create_topic("t", partitions);
        target.create_topic("t", partitions);
        let named = |name| ClusterName::new(name).expect("legal");
        let clients = FakeClients::new([(named("source"), source.clone()), (named("target"), target.clone())]);
        let now = Instant::now();
        Self { source, target, clients, now, look_due: now, session: 0, epoch: 0, process: None }
    }

    /// Starts a new process, with every partition granted under the next epoch.
    pub(super) fn start(&mut self, partitions: u32) {
        self.start_with(partitions, BOUNDS);
    }

    pub(super) fn start_with(&mut self, partitions: u32, bounds: LaneBounds) {
        self.session += 1;
        self.epoch += 1;
        let route = RouteConfig { engine: K::ENGINE, ..route() };
        let reading = SourceBounds { queued_bytes: 1 << 20 };
        let writing = SinkBounds { queued_bytes: 1 << 20, batch_bytes: K::BATCH_BYTES };
        let (source, sink) = K::with(self.clients.clone()).make(&route, reading, writing).expect("known");
        let (from, to) = (self.clients.admin(&route.source), self.clients.admin(&route.target));
        let offsets = self.clients.offsets(&route.source, GROUP).expect("known");
        let session = SessionId::from_number(self.session);
        let lease = attached(self.now);
        let committer = Committer::new(route, session, lease, from.expect("known"), to.expect("known"), offsets);
        let ledger = DirectLedger { committer, now: self.now, answers: None, is_slow: false, questions: 0 };
        let mut lane = Lane::new(bounds, self.now);
        for partition in 0..partitions {
            lane.start(Arc::new(self.grant(partition)), self.now);
        }
        self.process = Some(Process { lane, source, sink, ledger });
    }

    /// Whether each partition that was released since the last call was released cleanly.
    pub(super) fn take_released(&mut self) -> Vec<bool> {
        let process = self.process.as_mut().expect("runs");
        process.lane.take_released().into_iter().map(|released| released.clean).collect()
    }

    pub(super) fn grant(&self, partition: u32) -> Grant {
        Grant {
            partition: route_partition(partition),
            epoch: Epoch(self.epoch),
            target_topic: topic("t"),
            source_topic_id: self.source.topic_id("t").unwrap_or_default(),
            target_topic_id: self.target.topic_id("t").unwrap_or_default(),
            start: StartPosition::Earliest,
            noted_offset: None,
            accept_foreign_offset: false,
        }
    }

    /// Runs one step, then advances the time by the wait that the step requested.
    pub(super) fn step(&mut self) {
        if self.now >= self.look_due {
            self.look_at_ends();
        }
        // No two processes start in the same millisecond.
        let now = Now::at(self.now, 999_999 + self.session as i64);
        let process = self.process.as_mut().expect("a process runs");
        process.ledger.now = self.now;
        let Process { lane, source, sink, ledger } = process;
        let passed = match lane.step(now, Duration::ZERO, source, sink, ledger) {
            Wait::Ready => Duration::from_micros(10),
            Wait::Source(_) => Duration::from_millis(20),
            Wait::Deliveries(pause) => pause,
            Wait::Sink { batch_bytes, back_off } => {
                let bounds = SinkBounds { queued_bytes: 1 << 20, batch_bytes };
                *sink = K::with(self.clients.clone()).replace(&route(), bounds).expect("known");
                lane.sink_replaced(batch_bytes);
                back_off + Duration::from_millis(1)
            }
        };
        self.now += passed;
    }

    /// Requests the end offsets, as the engine does once a second.
    fn look_at_ends(&mut self) {
        let (clients, now) = (&self.clients, self.now);
        let ends_of = |name| {
            move |partition: &TopicPartition| {
                let queries =
                    [OffsetQuery::LastStable, OffsetQuery::HighWatermark].map(|query| (partition.clone(), query));
                let admin = clients.admin(&cluster(name)).expect("known");
                let [last_stable, high_watermark] = admin.offsets(&queries).ok()?.try_into().ok()?;
                Some(End::new(last_stable.ok()?, high_watermark.ok()?, None, now, 1_000_000))
            }
        };
        self.process.as_mut().expect("a process runs").lane.see_ends(ends_of("source"), ends_of("target"));
        self.look_due = self.now + Duration::from_secs(1);
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.step();
        }
    }

    /// Runs steps until a condition holds, for at most an hour of the lane's time.
    pub(super) fn run_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let end = self.now + 60 * MINUTE;
        while !condition(self) {
            assert!(self.now < end, "waited an hour until {what}: {:?}", self.phases());
            self.step();
        }
    }

    pub(super) fn stop_all(&mut self, partitions: u32, within: Duration) {
        let by = self.now + within;
        let Process { lane, source, .. } = self.process.as_mut().expect("a process runs");
        for partition in 0..partitions {
            lane.stop(&route_partition(partition), by, source);
        }
    }

    pub(super) fn phases(&self) -> Vec<Phase> {
        let lane = &self.process.as_ref().expect("a process runs").lane;
        lane.partitions.iter().flatten().map(|partition| partition.phase(self.now, lane.sink_failures, None)).collect()
    }

    /// How many foreign and lost records the lane reports.
    pub(super) fn incidents(&self) -> (u64, u64) {
        let lane = &self.process.as_ref().expect("a process runs").lane;
        let progress = || lane.partitions.iter().flatten().map(|partition| partition.progress(self.now, 0));
        let foreign = progress().flat_map(|progress| progress.foreign).map(|foreign| foreign.records).sum();
        (foreign, progress().flat_map(|progress| progress.lost).map(|lost| lost.records).sum())
    }

    /// How many repeated records the lane reports.
    pub(super) fn repeated(&self) -> u64 {
        let lane = &self.process.as_ref().expect("a process runs").lane;
        lane.partitions.iter().flatten().map(|partition| partition.progress(self.now, 0).repeated).sum()
    }

    pub(super) fn held(&self, partition: usize) -> Option<Reason> {
        match self.phases().get(partition) {
            Some(Phase::Held(reason)) => Some((**reason).clone()),
            _ => None,
        }
    }

    pub(super) fn stored(&self, partition: u32) -> Option<i64> {
        Some(self.source.group_offset(GROUP, "t", partition)?.next_offset.0)
    }

    pub(super) fn is_copied(&self, partition: u32) -> bool {
        self.stored(partition) == Some(self.source.end("t", partition).0)
    }

    /// D1, D2, D3: the records at the target, in order of first arrival, are a prefix of the source. Returns their number.
    pub(super) fn check_order(&self, partition: u32) -> usize {
        let mut first = Vec::new();
        for record in self.target.records("t", partition) {
            if !first.iter().any(|known: &kafka::fake::StoredRecord| known.same_content(&record)) {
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
        let (source, target) = (self.source.records("t", partition), self.target.records("t", partition));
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

    /// D6: all records below the stored offset are at the target.
    pub(super) fn check_stored(&self, partition: u32) {
        let Some(stored) = self.stored(partition) else { return };
        let target = self.target.records("t", partition);
        for record in self.source.records("t", partition).iter().filter(|record| record.offset < stored) {
            let arrived = target.iter().any(|other| other.same_content(record));
            assert!(arrived, "partition {partition}: stored {stored}, but {} is not at the target", record.offset);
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
