//! The commands that change the table, and their envelope.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use common::config::{ClusterConfig, RouteSettings};
use common::ids::{
    ClusterName, Epoch, MemberName, Partition, PoolName, Revision, RouteName, RoutePartition, SessionId, TopicId,
    TopicName, WorkerId,
};
use common::known_clusters::ClusterIdentity;
use common::member::Role;
use common::offsets::{NextOffset, StartPosition};
use common::rack::Rack;
use common::reason::Reason;
use common::weight::Weight;

use super::audit::{AuditDifference, AuditProgress};
use super::checkpoint::{NotedCheckpoint, NotedSource};
use super::event::NewEvent;
use super::fence::FencedTopic;
use super::handover::StrandedAction;
use super::leader_racks::LeaderRacks;
use super::request_id::RequestId;
use super::schema_ids::CopiedIds;
use super::switch::{SwitchChange, SwitchPlan};
use super::synced::SyncChange;
use super::tombstones::TombstoneCheck;

/// A command with its origin. `apply` reads no clock, so the time is part of the data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Envelope {
    /// Set for requests of operators. The leader's own commands need none: checks in the table make them safe to
    /// repeat.
    pub request: Option<RequestId>,
    /// Who issued the command. For display only.
    pub actor: String,
    /// The address of the actor, if the connection proves who it is. The change is then audited.
    pub address: Option<String>,
    /// Milliseconds since the Unix epoch. Only tokens depend on it.
    pub time_ms: i64,
    pub command: Command,
}

