//! Load balancing: measures the throughput of partitions, and exchanges partitions between workers far above their
//! share and workers with less throughput.
//!
//! Runs in a separate loop. `reconcile` only considers partition counts and never waits for this loop. Load balancing
//! is suspended while a worker is missing, moves are held or frozen, a partition is between two owners, or partition
//! counts are being balanced. `even_out` of the planner decides, and a command executes the decision.
//!
//! ```text
//!   Progress --observe--> meters --Traffic of a pool--> even_out --> Command::Exchange --> reconcile assigns
//! ```
//!
//! Invariants:
//!
//! - A partition does not move until it has stayed on its worker for a cool-down. A new leader does not know how long
//!   that is, so it waits for a full cool-down.
//! - Exchanges are limited to one wave, which they share with balancing, joins and pins.
//! - If partitions are assigned by rack, each rack is balanced by itself. Otherwise the busiest partitions would be the
//!   ones that cross zones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::ids::{PoolName, SessionId};
use common::weight::Weight;
use model::planner::{Candidate, Flow, LoadPlan, Place, PlanInput, RackNumber, Traffic, even_out};
use model::table::{Cause, Command, DesiredState, Exchange};
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::info;

use super::reconcile::{count_applied, log_refused};
use crate::base::context::Context;
use crate::base::tasks::End;
use crate::observed::Observations;
use crate::observed::meters::{self, Meter, Meters};

/// The sessions that exchange partitions: those of a pool, or of one rack in it.
type Group = (PoolName, Option<RackNumber>);

/// Measures and balances until the leadership ends.
pub(crate) async fn run(context: Context, observations: Arc<Observations>) -> Option<End> {
    let mut under_way = BTreeSet::new();
    let mut work = context.table_work();
    let mut ticks = interval(meters::INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let of = context.clone();
        let observed = observations.clone();
        let now = Instant::now();
        let before = under_way.clone();
        let plans = work.run(move || {
            observe(&of, &observed, now);
            let even_out = |(group, traffic)| (group, even_out(&traffic));
            traffic(&of, &observed.meters, &before, now).into_iter().map(even_out).collect::<Vec<_>>()
        });
        for (group, LoadPlan { exchanges, is_under_way }) in plans.await {
            under_way.remove(&group);
            under_way.extend(is_under_way.then_some(group));
            if let Err(end) = propose(&context, exchanges).await {
                return Some(end);
            }
        }
    }
}

/// Reads the reported progress session by session, which locks each one only briefly.
fn observe(context: &Context, observations: &Observations, now: Instant) {
    {
        let state = context.log.read();
        observations.meters.align(state.partitions().keys());
        observations.session_throughput.retain(|session| state.sessions().contains_key(session));
        observations.route_throughput.retain(|route| state.routes().contains_key(route));
    }
    for session in context.sessions.ids() {
        observations.meters.observe(&context.sessions.progress_of(session), now);
    }
}

async fn propose(context: &Context, exchanges: Vec<Exchange>) -> Result<(), End> {
    if exchanges.is_empty() {
        return Ok(());
    }
    for exchange in &exchanges {
        let gets = exchange.gets.as_ref().map(|given| given.partition.to_string()).unwrap_or_default();
        info!(gives = %exchange.gives.partition, gets, from = %exchange.from, to = %exchange.to, "balancing load");
    }
    let outcome = context.propose_or_log(Command::Exchange(exchanges.clone())).await?;
    log_refused(outcome.as_ref());
    let released = |exchange: &Exchange| (Cause::Load, 1 + u64::from(exchange.gets.is_some()));
    count_applied(exchanges.iter().map(released), outcome.as_ref());
    Ok(())
}

/// The throughput of each group that can be balanced now.
fn traffic(context: &Context, meters: &Meters, under_way: &BTreeSet<Group>, now: Instant) -> Vec<(Group, Traffic)> {
    let missing = context.missing();
    let mut inputs = PlanInput::now(&context.log.read());
    // Skip pools where optional moves are not allowed, partition counts are balanced first, or a worker is missing.
    inputs.retain(|input| {
        let all_are_there = !input.sessions.keys().any(|session| missing.contains(session));
        input.wave > 0 && input.budget == 0 && input.sessions.len() > 1 && all_are_there
    });
    if inputs.is_empty() {
        return Vec::new();
    }
    let cool_down = context.config.load_cool_down;
    let flow = |candidate: &Candidate| {
        let Place::On(session) = candidate.place else { return None };
        let partition = candidate.partition.clone();
        let meter = meters.of(&partition);
        let has_cooled = |meter: &Meter| meter.epoch == candidate.epoch && meter.has_cooled(now, cool_down);
        let may_move = candidate.desired == DesiredState::Run
            && candidate.pin.is_none()
            && !inputs.iter().any(|input| input.undivided.contains(&candidate.partition.route));
        // Moving a stalled partition would help neither of the two workers.
        let is_free =
            meter.as_ref().is_some_and(has_cooled) && may_move && context.sessions.is_copying(session, &partition);
        Some(Flow { partition, epoch: candidate.epoch, session, rate: meter.map_or(0, |meter| meter.rate), is_free })
    };
    let mut all = Vec::new();
    for input in &inputs {
        let groups = input.working_by_rack();
        // An exchange needs two moves.
        let budget = (input.wave / groups.len().max(1)).max(2);
        for (rack, sessions) in groups {
            let flows =
                input.partitions.iter().filter(|candidate| is_on(candidate, &sessions)).filter_map(flow).collect();
            let group = (input.pool.clone(), rack);
            let is_under_way = under_way.contains(&group);
            all.push((group, Traffic { sessions, flows, is_under_way, budget }));
        }
    }
    all
}

fn is_on(candidate: &Candidate, sessions: &BTreeMap<SessionId, Weight>) -> bool {
    matches!(candidate.place, Place::On(session) if sessions.contains_key(&session))
}
