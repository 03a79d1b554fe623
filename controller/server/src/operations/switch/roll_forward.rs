//! The two steps that a failover has with `--consistent on`: it appends the journal's last cut before the cutovers are
//! found, and sets the cut's group offsets just before the routes change.
//!
//! It waits while the target does not respond. If the cut cannot be completed, it goes on as an ordinary failover, and
//! says so.

use std::collections::BTreeMap;
use std::time::Duration;

use common::batch_filter::CopiedAhead;
use common::command;
use common::ids::{RouteName, RoutePartition, TopicPartition};
use consistent::failover::{Connect, GroupUse, RollForward};
use consistent::journal::Journal;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::{Error, ErrorKind};
use leader::base::errors::RequestError;
use leader::routes::journal::JournalView;
use model::condition::{Code, Condition};
use model::switch::Obstacle;
use model::table::{Command, EventKind, NewEvent, Route, State, SwitchChange};

use super::completion::Interruption;
use super::marks;
use super::step::Execution;
use crate::base::switches::CompletedCut;

/// For each of its requests. A CLI waits two minutes for the whole step.
const TIMEOUT: Duration = Duration::from_secs(30);
/// With tens of producers in each partition, such a log entry stays below 128 KiB.
const PARTITIONS_PER_ENTRY: usize = 100;

