//! Format 7: the types of release 7017ef2, serialised with postcard. Postcard stores neither names nor types, so the order
//! of fields and variants is the format. It never changes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use common::config::ClientProperties;
use common::ids::{
    ClusterName, ControllerEpoch, Epoch, FleetId, FleetIncarnation, Partition, PoolName, Revision, RouteName,
    RoutePartition, SessionId, TopicId, TopicName, WorkerId,
};
use common::offsets::{NextOffset, OptionalOffset};
use common::weight::Weight;
use serde::{Deserialize, Deserializer};

use super::frozen::{Frozen, Thawed, frozen};
use super::in_text::InText;
use crate::table::rows::requests::{RequestResult, Requests};
use crate::table::rows::{Events, State};
use crate::table::types::command::Envelope as LiveEnvelope;
use crate::table::types::format::Unreadable;
use crate::table::types::request_id::RequestId;

/// The types that the table uses.
mod live {
    pub use common::config::{ClusterConfig, NameFilter, RouteSettings};
    pub use common::offsets::StartPosition;
    pub use common::reason::{Reason, Side};

    pub use crate::table::rows::{
        Accept, Accepting, AssignmentState, Balance, Destination, LeaderClaim, PartitionRow, Presence,
        ReassignmentDelay, Retired, Route, Run, Session, Topic, UnassignedReason, Worker,
    };
    pub use crate::table::types::command::{
        Cause, ClaimBegin, ClaimEnd, ClaimOutcome, Command, Exchange, Finding, Given, Move, NotedOffset,
        PartitionFacts, Release, Step, TopicFacts, TopicReport,
    };
    pub use crate::table::types::event::{Event, EventKind, NewEvent};
}

/// Two adjacent fields of `RouteSettings`. The second has only one value, so the table no longer has it.
#[derive(Deserialize)]
struct GroupAndDelivery(String, Delivery);

#[derive(Deserialize)]
enum Delivery {
    AtLeastOnce,
}

impl Frozen for GroupAndDelivery {
    type Live = String;

    fn thaw(self) -> String {
        self.0
    }
}

/// A value with a part that is stored inside its text.
#[derive(Deserialize)]
#[serde(transparent)]
pub(super) struct Packed<T>(T);

impl<T: Frozen<Live: InText>> Frozen for Packed<T> {
    type Live = T::Live;

    fn thaw(self) -> T::Live {
        self.0.thaw().unpacked()
    }
}

// Settings and reasons.
frozen! {
    struct ClusterConfig { name: ClusterName, properties: ClientProperties };

    struct NameFilter { include: Vec<String>, exclude: Vec<String> };

    enum StartPosition { Earliest, Latest, Offset(offset: NextOffset), Time(time_ms: i64) };

    struct RouteSettings {
        source: ClusterName,
        target: ClusterName,
        pool: PoolName,
        group: GroupAndDelivery,
        filter: NameFilter,
        start: StartPosition,
        manage_topics: bool,
        accept_foreign_offsets: bool,
        commit_interval: Duration,
    } new {
        engine, groups, rename, options, reverse_of, had_record_filter, translates_since_update, has_target_defaults,
        holds_ambiguous_ids, recompresses, tags_copies, chosen, declined
    };

    enum Side { Source, Target };

    enum Reason {
        RecordTooLarge { offset: i64, size: u64, limit: u64 },
        TimestampRefused { offset: i64, timestamp_ms: i64, setting: String },
        KeyMissing { offset: i64 },
        RecordRefused { offset: i64, error: String },
        Denied { side: Side },
        TopicMissing { side: Side },
        TopicRecreated { side: Side, expected: TopicId, found: TopicId },
        ForeignOffset { text: String },
        OutOfRange { next: NextOffset, log_start: NextOffset, log_end: NextOffset },
        Truncated { next: NextOffset, log_end: NextOffset },
        Superseded { epoch: Epoch, session: Option<SessionId> },
        GroupHasMembers,
        TooFewPartitions { topic: TopicName, source: u32, target: u32 },
        Unreachable { side: Side, error: String },
        Waiting { text: String },
        Paused,
    };
}

