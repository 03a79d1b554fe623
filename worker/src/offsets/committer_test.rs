//! Tests the order of a committer's checks and commits, on in-memory clusters.

use common::assignment::Renewal;
use common::config::{ClientProperties, ClusterConfig};
use common::ids::{ClusterName, Epoch, FleetId, Partition, Revision, RouteName, RoutePartition};
use common::offsets::StartPosition;
use kafka::client::Clients;
use kafka::client::admin::GroupMember;
use kafka::client::offsets::OffsetStore;
use kafka::client::record::Slot;
use kafka::fake::{CommitFault, FakeClients, FakeCluster};

use super::*;

struct Rig {
    source: FakeCluster,
    target: FakeCluster,
    clients: FakeClients,
}

fn cluster(name: &str) -> ClusterConfig {
    ClusterConfig { name: ClusterName::new(name).expect("legal"), properties: ClientProperties::default() }
}

impl Rig {
    fn new() -> Self {
        let (source, target) = (FakeCluster::new("source"), FakeCluster::new("target"));
        source.create_topic("t", 2);
        target.create_topic("t", 2);
        for number in 0..10 {
            source.append_text("t", 0, "key", &number.to_string(), 1_000 + number);
        }
        let named = |name| ClusterName::new(name).expect("legal");
        let clients = FakeClients::new([(named("source"), source.clone()), (named("target"), target.clone())]);
        Self { source, target, clients }
    }

    fn committer(&self, session: u128) -> Committer {
        let route = RouteConfig {
            name: RouteName::new("r").expect("legal"),
            fleet: FleetId::new("f").expect("legal"),
            incarnation: Revision(1),
            offsets_since: Revision(1),
            source: cluster("source"),
            target: cluster("target"),
            group: "g".to_owned(),
            options: Default::default(),
            engine: common::config::Engine::Records,
            accept_foreign_offsets: false,
            commit_interval: Duration::from_secs(1),
            left_out: None,
        };
        let source = self.clients.admin(&route.source).expect("known");
        let target = self.clients.admin(&route.target).expect("known");
        let offsets = self.clients.offsets(&route.source, "g").expect("known");
        let lease = Arc::new(Lease::new(Moment::now()));
        Committer::new(route, SessionId::from_number(session), lease, source, target, offsets)
    }

    fn question(&self, epoch: u64, start: StartPosition, ask: Ask) -> Question {
        let topic = TopicName::new("t").expect("legal");
        let route = RouteName::new("r").expect("legal");
        let grant = Grant {
            partition: RoutePartition { route, topic: topic.clone(), partition: Partition(0) },
            epoch: Epoch(epoch),
            target_topic: topic,
            source_topic_id: self.source.topic_id("t").unwrap_or_default(),
            target_topic_id: self.target.topic_id("t").unwrap_or_default(),
            start,
            noted_offset: None,
            accept_foreign_offset: false,
        };
        Question { slot: Slot(0), grant: Arc::new(grant), ask, trail: None, closely: false, stalled: false }
    }

    fn claim(&self, session: u128, epoch: u64, start: StartPosition) -> AskResult {
        self.ask(&mut self.committer(session), self.question(epoch, start, Ask::Claim))
    }

    fn keep(&self, committer: &mut Committer, epoch: u64, floor: i64) -> AskResult {
        let ask = Ask::Keep { floor: Position::at(NextOffset(floor)), store: true };
        self.ask(committer, self.question(epoch, StartPosition::Earliest, ask))
    }

    fn ask(&self, committer: &mut Committer, question: Question) -> AskResult {
        committer.answer(&[question], Instant::now()).remove(0).verdict
    }

    fn stored(&self) -> Option<i64> {
        Some(self.source.group_offset("g", "t", 0)?.next_offset.0)
    }
}

/// An offset store that calls `then` after the first read.
struct Interrupted<F> {
    offsets: Box<dyn OffsetStore>,
    then: Option<F>,
}

