use common::ids::Epoch;
use common::offsets::NextOffset;

use crate::table::fixtures::{assignment, done, fleet, id, ready, refused, resume, route, session, step, topic};
use crate::table::*;

/// A fleet whose first session was lost with the first partition. Its second session has the second partition.
fn lost() -> State {
    let mut state = fleet();
    for partition in [0, 1] {
        let assign = step(&state, partition, Step::Assign { to: session(partition as u8) });
        done(&mut state, assign);
    }
    done(&mut state, Command::ExpireSession { session: session(0), reason: "test".into(), moves: vec![] });
    state
}

fn begin(state: &State) -> Command {
    Command::BeginClaims(vec![ClaimBegin { partition: id(0), planned_on: state.partitions[&id(0)].epoch }])
}

fn end(epoch: u64, outcome: ClaimOutcome) -> Command {
    Command::EndClaims(vec![ClaimEnd { partition: id(0), epoch: Epoch(epoch), outcome }])
}

fn pause() -> Command {
    Command::PauseTopic { route: route(0), topic: topic(0), partition: None, reason: "test".into() }
}

fn remove() -> Command {
    Command::RemoveTopic { route: route(0), topic: topic(0) }
}

#[test]
fn a_lost_partition_is_claimed_under_an_epoch_of_its_own() {
    let mut state = lost();
    done(&mut state, pause());
    let claim = begin(&state);
    done(&mut state, claim.clone());
    assert_eq!(state.partitions[&id(0)].epoch, Epoch(6));
    assert!(matches!(refused(&mut state, claim), Rejection::StaleEpoch { .. }));
    let again = begin(&state);
    assert!(matches!(refused(&mut state, again), Rejection::WrongState { .. }), "a partition is claimed once");
    let stale = end(5, ClaimOutcome::NothingStored);
    assert!(matches!(refused(&mut state, stale), Rejection::WrongState { .. }));
    done(&mut state, end(6, ClaimOutcome::Stands(NextOffset(40))));
    assert!(!state.partitions[&id(0)].owes_claim());
    let mut told = state.events().into_iter().filter(|event| event.event.kind == EventKind::Fence);
    assert!(told.next_back().is_some_and(|event| event.event.text.contains("under epoch 6 at offset 40")));
    done(&mut state, resume(None, false));
    let assign = step(&state, 0, Step::Assign { to: session(1) });
    done(&mut state, assign);
    let row = &state.partitions[&id(0)];
    assert_eq!((row.assignment.owner(), row.leader_claim), (Some((session(1), Epoch(7))), None));
}

#[test]
fn wanted_released_and_owned_partitions_are_not_claimed() {
    let mut state = lost();
    let claim = begin(&state);
    assert!(matches!(refused(&mut state, claim), Rejection::WrongState { .. }), "it only lacks a worker");
    let assign = step(&state, 0, Step::Assign { to: session(1) });
    done(&mut state, assign);
    done(&mut state, pause());
    let claim = begin(&state);
    assert!(matches!(refused(&mut state, claim), Rejection::WrongState { .. }), "its owner will release it");
    let release = step(&state, 0, Step::Release { from: session(1) });
    done(&mut state, release);
    done(&mut state, Command::Released(vec![command::Release { partition: id(0), epoch: Epoch(6), clean: true }]));
    let claim = begin(&state);
    assert!(matches!(refused(&mut state, claim), Rejection::WrongState { .. }), "it was released");
}

#[test]
fn a_removed_lost_topic_is_deleted_after_its_claim() {
    for outcome in [ClaimOutcome::Stands(NextOffset(3)), ClaimOutcome::NothingStored, ClaimOutcome::GivenUp] {
        let mut state = lost();
        done(&mut state, remove());
        assert_eq!(assignment(&state, 0), "unassigned", "it stays for its claim");
        let claim = begin(&state);
        done(&mut state, claim);
        done(&mut state, end(6, outcome));
        assert!(!state.partitions.contains_key(&id(0)) && state.partitions.contains_key(&id(1)), "{outcome:?}");
        assert_eq!(state.routes()[&route(0)].epoch_floor, Epoch(6), "{outcome:?}");
    }
}

#[test]
fn a_topic_added_again_before_its_claim_is_granted_normally() {
    let mut state = lost();
    done(&mut state, remove());
    let claim = begin(&state);
    done(&mut state, claim);
    done(&mut state, Command::AddTopic { route: route(0), topic: topic(0), target: topic(0), start: None });
    let found = ready(&state, route(0), topic(0), 1, 2, 0);
    done(&mut state, found);
    let assign = step(&state, 0, Step::Assign { to: session(1) });
    done(&mut state, assign);
    assert_eq!(state.partitions[&id(0)].assignment.owner(), Some((session(1), Epoch(7))));
}

#[test]
fn only_a_removed_route_that_keeps_its_offsets_waits_for_claims() {
    let gone = |keep_offsets| {
        let mut state = lost();
        done(&mut state, Command::RemoveRoute { route: route(0), keep_offsets });
        done(&mut state, Command::ExpireSession { session: session(1), reason: "test".into(), moves: vec![] });
        state.routes().is_empty()
    };
    assert!(gone(false) && !gone(true));
}
