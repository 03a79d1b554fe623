//! `replisome route switch`: moves the work of routes, or of some topics, to the target cluster, and starts the reverse routes.
//!
//! ```text
//! select the routes ──> StartSwitch ──> drive: AdvanceSwitch until done ──> report
//!        └── --dry-run ──> observe        └── refused, or too late: CancelSwitch
//! ```
//!
//! The leader judges and executes each step, and the table has the state. So the command can be repeated after an
//! interruption. For a fleet without data format 12, `older_fleet` executes the same steps.

mod args;
mod drive;
mod observe;
mod older_fleet;
mod report;
mod select;

use controller::switch::request::Validity;
use futures_util::future::try_join_all;
use proto::v1::ListControllersRequest;

use crate::client::{Admin, Fleet, check_leader};
use crate::output::failure::Failure;
use crate::output::print;
use report::{Ending, Report};
use select::Selected;

pub use args::SwitchArgs;
pub use observe::{dry_run, observe_route};

pub async fn switch(mut fleet: Fleet, args: SwitchArgs) -> Result<(), Failure> {
    check_leader(&fleet).await?;
    if args.cancel {
        return cancel(&fleet, &args).await;
    }
    if !args.now && !args.dry_run {
        // The wait outlasts the controllers that were given. A failover does not wait for the list of a lost one.
        let call = async |mut admin: Admin| admin.list_controllers(ListControllersRequest {}).await;
        let controllers = fleet.client.read(call).await?.controllers;
        fleet.client.learn(&controllers);
    }
    let selected = select::switches(&fleet, &args).await?;
    let reports = if args.dry_run {
        try_join_all(selected.into_iter().map(|selected| rehearse(&fleet, selected))).await?
    } else {
        drive::run(&fleet, selected, args.wait).await
    };
    report::print(fleet.format, &args, reports)
}

async fn rehearse(fleet: &Fleet, selected: Selected) -> Result<Report, Failure> {
    match selected.validity.clone() {
        Ok(Validity::Open) => {}
        Ok(Validity::Done) => return Ok(Report::without_checks(selected, Ending::SwitchedBefore)),
        Err(failure) => return Ok(Report::without_checks(selected, Ending::Failed(failure))),
    }
    let (reply, refusal) = observe::judge(fleet, &selected.route.name, &selected.plan).await?;
    let refused = |why| Ending::Failed(Failure::conflict(format!("{why}; nothing was changed")));
    Ok(Report { selected, reply: Some(reply), ending: refusal.map_or(Ending::Ready, refused) })
}

async fn cancel(fleet: &Fleet, args: &SwitchArgs) -> Result<(), Failure> {
    let (routes, _) = select::routes(fleet, args).await?;
    let mut total = proto::v1::ChangeReply { existed: true, ..Default::default() };
    let mut cancelled = Vec::new();
    for route in routes.iter().filter(|route| args.name.is_some() || !route.switched) {
        let reply = drive::cancel(fleet, &route.name, &args.topic).await?;
        total.revision = reply.revision;
        if !reply.existed {
            total.existed = false;
            cancelled.push(route.name.as_str());
        }
    }
    let done = format!("switch of route {} cancelled", cancelled.join(", "));
    print::change(fleet.format, &total, &done, "no switch is in progress")
}
