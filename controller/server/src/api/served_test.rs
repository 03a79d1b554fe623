//! Runs one controller with its own port and in-memory clusters, and a minimal worker.

use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::{Down, Hello, Inventory, Phase, Progress, Running, Snapshot, Up};
use common::ids::{ClusterName, PoolName, SessionId, WorkerId};
use common::weight::Weight;
use kafka_core::fake::{FakeClients, FakeCluster};
use leader::LeaderConfig;
use model::table::{Command, State, fixtures};
use proto::v1;
use proto::v1::admin_client::AdminClient;
use proto::v1::fleet_client::FleetClient;
use proto::wire::{self, Tcp, Wire};
use raft::{Backup, RaftSettings, restore};
use tempfile::TempDir;
use tls::TlsMode;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Response, Status, Streaming};

use crate::node::{ControllerConfig, RunError, run};

/// The timeout for all waits.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A running controller.
pub struct Served {
    pub address: String,
    pub source: FakeCluster,
    pub target: FakeCluster,
    /// How clients connect.
    pub wire: Arc<dyn Wire>,
    pub readiness: watch::Receiver<Option<String>>,
    shutdown: CancellationToken,
    task: JoinHandle<Result<(), RunError>>,
    dir: TempDir,
}

pub struct Worker {
    pub session: SessionId,
    pub up: mpsc::Sender<v1::WorkerMessage>,
    pub down: Streaming<v1::LeaderMessage>,
}

fn clusters() -> (FakeCluster, FakeCluster) {
    (FakeCluster::new("source-id"), FakeCluster::new("target-id"))
}

/// An address on which nothing listens. Its socket stays bound, so that Linux gives the port to no other test.
fn free_address() -> String {
    let socket = Box::leak(Box::new(tokio::net::TcpSocket::new_v4().unwrap()));
    socket.set_reuseaddr(true).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    socket.local_addr().unwrap().to_string()
}

/// The settings of one of the nodes at these addresses, which are numbered from 1.
pub fn config(node: usize, addresses: &[String], dir: &TempDir) -> ControllerConfig {
    let initial_members = (1..).zip(addresses.iter().cloned()).collect();
    let address = &addresses[node - 1];
    let raft =
        RaftSettings { node: node as u64, dir: dir.path().to_owned(), advertise: address.clone(), initial_members };
    let leader = LeaderConfig { topics_interval: Duration::from_millis(200), ..LeaderConfig::default() };
    ControllerConfig { raft, listen: address.clone(), tls_mode: TlsMode::Open, leader }
}

impl Served {
    /// A ready fleet of one controller. The cluster `alias` is the source cluster under another name.
    pub async fn start() -> Self {
        let mut served = Self::start_in(1, &[free_address()], tempfile::tempdir().unwrap(), clusters());
        served.ready().await;
        served
    }

    /// A ready fleet of one controller that accepts only these connections.
    pub async fn start_behind(tls_mode: TlsMode) -> Self {
        let (dir, (source, target)) = (tempfile::tempdir().unwrap(), clusters());
        let config = ControllerConfig { tls_mode, ..config(1, &[free_address()], &dir) };
        let mut served = Self::start_with(config, dir, source, target);
        served.ready().await;
        served
    }

    /// A ready fleet of one controller, with an empty table that an earlier release has stored.
    pub async fn start_upgraded() -> Self {
        let (dir, (source, target)) = (tempfile::tempdir().unwrap(), clusters());
        let config = config(1, &[free_address()], &dir);
        let mut table = State::new("old".parse().unwrap(), Default::default());
        fixtures::done(&mut table, Command::BeginLeadership);
        restore(&config.raft, Backup::of(table, 1, 1, 1)).unwrap();
        let mut served = Self::start_with(config, dir, source, target);
        served.ready().await;
        served
    }

    /// The first of three controllers. The others do not run.
    pub fn start_alone() -> Self {
        Self::start_in(1, &[(); 3].map(|()| free_address()), tempfile::tempdir().unwrap(), clusters())
    }

