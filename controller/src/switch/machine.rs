//! Decides the next step of a switch.
//!
//! ```text
//!   draining ── copied and quiet? ── checks pass? ──> Pause
//!   paused ──── workers stopped? ─── still copied? ── checks pass? ──> Complete
//!                                      └── no ──> Drain
//! ```
//!
//! With `now`, only the check of the target counts. A new leader starts with a new machine, and repeats its waits.

use std::time::{Duration, Instant};

use common::bug::{self, Bug};
use common::command;
use common::plural::listed;
use common::states::{GroupState, SwitchState};
use proto::v1::advance_switch_reply::Obstacle;
use proto::v1::{self, RouteCheck};

use super::check::{Verdict, refusal};
use super::observation::Observation;
use super::readiness::readiness;
use crate::state::{Risk, SwitchPlan};

/// For how long nothing may change before the producers count as stopped. Offsets are committed and read every few seconds.
pub const QUIET: Duration = Duration::from_secs(6);
/// A group sync must start this late in `QUIET` to show a running consumer: `auto.commit.interval.ms` defaults to 5 s.
const LAST_SYNC_AFTER: Duration = Duration::from_millis(5_250);
/// The wait for that sync extends the quiet time in these steps, up to this length. Then it is an obstacle.
const QUIET_EXTENSION_MS: u64 = 100;
const QUIET_MAX: Duration = Duration::from_secs(12);
/// The clusters are checked so long before the end of `QUIET`, because applications stand still meanwhile.
const EARLY_CHECKS_MS: u64 = 2_000;
/// How long a failover waits for workers. Those that are alive finish their writes in less, but cannot confirm that
/// without the source.
const FAILOVER_RELEASE_WAIT: Duration = Duration::from_secs(3);
/// For how long the responses of the clusters count.
const CLUSTER_CHECKS_AGE_MAX: Duration = Duration::from_secs(30);
/// The same if one of the checks is an obstacle.
const CLUSTER_CHECKS_RETRY: Duration = Duration::from_secs(3);

/// How far a switch has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    Draining,
    Paused,
    /// Paused, with start offsets of the reverse route in the table.
    CutOver,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    Stay(Obstacle),
    /// Send `CheckRoute`, and give the response to `on_cluster_checks`.
    CheckClusters,
    Pause,
    Drain,
    /// Start the reverse route.
    Complete,
}

/// A result of the leader that a switch requests, instead of waiting for the next regular one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refresh {
    Groups,
    Lag,
}

#[derive(Default)]
pub struct Machine {
    previous: Option<Observation>,
    quiet_since: Option<Instant>,
    paused_since: Option<Instant>,
    cluster_checks: Vec<RouteCheck>,
    clusters_checked_at: Option<Instant>,
    /// Whether a step was decided with these checks. The first one is, however late it comes.
    are_checks_used: bool,
    /// Whether they began before the end of `QUIET`. They are then repeated unless they pass.
    are_checks_early: bool,
}

