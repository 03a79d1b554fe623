//! `replisome group move`: repeats one request until no group waits any more.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use clap::builder::{NonEmptyStringValueParser, PossibleValue, PossibleValuesParser};
use common::ids::{ClusterName, RouteName};
use common::plural::{counted, grouped};
use common::states::MoveState;
use model::table::Risk;
use proto::v1::{GroupMove, ListControllersRequest, MoveGroupsRequest, MovedOffset};
use serde::Serialize;
use tokio::time::sleep;

use crate::client::{Admin, Fleet, FleetArgs};
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Format};
use crate::output::{self, units};

/// Each request starts a sync of all groups of the route.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

#[derive(clap::Args)]
pub struct MoveArgs {
    /// The groups; each moves as soon as it is ready
    #[arg(required = true, value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    groups: Vec<String>,
    /// A route between the two clusters, in either direction
    #[arg(long, short, value_name = "ROUTE")]
    route: RouteName,
    /// The cluster at which the consumers will run
    #[arg(long, value_name = "CLUSTER")]
    to: ClusterName,
    /// Use the offsets of this cluster, and discard what was committed at the other one
    #[arg(long, value_name = "CLUSTER")]
    offsets_from: Option<ClusterName>,
    /// Continue although a group would skip or repeat records
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = risks())]
    accept: Vec<String>,
    /// How long to wait until the consumers have stopped and their records are copied
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = crate::input::values::duration)]
    timeout: Duration,
    /// Only say what would happen; the exit code is 4 if a group would wait or be refused
    #[arg(long)]
    dry_run: bool,
}

/// A group in JSON output.
#[derive(Serialize)]
struct MoveRow {
    group: String,
    to: String,
    state: String,
    detail: Option<String>,
    routes: Vec<String>,
    /// Whether this command has translated the offsets, and no record is read again.
    exact: bool,
    repeated_records_max: Option<u64>,
    offsets: Vec<OffsetRow>,
    notes: Vec<String>,
}

#[derive(Serialize)]
struct OffsetRow {
    topic: String,
    partition: u32,
    home_offset: i64,
    translated_offset: Option<i64>,
    other_offset: Option<i64>,
}

/// `--timeout` limits the whole wait, so each request has the default timeout.
pub fn run(fleet: FleetArgs, args: &MoveArgs) -> Result<(), Failure> {
    fleet.without_timeout().run(async |mut fleet| {
        let call = async |mut admin: Admin| admin.list_controllers(ListControllersRequest {}).await;
        let controllers = fleet.client.read(call).await?.controllers;
        fleet.client.learn(&controllers);
        let rows = move_all(&fleet, args).await?;
        if matches!(fleet.format, Format::Json) {
            print::json(&rows)?;
        }
        failure(&rows, args).map_or(Ok(()), Err)
    })
}

