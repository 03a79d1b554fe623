//! `replisome drill`: rehearses a route on its own clusters and workers, with scratch topics, a group and a route.
//!
//! ```text
//! plan ─> permissions ─> cleanup of dead drills ─> scratch: topics, route ─> script ─> cleanup ─> report
//!                                                     └─ pulse: tells other drills that this one runs
//! ```
//!
//! What a drill creates contains its name, and its recovery refers to it. By that name, the fleet keeps it out of patterns, metrics, problems and
//! the failover of a site, and a later drill finds what a crash has left. A drill changes nothing else, and kills nothing.

mod application;
mod cleanup;
mod consumer;
mod permissions;
mod plan;
mod pulse;
mod report;
mod requests;
mod scratch;
mod script;
mod waiting;

use std::time::Duration;

use common::clock::now_ms;
use common::ids::RouteName;
use tokio::time::sleep;

use crate::client::{Fleet, FleetArgs};
use crate::daemon::signals::{Signals, unless_signal};
use crate::output::failure::{Exit, Failure};
use crate::output::{self, print};
use plan::Plan;
use report::{Measurements, Report};
use requests::find_route;
use scratch::Scratch;

/// The drill keeps a hash of each record in memory.
const DURATION_MAX: Duration = Duration::from_hours(1);

/// Rehearse a failover beside production, and report what was lost or repeated
#[derive(clap::Args)]
#[command(after_help = "\
It takes about a minute. It creates scratch topics, a group and a route with the clusters, workers and options of ROUTE, and \
writes plain and transactional records. It moves a partition, repeats what follows the crash of a worker, fails over with \
uncopied records, writes at the standby, recovers and fails back. Then it compares both clusters, and deletes what it has \
created, whose names contain replisome-drill-. After a crash, the next drill does that.\n\n\
This machine must reach both clusters, and have the files and variables that their properties refer to. The drill names the \
permissions that it lacks before it starts.\n\n\
The exit code is 0 if it has passed, 1 if it has failed or is incomplete, and 7 if a step takes more than 90s. With any \
other code, it has not started.")]
pub struct DrillCommand {
    /// Name of the route to rehearse; it is not changed
    #[arg(value_name = "ROUTE")]
    route: RouteName,
    /// Keep the load running for so long, while you stop workers, controllers or brokers; at most 1h
    #[arg(long, value_name = "TIME", value_parser = duration)]
    duration: Option<Duration>,
    #[command(flatten)]
    fleet: FleetArgs,
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = crate::input::values::duration(text)?;
    if duration > DURATION_MAX { Err("give at most 1h".to_owned()) } else { Ok(duration) }
}

impl DrillCommand {
    pub fn run(self) -> Result<(), Failure> {
        self.fleet.run(async |mut fleet| {
            let started_ms = now_ms();
            let (plan, has_transactions) =
                prepare(&mut fleet, &self.route).await.map_err(|failure| match failure.exit {
                    // That code is the verdict of a drill that has run.
                    Exit::Failed => Failure { exit: Exit::Conflict, ..failure },
                    _ => failure,
                })?;
            let mut signals = Signals::listen()?;
            let mut measured = Measurements::default();
            // A signal waits for this, so that no request creates anything after the cleanup.
            let ending = match Scratch::create(&fleet, &plan, has_transactions).await {
                Ok(scratch) => {
                    let script = script::run(&fleet, &plan, &scratch, self.duration, &mut measured);
                    let interrupted = |signal| Err(Failure::failed(format!("it has received {signal}")));
                    unless_signal(script, &mut signals).await.unwrap_or_else(interrupted)
                }
                Err(failure) => Err(failure),
            };
            let left = clean_up(&fleet, &plan).await.err();
            // The report is of use without the route's current state.
            let route = find_route(&fleet, self.route.as_str()).await.ok();
            let report = Report::new(&plan.route, route.as_ref(), started_ms..now_ms(), &measured, ending.err(), left);
            print::object(fleet.format, &report, || report.page())?;
            report.failure().map_or(Ok(()), Err)
        })
    }
}

/// Creates nothing. Also returns whether both clusters have transactions.
async fn prepare(fleet: &mut Fleet, route: &RouteName) -> Result<(Plan, bool), Failure> {
    let plan = Plan::read(fleet, route).await?;
    let has_transactions = permissions::check(&plan)?;
    cleanup::remove_dead_drills(fleet, &plan).await?;
    Ok((plan, has_transactions))
}

async fn clean_up(fleet: &Fleet, plan: &Plan) -> Result<(), Failure> {
    // Only a signal after the note may stop it. The runtime delivers earlier ones meanwhile.
    sleep(Duration::from_millis(50)).await;
    let mut signals = Signals::listen()?;
    output::note("deleting the scratch routes, topics and groups; Ctrl-C now leaves that to the next drill");
    let removed = unless_signal(cleanup::remove(fleet, plan, &plan.name), &mut signals).await;
    removed.unwrap_or_else(|signal| Err(Failure::failed(format!("{signal} has stopped the cleanup"))))
}
