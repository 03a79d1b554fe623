//! The passes of one incarnation of a route. It also ends the IMPORT mode of each topic that the route gives up.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::blocking::call;
use common::ids::{Revision, RouteName, TopicName};
use kafka::error::{Error, ErrorKind};
use kafka::registry::{Pass, Registries, Report, Scope, make_writable};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::view::View;
use crate::leader::base::context::Context;
use crate::leader::base::each_route::{Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop};
use crate::leader::base::latest::{Latest, Round};
use crate::leader::base::task_health::TaskName;
use crate::leader::clusters::ClusterAccess;

/// The pause after a pass grows with its requests, so that a route averages 50 a second. Confluent Cloud allows 75.
const PAUSE_PER_REQUEST: Duration = Duration::from_millis(20);
const PAUSE_MIN: Duration = Duration::from_secs(3);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The table can change hundreds of times in a second.
const VIEW_INTERVAL: Duration = Duration::from_millis(250);
/// How often a removed route tries to end the IMPORT mode: for five minutes.
const LAST_ATTEMPTS_MAX: usize = 100;

pub type Results = Latest<RouteResult>;

#[derive(Clone, Default)]
pub struct RouteResult {
    /// `None` before the first pass of this leader.
    pub report: Option<Arc<Report>>,
    pub started_at: Option<Instant>,
    pub took: Duration,
    /// Why subjects that belong to applications may still be in IMPORT mode.
    pub mode_error: Option<Error>,
}

pub(super) struct SchemasTask {
    context: Context,
    access: Arc<dyn ClusterAccess>,
    permits: Arc<Semaphore>,
    route: RouteName,
    incarnation: Revision,
    registries: Option<Arc<Registries>>,
    last_view: Option<View>,
    /// The target topics whose subjects may be in IMPORT mode. An earlier leader may have left some.
    imported: BTreeSet<TopicName>,
    result: RouteResult,
}

impl RouteTask for SchemasTask {
    const NAME: TaskName = TaskName::Schemas;
    type Output = RouteResult;

    async fn round(&mut self, round: &Round<RouteResult>) -> RoundResult<RouteResult> {
        let known = self.last_view.as_ref().map(|last| &last.importing | &last.handed_over).unwrap_or_default();
        let Some(view) = self.view() else {
            if let (Some(registries), Some(last)) = (&self.registries, &self.last_view) {
                self.finish(registries, &last.setup.options.schema_context, &self.imported | &known).await;
            }
            return Err(Stop::Done);
        };
        self.last_view = Some(view.clone());
        // Workers finish their writes before a topic leaves the table, so its mode is ended once more then.
        let current = &view.importing | &view.handed_over;
        self.imported.extend(&known ^ &current);
        self.imported.extend(view.importing.iter().cloned());
        if view.scope.is_none() && self.imported.is_empty() {
            return Ok((RoundOutcome::Idle, Next::OnChange));
        }
        let registries = self.registries(&view).map_err(Stop::Failed)?;
        self.result.mode_error = self.end_import(&registries, &self.imported - &view.importing).await.err();
        if self.result.mode_error.is_none() {
            self.imported.clone_from(&view.importing);
        }
        round.publish(self.result.clone());

        let requests_before = registries.requests();
        let mut outcome = RoundOutcome::Incomplete;
        if view.is_surveyed
            && let Some(scope) = &view.scope
            && let Some(result) = self.pass(&registries, scope).await
        {
            self.result = result.clone();
            outcome = RoundOutcome::Complete(result);
        }
        let requests = u32::try_from(registries.requests() - requests_before).unwrap_or(u32::MAX);
        Ok((outcome, Next::At(Instant::now() + (PAUSE_PER_REQUEST * requests).clamp(PAUSE_MIN, PAUSE_MAX))))
    }

    async fn changed(&mut self) {
        self.wait_while(|current| Some(current) == self.last_view.as_ref()).await;
    }
}

impl SchemasTask {
    pub fn new(
        context: Context,
        access: Arc<dyn ClusterAccess>,
        permits: Arc<Semaphore>,
        (route, incarnation): Incarnation,
    ) -> Self {
        Self {
            context,
            access,
            permits,
            route,
            incarnation,
            registries: None,
            last_view: None,
            imported: BTreeSet::new(),
            result: RouteResult::default(),
        }
    }