impl Machine {
    /// What to refresh before `next`. A failover does not wait for the source.
    pub fn refresh(&self, stage: Stage, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Option<Refresh> {
        if plan.now {
            return None;
        }
        let is_copied = observed.topics.behind.is_empty();
        if stage != Stage::Draining {
            let is_unconfirmed = !is_copied && observed.topics.paused.is_empty();
            return (is_unconfirmed && !observed.has_workers).then_some(Refresh::Lag);
        }
        // The last commits of the consumers would otherwise appear later, and restart the quiet time.
        let may_lack_commits = self.previous.is_none() && observed.groups.is_some();
        let awaits_groups = is_copied && observed.groups_left().any(|group| group.state != GroupState::Failing);
        let quiet_for = self.quiet_since.map_or(Duration::ZERO, |since| now - since);
        let needs_last_sync =
            quiet_for > LAST_SYNC_AFTER && !are_groups_read_within(observed, quiet_for - LAST_SYNC_AFTER);
        (may_lack_commits || awaits_groups || needs_last_sync).then_some(Refresh::Groups)
    }

    pub fn next(&mut self, stage: Stage, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        if stage == Stage::Draining {
            self.paused_since = None;
            self.drain(plan, observed, now)
        } else {
            self.quiet_since = None;
            self.finish(stage, plan, observed, now)
        }
    }

    pub fn on_cluster_checks(&mut self, checks: Vec<RouteCheck>, now: Instant) {
        self.cluster_checks = checks;
        self.clusters_checked_at = Some(now);
        self.are_checks_used = false;
    }

    /// The response after a step.
    pub fn report(
        &self,
        state: SwitchState,
        obstacle: Option<Obstacle>,
        plan: &SwitchPlan,
        observed: Observation,
    ) -> v1::AdvanceSwitchReply {
        let checks = readiness(&observed, &self.cluster_checks, plan);
        let is_last = state == SwitchState::Done || matches!(obstacle, Some(Obstacle::Refusal(_)));
        v1::AdvanceSwitchReply {
            state: state.to_string(),
            obstacle,
            checks: checks.into_iter().map(Into::into).collect(),
            lag_records: observed.lag.records(),
            lag_state: observed.lag.state().to_owned(),
            source_seen_ms: observed.source_seen_ms,
            groups_left: observed.groups_left().count() as u32,
            partitions: if is_last { observed.positions } else { Vec::new() },
            notes: Vec::new(),
        }
    }

    fn drain(&mut self, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        // The operator learns about such groups before the wait.
        let splits_groups =
            observed.groups().any(|group| !group.staying.is_empty()) && !plan.accepted.contains(&Risk::SplitGroups);
        if !plan.now && !splits_groups {
            let unquiet = self.watch_source(observed, now);
            if let Some(obstacle) = paused_behind(observed).or(unquiet) {
                self.are_checks_early = matches!(obstacle, Obstacle::QuietLeftMs(..=EARLY_CHECKS_MS));
                if !self.are_checks_early {
                    self.clusters_checked_at = None;
                } else if self.clusters_checked_at.is_none() {
                    return Step::CheckClusters;
                }
                return Step::Stay(obstacle);
            }
        }
        self.if_checks_pass(Step::Pause, plan, observed, now)
    }

    /// `None` once everything is copied and nothing has changed for a while: no lag does not prove that producers have stopped.
    fn watch_source(&mut self, observed: &Observation, now: Instant) -> Option<Obstacle> {
        let obstacles = observed.obstacles(self.previous.as_ref().unwrap_or(observed));
        self.previous = Some(observed.clone());
        if !obstacles.is_empty() {
            self.quiet_since = None;
            return Some(Obstacle::WaitingFor(obstacles.join("; ")));
        }
        let quiet_since = *self.quiet_since.get_or_insert(now);
        let quiet_for = now - quiet_since;
        if quiet_for < QUIET {
            return Some(Obstacle::QuietLeftMs((QUIET - quiet_for).as_millis() as u64));
        }
        // Nothing changes either while the leader cannot read the clusters.
        if !observed.may_lack_topics && are_groups_read_within(observed, quiet_for) {
            if are_groups_read_within(observed, quiet_for - LAST_SYNC_AFTER) {
                return None;
            }
            if quiet_for < QUIET_MAX {
                return Some(Obstacle::QuietLeftMs(QUIET_EXTENSION_MS));
            }
        }
        let route = &observed.route;
        Some(Obstacle::WaitingFor(format!("the topics or groups of route {route} were not read before the timeout")))
    }

    fn finish(&mut self, stage: Stage, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        let paused_since = *self.paused_since.get_or_insert(now);
        let route = &observed.route;
        if observed.has_workers && (!plan.now || now - paused_since < FAILOVER_RELEASE_WAIT) {
            return Step::Stay(Obstacle::WaitingFor(format!("workers still copy route {route}")));
        }
        if bug::is(Bug::SwitchUnconfirmed) {
            return Step::Complete;
        }
        if plan.now || observed.topics.behind.is_empty() {
            return self.if_checks_pass(Step::Complete, plan, observed, now);
        }
        let late = &observed.topics.paused;
        if late.is_empty() {
            Step::Stay(Obstacle::WaitingFor("the source has not confirmed that all records are copied".to_owned()))
        } else if stage == Stage::Paused && observed.topics.shared.is_empty() {
            Step::Drain
        } else {
            // Producers may have started at the target. Further copies would come behind their records.
            Step::Stay(Obstacle::Refusal(format!(
                "records have arrived in these topics since their pause: {}; to switch without them and recover them later, add --now",
                listed(late)
            )))
        }
    }

    fn if_checks_pass(&mut self, step: Step, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        let checks = readiness(observed, &self.cluster_checks, plan);
        let refusal = refusal(&checks);
        let are_checks_early = std::mem::take(&mut self.are_checks_early);
        if are_checks_early && refusal.is_some() {
            self.clusters_checked_at = None;
        }
        let age_max =
            if refusal.is_some() && self.are_checks_used { CLUSTER_CHECKS_RETRY } else { CLUSTER_CHECKS_AGE_MAX };
        if self.clusters_checked_at.is_none_or(|checked_at| now - checked_at > age_max) {
            return Step::CheckClusters;
        }
        self.are_checks_used = true;
        match refusal {
            None => step,
            Some(why) if checks.iter().any(|check| check.result == Verdict::Stop) => Step::Stay(Obstacle::Refusal(why)),
            Some(why) => Step::Stay(Obstacle::WaitingFor(why)),
        }
    }
}

fn are_groups_read_within(observed: &Observation, age_max: Duration) -> bool {
    observed.groups.iter().all(|groups| groups.unread.is_none() && groups.age.is_some_and(|age| age < age_max))
}

/// Refuses to wait for records that an operator's pause holds back.
fn paused_behind(observed: &Observation) -> Option<Obstacle> {
    let route = &observed.route;
    let first = observed.topics.paused.first()?;
    let topics = listed(&observed.topics.paused);
    Some(Obstacle::Refusal(if observed.is_route_paused {
        format!(
            "route {route} is paused, and records of these topics are not at the target: {topics}; resume it first, or add --now"
        )
    } else {
        format!(
            "these topics are paused, and their records are not all at the target: {topics}; add --now, or resume each first: {}",
            command!("replisome topic resume --route {} {}", route, first)
        )
    }))
}
