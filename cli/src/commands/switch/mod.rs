//! `replisome route switch` and `route failover`: move the work of routes, or of some topics, to the target cluster, and
//! start the reverse routes.
//!
//! ```text
//! select the routes ──> StartSwitch ──> drive: AdvanceSwitch until done ──> report
//!        └── --dry-run: CheckSwitch       └── refused, or too late: CancelSwitch
//! ```
//!
//! `--cancel` of a rolling switch is a switch of its reverse route.
//!
//! The leader judges and executes each step, and the table has the state. So the command can be repeated after an
//! interruption.

mod args;
mod cancel;
pub mod checks;
mod confirm;
mod drill;
mod drive;
pub mod dry_run;
mod report;
mod route_switch;
mod select;
mod topics;

use std::time::Duration;

use futures_util::future::try_join_all;
use proto::v1::ListControllersRequest;

use crate::client::{Admin, Fleet, given_or_only_route};
use crate::daemon::signals::Signals;
use crate::output::failure::Failure;

pub use args::{FailoverArgs, SwitchArgs};
pub use drill::switch_drill;
pub use topics::switch_topics;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Shows whether a change with an unknown outcome has taken effect.
const FIND_OUT: &str = "replisome status";

pub async fn switch(mut fleet: Fleet, mut args: SwitchArgs) -> Result<(), Failure> {
    if args.from.is_none() {
        args.name = Some(given_or_only_route(&fleet, args.name).await?);
    }
    let mut selected = if args.cancel {
        cancel::reverse_switches(&fleet, &args).await?
    } else {
        select::switches(&fleet, &args).await?
    };
    if selected.is_empty() {
        return cancel::switches_in_progress(&fleet, &args).await;
    }
    if !args.now && !args.dry_run {
        // The wait outlasts the controllers that were given. A failover does not wait for the list of a lost one.
        let call = async |mut admin: Admin| admin.list_controllers(ListControllersRequest {}).await;
        let controllers = fleet.client.read(call).await?.controllers;
        fleet.client.learn(&controllers);
    }
    let reports = if args.dry_run {
        try_join_all(selected.into_iter().map(|selected| dry_run::report(&fleet, selected))).await?
    } else {
        confirm::failover(&fleet, &args, &mut selected).await?;
        drive::run(&fleet, selected, args.wait, &mut Signals::listen()?).await
    };
    report::print(fleet.format, &args, reports)
}