// The rows of the table.
frozen! {
    struct Route {
        settings: RouteSettings,
        incarnation: Revision,
        offsets_since: Revision,
        paused: bool,
        #[serde(rename = "surveyed")]
        has_discovered_topics: bool,
        removed_topics: BTreeSet<TopicName>,
        sources: BTreeMap<TopicName, TopicName>,
        partitions: usize,
        epoch_floor: Epoch,
        leaving: bool,
        keep_offsets: bool,
    } new { switched, source_seen, switches, handovers, recovers, synced, has_outlived_original, settled, rolling,
        groups_at_target, audit, last_switch, missed_switch };

    struct Topic {
        target: TopicName,
        by_name: bool,
        start: Option<StartPosition>,
        paused: bool,
        paused_partitions: BTreeSet<Partition>,
        facts: Option<TopicFacts>,
        waiting: Option<Packed<Reason>>,
        #[serde(rename = "beyond")]
        extra_partitions: Option<Packed<Reason>>,
        leaving: bool,
        accepting: Option<Accepting>,
    } new {
        switched, tombstones, former_writers, first_copies, follows_deleted_topic, found_at, waiting_since, schema_ids,
        untagged_copies, may_join_rolling, first_rolling, first_copies_since_switch, copied_back_until, leader_racks
    };

    struct Accepting { requested: Revision, partitions: Option<BTreeSet<Partition>> };

    struct TopicFacts { source_topic_id: TopicId, target_topic_id: TopicId, partitions: u32 };

    struct PartitionRow {
        epoch: Epoch,
        assignment: AssignmentState,
        start: StartPosition,
        noted_offset: OptionalOffset,
        destination: Option<Box<Destination>>,
        pin: Option<WorkerId>,
        accept: Option<Accept>,
        leader_claim: Option<LeaderClaim>,
    } new { checkpoint, checkpoint_epoch_min };

    struct Destination { session: SessionId, cause: Cause, why: String };

    enum Accept { Next, Under(epoch: Epoch) };

    enum UnassignedReason { New, Released, Unclean, Lost };

    enum LeaderClaim { Begun, Ended };

    struct Retired { incarnation: Revision, source: ClusterName, group: String };

    struct Session {
        worker: WorkerId,
        address: String,
        software: String,
        weight: Weight,
        pool: PoolName,
        draining: bool,
        registered: Revision,
        #[serde(rename = "owed")]
        moves_left: u32,
    } new { rack, owed_since };

    struct Worker {
        session: SessionId,
        presence: Presence,
        drained: bool,
        pool: PoolName,
        address: String,
        software: String,
        since: Revision,
    } new { rack };

    enum Presence { Registered, Left, Lost };

    struct ReassignmentDelay { since: Revision, lost: usize, registered: usize, lasts: Duration };

    enum Balance { Idle, Running(run: Run), Frozen { since: Revision } };

    struct Run { since: Revision, moves_max: Option<u32>, moves: u32 };

    struct Event { revision: Revision, time_ms: i64, actor: String, event: Packed<NewEvent> };

    struct NewEvent {
        kind: EventKind,
        route: Option<RouteName>,
        topic: Option<TopicName>,
        partition: Option<Partition>,
        text: String,
        detail: Option<Packed<Reason>>,
    } new { change, pause_reason };
}

