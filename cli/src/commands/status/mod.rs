//! `replisome status`: one page about the whole fleet. Without a leader, the page says so and shows the controllers.

mod watch;

use std::collections::BTreeMap;

use common::plural::counted;
use common::states::{BalanceState, WorkerState};
use proto::v1::{GetStatusReply, GetStatusRequest, RebalanceState};
use serde::Serialize;

use super::controller::{ControllerRow, leader};
use super::route::RouteRow;
use super::worker::WorkerRow;
use crate::client::{Admin, Fleet, FleetArgs};
use crate::output::failure::Failure;
use crate::output::print::{self, Row};
use crate::output::switched::shown_partitions;
use crate::output::{prose, units};

/// Show the fleet on one page: controllers, workers, routes, lag, and problems with their fixes
#[derive(clap::Args)]
#[command(
    after_help = "The exit code is 0 if a controller responded, even if there are problems. Scripts read `problems` in \
        the JSON."
)]
pub struct StatusCommand {
    /// Continue until Ctrl-C: redraw the page on a terminal, otherwise print it after each change; with -o json, one object per line
    #[arg(long, short)]
    watch: bool,
    #[command(flatten)]
    fleet: FleetArgs,
}

impl StatusCommand {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        if self.watch { self.fleet.run(watch::watch) } else { self.fleet.run(status) }
    }
}

/// The status in JSON output.
#[derive(Serialize)]
struct Status {
    fleet: Option<String>,
    led: bool,
    revision: u64,
    controller_epoch: u64,
    controllers: Vec<ControllerRow>,
    workers: Vec<WorkerRow>,
    routes: Vec<RouteRow>,
    partitions: BTreeMap<String, u32>,
    #[serde(skip)]
    shown_partitions: BTreeMap<String, u32>,
    rebalance: Option<Rebalance>,
    problems: Vec<Problem>,
    notes: Vec<String>,
}

/// The state of the rebalance.
#[derive(Serialize)]
struct Rebalance {
    state: String,
    since: Option<u64>,
    moves: u32,
    moves_max: Option<u32>,
}

#[derive(Serialize)]
struct Problem {
    what: String,
    remedy: String,
    /// `None` from an older leader.
    severity: Option<String>,
    routes: Vec<String>,
    code: Option<String>,
    state: Option<String>,
    since: Option<String>,
    topics: Vec<String>,
    #[serde(skip)]
    footer: String,
}

impl From<GetStatusReply> for Status {
    fn from(reply: GetStatusReply) -> Self {
        let problem = |problem: proto::v1::Problem| Problem {
            footer: units::code_since(&problem),
            what: problem.what,
            remedy: problem.remedy,
            severity: units::given(problem.severity),
            routes: problem.routes,
            code: units::given(problem.code),
            state: units::given(problem.state),
            since: problem.since_ms.map(units::time),
            topics: problem.topics,
        };
        Self {
            shown_partitions: shown_partitions(&reply),
            fleet: units::given(reply.fleet),
            led: reply.led,
            revision: reply.revision,
            controller_epoch: reply.controller_epoch,
            controllers: reply.controllers.into_iter().map(ControllerRow::from).collect(),
            workers: reply.workers.into_iter().map(WorkerRow::from).collect(),
            routes: reply.routes.into_iter().map(RouteRow::from).collect(),
            partitions: reply.partitions.into_iter().collect(),
            rebalance: reply.rebalance.map(Rebalance::from),
            problems: reply.problems.into_iter().map(problem).collect(),
            notes: reply.notes,
        }
    }
}

impl From<RebalanceState> for Rebalance {
    fn from(RebalanceState { state, since, moves, moves_max }: RebalanceState) -> Self {
        Self { state, since: Some(since).filter(|since| *since > 0), moves, moves_max }
    }
}

