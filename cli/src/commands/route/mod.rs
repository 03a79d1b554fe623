//! `replisome route …`: which topics are copied between which clusters.

mod neighbours;
mod plan;
mod recover;
#[cfg(test)]
mod row_test;
mod wait;

use clap::{Subcommand, ValueEnum};
use common::ids::{ClusterName, PoolName, RouteName};
use common::route_options::RouteOptions;
use proto::v1::{
    AddRouteRequest, ListRoutesRequest, ListTopicsRequest, PauseRouteRequest, RemoveRouteRequest, ResumeRouteRequest,
    Route, StartPosition, UpdateRouteRequest,
};
use serde::Serialize;

use super::apply;
use super::switch::{SwitchArgs, switch};
use super::topic::{TopicRow, topics};
use crate::client::{Admin, Fleet, FleetArgs, check_leader, check_options, routes};
use crate::input::route_options::{self, OptionArgs};
use crate::input::start;
use crate::input::values::{EngineArg, Switch};
use crate::output::failover::{LossFields, SwitchRow};
use crate::output::failure::Failure;
use crate::output::lag::LagFields;
use crate::output::print::{self, Row};
use crate::output::{reason, units};
use neighbours::NeighbourRow;
use plan::plan;
use recover::RecoverArgs;
use wait::WaitArgs;

/// Manage routes; a route copies topics from one cluster to another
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
    #[command(
        after_help = "Without --include, the route copies only topics that you add with `replisome topic add`.\n\n\
        Example:\n  replisome route add west-east --source west --target east \\\n      \
        --include 'orders.*' --exclude 'orders-test'"
    )]
    Add(AddArgs),
    /// Change settings of a route; its partitions restart at their stored offsets
    #[command(
        after_help = "Settings that you do not give stay as they are. The clusters of a route cannot be changed.\n\n\
        Example:\n  replisome route update west-east --include 'orders.*' --include 'payments'"
    )]
    Update(UpdateArgs),
    /// Show what a route would change at its target; change nothing
    #[command(
        after_help = "It takes the flags of `route update`. For a route that does not exist yet, add --source and --target.\n\n\
        Example:\n  replisome route plan west-east --include 'orders.*' --include 'payments'"
    )]
    Plan(UpdateArgs),
    /// List all routes
    #[command(visible_alias = "ls")]
    List,
    /// Show a route, its settings and its topics
    Describe {
        /// Name of the route
        name: RouteName,
    },
    /// Write all clusters and routes as a file for `replisome apply`
    Export,
    /// Pause a route; its stored offsets remain
    Pause {
        /// Name of the route
        name: RouteName,
        /// Reason, shown with the route and in `replisome event list`
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Resume a paused route at the stored offsets
    Resume {
        /// Name of the route
        name: RouteName,
    },
    /// Wait until a route has no lag
    #[command(
        after_help = "It succeeds when the lag is 0 and the target has all records that were written before the command began. The \
        exit code is 7 if the time is up, and 6 if no controller leads then.\n\n\
        Example:\n  replisome route wait west-east --timeout 1h"
    )]
    Wait(WaitArgs),
    /// Move the work to the target cluster: wait until everything is copied, pause the route, and prepare the way back
    #[command(
        after_help = "Stop the producers and consumers at the source first, and start them at the target afterwards. The \
        command can be repeated after an interruption.\n\nExamples:\n  replisome route switch west-east\n  \
        replisome route switch west-east --topic orders,payments"
    )]
    Switch(SwitchArgs),
    /// List the records that a switch has left at the old source, copy them to the active cluster, or give them up
    #[command(
        after_help = "Each record is recovered once, also if the command is interrupted or repeated.\n\nExamples:\n  \
        replisome route recover west-east\n  replisome route recover west-east --to '{topic}.recovered'"
    )]
    Recover(RecoverArgs),
    /// Remove a route, its topics and its stored offsets; target topics remain
    #[command(visible_alias = "rm")]
    Remove {
        /// Name of the route
        name: RouteName,
        /// Keep the stored offsets on the source cluster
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

    /// Topics to copy: a regular expression that must match the whole name. Repeatable
    #[arg(long, value_name = "REGEX")]
    include: Vec<String>,

    /// Topics to exclude from --include: a regular expression that must match the whole name. Repeatable
    #[arg(long, value_name = "REGEX")]
    exclude: Vec<String>,

    /// How records are copied: in whole batches (no duplicates after a crash, less CPU time), or one by one. auto: whole batches
    /// if both clusters and all workers support them
    #[arg(long, value_enum, value_name = "auto|records|batches", default_value = "auto", hide_possible_values = true)]
    engine: EngineArg,

    /// Delivery guarantee. at-least-once: nothing is lost. exactly-once: records also arrive only once; rejected if the
    /// clusters do not allow it
    #[arg(long, value_enum, value_name = "PROMISE", default_value = "at-least-once", hide_possible_values = true)]
    delivery: Delivery,

    /// Start of existing partitions: earliest, latest, or a time such as 2026-01-31T08:00:00Z. Partitions that appear
    /// later are copied from their first record [default: earliest]
    #[arg(long, value_name = "START", value_parser = start::parse)]
    start: Option<StartPosition>,

    /// Create missing target topics, and add partitions to copied topics when the source grows [default: on]
    #[arg(long, value_name = "on|off", hide_possible_values = true)]
    manage_topics: Option<Switch>,

    /// Worker pool that copies the route [default: default]
    #[arg(long, value_name = "POOL")]
    pool: Option<PoolName>,

    /// Accept stored offsets even if the topic was recreated after they were stored, or if another fleet stored them
    #[arg(long = "continue")]
    accept_foreign_offsets: bool,

    /// Consumer groups whose offsets are kept at the target: a regular expression that must match the whole name. Repeatable
    #[arg(long, value_name = "REGEX")]
    groups: Vec<String>,

    /// Groups to exclude from --groups: a regular expression that must match the whole name. Repeatable
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Vec<String>,

    /// Names of topics at the target, such as 'west.{topic}'; {1} to {9} are the captures of --include. Without it, topics
    /// keep their names
    #[arg(long, value_name = "TEMPLATE", default_value = "", hide_default_value = true)]
    rename: String,

    /// Continue where this consumer group of the source stands, such as that of MirrorMaker 1
    #[arg(long, value_name = "GROUP", default_value = "", hide_default_value = true)]
    take_over_group: String,

    #[command(flatten)]
    options: OptionArgs,
}

