//! Tests a session with an engine that only records calls, over an in-process connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::assignment::{Grant, Inventory, Phase, Renewal, Running, Snapshot, UncleanRelease, Version};
use common::config::{ClientProperties, ClusterConfig, RouteConfig};
use common::ids::{
    ClusterName, ControllerEpoch, Epoch, FleetId, FleetIncarnation, Partition, PoolName, Revision, RouteName,
    RoutePartition, SessionId, TopicId, TopicName, WorkerId,
};
use common::net::{WorkerLink, in_process};
use common::offsets::StartPosition;
use common::weight::Weight;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use super::*;
use crate::Dialing;
use crate::engine::{Expected, Status};
use crate::host::ThisHost;

/// Starts partitions at once. Releases them at once, or when the test requests it.
#[derive(Default)]
struct FakeEngine {
    running: Mutex<BTreeMap<RoutePartition, Status>>,
    changed: Notify,
    slow_release: bool,
}

impl FakeEngine {
    fn release(&self, partition: &RoutePartition) {
        self.running.lock().remove(partition);
        self.changed.notify_one();
    }
}

impl Engine for FakeEngine {
    fn start(&self, _route: &Arc<RouteConfig>, grant: Grant) -> Result<(), kafka_core::error::Error> {
        let running = Running { partition: grant.partition.clone(), epoch: grant.epoch, phase: Phase::Copying };
        let status = Status { running, stopping: false, progress: None, caught_up_at: None };
        let before = self.running.lock().insert(grant.partition, status);
        assert!(before.is_none(), "started beside itself");
        self.changed.notify_one();
        Ok(())
    }

    fn stop(&self, partition: &RoutePartition, _deadline: Instant) {
        if !self.slow_release {
            self.release(partition);
        } else if let Some(status) = self.running.lock().get_mut(partition) {
            status.stopping = true;
        }
    }

    fn statuses(&self) -> Vec<Status> {
        self.running.lock().values().cloned().collect()
    }

    async fn changed(&self) {
        self.changed.notified().await;
    }

    async fn panicked_thread(&self) -> String {
        std::future::pending().await
    }

    fn unclean_releases(&self) -> Vec<UncleanRelease> {
        Vec::new()
    }

    fn prepare(&self, _wanted: &[(&RouteConfig, &Grant)], _expected: &[Expected], _deadline: Instant) {}

    fn is_preparing(&self) -> bool {
        false
    }
}

struct Leader {
    links: mpsc::Sender<WorkerLink>,
    addresses: watch::Sender<Vec<String>>,
}

impl Dial for Leader {
    fn dial(&mut self) -> Dialing<'_> {
        Box::pin(async move {
            let (up, down) = in_process();
            self.links.send(down).await.map_err(|_| Closed)?;
            Ok(up)
        })
    }

    fn update_addresses(&mut self, controllers: &[String]) {
        self.addresses.send_replace(controllers.to_vec());
    }
}

const SESSION: SessionId = SessionId::from_number(7);

fn partition(number: u32) -> RoutePartition {
    let topic = TopicName::new("t").expect("legal");
    RoutePartition { route: RouteName::new("r").expect("legal"), topic, partition: Partition(number) }
}

fn snapshot(revision: u64, session: SessionId, grants: &[(u32, u64)]) -> Down {
    snapshot_of("f", revision, session, grants)
}

fn snapshot_of(fleet: &str, revision: u64, session: SessionId, grants: &[(u32, u64)]) -> Down {
    let cluster =
        |name| ClusterConfig { name: ClusterName::new(name).expect("legal"), properties: ClientProperties::default() };
    let route = RouteConfig {
        name: RouteName::new("r").expect("legal"),
        fleet: FleetId::new("f").expect("legal"),
        incarnation: Revision(1),
        offsets_since: Revision(1),
        source: cluster("s"),
        target: cluster("t"),
        group: "g".to_owned(),
        options: Default::default(),
        engine: common::config::Engine::Records,
        accept_foreign_offsets: false,
        commit_interval: Duration::from_secs(1),
        left_out: None,
        tags_copies: false,
        recovers: None,
        last_switch: Some(Revision(1)),
        consistency: None,
    };
    let grant = |(number, epoch): &(u32, u64)| Grant {
        partition: partition(*number),
        epoch: Epoch(*epoch),
        target_topic: TopicName::new("t").expect("legal"),
        source_topic_id: TopicId::NONE,
        target_topic_id: TopicId::NONE,
        start: StartPosition::Earliest,
        noted_offset: None,
        accept_foreign_offset: false,
        filter: None,
        is_rolling: false,
    };
    let incarnation = FleetIncarnation(1);
    let version = Version { incarnation, controller_epoch: ControllerEpoch(1), revision: Revision(revision) };
    Down::Snapshot(Arc::new(Snapshot {
        expected: Vec::new(),
        known_clusters: common::known_clusters::KnownClusters::NONE,
        session,
        fleet: FleetId::new(fleet).expect("legal"),
        version,
        routes: vec![route],
        grants: grants.iter().map(grant).collect(),
    }))
}

