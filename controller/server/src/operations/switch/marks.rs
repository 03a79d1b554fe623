//! What a switch needs from the task that keeps its marks at the target.

use common::command;
use common::ids::RouteName;
use kafka_core::error::{Error, ErrorKind};
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::clusters::probes::TIMEOUT;
use leader::routes::marks::MarkReport;
use model::table::SwitchPlan;
use tokio::time::timeout;

/// Whether another table of this fleet has switched the route before. The error says why that is unknown.
pub async fn is_adopted(handle: &LeaderHandle, route: &RouteName) -> Result<bool, String> {
    match refresh(handle, route).await {
        Some(MarkReport { unknown_switch: Some(_), .. }) => Ok(true),
        Some(MarkReport { read_error: Some(error), .. }) if error.is_retryable() => {
            Err(format!("reading the marks of earlier switches at the target: {error}"))
        }
        Some(_) => Ok(false),
        None => Err("the target has not responded to the request for the marks of earlier switches".to_owned()),
    }
}

/// Refuses a failover whose reverse route would not continue at the offsets of the switch that it adopts.
pub fn check_adoption(handle: &LeaderHandle, route: &RouteName, plan: &SwitchPlan) -> Result<(), RequestError> {
    let Some(reverse) = handle.marks(route).reverse else { return Ok(()) };
    if reverse == plan.reverse_route {
        return Ok(());
    }
    let remedy = command!("replisome route failover {} --back {}", route, reverse).with("--topic", &plan.topics);
    Err(RequestError::Conflict(format!(
        "applications already use the target of route {route}, and route {reverse} has copied from there; to adopt that \
         switch without repeating those records: {remedy}"
    )))
}

/// Waits until the target has the marks of a switch that has just completed. Returns a note unless that is certain.
pub async fn written(handle: &LeaderHandle, route: &RouteName) -> Option<String> {
    let error = match refresh(handle, route).await {
        Some(report) => report.write_error.or(report.read_error.filter(Error::is_retryable))?,
        None => Error::new(ErrorKind::Unreachable, format_args!("no response within {TIMEOUT:?}")),
    };
    let state = if error.is_retryable() { "has not confirmed" } else { "has refused" };
    Some(format!(
        "the target {state} the mark of this switch, so a fleet that is restored from an older backup would copy \
         records there again; take a backup now: {error}"
    ))
}

async fn refresh(handle: &LeaderHandle, route: &RouteName) -> Option<MarkReport> {
    timeout(TIMEOUT, handle.refresh_marks(route)).await.ok().flatten()
}
