//! `replisome topic …`: the topics of a route.

use clap::Subcommand;
use clap::builder::PossibleValuesParser;
use common::command;
use common::ids::{RouteName, TopicName};
use common::reason::StopCause;
use proto::v1::{
    AddTopicRequest, ListAssignmentsRequest, ListTopicsRequest, PauseTopicRequest, RemoveTopicRequest,
    ResumeTopicRequest, StartPosition, Topic,
};
use serde::Serialize;

use super::assignment::{AssignmentRow, assignments};
use crate::client::{self, Admin, Fleet, FleetArgs};
use crate::input::route_name::RouteArgs;
use crate::input::start;
use crate::input::values::partition;
use crate::output::failure::Failure;
use crate::output::lag::LagFields;
use crate::output::print::{self, Column, Row};
use crate::output::reason::{self, ReasonRow};
use crate::output::switched::shown_state;
use crate::output::units;

/// Manage the topics of a route
#[derive(clap::Args)]
pub struct TopicCommand {
    #[command(flatten)]
    fleet: FleetArgs,
    #[command(subcommand)]
    verb: Verb,
}

/// One topic of one route.
#[derive(clap::Args)]
struct TopicArgs {
    /// The route
    #[arg(long, short, value_name = "ROUTE")]
    route: RouteName,
    /// The source topic
    topic: TopicName,
}

#[derive(clap::Args)]
struct ResumeArgs {
    /// The route
    #[arg(long, short, value_name = "ROUTE")]
    route: RouteName,
    /// The source topic
    #[arg(required_unless_present = "cause")]
    topic: Option<TopicName>,
    /// Instead of one topic, all that have stopped for this cause
    #[arg(long, conflicts_with_all = ["topic", "partition"], value_parser = causes())]
    cause: Option<String>,
    /// Only this partition
    #[arg(short, long, value_name = "N", value_parser = partition, allow_negative_numbers = true)]
    partition: Option<u32>,
    /// Accept, once, committed offsets of a topic that was recreated since, offsets that another fleet committed, or
    /// an ambiguous end of existing copies. Also overrules each objection to a first copy, such as other records at the
    /// target
    #[arg(long = "continue")]
    accept_foreign_offsets: bool,
    /// Copy the topic again from its first records, after its target topic was deleted or recreated, or if the end of
    /// existing copies is ambiguous
    #[arg(long, conflicts_with = "partition")]
    from_start: bool,
    /// Continue at the first record of the source, where it has deleted records before they were copied
    #[arg(long, conflicts_with_all = ["from_start", "accept_foreign_offsets"])]
    skip_deleted: bool,
    /// Continue a partition that is out-of-range or truncated at this source offset
    #[arg(long, value_name = "OFFSET", requires = "partition", allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["cause", "from_start", "accept_foreign_offsets", "skip_deleted"])]
    to_offset: Option<i64>,
}

fn causes() -> PossibleValuesParser {
    PossibleValuesParser::new(StopCause::ALL.iter().map(|cause| cause.name()))
}

#[derive(Subcommand)]
enum Verb {
    /// Add a topic by name, regardless of the route's patterns
    Add {
        #[command(flatten)]
        named: TopicArgs,
        /// Name of the target topic, if it differs
        #[arg(long, value_name = "TOPIC")]
        target: Option<TopicName>,
        /// Start of its partitions: earliest, latest, or a time such as 2026-01-31T08:00:00Z [default: the route's
        /// --start]
        #[arg(long, value_name = "START", value_parser = start::parse)]
        start: Option<StartPosition>,
    },
    /// List the topics of all routes, or of one
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        route: RouteArgs,
    },
    /// Show a topic and its partitions
    Describe {
        /// The route; not needed if the fleet has only one
        #[arg(long, short, value_name = "ROUTE")]
        route: Option<RouteName>,
        /// The source topic
        topic: TopicName,
    },
    /// Pause a topic or one of its partitions
    Pause {
        #[command(flatten)]
        named: TopicArgs,
        /// Only this partition
        #[arg(short, long, value_name = "N", value_parser = partition, allow_negative_numbers = true)]
        partition: Option<u32>,
        /// Reason, shown with the topic and in `replisome event list`
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Resume a topic or partition that is paused, or has stopped until an operator decides
    Resume(ResumeArgs),
    /// Stop copying a topic permanently, even if the route's patterns match it; the target topic remains
    #[command(visible_alias = "rm")]
    Remove {
        #[command(flatten)]
        named: TopicArgs,
    },
}

