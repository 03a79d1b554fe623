use common::ids::{Epoch, PoolName, Revision, WorkerId};
use common::weight::Weight;

use crate::table::fixtures::{done, fleet, id, ready, refused, register, route, session, step, topic, try_do};
use crate::table::*;

/// Both partitions are on the first session.
fn uneven() -> State {
    let mut state = fleet();
    for partition in [0, 1] {
        let assign = step(&state, partition, Step::Assign { to: session(0) });
        done(&mut state, assign);
    }
    state
}

fn release(partition: u32, cause: Cause) -> Command {
    let step = Step::Release { from: session(0) };
    Command::Moves(vec![Move { partition: id(partition), planned_on: Epoch(5), step, cause }])
}

fn effect(state: &mut State, command: Command) -> Result<Effect, Rejection> {
    try_do(state, command).map(|outcome| outcome.effect)
}

fn stays(why: &str) -> Rejection {
    Rejection::Stays { partition: id(0), why: why.into() }
}

fn told(state: &State) -> Vec<String> {
    let admin = state.events().into_iter().filter(|event| event.event.kind == EventKind::Admin);
    admin.map(|event| event.event.text.clone()).collect()
}

#[test]
fn balancing_moves_need_a_budget() {
    let mut state = uneven();
    let nothing = stays("the budget for balancing moves is used up");
    assert_eq!(refused(&mut state, release(0, Cause::Balance)), nothing);
    done(&mut state, Command::Rebalance { moves_max: Some(1) });
    let since = state.revision;
    assert_eq!(effect(&mut state, Command::Rebalance { moves_max: Some(1) }), Ok(Effect::Exists));
    done(&mut state, release(1, Cause::Balance));
    assert_eq!(
        (state.budget(&PoolName::default()), state.balance()),
        (0, Balance::Running(Run { since, moves_max: Some(1), moves: 1 }))
    );
    assert_eq!(refused(&mut state, release(0, Cause::Balance)), nothing);
    done(&mut state, Command::Settle { sessions: vec![], run: Some(Revision(0)), seen: None });
    assert!(state.balance().run().is_some(), "a different rebalance has ended");
    done(&mut state, Command::Settle { sessions: vec![], run: Some(since), seen: None });
    assert_eq!(state.balance(), Balance::Idle);
    let over = format!("the rebalance of revision {since} ended; partitions moved: 1");
    assert_eq!(told(&state)[told(&state).len() - 2..], ["a rebalance started; move limit: 1".into(), over]);
}

#[test]
fn owed_shares_are_used_before_an_operators_rebalance() {
    let mut state = uneven();
    done(&mut state, register(2, 2, None));
    done(&mut state, Command::Rebalance { moves_max: None });
    assert_eq!((state.sessions()[&session(2)].moves_left, state.budget(&PoolName::default())), (1, usize::MAX));
    for (partition, moves_left, moves) in [(0, 0, 0), (1, 0, 1)] {
        done(&mut state, release(partition, Cause::Balance));
        let run = state.balance().run().unwrap();
        assert_eq!((state.sessions()[&session(2)].moves_left, run.moves), (moves_left, moves));
    }
}

#[test]
fn a_workers_share_depends_on_its_weight() {
    for (weight, partitions, share) in [(1, 12, 4), (1, 13, 5), (2, 12, 7), (10, 12, 11), (1_000, 12, 13)] {
        let mut state = fleet();
        let report = ready(&state, route(0), topic(0), 1, partitions, 4);
        done(&mut state, report);
        let (worker, weight) = (WorkerId::new("w2").unwrap(), Weight::try_from(weight).unwrap());
        let (address, software, pool) = ("here".into(), "0".into(), PoolName::default());
        let session = session(2);
        let join =
            Command::RegisterSession { session, worker, address, software, weight, pool, replaces: None, rack: None };
        done(&mut state, join);
        assert_eq!(state.sessions()[&session].moves_left, share, "{partitions} partitions, weight {weight}");
    }
}

#[test]
fn a_freeze_stops_only_optional_moves() {
    let mut state = uneven();
    done(&mut state, Command::PinPartition { partition: id(0), to: WorkerId::new("w1").unwrap() });
    done(&mut state, Command::Rebalance { moves_max: None });
    done(&mut state, Command::Freeze);
    assert_eq!(effect(&mut state, Command::Freeze), Ok(Effect::Exists));
    let is_over = |text: &String| text.ends_with("ended; partitions moved: 0");
    assert!(told(&state).iter().any(is_over), "a freeze ends the rebalance: {:?}", told(&state));
    assert_eq!(effect(&mut state, Command::Rebalance { moves_max: None }), Err(Rejection::Frozen));
    done(&mut state, register(2, 2, None));
    done(&mut state, Command::BeginLeadership);
    assert!(state.balance().is_frozen(), "also under another leader");
    for cause in [Cause::Pinned, Cause::Balance] {
        assert_eq!(refused(&mut state, release(0, cause)), stays("moves for balance are frozen"));
    }
    done(&mut state, release(1, Cause::Drain));
    done(&mut state, Command::Unfreeze);
    assert_eq!(effect(&mut state, Command::Unfreeze), Ok(Effect::Exists));
    assert_eq!(
        (state.balance(), state.budget(&PoolName::default())),
        (Balance::Idle, 1),
        "the share of the session that registered during the freeze"
    );
    done(&mut state, release(0, Cause::Pinned));
}

#[test]
fn an_optional_move_is_refused_without_its_cause() {
    let mut state = uneven();
    let worker = |name: &str| WorkerId::new(name).unwrap();
    assert_eq!(refused(&mut state, release(0, Cause::Pinned)), stays("it is not pinned to another worker"));
    done(&mut state, Command::Rebalance { moves_max: None });
    done(&mut state, Command::PinPartition { partition: id(0), to: worker("w0") });
    assert_eq!(refused(&mut state, release(0, Cause::Balance)), stays("it is pinned to its current worker"));
    assert_eq!(refused(&mut state, release(0, Cause::Pinned)), stays("it is not pinned to another worker"));
}