// Commands.
frozen! {
    enum Command {
        BeginLeadership,
        AddCluster(cluster: ClusterConfig),
        RemoveCluster { cluster: ClusterName },
        AddRoute { route: RouteName, settings: RouteSettings },
        RemoveRoute { route: RouteName, keep_offsets: bool },
        OffsetsDeleted { route: RouteName, incarnation: Revision },
        PauseRoute { route: RouteName, reason: String },
        ResumeRoute { route: RouteName },
        AddTopic { route: RouteName, topic: TopicName, target: TopicName, start: Option<StartPosition> },
        RemoveTopic { route: RouteName, topic: TopicName },
        PauseTopic { route: RouteName, topic: TopicName, partition: Option<Partition>, reason: String },
        ResumeTopic {
            route: RouteName,
            topic: TopicName,
            partition: Option<Partition>,
            accept_foreign_offsets: bool,
        },
        MovePartition { partition: RoutePartition, to: WorkerId },
        PinPartition { partition: RoutePartition, to: WorkerId },
        UnpinPartition { partition: RoutePartition },
        ReportTopics(reports: Vec<TopicReport>),
        SurveyRoute { route: RouteName, incarnation: Revision },
        RegisterSession {
            session: SessionId,
            worker: WorkerId,
            address: String,
            software: String,
            weight: Weight,
            pool: PoolName,
            replaces: Option<SessionId>,
        } new { rack },
        DrainSession { session: SessionId },
        DrainWorker { worker: WorkerId },
        UndrainWorker { worker: WorkerId },
        Rebalance { moves_max: Option<u32> },
        Freeze,
        Unfreeze,
        RemoveWorker { worker: WorkerId },
        Settle { sessions: Vec<SessionId>, run: Option<Revision> } new { seen },
        ExpireSession { session: SessionId, reason: String, moves: Vec<Move> },
        HoldMoves { pool: PoolName, lost: usize, registered: usize, lasts: Duration },
        EndHold { pool: Option<PoolName>, reason: String },
        Moves(moves: Vec<Move>),
        Exchange(exchanges: Vec<Exchange>),
        Released(releases: Vec<Release>),
        BeginClaims(begins: Vec<ClaimBegin>),
        EndClaims(ends: Vec<ClaimEnd>),
        RaiseEpoch { partition: RoutePartition, granted: Epoch, stored: Epoch },
        NoteOffsets(noted: Vec<NotedOffset>),
        RecordEvents(events: Vec<Packed<NewEvent>>),
    };

    struct Move { partition: RoutePartition, planned_on: Epoch, step: Step, cause: Cause };

    enum Step { Release { from: SessionId }, Assign { to: SessionId } };

    enum Cause { New, Released, SessionLost, Returned, Drain, Balance, Load, Paused, Removed, Operator, Pinned };

    struct Exchange { from: SessionId, to: SessionId, gives: Given, gets: Option<Given>, rates: (u64, u64) };

    struct Given { partition: RoutePartition, planned_on: Epoch };

    struct Release { partition: RoutePartition, epoch: Epoch, clean: bool };

    struct TopicReport {
        route: RouteName,
        incarnation: Revision,
        seen: Revision,
        topic: TopicName,
        target: TopicName,
        finding: Finding,
    } new { leader_racks };

    enum Finding {
        Ready {
            facts: TopicFacts,
            new_partitions: BTreeMap<Partition, PartitionFacts>,
            #[serde(rename = "beyond")]
            extra_partitions: Option<Packed<Reason>>,
        },
        Waiting(reason: Packed<Reason>),
    };

    struct PartitionFacts { stored_epoch: Epoch, start: StartPosition };

    struct ClaimBegin { partition: RoutePartition, planned_on: Epoch };

    struct ClaimEnd { partition: RoutePartition, epoch: Epoch, outcome: ClaimOutcome };

    enum ClaimOutcome { Stands(offset: NextOffset), NothingStored, GivenUp };

    struct NotedOffset { partition: RoutePartition, epoch: Epoch, stored: NextOffset };
}

/// `Fencing` was never stored: a partition left this state within the same log entry.
#[derive(Deserialize)]
enum AssignmentState {
    Unassigned(UnassignedReason),
    Assigned { session: SessionId, epoch: Epoch },
    Releasing { session: SessionId, epoch: Epoch, since: Revision },
    Fencing { _session: SessionId, _epoch: Epoch },
}

impl Frozen for AssignmentState {
    type Live = live::AssignmentState;

    fn thaw(self) -> live::AssignmentState {
        match self {
            Self::Unassigned(unassigned_reason) => live::AssignmentState::Unassigned(unassigned_reason.thaw()),
            Self::Assigned { session, epoch } => live::AssignmentState::Assigned { session, epoch },
            Self::Releasing { session, epoch, since } => live::AssignmentState::Releasing { session, epoch, since },
            Self::Fencing { .. } => live::AssignmentState::Unassigned(live::UnassignedReason::Lost),
        }
    }
}

/// `Gap` was never recorded.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
enum EventKind {
    Gap,
    Topic,
    Pause,
    Move,
    Session,
    Fence,
    Admin,
}

impl Frozen for EventKind {
    type Live = live::EventKind;

    fn thaw(self) -> live::EventKind {
        match self {
            Self::Gap | Self::Topic => live::EventKind::Topic,
            Self::Pause => live::EventKind::Pause,
            Self::Move => live::EventKind::Move,
            Self::Session => live::EventKind::Session,
            Self::Fence => live::EventKind::Fence,
            Self::Admin => live::EventKind::Admin,
        }
    }
}

