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

use super::results::Channel;
use super::view::View;
use crate::leader::base::context::Context;
use crate::leader::base::tasks::End;
use crate::leader::clusters::ClusterAccess;

/// The pause after a pass grows with its requests, so that a route averages 50 a second. Confluent Cloud allows 75.
const PAUSE_PER_REQUEST: Duration = Duration::from_millis(20);
const PAUSE_MIN: Duration = Duration::from_secs(3);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The table can change hundreds of times in a second.
const VIEW_INTERVAL: Duration = Duration::from_millis(250);
/// How often a removed route tries to end the IMPORT mode: for five minutes.
const LAST_ATTEMPTS_MAX: usize = 100;

pub(super) struct RouteTask {
    pub context: Context,
    pub access: Arc<dyn ClusterAccess>,
    pub permits: Arc<Semaphore>,
    pub channel: Arc<Channel>,
    pub route: RouteName,
    pub incarnation: Revision,
}

impl RouteTask {
    pub async fn run(self) -> Option<End> {
        let first = self.view()?;
        let registries = Arc::new(first.setup.registries(&*self.access).ok()?);
        // The target topics whose subjects may be in IMPORT mode. An earlier leader may have left some.
        let mut imported = first.handed_over;
        let mut known = imported.clone();
        while let Some(view) = self.view() {
            // Workers finish their writes before a topic leaves the table, so its mode is ended once more then.
            let current = &view.importing | &view.handed_over;
            imported.extend(&known ^ &current);
            imported.extend(view.importing.iter().cloned());
            known = current;
            if self.end_import(&registries, &imported - &view.importing).await.is_ok() {
                imported.clone_from(&view.importing);
            }
            let requests_before = registries.requests();
            if let Some(scope) = view.scope.as_ref().filter(|_| view.is_surveyed) {
                self.pass(&registries, scope).await;
            }
            let requests = u32::try_from(registries.requests() - requests_before).unwrap_or(u32::MAX);
            tokio::select! {
                () = sleep((PAUSE_PER_REQUEST * requests).clamp(PAUSE_MIN, PAUSE_MAX)) => {}
                () = self.channel.pass_wanted.notified() => {}
                () = self.wait_while(|current| *current == view) => {}
            }
        }
        self.finish(&registries, &first.setup.options.schema_context, &imported | &known).await;
        None
    }

    /// Publishes nothing if the route takes back a permission to write meanwhile.
    async fn pass(&self, registries: &Arc<Registries>, scope: &Scope) {
        let _permit = self.permits.acquire().await.expect("it is never closed");
        let is_allowed = |view: &View| view.scope.as_ref().is_some_and(|current| current.allows_writes_of(scope));
        let cancellation = CancellationToken::new();
        let _cancel_with_task = cancellation.clone().drop_guard();
        let previous = self.channel.result.borrow().report.clone().unwrap_or_default();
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
                return;
            }
        };
        let report = result.unwrap_or_else(|panicked| Report::failed(Error::new(ErrorKind::Other, panicked)));
        if let Some(error) = report.error.as_ref().filter(|_| !had_failed) {
            warn!(route = %self.route, %error, "comparing schemas failed; will retry");
        }
        self.channel.result.send_modify(|result| {
            result.report = Some(Arc::new(report));
            result.started_at = Some(started_at);
            result.took = started_at.elapsed();
        });
    }

    async fn end_import(&self, registries: &Arc<Registries>, topics: BTreeSet<TopicName>) -> Result<(), Error> {
        let mut result = Ok(());
        if !topics.is_empty() {
            let registries = registries.clone();
            let report = self.channel.result.borrow().report.clone().unwrap_or_default();
            let ended = call(&*self.access, move || make_writable(&registries, &topics, &report).map(drop)).await;
            result = ended.unwrap_or_else(|panicked| Err(Error::new(ErrorKind::Other, panicked)));
        }
        self.channel.result.send_modify(|published| published.mode_error = result.clone().err());
        result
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
