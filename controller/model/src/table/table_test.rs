use std::collections::{BTreeMap, BTreeSet};

use common::config::{ClusterConfig, RouteSettings};
use common::ids::{ClusterName, Epoch, Partition, PoolName, Revision, WorkerId};
use common::reason::Reason;

use super::fixtures::{
    assignment, cluster, done, envelope, fleet, id, ready, refused, register, resume, route, session, settings, step,
    topic, try_do, waiting,
};
use super::types::command::{Finding, Release, TopicReport};
use super::*;
use crate::planner::{PlanInput, plan};

#[test]
fn the_first_grant_is_one_above_the_stored_epoch() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    assert_eq!(state.partitions[&id(0)].assignment.owner(), Some((session(0), Epoch(5))));
}

#[test]
fn a_partition_changes_its_owner_only_by_a_release() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    let again = step(&state, 0, Step::Assign { to: session(1) });
    assert!(matches!(refused(&mut state, again.clone()), Rejection::WrongState { .. }));
    let release = step(&state, 0, Step::Release { from: session(0) });
    done(&mut state, release);
    assert!(matches!(refused(&mut state, again.clone()), Rejection::WrongState { .. }), "it may still write");
    done(&mut state, Command::Released(vec![Release { partition: id(0), epoch: Epoch(5), clean: true }]));
    done(&mut state, again);
    assert_eq!(state.partitions[&id(0)].assignment.owner(), Some((session(1), Epoch(6))));
    let late = Command::Released(vec![Release { partition: id(0), epoch: Epoch(5), clean: true }]);
    assert!(matches!(refused(&mut state, late), Rejection::WrongState { .. }));
}

#[test]
fn a_release_that_was_not_clean_is_an_event_that_names_its_owner() {
    let mut state = fleet();
    for (partition, clean) in [(0, true), (1, false)] {
        let assign = step(&state, partition, Step::Assign { to: session(1) });
        done(&mut state, assign);
        let release = step(&state, partition, Step::Release { from: session(1) });
        done(&mut state, release);
        done(&mut state, Command::Released(vec![Release { partition: id(partition), epoch: Epoch(5), clean }]));
    }
    let events: Vec<_> = state.events().into_iter().filter(|event| event.event.kind == EventKind::Fence).collect();
    let [event] = events.as_slice() else { panic!("{events:?}") };
    let owner = format!("r0:t0/1 was released by w1 (session {}, epoch 5)", session(1));
    assert!(event.event.text.contains(&owner), "{event:?}");
}

#[test]
fn a_stale_move_is_refused_with_the_epochs() {
    let mut state = fleet();
    let planned = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, planned.clone());
    let rejection = refused(&mut state, planned);
    assert_eq!(rejection.to_string(), "r0:t0/0 has epoch 5, but the move was planned for epoch 4");
}

#[test]
fn a_lost_sessions_partitions_move_in_the_entry_that_ends_it() {
    let mut state = fleet();
    for (partition, owner) in [(0, 0), (1, 1)] {
        let assign = step(&state, partition, Step::Assign { to: session(owner) });
        done(&mut state, assign);
    }
    let to = Step::Assign { to: session(1) };
    let moves = vec![Move { partition: id(0), planned_on: Epoch(5), step: to, cause: Cause::SessionLost }];
    done(&mut state, Command::ExpireSession { session: session(0), reason: "silence".into(), moves });
    assert_eq!(state.partitions[&id(0)].assignment.owner(), Some((session(1), Epoch(6))));
    assert_eq!(
        state.partitions[&id(1)].assignment.owner(),
        Some((session(1), Epoch(5))),
        "the other partition is unchanged"
    );
    assert_eq!(try_do(&mut state, register(0, 0, None)), Err(Rejection::SessionEnded(session(0))));
}

