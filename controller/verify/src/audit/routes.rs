//! Lists the routes of the fleet again and again, and runs a task for each selected one.
//!
//! A refusal at the start ends the audit, because the user has probably given a wrong name or token. Later, the audit logs
//! a failure once, and tries again.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use common::ids::RouteName;
use proto::v1::Route;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::warn;

use super::context::{Context, INTERVAL};
use super::route;
use crate::failure::{Failure, FailureKind};
use crate::fleet::Fleet;
use crate::plan::is_pair;

/// Returns only with a failure.
pub async fn follow(context: &Rc<Context<impl Fleet + 'static>>, only: Option<&RouteName>) -> Result<(), Failure> {
    let routes = first_routes(&context.fleet).await?;
    if let Some(only) = only
        && routes.iter().all(|route| route.name != only.as_str())
    {
        let text = format!("--route: there is no route {only}; see `replisome route list`");
        return Err(Failure::new(FailureKind::NotFound, text));
    }
    let mut tasks = Tasks::default();
    tasks.start_missing(context, &routes, only, OnRefusal::EndAudit)?;
    let mut logged = None;
    loop {
        tasks.wait().await?;
        match context.fleet.routes().await {
            Ok(routes) => {
                logged = None;
                tasks.start_missing(context, &routes, only, OnRefusal::Retry)?;
            }
            Err(failure) => warn_once(&mut logged, &failure),
        }
    }
}

/// Waits for the end of an outage.
async fn first_routes(fleet: &impl Fleet) -> Result<Vec<Route>, Failure> {
    let mut logged = None;
    loop {
        match fleet.routes().await {
            Err(failure) if failure.kind == FailureKind::Outage => warn_once(&mut logged, &failure),
            result => return result,
        }
        sleep(INTERVAL).await;
    }
}

fn warn_once(logged: &mut Option<FailureKind>, failure: &Failure) {
    if *logged != Some(failure.kind) {
        warn!(error = %failure, "cannot list the routes; the audit continues to try");
        *logged = Some(failure.kind);
    }
}

/// With `--route`, that includes the route in the other direction of a switch. A recovery of stranded records is short,
/// and copies only some records of its topics.
pub fn is_selected(route: &Route, only: Option<&RouteName>, routes: &[Route]) -> bool {
    let is_named = |only: &RouteName| {
        route.name == only.as_str() || routes.iter().any(|named| named.name == only.as_str() && is_pair(named, route))
    };
    !route.is_temporary() && !route.is_leaving() && only.is_none_or(is_named)
}

#[derive(Default)]
struct Tasks {
    running: JoinSet<EndedTask>,
    running_routes: BTreeSet<RouteName>,
    logged_refusals: BTreeMap<RouteName, Failure>,
}

struct EndedTask {
    route: RouteName,
    on_refusal: OnRefusal,
    /// `Ok` if the route was removed.
    result: Result<(), Failure>,
}

/// What follows if the fleet refuses the first requests of a task.
#[derive(Clone, Copy)]
enum OnRefusal {
    EndAudit,
    Retry,
}

impl Tasks {
    fn start_missing(
        &mut self,
        context: &Rc<Context<impl Fleet + 'static>>,
        routes: &[Route],
        only: Option<&RouteName>,
        on_refusal: OnRefusal,
    ) -> Result<(), Failure> {
        for route in routes.iter().filter(|route| is_selected(route, only, routes)) {
            let name: RouteName = route.name.parse().map_err(Failure::failed)?;
            if self.running_routes.insert(name.clone()) {
                let task = route::follow(context.clone(), name.clone(), route.clone());
                self.running.spawn_local(async move { EndedTask { route: name, on_refusal, result: task.await } });
            }
        }
        Ok(())
    }

    /// Waits until the routes should be listed again: for the interval, or until a task ends.
    async fn wait(&mut self) -> Result<(), Failure> {
        let EndedTask { route, on_refusal, result } = tokio::select! {
            () = sleep(INTERVAL) => return Ok(()),
            Some(ended) = self.running.join_next() => ended.expect("the task of a route does not panic"),
        };
        self.running_routes.remove(&route);
        match (result, on_refusal) {
            (Ok(()), _) => drop(self.logged_refusals.remove(&route)),
            (Err(failure), OnRefusal::EndAudit) => return Err(failure),
            (Err(failure), OnRefusal::Retry) => {
                if self.logged_refusals.get(&route) != Some(&failure) {
                    warn!(%route, error = %failure, "the fleet refuses the audit");
                    self.logged_refusals.insert(route, failure);
                }
                sleep(INTERVAL).await;
            }
        }
        Ok(())
    }
}
