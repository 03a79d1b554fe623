use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::{Partition, PoolName, Revision, RouteName, TopicId, TopicName};
use common::offsets::NextOffset;
use common::reason::{Reason, Side};
use common::states::Severity;
use model::condition::{self, Code, Condition};
use model::table::fixtures::{done, fleet, id, session, step};
use model::table::{Command, Envelope, State, Step};
use proto::v1;
use raft::RaftStatus;

use super::members::{controller_conditions, pool_conditions, release_conditions};
use super::stalls::{Stall, stall_conditions};

fn controller(id: u64, role: &str) -> v1::Controller {
    v1::Controller {
        id,
        address: format!("host:{id}"),
        role: role.into(),
        votes: role != "learner",
        ..Default::default()
    }
}

fn worker(id: &str, state: &str) -> v1::Worker {
    v1::Worker { id: id.into(), state: state.into(), pool: "default".into(), ..Default::default() }
}

fn stall(partition: Option<u32>, reason: Reason) -> Stall {
    let route = RouteName::new("r").unwrap();
    let topic = TopicName::new("t").unwrap();
    Stall {
        route,
        topic,
        partition: partition.map(Partition),
        reason,
        similar: Vec::new(),
        restore: None,
        exclusions: Vec::new(),
    }
}

#[test]
fn a_follower_names_the_leader_and_a_minority_says_how_many_are_needed() {
    let all = [controller(1, "follower"), controller(2, "unreachable"), controller(3, "unreachable")];
    let follows =
        RaftStatus { leader: Some((3, "host:3".into())), initialized: true, has_quorum: true, ..RaftStatus::default() };
    let problems = controller_conditions(&[controller(1, "follower"), controller(3, "leader")], &follows, 1, false);
    assert!(problems[0].remedy.contains("--controllers host:3"), "{problems:?}");
    let cut_off = RaftStatus { has_quorum: false, ..follows.clone() };
    let problems = controller_conditions(&all, &cut_off, 1, false);
    assert!(problems[0].detail.contains("no controller leads"), "{problems:?}");
    assert!(problems[0].remedy.contains("2 of the 3"), "{problems:?}");
    assert_eq!(problems.len(), 3, "{problems:?}");
    assert!(problems[2].detail.contains("controller 3 at host:3"), "{problems:?}");
    assert_eq!(controller_conditions(&all[..1], &follows, 1, true), []);
}

#[test]
fn a_follower_does_not_name_a_leader_that_does_not_respond() {
    let status =
        RaftStatus { leader: Some((3, "host:3".into())), initialized: true, has_quorum: true, ..RaftStatus::default() };
    let mut controllers = [controller(1, "follower"), controller(2, "follower"), controller(3, "unreachable")];
    let problems = controller_conditions(&controllers, &status, 1, false);
    assert!(problems[0].detail.contains("no controller leads"), "{problems:?}");
    controllers[1] = controller(2, "leader");
    let problems = controller_conditions(&controllers, &status, 1, false);
    assert!(problems[0].remedy.contains("--controllers host:2"), "{problems:?}");
}

#[test]
fn a_controller_that_warns_of_its_disk_is_named() {
    let warning = "its data directory has 3 MiB of room left".to_owned();
    let all = [v1::Controller { warning, ..controller(1, "leader") }];
    let problems = controller_conditions(&all, &RaftStatus::default(), 1, true);
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert_eq!(problems[0].detail, "controller 1 at host:1: its data directory has 3 MiB of room left");
    assert!(problems[0].remedy.contains("a larger or faster disk"), "{problems:?}");
}

#[test]
fn a_slow_disk_comes_after_lost_records_and_an_unreachable_cluster_before_both() {
    let slow = v1::Controller { warning: "its disk is slow".to_owned(), ..controller(1, "leader") };
    let mut problems = controller_conditions(&[slow, controller(2, "learner")], &RaftStatus::default(), 1, true);
    problems.extend(stall_conditions(vec![stall(
        Some(0),
        Reason::Truncated { next: NextOffset(9), log_end: NextOffset(3) },
    )]));
    let mut unreachable = Condition::failed(Code::ClusterUnreachable, "no response", "");
    unreachable.scope.unreachable_cluster = Some("west".to_owned());
    problems.push(unreachable);
    let problems = condition::problems(&problems);
    let expected = [
        (Severity::Warning, "no response"),
        (Severity::Critical, "truncated"),
        (Severity::Warning, "disk"),
        (Severity::Info, "learner"),
    ];
    assert_eq!(problems.len(), expected.len(), "{problems:?}");
    for (problem, (severity, text)) in problems.iter().zip(expected) {
        assert!(problem.severity() == Some(severity) && problem.what.contains(text), "{problems:?}");
    }
}

