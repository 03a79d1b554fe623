use std::sync::Arc;

use common::config::{ClientProperties, ClusterConfig};
use common::identity::Identity;
use common::ids::{ClusterName, Epoch, FleetId, Revision};
use common::offsets::Position;
use kafka_core::client::Clients;
use kafka_core::fake::{FakeClients, FakeCluster};
use tokio::time::advance;

use super::*;
use crate::routes::topics::loops::announcement;

const GROUP: &str = "theirs";

/// Our target cluster with topic `t`, ours and theirs; theirs has copied up to an offset.
struct Scene {
    target: FakeCluster,
    admin: Arc<dyn ClusterAdmin>,
    ids: TopicIds,
    opposite: Opposite,
}

fn topic() -> TopicName {
    TopicName::new("t").unwrap()
}

fn session(number: u128) -> SessionId {
    SessionId::from_number(number << 100)
}

impl Scene {
    fn new() -> Self {
        let target = FakeCluster::new("target");
        let ids = BySide { source: TopicId(uuid::Uuid::from_u128(1)), target: target.create_topic("t", 1) };
        let name = ClusterName::new("target").unwrap();
        let config = ClusterConfig { name: name.clone(), properties: ClientProperties::default() };
        let admin = FakeClients::new([(name, target.clone())]).admin(&config).unwrap();
        Self { admin, target, ids, opposite: Opposite::default() }
    }

    /// The other copier, session 5, stores an offset of the topic it reads here.
    fn they_store(&self, next_offset: i64) {
        self.store_as(session(5), next_offset);
    }

    /// We announce the topic under a session.
    fn announce(&mut self, ours: u128) {
        self.opposite = Opposite::new(Some(announcement::session(session(ours))));
        self.opposite.announced(BTreeSet::from([topic()]));
    }

    fn store_as(&self, session: SessionId, next_offset: i64) {
        let identity = Identity {
            fleet: FleetId::new("mirror").unwrap(),
            route_incarnation: Revision(3),
            source_topic_id: self.ids.target,
            target_topic_id: self.ids.source,
            owner: Owner { epoch: Epoch(1), session },
        };
        let position = Position::at(NextOffset(next_offset));
        let metadata = CommittedOffset::new(position, CommittedBy::Us(identity)).metadata();
        let offset = GroupOffset { next_offset: position.next_offset, leader_epoch: None, metadata };
        self.target.set_group_offset(GROUP, "t", 0, offset);
    }

    fn search(&mut self) {
        let topics = BTreeMap::from([(topic(), (self.ids.source, self.ids.target))]);
        self.opposite.search(&Cluster::from(&self.target), topics, &BTreeSet::new(), Instant::now()).unwrap();
    }

    fn judge(&mut self, session: Option<SessionId>) -> &'static str {
        match self.opposite.judge(&topic(), session, Instant::now()) {
            Verdict::Clear => "clear",
            Verdict::Unchecked => "unchecked",
            Verdict::Respond => "answer",
            Verdict::Unknown => "unknown",
            Verdict::Conflict(group) => {
                assert_eq!(group, GROUP);
                "conflict"
            }
        }
    }
}

/// The example of the module comment.
#[tokio::test(start_paused = true)]
async fn a_topic_that_has_started_beside_an_idle_copier_waits_from_its_next_commit_to_its_end() {
    let mut scene = Scene::new();
    for _ in 0..9 {
        scene.target.append_text("t", 0, "k", "v", 0);
    }
    scene.they_store(7);
    scene.search();
    assert_eq!(scene.judge(None), "unknown");
    advance(Duration::from_millis(1_500)).await;
    assert_eq!(scene.judge(None), "clear");
    advance(Duration::from_millis(500)).await;
    scene.they_store(8);
    scene.opposite.watch(&*scene.admin);
    assert_eq!(scene.judge(Some(session(6))), "conflict");
    advance(Duration::from_secs(30)).await;
    scene.opposite.forget_ended(&*scene.admin, Instant::now());
    assert_eq!(scene.judge(None), "clear");
}