struct Rig {
    engine: Arc<FakeEngine>,
    links: mpsc::Receiver<WorkerLink>,
    shutdown: CancellationToken,
    unready_reason: watch::Sender<Option<String>>,
    lease: Arc<Lease>,
    addresses: watch::Receiver<Vec<String>>,
    session: tokio::task::JoinHandle<Result<SessionEnd, RunError>>,
}

fn rig(engine: FakeEngine) -> Rig {
    let engine = Arc::new(engine);
    let (sender, links) = mpsc::channel(4);
    let (address_sender, addresses) = watch::channel(Vec::new());
    let shutdown = CancellationToken::new();
    let hello = Hello {
        worker: WorkerId::new("w").expect("legal"),
        session: SESSION,
        address: "here".to_owned(),
        software: "0".to_owned(),
        weight: Weight::default(),
        rack: None,
        pool: PoolName::default(),
        fleet: None,
    };
    let for_session = engine.clone();
    let stop = shutdown.clone();
    let lease = Arc::new(Lease::new(Moment::now()));
    let unready_reason = watch::channel(Some("starting".to_owned())).0;
    let its_lease = lease.clone();
    let session_unready_reason = unready_reason.clone();
    let session = tokio::spawn(async move {
        let supervisor = Supervisor::new(for_session.clone(), SESSION);
        let engine = for_session.as_ref();
        let lease = its_lease.as_ref();
        let unready_reason = &session_unready_reason;
        Session {
            hello,
            engine,
            supervisor,
            host: &ThisHost,
            lease,
            unready_reason,
            shutdown: stop,
            rates: &Default::default(),
        }
        .run(&mut Leader { links: sender, addresses: address_sender })
        .await
    });
    Rig { engine, links, shutdown, unready_reason, lease, addresses, session }
}

/// A leader that acknowledges each heartbeat until the link closes, then returns the link.
fn renewing(mut link: WorkerLink, count: u64) -> tokio::task::JoinHandle<WorkerLink> {
    tokio::spawn(async move {
        while let Ok(message) = link.receive().await {
            let Up::Heartbeat(heartbeat) = message else { continue };
            link.send(Down::Renewed(renewal(heartbeat.number)));
            if heartbeat.number >= count {
                break;
            }
        }
        link
    })
}

fn renewal(heartbeat: u64) -> Renewal {
    let controllers = vec!["added:7401".to_owned()];
    Renewal {
        shares: Default::default(),
        sent_ms: 0,
        heartbeat,
        every: Duration::from_secs(1),
        lease: Duration::from_secs(5),
        progress_every: DEFAULT_PROGRESS_INTERVAL,
        controllers,
    }
}

/// A session that runs one partition under epoch 1, and the leader's end of its connection.
async fn copying(engine: FakeEngine) -> (Rig, WorkerLink) {
    let mut rig = rig(engine);
    let mut link = rig.links.recv().await.expect("dialled");
    link.send(snapshot(5, SESSION, &[(0, 1)]));
    runs(&mut link, &[(0, 1)]).await;
    (rig, link)
}

/// The next inventory. Skips other messages.
async fn inventory(link: &mut WorkerLink) -> Inventory {
    loop {
        if let Up::Inventory(inventory) = link.receive().await.expect("connected") {
            return inventory;
        }
    }
}

