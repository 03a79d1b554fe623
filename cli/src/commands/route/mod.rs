//! `replisome route …`: which topics are copied between which clusters.

mod describe;
pub mod flags;
#[cfg(test)]
mod flags_test;
pub mod migration;
mod neighbours;
mod plan;
mod recover;
#[cfg(test)]
mod row_test;
mod wait;

use clap::Subcommand;
use common::command;
use common::ids::{ClusterName, RouteName};
use common::route_options::{Heading, RouteSpec};
use proto::v1::{
    AddRouteRequest, PauseRouteRequest, RemoveRouteRequest, ResumeRouteRequest, Route, UpdateRouteRequest,
};
use serde::Serialize;

use super::apply;
use super::switch::{FailoverArgs, SwitchArgs, switch};
use crate::client::{Admin, Fleet, FleetArgs, given_or_only_route, routes};
use crate::input::route_options;
use crate::output::audit::AuditFields;
use crate::output::failover::{LossFields, SwitchRow};
use crate::output::failure::Failure;
use crate::output::lag::LagFields;
use crate::output::print::{self, Column, Row};
use crate::output::readiness::ReadinessFields;
use crate::output::switched::shown_route_state;
use crate::output::{reason, units};
use describe::{DescribeArgs, describe};
use flags::{AddFlags, UpdateFlags};
use plan::plan;
use recover::RecoverArgs;
pub use recover::recover_quietly;
use wait::WaitArgs;

/// Manage routes, which copy topics from one cluster to another; switch or fail over
#[derive(clap::Args)]
pub struct RouteCommand {
    #[command(flatten)]
    fleet: FleetArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Add a route between two clusters
    #[command(after_help = "Without --include, the route copies only topics that you add with `replisome topic add`.")]
    Add(AddArgs),
    /// Change settings of a route; its partitions restart at their committed offsets
    #[command(
        after_help = "Settings that you do not give stay as they are. The clusters of a route cannot be changed."
    )]
    #[command(mut_arg("name", |name| name.required(true)))]
    Update(UpdateArgs),
    /// Show what a route would change at its target; change nothing
    #[command(
        after_help = "It takes the flags of `route update`. For a route that does not exist yet, add --source and --target."
    )]
    Plan(UpdateArgs),
    /// List all routes
    #[command(visible_alias = "ls")]
    List,
    /// Show a route: its problems, lag and topics, and which applications still use its source
    Describe(DescribeArgs),
    /// Write all clusters and routes as a file for `replisome apply`
    Export,
    /// Pause a route; its committed offsets remain
    Pause {
        /// Name of the route
        #[arg(value_name = "ROUTE")]
        name: RouteName,
        /// Reason, shown with the route and in `replisome event list`
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Resume a paused route at the committed offsets
    Resume {
        /// Name of the route
        #[arg(value_name = "ROUTE")]
        name: RouteName,
    },
    /// Wait until a route has no lag
    #[command(
        after_help = "It succeeds when the lag is 0 and the target has all records that were written before the command began. The \
        exit code is 7 after the timeout, and 6 if no controller leads then."
    )]
    Wait(WaitArgs),
    /// Move the applications to the target cluster without a loss; both clusters must respond
    #[command(after_help = "\
A planned switch waits until everything is copied, pauses the route, and starts a reverse route. Stop the producers and \
consumers first, and start them at the target afterwards.\n\n\
A rolling switch copies in both directions while the producers move one by one. The producers of compacted topics and \
other one-way topics must still stop together.\n\n\
You can repeat the command after an interruption. If the source is lost, use `replisome route failover`.")]
    Switch(SwitchArgs),
    /// Move the applications to the target cluster at once, because the source is lost
    #[command(after_help = "\
It needs no response from the source. Records that were not copied are stranded there: if the source returns, \
`replisome route recover` can copy them. Start the applications at the target when the command prints `switched`.\n\n\
You can repeat it after an interruption.")]
    Failover(FailoverArgs),
    /// List, copy or give up stranded records: those that a failover has left at the old source
    #[command(after_help = "Each record is recovered once, also if the command is interrupted or repeated.")]
    Recover(RecoverArgs),
    /// Remove a route, its topics and its committed offsets; target topics remain
    #[command(visible_alias = "rm")]
    Remove {
        /// Name of the route
        #[arg(value_name = "ROUTE")]
        name: RouteName,
        /// Keep the committed offsets on the source cluster
        #[arg(long)]
        keep_offsets: bool,
    },
}

#[derive(clap::Args)]
struct AddArgs {
    /// Name of the route in the fleet
    name: RouteName,

    /// Source cluster
    #[arg(long, value_name = "CLUSTER")]
    source: ClusterName,