#[test]
fn a_restarted_worker_replaces_its_previous_session() {
    let mut state = fleet();
    let (worker, old) = (WorkerId::new("w0").unwrap(), session(0));
    let refusal = try_do(&mut state, register(7, 0, None));
    assert_eq!(refusal, Err(Rejection::WorkerInUse { worker, session: old }));
    done(&mut state, register(7, 0, Some(old)));
    assert!(!state.sessions().contains_key(&old) && state.sessions().contains_key(&session(7)));
}

#[test]
fn a_restarted_worker_gets_its_owned_and_pending_partitions_back() {
    let mut state = fleet();
    for partition in [0, 1] {
        let assign = step(&state, partition, Step::Assign { to: session(0) });
        done(&mut state, assign);
    }
    done(&mut state, register(7, 0, Some(session(0))));
    let owners = |state: &State| {
        [0, 1].map(|partition| state.partitions[&id(partition)].assignment.owner().map(|owner| owner.0))
    };
    let plan_now = |state: &State| PlanInput::now(state).iter().flat_map(|input| plan(input).moves).collect::<Vec<_>>();
    let moves = plan_now(&state);
    assert!(moves.iter().all(|step| step.cause == Cause::Returned), "{moves:?}");
    done(&mut state, Command::Moves(moves));
    assert_eq!(owners(&state), [Some(session(7)); 2], "the other session still has no partitions");

    let to = WorkerId::new("w1").unwrap();
    done(&mut state, Command::MovePartition { partition: id(1), to });
    done(&mut state, register(8, 1, Some(session(1))));
    done(&mut state, Command::Released(vec![Release { partition: id(1), epoch: Epoch(6), clean: true }]));
    let moves = plan_now(&state);
    assert_eq!(moves[0].cause, Cause::Operator);
    done(&mut state, Command::Moves(moves));
    assert_eq!(owners(&state), [Some(session(7)), Some(session(8))], "the operator's move survives the restart");

    done(&mut state, Command::DrainSession { session: session(8) });
    done(&mut state, register(9, 1, Some(session(8))));
    assert_eq!(state.partitions[&id(1)].destination, None, "a partition that it was releasing has no destination");
}

#[test]
fn a_pause_survives_the_partitions_owner_and_prevents_grants() {
    let mut state = fleet();
    let pause = |partition| Command::PauseTopic { route: route(0), topic: topic(0), partition, reason: "test".into() };
    done(&mut state, pause(Some(Partition(0))));
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    assert!(matches!(refused(&mut state, assign.clone()), Rejection::NotWanted { .. }));
    done(&mut state, Command::ExpireSession { session: session(0), reason: "test".into(), moves: vec![] });
    assert_eq!(state.desired_state(&id(0)), DesiredState::stop(Cause::Paused, Reason::Paused));
    assert_eq!(state.desired_state(&id(1)), DesiredState::Run);
    done(&mut state, resume(None, false));
    assert_eq!(state.desired_state(&id(0)), DesiredState::Run);
}

#[test]
fn a_removed_topic_is_deleted_after_its_release_and_leaves_its_epoch() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    done(&mut state, Command::RemoveTopic { route: route(0), topic: topic(0) });
    assert_eq!(
        (state.partitions.len(), assignment(&state, 0)),
        (1, "assigned"),
        "the running partition is released first"
    );
    let found_again = ready(&state, route(0), topic(0), 1, 2, 0);
    assert!(matches!(refused(&mut state, found_again), Rejection::TopicRemoved { .. }));
    let release = step(&state, 0, Step::Release { from: session(0) });
    done(&mut state, release);
    done(&mut state, Command::Released(vec![Release { partition: id(0), epoch: Epoch(5), clean: true }]));
    assert!(state.topics.is_empty() && state.partitions.is_empty());
    done(&mut state, Command::AddTopic { route: route(0), topic: topic(0), target: topic(0), start: None });
    let found_again = ready(&state, route(0), topic(0), 1, 2, 0);
    done(&mut state, found_again);
    assert_eq!(state.partitions[&id(0)].epoch, Epoch(5), "though no offset was ever stored under it");
}

