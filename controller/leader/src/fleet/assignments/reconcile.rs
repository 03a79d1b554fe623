//! Applies the plan to the table: detects completed releases, plans, and proposes the moves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{Revision, SessionId};
use model::command_log::ProposeError;
use model::planner::{Plan, PlanInput, plan};
use model::table::command::Release;
use model::table::{AssignmentState, Cause, Command, Effect, Move, Outcome, PartitionRow, Session, State, Step};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use crate::base::changes::Changes;
use crate::base::context::Context;
use crate::base::entries::entries;
use crate::base::table_work::TableWork;
use crate::base::tasks::End;
use crate::metrics::{MOVES_TOTAL, PLAN_SECONDS, UNCLEAN_RELEASES_TOTAL};
use crate::observed::Observations;
use crate::observed::releases::Releasing;
use crate::observed::sessions::Superseded;

/// The delay before the next round if the outcome of a proposal is unknown.
const AFTER_FAILURE: Duration = Duration::from_millis(200);

/// Runs a round whenever the table or an inventory has changed. Combines changes that arrive together.
pub(crate) async fn run(context: Context, observations: Arc<Observations>) -> Option<End> {
    let mut changes = Changes::of(&context);
    let mut work = context.table_work();
    let mut settled_at = None;
    loop {
        work.rested().await;
        changes.mark_seen();
        let max_wait = match reconcile(&context, &observations, &mut work, &mut settled_at).await {
            Ok(true) => Duration::MAX,
            Ok(false) => AFTER_FAILURE,
            Err(end) => return Some(end),
        };
        if let Ok(Err(end)) = timeout(max_wait, changes.next()).await {
            return Some(end);
        }
        sleep(context.config.reconcile_debounce).await;
    }
}

/// Runs one round. Proposes nothing if there is nothing to do. Returns whether the outcomes of all proposals are known.
/// `settled_at` is a revision whose plan is empty, whatever workers report.
async fn reconcile(
    context: &Context,
    observations: &Arc<Observations>,
    work: &mut TableWork,
    settled_at: &mut Option<Revision>,
) -> Result<bool, End> {
    let of = context.clone();
    let observed = observations.clone();
    let Seen { released, superseded } = work.run(move || observe(&of, &observed)).await;
    let mut all_committed = true;
    for entry in entries(released, |_| 1) {
        all_committed &= propose_releases(context, entry).await?;
    }
    for command in superseded {
        match context.propose(command).await {
            // A refused command is outdated and needs nothing more.
            Ok(_) | Err(ProposeError::Rejected(_)) => {}
            Err(ProposeError::Unknown(_)) => all_committed = false,
            Err(ProposeError::NotLeader) => return Err(End::NotLeader),
        }
    }
    let revision = context.log.read().revision();
    if *settled_at == Some(revision) {
        return Ok(all_committed);
    }
    let of = context.clone();
    let observed = observations.clone();
    let Planned { moves, settled, depends_on_reports } = work.run(move || replan(&of, &observed)).await;
    if moves.is_empty() && settled.is_none() && !depends_on_reports {
        *settled_at = Some(revision);
    }
    log_plan(&moves);
    for moves in entries_by_session(moves) {
        let outcome = context.propose_or_log(Command::Moves(moves.clone())).await?;
        log_refused(outcome.as_ref());
        count_moves(&moves, outcome.as_ref());
        all_committed &= outcome.is_some();
    }
    if let Some(settled) = settled {
        all_committed &= context.propose_or_log(settled).await?.is_some();
    }
    Ok(all_committed)
}

/// Splits a plan into log entries. Each entry causes a whole snapshot for each session in it, so in a plan with several
/// entries the moves of a session stay together.
fn entries_by_session(moves: Vec<Move>) -> Vec<Vec<Move>> {
    let in_planned_order = entries(moves, |_| 1);
    if in_planned_order.len() <= 1 {
        return in_planned_order;
    }
    let mut moves: Vec<Move> = in_planned_order.into_iter().flatten().collect();
    moves.sort_by_key(|planned| match planned.step {
        Step::Release { from } => from,
        Step::Assign { to } => to,
    });
    entries(moves, |_| 1)
}

