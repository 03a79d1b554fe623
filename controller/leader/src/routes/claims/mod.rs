//! Claims partitions that lost their owner and must not be copied, because they are paused, waiting or being removed.
//! The lost owner may only be disconnected from the controllers. It checks the stored offsets once a second, and stops
//! when it finds a greater epoch.
//!
//! ```text
//!  lost, must not be copied: after a second   after a lease
//!        |                                       |
//!        v                                       v
//!  BeginClaims: an epoch --> check the stored pair --> still the claim: EndClaims --> check periodically while
//!  of the leader's own        ^  a lower pair: store    (deletes removed rows)     the partition has no owner
//!                             +--the same offset-+
//! ```
//!
//! - A claim stores the same offset with the leader's epoch and session. It never moves the offset back: if the lost
//!   owner stores an earlier offset late, the leader stores its own again. Without a stored offset there is nothing to
//!   claim.
//! - An equal or greater pair is left unchanged. Kafka has no compare-and-set. So if the partition is granted during a
//!   claim, the claim can overwrite the new owner's offset. The new owner repairs that at its next check, like any late
//!   commit of a previous owner.
//! - A commit of the lost owner can arrive after the claim. Therefore the claim is checked again, and repeated if
//!   necessary.
//! - A lost owner that cannot read the claim copies for up to a lease. After an unclean release, only the last requests
//!   of the owner can still arrive, so a long lease does not delay that claim.
//! - The table contains the complete progress, so another leader can continue.

mod check;
mod view;

use std::collections::BTreeMap;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{Epoch, Revision, RouteName, RoutePartition};
use common::offsets::Position;
use common::plural::counted_with;
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use model::table::{ClaimBegin, ClaimEnd, ClaimOutcome, Command, Effect, Outcome, State};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::LeaderHandle;
use crate::base::context::Context;
use crate::base::entries::entries;
use crate::base::tasks::End;
use crate::clusters::Pools;
use crate::driver::latest::{Latest, Round};
use crate::driver::route_errors::LastError;
use crate::driver::{self, Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route};
use check::{Check, Claim, ClaimStatus};
use view::{ClaimsView, Open};

/// How long a lost partition stays unclaimed. A worker that restarts within this time gets its partitions back.
const CLAIM_AFTER: Duration = Duration::from_secs(1);
/// How often pending claims are checked. A worker checks and stores offsets once a second.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a claim must stand after an unclean release, at most. This is the default lease.
const RELEASED_WAIT_MAX: Duration = Duration::from_secs(5);
/// How often ended claims are checked. A worker that was paused during a commit may store the offset an hour later.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long a claim is attempted for a partition that is being removed. An unreachable cluster must not block the
/// removal of its routes.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);

/// Handles the claims of each route.
pub(crate) fn start(handle: &LeaderHandle, pools: Pools<1>) -> Driving {
    let context = handle.context.clone();
    each_route(handle, driver::all, move |route| RouteClaims {
        context: context.clone(),
        pools: pools.clone(),
        error: LastError::default(),
        route,
        seen: BTreeMap::new(),
        check_due: Instant::now(),
        revisions: context.log.revisions(),
    })
}

/// The claims of one route, and what this leader observed of them.
struct RouteClaims {
    context: Context,
    pools: Pools<1>,
    error: LastError,
    route: Incarnation,
    seen: BTreeMap<(RoutePartition, Epoch), Seen>,
    check_due: Instant,
    revisions: watch::Receiver<Revision>,
}

/// The observed state of a partition.
#[derive(Default)]
struct Seen {
    /// Since when the partition is lost or its claim is pending.
    since: Option<Instant>,
    /// Since when the claim is stored, or there is nothing to claim.
    stands_since: Option<Instant>,
    /// The greatest claimed offset.
    furthest: Option<Position>,
}

impl RouteTask for RouteClaims {
    const NAME: &'static str = "claims";
    type Output = LastError;

    async fn round(&mut self, round: &Round<LastError>) -> RoundResult<LastError> {
        self.revisions.mark_unchanged();
        let view = ClaimsView::of(&self.context.log.read(), &self.route).ok_or(Stop::Done)?;
        self.remember(&view);
        let is_idle = view.is_empty();
        let delay = if view.is_at_rest() { RECHECK_INTERVAL } else { CHECK_INTERVAL };
        let has_new_claims = self.work(view).await?;
        round.publish(self.error.clone());
        if has_new_claims {
            return Ok((RoundOutcome::Incomplete, Next::now()));
        }
        if is_idle {
            return Ok((RoundOutcome::Idle, Next::OnChange));
        }
        Ok((RoundOutcome::Complete(self.error.clone()), Next::At(Instant::now() + delay)))
    }

    fn conditions(results: &Latest<LastError>, _: &LeaderHandle, state: &State) -> Vec<Condition> {
        results.all().iter().filter_map(|(route, last)| error_condition(state, route, last.get()?)).collect()
    }

    async fn changed(&mut self) {
        sleep(CHECK_INTERVAL).await;
        // It fails only at the end of the leadership, which stops this task.
        let _ = self.revisions.changed().await;
    }
}

impl RouteClaims {
    /// Stores since when each partition is handled, and forgets partitions that no longer need it.
    fn remember(&mut self, view: &ClaimsView) {
        let now = Instant::now();
        let mut before = std::mem::take(&mut self.seen);
        for key in view.keys() {
            let entry = before.remove(&key).unwrap_or_default();
            self.seen.insert(key, Seen { since: entry.since.or(Some(now)), ..entry });
        }
    }

