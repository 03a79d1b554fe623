use std::collections::BTreeSet;

use common::config::RouteSettings;
use common::ids::{Epoch, PoolName, RouteName, RoutePartition, SessionId, WorkerId};

use crate::planner::{PlanInput, plan};
use crate::table::fixtures::{
    assignment, done, fleet, id, ready, refused, register, register_in, route, session, settings, step, topic, try_do,
};
use crate::table::types::command::Release;
use crate::table::*;

fn near() -> PoolName {
    PoolName::new("near").unwrap()
}

fn worker(number: u8) -> WorkerId {
    WorkerId::new(format!("w{number}")).unwrap()
}

fn register_near(number: u8, worker: u8, replaces: Option<SessionId>) -> Command {
    register_in(near(), number, worker, replaces)
}

/// `fleet()` with w2 in another pool, and a route of that pool with three partitions.
fn two_pools() -> State {
    let mut state = fleet();
    done(&mut state, register_near(2, 2, None));
    let settings = RouteSettings { pool: near(), group: "near".into(), ..settings() };
    done(&mut state, Command::AddRoute { route: route(1), settings });
    let report = ready(&state, route(1), topic(0), 7, 3, 0);
    done(&mut state, report);
    state
}

fn near_id(partition: u32) -> RoutePartition {
    RoutePartition { route: route(1), ..id(partition) }
}

/// Applies the plans of all pools once.
fn carry_out(state: &mut State) {
    let moves = PlanInput::now(state).iter().flat_map(|input| plan(input).moves).collect();
    done(state, Command::Moves(moves));
}

fn owners(state: &State, route: &RouteName) -> BTreeSet<SessionId> {
    state.partitions_of_route(route).filter_map(|(_, row)| row.assignment.owner()).map(|(session, _)| session).collect()
}

#[test]
fn workers_copy_only_routes_of_their_pool_even_after_a_loss() {
    let mut state = two_pools();
    carry_out(&mut state);
    assert_eq!(owners(&state, &route(0)), BTreeSet::from([session(0), session(1)]));
    assert_eq!(owners(&state, &route(1)), BTreeSet::from([session(2)]));

    let lost = BTreeSet::from([session(2)]);
    let plan = plan(&PlanInput::of(&state, &near(), &lost));
    assert_eq!(plan.moves, [], "the pool has no other worker");
    assert_eq!(plan.waiting.len(), 3);
    assert_eq!(plan.waiting[0].reason.to_string(), "no worker of pool near takes work");
    done(&mut state, Command::ExpireSession { session: session(2), reason: "test".into(), moves: vec![] });
    let before = owners(&state, &route(0));
    carry_out(&mut state);
    assert_eq!((owners(&state, &route(0)), owners(&state, &route(1))), (before, BTreeSet::new()));

    done(&mut state, register_near(3, 3, None));
    carry_out(&mut state);
    assert_eq!(owners(&state, &route(1)), BTreeSet::from([session(3)]));
}

#[test]
fn assignments_moves_and_pins_to_other_pools_are_refused() {
    let mut state = two_pools();
    let other_pool = || Rejection::OtherPool {
        worker: worker(2),
        of_worker: near(),
        route: route(0),
        of_route: PoolName::default(),
    };
    let assign = step(&state, 0, Step::Assign { to: session(2) });
    assert_eq!(refused(&mut state, assign), other_pool());
    let to = worker(2);
    for command in
        [Command::MovePartition { partition: id(0), to: to.clone() }, Command::PinPartition { partition: id(0), to }]
    {
        assert_eq!(try_do(&mut state, command), Err(other_pool()));
    }
    let text = other_pool().to_string();
    assert!(text.starts_with("worker w2 is in pool near, route r0 in pool default"), "{text}");
}

#[test]
fn a_worker_that_changes_its_pool_gets_a_share_of_the_new_one() {
    let mut state = two_pools();
    carry_out(&mut state);
    done(&mut state, Command::PinPartition { partition: id(0), to: worker(0) });
    done(&mut state, register_near(9, 0, Some(session(0))));
    assert_eq!(state.sessions()[&session(9)].moves_left, 2, "three partitions for two sessions");
    assert_eq!((state.budget(&near()), state.budget(&PoolName::default())), (2, 0));
    carry_out(&mut state);
    assert_eq!(
        owners(&state, &route(0)),
        BTreeSet::from([session(1)]),
        "a pin to a worker of another pool has no effect"
    );
    let given = state.partitions_of_route(&route(1)).find(|(_, row)| row.assignment.name() == "releasing");
    let (id_given, epoch) = given.map(|(id, row)| (id.clone(), row.epoch)).expect("it gets its share");
    done(&mut state, Command::Released(vec![Release { partition: id_given, epoch, clean: true }]));
    carry_out(&mut state);
    assert_eq!(owners(&state, &route(1)), BTreeSet::from([session(2), session(9)]));

    // The pin does not prevent an exchange for load either.
    done(&mut state, register(11, 3, None));
    let gives = Given { partition: id(0), planned_on: state.partitions[&id(0)].epoch };
    let exchange = Exchange { from: session(1), to: session(11), gives, gets: None, rates: (2, 1) };
    let mut settled = state.clone();
    done(&mut settled, Command::Settle { sessions: vec![session(11)], run: None, seen: None });
    done(&mut settled, Command::Exchange(vec![exchange]));

    let to_w1 = || Command::MovePartition { partition: id(0), to: worker(1) };
    assert_eq!(try_do(&mut state, to_w1()).map(|outcome| outcome.effect), Ok(Effect::Exists), "the pin has no effect");
    done(&mut state, register(10, 0, Some(session(9))));
    assert!(matches!(try_do(&mut state, to_w1()), Err(Rejection::Pinned { .. })), "the pin is effective again");
}

#[test]
fn a_share_owed_in_one_pool_moves_nothing_in_another() {
    let mut state = two_pools();
    for partition in [0, 1] {
        let assign = step(&state, partition, Step::Assign { to: session(0) });
        done(&mut state, assign);
    }
    done(&mut state, Command::Settle { sessions: vec![session(0), session(1)], run: None, seen: None });
    assert_eq!((state.budget(&PoolName::default()), state.budget(&near())), (0, 0), "three partitions came after w2");
    done(&mut state, register_near(3, 3, None));
    assert_eq!((state.budget(&PoolName::default()), state.budget(&near())), (0, 2));
    let planned_on = state.partitions[&id(0)].epoch;
    let release = Step::Release { from: session(0) };
    let moves = vec![Move { partition: id(0), planned_on, step: release, cause: Cause::Balance }];
    assert!(matches!(refused(&mut state, Command::Moves(moves)), Rejection::Stays { .. }));
    assert_eq!((assignment(&state, 0), state.partitions[&near_id(0)].epoch), ("assigned", Epoch(0)));
}