#[derive(clap::Args)]
struct UpdateArgs {
    /// Name of the route
    name: RouteName,

    /// Source cluster; only accepted if it is the current one
    #[arg(long, value_name = "CLUSTER")]
    source: Option<ClusterName>,

    /// Target cluster; only accepted if it is the current one
    #[arg(long, value_name = "CLUSTER")]
    target: Option<ClusterName>,

    /// Topics to copy; replaces all current --include patterns. Repeatable
    #[arg(long, value_name = "REGEX")]
    include: Vec<String>,

    /// Remove all --include patterns
    #[arg(long, conflicts_with = "include")]
    no_include: bool,

    /// Topics to exclude; replaces all current --exclude patterns. Repeatable
    #[arg(long, value_name = "REGEX")]
    exclude: Vec<String>,

    /// Remove all --exclude patterns
    #[arg(long, conflicts_with = "exclude")]
    no_exclude: bool,

    /// How records are copied, as for `route add`
    #[arg(long, value_enum, value_name = "auto|records|batches", hide_possible_values = true)]
    engine: Option<EngineArg>,

    /// Delivery guarantee, as for `route add`
    #[arg(long, value_enum, value_name = "PROMISE", hide_possible_values = true)]
    delivery: Option<Delivery>,

    /// Start of existing partitions, as for `route add`; has no effect after the first inspection of the source
    #[arg(long, value_name = "START", value_parser = start::parse)]
    start: Option<StartPosition>,

    /// Create missing target topics, and add partitions to copied topics when the source grows
    #[arg(long, value_name = "on|off", hide_possible_values = true)]
    manage_topics: Option<Switch>,

    /// Worker pool that copies the route; its partitions move to the workers of this pool
    #[arg(long, value_name = "POOL")]
    pool: Option<PoolName>,

    /// Accept stored offsets of recreated topics or other fleets
    #[arg(long = "continue")]
    accept_foreign_offsets: bool,

    /// Accept only the route's own stored offsets again
    #[arg(long = "no-continue", conflicts_with = "accept_foreign_offsets")]
    refuse_foreign_offsets: bool,

    /// Consumer groups whose offsets are kept at the target; replaces all current --groups patterns. Repeatable
    #[arg(long, value_name = "REGEX")]
    groups: Vec<String>,

    /// Keep no consumer groups at the target
    #[arg(long, conflicts_with_all = ["groups", "exclude_groups"])]
    no_groups: bool,

