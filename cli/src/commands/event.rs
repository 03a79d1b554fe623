//! `replisome event …`: the event history of a fleet.

use std::time::Duration;

use clap::Subcommand;
use common::printable;
use jiff::{SignedDuration, Timestamp};
use proto::v1::{Change, Event, ListEventsRequest};
use serde::Serialize;
use serde_json::Value;
use tokio::time::sleep;

use crate::client::attempt::{AttemptError, trouble};
use crate::client::{Fleet, FleetArgs};
use crate::input::values::long_duration;
use crate::output;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Column, Format, Row};
use crate::output::reason::ReasonRow;
use crate::output::{prose, units};

/// Show past events of the fleet, with their reasons
#[derive(clap::Args)]
pub struct EventCommand {
    #[command(flatten)]
    fleet: FleetArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List events, oldest first
    #[command(visible_alias = "ls")]
    List {
        /// Continue with new events; with -o json, one object per line
        #[arg(long, short)]
        follow: bool,
        /// Only events after this revision
        #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
        after: u64,
        #[command(flatten)]
        filter: Filter,
    },
}

/// Which events are shown.
#[derive(clap::Args)]
struct Filter {
    /// Only events of these kinds, such as audit
    #[arg(long, value_delimiter = ',', value_parser = KINDS)]
    kind: Vec<String>,
    /// Only events of this route
    #[arg(long, short)]
    route: Option<String>,
    /// Only events since this time: 2026-01-31T08:00:00Z, or 1h for the last hour
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<Timestamp>,
}

pub const KINDS: [&str; 7] = ["topic", "pause", "move", "session", "fence", "admin", "audit"];

/// A time, or a duration before now.
pub fn since(text: &str) -> Result<Timestamp, String> {
    let before = |ago| Timestamp::now().checked_sub(SignedDuration::try_from(ago).ok()?).ok();
    let time = text.parse().ok().or_else(|| before(long_duration(text).ok()?));
    time.ok_or_else(|| {
        "give a time with its zone, such as 2026-01-31T08:00:00Z, or a duration such as 1h or 7d".to_owned()
    })
}

impl Filter {
    fn matches(&self, event: &Event) -> bool {
        (self.kind.is_empty() || self.kind.contains(&event.kind))
            && self.route.as_ref().is_none_or(|route| event.route == *route)
            && self.since.is_none_or(|since| event.time_ms >= since.as_millisecond())
    }
}

impl EventCommand {
    /// Runs the verb.
    pub fn run(self) -> Result<(), Failure> {
        match self.verb {
            Verb::List { follow: false, after, filter } => {
                self.fleet.run(async |fleet| list(fleet, Cursor::after(after, filter)).await)
            }
            Verb::List { follow: true, after, filter } => {
                self.fleet.run(async |fleet| follow(fleet, Cursor::after(after, filter)).await)
            }
        }
    }
}

/// An event in JSON output.
#[derive(Serialize)]
pub struct EventRow {
    revision: u64,
    time: String,
    kind: String,
    route: Option<String>,
    topic: Option<String>,
    partition: Option<u32>,
    actor: String,
    text: String,
    detail: Option<ReasonRow>,
    /// Only for the kind `audit`.
    #[serde(flatten)]
    change: Option<ChangeRow>,
}

/// The origin of an audited change, and the value before and after it.
#[derive(Serialize)]
struct ChangeRow {
    address: String,
    request: String,
    old: Option<Value>,
    new: Option<Value>,
}

impl From<Change> for ChangeRow {
    fn from(Change { address, request_id, old, new }: Change) -> Self {
        let value = |json: String| serde_json::from_str(&json).ok();
        Self { address, request: request_id, old: value(old), new: value(new) }
    }
}

impl From<Event> for EventRow {
    fn from(event: Event) -> Self {
        Self {
            revision: event.revision,
            time: units::time(event.time_ms),
            kind: event.kind,
            route: units::given(event.route),
            topic: units::given(event.topic),
            partition: event.partition,
            actor: event.actor,
            text: event.text,
            detail: event.detail.map(ReasonRow::from),
            change: event.change.map(ChangeRow::from),
        }
    }
}

impl Row for EventRow {
    const COLUMNS: &'static [Column] = &[
        Column::number("REVISION"),
        Column::text("TIME"),
        Column::text("KIND").optional(),
        Column::text("WHERE"),
        Column::text("ACTOR"),
        Column::prose("WHAT"),
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.revision.to_string(),
            self.second(),
            self.kind.clone(),
            self.place(),
            units::text(&self.actor),
            self.text.clone(),
        ]
    }
}