    fn registries(&mut self, view: &View) -> Result<Arc<Registries>, Error> {
        if let Some(registries) = &self.registries {
            return Ok(registries.clone());
        }
        let registries = Arc::new(view.setup.registries(&*self.access)?);
        Ok(self.registries.insert(registries).clone())
    }

    /// `None` if the route takes back a permission to write meanwhile.
    async fn pass(&self, registries: &Arc<Registries>, scope: &Scope) -> Option<RouteResult> {
        let _permit = self.permits.acquire().await.expect("it is never closed");
        let is_allowed = |view: &View| view.scope.as_ref().is_some_and(|current| current.allows_writes_of(scope));
        let cancellation = CancellationToken::new();
        let _cancel_with_task = cancellation.clone().drop_guard();
        let previous = self.result.report.clone().unwrap_or_default();
        let had_failed = previous.error.is_some();
        let started_at = Instant::now();
        let running = call(&*self.access, {
            let registries = registries.clone();
            let scope = scope.clone();
            let cancellation = cancellation.clone();
            move || {
                let is_cancelled = &|| cancellation.is_cancelled();
                Pass { registries: &registries, scope: &scope, previous: &previous, is_full: false, is_cancelled }.run()
            }
        });
        tokio::pin!(running);
        let result = tokio::select! {
            result = &mut running => result,
            () = self.wait_while(is_allowed) => {
                cancellation.cancel();
                // A write that has begun must not follow the end of the IMPORT mode.
                let _ = running.await;
                return None;
            }
        };
        let report = result.unwrap_or_else(|panicked| Report::failed(Error::new(ErrorKind::Other, panicked)));
        if let Some(error) = report.error.as_ref().filter(|_| !had_failed) {
            warn!(route = %self.route, %error, "comparing schemas failed; will retry");
        }
        Some(RouteResult {
            report: Some(Arc::new(report)),
            started_at: Some(started_at),
            took: started_at.elapsed(),
            mode_error: self.result.mode_error.clone(),
        })
    }

    async fn end_import(&self, registries: &Arc<Registries>, topics: BTreeSet<TopicName>) -> Result<(), Error> {
        if topics.is_empty() {
            return Ok(());
        }
        let registries = registries.clone();
        let report = self.result.report.clone().unwrap_or_default();
        let ended = call(&*self.access, move || make_writable(&registries, &topics, &report).map(drop)).await;
        ended.unwrap_or_else(|panicked| Err(Error::new(ErrorKind::Other, panicked)))
    }

    /// Ends the IMPORT mode of the topics that the next incarnation, if there is one, does not take over.
    async fn finish(&self, registries: &Arc<Registries>, schema_context: &str, imported: BTreeSet<TopicName>) {
        for attempt in 1..=LAST_ATTEMPTS_MAX {
            let next = View::of(&self.context.log.read(), &self.route);
            let next = next.filter(|next| next.setup.options.schema_context == schema_context);
            let topics = &imported - &next.map(|next| next.importing).unwrap_or_default();
            let Err(error) = self.end_import(registries, topics).await else { return };
            if attempt == LAST_ATTEMPTS_MAX {
                warn!(route = %self.route, %error, "subjects stay in IMPORT mode; set them to READWRITE");
            }
            sleep(PAUSE_MIN).await;
        }
    }

    /// Also returns when the incarnation has ended.
    async fn wait_while(&self, holds: impl Fn(&View) -> bool) {
        let mut revisions = self.context.log.revisions();
        loop {
            sleep(VIEW_INTERVAL).await;
            revisions.mark_unchanged();
            if !self.view().is_some_and(|view| holds(&view)) || revisions.changed().await.is_err() {
                return;
            }
        }
    }

    fn view(&self) -> Option<View> {
        let state = self.context.log.read();
        state.routes().get(&self.route).filter(|route| route.incarnation == self.incarnation)?;
        View::of(&state, &self.route)
    }
}
