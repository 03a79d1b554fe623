//! `replisome group …`: consumer groups whose offsets routes keep at their targets.

use clap::Subcommand;
use common::ids::RouteName;
use proto::v1::{Group, GroupOffset, ListGroupsRequest};
use serde::Serialize;

use super::print::{self, Row};
use super::{Fleet, FleetArgs, units};
use crate::failure::Failure;

/// Show consumer groups whose offsets are kept at the target of a route
///
/// `replisome route add --groups` and `route update --groups` select them.
#[derive(clap::Args)]
pub struct GroupCommand {
    #[command(flatten)]
    fleet: FleetArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List groups
    #[command(visible_alias = "ls")]
    List {
        /// Only this route
        #[arg(long, short, value_name = "ROUTE")]
        route: Option<RouteName>,
    },
    /// Show a group and its offsets on both sides
    Describe {
        /// The route
        #[arg(long, short, value_name = "ROUTE")]
        route: RouteName,
        /// The group
        group: String,
    },
}

impl GroupCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::List { route } => self.fleet.run(async |fleet| list(fleet, route).await),
            Verb::Describe { route, group } => self.fleet.run(async |fleet| describe(fleet, route, group).await),
        }
    }
}

/// A group in JSON output.
#[derive(Serialize)]
struct GroupRow {
    route: String,
    group: String,
    state: String,
    trouble: Option<String>,
    offsets: Vec<OffsetRow>,
}

/// An offset of a group in JSON output.
#[derive(Serialize)]
struct OffsetRow {
    topic: String,
    partition: u32,
    target_topic: String,
    source_offset: i64,
    target_offset: Option<i64>,
}

impl From<Group> for GroupRow {
    fn from(Group { route, name, state, trouble, offsets, .. }: Group) -> Self {
        let offsets = offsets.into_iter().map(OffsetRow::from).collect();
        Self { route, group: name, state, trouble: units::given(trouble), offsets }
    }
}

impl From<GroupOffset> for OffsetRow {
    fn from(offset: GroupOffset) -> Self {
        let GroupOffset { topic, partition, target_topic, source_offset, target_offset, .. } = offset;
        Self { topic, partition, target_topic, source_offset, target_offset }
    }
}

impl Row for GroupRow {
    const COLUMNS: &'static [&'static str] = &["ROUTE", "GROUP", "STATE", "PARTITIONS>", "TROUBLE~"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.route.clone(),
            self.group.clone(),
            self.state.clone(),
            self.offsets.len().to_string(),
            self.trouble.clone().unwrap_or_default(),
        ]
    }
}

impl Row for OffsetRow {
    const COLUMNS: &'static [&'static str] =
        &["TOPIC", "PARTITION>", "SOURCE OFFSET>", "TARGET OFFSET>", "TARGET TOPIC?"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.topic.clone(),
            self.partition.to_string(),
            self.source_offset.to_string(),
            self.target_offset.map(|offset| offset.to_string()).unwrap_or_default(),
            self.target_topic.clone(),
        ]
    }
}

async fn groups(fleet: &Fleet, route: String, group: String) -> Result<Vec<GroupRow>, Failure> {
    let request = ListGroupsRequest { route, group };
    let reply = fleet.client.read(async |mut admin| admin.list_groups(request.clone()).await).await?;
    Ok(reply.groups.into_iter().map(GroupRow::from).collect())
}

async fn list(fleet: Fleet, route: Option<RouteName>) -> Result<(), Failure> {
    let rows = groups(&fleet, route.map(String::from).unwrap_or_default(), String::new()).await?;
    print::list(fleet.format, &rows, "no groups; select some with: replisome route update ROUTE --groups REGEX")
}

async fn describe(fleet: Fleet, route: RouteName, group: String) -> Result<(), Failure> {
    let what = format!("group {group} on route {route}");
    let row = print::only(groups(&fleet, route.to_string(), group).await?, &what)?;
    print::object(fleet.format, &row, || {
        let page = print::page(&[
            ("Route", row.route.clone()),
            ("Group", row.group.clone()),
            ("State", row.state.clone()),
            ("Trouble", row.trouble.clone().unwrap_or_default()),
        ]);
        print::page_above(page, &row.offsets)
    })
}