    /// Groups to exclude; replaces all current --exclude-groups patterns. Repeatable
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Vec<String>,

    /// Remove all --exclude-groups patterns
    #[arg(long, conflicts_with = "exclude_groups")]
    no_exclude_groups: bool,

    /// Names at the target of topics that are not copied yet, such as 'west.{topic}'. '{topic}' keeps the names
    #[arg(long, value_name = "TEMPLATE")]
    rename: Option<String>,

    #[command(flatten)]
    options: OptionArgs,
}

/// The delivery guarantee of a route.
#[derive(Clone, Copy, ValueEnum)]
enum Delivery {
    /// Nothing is lost. With the engine `records`, records of the last second can arrive twice after a crash.
    AtLeastOnce,
    /// Nothing is lost, and each record arrives once.
    ExactlyOnce,
}

impl From<Delivery> for i32 {
    fn from(delivery: Delivery) -> Self {
        match delivery {
            Delivery::AtLeastOnce => proto::v1::Delivery::AtLeastOnce.into(),
            Delivery::ExactlyOnce => proto::v1::Delivery::ExactlyOnce.into(),
        }
    }
}

impl From<EngineArg> for i32 {
    fn from(engine: EngineArg) -> Self {
        match engine {
            EngineArg::Auto => proto::v1::Engine::Unspecified.into(),
            EngineArg::Records => proto::v1::Engine::Records.into(),
            EngineArg::Batches => proto::v1::Engine::Batches.into(),
        }
    }
}

impl RouteCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::Add(args) => self.fleet.run(async |fleet| add(fleet, args).await),
            Verb::Update(args) => self.fleet.run(async |fleet| update(fleet, request(args)).await),
            Verb::Plan(args) => self.fleet.run(async |fleet| plan(fleet, request(args)).await),
            Verb::List => self.fleet.run(list),
            Verb::Export => self.fleet.run(apply::export),
            Verb::Describe { name } => self.fleet.run(async |fleet| describe(fleet, &name).await),
            Verb::Pause { name, reason } => self.fleet.run(async |fleet| pause(fleet, &name, &reason).await),
            Verb::Resume { name } => self.fleet.run(async |fleet| resume(fleet, &name).await),
            Verb::Wait(args) => wait::run(self.fleet, &args),
            Verb::Switch(args) => self.fleet.run(async |fleet| switch(fleet, args).await),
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
    delivery: &'static str,
    engine: &'static str,
    state: String,
    switched: bool,
    switches: Vec<SwitchRow>,
    topics: u32,
    partitions: u32,
    #[serde(flatten)]
    lag: LagFields,
    lag_seconds: Option<f64>,
    failover_loss: Option<LossFields>,
    source_seen_at: Option<String>,
    records_per_second: Option<u64>,
    bytes_per_second: Option<u64>,
    trouble: Option<String>,
    pause_reason: Option<String>,
    pool: String,
    group: String,
    include: Vec<String>,
    exclude: Vec<String>,
    start: String,
    manage_topics: bool,
    incarnation: u64,
    groups: Vec<String>,
    exclude_groups: Vec<String>,
    rename: Option<String>,
    #[serde(flatten, serialize_with = "route_options::json_fields")]
    options: RouteOptions,
}

impl From<Route> for RouteRow {
    fn from(route: Route) -> Self {
        let delivery = match route.delivery() {
            proto::v1::Delivery::AtLeastOnce | proto::v1::Delivery::Unspecified => "at-least-once",
            proto::v1::Delivery::ExactlyOnce => "exactly-once",
        };
        let engine = match route.engine() {
            proto::v1::Engine::Records | proto::v1::Engine::Unspecified => "records",
            proto::v1::Engine::Batches => "batches",
        };
        Self {
            failover_loss: route.failover_loss().map(LossFields::from),
            source_seen_at: route.source_seen_ms.map(units::time),
            options: route.options.unwrap_or_default().into(),
            name: route.name,
            source: route.source,
            target: route.target,
            delivery,
            engine,
            state: route.state,
            switched: route.switched,
            switches: route.switches.into_iter().map(SwitchRow::from).collect(),
            topics: route.topics,
            partitions: route.partitions,
            lag: LagFields::new(route.lag, route.lag_records, route.lag_state),
            lag_seconds: route.lag_seconds,
            records_per_second: route.records_per_second,
            bytes_per_second: route.bytes_per_second,
            trouble: units::given(route.trouble),
            pause_reason: units::given(route.pause_reason),
            pool: route.pool,
            group: route.group,
            include: route.include,
            exclude: route.exclude,
            start: start::shown(route.start.as_ref()),
            manage_topics: !route.leave_topics,
            incarnation: route.incarnation,
            groups: route.groups,
            exclude_groups: route.exclude_groups,
            rename: units::given(route.rename),
        }
    }
}

