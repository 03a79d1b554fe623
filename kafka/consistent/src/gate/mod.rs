//! The gate: the Kafka client of a lane that copies one route. It answers the fetches for new records itself, and only
//! with batches that a cut in the journal covers. All other requests pass. It reads no clock, and never blocks.
//!
//! ```text
//!             all partitions      the journal has a cut,
//!             wait for records    or the route has caught up
//!   Waiting ────────────────> Starting ──────────────────> Holding ── any surprise ──> Waiting
//!      ^                         │                            │ the backlog exceeds the memory,
//!      │ it has caught up        v                            │ or a permission is missing
//!    Open <──────────────────  Opening <──────────────────────┘
//!            `NoPromise` is in the journal
//! ```
//!
//! Records pass unchecked only in `Open`. In the other phases, the last cut in the journal stays valid.

mod client;
mod flaws;
mod held_log;
mod hold;
mod publisher;
mod queries;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::assignment::Grant;
use common::backoff::Backoff;
use common::config::{Consistency, RouteConfig};
use common::ids::{Partition, Revision, RouteName, TopicName, TopicPartition};
use common::reason::Side;
use kafka_core::client::batches::{
    BatchClient, Event, FetchLimits, FetchPosition, Fetched, LogOperation, RequestId, Written,
};
use kafka_core::error::{Error, ErrorKind};

use crate::commits::Groups;
use crate::journal::{self, Kind, Tail, Verdict, Writer};
use hold::{Beginning, Hold};
use publisher::Publisher;
use queries::{GroupStart, Request, Response};

pub use held_log::Copied;
pub use queries::{Answer, Call, Clusters, Query};

/// The pause before a new hold, by the number of attempts since the last cut.
const RESTART_BACKOFF: Backoff = Backoff::from_millis(10, 2_000);
/// How long records pass at least, by the same number. Each attempt to hold them interrupts the copy.
const OPEN_BACKOFF: Backoff = Backoff::from_millis(250, 30_000);
/// A route has caught up when it takes less than this to copy what the source had.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);
/// Brokers that are starting deny that a topic exists for some seconds.
const UNKNOWN_TOPICS_MAX: u32 = 10;
const TRIM_INTERVAL: Duration = Duration::from_secs(10);
/// The ids of the gate's own requests have this bit, which those of a lane never reach.
const OWN_REQUEST: u64 = 1 << 63;

const BACKLOG: &str =
    "the route copies its first records, or a backlog beyond the worker's setting memory; let it catch up";

/// The time of a turn.
#[derive(Clone, Copy, Debug)]
pub struct Time {
    pub instant: Instant,
    pub wall_ms: i64,
}

pub struct Gate<C> {
    client: C,
    route: RouteName,
    journal: TopicPartition,
    groups: Groups,
    last_switch: Revision,
    bytes_max: usize,
    /// The partitions of the cut in order. The lane can have others, which pass.
    partitions: Vec<TopicPartition>,
    members: Vec<Member>,
    phase: Phase,
    /// Since when the partitions have waited for a new hold, and why.
    stall: Option<(Instant, String)>,
    /// How often a hold has failed or ended since the last cut.
    attempts: u32,
    /// How many of those attempts have not found `__consumer_offsets`.
    unknown_topics: u32,
    /// Whether the route has caught up since it last had no promise.
    has_caught_up: bool,
    /// The gate's requests that are still wanted.
    requests: BTreeMap<RequestId, Purpose>,
    request_count: u64,
    /// The member of each waiting fetch of the lane.
    waiting: BTreeMap<RequestId, usize>,
    /// The results for the lane.
    events: VecDeque<Event>,
    /// The query for `take_query`, and whether another thread has one whose answer is wanted, or no longer is.
    query: Option<Query>,
    is_answer_wanted: Option<bool>,
    /// The journal needs nothing before this offset.
    trim_before: Option<i64>,
    trimmed_at: Instant,
    now: Time,
}

/// A partition of the cut.
#[derive(Default)]
struct Member {
    /// Set while the lane has it.
    grant: Option<Arc<Grant>>,
    /// Set once it is claimed.
    copied: Option<Copied>,
    fetch: Option<LaneFetch>,
    /// While the gate is open: the offset of its last fetch, the end of its source, and that end a moment ago.
    offset: i64,
    end: i64,
    earlier_end: Option<i64>,
}

