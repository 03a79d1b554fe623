//! A whole leader over clusters in memory, in paused time: workers here do at once what a snapshot says.
#![allow(clippy::unwrap_used, reason = "only tests use this")]

use std::collections::BTreeMap;
use std::sync::{Arc, RwLockReadGuard};
use std::time::Duration;

use common::assignment::{Down, Heartbeat, Hello, Inventory, Phase, Progress, Running, Snapshot, Up};
use common::config::{ClientProperties, ClusterConfig, NameFilter, RouteSettings};
use common::identity::{CommittedBy, CommittedOffset, Identity, Owner};
use common::ids::{
    ClusterName, Epoch, FleetId, Partition, PoolName, Revision, RouteName, RoutePartition, SessionId, TopicId,
    TopicName, WorkerId,
};
use common::offsets::{NextOffset, Position, StartPosition};
use common::weight::Weight;
use futures_util::future::BoxFuture;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::ErrorKind;
use kafka_core::fake::{FakeClients, FakeCluster};
use model::command_log::{CommandLog, LocalLog, ProposeError};
use model::condition::Code;
use model::table::{AssignmentState, Command, Envelope, EventKind, Outcome, State, TopicState};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::base::net::{Dialer, in_process};
use crate::clusters::ClusterAccess;
use crate::{Leader, LeaderConfig, LeaderHandle};

pub const GROUP: &str = "g";

/// A leader with two clusters, and how its route is to be.
pub struct Fleet {
    pub source: FakeCluster,
    pub target: FakeCluster,
    pub handle: LeaderHandle,
    pub dialer: Dialer,
    /// What partitions bring, in bytes a second, whoever has them. Workers report of these alone.
    pub rates: Rates,
    pub _leader: Leader,
}

pub type Rates = Arc<Mutex<BTreeMap<RoutePartition, u64>>>;

/// A worker that applies each snapshot at once, until it is dropped.
pub struct Worker {
    pub session: SessionId,
    pub snapshot: Arc<Mutex<Option<Arc<Snapshot>>>>,
    pub refused: Arc<Mutex<Option<String>>>,
    task: JoinHandle<()>,
}

/// How a worker presents itself.
pub fn hello(worker: &str, session: SessionId) -> Hello {
    let (address, software, worker) = ("here".into(), common::version::RELEASE.into(), WorkerId::new(worker).unwrap());
    let (weight, pool) = (Weight::default(), PoolName::default());
    Hello { worker, session, address, software, weight, pool, rack: None, fleet: None }
}

pub fn route() -> RouteName {
    RouteName::new("r").unwrap()
}

pub fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

pub fn id(topic: &str, partition: u32) -> RoutePartition {
    RoutePartition { route: route(), topic: TopicName::new(topic).unwrap(), partition: Partition(partition) }
}

pub fn settings() -> RouteSettings {
    let cluster = |name| ClusterName::new(name).unwrap();
    RouteSettings {
        filter: NameFilter { include: vec![".*".into()], exclude: vec!["secret".into()] },
        start: StartPosition::Latest,
        ..RouteSettings::new(cluster("source"), cluster("target"), GROUP.into())
    }
    .marked()
}

/// Clusters where the source has these topics.
pub fn clusters(topics: &[(&str, u32)]) -> (FakeCluster, FakeCluster) {
    let (source, target) = (FakeCluster::new("source"), FakeCluster::new("target"));
    for (topic, partitions) in topics {
        source.create_topic(topic, *partitions);
    }
    (source, target)
}

/// A log that takes its time over each proposal.
pub struct SlowLog {
    log: LocalLog,
    pub takes: Mutex<Duration>,
}

impl SlowLog {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { log: LocalLog::new(FleetId::new("f").unwrap()), takes: Mutex::default() })
    }
}

impl CommandLog for SlowLog {
    fn propose(&self, envelope: Envelope) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(async {
            let takes = *self.takes.lock();
            sleep(takes).await;
            self.log.propose(envelope).await
        })
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.log.read()
    }

    fn revisions(&self) -> watch::Receiver<Revision> {
        self.log.revisions()
    }
}

/// Starts a leader and adds the route.
pub async fn lead(clusters: (FakeCluster, FakeCluster), settings: RouteSettings) -> Fleet {
    lead_over(SlowLog::new(), clusters, settings).await
}

