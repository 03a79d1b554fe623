//! `replisome rebalance …`: previews, runs and freezes moves for balance.

use clap::Subcommand;
use proto::v1::{
    FreezeRebalanceRequest, PlanRebalanceRequest, PlannedMove, RoutePartition, RunRebalanceRequest,
    UnfreezeRebalanceRequest,
};
use serde::Serialize;

use crate::client::{Admin, Fleet, FleetArgs};
use crate::output;
use crate::output::failure::Failure;
use crate::output::print::{self, Column, Row};

/// Preview or run a rebalance, or freeze optional moves
#[derive(clap::Args)]
pub struct RebalanceCommand {
    #[command(flatten)]
    fleet: FleetArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Show the moves of a rebalance and their reasons, without moving anything
    Plan {
        /// Maximum number of moves
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        max_moves: Option<u32>,
    },
    /// Move partitions in batches until each worker has its even share
    Run {
        /// Maximum number of moves
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        max_moves: Option<u32>,
    },
    /// Stop optional moves: for balance, to new workers, and of partitions to the worker that they are pinned to
    ///
    /// Required moves continue: from lost and drained workers, by `assignment move`, and for removed topics. A running
    /// rebalance ends.
    Freeze,
    /// Allow optional moves again
    Unfreeze,
}

impl RebalanceCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::Plan { max_moves } => self.fleet.run(async |fleet| plan(fleet, max_moves).await),
            Verb::Run { max_moves } => self.fleet.run(async |fleet| run(fleet, max_moves).await),
            Verb::Freeze => self.fleet.run(freeze),
            Verb::Unfreeze => self.fleet.run(unfreeze),
        }
    }
}

/// A planned move in JSON output.
#[derive(Serialize)]
pub struct PlannedMoveRow {
    route: String,
    topic: String,
    partition: u32,
    from: String,
    to: String,
    cause: String,
    text: String,
}

impl From<PlannedMove> for PlannedMoveRow {
    fn from(planned: PlannedMove) -> Self {
        let RoutePartition { route, topic, partition } = planned.partition.unwrap_or_default();
        let PlannedMove { from, to, cause, text, .. } = planned;
        Self { route, topic, partition, from, to, cause, text }
    }
}

impl Row for PlannedMoveRow {
    const COLUMNS: &'static [Column] = &[
        Column::text("ROUTE"),
        Column::text("TOPIC"),
        Column::number("PARTITION"),
        Column::text("FROM"),
        Column::text("TO"),
        Column::prose("REASON"),
    ];

    fn cells(&self) -> Vec<String> {
        let Self { route, topic, partition, from, to, cause: _, text } = self;
        vec![route.clone(), topic.clone(), partition.to_string(), from.clone(), to.clone(), text.clone()]
    }
}

async fn plan(fleet: Fleet, moves_max: Option<u32>) -> Result<(), Failure> {
    let request = PlanRebalanceRequest { moves_max };
    let reply = fleet.client.read(async |mut admin| admin.plan_rebalance(request).await).await?;
    if reply.frozen {
        output::note("note: moves for balance are frozen; to allow these moves: `replisome rebalance unfreeze`");
    }
    let rows: Vec<_> = reply.moves.into_iter().map(PlannedMoveRow::from).collect();
    print::list(fleet.format, &rows, "nothing to move: each worker has its even share")
}

/// The command that shows the state of the rebalance.
const FIND_OUT: &str = "replisome status";

async fn run(fleet: Fleet, moves_max: Option<u32>) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin.run_rebalance(RunRebalanceRequest { context: Some(context), moves_max }).await
    };
    fleet.change(FIND_OUT, "rebalance started", "no rebalance was started", call).await
}

async fn freeze(fleet: Fleet) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin.freeze_rebalance(FreezeRebalanceRequest { context: Some(context) }).await
    };
    fleet
        .change(
            FIND_OUT,
            "moves for balance are frozen",
            "moves for balance are already frozen; nothing was changed",
            call,
        )
        .await
}

async fn unfreeze(fleet: Fleet) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin.unfreeze_rebalance(UnfreezeRebalanceRequest { context: Some(context) }).await
    };
    let exists = "moves for balance are not frozen; nothing was changed";
    fleet.change(FIND_OUT, "moves for balance are no longer frozen", exists, call).await
}