#[test]
fn a_problem_has_all_its_routes_although_its_text_names_one() {
    let on = |route| Stall { route: RouteName::new(route).unwrap(), ..stall(Some(0), Reason::GroupHasMembers) };
    assert_eq!(stall_conditions(vec![on("b"), on("a"), on("b")])[0].problem().unwrap().routes, ["a", "b"]);
}

#[test]
fn a_learner_counts_for_no_majority_and_an_even_number_is_reported() {
    let all = [controller(1, "leader"), controller(2, "follower"), controller(3, "learner")];
    let problems = controller_conditions(&all, &RaftStatus::default(), 1, true);
    assert_eq!(problems.len(), 2, "{problems:?}");
    assert!(problems[0].detail.contains("controller 3 at host:3 is a learner"), "{problems:?}");
    assert!(problems[0].remedy.contains("controller add 3 --address host:3"), "{problems:?}");
    assert!(problems[1].detail.contains("2 controllers vote"), "{problems:?}");
}

#[test]
fn workers_are_missed_only_where_their_pool_has_work() {
    let in_pool = |pool: &str, worker| v1::Worker { pool: pool.to_owned(), ..worker };
    let ours = |worker| in_pool("default", worker);
    let theirs = |worker| in_pool("near", worker);
    let unassigned = [(PoolName::default(), 3)].into();
    assert_eq!(pool_conditions(&fleet(), &BTreeMap::new(), &[]), []);
    assert_eq!(
        pool_conditions(&fleet(), &unassigned, &[ours(worker("w1", "live")), theirs(worker("w2", "drained"))]),
        []
    );
    let problems =
        pool_conditions(&fleet(), &unassigned, &[ours(worker("w1", "drained")), theirs(worker("w2", "live"))]);
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert_eq!(problems[0].detail, "no worker of pool default takes work, and 3 partitions wait for one");
}

#[test]
fn of_a_lost_worker_it_is_reported_whether_others_of_its_pool_have_its_partitions() {
    let in_pool = |pool: &str, worker| v1::Worker { pool: pool.to_owned(), ..worker };
    assert_eq!(pool_conditions(&fleet(), &BTreeMap::new(), &[worker("w1", "live"), worker("w2", "drained")]), []);
    let all = |lost| [in_pool("near", worker("w1", "live")), in_pool(lost, worker("w2", "lost"))];
    let problems = pool_conditions(&fleet(), &BTreeMap::new(), &all("near"));
    assert!(problems[0].detail.ends_with("and other workers have its partitions"), "{problems:?}");
    assert!(problems[0].remedy.contains("worker remove w2"), "{problems:?}");
    assert!(!pool_conditions(&fleet(), &BTreeMap::new(), &all("far"))[0].detail.contains("other workers"));
}

#[test]
fn a_hold_says_what_waits_for_whom_and_how_to_end_it() {
    let mut state = State::unfounded();
    let suspects = [("w1", 3), ("w2", 4)].map(|(id, partitions)| v1::Worker {
        partitions,
        pool: "default".into(),
        ..worker(id, "suspect")
    });
    assert_eq!(pool_conditions(&state, &BTreeMap::new(), &suspects)[0].code, Code::WorkersUnreachable);
    let command =
        Command::HoldMoves { pool: PoolName::default(), lost: 2, registered: 5, lasts: Duration::from_secs(30) };
    let hold = Envelope { request: None, actor: "test".into(), address: None, time_ms: 0, command };
    state.apply(Revision(1), hold).unwrap();
    let [problem] = &pool_conditions(&state, &BTreeMap::new(), &suspects)[..] else { panic!("one cause, one problem") };
    assert!(
        problem.detail.starts_with("2 of 5 workers of pool default were lost at once: 7 partitions stay"),
        "{problem:?}"
    );
    assert!(problem.remedy.contains("replisome worker release-hold"), "{problem:?}");
    assert_eq!(problem.scope.workers, ["w1", "w2"]);
}