#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(clippy::large_enum_variant, reason = "only a few commands exist at a time")]
pub enum Command {
    /// The barrier entry that each new leader commits first. Increments the controller epoch.
    BeginLeadership,
    AddCluster(ClusterConfig),
    /// Removes a Kafka cluster that no route uses.
    RemoveCluster {
        cluster: ClusterName,
    },
    AddRoute {
        route: RouteName,
        settings: RouteSettings,
    },
    /// Removes a route and its topics after all partitions are released, then deletes its offsets on the source. If
    /// only that deletion is pending, the command can still change `keep_offsets` to true.
    RemoveRoute {
        route: RouteName,
        keep_offsets: bool,
    },
    /// The consumer group of a removed route was deleted on the source.
    OffsetsDeleted {
        route: RouteName,
        incarnation: Revision,
    },
    PauseRoute {
        route: RouteName,
        reason: String,
    },
    ResumeRoute {
        route: RouteName,
    },
    /// Adds a topic by name, even if the route's filter does not match it.
    AddTopic {
        route: RouteName,
        topic: TopicName,
        target: TopicName,
        /// Where its partitions start. `None`: the rule of the route applies.
        start: Option<StartPosition>,
    },
    /// Removes a topic after all partitions are released. The route's filter does not add it again.
    RemoveTopic {
        route: RouteName,
        topic: TopicName,
    },
    PauseTopic {
        route: RouteName,
        topic: TopicName,
        /// `None`: the whole topic.
        partition: Option<Partition>,
        reason: String,
    },
    ResumeTopic {
        route: RouteName,
        topic: TopicName,
        /// `None`: the whole topic.
        partition: Option<Partition>,
        /// Whether the next grant of each partition accepts a stored offset of another identity. Running partitions are
        /// released first.
        accept_foreign_offsets: bool,
    },
    /// Moves a partition to another worker.
    MovePartition {
        partition: RoutePartition,
        to: WorkerId,
    },
    /// Keeps a partition on one worker while that worker accepts partitions, until it is unpinned.
    PinPartition {
        partition: RoutePartition,
        to: WorkerId,
    },
    UnpinPartition {
        partition: RoutePartition,
    },
    /// The result of an inspection of Kafka, by topic.
    ReportTopics(Vec<TopicReport>),
    /// All topics that the first complete inspection of the source found are in the table. Topics that are found later
    /// are new.
    SurveyRoute {
        route: RouteName,
        /// The incarnation that was inspected.
        incarnation: Revision,
    },
    /// Registers a session of a worker.
    RegisterSession {
        /// The session id, which the worker generated.
        session: SessionId,
        worker: WorkerId,
        /// For display only.
        address: String,
        /// The worker's software version. For display only.
        software: String,
        /// How many partitions it gets in proportion to other workers.
        weight: Weight,
        pool: PoolName,
        /// The worker's previous session, which ends in the same log entry.
        replaces: Option<SessionId>,
        rack: Option<Rack>,
    },
    /// Records the rack of a session that has registered before the table could store it. Only in logs of release 0.6.0.
    NoteRack {
        session: SessionId,
        rack: Rack,
    },
    /// Replaces the racks of a target topic whose other facts are unchanged.
    NoteLeaderRacks {
        route: RouteName,
        topic: TopicName,
        racks: LeaderRacks,
    },
    /// A session accepts no more partitions and releases all it has, because its process shuts down.
    DrainSession {
        session: SessionId,
    },
    /// A worker accepts no more partitions and releases all it has. The drain survives restarts.
    DrainWorker {
        worker: WorkerId,
    },
    UndrainWorker {
        worker: WorkerId,
    },
    /// Moves partitions until each session has its even share.
    Rebalance {
        /// `None`: no limit.
        moves_max: Option<u32>,
    },
    /// Stops optional moves: balancing, and moves to pinned workers.
    Freeze,
    Unfreeze,
    /// Forgets a worker without a session, and the pins to it.
    RemoveWorker {
        worker: WorkerId,
    },
    /// Balancing has nothing left to move.
    Settle {
        /// The sessions that have received their even share.
        sessions: Vec<SessionId>,
        /// The finished rebalance, identified by the revision that started it.
        run: Option<Revision>,
        /// The revision that was planned. Moves that a session is owed since then remain.
        seen: Option<Revision>,
    },
    /// Ends a session. Its partitions become unassigned, and the same log entry assigns them to other sessions.
    ExpireSession {
        session: SessionId,
        /// For display only.
        reason: String,
        /// Planned on the table as it is after the session has ended.
        moves: Vec<Move>,
    },
    /// Many sessions of a pool were lost at once. The missing workers keep their partitions.
    HoldMoves {
        pool: PoolName,
        /// The number of sessions that were lost within one lease.
        lost: usize,
        /// The number of sessions that were registered before.
        registered: usize,
        lasts: Duration,
    },
    EndHold {
        /// `None`: all pools.
        pool: Option<PoolName>,
        /// For display only.
        reason: String,
    },
    /// Steps of a plan.
    Moves(Vec<Move>),
    /// Exchanges of partitions to balance load.
    Exchange(Vec<Exchange>),
    /// Partitions that their sessions have released.
    Released(Vec<Release>),
    /// The leader starts claims of partitions whose owners were lost and that must not be copied.
    BeginClaims(Vec<ClaimBegin>),
    /// The leader has finished claims.
    EndClaims(Vec<ClaimEnd>),
    /// A claim found a greater stored pair than the granted one. The grant is withdrawn, and the next one gets a
    /// greater epoch.
    RaiseEpoch {
        partition: RoutePartition,
        granted: Epoch,
        stored: Epoch,
    },
    /// Stored offsets of partitions, as a copy in case Kafka expires them. Only old logs have this command.
    NoteOffsets(Vec<NotedOffset>),
    /// Events that workers or the leader observed.
    RecordEvents(Vec<NewEvent>),
    /// Changes the client properties of a cluster.
    UpdateCluster {
        /// The cluster before the update. If it has changed meanwhile, the update is refused.
        from: ClusterConfig,
        to: ClusterConfig,
    },
    /// Changes the settings of a route. Its stored offsets stay valid.
    UpdateRoute {
        route: RouteName,
        /// The settings before the update. If they have changed meanwhile, the update is refused.
        from: RouteSettings,
        to: RouteSettings,
        /// Topics of the table that the new patterns do not match. The route no longer copies them.
        unmatched: BTreeSet<TopicName>,
    },
    /// Records topic settings and ACLs that a route has given its target, or is about to.
    UpdateSynced {
        route: RouteName,
        incarnation: Revision,
        changes: Vec<SyncChange>,
    },
    /// Sets `Route::missed_switch`.
    NoteMissedSwitch {
        route: RouteName,
        revision: Revision,
    },
    /// Records who responds at the address of a cluster.
    IdentifyCluster {
        cluster: ClusterName,
        identity: ClusterIdentity,
    },
    /// Records the ACLs with which the fleet denies writes to topics of a cluster, or is about to.
    UpdateFence {
        cluster: ClusterName,
        topics: Vec<FencedTopic>,
    },
    AddToken {
        name: MemberName,
        role: Role,
        /// SHA-256 of the secret text.
        hash: Vec<u8>,
        /// Milliseconds since the Unix epoch.
        expires_ms: i64,
    },
    RemoveToken {
        name: MemberName,
    },
    /// Removes a topic that the source has deleted. The route's filter can add a new topic with this name.
    ForgetTopic {
        route: RouteName,
        topic: TopicName,
    },
    /// Forgets the left imports of a route, unless they have changed after this revision.
    ImportsEnded {
        route: RouteName,
        changed: Revision,
    },
    /// Records that a topic is copied again from its first records. If its target topic has no id, this also deletes what
    /// the table knows about the lost copies.
    ForgetStarts {
        route: RouteName,
        topic: TopicName,
    },
    /// Hands topics over to the route in the opposite direction, which is added if it is missing. Its first offsets are stored already.
    Switch(SwitchCommand),
    /// Lets the other route of a whole rolling switch copy a new source topic of this route, from the earliest offset.
    /// See `State::can_join_rolling`.
    JoinRolling {
        route: RouteName,
        topic: TopicName,
    },
    /// Makes a cluster the home of consumer groups. The routes are those that sync them.
    MoveGroups {
        routes: BTreeSet<RouteName>,
        groups: BTreeSet<String>,
        to: ClusterName,
    },
    /// Enables a data format. It never goes back.
    EnableFormat {
        format: u8,
    },
    NoteCheckpoints(Vec<NotedCheckpoint>),
    NoteSources(Vec<NotedSource>),
    /// Replaces the checks of a topic, if it still has these facts.
    NoteTombstones {
        route: RouteName,
        topic: TopicName,
        facts: TopicFacts,
        checks: Vec<TombstoneCheck>,
    },
    /// Replaces the schema ids of a topic's copies, if it still has these facts. Dismissed ones stay dismissed.
    NoteSchemaIds {
        route: RouteName,
        topic: TopicName,
        facts: TopicFacts,
        ids: Vec<CopiedIds>,
    },
    /// Accepts the copies that are known to have wrong schema ids.
    DismissSchemaIds {
        route: RouteName,
    },
    /// Replaces the audit's report on a route, if that is still the one that was added in this revision.
    NoteAudit {
        route: RouteName,
        added: Revision,
        progress: AuditProgress,
        differences: Vec<AuditDifference>,
    },
    /// Accepts the differences that the audit has reported.
    DismissAudit {
        route: RouteName,
    },
    /// The fleet expects no further reports on these routes.
    RetireAudit {
        routes: BTreeSet<RouteName>,
    },
    /// Starts a switch, or gives a new plan to the one in progress for the same topics. `Switch` completes it.
    StartSwitch {
        route: RouteName,
        plan: SwitchPlan,
    },
    ChangeSwitch {
        route: RouteName,
        /// The revision that started the switch.
        id: Revision,
        change: SwitchChange,
    },
    /// Ends switches, and resumes what they have paused.
    CancelSwitch {
        route: RouteName,
        /// Empty for all switches of the route.
        topics: BTreeSet<TopicName>,
    },
    /// Changes the account of the records that switches of a route have left at its source.
    Stranded {
        route: RouteName,
        action: StrandedAction,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SwitchCommand {
    pub route: RouteName,
    pub reverse_route: RouteName,
    /// Those of `reverse_route` from now on.
    pub settings: RouteSettings,
    /// Source topics of `route`, and those of them that the patterns of `reverse_route` do not bring back.
    pub topics: BTreeSet<TopicName>,
    pub named: BTreeSet<TopicName>,
    /// Whether `route` also stops looking for new topics.
    pub is_whole: bool,
    /// Those of `topics` that `reverse_route` gets paused, because other routes write their target topics.
    pub paused: BTreeSet<TopicName>,
    /// The target's own topics, which the patterns of `reverse_route` must not select.
    pub left_out: BTreeSet<TopicName>,
    /// Starts a rolling switch of `topics` instead: `route` is resumed, and no home changes. With `is_whole`, new
    /// topics can join it. The checkpoints of `route` must have the producer ids with which it continues.
    pub rolling: bool,
    /// The groups of `topics` whose home stays the source of `route`.
    pub staying_groups: BTreeSet<String>,
    /// The groups of `topics` that are in `groups_at_target` of `reverse_route`. They follow the switch unless they stay.
    /// Without them, the table could not tell them from the groups of the other topics of `reverse_route`.
    pub returning_groups: BTreeSet<String>,
    /// See `Rolling::own_topics`.
    pub own_topics: BTreeMap<TopicName, i64>,
    /// Whether another table of this fleet has made this switch before. `reverse_route` continues at the offsets from then.
    pub is_adopted: bool,
}

impl Command {
    /// Whether the leader's tasks must wake up. Noted progress matters only for a later grant or a failover.
    /// A scan for stranded records is news, because its cursors are the starts and filters of current grants.
    /// So is an ACL that a route is about to copy, because the fence must deny its principal first.
    pub fn wakes_tasks(&self) -> bool {
        if let Self::UpdateSynced { changes, .. } = self {
            return changes.iter().any(|change| matches!(change, SyncChange::AddAcl(_)));
        }
        !matches!(
            self,
            Self::NoteOffsets(_)
                | Self::NoteCheckpoints(_)
                | Self::NoteSources(_)
                | Self::NoteTombstones { .. }
                | Self::NoteSchemaIds { .. }
                | Self::UpdateFence { .. }
        )
    }
}

/// One step of a plan. `planned_on` shows whether it is outdated when it is applied.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Move {
    pub partition: RoutePartition,
    /// The partition's epoch when the step was planned. If it has changed, the table refuses the step.
    pub planned_on: Epoch,
    pub step: Step,
    pub cause: Cause,
}

/// A move is always a release, followed by an assignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Ask the owner to stop copying and to return the partition.
    Release { from: SessionId },
    /// Grant an unassigned partition under the next epoch.
    Assign { to: SessionId },
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cause {
    New,
    /// Its previous owner released it.
    Released,
    SessionLost,
    /// Its owner was lost, and the owner's worker has registered again.
    Returned,
    Drain,
    /// Another worker has fewer partitions for its weight.
    Balance,
    /// Another worker has a lower throughput.
    Load,
    Paused,
    /// The partition or its topic is being removed.
    Removed,
    Operator,
    /// An operator pinned it to a worker that accepts partitions.
    Pinned,
    /// A worker in the rack of its preferred leader at the target has room for it.
    Rack,
    /// All partitions of its route must have the same worker.
    Undivided,
}

/// Two partitions change places to balance the throughput of two sessions. Both are released, or none is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exchange {
    /// The session with the higher throughput.
    pub from: SessionId,
    /// The session with the lower throughput.
    pub to: SessionId,
    /// The partition that moves from `from` to `to`.
    pub gives: Given,
    /// The partition that moves back in exchange.
    pub gets: Option<Given>,
    /// The throughput of both sessions in bytes per second. For display only.
    pub rates: (u64, u64),
}