/// Logs one line for a plan, and its moves at the level `debug`.
fn log_plan(moves: &[Move]) {
    let Some(first) = moves.first() else { return };
    let releases = moves.iter().filter(|one| matches!(one.step, Step::Release { .. })).count();
    info!(grants = moves.len() - releases, releases, %first, "plan");
    for step in moves {
        let partition = &step.partition;
        debug!(route = %partition.route, topic = %partition.topic, partition = %partition.partition, "{step}");
    }
}

/// Reports of workers that are not in the table yet.
struct Seen {
    released: Vec<Release>,
    superseded: Vec<Command>,
}

fn observe(context: &Context, observations: &Observations) -> Seen {
    let state = context.log.read();
    let releasing = releasing(&state);
    observations.releases.note(&releasing, Instant::now());
    Seen { released: released(&releasing, context), superseded: superseded(&state, context) }
}

struct Planned {
    moves: Vec<Move>,
    /// The command that ends balancing, if nothing is left to move.
    settled: Option<Command>,
    /// Whether the plan can change without a change of the table: when a session connects during a hold, or is prepared.
    depends_on_reports: bool,
}

fn replan(context: &Context, observations: &Observations) -> Planned {
    let state = context.log.read();
    let previous_assignments = observations.previous_assignments.of(&state, Instant::now());
    let mut inputs = PlanInput::now(&state);
    let unsettled = Unsettled::of(&state);
    let holds = state.holds().clone();
    drop(state);
    let preparing =
        Vec::from_iter(unsettled.with_moves_left.iter().filter(|session| !context.sessions.is_prepared(**session)));
    for input in &mut inputs {
        // A released partition would pause while its next owner connects to the brokers.
        if preparing.iter().any(|session| input.sessions.contains_key(session)) {
            input.wave = 0;
        }
    }
    let depends_on_reports = !holds.is_empty() || !preparing.is_empty();
    if !previous_assignments.is_empty() {
        inputs.iter_mut().for_each(|input| input.prefer(&previous_assignments));
    }
    if !holds.is_empty() {
        let missing = context.missing();
        inputs.iter_mut().filter(|input| holds.contains_key(&input.pool)).for_each(|input| input.miss(&missing));
    }
    let plans: Vec<Plan> = inputs.iter().map(timed_plan).collect();
    let settled = unsettled.settled(&inputs, &plans);
    Planned { moves: plans.into_iter().flat_map(|plan| plan.moves).collect(), settled, depends_on_reports }
}

/// The sessions and the rebalance that could end.
struct Unsettled {
    with_moves_left: Vec<SessionId>,
    run: Option<Revision>,
    seen: Revision,
}

impl Unsettled {
    /// Excludes pools with a hold.
    fn of(state: &State) -> Self {
        let is_open = |session: &Session| session.moves_left > 0 && !state.holds().contains_key(&session.pool);
        let with_moves_left =
            state.sessions().iter().filter(|(_, session)| is_open(session)).map(|(id, _)| *id).collect();
        Self { with_moves_left, run: state.balance().run().map(|run| run.since), seen: state.revision() }
    }

    /// The command for sessions with their even share, and for a rebalance that has nothing left to move. Moves that
    /// are not possible yet stay owed to their session, but a rebalance does not wait for them.
    fn settled(self, inputs: &[PlanInput], plans: &[Plan]) -> Option<Command> {
        let rests = |plan: &Plan| !plan.moves.iter().any(|step| step.cause.is_choice());
        let is_even = |id: &SessionId| {
            let mut even = inputs.iter().zip(plans).filter(|(_, plan)| rests(plan) && !plan.is_uneven);
            even.any(|(input, _)| input.sessions.contains_key(id))
        };
        let sessions: Vec<SessionId> = self.with_moves_left.into_iter().filter(is_even).collect();
        let can_move = inputs.iter().zip(plans).all(|(input, plan)| input.wave > 0 || !plan.is_uneven);
        let run = self.run.filter(|_| can_move && plans.iter().all(rests));
        (!sessions.is_empty() || run.is_some()).then_some(Command::Settle { sessions, run, seen: Some(self.seen) })
    }
}