    /// A controller that waits until a fleet adds it.
    pub fn start_joining(node: u64) -> Self {
        let (address, dir, (source, target)) = (free_address(), tempfile::tempdir().unwrap(), clusters());
        let mut config = config(1, &[address], &dir);
        (config.raft.node, config.raft.initial_members) = (node, BTreeMap::new());
        Self::start_with(config, dir, source, target)
    }

    /// A ready fleet of three controllers.
    pub async fn start_three() -> Vec<Self> {
        let (addresses, clusters) = ([(); 3].map(|()| free_address()), clusters());
        let start = |node| Self::start_in(node, &addresses, tempfile::tempdir().unwrap(), clusters.clone());
        let mut all: Vec<Self> = (1..=3).map(start).collect();
        for served in &mut all {
            served.ready().await;
        }
        all
    }

    fn start_in(node: usize, addresses: &[String], dir: TempDir, clusters: (FakeCluster, FakeCluster)) -> Self {
        let (source, target) = clusters;
        Self::start_with(config(node, addresses, &dir), dir, source, target)
    }

    fn start_with(config: ControllerConfig, dir: TempDir, source: FakeCluster, target: FakeCluster) -> Self {
        let named = |name: &str, cluster: &FakeCluster| (ClusterName::new(name).unwrap(), cluster.clone());
        let clusters = [named("source", &source), named("target", &target), named("alias", &source)];
        let clients = Arc::new(FakeClients::new(clusters));
        let (sender, readiness) = watch::channel(Some("starting".to_owned()));
        let shutdown = CancellationToken::new();
        let stop = shutdown.clone();
        let address = config.listen.clone();
        let task = tokio::spawn(async move { run(config, clients, &sender, None, stop).await });
        Self { address, source, target, wire: Arc::new(Tcp), readiness, shutdown, task, dir }
    }

    async fn ready(&mut self) {
        let ready = timeout(TIMEOUT, self.readiness.wait_for(Option::is_none)).await.is_ok_and(|seen| seen.is_ok());
        let missing = self.readiness.borrow().clone();
        assert!(ready, "not ready: {missing:?}");
    }

    /// A ready fleet with clusters and a route, but nothing to copy.
    pub async fn with_route() -> Self {
        let served = Self::start().await;
        let mut admin = served.admin().await;
        for name in ["source", "target"] {
            admin.add_cluster(add_cluster(name)).await.unwrap();
        }
        admin.add_route(add_route("r")).await.unwrap();
        served
    }

    /// A ready fleet with a worker, and the snapshot that grants it topic `orders` with one partition.
    pub async fn with_granted_topic() -> (Self, Worker, Arc<Snapshot>) {
        let served = Self::with_route().await;
        served.source.create_topic("orders", 1);
        served.admin().await.add_topic(add_topic("orders")).await.unwrap();
        let mut worker = served.worker("w1").await;
        let snapshot = worker.granted().await;
        (served, worker, snapshot)
    }

    /// Stops it and waits for its end.
    pub async fn stop(self) -> (String, TempDir, FakeCluster, FakeCluster) {
        self.shutdown.cancel();
        timeout(TIMEOUT, self.task).await.expect("it stops").unwrap().unwrap();
        (self.address, self.dir, self.source, self.target)
    }

    /// Stops the only controller and starts it again with the same address and directory.
    pub async fn restart(self) -> Self {
        let (address, dir, source, target) = self.stop().await;
        let mut served = Self::start_in(1, &[address], dir, (source, target));
        served.ready().await;
        served
    }

    async fn channel(&self) -> Channel {
        let endpoint = Channel::from_shared(format!("http://{}", self.address)).unwrap();
        until(|| async { wire::connect(&self.wire, &endpoint).await.ok() }).await
    }