    /// Starts claims that are due, and checks pending ones. Returns whether there are new ones to check.
    async fn work(&mut self, view: ClaimsView) -> Result<bool, End> {
        if view.is_empty() {
            // The client is no longer needed.
            self.pools.release();
            self.error.clear(&self.route.0);
        }
        let now = Instant::now();
        if !view.open.is_empty() && (!view.is_at_rest() || now >= self.check_due) {
            self.check_due = now + RECHECK_INTERVAL;
            let found = self.check((view.source, view.group), &view.open).await;
            for ends in entries(self.ends(&view.open, found), |_| 1) {
                self.context.propose_or_log(Command::EndClaims(ends)).await?;
            }
        }
        let is_due = |begin: &ClaimBegin| {
            lasted(self.seen[&(begin.partition.clone(), begin.planned_on)].since, now, CLAIM_AFTER)
        };
        let due: Vec<ClaimBegin> = view.unclaimed.into_iter().filter(is_due).collect();
        let mut is_begun = false;
        for begins in entries(due, |_| 1) {
            let outcome = self.context.propose_or_log(Command::BeginClaims(begins)).await?;
            let applied = |outcome: Outcome| matches!(outcome.effect, Effect::Batch { applied, .. } if applied > 0);
            is_begun |= outcome.is_some_and(applied);
        }
        Ok(is_begun)
    }

    /// Reads the stored offsets, and stores claims that are missing. Shares no response with other routes: a commit follows the read.
    async fn check(
        &mut self,
        (source, group): (ClusterConfig, String),
        open: &[Open],
    ) -> Result<Vec<ClaimStatus>, Error> {
        let claim = |open: &Open| {
            let furthest = self.seen[&open.key()].furthest;
            Claim { partition: open.partition.clone(), epoch: open.epoch, furthest }
        };
        let check = Check::new(&self.context, &self.route, open.iter().map(claim).collect());
        self.pools.run([&source], |_| (), move |[source]| check.run(&mut source.group(&group))).await
    }

    /// The claims that have ended.
    fn ends(&mut self, open: &[Open], found: Result<Vec<ClaimStatus>, Error>) -> Vec<ClaimEnd> {
        let now = Instant::now();
        let found = found.unwrap_or_else(|error| vec![ClaimStatus::Failed(error); open.len()]);
        let lease = self.context.config.lease;
        let mut ends = Vec::new();
        let mut last_error = None;
        for (open, found) in open.iter().zip(found) {
            let seen = self.seen.get_mut(&open.key()).expect("each open claim was seen");
            let stands = match found {
                ClaimStatus::Stands(position) => {
                    seen.reached(position);
                    Some(ClaimOutcome::Stands(position.next_offset))
                }
                ClaimStatus::Nothing => Some(ClaimOutcome::NothingStored),
                ClaimStatus::Stored(position) => {
                    seen.reached(position);
                    let RoutePartition { route, topic, partition } = &open.partition;
                    info!(%route, %topic, %partition, epoch = %open.epoch, "claimed an unreleased partition");
                    None
                }
                ClaimStatus::Failed(error) => {
                    last_error = Some(error);
                    None
                }
            };
            seen.stands_since = stands.and(seen.stands_since.or(Some(now)));
            let wait = if open.is_released { lease.min(RELEASED_WAIT_MAX) } else { lease };
            let outcome = match stands {
                Some(ClaimOutcome::NothingStored) if open.is_leaving => stands,
                Some(_) if lasted(seen.stands_since, now, wait) => stands,
                None if open.is_leaving && lasted(seen.since, now, GIVE_UP_AFTER) => Some(ClaimOutcome::GivenUp),
                _ => None,
            };
            if let Some(outcome) = outcome.filter(|_| !open.has_ended) {
                ends.push(ClaimEnd { partition: open.partition.clone(), epoch: open.epoch, outcome });
            }
        }
        match last_error {
            Some(error) => self.error.note(&self.route.0, "claiming partitions", error),
            None => self.error.clear(&self.route.0),
        }
        ends
    }
}

impl Seen {
    /// Records the position of a claim that was found or stored.
    fn reached(&mut self, position: Position) {
        let is_further = |known: &Position| known.next_offset >= position.next_offset;
        self.furthest = self.furthest.filter(is_further).or(Some(position));
    }
}

fn error_condition(state: &State, route: &RouteName, error: &Error) -> Option<Condition> {
    let source = &state.routes().get(route)?.settings.source;
    let unclaimed = state.partitions_of_route(route).filter(|(_, row)| row.owes_claim());
    let count = unclaimed.filter(|(_, row)| row.leader_claim.is_some()).count();
    let detail = format!(
        "{} worker and cannot be claimed, so a worker without connection may still copy there: {error}",
        counted_with(count, "partition", ["lost its", "lost their"])
    );
    let remedy = format!(
        "check that the controllers can reach cluster {source} and have the permission to commit offsets there"
    );
    Some(Condition::failed(Code::ClaimsFailed, detail, remedy).on_route(route).with_request_error(error))
}

/// Whether at least `time` has passed since then.
fn lasted(since: Option<Instant>, now: Instant, time: Duration) -> bool {
    since.is_some_and(|since| now.saturating_duration_since(since) >= time)
}

#[cfg(test)]
mod claims_test;
