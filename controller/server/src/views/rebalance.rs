//! Shows the state of balancing, and the moves that it would make.

use common::ids::SessionId;
use common::states::BalanceState;
use leader::base::errors::RequestError;
use model::planner::{PlanInput, Shift, preview};
use model::table::{Balance, Cause, State};
use proto::v1;

use crate::base::Server;

/// Shows what a rebalance would move.
pub async fn plan(server: &Server, request: v1::PlanRebalanceRequest) -> Result<v1::PlanRebalanceReply, RequestError> {
    let moves_max = moves_max(request.moves_max)?;
    server
        .read_table(move |leading| {
            let state = leading.handle.state();
            let moves = shifts(&state, moves_max).into_iter().map(|shift| describe(&state, shift)).collect();
            v1::PlanRebalanceReply { moves, frozen: state.balance().is_frozen() }
        })
        .await
}

/// The state of balancing.
pub fn state(state: &State) -> v1::RebalanceState {
    let (balance, since, run) = match state.balance() {
        Balance::Idle => (BalanceState::Idle, 0, None),
        Balance::Running(run) => (BalanceState::Running, run.since.0, Some(run)),
        Balance::Frozen { since } => (BalanceState::Frozen, since.0, None),
    };
    let moves = run.map_or(0, |run| run.moves);
    let moves_max = run.and_then(|run| run.moves_max);
    v1::RebalanceState { state: balance.to_string(), since, moves, moves_max }
}

pub fn moves_max(request: Option<u32>) -> Result<Option<u32>, RequestError> {
    match request {
        Some(0) => Err(RequestError::Invalid("moves_max: is 0; use at least 1, or omit it".into())),
        request => Ok(request),
    }
}

pub fn shifts(state: &State, moves_max: Option<u32>) -> Vec<Shift> {
    let mut left = moves_max.map_or(usize::MAX, |max| max as usize);
    let mut all = Vec::new();
    for input in PlanInput::at_rest(state) {
        let shifts = preview(&input, left);
        left -= shifts.iter().filter(|shift| shift.cause.needs_budget()).count();
        all.extend(shifts);
    }
    all
}

fn describe(state: &State, Shift { partition, from, to, cause }: Shift) -> v1::PlannedMove {
    let worker = |session: SessionId| state.sessions()[&session].worker.to_string();
    let from = worker(from);
    let to = worker(to);
    let text = if cause == Cause::Pinned { format!("{cause} to worker {to}") } else { cause.to_string() };
    v1::PlannedMove { partition: Some(partition.into()), from, to, cause: cause.name().to_owned(), text }
}