/// One partition of an exchange.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Given {
    pub partition: RoutePartition,
    /// The partition's epoch when the exchange was planned.
    pub planned_on: Epoch,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Release {
    pub partition: RoutePartition,
    /// The epoch under which the session owned it.
    pub epoch: Epoch,
    /// Whether the target acknowledged all records that the owner sent, and the final offset was stored.
    pub clean: bool,
}

/// The result of inspecting one topic in Kafka.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicReport {
    pub route: RouteName,
    /// The inspected incarnation. The table refuses reports about an earlier one.
    pub incarnation: Revision,
    /// The revision of the table that the inspection used. It did not know later commands.
    pub seen: Revision,
    pub topic: TopicName,
    /// The target topic, if the topic is new to the table.
    pub target: TopicName,
    pub finding: Finding,
    /// Set if the racks of the target topic have changed. So the first grants can follow them.
    pub leader_racks: Option<LeaderRacks>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Finding {
    /// Source and target topic exist.
    Ready {
        facts: TopicFacts,
        /// Facts about each partition that is new to the table.
        new_partitions: BTreeMap<Partition, PartitionFacts>,
        /// Why further partitions of the source are not copied, if there are any.
        extra_partitions: Option<Reason>,
    },
    /// The topic cannot be copied yet. Running partitions continue while their worker can copy them, but there are no
    /// new grants.
    Waiting(Reason),
}