#[test]
fn a_release_that_lasts_is_a_problem_of_its_worker_while_that_is_there() {
    let mut state = fleet();
    for partition in [0, 1] {
        let assign = step(&state, partition, Step::Assign { to: session(1) });
        done(&mut state, assign);
        let release = step(&state, partition, Step::Release { from: session(1) });
        done(&mut state, release);
    }
    let overdue: BTreeMap<_, _> = [(id(0), Duration::from_secs(14)), (id(1), Duration::from_secs(11))].into();
    assert_eq!(release_conditions(&state, |_| false, overdue.clone()), []);
    let problems = release_conditions(&state, |other| other == session(1), overdue);
    assert_eq!(problems.len(), 1, "{problems:?}");
    let expected = "worker w1 has not released 2 partitions for 14 s, for example r0:t0/0";
    assert_eq!(problems[0].detail, expected);
}

#[test]
fn what_is_alike_is_one_problem_and_what_needs_a_decision_comes_first() {
    let gone = || Reason::OutOfRange { next: NextOffset(3), log_start: NextOffset(5), log_end: NextOffset(9) };
    let denied = || Reason::Denied { side: Side::Target };
    let problems = stall_conditions(vec![
        stall(Some(0), denied()),
        stall(Some(1), gone()),
        stall(Some(2), gone()),
        stall(None, denied()),
    ]);
    let whats: Vec<&str> = problems.iter().map(|problem| problem.detail.as_str()).collect();
    assert!(
        whats[0].starts_with("2 partitions have failed (out-of-range): for example r:t/1: the source deleted"),
        "{whats:?}"
    );
    assert!(whats[1].starts_with("1 partition waits (denied): r:t/0: the target denies"), "{whats:?}");
    assert!(whats[2].starts_with("1 topic waits (denied): r:t: the target denies"), "{whats:?}");
    assert!(problems[0].remedy.contains("replisome topic resume --route r t --skip-deleted"), "{problems:?}");
}

#[test]
fn a_missing_topic_can_be_created_or_removed_and_similar_names_are_shown() {
    let mut missing = stall(None, Reason::TopicMissing { side: Side::Source });
    missing.similar = vec![TopicName::new("tt").unwrap()];
    let remedy = &stall_conditions(vec![missing])[0].remedy;
    assert!(remedy.contains("create it") && remedy.contains("replisome topic remove --route r t"), "{remedy}");
    assert!(remedy.ends_with("source: tt"), "{remedy}");
}

#[test]
fn a_recreated_topic_is_one_problem() {
    let reason = Reason::TopicRecreated { side: Side::Target, expected: TopicId::NONE, found: TopicId::NONE };
    let recreated = |partition| stall(partition, reason.clone());
    assert_eq!(stall_conditions(vec![recreated(Some(0)), recreated(None)]), stall_conditions(vec![recreated(None)]));
    let of_other_topic = Stall { topic: TopicName::new("other").unwrap(), ..recreated(Some(0)) };
    assert_eq!(
        stall_conditions(vec![recreated(None), of_other_topic]).len(),
        2,
        "only a worker has noticed the other topic"
    );
}

#[test]
fn a_deleted_target_topic_is_one_problem_that_promises_no_end_by_itself() {
    let deleted = || stall(None, Reason::Waiting { text: "it was deleted at the target".to_owned() });
    let missing = || stall(Some(0), Reason::TopicMissing { side: Side::Target });
    let problems = stall_conditions(vec![missing(), deleted()]);
    assert_eq!(problems, stall_conditions(vec![deleted()]));
    assert!(!problems[0].remedy.contains("by itself"), "{}", problems[0].remedy);
    assert_eq!(stall_conditions(vec![missing()]).len(), 1, "only a worker has noticed it");
}

#[test]
fn three_lost_workers_and_their_waiting_partitions_are_one_problem() {
    let lost = ["w1", "w2", "w3"].map(|id| worker(id, "lost"));
    let problems = pool_conditions(&fleet(), &[(PoolName::default(), 6)].into(), &lost);
    assert_eq!(
        Vec::from_iter(problems.iter().map(|problem| &problem.detail)),
        ["no worker of pool default takes work, and 6 partitions wait for one: 3 workers (w1, w2, w3) are lost"]
    );
}