/// The same over a log that is kept, or whose speed the test sets.
pub async fn lead_over(
    log: Arc<dyn CommandLog>,
    clusters: (FakeCluster, FakeCluster),
    settings: RouteSettings,
) -> Fleet {
    lead_as(LeaderConfig::default(), log, clusters, settings).await
}

/// The same, as a mirror's leader: another mirror may run under its group.
pub async fn lead_mirror(clusters: (FakeCluster, FakeCluster), settings: RouteSettings) -> Fleet {
    let config = LeaderConfig { is_mirror: true, ..LeaderConfig::default() };
    lead_as(config, SlowLog::new(), clusters, settings).await
}

pub async fn lead_as(
    config: LeaderConfig,
    log: Arc<dyn CommandLog>,
    clusters: (FakeCluster, FakeCluster),
    settings: RouteSettings,
) -> Fleet {
    lead_with(access(&clusters), config, log, clusters, settings).await
}

pub fn access((source, target): &(FakeCluster, FakeCluster)) -> Arc<dyn ClusterAccess> {
    let named = |name: &str| ClusterName::new(name).unwrap();
    let clients = FakeClients::new([(named("source"), source.clone()), (named("target"), target.clone())]);
    Arc::new(clients)
}

pub async fn lead_with(
    access: Arc<dyn ClusterAccess>,
    config: LeaderConfig,
    log: Arc<dyn CommandLog>,
    (source, target): (FakeCluster, FakeCluster),
    settings: RouteSettings,
) -> Fleet {
    let named = |name: &str| ClusterName::new(name).unwrap();
    let (dialer, net) = in_process();
    let leader = Leader::start(log, Box::new(net), access, config).await.unwrap();
    let handle = leader.handle();
    for name in ["source", "target"] {
        let cluster = ClusterConfig { name: named(name), properties: ClientProperties::default() };
        handle.propose("test", Command::AddCluster(cluster)).await.unwrap();
    }
    if !handle.state().routes().contains_key(&route()) {
        handle.propose("test", Command::AddRoute { route: route(), settings }).await.unwrap();
    }
    Fleet { source, target, handle, dialer, rates: Rates::default(), _leader: leader }
}

/// An offset as an earlier owner left it.
pub fn stored(source: TopicId, target: TopicId, epoch: u64) -> GroupOffset {
    let owner = Owner { epoch: Epoch(epoch), session: SessionId::from_number(1) };
    let identity = Identity {
        fleet: FleetId::new("f").unwrap(),
        route_incarnation: Revision(5),
        source_topic_id: source,
        target_topic_id: target,
        owner,
    };
    let offset = CommittedOffset::new(Position::at(NextOffset(7)), CommittedBy::Us(identity));
    GroupOffset { next_offset: NextOffset(7), leader_epoch: None, metadata: offset.metadata() }
}

impl Fleet {
    pub async fn worker(&self, number: u128) -> Worker {
        self.worker_as(number, 0, Weight::ONE).await
    }

    /// The same worker, started so many times before, with a weight.
    pub async fn worker_as(&self, number: u128, starts: u128, weight: Weight) -> Worker {
        let session = SessionId::from_number(100 * (starts + 1) + number);
        self.join(Hello { weight, ..hello(&format!("w{number}"), session) }).await
    }

    /// A worker that presents itself so.
    pub async fn join(&self, hello: Hello) -> Worker {
        let (link, session) = (self.dialer.dial().await.unwrap(), hello.session);
        link.send(Up::Hello(hello)).await.unwrap();
        let (snapshot, refused) = (Arc::new(Mutex::new(None)), Arc::new(Mutex::new(None)));
        let task = tokio::spawn(work(link, snapshot.clone(), refused.clone(), self.rates.clone()));
        Worker { session, snapshot, refused, task }
    }

    #[track_caller]
    pub fn until(&self, condition: impl Fn(&State) -> bool) -> impl Future<Output = ()> {
        let handle = self.handle.clone();
        let caller = std::panic::Location::caller();
        async move {
            let met = timeout(Duration::from_secs(60), handle.wait_until(condition)).await;
            met.unwrap_or_else(|_| panic!("not within a minute, {caller}: {:#?}", *handle.state()));
        }
    }

    /// The revision after the first checkpoint. From then on, a quiet fleet proposes nothing.
    pub async fn settled_revision(&self) -> Revision {
        while self.handle.state().routes()[&route()].source_seen.is_none() {
            sleep(Duration::from_millis(100)).await;
        }
        self.handle.state().revision()
    }

