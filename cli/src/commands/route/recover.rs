//! `replisome route recover`: lists, recovers or dismisses the records that a switch has left at the old source.
//! It also dismisses copies with wrong schema ids.
//!
//! The controllers count and the workers copy. This command only waits, so it can be interrupted and repeated.

use std::time::{Duration, Instant};

use common::command;
use common::ids::RouteName;
use common::lag::Lag;
use common::plural::counted;
use proto::v1::{
    DismissSchemaIdsRequest, DismissStrandedRequest, GetStatusRequest, ListRoutesRequest, ListStrandedReply,
    ListStrandedRequest, RecoverStrandedRequest, StrandedPartition, StrandedTopic,
};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use crate::client::{Admin, Fleet, FleetArgs, given_or_only_route};
use crate::output::estimate::Estimate;
use crate::output::failure::{Exit, Failure};
use crate::output::fit::{Part, Rank};
use crate::output::live::Progress;
use crate::output::print::{self, Column, Row};
use crate::output::{self, grouped, units};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How often a running recovery is checked for problems.
const STATUS_INTERVAL: Duration = Duration::from_secs(3);
/// How long a list waits for a count, and a recovery for a cluster that has just returned.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long both wait for open transactions to end.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
pub struct RecoverArgs {
    /// Name of the route that was switched, or that has wrong schema ids
    #[arg(value_name = "ROUTE")]
    name: Option<RouteName>,
    /// Copy the records into these topics of the active cluster, such as '{topic}.recovered'
    #[arg(long, value_name = "TEMPLATE", value_parser = template, requires = "name")]
    to: Option<String>,
    /// Give the records up; they are not deleted
    #[arg(long, conflicts_with = "to", requires = "name")]
    dismiss: bool,
    /// Keep the copies that have wrong schema ids, and end that problem
    #[arg(long, conflicts_with_all = ["to", "dismiss"], requires = "name")]
    dismiss_schema_ids: bool,
    /// How long to wait
    #[arg(long = "wait", alias = "timeout", value_name = "TIME", default_value = "5m", value_parser = crate::input::values::duration)]
    timeout: Duration,
}

fn template(text: &str) -> Result<String, String> {
    controller::operations::check_recovery_template(text).map(|()| text.to_owned())
}

pub fn run(fleet: FleetArgs, args: &RecoverArgs) -> Result<(), Failure> {
    if args.dismiss_schema_ids {
        let name = args.name.as_ref().expect("the parser requires it");
        return fleet.run(async |fleet| dismiss_schema_ids(&fleet, name).await);
    }
    fleet.without_timeout().run(async |fleet| {
        let name = given_or_only_route(&fleet, args.name.clone()).await?;
        let stranded = Stranded { fleet: &fleet, route: name.to_string(), started: Instant::now() };
        let Some(template) = &args.to else {
            let account = stranded.count(COUNT_TIMEOUT.min(args.timeout)).await?;
            return if args.dismiss { stranded.dismiss().await } else { stranded.print(&account) };
        };
        let recovered = timeout(args.timeout, stranded.recover(template)).await.unwrap_or_else(|_| {
            let text = format!(
                "the stranded records of route {} are not recovered after {:?}; a recovery that has started continues: \
                 repeat the command to wait for it, or see `replisome status`",
                name, args.timeout
            );
            Err(Failure::new(Exit::TimedOut, text))
        });
        stranded.print_recovered(&recovered?, template)
    })
}

/// Recovers the stranded records of a route without a time limit, and prints no result.
pub async fn recover_quietly(fleet: &Fleet, route: &str, template: &str) -> Result<(), Failure> {
    Stranded { fleet, route: route.to_owned(), started: Instant::now() }.recover(template).await.map(drop)
}

async fn dismiss_schema_ids(fleet: &Fleet, route: &RouteName) -> Result<(), Failure> {
    let call = async |mut admin: Admin, context| {
        admin.dismiss_schema_ids(DismissSchemaIdsRequest { context: Some(context), route: route.to_string() }).await
    };
    let done = format!("wrong schema ids of route {route} dismissed");
    fleet.change("replisome event list", &done, &format!("route {route} has nothing to dismiss"), call).await
}

struct Recovered {
    /// The count whose records were copied.
    goal: ListStrandedReply,
    left: ListStrandedReply,
    records: u64,
}