/// Facts about the source and the target topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TopicFacts {
    pub source_topic_id: TopicId,
    pub target_topic_id: TopicId,
    /// The number of partitions that can be copied: those that both topics have.
    pub partitions: u32,
}

/// Facts about a partition that is new to the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartitionFacts {
    /// The epoch of its stored offset, or zero. The first grant uses a greater one.
    pub stored_epoch: Epoch,
    /// Where copying starts if no offset was ever stored.
    pub start: StartPosition,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClaimBegin {
    pub partition: RoutePartition,
    /// The partition's epoch when the leader decided to claim it.
    pub planned_on: Epoch,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClaimEnd {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    pub outcome: ClaimOutcome,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClaimOutcome {
    /// This offset is stored under the claim's epoch or a greater one.
    Stands(NextOffset),
    /// No offset is stored: the partition was never claimed, or Kafka has expired the offset.
    NothingStored,
    /// The claim failed, and the leader has given up because a removal waits for it.
    GivenUp,
}

/// An offset that a partition's owner has stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotedOffset {
    pub partition: RoutePartition,
    /// The epoch under which it was stored.
    pub epoch: Epoch,
    pub stored: NextOffset,
}

impl TopicFacts {
    /// The ids of the source and the target topic.
    pub fn ids(&self) -> (TopicId, TopicId) {
        (self.source_topic_id, self.target_topic_id)
    }
}

impl Cause {
    /// Whether the move is optional. Optional moves are limited in number, and `Freeze` stops them.
    pub fn is_choice(&self) -> bool {
        matches!(self, Self::Balance | Self::Load | Self::Pinned | Self::Rack)
    }

    /// Whether a release is charged to the budget for balancing moves.
    pub fn needs_budget(&self) -> bool {
        matches!(self, Self::Balance | Self::Rack)
    }

    /// A stable name for metrics and scripts.
    pub fn name(&self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Released => "released",
            Self::SessionLost => "session-lost",
            Self::Returned => "returned",
            Self::Drain => "drain",
            Self::Balance => "balance",
            Self::Load => "load",
            Self::Paused => "paused",
            Self::Removed => "removed",
            Self::Operator => "operator",
            Self::Pinned => "pinned",
            Self::Rack => "rack",
            Self::Undivided => "undivided",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::New => "it had no owner yet",
            Self::Released => "its owner released it",
            Self::SessionLost => "its owner was lost",
            Self::Returned => "its worker restarted",
            Self::Drain => "its owner is draining",
            Self::Balance => "another worker has less to do",
            Self::Load => "another worker copies less",
            Self::Paused => "it is paused",
            Self::Removed => "it is being removed",
            Self::Operator => "requested by an operator",
            Self::Pinned => "it is pinned",
            Self::Rack => "its preferred leader at the target is in another rack",
            Self::Undivided => "a route with --consistent on runs on one worker",
        })
    }
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { partition, planned_on, step, cause } = self;
        match step {
            Step::Release { from } => write!(f, "release {partition} (epoch {planned_on}) from {from}: {cause}"),
            Step::Assign { to } => write!(f, "assign {partition} (epoch {}) to {to}: {cause}", planned_on.next()),
        }
    }
}