#[test]
fn a_re_created_topic_is_released_before_it_is_granted_with_new_ids() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    let other = ready(&state, route(0), topic(0), 2, 1, 0);
    done(&mut state, other);
    assert_eq!((assignment(&state, 0), state.partitions.len()), ("releasing", 1));
    let shrunk = ready(&state, route(0), topic(0), 2, 0, 0);
    assert!(matches!(refused(&mut state, shrunk), Rejection::Shrunk { .. }), "the same topic never shrinks");
}

#[test]
fn a_waiting_topic_keeps_running_partitions_and_gets_no_grants() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    let wait = waiting(&state, Reason::TopicMissing { side: common::reason::Side::Target });
    done(&mut state, wait);
    assert!(matches!(state.desired_state(&id(0)), DesiredState::Stay(_)));
    let assign = step(&state, 1, Step::Assign { to: session(0) });
    assert!(matches!(refused(&mut state, assign), Rejection::NotWanted { .. }));
    assert_eq!(assignment(&state, 0), "assigned");
}

#[test]
fn a_grant_with_a_too_low_epoch_is_replaced_by_a_greater_one() {
    // Under the same epoch, the offset of the later session is stored.
    for stored in [5, 9] {
        let mut state = fleet();
        let assign = step(&state, 0, Step::Assign { to: session(0) });
        done(&mut state, assign);
        let raise = |stored| Command::RaiseEpoch { partition: id(0), granted: Epoch(5), stored: Epoch(stored) };
        assert!(
            matches!(try_do(&mut state, raise(4)), Err(Rejection::WrongState { .. })),
            "the granted epoch is greater"
        );
        done(&mut state, raise(stored));
        done(&mut state, Command::Released(vec![Release { partition: id(0), epoch: Epoch(5), clean: true }]));
        let assign = step(&state, 0, Step::Assign { to: session(0) });
        done(&mut state, assign);
        assert_eq!(state.partitions[&id(0)].assignment.owner(), Some((session(0), Epoch(stored + 1))));
    }
}

#[test]
fn a_repeated_request_gets_the_first_result() {
    let mut state = fleet();
    let request = Some(RequestId(ulid::Ulid(5)));
    let command = Command::PauseRoute { route: route(0), reason: "test".into() };
    let envelope = Envelope { request, ..envelope(command) };
    let first = state.apply(Revision(50), envelope.clone()).unwrap();
    done(&mut state, Command::ResumeRoute { route: route(0) });
    let before = state.clone();
    assert_eq!(state.apply(Revision(60), envelope), Ok(first));
    assert_eq!(state, before, "it was not paused again");
}

#[test]
fn a_request_id_cannot_be_reused_for_another_command() {
    let mut state = fleet();
    done(&mut state, Command::EnableFormat { format: stored::NEWEST });
    let id = RequestId(ulid::Ulid(5));
    let send = |state: &mut State, command| {
        let revision = state.revision.next();
        state.apply(revision, Envelope { request: Some(id), ..envelope(command) })
    };
    send(&mut state, Command::PauseRoute { route: route(0), reason: "test".into() }).unwrap();
    let other = send(&mut state, Command::ResumeRoute { route: route(0) });
    assert_eq!(other, Err(Rejection::RequestReused(id)));
    assert!(state.routes()[&route(0)].paused);
}

#[test]
fn a_request_is_repeated_under_a_leader_that_computes_another_fingerprint() {
    let mut state = fleet();
    let id = RequestId(ulid::Ulid(5));
    let first = Outcome { revision: state.revision, effect: Effect::Done };
    state.requests.remember(id, 7, &first);
    let repeated = Envelope { request: Some(id), ..envelope(Command::Freeze) };
    assert_eq!(state.apply(state.revision.next(), repeated), Ok(first));
}