    /// Target cluster
    #[arg(long, value_name = "CLUSTER")]
    target: ClusterName,

    #[command(flatten)]
    options: AddFlags,

    // This is a step of adding the route and not one of its options: the fleet neither stores nor shows it.
    /// Start at the committed offsets of this consumer group of the source, such as that of MirrorMaker 1
    #[arg(long, value_name = "GROUP", help_heading = Heading::Start.title())]
    take_over_group: Option<String>,
}

#[derive(clap::Args)]
struct UpdateArgs {
    /// Name of the route
    #[arg(value_name = "ROUTE")]
    name: Option<RouteName>,

    /// Source cluster; for an existing route, it must be the current one
    #[arg(long, value_name = "CLUSTER", requires = "name")]
    source: Option<ClusterName>,

    /// Target cluster; for an existing route, it must be the current one
    #[arg(long, value_name = "CLUSTER", requires = "name")]
    target: Option<ClusterName>,

    #[command(flatten)]
    options: UpdateFlags,
}

impl RouteCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::Add(args) => self.fleet.run(async |fleet| add(fleet, args).await),
            Verb::Update(args) => self.fleet.run(async |fleet| {
                let request = update_request(&fleet, args).await?;
                update(fleet, request).await
            }),
            Verb::Plan(args) => self.fleet.run(async |fleet| {
                let request = update_request(&fleet, args).await?;
                plan(fleet, request).await
            }),
            Verb::List => self.fleet.run(list),
            Verb::Export => self.fleet.run(apply::export),
            Verb::Describe(args) => self.fleet.run(async |fleet| describe(fleet, &args).await),
            Verb::Pause { name, reason } => self.fleet.run(async |fleet| pause(fleet, &name, &reason).await),
            Verb::Resume { name } => self.fleet.run(async |fleet| resume(fleet, &name).await),
            Verb::Wait(args) => wait::run(self.fleet, &args),
            Verb::Switch(args) => self.fleet.run(async |fleet| switch(fleet, args).await),
            Verb::Failover(args) => self.fleet.run(async |fleet| switch(fleet, args.into()).await),
            Verb::Recover(args) => recover::run(self.fleet, &args),
            Verb::Remove { name, keep_offsets } => {
                self.fleet.run(async |fleet| remove(fleet, &name, keep_offsets).await)
            }
        }
    }
}

/// A route in JSON output.
#[derive(Serialize)]
pub struct RouteRow {
    name: String,
    source: String,
    target: String,
    state: String,
    switched: bool,
    switches: Vec<SwitchRow>,
    rolling_with: Option<String>,
    #[serde(skip)]
    shown_state: String,
    topics: u32,
    partitions: u32,
    #[serde(flatten)]
    lag: LagFields,
    lag_seconds: Option<f64>,
    failover_loss: Option<LossFields>,
    readiness: Option<ReadinessFields>,
    consistent_point_ms: Option<i64>,
    source_seen_at: Option<String>,
    audit: Option<AuditFields>,
    records_per_second: Option<u64>,
    bytes_per_second: Option<u64>,
    kept_records: Option<u64>,
    dropped_records: Option<u64>,
    dropped_is_exact: bool,
    trouble: Option<String>,
    pause_reason: Option<String>,
    group: String,
    incarnation: u64,
    chosen: Vec<String>,
    declined: Vec<String>,
    #[serde(flatten, serialize_with = "route_options::json_fields")]
    spec: RouteSpec,
}

impl From<Route> for RouteRow {
    fn from(route: Route) -> Self {
        Self {
            failover_loss: LossFields::of(&route),
            readiness: route.readiness.as_ref().map(ReadinessFields::from),
            consistent_point_ms: route.consistent_point_ms,
            source_seen_at: route.source_seen_ms.map(units::time),
            spec: route.spec(),
            shown_state: shown_route_state(&route).to_owned(),
            rolling_with: units::given(route.rolling_with),
            audit: route.audit.map(AuditFields::from),
            name: route.name,
            source: route.source,
            target: route.target,
            state: route.state,
            switched: route.switched,
            switches: route.switches.into_iter().map(SwitchRow::from).collect(),
            topics: route.topics,
            partitions: route.partitions,
            lag: LagFields::new(route.lag, route.lag_records, route.lag_state),
            lag_seconds: route.lag_seconds,
            records_per_second: route.records_per_second,
            bytes_per_second: route.bytes_per_second,
            kept_records: route.kept_records,
            dropped_records: route.dropped_records,
            dropped_is_exact: route.dropped_is_exact,
            trouble: units::given(route.trouble).or_else(|| stall_text(route.stalled_partitions)),
            pause_reason: units::given(route.pause_reason),
            group: route.group,
            incarnation: route.incarnation,
            chosen: route.chosen,
            declined: route.declined,
        }
    }
}