/// Commands that raise the epochs of grants whose claim found a greater stored pair, because the table is older than
/// the offsets.
fn superseded(state: &State, context: &Context) -> Vec<Command> {
    if context.config.is_mirror {
        return Vec::new();
    }
    let raise = |superseded: Superseded| {
        let Superseded { session, partition, granted, stored } = superseded;
        let assignment = state.partitions().get(&partition)?.assignment;
        let is_granted = matches!(assignment, AssignmentState::Assigned { session: owner, epoch } if (owner, epoch) == (session, granted));
        is_granted.then_some(Command::RaiseEpoch { partition, granted, stored })
    };
    context.sessions.superseded().into_iter().filter_map(raise).collect()
}

/// Plans and records the duration.
pub(crate) fn timed_plan(input: &PlanInput) -> Plan {
    let begin = std::time::Instant::now();
    let plan = plan(input);
    metrics::histogram!(PLAN_SECONDS.name).record(begin.elapsed());
    plan
}

/// Counts the applied moves of an entry.
pub(crate) fn count_moves(moves: &[Move], outcome: Option<&Outcome>) {
    count_applied(moves.iter().map(|step| (step.cause, 1)), outcome);
}

/// Counts the applied items of a batch by cause and number of steps.
pub(crate) fn count_applied(items: impl Iterator<Item = (Cause, u64)>, outcome: Option<&Outcome>) {
    for (cause, steps) in applied(items, outcome) {
        metrics::counter!(MOVES_TOTAL.name, "reason" => cause.name()).increment(steps);
    }
}

/// The applied items of a batch.
fn applied<T>(items: impl Iterator<Item = T>, outcome: Option<&Outcome>) -> impl Iterator<Item = T> {
    let refused = match outcome {
        Some(Outcome { effect: Effect::Batch { refused, .. }, .. }) => {
            Some(refused.iter().map(|refused| refused.index).collect::<BTreeSet<_>>())
        }
        _ => None,
    };
    let is_applied = move |index: &usize| refused.as_ref().is_some_and(|refused| !refused.contains(index));
    items.enumerate().filter(move |(index, _)| is_applied(index)).map(|(_, item)| item)
}

/// All partitions that sessions must release.
fn releasing(state: &State) -> Vec<Releasing<'_>> {
    let releasing = |(partition, row): (_, &PartitionRow)| match row.assignment {
        AssignmentState::Releasing { session, epoch, since } => Some(Releasing { partition, session, epoch, since }),
        _ => None,
    };
    state.partitions().iter().filter_map(releasing).collect()
}

/// The partitions that a session has released but that the table still shows as releasing.
pub(crate) fn released_by(context: &Context, session: SessionId) -> Vec<Release> {
    let state = context.log.read();
    let mut releasing = releasing(&state);
    releasing.retain(|releasing| releasing.session == session);
    released(&releasing, context)
}

/// Proposes completed releases as one entry. Returns whether the outcome is known.
pub(crate) async fn propose_releases(context: &Context, entry: Vec<Release>) -> Result<bool, End> {
    if entry.is_empty() {
        return Ok(true);
    }
    let outcome = context.propose_or_log(Command::Released(entry.clone())).await?;
    log_refused(outcome.as_ref());
    let unclean = applied(entry.iter(), outcome.as_ref()).filter(|release| !release.clean).count();
    metrics::counter!(UNCLEAN_RELEASES_TOTAL.name).increment(unclean as u64);
    Ok(outcome.is_some())
}

/// A release is complete when the session has applied its revision or a later one, and no longer lists the partition.
fn released(releasing: &[Releasing<'_>], context: &Context) -> Vec<Release> {
    let released = |&Releasing { partition, session, epoch, since }: &Releasing<'_>| {
        let clean = context.sessions.released(session, (partition, epoch), since)?;
        Some(Release { partition: partition.clone(), epoch, clean })
    };
    releasing.iter().filter_map(released).collect()
}

/// Logs refused steps. The table has changed since they were planned; the next plan contains them again if they are
/// still needed.
pub(crate) fn log_refused(outcome: Option<&Outcome>) {
    let Some(Outcome { revision, effect: Effect::Batch { refused, .. } }) = outcome else { return };
    if let Some(first) = refused.first() {
        info!(%revision, steps = refused.len(), first = %first.rejection, "the table refused outdated steps");
    }
}

#[cfg(test)]
#[path = "reconcile_test.rs"]
mod reconcile_test;
