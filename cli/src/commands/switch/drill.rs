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

/// The first two are about the ACLs of applications, which use no topic of a drill. Offsets always differ after stranded
/// records, and the drill itself counts what a group skips.
const ACCEPTED: [Code; 4] = [Code::TopicsExposed, Code::WritesDenied, Code::OffsetsDiffer, Code::GroupsAhead];

/// Prints only what it waits for.
pub async fn switch_drill(fleet: &Fleet, route: Route, is_failover: bool, wait: Duration) -> Result<(), Failure> {
    let accept = ACCEPTED.map(|code| code.name().to_owned()).into();
    let args = SwitchArgs { now: is_failover, accept, ..SwitchArgs::default() };
    let plan = args.plan(reverse::default_name(&route.name).parse().map_err(Failure::failed)?);
    let selected = Selected { route, plan, is_of_site: false, has_warned: true };
    let reports = drive::run(fleet, vec![selected], wait, &mut Signals::listen()?).await;
    reports.iter().find_map(|report| report.ending.failure()).map_or(Ok(()), Err)
}