impl Execution<'_> {
    pub(super) async fn roll_forward(&mut self) -> Result<(), Interruption> {
        let Some(view) = self.journal().filter(|_| self.work.cut.is_none()) else { return Ok(()) };
        // The earlier switch has done it, and applications have run since.
        if marks::is_adopted(&self.leading.handle, &self.request.route).await.map_err(Obstacle::WaitingFor)? {
            self.work.cut = Some(Err("an earlier switch has moved the applications".to_owned()));
            return Ok(());
        }
        self.work.cut = Some(match self.complete_cut(view).await? {
            Err(error) if may_pass(&error) => return Err(self.wait_for_journal(&error)),
            result => result.map_err(|error| error.to_string()),
        });
        Ok(())
    }

    /// Call it after `hand_over`, whose offsets are older. It also records what the failover delivers.
    pub(super) async fn commit_offsets_of_cut(&mut self) -> Result<(), Interruption> {
        let (Some(view), Some(cut)) = (self.journal(), self.work.cut.clone()) else { return Ok(()) };
        let handle = &self.leading.handle;
        let name = &self.request.route;
        let result = match cut {
            Ok(CompletedCut { point_ms, mut flaws, offsets }) => {
                let Some(route) = handle.state().routes().get(name).cloned() else { return Ok(()) };
                let commit = move |admin: &dyn ClusterAdmin| offsets.commit(admin, |group| use_of(&route, group));
                match self.server.probes.send(view.target.clone(), TIMEOUT, commit).await {
                    Ok(more) => flaws.extend(more),
                    Err(error) if may_pass(&error) => return Err(self.wait_for_journal(&error)),
                    Err(error) => flaws.push(format!("the groups cannot get their offsets: {error}")),
                }
                if flaws.is_empty() { Ok(point_ms) } else { Err(flaws.join("; ")) }
            }
            Err(why) => Err(why),
        };
        let verdict = match result {
            Ok(point_ms) => {
                Condition::ok(Code::NotConsistent, format!("the target is {}", view.consistent_as_of(point_ms)))
            }
            Err(why) => Condition::failed(Code::NotConsistent, format!("the target is not consistent: {why}"), ""),
        };
        let event = NewEvent::new(EventKind::Admin, event_prefix(name) + &verdict.detail).on_route(name);
        handle
            .propose(&self.switch.started_by, Command::RecordEvents(vec![event]))
            .await
            .map_err(RequestError::from)?;
        self.work.machine.replace_check(verdict);
        Ok(())
    }

    fn journal(&self) -> Option<JournalView> {
        JournalView::of(&self.leading.handle.state(), &self.request.route).filter(|_| self.switch.plan.is_failover())
    }

    async fn complete_cut(&self, view: JournalView) -> Result<Result<CompletedCut, Error>, Interruption> {
        let scope = view.scope.clone();
        let prepared =
            self.with_journal(view.clone(), move |journal, connect| RollForward::prepare(journal, connect, &scope));
        let mut cut = match prepared.await {
            Ok(cut) => cut,
            Err(error) => return Ok(Err(error)),
        };
        let mut result = Ok(());
        if !cut.is_complete() {
            if self.switch.pause.as_ref().is_some_and(|pause| !pause.start_offsets.is_empty()) {
                let why = "a planned switch has already fixed where the reverse route starts";
                return Ok(Err(Error::new(ErrorKind::Unsupported, why)));
            }
            if cut.skips_records() {
                self.change(SwitchChange::CopyAhead { copied: BTreeMap::new() }).await?;
            }
            let appended = self.with_journal(view, move |journal, connect| {
                let result = cut.append(journal, connect);
                Ok((cut, result))
            });
            (cut, result) = match appended.await {
                Ok(appended) => appended,
                Err(error) => return Ok(Err(error)),
            };
        }
        self.record_copied_ahead(cut.copied_ahead()).await?;
        Ok(result.map(|()| CompletedCut {
            point_ms: cut.point_ms(),
            flaws: cut.flaws().to_vec(),
            offsets: cut.offsets(),
        }))
    }

    async fn with_journal<T: Send + 'static>(
        &self,
        view: JournalView,
        work: impl FnOnce(Journal<'_>, Connect<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let access = self.server.probes.access();
        let target = view.target.clone();
        let request = move |admin: &dyn ClusterAdmin| {
            let reader = view.reader(&*access)?;
            work(Journal { partition: &view.partition, admin, reader: &reader }, &|| view.writer(&*access))
        };
        self.server.probes.send(target, TIMEOUT, request).await
    }

    async fn record_copied_ahead(
        &self,
        copied: BTreeMap<TopicPartition, Vec<CopiedAhead>>,
    ) -> Result<(), Interruption> {
        let route = &self.request.route;
        let with_route = |(TopicPartition { topic, partition }, copied)| {
            (RoutePartition { route: route.clone(), topic, partition }, copied)
        };
        for entry in Vec::from_iter(copied.into_iter().map(with_route)).chunks(PARTITIONS_PER_ENTRY) {
            self.change(SwitchChange::CopyAhead { copied: entry.iter().cloned().collect() }).await?;
        }
        Ok(())
    }

    fn wait_for_journal(&self, error: &Error) -> Interruption {
        let give_up = command!("replisome route update {} --consistent off", self.request.route);
        Obstacle::WaitingFor(format!(
            "completing the last consistent point: {error}; to fail over without it: {give_up}"
        ))
        .into()
    }
}

/// What the route's last failover has delivered, for a request that comes after its end.
pub fn recorded_verdict(state: &State, name: &RouteName) -> Option<String> {
    let route = state.routes().get(name).filter(|route| route.settings.options.consistent)?;
    route.handovers.last().filter(|handover| handover.is_failover)?;
    let prefix = event_prefix(name);
    let texts =
        state.events().into_iter().filter_map(|event| Some((event.revision, event.event.text.strip_prefix(&prefix)?)));
    texts.max().map(|(_, text)| text.to_owned())
}

/// Without a login at the target, the failover cannot go on either.
fn may_pass(error: &Error) -> bool {
    error.is_retryable() || matches!(error.kind, ErrorKind::Authentication | ErrorKind::Protocol)
}

fn event_prefix(route: &RouteName) -> String {
    format!("failover of route {route}: ")
}

fn use_of(route: &Route, group: &str) -> GroupUse {
    let settings = &route.settings;
    if !route.selects_group(group) || route.groups_at_target.contains_key(group) {
        GroupUse::NotKept
    } else if settings.names_groups() || route.synced.groups.contains(group) {
        GroupUse::Kept
    } else {
        GroupUse::KeptIfNew
    }
}
