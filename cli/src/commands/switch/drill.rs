//! The failover and the failback of a drill.

use std::time::Duration;

use model::condition::Code;
use model::switch::reverse;
use proto::v1::Route;

use super::select::Selected;
use super::{SwitchArgs, drive};
use crate::client::Fleet;
use crate::daemon::signals::Signals;
use crate::output::failure::Failure;

const ACCEPTED: [Code; 5] = [
    // No application needs the topics of a drill, although one with a wildcard can read them.
    Code::TopicsExposed,
    Code::WritesDenied,
    Code::GroupsUnselected,
    // That always follows stranded records.
    Code::OffsetsDiffer,
    // The drill counts what its group skips.
    Code::GroupsAhead,
];

/// Prints only what it waits for.
pub async fn switch_drill(fleet: &Fleet, route: Route, is_failover: bool, wait: Duration) -> Result<(), Failure> {
    let accept = ACCEPTED.map(|code| code.name().to_owned()).into();
    let args = SwitchArgs { now: is_failover, accept, ..SwitchArgs::default() };
    let plan = args.plan(reverse::default_name(&route.name).parse().map_err(Failure::failed)?);
    let selected = Selected { route, plan, is_of_site: false, has_warned: true };
    let reports = drive::run(fleet, vec![selected], wait, &mut Signals::listen()?).await;
    let Some(failure) = reports.iter().find_map(|report| report.ending.failure()) else { return Ok(()) };
    // Further lines say how to go on with a route that the drill is about to remove.
    Err(Failure::new(failure.exit, failure.text.lines().next().unwrap_or_default()))
}
