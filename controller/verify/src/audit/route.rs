//! The task of one route: its three passes, and its reports to the fleet.
//!
//! Reports do not wait for a pass, so a cluster that does not respond makes the audit late, and not stopped.

use std::rc::Rc;

use common::ids::RouteName;
use proto::v1::Route;
use tokio::time::sleep;
use tracing::info;

use super::context::{Context, INTERVAL};
use super::partition::Pass;
use super::passes::Passes;
use super::reporter::Reporter;
use crate::failure::{Failure, FailureKind};
use crate::fleet::Fleet;

/// Ends when the route is removed. Fails if the fleet refuses its first requests.
pub async fn follow(context: Rc<Context<impl Fleet>>, name: RouteName, route: Route) -> Result<(), Failure> {
    let reporter = loop {
        match Reporter::start(&context, &name).await {
            Ok(reporter) => break reporter,
            Err(failure) if failure.kind == FailureKind::NotFound => return Ok(()),
            Err(failure) if failure.kind == FailureKind::Outage => sleep(INTERVAL).await,
            Err(failure) => return Err(failure),
        }
    };
    info!(route = %name, "following the route");
    context.audits.borrow_mut().insert(route.name.clone(), reporter.audit.clone());
    let passes = Passes { context: &context, name: &name, route: &route, audit: &reporter.audit };
    tokio::select! {
        () = reporter.run() => {}
        never = passes.run(Pass::New) => never,
        never = passes.run(Pass::Keys) => never,
        never = passes.run(Pass::Old) => never,
    }
    info!(route = %name, "the route is removed");
    context.audits.borrow_mut().remove(&route.name);
    Ok(())
}