fn stall_text(partitions: u32) -> Option<String> {
    let stalled = common::plural::counted_with(partitions, "partition", ["is", "are"]);
    (partitions > 0).then(|| format!("{stalled} held; see the status"))
}

impl RouteRow {
    /// A switched route has nothing left to copy.
    fn lag_cell(&self) -> String {
        if self.switched { units::count(None) } else { self.lag.cell() }
    }

    /// The reason of a pause that an operator can end.
    fn operator_pause(&self) -> Option<&str> {
        if self.switched { None } else { self.pause_reason.as_deref() }
    }

    fn trouble_cell(&self) -> String {
        let mut parts: Vec<String> = self.switches.iter().filter_map(SwitchRow::summary).collect();
        parts.extend(self.operator_pause().map(reason::paused));
        parts.extend(self.trouble.clone());
        parts.join("; ")
    }
}

impl Row for RouteRow {
    const COLUMNS: &'static [Column] = &[
        Column::text("NAME"),
        Column::text("SOURCE").optional(),
        Column::text("TARGET").optional(),
        Column::text("POOL").optional(),
        Column::text("STATE"),
        Column::number("TOPICS").optional(),
        Column::number("PARTITIONS"),
        Column::number("LAG"),
        Column::number("RECORDS/S"),
        Column::prose("TROUBLE"),
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.name.clone(),
            self.source.clone(),
            self.target.clone(),
            self.spec.pool.to_string(),
            self.shown_state.clone(),
            self.topics.to_string(),
            self.partitions.to_string(),
            self.lag_cell(),
            units::count(self.records_per_second),
            self.trouble_cell(),
        ]
    }
}

async fn add(fleet: Fleet, args: AddArgs) -> Result<(), Failure> {
    let name = args.name.to_string();
    let request = AddRouteRequest {
        name: name.clone(),
        source: args.source.into(),
        target: args.target.into(),
        take_over_group: args.take_over_group.unwrap_or_default(),
        ..AddRouteRequest::from(args.options.given)
    };
    let call = async |mut admin: Admin, context| {
        admin.add_route(AddRouteRequest { context: Some(context), ..request.clone() }).await
    };
    let exists = format!("route {name} already exists; nothing was changed");
    fleet
        .change(&command!("replisome route describe {}", name).line(), &format!("route {name} added"), &exists, call)
        .await
}

async fn update_request(fleet: &Fleet, args: UpdateArgs) -> Result<UpdateRouteRequest, Failure> {
    Ok(UpdateRouteRequest {
        name: given_or_only_route(fleet, args.name).await?.into(),
        source: args.source.map(String::from).unwrap_or_default(),
        target: args.target.map(String::from).unwrap_or_default(),
        ..UpdateRouteRequest::from(args.options.given)
    })
}

async fn update(fleet: Fleet, request: UpdateRouteRequest) -> Result<(), Failure> {
    let name = &request.name;
    let call = async |mut admin: Admin, context| {
        admin.update_route(UpdateRouteRequest { context: Some(context), ..request.clone() }).await
    };
    let exists = format!("route {name} already has these settings; nothing was changed");
    fleet
        .change(&command!("replisome route describe {}", name).line(), &format!("route {name} updated"), &exists, call)
        .await
}

async fn list(fleet: Fleet) -> Result<(), Failure> {
    let empty = "no routes; add one with: `replisome route add NAME --source CLUSTER --target CLUSTER`";
    let rows: Vec<RouteRow> = routes(&fleet).await?.into_iter().map(RouteRow::from).collect();
    print::list(fleet.format, &rows, empty)
}

async fn pause(fleet: Fleet, name: &RouteName, reason: &str) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let (name, reason) = (name.to_string(), reason.to_owned());
        admin.pause_route(PauseRouteRequest { context: Some(context), name, reason }).await
    };
    let exists = format!("route {name} is already paused; nothing was changed");
    fleet
        .change(&command!("replisome route describe {}", name).line(), &format!("route {name} paused"), &exists, call)
        .await
}

async fn resume(fleet: Fleet, name: &RouteName) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin.resume_route(ResumeRouteRequest { context: Some(context), name: name.to_string() }).await
    };
    let exists = format!("route {name} is not paused; nothing was changed");
    fleet
        .change(&command!("replisome route describe {}", name).line(), &format!("route {name} resumed"), &exists, call)
        .await
}

async fn remove(fleet: Fleet, name: &RouteName, keep_offsets: bool) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let name = name.to_string();
        admin.remove_route(RemoveRouteRequest { context: Some(context), name, keep_offsets }).await
    };
    let gone = format!("route {name} was already removed");
    fleet.change("replisome route list", &format!("route {name} removed"), &gone, call).await
}