#[test]
fn a_batch_with_only_refused_items_uses_no_revision() {
    let mut state = fleet();
    let before = state.clone();
    let stale = Command::Released(vec![Release { partition: id(0), epoch: Epoch(5), clean: true }]);
    assert!(matches!(refused(&mut state, stale), Rejection::WrongState { .. }));
    assert_eq!(state, before);
}

#[test]
fn a_topic_waits_while_another_one_writes_to_its_target() {
    let mut state = fleet();
    let add =
        |name, target, start| Command::AddTopic { route: route(0), topic: topic(name), target: topic(target), start };
    done(&mut state, add(1, 2, None));
    let incarnation = state.routes[&route(0)].incarnation;
    let report = |state: &State, finding| TopicReport {
        route: route(0),
        incarnation,
        seen: state.revision,
        leader_racks: None,
        topic: topic(2),
        target: topic(2),
        finding,
    };
    let taken = Rejection::TargetTaken { target: topic(2), other: topic(1) };
    let found = ready(&state, route(0), topic(2), 9, 1, 0);
    assert_eq!(refused(&mut state, found), taken);
    let wait = report(&state, Finding::Waiting(Reason::Waiting { text: "taken".into() }));
    done(&mut state, Command::ReportTopics(vec![wait]));
    assert!(matches!(state.topic_state(&route(0), &topic(2)), Some(TopicState::Waiting(_))));
    let found = ready(&state, route(0), topic(2), 9, 1, 0);
    assert_eq!(refused(&mut state, found), taken);
    assert_eq!(try_do(&mut state, add(2, 2, None)), Err(taken));

    let mut given_another = state.clone();
    done(&mut given_another, add(2, 5, None));
    let found = ready(&given_another, route(0), topic(2), 9, 1, 0);
    done(&mut given_another, found);
    assert_eq!(given_another.routes()[&route(0)].sources[&topic(5)], topic(2));

    done(&mut state, Command::RemoveTopic { route: route(0), topic: topic(1) });
    let found = ready(&state, route(0), topic(2), 9, 1, 0);
    done(&mut state, found);
    assert_eq!(state.routes()[&route(0)].sources[&topic(2)], topic(2));
}

#[test]
fn a_move_names_the_worker() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(1) });
    done(&mut state, assign);
    let release = step(&state, 0, Step::Release { from: session(1) });
    done(&mut state, release);
    let texts: Vec<_> = state.events().into_iter().filter(|event| event.event.kind == EventKind::Move).collect();
    let texts: Vec<_> = texts.into_iter().map(|event| event.event.text.as_str()).collect();
    let owner = format!("w1 (session {}, epoch 5): it had no owner yet", session(1));
    let [assigned, released] = [format!("r0:t0/0 is assigned to {owner}"), format!("r0:t0/0 is released by {owner}")];
    assert_eq!(texts, [assigned, released]);
}

#[test]
fn adding_the_same_item_twice_succeeds_and_a_different_one_is_refused() {
    let mut state = fleet();
    let add = Command::AddRoute { route: route(0), settings: settings() };
    assert_eq!(try_do(&mut state, add).unwrap().effect, Effect::Exists);
    let other = RouteSettings { group: "h".into(), ..settings() };
    let rejection = try_do(&mut state, Command::AddRoute { route: route(0), settings: other });
    assert_eq!(rejection, Err(Rejection::RouteDiffers(route(0))));
    let onto_itself = RouteSettings { target: ClusterName::new("a").unwrap(), ..settings() };
    let rejection = try_do(&mut state, Command::AddRoute { route: route(1), settings: onto_itself });
    assert_eq!(rejection, Err(Rejection::SameCluster(route(1))));
    let rejection =
        try_do(&mut state, Command::AddTopic { route: route(0), topic: topic(5), target: topic(0), start: None });
    assert_eq!(rejection, Err(Rejection::TargetTaken { target: topic(0), other: topic(0) }));
}