async fn move_all(fleet: &Fleet, args: &MoveArgs) -> Result<Vec<MoveRow>, Failure> {
    let started = Instant::now();
    let time_left = || args.timeout.saturating_sub(started.elapsed());
    let mut open = BTreeSet::from_iter(args.groups.iter().cloned());
    let mut rows = BTreeMap::<String, MoveRow>::new();
    loop {
        let moves = match request(fleet, args, &open, time_left()).await {
            Ok(moves) => moves,
            // A move can be repeated at any point.
            Err(failure) if matches!(failure.exit, Exit::NoController | Exit::Unknown) && !time_left().is_zero() => {
                sleep(POLL_INTERVAL).await;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        for row in moves.into_iter().map(|one| MoveRow::new(one, &args.to)) {
            if row.state() != MoveState::Waiting {
                open.remove(&row.group);
                row.print(fleet.format, args)?;
            } else if !args.dry_run && rows.get(&row.group).is_none_or(|last| last.detail != row.detail) {
                output::note(row.text(args));
            }
            rows.insert(row.group.clone(), row);
        }
        if open.is_empty() || args.dry_run || time_left().is_zero() || rows.values().any(MoveRow::has_failed) {
            return Ok(rows.into_values().collect());
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn request(
    fleet: &Fleet,
    args: &MoveArgs,
    groups: &BTreeSet<String>,
    wait: Duration,
) -> Result<Vec<GroupMove>, Failure> {
    let request = MoveGroupsRequest {
        context: None,
        route: args.route.to_string(),
        groups: groups.iter().cloned().collect(),
        to: args.to.to_string(),
        offsets_from: args.offsets_from.as_ref().map(ToString::to_string).unwrap_or_default(),
        accept: args.accept.clone(),
        dry_run: args.dry_run,
        wait_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
    };
    let call = async |mut admin: Admin, context| {
        admin.move_groups(MoveGroupsRequest { context: Some(context), ..request.clone() }).await
    };
    Ok(fleet.client.change("replisome group list", call).await?.groups)
}

fn failure(rows: &[MoveRow], args: &MoveArgs) -> Option<Failure> {
    let has = |state| rows.iter().any(|row| row.state() == state);
    let exit = if has(MoveState::Unknown) {
        Exit::NotFound
    } else if has(MoveState::Refused) || args.dry_run {
        Exit::Conflict
    } else {
        Exit::TimedOut
    };
    let open = rows.iter().filter(|row| row.has_failed() || row.state() == MoveState::Waiting);
    let texts = Vec::from_iter(open.map(|row| row.text(args)));
    let groups = counted(texts.len(), "group");
    let summary = match &texts[..] {
        [] => return None,
        _ if exit == Exit::TimedOut => {
            format!("{groups} not moved within {:?}; repeat the command, or raise --timeout", args.timeout)
        }
        [text] => return Some(Failure::new(exit, text)),
        _ => format!("{groups} cannot move now"),
    };
    Some(Failure::new(exit, summary).with_lines(texts))
}

impl MoveRow {
    fn new(one: GroupMove, to: &ClusterName) -> Self {
        let GroupMove { group, state, detail, routes, repeated_records_max, offsets, notes } = one;
        let offset = |MovedOffset { topic, partition, home_offset, translated_offset, other_offset }| OffsetRow {
            topic,
            partition,
            home_offset,
            translated_offset,
            other_offset,
        };
        Self {
            group,
            to: to.to_string(),
            state,
            detail: units::given(detail),
            routes,
            exact: repeated_records_max == Some(0),
            repeated_records_max,
            offsets: offsets.into_iter().map(offset).collect(),
            notes,
        }
    }

    fn state(&self) -> MoveState {
        MoveState::parse(&self.state).unwrap_or(MoveState::Refused)
    }

    fn has_failed(&self) -> bool {
        matches!(self.state(), MoveState::Refused | MoveState::Unknown)
    }

    /// Its consumers can start while other groups still wait.
    fn print(&self, format: Format, args: &MoveArgs) -> Result<(), Failure> {
        if self.has_failed() || matches!(format, Format::Json) {
            return Ok(());
        }
        print::message(&self.text(args), "")?;
        for note in &self.notes {
            output::note(format!("note: group {}: {note}", self.group));
        }
        Ok(())
    }

    fn text(&self, args: &MoveArgs) -> String {
        let Self { group, to, .. } = self;
        let detail = self.detail.as_deref().unwrap_or_default();
        let offsets = match self.repeated_records_max {
            Some(0) => "its offsets are exact".to_owned(),
            Some(records) => {
                format!("its offsets are not exact: it can read up to {} again", counted(grouped(records), "record"))
            }
            None => format!("it keeps the offsets that it has at {to}"),
        };
        match self.state() {
            MoveState::Moved => format!("group {group} moved to cluster {to}; {offsets}"),
            MoveState::Repaired => {
                format!("group {group} stays at cluster {to}, and the other cluster follows it again")
            }
            MoveState::Unchanged => format!("group {group} is at home at cluster {to} already"),
            MoveState::Ready if args.dry_run => {
                format!("group {group} is ready for cluster {to}; {offsets}; nothing was changed")
            }
            MoveState::Ready => format!("group {group} is ready, but was not moved"),
            MoveState::Waiting => format!("group {group} waits: {detail}"),
            MoveState::Refused | MoveState::Unknown => format!("group {group} cannot move to cluster {to}: {detail}"),
        }
    }
}

fn risks() -> PossibleValuesParser {
    PossibleValuesParser::new([
        PossibleValue::new(Risk::UnreadRecords.name()).help("It never gets unread records that only one cluster has"),
        PossibleValue::new(Risk::RepeatedRecords.name())
            .help("It gets stranded records that were recovered or dismissed"),
    ])
}