impl Rebalance {
    /// The state for the page. Empty while no rebalance runs and moves are not frozen.
    fn text(&self) -> String {
        let Self { state, since, moves, moves_max } = self;
        let since = since.map(|since| format!(" since revision {since}")).unwrap_or_default();
        match BalanceState::parse(state) {
            Some(BalanceState::Idle) => String::new(),
            Some(BalanceState::Running) => {
                let most = moves_max.map(|max| format!(" of {max}")).unwrap_or_default();
                format!("running{since}, moves so far: {moves}{most}")
            }
            Some(BalanceState::Frozen) | None => format!("{state}{since}"),
        }
    }
}

async fn status(fleet: Fleet) -> Result<(), Failure> {
    let status = Status::from(ask(&fleet).await?);
    print::object(fleet.format, &status, || status.page(String::new()))
}

/// The response of the leader, or else that of the controller with the newest table.
pub async fn ask(fleet: &Fleet) -> Result<GetStatusReply, Failure> {
    let call = async |mut admin: Admin| admin.get_status(GetStatusRequest {}).await;
    fleet.client.survey(call, |reply| reply.led, |reply| reply.revision, |reply| leader(&reply.controllers)).await
}

impl Status {
    /// The page. It shows the time unless that is empty.
    fn page(&self, time: String) -> String {
        let known = |text: &Option<String>| units::text(text.as_deref().unwrap_or_default());
        let mut page = if self.led {
            let partitions: Vec<_> = self
                .shown_partitions
                .iter()
                .filter(|(_, count)| **count > 0)
                .map(|(state, count)| format!("{count} {state}"))
                .collect();
            print::page(&[
                ("Time", time),
                ("Fleet", known(&self.fleet)),
                ("Revision", self.revision.to_string()),
                ("Partitions", if partitions.is_empty() { "none".to_owned() } else { partitions.join(", ") }),
                ("Rebalance", self.rebalance.as_ref().map(Rebalance::text).unwrap_or_default()),
                ("Versions", self.versions()),
            ])
        } else {
            print::page(&[
                ("Time", time),
                ("Fleet", known(&self.fleet)),
                ("Leader", "none: the table can't be read".to_owned()),
            ])
        };
        section(&mut page, "Controllers", &self.controllers, "none known");
        if self.led {
            section(&mut page, "Workers", &self.workers, "none");
            section(&mut page, "Routes", &self.routes, "none");
        }
        let width = prose::terminal_width();
        if !self.notes.is_empty() {
            page.push_str("\nNotes\n");
        }
        for note in &self.notes {
            page.push_str(&format!("{}\n", prose::wrap(note, "  ", width)));
        }
        page.push_str("\nProblems\n");
        if self.problems.is_empty() {
            page.push_str("  none\n");
        }
        for (index, Problem { what, remedy, severity, footer, .. }) in self.problems.iter().enumerate() {
            let label = severity.as_ref().map(|severity| format!("{severity}: ")).unwrap_or_default();
            let what = prose::wrap(&format!("{label}{what}"), "     ", width);
            let remedy = prose::wrap(remedy, "     ", width);
            page.push_str(&format!("{:>3}. {}\n{remedy}\n", index + 1, what.trim_start()));
            if !footer.is_empty() {
                page.push_str(&format!("     [{footer}]\n"));
            }
        }
        page
    }

    /// Each build that runs in the fleet, with the number of its controllers and workers.
    fn versions(&self) -> String {
        let controllers = self.controllers.iter().map(|controller| &controller.version);
        let workers =
            self.workers.iter().filter(|worker| worker.state != WorkerState::Lost.name()).map(|worker| &worker.version);
        let mut members = BTreeMap::<&str, usize>::new();
        for version in controllers.chain(workers).flatten() {
            *members.entry(version).or_default() += 1;
        }
        let builds = members.into_iter().map(|(version, count)| format!("{version} on {}", counted(count, "member")));
        builds.collect::<Vec<_>>().join(", ")
    }
}

/// The left margin of the tables.
const INDENT: u16 = 2;

fn section<R: Row>(page: &mut String, title: &str, rows: &[R], none: &str) {
    page.push_str(&format!("\n{title}\n"));
    let text = if rows.is_empty() { none.to_owned() } else { print::table(rows, INDENT) };
    for line in text.lines() {
        page.push_str(&format!("  {line}\n"));
    }
}
