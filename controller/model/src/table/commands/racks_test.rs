use common::ids::PoolName;

use crate::planner::{PlanInput, plan};
use crate::table::command::Release;
use crate::table::fixtures::{done, fleet, id, in_rack, led_from, rack, ready, register, route, session, topic};
use crate::table::*;

/// Sessions 0 and 1 in racks 0 and 1, each with the three partitions that its rack leads.
fn in_two_racks() -> State {
    let mut state = fleet();
    for number in [0, 1] {
        done(&mut state, Command::NoteRack { session: session(number), rack: rack(number) });
    }
    let first = led_from(ready(&state, route(0), topic(0), 1, 6, 4), &[0, 0, 0, 1, 1, 1]);
    done(&mut state, first);
    assert_eq!(run_plans(&mut state), 0, "new partitions begin in their racks");
    assert_eq!(owners(&state), [0, 0, 0, 1, 1, 1].map(session));
    state
}

fn report(state: &mut State, racks: [u8; 6]) {
    let racks = racks.map(rack).iter().map(Some).collect();
    done(state, Command::NoteLeaderRacks { route: route(0), topic: topic(0), racks });
}

fn settle(state: &State) -> Command {
    Command::Settle { sessions: state.sessions().keys().copied().collect(), run: None, seen: Some(state.revision()) }
}

/// Acts as the leader and the workers until nothing moves. Returns the number of releases.
fn run_plans(state: &mut State) -> usize {
    let mut releases = 0;
    loop {
        let moves = plan(&PlanInput::now(state)[0]).moves;
        if moves.is_empty() {
            done(state, settle(state));
            return releases;
        }
        done(state, Command::Moves(moves.clone()));
        for step in moves.into_iter().filter(|step| matches!(step.step, Step::Release { .. })) {
            done(
                state,
                Command::Released(vec![Release { partition: step.partition, epoch: step.planned_on, clean: true }]),
            );
            releases += 1;
        }
    }
}

fn owners(state: &State) -> [common::ids::SessionId; 6] {
    [0, 1, 2, 3, 4, 5].map(|number| state.partitions[&id(number)].assignment.owner().unwrap().0)
}

#[test]
fn partitions_follow_a_reassignment_and_the_same_racks_allow_no_move() {
    let mut state = in_two_racks();
    report(&mut state, [0, 0, 0, 1, 1, 1]);
    assert_eq!(state.budget(&PoolName::default()), 0);
    report(&mut state, [1, 1, 0, 0, 0, 1]);
    assert_eq!(run_plans(&mut state), 4);
    assert_eq!(owners(&state), [1, 1, 0, 0, 0, 1].map(session));
}

#[test]
fn a_plan_from_before_a_reassignment_does_not_cancel_its_moves() {
    let mut state = in_two_racks();
    let outdated = settle(&state);
    report(&mut state, [1, 0, 0, 0, 1, 1]);
    done(&mut state, outdated);
    assert_eq!(run_plans(&mut state), 2);
    assert_eq!(state.budget(&PoolName::default()), 0);
}

#[test]
fn a_worker_that_restarts_in_another_rack_gets_the_partitions_of_that_rack() {
    let mut state = in_two_racks();
    done(&mut state, in_rack(register(2, 0, Some(session(0))), 0));
    assert_eq!(state.budget(&PoolName::default()), 0, "it has the same rack");
    done(&mut state, in_rack(register(3, 0, Some(session(2))), 1));
    done(&mut state, in_rack(register(4, 1, Some(session(1))), 0));
    assert_eq!(run_plans(&mut state), 6);
    assert_eq!(owners(&state), [4, 4, 4, 3, 3, 3].map(session));
}

#[test]
fn a_freeze_postpones_moves_to_racks_and_an_operators_move_stays() {
    let mut state = in_two_racks();
    done(&mut state, Command::Freeze);
    report(&mut state, [1, 0, 0, 0, 1, 1]);
    let frozen = plan(&PlanInput::now(&state)[0]);
    assert!(frozen.moves.is_empty() && frozen.is_uneven, "{frozen}");
    done(&mut state, Command::Unfreeze);
    assert_eq!(run_plans(&mut state), 2);

    let epoch = state.partitions[&id(1)].epoch;
    done(&mut state, Command::MovePartition { partition: id(1), to: "w1".parse().unwrap() });
    done(&mut state, Command::Released(vec![Release { partition: id(1), epoch, clean: true }]));
    assert_eq!((run_plans(&mut state), owners(&state)[1]), (0, session(1)));
}