/// A command with its origin.
#[derive(Deserialize)]
struct Envelope {
    /// Always 1.
    _version: u16,
    request: Option<RequestId>,
    actor: String,
    time_ms: i64,
    command: Command,
}

impl Frozen for Envelope {
    type Live = LiveEnvelope;

    fn thaw(self) -> LiveEnvelope {
        let Self { request, actor, time_ms, command, .. } = self;
        LiveEnvelope { request, actor, address: None, time_ms, command: command.thaw() }
    }
}

/// The results of operators' requests.
#[derive(Deserialize)]
struct StoredRequests {
    results: BTreeMap<RequestId, (u64, Outcome)>,
    oldest_first: VecDeque<RequestId>,
}

#[derive(Deserialize)]
struct Outcome {
    revision: Revision,
    effect: Effect,
}

/// Operators' requests have no other effects.
#[derive(Deserialize)]
enum Effect {
    Done,
    Exists,
}

impl TryFrom<StoredRequests> for Requests {
    type Error = Unreadable;

    fn try_from(StoredRequests { mut results, oldest_first }: StoredRequests) -> Result<Self, Unreadable> {
        let mismatch = || damaged("its requests do not match their results");
        let mut requests = Self::default();
        for request in oldest_first {
            let (fingerprint, Outcome { revision, effect }) = results.remove(&request).ok_or_else(mismatch)?;
            let existed = matches!(effect, Effect::Exists);
            requests.insert(request, RequestResult { fingerprint, revision, existed });
        }
        if results.is_empty() { Ok(requests) } else { Err(mismatch()) }
    }
}

/// The events by kind.
type StoredEvents = BTreeMap<EventKind, Vec<Event>>;

/// Files each event under its own kind, as later formats do.
fn thaw_events(stored: StoredEvents) -> Events {
    let mut events = Events::default();
    for event in stored.into_values().flatten().map(Event::thaw) {
        events.load(event);
    }
    events
}

#[derive(Deserialize)]
struct StoredTable {
    fleet: FleetId,
    incarnation: FleetIncarnation,
    controller_epoch: ControllerEpoch,
    revision: Revision,
    clusters: Thawed<ClusterName, ClusterConfig>,
    routes: Thawed<RouteName, Route>,
    topics: Thawed<(RouteName, TopicName), Topic>,
    partitions: Thawed<RoutePartition, PartitionRow>,
    retired: Thawed<RouteName, Retired>,
    sessions: Thawed<SessionId, Session>,
    ended_sessions: VecDeque<SessionId>,
    workers: Thawed<WorkerId, Worker>,
    holds: Thawed<PoolName, ReassignmentDelay>,
    balance: Balance,
    requests: StoredRequests,
    events: StoredEvents,
}

pub fn decode_table(bytes: &[u8]) -> Result<State, Unreadable> {
    let table: StoredTable = postcard::from_bytes(bytes).map_err(damaged)?;
    Ok(State {
        fleet: table.fleet,
        incarnation: table.incarnation,
        controller_epoch: table.controller_epoch,
        revision: table.revision,
        clusters: table.clusters.into_map(),
        routes: table.routes.into_map().into(),
        topics: table.topics.into_map().into(),
        partitions: table.partitions.into_map().into(),
        retired: table.retired.into_map(),
        sessions: table.sessions.into_map().into(),
        ended_sessions: table.ended_sessions,
        workers: table.workers.into_map().into(),
        holds: table.holds.into_map(),
        balance: table.balance.thaw(),
        enabled_format: 0,
        left_imports: Vec::new(),
        former_copies: VecDeque::new(),
        fences: BTreeMap::new(),
        identities: BTreeMap::new(),
        tokens: BTreeMap::new(),
        requests: table.requests.try_into()?,
        events: thaw_events(table.events),
        derived: Default::default(),
    })
}

fn damaged(error: impl ToString) -> Unreadable {
    Unreadable::Damaged(error.to_string())
}

pub fn deserialize_commands<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<LiveEnvelope>, D::Error> {
    Vec::<Envelope>::deserialize(deserializer).map(Frozen::thaw)
}
