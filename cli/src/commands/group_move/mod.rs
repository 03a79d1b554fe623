//! `replisome group move`: repeats one request until no group waits any more.

mod args;
mod row;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::states::MoveState;
use proto::v1::{GroupMove, ListControllersRequest, MoveGroupsRequest};
use tokio::time::sleep;

use super::switch::switch_topics;
use crate::client::{Admin, Fleet, FleetArgs};
use crate::daemon::signals::{Signals, unless_signal};
use crate::output;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Format};
use row::{MoveRow, failure};

pub use args::MoveArgs;

/// Each request starts a sync of all groups of the route.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The default of `session.timeout.ms`. Kafka shows neither a member's own value nor its last heartbeat.
const DEFAULT_SESSION: Duration = Duration::from_secs(45);
/// How often the rest of that time is printed.
const REMINDER_INTERVAL: Duration = Duration::from_secs(15);

struct Mover<'a> {
    fleet: &'a Fleet,
    args: &'a MoveArgs,
    started_at: Instant,
    /// The groups that still wait.
    open: BTreeSet<String>,
    rows: BTreeMap<String, MoveRow>,
    /// With `--remove-members`, for the groups that have had members.
    removals: BTreeMap<String, Removal>,
    reminded_at: Option<Instant>,
    /// From the first switch of internal topics on, when a signal no longer ends the process by itself.
    signals: Option<Signals>,
}

/// The members of a group are removed once. Those that join again still run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    Due,
    /// The leader has left them, because they may be busy.
    Deferred,
    Done,
}

/// `--wait` hides the global `--timeout`, so each request has the default timeout.
pub fn run(fleet: FleetArgs, args: &MoveArgs) -> Result<(), Failure> {
    fleet.without_timeout().run(async |mut fleet| {
        let call = async |mut admin: Admin| admin.list_controllers(ListControllersRequest {}).await;
        let controllers = fleet.client.read(call).await?.controllers;
        fleet.client.learn(&controllers);
        let rows = Mover::new(&fleet, args).move_all().await?;
        if matches!(fleet.format, Format::Json) {
            print::json(&rows)?;
        }
        failure(&rows, args).map_or(Ok(()), Err)
    })
}

impl<'a> Mover<'a> {
    fn new(fleet: &'a Fleet, args: &'a MoveArgs) -> Self {
        Self {
            fleet,
            args,
            started_at: Instant::now(),
            open: args.groups.iter().cloned().collect(),
            rows: BTreeMap::new(),
            removals: BTreeMap::new(),
            reminded_at: None,
            signals: None,
        }
    }

