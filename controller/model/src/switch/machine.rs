//! Decides the next step of a switch.
//!
//! ```text
//!   draining ── copied and quiet? ── checks pass? ──> Pause
//!   paused ──── workers stopped? ─── still copied? ── checks pass? ── CloseSource ── CheckReplicas ──> Complete
//!                                      └── no ── ReadTarget ──> Drain
//! ```
//!
//! The start of a rolling switch needs a low lag instead of a quiet source, and checks only before the pause. At its end,
//! a topic is quiet if the route copies no record although it keeps up with the source.
//!
//! In a failover, only the check of the target counts. A new leader starts with a new machine, and repeats its waits.

use std::time::{Duration, Instant};

use common::backoff::Backoff;
use common::bug::{self, Bug};
use common::command;
use common::plural::listed;
use common::shell::Command;
use common::states::{GroupState, SwitchState};

use super::check::obstacle;
use super::observation::{Observation, RollingTopics};
use super::readiness::readiness;
use super::report::{Obstacle, Report};
use super::reverse::default_name;
use crate::condition::Condition;
use crate::table::{Risk, SwitchPlan};

/// For how long nothing may change before the producers count as stopped. Offsets are committed and read every few seconds.
pub const QUIET: Duration = Duration::from_secs(6);
/// A group sync must start this late in `QUIET` to show a running consumer: `auto.commit.interval.ms` defaults to 5 s.
const LAST_SYNC_AFTER: Duration = Duration::from_millis(5_250);
/// The wait for that sync extends the quiet time in these steps, up to this length. Then it is an obstacle.
const QUIET_EXTENSION: Duration = Duration::from_millis(100);
const QUIET_MAX: Duration = Duration::from_secs(12);
/// The clusters are checked so long before the end of `QUIET`, because applications stand still meanwhile.
const EARLY_CHECKS: Duration = Duration::from_secs(2);
/// How long a failover waits for workers. Those that are alive finish their writes in less, but cannot confirm that
/// without the source.
const FAILOVER_RELEASE_WAIT: Duration = Duration::from_secs(3);
/// For how long the responses of the clusters count.
const CLUSTER_CHECKS_AGE_MAX: Duration = Duration::from_secs(30);
/// The same if one of the checks is an obstacle.
const CLUSTER_CHECKS_RETRY: Duration = Duration::from_secs(3);
/// The longest pause of rolling topics, whose applications keep running. It outlasts a worker's lease and a release,
/// and ends before the CLI gives up.
const ROLLING_PAUSE_MAX: Duration = Duration::from_secs(45);
/// How long they are copied before the next pause. A new owner must first find and commit the copies of a lost one.
const ROLLING_RETRY: Backoff = Backoff::from_millis(3_000, 30_000);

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
    /// Check both clusters, and give the result to `on_cluster_checks`.
    CheckClusters,
    /// Let the fence deny writes at the source, and read its end offsets again. Give this and the next two steps to
    /// `on_result`, and call `next` at once.
    CloseSource,
    /// A broker of the source can fail after the checks, or shortly before the fence has closed.
    CheckReplicas,
    /// Producers may have started at the target, and no worker sees them during the pause. The reverse route would skip
    /// their records if further copies followed them. Give their topics to `Observation::add_shared`.
    ReadTarget,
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
    cluster_checks: Vec<Condition>,
    clusters_checked_at: Option<Instant>,
    /// Whether a step was decided with these checks. The first one is, however late it comes.
    are_checks_used: bool,
    /// Whether they began before the end of `QUIET`. They are then repeated unless they pass.
    are_checks_early: bool,
    /// The rolling topics when the quiet time began.
    rolling_before_quiet: RollingTopics,
    retry: Option<Retry>,
    /// The step that was executed just now, and what it has found.
    result: Option<(Step, Option<Obstacle>)>,
}

/// Why the last pause of a rolling switch was in vain.
struct Retry {
    obstacle: Obstacle,
    not_before: Instant,
    count: u32,
}