    pub async fn until_all_assigned(&self, partitions: usize) {
        let assigned = move |state: &State| {
            state.partitions().values().filter(|row| matches!(row.assignment, AssignmentState::Assigned { .. })).count()
                == partitions
                && state.partitions().len() == partitions
        };
        self.until(assigned).await;
        sleep(Duration::from_millis(500)).await;
        assert!(assigned(&self.handle.state()), "it did not stay so");
    }

    pub fn owners(&self) -> BTreeMap<RoutePartition, (SessionId, Epoch)> {
        let state = self.handle.state();
        state.partitions().iter().filter_map(|(id, row)| Some((id.clone(), row.assignment.owner()?))).collect()
    }

    pub fn owned_by(&self, worker: &Worker) -> usize {
        self.owners().values().filter(|(owner, _)| *owner == worker.session).count()
    }

    pub fn topic_state(&self, name: &str) -> TopicState {
        self.handle.state().topic_state(&route(), &topic(name)).unwrap()
    }

    /// The kinds of the errors behind the conditions with this code.
    pub fn request_errors(&self, code: Code) -> Vec<ErrorKind> {
        let conditions = self.handle.conditions(&self.handle.state()).into_iter().filter(|one| one.code == code);
        conditions.map(|one| one.request_error.unwrap().kind).collect()
    }

    pub fn event_texts(&self, kind: EventKind) -> Vec<String> {
        let state = self.handle.state();
        let events = state.events().into_iter().filter(|event| event.event.kind == kind);
        events.map(|event| event.event.text.clone()).collect()
    }
}

impl Worker {
    pub fn grants(&self) -> Vec<(RoutePartition, Epoch)> {
        let snapshot = self.snapshot.lock();
        let grants = snapshot.iter().flat_map(|snapshot| &snapshot.grants);
        grants.map(|grant| (grant.partition.clone(), grant.epoch)).collect()
    }

    pub fn stop(&self) {
        self.task.abort();
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stop();
    }
}

async fn work(
    mut link: common::net::LeaderLink,
    latest: Arc<Mutex<Option<Arc<Snapshot>>>>,
    refused: Arc<Mutex<Option<String>>>,
    rates: Rates,
) {
    let (mut inventory, mut granted) = (Inventory::default(), BTreeMap::new());
    loop {
        if link.send(Up::Inventory(inventory.clone())).await.is_err() {
            return;
        }
        let message = loop {
            match timeout(Duration::from_secs(1), link.receive()).await {
                Ok(message) => break message,
                Err(_) => {
                    let progress = copied(&inventory, &rates.lock(), &mut granted);
                    for up in [Up::Heartbeat(Heartbeat::default()), Up::Progress(progress)] {
                        if link.send(up).await.is_err() {
                            return;
                        }
                    }
                }
            }
        };
        match message {
            Ok(Down::Snapshot(snapshot)) => {
                let running = |grant: &common::assignment::Grant| Running {
                    partition: grant.partition.clone(),
                    epoch: grant.epoch,
                    phase: Phase::Copying,
                };
                inventory = Inventory {
                    applied: snapshot.version,
                    running: snapshot.grants.iter().map(running).collect(),
                    ..Inventory::default()
                };
                *latest.lock() = Some(snapshot);
            }
            Ok(Down::Renewed(_)) => {}
            Ok(Down::Refused(refusal)) => *refused.lock() = Some(refusal.text),
            Err(_) => return,
        }
    }
}

/// How far each is by now, of those that bring something.
fn copied(
    inventory: &Inventory,
    rates: &BTreeMap<RoutePartition, u64>,
    granted: &mut BTreeMap<(RoutePartition, Epoch), Instant>,
) -> Vec<Progress> {
    let progress = |Running { partition, epoch, .. }: &Running| {
        let begun = granted.entry((partition.clone(), *epoch)).or_insert_with(Instant::now);
        let bytes = rates.get(partition)? * begun.elapsed().as_secs();
        Some(Progress {
            next_offset: Some(NextOffset(0)),
            stored_offset: i64::try_from(bytes / 100).ok().map(NextOffset),
            records: bytes / 100,
            bytes,
            ..Progress::unknown(partition.clone(), *epoch)
        })
    };
    inventory.running.iter().filter_map(progress).collect()
}