#[test]
fn many_move_events_never_displace_a_gap_event() {
    let mut state = fleet();
    done(&mut state, Command::RecordEvents(vec![NewEvent::new(EventKind::Topic, "the gap")]));
    let moves = vec![NewEvent::new(EventKind::Move, "a move"); 3 * rows::EVENTS_PER_KIND_MAX];
    done(&mut state, Command::RecordEvents(moves));
    let kept: BTreeMap<EventKind, usize> = state.events().iter().fold(BTreeMap::new(), |mut counts, event| {
        *counts.entry(event.event.kind).or_default() += 1;
        counts
    });
    assert_eq!((kept[&EventKind::Topic], kept[&EventKind::Move]), (1, rows::EVENTS_PER_KIND_MAX));
}

#[test]
fn an_update_of_a_route_moves_nothing_and_keeps_its_offsets() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    let (before, from) = (state.clone(), settings());
    let to = RouteSettings { manage_topics: false, ..from.clone() };
    let update = |from: &RouteSettings, to: &RouteSettings| Command::UpdateRoute {
        route: route(0),
        from: from.clone(),
        to: to.clone(),
        unmatched: [topic(0)].into(),
    };
    // The topic was added by name, so it stays.
    done(&mut state, Command::AddTopic { route: route(0), topic: topic(0), target: topic(0), start: None });
    done(&mut state, update(&from, &to));
    assert_eq!(state.partitions, before.partitions);
    let (old, new) = (&before.routes[&route(0)], &state.routes[&route(0)]);
    assert_eq!((new.incarnation, new.offsets_since), (state.revision, old.offsets_since));
    assert_eq!(try_do(&mut state, update(&from, &to)).unwrap().effect, Effect::Exists);
    let other = RouteSettings { group: "other".into(), ..from.clone() };
    assert_eq!(try_do(&mut state, update(&from, &other)), Err(Rejection::RouteChanged(route(0))));
    let target = RouteSettings { target: from.source.clone(), ..to.clone() };
    assert_eq!(try_do(&mut state, update(&to, &target)), Err(Rejection::RouteChanged(route(0))));
}

#[test]
fn a_route_in_another_pool_leaves_its_workers_and_unmatched_topics_go() {
    let mut state = fleet();
    let assign = step(&state, 0, Step::Assign { to: session(0) });
    done(&mut state, assign);
    let from = settings();
    let to = RouteSettings { pool: PoolName::new("near").unwrap(), ..from.clone() };
    done(&mut state, Command::UpdateRoute { route: route(0), from, to, unmatched: BTreeSet::new() });
    assert!(matches!(state.partitions[&id(0)].assignment, AssignmentState::Releasing { .. }));
    let (from, unmatched) = (state.routes[&route(0)].settings.clone(), [topic(0)].into());
    let to = RouteSettings { manage_topics: false, ..from.clone() };
    done(&mut state, Command::UpdateRoute { route: route(0), from, to, unmatched });
    assert_eq!(state.topic_state(&route(0), &topic(0)), Some(TopicState::Leaving));
    assert!(state.routes[&route(0)].removed_topics.is_empty(), "a later pattern may match it again");
}

#[test]
fn an_update_of_a_cluster_renews_only_its_routes() {
    let mut state = fleet();
    let from = cluster("a");
    let to = ClusterConfig { properties: [("client.id", "x")].into_iter().collect(), ..from.clone() };
    done(&mut state, Command::UpdateCluster { from: from.clone(), to: to.clone() });
    assert_eq!((state.clusters[&to.name].clone(), state.routes[&route(0)].incarnation), (to, state.revision));
    let late = ClusterConfig { properties: [("client.id", "y")].into_iter().collect(), ..from.clone() };
    let name = late.name.clone();
    let refused = try_do(&mut state, Command::UpdateCluster { from, to: late });
    assert_eq!(refused, Err(Rejection::ClusterChanged(name)));
}