    pub async fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channel().await).max_decoding_message_size(proto::MESSAGE_BYTES_MAX)
    }

    /// The status without the warning of a slow disk, which depends on the other work of the machine.
    pub async fn status(&self) -> v1::GetStatusReply {
        let mut status = self.admin().await.get_status(v1::GetStatusRequest {}).await.unwrap().into_inner();
        status.problems.retain(|problem| !problem.what.contains("to sync a write"));
        status
    }

    pub async fn raw(&self) -> Channel {
        self.channel().await
    }

    /// Connects without sending a message.
    pub async fn attach(&self) -> Result<(mpsc::Sender<v1::WorkerMessage>, Streaming<v1::LeaderMessage>), Status> {
        let mut fleet = FleetClient::new(self.channel().await);
        let (up, messages) = mpsc::channel(16);
        let down = fleet.attach(ReceiverStream::new(messages)).await?.into_inner();
        Ok((up, down))
    }

    /// A worker that has sent its hello and has no partitions.
    pub async fn worker(&self, id: &str) -> Worker {
        let (up, down) = self.attach().await.unwrap();
        let session = SessionId::generate();
        let worker = WorkerId::new(id).unwrap();
        let (address, software, weight) = ("here:1".into(), "1.2".into(), Weight::try_from(3).unwrap());
        let pool = PoolName::default();
        let hello = Hello { worker, session, address, software, weight, pool, rack: None, fleet: None };
        let worker = Worker { session, up, down };
        worker.say(Up::Hello(hello)).await;
        worker.say(Up::Inventory(Inventory::default())).await;
        worker
    }

    /// All events so far.
    pub async fn events(&self) -> Vec<v1::Event> {
        let request = v1::ListEventsRequest::default();
        let mut stream = self.admin().await.list_events(request).await.unwrap().into_inner();
        let mut events = Vec::new();
        while let Some(event) = stream.message().await.unwrap() {
            events.push(event);
        }
        events
    }

    /// Waits until a worker is listed as expected, and returns it.
    pub async fn listed_worker(&self, is_expected: impl Fn(&v1::Worker) -> bool) -> v1::Worker {
        let admin = self.admin().await;
        until(|| async {
            let listed = admin.clone().list_workers(v1::ListWorkersRequest::default()).await;
            listed.unwrap().into_inner().workers.into_iter().find(&is_expected)
        })
        .await
    }

    /// Waits until the only row of the assignment table is as expected, and returns it.
    pub async fn assignment(&self, is_expected: impl Fn(&v1::Assignment) -> bool) -> v1::Assignment {
        let admin = self.admin().await;
        until(|| async {
            let listed = admin.clone().list_assignments(v1::ListAssignmentsRequest::default()).await;
            let rows = listed.unwrap().into_inner().assignments;
            rows.into_iter().find(&is_expected)
        })
        .await
    }
}

impl Worker {
    pub async fn say(&self, message: Up) {
        self.up.send(message.into()).await.unwrap();
    }

    /// The next snapshot with a grant.
    pub async fn granted(&mut self) -> Arc<Snapshot> {
        self.next_snapshot(|snapshot| !snapshot.grants.is_empty()).await
    }

    /// Reports that it has connected to the brokers of its expected partitions.
    pub async fn prepare(&mut self) {
        let snapshot = self.next_snapshot(|snapshot| !snapshot.expected.is_empty()).await;
        self.run(&snapshot, Phase::Copying).await;
    }

    async fn next_snapshot(&mut self, is_wanted: fn(&Snapshot) -> bool) -> Arc<Snapshot> {
        let next = async {
            loop {
                let message = self.down.message().await.unwrap().expect("the stream goes on");
                match Down::try_from(message).unwrap() {
                    Down::Snapshot(snapshot) if is_wanted(&snapshot) => return snapshot,
                    Down::Snapshot(_) | Down::Renewed(_) => {}
                    Down::Refused(refusal) => panic!("refused: {refusal:?}"),
                }
            }
        };
        timeout(TIMEOUT, next).await.expect("a snapshot comes")
    }

    /// Reports that all granted partitions run in this phase.
    pub async fn run(&self, snapshot: &Snapshot, phase: Phase) {
        let running = snapshot.grants.iter().map(|grant| Running {
            partition: grant.partition.clone(),
            epoch: grant.epoch,
            phase: phase.clone(),
        });
        self.say(Up::Inventory(Inventory {
            applied: snapshot.version,
            running: running.collect(),
            ..Inventory::default()
        }))
        .await;
    }