#[tokio::test(start_paused = true)]
async fn offsets_that_an_ended_copier_left_are_no_conflict() {
    let mut scene = Scene::new();
    scene.search();
    assert_eq!(scene.judge(None), "clear", "there is nobody");
    let mut scene = Scene::new();
    scene.they_store(7);
    scene.search();
    assert_eq!(scene.judge(None), "unknown");
    advance(COMMIT_TIMEOUT).await;
    assert!(!scene.opposite.watch(&*scene.admin));
    assert_eq!((scene.judge(None), scene.opposite.is_watching()), ("clear", true));
}

#[tokio::test(start_paused = true)]
async fn a_topic_waits_for_a_copier_whose_offsets_move_until_it_leaves_records_uncopied() {
    let mut scene = Scene::new();
    scene.they_store(0);
    scene.search();
    scene.they_store(1);
    assert!(scene.opposite.watch(&*scene.admin));
    assert_eq!(scene.judge(None), "conflict");
    scene.target.append_text("t", 0, "k", "v", 0);
    advance(ENDED_AFTER).await;
    scene.opposite.forget_ended(&*scene.admin, Instant::now());
    assert_eq!(scene.judge(None), "conflict", "all is copied, so it may live");
    scene.target.append_text("t", 0, "k", "v", 0);
    scene.opposite.forget_ended(&*scene.admin, Instant::now());
    assert_eq!(scene.judge(None), "clear");
}

#[tokio::test(start_paused = true)]
async fn of_two_that_run_the_newer_session_waits_and_the_older_one_only_if_the_other_does_not() {
    for (ours, at_once, later) in [(6, "conflict", "conflict"), (4, "clear", "conflict")] {
        let mut scene = Scene::new();
        scene.they_store(0);
        scene.search();
        scene.they_store(1);
        scene.opposite.watch(&*scene.admin);
        assert_eq!(scene.judge(Some(session(ours))), at_once);
        advance(YIELD_TIMEOUT).await;
        assert_eq!(scene.judge(Some(session(ours))), at_once, "the other one has stopped");
        scene.they_store(2);
        scene.opposite.watch(&*scene.admin);
        assert_eq!(scene.judge(Some(session(ours))), later);
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_that_have_announced_the_older_one_starts_and_the_newer_one_sees_its_claim() {
    for (ours, expected) in [(4, "clear"), (6, "unknown")] {
        let mut scene = Scene::new();
        scene.store_as(announcement::session(session(5)), 0);
        scene.announce(ours);
        scene.search();
        assert_eq!(scene.judge(None), "unknown");
        advance(CLAIM_TIMEOUT).await;
        assert_eq!(scene.judge(None), expected);
        scene.search();
        scene.they_store(0);
        scene.search();
        assert_eq!(scene.judge(None), "conflict", "a known copier is read although no search is due");
    }
}

#[tokio::test(start_paused = true)]
async fn a_copier_that_runs_answers_each_announcement_once_and_continues() {
    let mut scene = Scene::new();
    scene.search();
    for theirs in [5, 7] {
        scene.store_as(announcement::session(session(theirs)), 0);
        scene.search();
        assert_eq!([(); 2].map(|()| scene.judge(Some(session(6)))), ["answer", "clear"]);
        advance(YIELD_TIMEOUT).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_search_does_not_clear_an_announced_topic() {
    let mut scene = Scene::new();
    scene.announce(4);
    scene.target.set_unreachable(true);
    let topics = BTreeMap::from([(topic(), (scene.ids.source, scene.ids.target))]);
    scene.opposite.search(&Cluster::from(&scene.target), topics, &BTreeSet::new(), Instant::now()).unwrap_err();
    assert_eq!(scene.judge(None), "unknown");
    advance(COMPLETE_SEARCH_TIMEOUT).await;
    assert_eq!(scene.judge(None), "unchecked");
    scene.target.set_unreachable(false);
    scene.search();
    assert_eq!(scene.judge(None), "clear");
}