impl TopicCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::Add { named, target, start } => self.fleet.run(async |fleet| add(fleet, named, target, start).await),
            Verb::List { route } => self.fleet.run(async |fleet| list(fleet, route.given()).await),
            Verb::Describe { route, topic } => self.fleet.run(async |fleet| describe(fleet, route, topic).await),
            Verb::Pause { named, partition, reason } => {
                self.fleet.run(async |fleet| pause(fleet, named, partition, reason).await)
            }
            Verb::Resume(args) => self.fleet.run(async |fleet| resume(fleet, args).await),
            Verb::Remove { named } => self.fleet.run(async |fleet| remove(fleet, named).await),
        }
    }
}

/// A topic in JSON output.
#[derive(Serialize)]
pub struct TopicRow {
    route: String,
    topic: String,
    target_topic: String,
    partitions: u32,
    state: String,
    #[serde(flatten)]
    lag: LagFields,
    reason: Option<ReasonRow>,
    pause_reason: Option<String>,
    switched: bool,
    #[serde(skip)]
    route_switched: bool,
}

impl From<Topic> for TopicRow {
    fn from(topic: Topic) -> Self {
        Self {
            route: topic.route,
            topic: topic.topic,
            target_topic: topic.target_topic,
            partitions: topic.partitions,
            state: topic.state,
            lag: LagFields::new(topic.lag, topic.lag_records, topic.lag_state),
            reason: topic.reason.map(ReasonRow::from),
            pause_reason: units::given(topic.pause_reason),
            switched: topic.switched,
            route_switched: topic.route_switched,
        }
    }
}

impl TopicRow {
    fn is_switched(&self) -> bool {
        self.switched || self.route_switched
    }

    fn state_cell(&self) -> String {
        shown_state(&self.state, self.is_switched()).to_owned()
    }

    pub fn needs_attention(&self) -> bool {
        !self.reason_cell().is_empty()
    }

    fn reason_cell(&self) -> String {
        if self.is_switched() {
            return String::new();
        }
        reason::text(self.reason.as_ref(), self.pause_reason.as_deref())
    }
}

impl Row for TopicRow {
    const COLUMNS: &'static [Column] = &[
        Column::text("ROUTE"),
        Column::text("TOPIC"),
        Column::text("TARGET TOPIC").optional(),
        Column::number("PARTITIONS").optional(),
        Column::text("STATE"),
        Column::number("LAG"),
        Column::prose("REASON"),
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.route.clone(),
            self.topic.clone(),
            self.target_topic.clone(),
            self.partitions.to_string(),
            self.state_cell(),
            self.lag.cell(),
            self.reason_cell(),
        ]
    }
}

/// A topic with its partitions.
#[derive(Serialize)]
struct TopicDetails {
    #[serde(flatten)]
    topic: TopicRow,
    assignments: Vec<AssignmentRow>,
}

impl TopicArgs {
    fn find_out(&self) -> String {
        format!("replisome topic describe --route {} {}", self.route, self.topic)
    }

    /// The topic or partition in messages.
    fn what(&self, partition: Option<u32>) -> String {
        match partition {
            Some(partition) => format!("partition {partition} of topic {} on route {}", self.topic, self.route),
            None => format!("topic {} on route {}", self.topic, self.route),
        }
    }
}

async fn add(
    fleet: Fleet,
    named: TopicArgs,
    target: Option<TopicName>,
    start: Option<StartPosition>,
) -> Result<(), Failure> {
    let request = AddTopicRequest {
        context: None,
        route: named.route.to_string(),
        topic: named.topic.to_string(),
        target: target.map(String::from).unwrap_or_default(),
        start,
    };
    let call = async |mut admin: Admin, context| {
        admin.add_topic(AddTopicRequest { context: Some(context), ..request.clone() }).await
    };
    let what = named.what(None);
    fleet
        .change(
            &named.find_out(),
            &format!("{what} added"),
            &format!("{what} already exists; nothing was changed"),
            call,
        )
        .await
}