    pub async fn report(&self, progress: Progress) {
        self.say(Up::Progress(vec![progress])).await;
    }

    /// Waits for the end of the stream and returns it.
    pub async fn end(&mut self) -> Result<(), Status> {
        end(&mut self.down).await
    }
}

/// How a stream ended.
pub async fn end<T>(stream: &mut Streaming<T>) -> Result<(), Status> {
    let end = async {
        while stream.message().await?.is_some() {}
        Ok(())
    };
    timeout(TIMEOUT, end).await.expect("the stream ends")
}

/// Repeats a request until it succeeds.
pub async fn until<T, F: Future<Output = Option<T>>>(poll: impl Fn() -> F) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll().await {
            return value;
        }
        assert!(Instant::now() < deadline, "not within {TIMEOUT:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

pub fn context() -> Option<v1::RequestContext> {
    Some(v1::RequestContext { request_id: ulid::Ulid::generate().to_string(), actor: "me@here".into() })
}

pub fn cluster(name: &str, properties: &[(&str, &str)]) -> v1::AddClusterRequest {
    let properties: HashMap<String, String> =
        properties.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    v1::AddClusterRequest { context: context(), cluster: Some(v1::Cluster { name: name.into(), properties }) }
}

pub fn add_cluster(name: &str) -> v1::AddClusterRequest {
    cluster(name, &[("bootstrap.servers", "localhost:1")])
}

pub fn add_route(name: &str) -> v1::AddRouteRequest {
    let (source, target) = ("source".into(), "target".into());
    v1::AddRouteRequest { context: context(), name: name.into(), source, target, ..Default::default() }
}

pub fn add_topic(topic: &str) -> v1::AddTopicRequest {
    v1::AddTopicRequest { context: context(), route: "r".into(), topic: topic.into(), ..Default::default() }
}

pub fn revision(reply: Response<v1::ChangeReply>) -> u64 {
    reply.into_inner().revision
}

pub fn by_name<T>(rows: Vec<T>, name: impl Fn(&T) -> String) -> BTreeMap<String, T> {
    rows.into_iter().map(|row| (name(&row), row)).collect()
}

#[test]
fn a_busy_leader_stays_and_one_that_hangs_is_replaced() {
    let runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let runtimes = [(); 3].map(|()| runtime());
    let addresses = [(); 3].map(|()| free_address());
    let all = [1_usize, 2, 3].map(|node| {
        let _entered = runtimes[node - 1].enter();
        Served::start_in(node, &addresses, tempfile::tempdir().unwrap(), clusters())
    });
    runtime().block_on(async {
        // A controller can be ready before the first election, and the epoch of a follower can be outdated.
        let (leader, before) = until(|| async {
            for (index, served) in all.iter().enumerate() {
                let status = served.status().await;
                if status.led && status.controllers.iter().filter(|one| one.role == "follower").count() == 2 {
                    return Some((index, status));
                }
            }
            None
        })
        .await;
        // Longer than the lease and an election.
        let busy = async { std::thread::sleep(Duration::from_millis(2_500)) };
        runtimes[leader].spawn(busy).await.unwrap();
        assert_eq!(all[leader].status().await.controller_epoch, before.controller_epoch);

        let (resume, resumed) = std::sync::mpsc::sync_channel::<()>(1);
        runtimes[leader].spawn(async move { resumed.recv() });
        let follower = &all[(leader + 1) % all.len()];
        until(|| async {
            let mut admin = follower.admin().await;
            let response = timeout(Duration::from_secs(4), admin.get_status(v1::GetStatusRequest {})).await;
            let status = response.ok()?.ok()?.into_inner();
            (status.controller_epoch > before.controller_epoch).then_some(())
        })
        .await;
        drop(resume);
        for served in all {
            served.stop().await;
        }
    });
}