/// Waits for an inventory with these partitions under these epochs.
async fn runs(link: &mut WorkerLink, expected: &[(u32, u64)]) -> Inventory {
    let expected: Vec<_> = expected.iter().map(|(number, epoch)| (partition(*number), Epoch(*epoch))).collect();
    loop {
        let inventory = inventory(link).await;
        let running: Vec<_> = inventory.running.iter().map(|r| (r.partition.clone(), r.epoch)).collect();
        if running == expected {
            return inventory;
        }
    }
}

#[test]
fn only_a_partition_whose_rolling_switch_begins_or_ends_is_restarted() {
    let engine = Arc::new(FakeEngine { slow_release: true, ..FakeEngine::default() });
    let stopping = || Vec::from_iter(engine.statuses().iter().map(|status| status.stopping));
    let mut supervisor = Supervisor::new(engine.clone(), SESSION);
    let Down::Snapshot(mut snapshot) = snapshot(5, SESSION, &[(0, 1), (1, 1)]) else { panic!("it is a snapshot") };
    supervisor.apply(&snapshot, Instant::now());
    for is_rolling in [true, false] {
        Arc::make_mut(&mut snapshot).grants[0].is_rolling = is_rolling;
        supervisor.apply(&snapshot, Instant::now());
        assert_eq!(stopping(), [true, false]);
        engine.release(&partition(0));
        supervisor.reconcile(Instant::now());
        assert_eq!(stopping(), [false, false]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_begins_with_hello_and_the_inventory() {
    let mut rig = rig(FakeEngine::default());
    let mut link = rig.links.recv().await.expect("dialled");
    assert!(matches!(link.receive().await, Ok(Up::Hello(hello)) if hello.session == SESSION));
    assert!(matches!(link.receive().await, Ok(Up::Inventory(inventory)) if inventory.running.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn a_renewal_contains_the_addresses_of_the_controllers() {
    let mut rig = rig(FakeEngine::default());
    let link = rig.links.recv().await.expect("dialled");
    link.send(Down::Renewed(renewal(0)));
    rig.addresses.wait_for(|addresses| addresses == &renewal(0).controllers).await.expect("the session goes on");
}

#[tokio::test(start_paused = true)]
async fn only_current_snapshots_of_the_session_are_applied() {
    let mut rig = rig(FakeEngine::default());
    let mut link = rig.links.recv().await.expect("dialled");
    link.send(snapshot(5, SESSION, &[(0, 1), (1, 1)]));
    runs(&mut link, &[(0, 1), (1, 1)]).await;
    for stale in [snapshot(4, SESSION, &[]), snapshot(9, SessionId::from_number(8), &[])] {
        link.send(stale);
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!(rig.engine.statuses().len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_epoch_starts_only_after_the_old_one_is_released() {
    let (rig, mut link) = copying(FakeEngine { slow_release: true, ..FakeEngine::default() }).await;
    link.send(snapshot(6, SESSION, &[(0, 2)]));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(rig.engine.statuses()[0].running.epoch, Epoch(1));
    rig.engine.release(&partition(0));
    runs(&mut link, &[(0, 2)]).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_connection_stops_no_partition_and_is_restored() {
    let (mut rig, link) = copying(FakeEngine::default()).await;
    drop(link);
    let mut again = rig.links.recv().await.expect("dialled again");
    assert!(matches!(again.receive().await, Ok(Up::Hello(_))));
    let inventory = inventory(&mut again).await;
    assert_eq!((inventory.running.len(), inventory.applied.revision), (1, Revision(5)));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_releases_and_reports_all_partitions() {
    let (rig, mut link) = copying(FakeEngine::default()).await;
    rig.shutdown.cancel();
    runs(&mut link, &[]).await;
    assert_eq!(rig.session.await.expect("no panic"), Ok(SessionEnd::Shutdown));
}

#[tokio::test(start_paused = true)]
async fn a_refused_worker_releases_everything_and_ends() {
    let ended = end_by(RefusalKind::Fatal).await;
    assert_eq!(ended, Err(RunError::Refused("why".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn an_ended_session_releases_everything_before_a_new_one_begins() {
    assert_eq!(end_by(RefusalKind::SessionEnded).await, Ok(SessionEnd::Expired));
}

async fn end_by(kind: RefusalKind) -> Result<SessionEnd, RunError> {
    let (rig, link) = copying(FakeEngine::default()).await;
    link.send(Down::Refused(Refusal { kind, lease: Duration::from_secs(5), text: "why".to_owned() }));
    let ended = rig.session.await.expect("no panic");
    assert!(rig.engine.statuses().is_empty());
    ended
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_a_used_id_retries_for_one_lease() {
    let mut rig = rig(FakeEngine::default());
    let began = Instant::now();
    let refuse = async {
        while let Some(link) = rig.links.recv().await {
            link.send(Down::Refused(Refusal {
                kind: RefusalKind::InUse,
                lease: Duration::from_secs(5),
                text: "used by x".to_owned(),
            }));
        }
    };
    refuse.await;
    assert_eq!(rig.session.await.expect("no panic"), Err(RunError::InUse("used by x".to_owned())));
    let tried = began.elapsed();
    assert!(tried >= Duration::from_secs(5) && tried < Duration::from_secs(7), "{tried:?}");
}

#[tokio::test(start_paused = true)]
async fn a_worker_leaves_a_leader_without_renewals_and_continues_copying() {
    let (mut rig, link) = copying(FakeEngine::default()).await;
    let silent = renewing(link, 3).await.expect("no panic");
    assert_eq!(*rig.unready_reason.borrow(), None);
    let fell_silent = Instant::now();
    let mut next = rig.links.recv().await.expect("dialled again");
    let waited = fell_silent.elapsed();
    assert!(waited >= Duration::from_secs(2) && waited <= Duration::from_secs(4), "{waited:?}");
    assert!(rig.lease.is_detached(Moment::now()));
    runs(&mut next, &[(0, 1)]).await;
    drop(silent);
}

#[tokio::test(start_paused = true)]
async fn a_slow_release_continues_with_heartbeats_and_times_out() {
    let (rig, mut link) = copying(FakeEngine { slow_release: true, ..FakeEngine::default() }).await;
    rig.shutdown.cancel();
    let mut heartbeats = 0;
    while let Ok(message) = link.receive().await {
        if let Up::Heartbeat(heartbeat) = message {
            heartbeats += 1;
            link.send(Down::Renewed(renewal(heartbeat.number)));
        }
    }
    assert!(heartbeats >= 15, "{heartbeats} heartbeats in {DRAIN_TIMEOUT:?}");
    assert_eq!(rig.session.await.expect("no panic"), Err(RunError::NotReleased(1)));
}

#[tokio::test(start_paused = true)]
async fn a_release_just_before_the_timeout_is_no_failure() {
    let (rig, mut link) = copying(FakeEngine { slow_release: true, ..FakeEngine::default() }).await;
    rig.shutdown.cancel();
    let release_at = Instant::now() + DRAIN_TIMEOUT - RELEASE_CONFIRMATION_TIMEOUT / 2;
    while let Ok(message) = tokio::time::timeout_at(release_at, link.receive()).await {
        if let Up::Heartbeat(heartbeat) = message.expect("connected") {
            link.send(Down::Renewed(renewal(heartbeat.number)));
        }
    }
    rig.engine.release(&partition(0));
    assert_eq!(rig.session.await.expect("no panic"), Ok(SessionEnd::Shutdown));
}

#[tokio::test(start_paused = true)]
async fn a_worker_exits_after_the_leader_has_recorded_its_releases() {
    let (rig, mut link) = copying(FakeEngine::default()).await;
    rig.shutdown.cancel();
    runs(&mut link, &[]).await;
    assert!(!rig.session.is_finished());
    let sent_at = Instant::now();
    link.send(snapshot(6, SESSION, &[]));
    let inventory = runs(&mut link, &[]).await;
    assert_eq!(inventory.applied.revision, Revision(6), "so that the release is confirmed");
    link.send(Down::Renewed(renewal(u64::MAX)));
    assert_eq!(rig.session.await.expect("no panic"), Ok(SessionEnd::Shutdown));
    assert!(sent_at.elapsed() < RELEASE_CONFIRMATION_TIMEOUT / 2);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_before_the_last_inventory_does_not_end_a_shutdown() {
    let (mut rig, mut link) = copying(FakeEngine::default()).await;
    let pause = RELEASE_CONFIRMATION_TIMEOUT / 10;
    rig.shutdown.cancel();
    runs(&mut link, &[]).await;
    while let Ok(message) = timeout(pause, link.receive()).await {
        if let Up::Heartbeat(heartbeat) = message.expect("connected") {
            link.send(Down::Renewed(renewal(heartbeat.number)));
        }
    }

    link.send(snapshot(6, SESSION, &[]));
    assert_eq!(runs(&mut link, &[]).await.applied.revision, Revision(6));
    assert!(timeout(pause, &mut rig.session).await.is_err(), "the leader may not have the inventory yet");
    let Ok(Up::Heartbeat(heartbeat)) = link.receive().await else { panic!("no heartbeat follows the inventory") };
    link.send(Down::Renewed(renewal(heartbeat.number)));
    let end = timeout(pause, rig.session).await.expect("the renewal ends the session");
    assert_eq!(end.expect("no panic"), Ok(SessionEnd::Shutdown));
}

#[tokio::test(start_paused = true)]
async fn an_idle_worker_exits_after_the_leader_has_responded() {
    let mut rig = rig(FakeEngine::default());
    let mut link = rig.links.recv().await.expect("dialled");
    runs(&mut link, &[]).await;
    rig.shutdown.cancel();
    while !matches!(link.receive().await.expect("connected"), Up::Draining) {}
    assert!(matches!(link.receive().await.expect("connected"), Up::Heartbeat(_)));
    let sent_at = Instant::now();
    assert!(!rig.session.is_finished());
    link.send(Down::Renewed(renewal(u64::MAX)));
    assert_eq!(rig.session.await.expect("no panic"), Ok(SessionEnd::Shutdown));
    assert!(sent_at.elapsed() < RELEASE_CONFIRMATION_TIMEOUT / 2);
}

#[tokio::test(start_paused = true)]
async fn another_incarnation_of_a_route_restarts_a_partition_with_the_same_epoch() {
    let mut rig = rig(FakeEngine { slow_release: true, ..FakeEngine::default() });
    let mut link = rig.links.recv().await.expect("dialled");
    link.send(snapshot(57, SESSION, &[(0, 1)]));
    runs(&mut link, &[(0, 1)]).await;
    let Down::Snapshot(mut restored) = snapshot(58, SESSION, &[(0, 1)]) else { panic!("it is one") };
    Arc::make_mut(&mut restored).routes[0].incarnation = Revision(9);
    link.send(Down::Snapshot(restored));
    let is_stopping = || rig.engine.statuses().first().is_some_and(|status| status.stopping);
    while !is_stopping() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    rig.engine.release(&partition(0));
    while rig.engine.statuses().is_empty() || is_stopping() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_joins_another_fleet_only_when_it_copies_nothing() {
    let mut rig = rig(FakeEngine::default());
    let mut link = rig.links.recv().await.expect("dialled");
    link.send(snapshot(57, SESSION, &[(0, 1)]));
    runs(&mut link, &[(0, 1)]).await;
    drop(link);
    for response in [
        snapshot_of("wiped", 3, SESSION, &[]),
        Down::Refused(Refusal { kind: RefusalKind::OtherFleet, lease: Duration::ZERO, text: "no".to_owned() }),
    ] {
        let mut link = rig.links.recv().await.expect("dialled again");
        let Ok(Up::Hello(Hello { fleet: Some(fleet), .. })) = link.receive().await else { panic!("no hello") };
        assert_eq!(fleet.as_str(), "f");
        link.send(response);
        drop(link);
    }
    let mut link = rig.links.recv().await.expect("dialled once more");
    runs(&mut link, &[(0, 1)]).await;
    link.send(snapshot(58, SESSION, &[]));
    runs(&mut link, &[]).await;
    drop(link);
    let link = rig.links.recv().await.expect("dialled again");
    link.send(snapshot_of("wiped", 3, SESSION, &[]));
    assert_eq!(rig.session.await.expect("no panic"), Ok(SessionEnd::Expired));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_read_from_a_closed_connection() {
    let mut rig = rig(FakeEngine::default());
    let link = rig.links.recv().await.expect("dialled");
    // Both happen before the session runs again, so its hello finds a closed connection.
    link.send(Down::Refused(Refusal { kind: RefusalKind::Fatal, lease: Duration::ZERO, text: "no".to_owned() }));
    drop(link);
    assert_eq!(rig.session.await.expect("no panic"), Err(RunError::Refused("no".to_owned())));
}