struct Stranded<'a> {
    fleet: &'a Fleet,
    route: String,
    /// Counts include all records from before this time.
    started: Instant,
}

impl Stranded<'_> {
    async fn list(&self) -> Result<ListStrandedReply, Failure> {
        let call = async |mut admin: Admin| {
            let age_max_ms = self.started.elapsed().as_millis() as u64;
            admin.list_stranded(ListStrandedRequest { route: self.route.clone(), age_max_ms }).await
        };
        self.fleet.client.read(call).await
    }

    async fn list_when(
        &self,
        list: impl AsyncFn(&Self) -> Result<ListStrandedReply, Failure>,
        is_done: impl Fn(&ListStrandedReply) -> bool,
    ) -> Result<ListStrandedReply, Failure> {
        let mut progress = Progress::start();
        loop {
            let account = list(self).await?;
            if is_done(&account) {
                return Ok(account);
            }
            progress.show(|| count_progress(&account));
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn count(&self, limit: Duration) -> Result<ListStrandedReply, Failure> {
        self.list_when(Self::list, |account| self.is_counted(account) || self.started.elapsed() >= limit).await
    }

    /// Whether waiting would not add to the count soon.
    fn is_counted(&self, account: &ListStrandedReply) -> bool {
        !account.counting && (account.open_transactions == 0 || self.started.elapsed() >= TRANSACTION_TIMEOUT)
    }

    /// Recovers the records of the first count that reaches the last stable offsets. A producer that goes on writing
    /// cannot prolong that.
    async fn recover(&self, template: &str) -> Result<Recovered, Failure> {
        let first = self.list().await?;
        if !first.unknown.is_empty() && first.open_transactions == 0 {
            output::note(format!("waiting for the count: {}", first.unknown));
        }
        let mut recovered = 0;
        // The topics of a running recovery are not counted on.
        if let Some(topic) = first.topics.first().filter(|_| !first.recovery.is_empty()) {
            let left = self.copy(topic, template).await?;
            recovered +=
                first.topics.iter().filter(|topic| !is_left(topic, &left)).map(|topic| topic.records).sum::<u64>();
        }
        let is_goal = |account: &ListStrandedReply| {
            let has_responded = account.unknown.is_empty() || account.open_transactions > 0;
            self.is_counted(account) && (has_responded || self.started.elapsed() >= COUNT_TIMEOUT)
        };
        let goal = self.list_when(Self::list_through_election, is_goal).await?;
        let mut left = goal.clone();
        for topic in &goal.topics {
            if is_left(topic, &left) {
                left = self.copy(topic, template).await?;
            }
            if is_left(topic, &left) {
                return Err(Failure::conflict(format!(
                    "the recovery of topic {} was cancelled; repeat the command",
                    topic.topic
                )));
            }
            recovered += topic.records;
        }
        Ok(Recovered { goal, left, records: recovered })
    }

    /// Recovers a topic together with the others of its switch. Returns what is left.
    async fn copy(&self, topic: &StrandedTopic, template: &str) -> Result<ListStrandedReply, Failure> {
        let call = async |mut admin: Admin, context| {
            let request = RecoverStrandedRequest {
                context: Some(context),
                route: self.route.clone(),
                switch_revision: topic.switch_revision,
                active_cluster: topic.active_cluster.clone(),
                template: template.to_owned(),
            };
            admin.recover_stranded(request).await
        };
        self.fleet.client.change("replisome route list", call).await?;
        output::note(format!("copying stranded records to cluster {}", topic.active_cluster));
        let mut reported = Vec::new();
        let mut estimate = Estimate::default();
        let mut progress = Progress::start();
        let mut status_due_at = Instant::now() + STATUS_INTERVAL;
        loop {
            let account = self.list_through_election().await?;
            if !account.recovery.is_empty() {
                let lag = self.lag_of(&account.recovery).await.unwrap_or(Lag::UNKNOWN);
                estimate.observe(lag.current(), Instant::now());
                let left = Part::new(Rank::Essential, format!("lag {}", lag.text(grouped)));
                progress.show(|| estimate.around(estimate.rate_part().into_iter().chain([left])));
            } else if account.counting {
                progress.show(|| count_progress(&account));
            } else {
                return Ok(account);
            }
            sleep(POLL_INTERVAL).await;
            if Instant::now() < status_due_at {
                continue;
            }
            status_due_at = Instant::now() + STATUS_INTERVAL;
            // The recovery does not depend on this request.
            let call = async |mut admin: Admin| admin.get_status(GetStatusRequest {}).await;
            let Ok(page) = self.fleet.client.read(call).await else { continue };
            for problem in page.problems {
                if problem.routes.contains(&account.recovery) && !reported.contains(&problem.code) {
                    output::note(format!("warning: {}; {}", problem.what, problem.remedy));
                    reported.push(problem.code);
                }
            }
        }
    }

    /// The workers continue a recovery without a leader. The caller limits the wait.
    async fn list_through_election(&self) -> Result<ListStrandedReply, Failure> {
        let mut is_reported = false;
        loop {
            match self.list().await {
                Err(failure) if failure.exit == Exit::NoController => {}
                result => return result,
            }
            if !is_reported {
                output::note("waiting: no controller leads");
                is_reported = true;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// `None` if the request fails, as it can when the recovery has just ended.
    async fn lag_of(&self, recovery: &str) -> Option<Lag> {
        let request = ListRoutesRequest { name: recovery.to_owned(), ..Default::default() };
        let call = async |mut admin: Admin| admin.list_routes(request.clone()).await;
        let route = self.fleet.client.read(call).await.ok()?.routes.pop()?;
        Lag::read(route.lag_records, &route.lag_state)
    }

    async fn dismiss(&self) -> Result<(), Failure> {
        let route = &self.route;
        let call = async |mut admin: Admin, context| {
            admin.dismiss_stranded(DismissStrandedRequest { context: Some(context), route: route.clone() }).await
        };
        let done = format!("stranded records of route {route} dismissed");
        self.fleet.change("replisome event list", &done, &format!("route {route} has nothing to dismiss"), call).await
    }

    fn print(&self, account: &ListStrandedReply) -> Result<(), Failure> {
        let route = &self.route;
        let cluster = &account.cluster;
        let page = Page::of(route, account);
        let summary = match account.records {
            Some(0) if !account.notes.is_empty() => {
                format!("no stranded records of route {route} were found on cluster {cluster}")
            }
            Some(0) => format!("route {route} has no stranded records on cluster {cluster}"),
            Some(records) => format!(
                "route {route} has {} on cluster {cluster}",
                counted(amount(records, page.at_most), "stranded record")
            ),
            None => format!("route {route} has an unknown number of stranded records on cluster {cluster}"),
        };
        print::object(self.fleet.format, &page, || print::page_above(summary, &page.topics))?;
        print_notes(account);
        if account.topics.iter().any(|topic| topic.records > 0) {
            let recover = command!("replisome route recover {} --to {}", route, "{topic}.recovered");
            output::note(format!("to copy them to the active cluster: {recover}"));
        }
        Ok(())
    }

    fn print_recovered(&self, recovered: &Recovered, template: &str) -> Result<(), Failure> {
        let &Recovered { ref goal, ref left, records } = recovered;
        let route = &self.route;
        let done =
            format!("{} of route {route} recovered into {template}", counted(grouped(records), "stranded record"));
        print_notes(goal);
        if goal.open_transactions > 0 {
            let partitions = counted(goal.open_transactions, "partition");
            return Err(Failure::failed(format!(
                "{done}, but open transactions hide the rest of {partitions}; repeat the command when they have ended"
            )));
        }
        if goal.records.is_none() {
            let list = command!("replisome route recover {}", route);
            return Err(Failure::failed(format!("{done}, but others are lost or cannot be counted; see {list}")));
        }
        if left.records > Some(0) {
            output::note(format!(
                "warning: a producer still writes to cluster {}; stop it, and repeat the command",
                left.cluster
            ));
        }
        print::object(self.fleet.format, &Page { recovered_records: Some(records), ..Page::of(route, left) }, || done)
    }
}

fn count_progress(account: &ListStrandedReply) -> Vec<Part> {
    let records: u64 = account.topics.iter().map(|topic| topic.records).sum();
    let found = format!("counting: {} so far", counted(grouped(records), "stranded record"));
    let mut parts = vec![Part::new(Rank::Important, found)];
    let topics_left = account.topics.iter().filter(|topic| !topic.unknown.is_empty()).count();
    if topics_left > 0 {
        parts.push(Part::new(Rank::Essential, format!("{} left", counted(topics_left, "topic"))));
    }
    parts
}

/// Whether a later list still has some of these records.
fn is_left(topic: &StrandedTopic, later: &ListStrandedReply) -> bool {
    let same = later
        .topics
        .iter()
        .filter(|other| other.topic == topic.topic && other.switch_revision == topic.switch_revision);
    same.flat_map(|other| &other.partitions).any(|left| {
        topic
            .partitions
            .iter()
            .any(|wanted| wanted.partition == left.partition && left.start_offset < wanted.end_offset)
    })
}

fn print_notes(account: &ListStrandedReply) {
    if !account.unknown.is_empty() {
        output::note(format!("note: the count is incomplete: {}", account.unknown));
    }
    for note in &account.notes {
        output::note(format!("note: {note}"));
    }
}

fn amount(records: u64, at_most: bool) -> String {
    format!("{}{}", if at_most { "at most " } else { "" }, grouped(records))
}

/// The result in JSON output.
#[derive(Serialize)]
struct Page<'a> {
    route: &'a str,
    cluster: &'a str,
    stranded_records: Option<u64>,
    at_most: bool,
    unknown: Option<String>,
    recovery: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    recovered_records: Option<u64>,
    topics: Vec<TopicRow>,
}

#[derive(Serialize)]
struct TopicRow {
    topic: String,
    records: Option<u64>,
    recoverable_records: u64,
    at_most: bool,
    active_cluster: String,
    unknown: Option<String>,
    loss: Option<String>,
    expires_at: Option<String>,
    retention_bytes: Option<i64>,
    compacted: bool,
    partitions: Vec<PartitionRow>,
}

#[derive(Serialize)]
struct PartitionRow {
    partition: u32,
    records: u64,
    start_offset: i64,
    end_offset: i64,
}

impl<'a> Page<'a> {
    fn of(route: &'a str, account: &'a ListStrandedReply) -> Self {
        Self {
            route,
            cluster: &account.cluster,
            stranded_records: account.records,
            at_most: account.topics.iter().any(|topic| topic.at_most),
            unknown: units::given(account.unknown.clone()),
            recovery: units::given(account.recovery.clone()),
            recovered_records: None,
            topics: account.topics.iter().cloned().map(TopicRow::from).collect(),
        }
    }
}

impl From<StrandedTopic> for TopicRow {
    fn from(topic: StrandedTopic) -> Self {
        let partition = |StrandedPartition { partition, records, start_offset, end_offset }| PartitionRow {
            partition,
            records,
            start_offset,
            end_offset,
        };
        Self {
            topic: topic.topic,
            records: (topic.unknown.is_empty() && topic.loss.is_empty()).then_some(topic.records),
            recoverable_records: topic.records,
            at_most: topic.at_most,
            active_cluster: topic.active_cluster,
            unknown: units::given(topic.unknown),
            loss: units::given(topic.loss),
            expires_at: topic.expires_ms.map(units::time),
            retention_bytes: topic.retention_bytes,
            compacted: topic.compacted,
            partitions: topic.partitions.into_iter().map(partition).collect(),
        }
    }
}

impl Row for TopicRow {
    const COLUMNS: &'static [Column] = &[Column::text("TOPIC"), Column::number("RECORDS"), Column::prose("DETAIL")];

    fn cells(&self) -> Vec<String> {
        let records = match (self.records, self.recoverable_records) {
            (Some(records), _) => amount(records, self.at_most),
            (None, 0) => "unknown".to_owned(),
            (None, records) => format!("{} so far", grouped(records)),
        };
        let details = [
            self.loss.as_ref().map(|loss| format!("lost: {loss}")),
            self.unknown.clone(),
            self.expires_at.as_ref().map(|time| format!("kept until {time}")),
            self.retention_bytes
                .map(|bytes| format!("deleted when a partition exceeds {}", units::bytes(bytes.try_into().ok()))),
            self.compacted.then(|| "compacted, so the reverse route waits for them".to_owned()),
        ];
        vec![self.topic.clone(), records, details.into_iter().flatten().collect::<Vec<_>>().join("; ")]
    }
}