#[derive(Clone, Copy)]
struct LaneFetch {
    id: RequestId,
    position: FetchPosition,
    limits: FetchLimits,
    /// The gate's request for it, while the gate is open.
    passed_as: Option<RequestId>,
}

enum Phase {
    Waiting {
        until: Instant,
    },
    /// Once the journal is read, it has a writer, and the last cut if that is valid.
    Starting(Option<(Writer, Option<journal::Cut>)>),
    Holding(Box<Holding>),
    Opening(Writer),
    Open {
        check_at: Instant,
    },
}

struct Holding {
    hold: Hold,
    publisher: Publisher,
    writer: Writer,
    /// By log.
    fetches: Vec<Option<RequestId>>,
}

#[derive(Clone, Copy)]
enum Purpose {
    /// For a member, while the gate is open.
    Pass(usize),
    /// For a log of the hold.
    Read(usize),
    Append,
}

impl<C: BatchClient> Gate<C> {
    /// It keeps about `bytes_max` of batches.
    pub fn new(client: C, route: &RouteConfig, cut: &Consistency, bytes_max: usize, now: Time) -> Result<Self, Error> {
        let partitions = cut
            .topics
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(|number| TopicPartition::new(topic.clone(), Partition(number))));
        let partitions = Vec::from_iter(partitions);
        Ok(Self {
            client,
            route: route.name.clone(),
            journal: journal::partition(TopicName::journal(&route.fleet, &route.name)),
            groups: Groups::new(&cut.groups, &route.group)?,
            last_switch: cut.last_switch,
            bytes_max,
            members: partitions.iter().map(|_| Member::default()).collect(),
            partitions,
            phase: Phase::Waiting { until: now.instant },
            stall: None,
            attempts: 0,
            unknown_topics: 0,
            has_caught_up: false,
            requests: BTreeMap::new(),
            request_count: 0,
            waiting: BTreeMap::new(),
            events: VecDeque::new(),
            query: None,
            is_answer_wanted: None,
            trim_before: None,
            trimmed_at: now.instant,
            now,
        })
    }

    /// The source partitions of the cut.
    pub fn partitions(&self) -> &[TopicPartition] {
        &self.partitions
    }

    /// Call it when the lane starts a partition.
    pub fn on_start(&mut self, grant: &Grant) {
        let Ok(index) = self.partitions.binary_search(&grant.partition.source()) else { return };
        self.members[index] = Member { grant: Some(Arc::new(grant.clone())), ..Member::default() };
        if matches!(self.phase, Phase::Starting(_) | Phase::Holding(_)) {
            self.restart("a partition has restarted");
        }
    }

    /// Does all that is due. `copied` has a value for each of `partitions`, which is `None` unless the lane has claimed it.
    pub fn turn(&mut self, copied: Vec<Option<Copied>>, now: Time) {
        self.now = now;
        self.members.iter_mut().zip(copied).for_each(|(member, copied)| member.copied = copied);
        let has_all = !self.members.is_empty() && self.members.iter().all(|member| member.copied.is_some());
        match self.phase {
            Phase::Waiting { until } if now.instant < until => {}
            Phase::Waiting { .. } if self.beginnings().is_none() => {
                let is_late = |member: &Member| member.copied.is_none() || member.fetch.is_none();
                if let Some(index) = self.members.iter().position(is_late) {
                    self.stall(&format!("{} does not copy", self.partitions[index]));
                }
            }
            Phase::Waiting { .. } if self.is_answer_wanted.is_none() => {
                self.enter(Phase::Starting(None));
                self.query = Some(Query(Request::Journal(self.journal.clone())));
            }
            Phase::Holding(_) if has_all => self.hold(),
            Phase::Holding(_) => self.restart("a partition has stopped"),
            Phase::Open { check_at } if now.instant >= check_at && has_all => self.close_if_caught_up(),
            _ => {}
        }
        self.trim();
    }

    /// The next query for another thread. There is none until the previous one has its answer.
    pub fn take_query(&mut self) -> Option<Query> {
        self.query.take().inspect(|_| self.is_answer_wanted = Some(true))
    }

    pub fn on_answer(&mut self, Answer(response): Answer) {
        if self.is_answer_wanted.take() != Some(true) {
            return;
        }
        match (response, &mut self.phase) {
            (Ok(Response::Journal(tail)), _) => self.on_journal_read(tail),
            (Ok(Response::Groups(start)), _) => self.begin_hold(start),
            (Ok(Response::Barrier(ends)), Phase::Holding(holding)) => {
                holding.publisher.obstacle = None;
                if holding.hold.cut.on_barrier(ends).is_err() {
                    self.restart("the source has lost records");
                }
            }
            (Ok(Response::Grown(topic)), Phase::Holding(holding)) => {
                holding.publisher.obstacle = Some(format!("topic {topic} has partitions that the route does not copy"));
            }
            (Err(error), Phase::Holding(holding)) => holding.publisher.obstacle = Some(error.to_string()),
            (Err(error), Phase::Starting(None)) => self.on_journal_failed(&error),
            (Err(error), _) => self.on_groups_failed(&error),
            (Ok(_), _) => {}
        }
    }

    /// Whether the next turn should come soon.
    pub fn is_busy(&self) -> bool {
        match &self.phase {
            Phase::Holding(holding) => holding.hold.cut.needs_barrier() || holding.hold.has_unpublished(),
            Phase::Starting(_) => true,
            Phase::Waiting { .. } | Phase::Opening(_) | Phase::Open { .. } => false,
        }
    }

    /// `None` unless all partitions wait for records.
    fn beginnings(&self) -> Option<Vec<Beginning>> {
        let beginning = |member: &Member| {
            Some(Beginning { grant: member.grant.clone()?, requested: member.fetch?.position, copied: member.copied? })
        };
        self.members.iter().map(beginning).collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
    }

    fn on_journal_read(&mut self, tail: Tail) {
        if tail.is_closed {
            return self.restart("a failover has closed the journal");
        }
        let last_cut = match tail.verdict {
            Verdict::Cut(_, cut) if cut.last_switch == self.last_switch.0 => Some(cut),
            _ => None,
        };
        let may_hold = last_cut.is_some() || self.has_caught_up;
        self.phase = Phase::Starting(Some((Writer::at(tail.offsets.end), last_cut)));
        if may_hold {
            self.query = Some(Query(Request::Groups(self.groups.clone())));
        } else {
            self.give_up(BACKLOG);
        }
    }

    fn begin_hold(&mut self, start: GroupStart) {
        let started = if let Phase::Starting(started) = &mut self.phase { started.take() } else { None };
        let (Some(beginnings), Some((writer, last_cut))) = (self.beginnings(), started) else {
            return self.restart("a partition has stopped");
        };
        let mut hold = Hold::new(beginnings, self.groups.clone(), start, self.last_switch);
        if let Some(cut) = last_cut {
            hold.remember(&cut);
        }
        let fetches = vec![None; hold.partitions.len()];
        let publisher = Publisher::new(self.now.instant);
        self.enter(Phase::Holding(Box::new(Holding { hold, publisher, writer, fetches })));
    }

    fn hold(&mut self) {
        if self.members.iter().filter_map(|member| member.copied).any(|copied| copied.syncs.hides_sequences) {
            return self.give_up("the target does not return the producer ids and sequences of batches");
        }
        let Phase::Holding(holding) = &mut self.phase else { return };
        let Holding { hold, publisher, writer, fetches } = &mut **holding;
        hold.release(self.members.iter().filter_map(|member| member.copied));
        if publisher.publish(hold, writer, self.now.instant) && hold.overflows(self.bytes_max) {
            return self.give_up(BACKLOG);
        }
        if self.query.is_none() && self.is_answer_wanted.is_none() && publisher.take_barrier(hold, self.now.instant) {
            hold.cut.request_barrier(self.now.wall_ms);
            self.query = Some(Query(Request::Barrier(hold.partitions.clone())));
        }
        (0..fetches.len()).for_each(|index| self.read(index));
        self.append();
    }

    /// Fetches a log of the hold, if it may.
    fn read(&mut self, index: usize) {
        let id = self.next_id();
        let Phase::Holding(holding) = &mut self.phase else { return };
        let Holding { hold, fetches, .. } = &mut **holding;
        if fetches[index].is_none() && hold.may_fetch(index, self.bytes_max) {
            let position = hold.fetch_position(index);
            self.client.fetch_up_to(id, Side::Source, &hold.partitions[index], position, FetchLimits::NONE);
            fetches[index] = Some(id);
            self.requests.insert(id, Purpose::Read(index));
        }
    }

    fn on_read(&mut self, index: usize, outcome: Result<Fetched, Error>) {
        let Phase::Holding(holding) = &mut self.phase else { return };
        let Holding { hold, fetches, .. } = &mut **holding;
        fetches[index] = None;
        let offset = hold.cut.position(index);
        let error = match &outcome {
            Ok(fetched) if fetched.batches.is_empty() => {
                if (fetched.log_start_offset..=fetched.last_stable_offset).contains(&offset) {
                    return;
                }
                Error::new(ErrorKind::OffsetOutOfRange, format_args!("offset {offset} is out of range"))
            }
            Ok(fetched) => match hold.on_fetched(index, fetched.clone(), self.now.wall_ms) {
                Ok(()) => return self.read(index),
                Err(damaged) => Error::new(ErrorKind::Corrupt, damaged),
            },
            Err(error) => error.clone(),
        };
        let error = error.context(&hold.partitions[index]);
        let Some(member) = self.members.get(index) else { return self.on_groups_failed(&error) };
        // The partition knows what to do about it, and reports it.
        if error.kind == ErrorKind::Corrupt {
            self.complete(index, Err(error.clone()));
        } else if member.fetch.is_some_and(|fetch| fetch.position.offset == offset) {
            self.complete(index, outcome);
        }
        self.restart(&error.to_string());
    }

    /// Sends what the journal's writer has.
    fn append(&mut self) {
        let now_ms = self.now.wall_ms;
        while let Some(batch) = self.writer().and_then(|writer| writer.next_batch(now_ms)) {
            let id = self.next_id();
            self.client.write(id, &self.journal, batch);
            self.requests.insert(id, Purpose::Append);
        }
    }

    fn on_appended(&mut self, outcome: Result<Written, Error>) {
        if let Some(Err(error)) = self.writer().map(|writer| writer.on_written(outcome)) {
            // A broker that is starting does not know the topic yet. The next read of the journal decides.
            let is_missing = error.kind == ErrorKind::UnknownTopic;
            return if is_missing { self.restart(&error.to_string()) } else { self.on_journal_failed(&error) };
        }
        match &mut self.phase {
            Phase::Holding(holding) => {
                if let Some(cut) = holding.publisher.take_journaled(&holding.writer) {
                    holding.hold.on_journaled(cut);
                    self.trim_before = Some(cut.batches_from);
                    self.unknown_topics = 0;
                    self.stall = None;
                    if std::mem::take(&mut self.attempts) > 0 {
                        tracing::info!(route = %self.route, "the route has a new consistent point");
                    }
                    (0..self.members.len()).for_each(|index| self.serve(index));
                }
            }
            Phase::Opening(writer) if writer.is_idle() => {
                self.trim_before = Some(writer.end() - 1);
                self.open();
            }
            _ => {}
        }
        self.append();
    }

    fn trim(&mut self) {
        if self.now.instant >= self.trimmed_at + TRIM_INTERVAL
            && let Some(before) = self.trim_before.take()
        {
            self.trimmed_at = self.now.instant;
            // Nothing depends on the result, because retention limits the journal too.
            let id = self.next_id();
            self.client.send_log_operation(id, &self.journal, LogOperation::Delete { before });
        }
    }

    /// Answers or passes the waiting fetch of a member, if the phase allows it.
    fn serve(&mut self, index: usize) {
        let id = self.next_id();
        let Some(fetch) = &mut self.members[index].fetch else { return };
        match &mut self.phase {
            Phase::Holding(holding) => {
                if let Some(fetched) = holding.hold.serve(index, fetch.position, fetch.limits.response_bytes) {
                    self.complete(index, Ok(fetched));
                }
            }
            Phase::Open { .. } => {
                self.client.fetch_up_to(id, Side::Source, &self.partitions[index], fetch.position, fetch.limits);
                fetch.passed_as = Some(id);
                self.requests.insert(id, Purpose::Pass(index));
            }
            Phase::Waiting { .. } | Phase::Starting(_) | Phase::Opening(_) => {}
        }
    }

    fn complete(&mut self, index: usize, outcome: Result<Fetched, Error>) {
        let Some(LaneFetch { id, .. }) = self.members[index].fetch.take() else { return };
        self.waiting.remove(&id);
        self.events.push_back(Event::Fetched { request_id: id, outcome });
    }

    fn close_if_caught_up(&mut self) {
        self.has_caught_up =
            self.members.iter().all(|member| member.earlier_end.is_some_and(|end| member.offset >= end));
        for member in &mut self.members {
            member.earlier_end = (!self.has_caught_up).then_some(member.end);
        }
        if self.has_caught_up {
            self.enter(Phase::Waiting { until: self.now.instant });
        } else {
            self.phase = Phase::Open { check_at: self.now.instant + CATCH_UP_TIME };
        }
    }

    /// Without a journal, or without the right to use it, the copy must still go on. The leader reports the cause, and a
    /// failover notices that the last cut is outdated.
    fn on_journal_failed(&mut self, error: &Error) {
        use ErrorKind::{Corrupt, InvalidRecord, RecordTooLarge, TopicDenied, UnknownTopic};
        self.trim_before = None;
        if matches!(error.kind, UnknownTopic | TopicDenied | InvalidRecord | RecordTooLarge | Corrupt) {
            tracing::info!(route = %self.route, %error, "cannot use the journal; copying without a consistent point");
            self.open();
        } else {
            self.restart(&format!("the journal: {error}"));
        }
    }

    fn on_groups_failed(&mut self, error: &Error) {
        match error.kind {
            ErrorKind::TopicDenied => {
                self.give_up("the fleet may not read topic __consumer_offsets at the source; grant it Read")
            }
            ErrorKind::UnknownTopic if self.unknown_topics < UNKNOWN_TOPICS_MAX => {
                self.unknown_topics += 1;
                self.restart(&error.to_string());
            }
            ErrorKind::UnknownTopic | ErrorKind::Unsupported | ErrorKind::ClusterDenied | ErrorKind::Corrupt => {
                self.give_up(&format!(
                    "the source does not show the commits of groups ({error}); set --consistent off"
                ));
            }
            _ => self.restart(&error.to_string()),
        }
    }

    /// Ends the promise, and then lets records pass.
    fn give_up(&mut self, why: &str) {
        let Some(mut writer) = self.take_writer() else { return };
        tracing::info!(route = %self.route, why, "copying without a consistent point");
        writer.append(Kind::NoPromise, why.into());
        self.enter(Phase::Opening(writer));
        self.append();
    }

    fn open(&mut self) {
        self.has_caught_up = false;
        self.stall = None;
        self.enter(Phase::Open { check_at: self.now.instant + OPEN_BACKOFF.delay(self.attempts) });
        self.attempts = self.attempts.saturating_add(1);
        (0..self.members.len()).for_each(|index| self.serve(index));
    }

    /// Ends the hold. The partitions wait for the first cut of the next one.
    fn restart(&mut self, why: &str) {
        if self.attempts == 0 {
            tracing::info!(route = %self.route, why, "the consistent point stands still");
        }
        self.stall(why);
        self.enter(Phase::Waiting { until: self.now.instant + RESTART_BACKOFF.delay(self.attempts) });
        self.attempts = self.attempts.saturating_add(1);
    }

    fn stall(&mut self, why: &str) {
        let since = self.stall.as_ref().map_or(self.now.instant, |(since, _)| *since);
        self.stall = Some((since, format!("with --consistent on, all partitions wait: {why}")));
    }

    /// Drops the requests of the previous phase, except for those of a writer that continues.
    fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        let has_writer = self.writer().is_some();
        self.requests.retain(|id, purpose| {
            if matches!(purpose, Purpose::Append) {
                return has_writer;
            }
            self.client.cancel(*id);
            false
        });
        self.members.iter_mut().filter_map(|member| member.fetch.as_mut()).for_each(|fetch| fetch.passed_as = None);
        self.query = None;
        self.is_answer_wanted = self.is_answer_wanted.map(|_| false);
    }

    fn writer(&mut self) -> Option<&mut Writer> {
        match &mut self.phase {
            Phase::Starting(started) => started.as_mut().map(|(writer, _)| writer),
            Phase::Holding(holding) => Some(&mut holding.writer),
            Phase::Opening(writer) => Some(writer),
            Phase::Waiting { .. } | Phase::Open { .. } => None,
        }
    }

    /// The caller must enter another phase.
    fn take_writer(&mut self) -> Option<Writer> {
        self.writer().map(|writer| std::mem::replace(writer, Writer::at(0)))
    }

    fn next_id(&mut self) -> RequestId {
        self.request_count += 1;
        RequestId(OWN_REQUEST | self.request_count)
    }
}