    async fn move_all(mut self) -> Result<Vec<MoveRow>, Failure> {
        loop {
            let moves = self.next_moves().await?;
            self.on_members(&moves);
            for one in moves {
                self.on_move(one).await?;
            }
            let has_failed = self.rows.values().any(MoveRow::has_failed);
            if self.open.is_empty() || self.args.dry_run || self.time_left().is_zero() || has_failed {
                return Ok(self.rows.into_values().collect());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn next_moves(&mut self) -> Result<Vec<GroupMove>, Failure> {
        let Some(mut signals) = self.signals.take() else { return self.request_all().await };
        let moves = unless_signal(self.request_all(), &mut signals).await;
        self.signals = Some(signals);
        moves.map_err(|signal| {
            Failure::new(Exit::Unknown, format!("{signal}: to move the other groups, repeat the command"))
        })?
    }

    fn time_left(&self) -> Duration {
        self.args.timeout.saturating_sub(self.started_at.elapsed())
    }

    async fn request_all(&self) -> Result<Vec<GroupMove>, Failure> {
        let is_due = |group: &String| self.removals.get(group).is_some_and(|removal| *removal != Removal::Done);
        let (due, others): (Vec<_>, Vec<_>) = self.open.iter().cloned().partition(is_due);
        let mut moves = Vec::new();
        for (groups, remove_members) in [(due, true), (others, false)] {
            if !groups.is_empty()
                && !moves.iter().any(|one: &GroupMove| MoveRow::new(one.clone(), self.args).has_failed())
            {
                moves.extend(self.request(groups, remove_members).await?);
            }
        }
        Ok(moves)
    }

    async fn request(&self, groups: Vec<String>, remove_members: bool) -> Result<Vec<GroupMove>, Failure> {
        let args = self.args;
        let request = MoveGroupsRequest {
            context: None,
            route: args.route.as_ref().map(ToString::to_string).unwrap_or_default(),
            groups,
            to: args.to.to_string(),
            offsets_from: args.offsets_from.as_ref().map(ToString::to_string).unwrap_or_default(),
            accept: args.accept.clone(),
            dry_run: args.dry_run,
            wait_ms: u64::try_from(self.time_left().as_millis()).unwrap_or(u64::MAX),
            with_topics: args.with_topics,
            assume_stopped: args.assume_stopped,
            remove_members,
        };
        loop {
            let call = async |mut admin: Admin, context| {
                admin.move_groups(MoveGroupsRequest { context: Some(context), ..request.clone() }).await
            };
            match self.fleet.client.change("replisome group list", call).await {
                // A move can be repeated at any point.
                Err(failure)
                    if matches!(failure.exit, Exit::NoController | Exit::Unknown) && !self.time_left().is_zero() =>
                {
                    sleep(POLL_INTERVAL).await;
                }
                result => return Ok(result?.groups),
            }
        }
    }

    fn on_members(&mut self, moves: &[GroupMove]) {
        for GroupMove { group, members, .. } in moves.iter().filter(|_| self.args.remove_members) {
            let removal = match (self.removals.get(group), members) {
                (None, 0) => continue,
                (None, _) => Removal::Due,
                (Some(Removal::Done), _) | (Some(_), 0) => Removal::Done,
                (Some(_), _) => Removal::Deferred,
            };
            if self.removals.insert(group.clone(), removal) == Some(Removal::Due) && removal == Removal::Deferred {
                output::note(format!(
                    "group {group}: its members may be busy, so they are removed once their next commit is overdue; if \
                     they have stopped, add --assume-stopped"
                ));
            }
        }
    }

    async fn on_move(&mut self, one: GroupMove) -> Result<(), Failure> {
        let args = self.args;
        let row = MoveRow::new(one.clone(), args);
        if row.state() != MoveState::Waiting {
            let is_at_home = matches!(row.state(), MoveState::Moved | MoveState::Unchanged | MoveState::Repaired);
            if is_at_home && args.with_topics && !args.dry_run {
                self.switch_internal_topics(&one).await?;
            }
            self.open.remove(&row.group);
            row.print(self.fleet.format, args)?;
        } else if !args.dry_run && self.removals.get(&row.group) != Some(&Removal::Due) {
            if self.rows.get(&row.group).is_none_or(|last| last.detail != row.detail) {
                output::note(row.text(args));
            }
            if one.lingering_members > 0 {
                self.remind();
            }
        }
        self.rows.insert(row.group.clone(), row);
        Ok(())
    }

    fn remind(&mut self) {
        if self.args.remove_members || self.reminded_at.is_some_and(|at| at.elapsed() < REMINDER_INTERVAL) {
            return;
        }
        self.reminded_at = Some(Instant::now());
        if let Some(left) = DEFAULT_SESSION.checked_sub(self.started_at.elapsed()) {
            output::note(format!("if they have stopped, a default session ends within {} s", left.as_secs() + 1));
        }
    }

    /// The switch has the whole timeout again, because the wait for the members can have used it up.
    async fn switch_internal_topics(&mut self, one: &GroupMove) -> Result<(), Failure> {
        for topics in &one.internal_topics {
            let signals = self.signals.take().map_or_else(Signals::listen, Ok)?;
            switch_topics(self.fleet, topics, self.args.timeout, self.signals.insert(signals)).await.map_err(|failure| {
                failure.with_lines([format!(
                    "group {} has moved, but its internal topics have not; do not start it before that switch is done, or \
                     the group has moved back",
                    one.group
                )])
            })?;
        }
        Ok(())
    }
}