impl EventRow {
    /// `route/topic/partition`, without the parts that the event does not have.
    fn place(&self) -> String {
        let partition = self.partition.map(|partition| partition.to_string());
        let parts: Vec<_> = [self.route.clone(), self.topic.clone(), partition].into_iter().flatten().collect();
        units::text(&parts.join("/"))
    }

    /// The time in whole seconds, for tables.
    fn second(&self) -> String {
        self.time.split_once('.').map_or_else(|| self.time.clone(), |(second, _)| format!("{second}Z"))
    }

    /// One line of a followed stream. Its columns have fixed widths, because later events are not known yet.
    fn line(&self) -> String {
        let Self { revision, kind, actor, text, .. } = self;
        let time = self.second();
        format!("{revision:>8}   {time}   {kind:<8}   {:<30}   {:<20}   {text}", self.place(), units::text(actor))
    }
}

async fn list(fleet: Fleet, mut cursor: Cursor) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut breaks = 0;
    let mut keep = |row| {
        rows.push(row);
        Ok(true)
    };
    while let StreamEnd::Broken(failure) = cursor.read(&fleet, false, &mut keep).await? {
        breaks += 1;
        if breaks > BREAKS_MAX {
            return Err(failure);
        }
    }
    print::list(fleet.format, &rows, "no events")
}

async fn follow(fleet: Fleet, mut cursor: Cursor) -> Result<(), Failure> {
    let (mut began, mut waits) = (false, false);
    loop {
        let is_read = |row: EventRow| match fleet.format {
            Format::Json => {
                output::streamed(printable::json(&serde_json::to_string(&row).expect("rows are plain data")))
            }
            Format::Table => output::streamed(prose::wrap(&row.line(), "", None)),
        };
        match cursor.read(&fleet, true, is_read).await {
            Ok(StreamEnd::Enough) => return Ok(()),
            Ok(StreamEnd::Whole | StreamEnd::Broken(_)) => (began, waits) = (true, false),
            // The stream continues under the next leader, and no event is missed.
            Err(failure) if began && failure.exit == Exit::NoController => {
                if !waits {
                    waits = true;
                    output::failure("waiting for a leader", &failure);
                }
            }
            Err(failure) => return Err(failure),
        }
        sleep(PAUSE).await;
    }
}

/// How many interrupted streams a finite list tolerates. Each one found a leader and lost it.
const BREAKS_MAX: usize = 10;
/// The pause before a new stream is requested.
const PAUSE: Duration = Duration::from_millis(200);

/// How a stream ended.
enum StreamEnd {
    /// The controller sent all events.
    Whole,
    /// The connection failed, or the controller lost the leadership.
    Broken(Failure),
    /// The reader of the output closed it.
    Enough,
}

/// The position after the last event that was read. A revision can have several events, and a stream can end between
/// them.
struct Cursor {
    revision: u64,
    /// How many events of this revision were read. `ALL` if it has no more.
    seen: usize,
    filter: Filter,
}

/// All events of the revision are skipped, because the user asked for later revisions.
const ALL: usize = usize::MAX;

impl Cursor {
    fn after(revision: u64, filter: Filter) -> Self {
        Self { revision, seen: ALL, filter }
    }

    /// Reads one stream until it ends or `take` returns false.
    async fn read(
        &mut self,
        fleet: &Fleet,
        follow: bool,
        mut take: impl FnMut(EventRow) -> Result<bool, Failure>,
    ) -> Result<StreamEnd, Failure> {
        let (after_revision, mut skip) =
            if self.seen == ALL { (self.revision, 0) } else { (self.revision.saturating_sub(1), self.seen) };
        let request = ListEventsRequest { follow, after_revision };
        let again = self.revision;
        let mut events = fleet.client.read(async |mut admin| admin.list_events(request).await).await?;
        loop {
            match events.message().await {
                Ok(Some(event)) if skip > 0 && event.revision == again => skip -= 1,
                Ok(Some(event)) => {
                    self.seen = if event.revision == self.revision && self.seen != ALL { self.seen + 1 } else { 1 };
                    self.revision = event.revision;
                    if self.filter.matches(&event) && !take(event.into())? {
                        return Ok(StreamEnd::Enough);
                    }
                }
                Ok(None) => return Ok(StreamEnd::Whole),
                Err(status) => {
                    return match trouble("a controller", &status) {
                        AttemptError::Final(failure) => Err(failure),
                        AttemptError::NotLeader { why, .. }
                        | AttemptError::Unreachable(why)
                        | AttemptError::Refused(why)
                        | AttemptError::Unanswered(why) => {
                            Ok(StreamEnd::Broken(Failure::failed(format!("the event stream was interrupted: {why}"))))
                        }
                    };
                }
            }
        }
    }
}