impl RouteRow {
    /// A switched route has nothing left to copy.
    fn lag_cell(&self) -> String {
        if self.switched { units::count(None) } else { self.lag.cell() }
    }

    fn trouble_cell(&self) -> String {
        let mut parts: Vec<String> = self.switches.iter().map(SwitchRow::summary).collect();
        parts.extend(self.pause_reason.as_deref().map(reason::paused));
        parts.extend(self.trouble.clone());
        parts.join("; ")
    }
}

impl Row for RouteRow {
    const COLUMNS: &'static [&'static str] =
        &["NAME", "SOURCE?", "TARGET?", "POOL?", "STATE", "TOPICS>?", "PARTITIONS>", "LAG>", "RECORDS/S>", "TROUBLE~"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.name.clone(),
            self.source.clone(),
            self.target.clone(),
            self.pool.clone(),
            self.state.clone(),
            self.topics.to_string(),
            self.partitions.to_string(),
            self.lag_cell(),
            units::count(self.records_per_second),
            self.trouble_cell(),
        ]
    }
}

/// A route with its topics.
#[derive(Serialize)]
struct RouteDetails {
    #[serde(flatten)]
    route: RouteRow,
    engine_reason: String,
    topic_list: Vec<TopicRow>,
    neighbours: Option<Vec<NeighbourRow>>,
}

async fn add(fleet: Fleet, args: AddArgs) -> Result<(), Failure> {
    let name = args.name.to_string();
    let request = AddRouteRequest {
        context: None,
        name: name.clone(),
        source: args.source.into(),
        target: args.target.into(),
        include: args.include,
        exclude: args.exclude,
        delivery: args.delivery.into(),
        engine: args.engine.into(),
        start: args.start,
        leave_topics: args.manage_topics == Some(Switch::Off),
        manage_topics: args.manage_topics == Some(Switch::On),
        accept_foreign_offsets: args.accept_foreign_offsets,
        pool: args.pool.map(String::from).unwrap_or_default(),
        groups: args.groups,
        exclude_groups: args.exclude_groups,
        rename: args.rename,
        take_over_group: args.take_over_group,
        options: args.options.given(),
        way_back_of: String::new(),
    };
    if !(request.groups.is_empty() && request.rename.is_empty() && request.take_over_group.is_empty()) {
        check_leader(&fleet).await?;
    }
    check_options(&fleet, request.options).await?;
    let call = async |mut admin: Admin, context| {
        admin.add_route(AddRouteRequest { context: Some(context), ..request.clone() }).await
    };
    let exists = format!("route {name} already exists; nothing was changed");
    fleet.change(&format!("replisome route describe {name}"), &format!("route {name} added"), &exists, call).await
}

fn request(args: UpdateArgs) -> UpdateRouteRequest {
    let patterns = |patterns: Vec<String>, none: bool| {
        (none || !patterns.is_empty()).then_some(proto::v1::TopicPatterns { patterns })
    };
    let accepts = args.accept_foreign_offsets || args.refuse_foreign_offsets;
    UpdateRouteRequest {
        context: None,
        name: args.name.into(),
        source: args.source.map(String::from).unwrap_or_default(),
        target: args.target.map(String::from).unwrap_or_default(),
        include: patterns(args.include, args.no_include),
        exclude: patterns(args.exclude, args.no_exclude),
        delivery: args.delivery.map(Into::into),
        engine: args.engine.map(Into::into),
        start: args.start,
        leave_topics: args.manage_topics.map(|manages| manages == Switch::Off),
        accept_foreign_offsets: accepts.then_some(args.accept_foreign_offsets),
        pool: args.pool.map(String::from).unwrap_or_default(),
        groups: patterns(args.groups, args.no_groups),
        exclude_groups: patterns(args.exclude_groups, args.no_exclude_groups || args.no_groups),
        rename: args.rename,
        options: args.options.given(),
    }
}