impl Machine {
    /// What to refresh before `next`. A failover does not wait for the source.
    pub fn refresh(&self, stage: Stage, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Option<Refresh> {
        if !plan.is_planned() {
            return None;
        }
        let is_copied = observed.topics.behind.is_empty();
        if stage != Stage::Draining {
            let rolling = &observed.rolling.names;
            let is_unconfirmed =
                !observed.topics.behind.is_subset(rolling) && observed.topics.paused.is_subset(rolling);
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
        let result = self.result.take();
        let step = self.advance(stage, plan, observed, now);
        let first = match step {
            Step::Drain if !observed.is_only_rolling(plan) => Step::ReadTarget,
            Step::Complete if plan.is_planned() && observed.is_source_open => Step::CloseSource,
            Step::Complete if plan.is_planned() && stage == Stage::Paused => Step::CheckReplicas,
            _ => return step,
        };
        match result {
            Some((executed, obstacle)) if executed == first => obstacle.map_or(step, Step::Stay),
            _ => first,
        }
    }

    /// It counts only for the next decision.
    pub fn on_result(&mut self, step: Step, obstacle: Option<Obstacle>) {
        self.result = Some((step, obstacle));
    }

    fn advance(&mut self, stage: Stage, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        if stage == Stage::Draining {
            self.paused_since = None;
            match &self.retry {
                Some(retry) if now < retry.not_before && !plan.is_failover() => Step::Stay(retry.obstacle.clone()),
                _ if plan.starts_rolling() => self.catch_up(plan, observed, now),
                _ => self.drain(plan, observed, now),
            }
        } else {
            self.quiet_since = None;
            self.finish(stage, plan, observed, now)
        }
    }

    pub fn on_cluster_checks(&mut self, checks: Vec<Condition>, now: Instant) {
        self.cluster_checks = checks;
        self.clusters_checked_at = Some(now);
        self.are_checks_used = false;
    }

    /// Replaces what the clusters have shown about a code.
    pub fn replace_check(&mut self, condition: Condition) {
        self.cluster_checks.retain(|known| known.code != condition.code);
        self.cluster_checks.push(condition);
    }

    /// Delays the next pause, and shows the cause until then. The caller must execute `Step::Drain`.
    pub fn retry_later(&mut self, obstacle: Obstacle, now: Instant) {
        let count = self.retry.as_ref().map_or(0, |retry| retry.count.saturating_add(1));
        self.retry = Some(Retry { obstacle, not_before: now + ROLLING_RETRY.delay(count), count });
    }

    /// The report after a step.
    pub fn report(
        &self,
        state: SwitchState,
        obstacle: Option<Obstacle>,
        plan: &SwitchPlan,
        observed: Observation,
    ) -> Report {
        // The pause and the lag that the start of a rolling switch causes are no findings.
        let judged = if plan.starts_rolling() { self.previous.as_ref() } else { Some(&observed) };
        let checks = judged.map(|judged| readiness(judged, &self.cluster_checks, plan)).unwrap_or_default();
        let is_last = state == SwitchState::Done || matches!(obstacle, Some(Obstacle::Refusal(_)));
        let mut report = Report { obstacle, checks, ..Report::with_progress(state, observed, plan) };
        if !is_last {
            report.positions.clear();
        }
        report
    }

    /// Drains for the start of a rolling switch.
    fn catch_up(&mut self, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        self.previous = Some(observed.clone());
        match obstacle(&readiness(observed, &[], plan)) {
            Some(obstacle) => Step::Stay(obstacle),
            None => self.if_checks_pass(Step::Pause, plan, observed, now),
        }
    }

    fn drain(&mut self, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        if !plan.is_failover() && !observed.topics.waiting_for_stranded.is_empty() {
            return self.wait_for_recovery(plan, observed, now);
        }
        // The operator learns about such groups before the wait.
        let splits_groups =
            observed.groups().any(|group| group.is_split()) && !plan.accepted.contains(&Risk::SplitGroups);
        if !plan.is_failover() && !splits_groups {
            let unquiet = self.watch_source(observed, now);
            if let Some(obstacle) = paused_behind(plan, observed).or(unquiet) {
                self.are_checks_early = matches!(obstacle, Obstacle::QuietFor(left) if left <= EARLY_CHECKS);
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

    /// The route cannot catch up by itself, so the checks that refuse stranded records must not wait for that.
    fn wait_for_recovery(&mut self, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        self.quiet_since = None;
        match self.if_checks_pass(Step::Pause, plan, observed, now) {
            step @ (Step::CheckClusters | Step::Stay(Obstacle::Refusal(_))) => step,
            _ => Step::Stay(Obstacle::WaitingFor(format!(
                "these compacted topics are not copied until `route recover` has recovered or dismissed their stranded \
                 records: {}",
                listed(&observed.topics.waiting_for_stranded)
            ))),
        }
    }

    /// `None` once everything is copied and nothing has changed for a while: no lag does not prove that producers have stopped.
    fn watch_source(&mut self, observed: &Observation, now: Instant) -> Option<Obstacle> {
        let obstacles = observed.obstacles(self.previous.as_ref().unwrap_or(observed));
        self.previous = Some(observed.clone());
        if !obstacles.is_empty() {
            self.quiet_since = None;
            return Some(Obstacle::WaitingFor(obstacles.join("; ")));
        }
        if self.quiet_since.is_none() {
            self.rolling_before_quiet = observed.rolling.clone();
        }
        let quiet_since = *self.quiet_since.get_or_insert(now);
        let quiet_for = now - quiet_since;
        if quiet_for < QUIET {
            return Some(Obstacle::QuietFor(QUIET - quiet_for));
        }
        let blocked = observed.rolling.behind_ends_of(&self.rolling_before_quiet);
        if !blocked.is_empty() {
            let why = format!("these topics have an open transaction at the source, or a backlog: {}", listed(blocked));
            return Some(Obstacle::WaitingFor(why));
        }
        // Nothing changes either while the leader cannot read the clusters.
        if !observed.may_lack_topics && are_groups_read_within(observed, quiet_for) {
            if are_groups_read_within(observed, quiet_for - LAST_SYNC_AFTER) {
                return None;
            }
            if quiet_for < QUIET_MAX {
                return Some(Obstacle::QuietFor(QUIET_EXTENSION));
            }
        }
        let route = &observed.route;
        Some(Obstacle::WaitingFor(format!("the topics or groups of route {route} were not read before the timeout")))
    }

    fn finish(&mut self, stage: Stage, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        let paused_since = *self.paused_since.get_or_insert(now);
        let route = &observed.route;
        let rolling = &observed.rolling;
        let is_only_rolling = observed.is_only_rolling(plan);
        // Producers of one-way topics may have started at the target. Further copies would come behind their records.
        let can_resume = is_only_rolling || stage == Stage::Paused && observed.topics.shared.is_empty();
        let pauses_rolling_topics = is_only_rolling || !rolling.names.is_empty();
        if pauses_rolling_topics && can_resume && now - paused_since > ROLLING_PAUSE_MAX {
            let why = format!("route {route} was paused for {ROLLING_PAUSE_MAX:?} without a result, and copies again");
            // With one-way topics, this is decided again after `ReadTarget`.
            if self.retry.as_ref().is_none_or(|retry| retry.not_before <= now) {
                self.retry_later(Obstacle::WaitingFor(why), now);
            }
            return Step::Drain;
        }
        if observed.has_workers && (!plan.is_failover() || now - paused_since < FAILOVER_RELEASE_WAIT) {
            return Step::Stay(Obstacle::WaitingFor(format!("not all workers have released route {route}")));
        }
        if plan.starts_rolling() || bug::is(Bug::SwitchUnconfirmed) {
            return Step::Complete;
        }
        if !rolling.names.is_empty() && !rolling.are_confirmed {
            let cause = rolling.read_error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
            return Step::Stay(Obstacle::WaitingFor(format!(
                "the source has not confirmed that it gets only copies{cause}"
            )));
        }
        if plan.is_failover() || observed.topics.behind.is_empty() {
            return self.if_checks_pass(Step::Complete, plan, observed, now);
        }
        let late = &observed.topics.paused;
        if late.is_empty() {
            Step::Stay(Obstacle::WaitingFor("the source has not confirmed that all records are copied".to_owned()))
        } else if can_resume {
            if !rolling.names.is_empty() {
                let why = format!("applications have written to these topics at the source: {}", listed(late));
                self.retry = None;
                self.retry_later(Obstacle::WaitingFor(why), now);
            }
            Step::Drain
        } else {
            Step::Stay(Obstacle::Refusal(format!(
                "records have arrived in these topics since their pause: {}; to switch without them and recover them \
                 later: {}",
                listed(late),
                failover(route.as_str(), plan)
            )))
        }
    }

    fn if_checks_pass(&mut self, step: Step, plan: &SwitchPlan, observed: &Observation, now: Instant) -> Step {
        let obstacle = obstacle(&readiness(observed, &self.cluster_checks, plan));
        let are_checks_early = std::mem::take(&mut self.are_checks_early);
        if are_checks_early && obstacle.is_some() {
            self.clusters_checked_at = None;
        }
        let age_max =
            if obstacle.is_some() && self.are_checks_used { CLUSTER_CHECKS_RETRY } else { CLUSTER_CHECKS_AGE_MAX };
        if self.clusters_checked_at.is_none_or(|checked_at| now - checked_at > age_max) {
            return Step::CheckClusters;
        }
        self.are_checks_used = true;
        obstacle.map_or(step, Step::Stay)
    }
}

fn are_groups_read_within(observed: &Observation, age_max: Duration) -> bool {
    observed.groups.iter().all(|groups| groups.unread.is_none() && groups.age.is_some_and(|age| age < age_max))
}

/// Refuses to wait for records that an operator's pause holds back.
fn paused_behind(plan: &SwitchPlan, observed: &Observation) -> Option<Obstacle> {
    let route = &observed.route;
    let first = observed.topics.paused.first()?;
    let topics = listed(&observed.topics.paused);
    Some(Obstacle::Refusal(if observed.is_route_paused {
        format!(
            "route {route} is paused, and records of these topics are not at the target: {topics}; resume it first, or \
             switch without them: {}",
            failover(route.as_str(), plan)
        )
    } else {
        format!(
            "these topics are paused, and their records are not all at the target: {topics}; resume each first: {}; or \
             switch without those records: {}",
            command!("replisome topic resume --route {} {}", route, first),
            failover(route.as_str(), plan)
        )
    }))
}

/// The command that fails over what this plan would switch.
pub fn failover(route: &str, plan: &SwitchPlan) -> Command {
    command!("replisome route failover {}", route)
        .with("--topic", &plan.topics)
        .with("--back", (default_name(route) != plan.reverse_route.as_str()).then_some(&plan.reverse_route))
}