/// Returns the topics that match the request.
pub async fn topics(fleet: &Fleet, request: ListTopicsRequest) -> Result<Vec<TopicRow>, Failure> {
    let reply = fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?;
    Ok(reply.topics.into_iter().map(TopicRow::from).collect())
}

async fn list(fleet: Fleet, route: Option<RouteName>) -> Result<(), Failure> {
    let request = ListTopicsRequest { route: route.map(String::from).unwrap_or_default(), ..Default::default() };
    let rows = topics(&fleet, request).await?;
    print::list(fleet.format, &rows, "no topics; add one with: `replisome topic add --route ROUTE TOPIC`")
}

async fn describe(fleet: Fleet, route: Option<RouteName>, topic: TopicName) -> Result<(), Failure> {
    let named = TopicArgs { route: client::given_or_only_route(&fleet, route).await?, topic };
    let (route, topic) = (named.route.to_string(), named.topic.to_string());
    let request = ListTopicsRequest { route: route.clone(), topic: topic.clone(), ..Default::default() };
    let row = print::only(topics(&fleet, request).await?, &named.what(None))?;
    let request = ListAssignmentsRequest { route, topic, ..Default::default() };
    let details = TopicDetails { topic: row, assignments: assignments(&fleet, request).await? };
    print::object(fleet.format, &details, || {
        let TopicDetails { topic, assignments } = &details;
        let page = print::page(&[
            ("Route", topic.route.clone()),
            ("Topic", topic.topic.clone()),
            ("Target topic", topic.target_topic.clone()),
            ("State", topic.state_cell()),
            ("Reason", topic.reason_cell()),
            ("Lag", topic.lag.cell()),
            ("Partitions", topic.partitions.to_string()),
        ]);
        print::page_above(page, assignments)
    })
}

async fn pause(fleet: Fleet, named: TopicArgs, partition: Option<u32>, reason: String) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let request = PauseTopicRequest {
            context: Some(context),
            route: named.route.to_string(),
            topic: named.topic.to_string(),
            partition,
            reason: reason.clone(),
        };
        admin.pause_topic(request).await
    };
    let what = named.what(partition);
    let exists = format!("{what} is already paused; nothing was changed");
    fleet.change(&named.find_out(), &format!("{what} paused"), &exists, call).await
}

async fn resume(fleet: Fleet, args: ResumeArgs) -> Result<(), Failure> {
    let ResumeArgs { route, topic, cause, partition, accept_foreign_offsets, from_start, skip_deleted, to_offset } =
        args;
    let request = ResumeTopicRequest {
        context: None,
        route: route.to_string(),
        topic: topic.clone().map(String::from).unwrap_or_default(),
        partition,
        // A leader that does not know `from_start` must not continue at the committed offsets.
        accept_foreign_offsets: accept_foreign_offsets && !from_start,
        from_start,
        skip_deleted,
        to_offset,
        cause: cause.unwrap_or_default(),
    };
    let call = async |mut admin: Admin, context| {
        admin.resume_topic(ResumeTopicRequest { context: Some(context), ..request.clone() }).await
    };
    let Some(topic) = topic else {
        let done = format!("the {} topics on route {route} are resumed", request.cause);
        let exists = format!("no topic without a pause on route {route} is {}; nothing was changed", request.cause);
        return fleet.change(&command!("replisome topic list --route {}", route).line(), &done, &exists, call).await;
    };
    let named = TopicArgs { route, topic };
    let what = named.what(partition);
    let exists = format!("{what} is not paused; nothing was changed");
    fleet.change(&named.find_out(), &format!("{what} resumed"), &exists, call).await
}

async fn remove(fleet: Fleet, named: TopicArgs) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        let (route, topic) = (named.route.to_string(), named.topic.to_string());
        admin.remove_topic(RemoveTopicRequest { context: Some(context), route, topic }).await
    };
    let what = named.what(None);
    fleet.change(&named.find_out(), &format!("{what} removed"), &format!("{what} was already removed"), call).await
}