impl<F: FnOnce() + Send> OffsetStore for Interrupted<F> {
    fn read(&mut self, partitions: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>> {
        let stored = self.offsets.read(partitions);
        if let Some(then) = self.then.take() {
            then();
        }
        stored
    }

    fn commit(&mut self, offsets: &[(&str, &TopicPartition, GroupOffset)]) -> Vec<Result<(), Error>> {
        self.offsets.commit(offsets)
    }

    fn read_all(&mut self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        self.offsets.read_all(group)
    }

    fn renew(&mut self, group: &str, topic: &TopicName) -> Result<(), Error> {
        self.offsets.renew(group, topic)
    }
}

fn claimed(at: i64) -> AskResult {
    AskResult::Claimed(Position::at(NextOffset(at)))
}

#[test]
fn a_first_claim_stores_its_start_before_anything_is_read() {
    for (start, offset) in [(StartPosition::Earliest, 0), (StartPosition::Latest, 10), (StartPosition::Time(1_004), 4)]
    {
        let rig = Rig::new();
        assert_eq!(rig.claim(1, 1, start), claimed(offset), "{start}");
        assert_eq!(rig.stored(), Some(offset), "{start}");
    }
}

#[test]
fn a_claim_starts_at_the_stored_offset_or_at_the_noted_one_if_it_has_expired() {
    let rig = Rig::new();
    let claim = |epoch, noted| {
        let mut question = rig.question(epoch, StartPosition::Latest, Ask::Claim);
        let grant = Grant { noted_offset: Some(NextOffset(noted)), ..(*question.grant).clone() };
        question.grant = Arc::new(grant);
        rig.ask(&mut rig.committer(1), question)
    };
    assert_eq!(claim(1, 4), claimed(4));
    assert_eq!(claim(2, 2), claimed(4), "it is stored");
    rig.source.forget_group_offset("g", "t", 0);
    assert_eq!(claim(3, 3), claimed(3));
    rig.source.forget_group_offset("g", "t", 0);
    assert!(
        matches!(claim(4, 11), AskResult::Obstacle(Reason::OutOfRange { .. })),
        "the source ends before the noted offset"
    );
}

#[test]
fn a_claim_continues_from_the_offset_of_another_tool() {
    let rig = Rig::new();
    let theirs = GroupOffset { next_offset: NextOffset(6), leader_epoch: None, metadata: String::new() };
    rig.source.set_group_offset("g", "t", 0, theirs);
    assert_eq!(rig.claim(1, 1, StartPosition::Latest), claimed(6));
}

#[test]
fn of_two_sessions_with_the_same_epoch_the_newer_one_wins() {
    let rig = Rig::new();
    assert_eq!(rig.claim(2, 1, StartPosition::Earliest), claimed(0));
    let refused = rig.claim(1, 1, StartPosition::Earliest);
    assert!(matches!(refused, AskResult::Obstacle(Reason::Superseded { .. })), "{refused:?}");
}

#[test]
fn a_late_commit_of_a_lost_owner_is_overwritten() {
    let rig = Rig::new();
    let (mut older, mut newer) = (rig.committer(1), rig.committer(2));
    assert_eq!(rig.ask(&mut older, rig.question(1, StartPosition::Earliest, Ask::Claim)), claimed(0));
    let zombie = rig.source.group_offset("g", "t", 0).expect("claimed");
    assert_eq!(rig.ask(&mut newer, rig.question(2, StartPosition::Earliest, Ask::Claim)), claimed(0));
    assert_eq!(rig.keep(&mut newer, 2, 8), AskResult::Stored(NextOffset(8)));
    rig.source.set_group_offset("g", "t", 0, GroupOffset { next_offset: NextOffset(3), ..zombie });
    assert_eq!(rig.keep(&mut newer, 2, 8), AskResult::Stored(NextOffset(8)));
    assert_eq!(rig.stored(), Some(8));
    assert!(matches!(rig.keep(&mut older, 1, 9), AskResult::Obstacle(Reason::Superseded { .. })));
    assert_eq!(rig.stored(), Some(8));
}

#[test]
fn a_worker_that_was_suspended_before_a_commit_reads_the_stored_offset_again() {
    for somebody_claims in [true, false] {
        let rig = Rig::new();
        let mut older = rig.committer(1);
        assert_eq!(rig.ask(&mut older, rig.question(1, StartPosition::Earliest, Ask::Claim)), claimed(0));
        let every = Duration::from_millis(20);
        older.lease.renew(&Renewal { heartbeat: 1, every, lease: every * 5, ..Renewal::default() }, Moment::now());
        let (source, stored) = (rig.source.clone(), rig.source.group_offset("g", "t", 0).expect("claimed"));
        let theirs =
            GroupOffset { next_offset: NextOffset(8), metadata: stored.metadata.replace(" e=1 ", " e=2 "), ..stored };
        let stand_still = move || {
            std::thread::sleep(every * 2);
            if somebody_claims {
                source.set_group_offset("g", "t", 0, theirs);
            }
        };
        let offsets = rig.clients.offset_store(&older.route.source).expect("known");
        older.offsets = GroupStore::new(Box::new(Interrupted { offsets, then: Some(stand_still) }), "g");
        let verdict = rig.keep(&mut older, 1, 5);
        if somebody_claims {
            assert!(matches!(verdict, AskResult::Unanswered(_)), "{verdict:?}");
            assert_eq!(rig.stored(), Some(8));
            assert!(matches!(rig.keep(&mut older, 1, 5), AskResult::Obstacle(Reason::Superseded { .. })));
        } else {
            assert_eq!((verdict, rig.stored()), (AskResult::Stored(NextOffset(5)), Some(5)));
        }
    }
}

#[test]
fn nothing_is_stored_in_a_group_with_members() {
    let rig = Rig::new();
    let member = GroupMember { member_id: "m".into(), client_id: "mirrormaker".into(), host: "/127.0.0.1".into() };
    rig.source.set_members("g", vec![member]);
    let verdict = rig.claim(1, 1, StartPosition::Earliest);
    assert_eq!(verdict, AskResult::Obstacle(Reason::GroupHasMembers));
    assert_eq!(rig.stored(), None);
}

#[test]
fn a_failed_commit_has_an_unknown_result() {
    for fault in [CommitFault::Lost, CommitFault::Unknown] {
        let rig = Rig::new();
        let mut committer = rig.committer(1);
        rig.source.fail_commit(fault);
        let claim = || rig.question(1, StartPosition::Earliest, Ask::Claim);
        assert!(matches!(rig.ask(&mut committer, claim()), AskResult::Unanswered(_)), "{fault:?}");
        assert_eq!(rig.ask(&mut committer, claim()), claimed(0), "{fault:?}: asking again is harmless");
    }
}

#[test]
fn nothing_is_stored_after_the_target_was_recreated() {
    let rig = Rig::new();
    let mut committer = rig.committer(1);
    let claim = rig.question(1, StartPosition::Earliest, Ask::Claim);
    let grant = claim.grant.clone();
    assert_eq!(rig.ask(&mut committer, claim), claimed(0));
    rig.target.delete_topic("t");
    rig.target.create_topic("t", 2);
    let ask = Ask::Keep { floor: Position::at(NextOffset(5)), store: true };
    let verdict =
        rig.ask(&mut committer, Question { slot: Slot(0), grant, ask, trail: None, closely: false, stalled: false });
    assert!(matches!(verdict, AskResult::Obstacle(Reason::TopicRecreated { side: Side::Target, .. })), "{verdict:?}");
    assert_eq!(rig.stored(), Some(0));
}

#[test]
fn an_unchanged_floor_is_stored_again_before_it_expires() {
    let rig = Rig::new();
    let mut committer = rig.committer(1);
    assert_eq!(rig.ask(&mut committer, rig.question(1, StartPosition::Earliest, Ask::Claim)), claimed(0));
    let stored = rig.source.group_offset("g", "t", 0).expect("claimed");
    let ask = Ask::Keep { floor: Position::at(NextOffset(0)), store: true };
    let keep = rig.question(1, StartPosition::Earliest, ask);
    // This leader epoch disappears when the offset is written again.
    let marked = GroupOffset { leader_epoch: Some(common::offsets::LeaderEpoch(77)), ..stored };
    rig.source.set_group_offset("g", "t", 0, marked);
    let epoch = || rig.source.group_offset("g", "t", 0).expect("stored").leader_epoch;
    committer.answer(std::slice::from_ref(&keep), Instant::now() + STORE_AGAIN_AFTER / 2);
    assert_eq!(epoch(), Some(common::offsets::LeaderEpoch(77)));
    committer.answer(&[keep], Instant::now() + STORE_AGAIN_AFTER * 2);
    assert_ne!(epoch(), Some(common::offsets::LeaderEpoch(77)));
}

#[test]
fn an_unreachable_cluster_leaves_everything_unanswered() {
    let rig = Rig::new();
    rig.target.set_unreachable(true);
    let verdict = rig.claim(1, 1, StartPosition::Earliest);
    assert!(matches!(verdict, AskResult::Unanswered(Reason::Unreachable { side: Side::Target, .. })), "{verdict:?}");
    assert_eq!(rig.stored(), None);
}

#[test]
fn a_worker_that_reaches_neither_a_leader_nor_the_stored_offsets_stops_after_a_lease() {
    let rig = Rig::new();
    let mut committer = rig.committer(1);
    assert_eq!(rig.ask(&mut committer, rig.question(1, StartPosition::Earliest, Ask::Claim)), claimed(0));
    rig.source.set_unreachable(true);
    let ask = Ask::Keep { floor: Position::at(NextOffset(0)), store: true };
    let keep = rig.question(1, StartPosition::Earliest, ask);
    let began = Instant::now();
    let look = |committer: &mut Committer, second| {
        let answers = committer.answer(std::slice::from_ref(&keep), began + Duration::from_secs(second));
        answers.into_iter().next().expect("one question").verdict
    };
    for second in [0, 4] {
        let verdict = look(&mut committer, second);
        assert!(matches!(verdict, AskResult::Unanswered(_)), "after {second} s: {verdict:?}");
    }
    let verdict = look(&mut committer, 6);
    assert!(matches!(verdict, AskResult::Obstacle(Reason::Unreachable { side: Side::Source, .. })), "{verdict:?}");
    rig.source.set_unreachable(false);
    assert_eq!(look(&mut committer, 7), AskResult::Stored(NextOffset(0)));
}

#[test]
fn a_partition_with_an_unreadable_offset_stops_although_others_are_answered() {
    let rig = Rig::new();
    let mut committer = rig.committer(1);
    assert_eq!(rig.ask(&mut committer, rig.question(1, StartPosition::Earliest, Ask::Claim)), claimed(0));
    let cut_off = Rig::new();
    cut_off.source.set_unreachable(true);
    committer.offsets = cut_off.clients.offsets(&committer.route.source, "g").expect("known");
    let ask = Ask::Keep { floor: Position::at(NextOffset(0)), store: true };
    let (keep, mut other) =
        (rig.question(1, StartPosition::Earliest, ask), rig.question(1, StartPosition::Earliest, ask));
    Arc::make_mut(&mut other.grant).partition.partition = Partition(7);
    let began = Instant::now();
    let mut verdicts = |second| {
        let now = began + Duration::from_secs(second);
        let mut verdict = |question: &Question| committer.answer(std::slice::from_ref(question), now).remove(0).verdict;
        [verdict(&keep), verdict(&other)]
    };
    for second in 0..5 {
        let [kept, missing] = verdicts(second);
        assert!(matches!(kept, AskResult::Unanswered(_)), "after {second} s: {kept:?}");
        assert!(matches!(missing, AskResult::Obstacle(Reason::TopicMissing { .. })), "{missing:?}");
    }
    let [kept, _] = verdicts(6);
    assert!(matches!(kept, AskResult::Obstacle(Reason::Unreachable { .. })), "{kept:?}");
}