async fn update(fleet: Fleet, request: UpdateRouteRequest) -> Result<(), Failure> {
    let name = &request.name;
    if request.groups.is_some() || request.exclude_groups.is_some() || request.rename.is_some() {
        check_leader(&fleet).await?;
    }
    check_options(&fleet, request.options).await?;
    let call = async |mut admin: Admin, context| {
        admin.update_route(UpdateRouteRequest { context: Some(context), ..request.clone() }).await
    };
    let exists = format!("route {name} already has these settings; nothing was changed");
    fleet.change(&format!("replisome route describe {name}"), &format!("route {name} updated"), &exists, call).await
}

async fn list(fleet: Fleet) -> Result<(), Failure> {
    let empty = "no routes; add one with: `replisome route add NAME --source CLUSTER --target CLUSTER`";
    let rows: Vec<RouteRow> = routes(&fleet).await?.into_iter().map(RouteRow::from).collect();
    print::list(fleet.format, &rows, empty)
}

async fn describe(fleet: Fleet, name: &RouteName) -> Result<(), Failure> {
    let request = ListRoutesRequest { name: name.to_string(), with_engine_reason: true };
    let reply = fleet.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?;
    let route = print::only(reply.routes, &format!("route {name}"))?;
    let request = ListTopicsRequest { route: name.to_string(), ..Default::default() };
    let failover = route.failover_loss().map(|loss| format!("would lose {loss}"));
    let details = RouteDetails {
        engine_reason: route.engine_reason.clone(),
        route: route.into(),
        topic_list: topics(&fleet, request).await?,
        neighbours: neighbours::list(&fleet, name).await?,
    };
    print::object(fleet.format, &details, || {
        let RouteDetails { route, engine_reason, topic_list, neighbours } = &details;
        let settings = [
            ("Name", route.name.clone()),
            ("Source", route.source.clone()),
            ("Target", route.target.clone()),
            ("State", format!("{}{}", route.state, if route.switched { ", after a switch" } else { "" })),
            ("Pause reason", route.pause_reason.clone().unwrap_or_default()),
            ("Trouble", route.trouble.clone().unwrap_or_default()),
            ("Delivery", route.delivery.to_owned()),
            ("Engine", route.engine.to_owned()),
            ("Engine reason", engine_reason.clone()),
            ("Start", route.start.clone()),
            ("Pool", route.pool.clone()),
            ("Group", route.group.clone()),
            ("Include", units::names(&route.include)),
            ("Exclude", units::names(&route.exclude)),
            ("Rename", route.rename.clone().unwrap_or_default()),
            ("Groups", units::names(&route.groups)),
            ("Exclude groups", units::names(&route.exclude_groups)),
            ("Manage topics", if route.manage_topics { "on" } else { "off" }.to_owned()),
        ];
        let progress = [
            ("Lag", route.lag_cell()),
            ("Behind", units::behind(route.lag_seconds)),
            ("Records/s", units::count(route.records_per_second)),
            ("Throughput", units::rate(route.bytes_per_second)),
            ("Topics", route.topics.to_string()),
            ("Partitions", route.partitions.to_string()),
            ("Failover", failover.unwrap_or_default()),
        ];
        let switches = Vec::from_iter(route.switches.iter().map(|switch| ("Switch", switch.to_string())));
        let others = Vec::from_iter(neighbours.iter().flatten().map(NeighbourRow::line));
        print::page_above(
            print::page(&[&settings[..], &route_options::lines(route.options), &progress, &switches, &others].concat()),
            topic_list,
        )
    })
}

async fn pause(fleet: Fleet, name: &RouteName, reason: &str) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let (name, reason) = (name.to_string(), reason.to_owned());
        admin.pause_route(PauseRouteRequest { context: Some(context), name, reason }).await
    };
    let exists = format!("route {name} is already paused; nothing was changed");
    fleet.change(&format!("replisome route describe {name}"), &format!("route {name} paused"), &exists, call).await
}

async fn resume(fleet: Fleet, name: &RouteName) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin.resume_route(ResumeRouteRequest { context: Some(context), name: name.to_string() }).await
    };
    let exists = format!("route {name} is not paused; nothing was changed");
    fleet.change(&format!("replisome route describe {name}"), &format!("route {name} resumed"), &exists, call).await
}

async fn remove(fleet: Fleet, name: &RouteName, keep_offsets: bool) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let name = name.to_string();
        admin.remove_route(RemoveRouteRequest { context: Some(context), name, keep_offsets }).await
    };
    let gone = format!("route {name} was already removed");
    fleet.change("replisome route list", &format!("route {name} removed"), &gone, call).await
}
