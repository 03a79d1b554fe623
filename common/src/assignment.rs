//! The messages between the controller leader and a worker. The leader sends the complete desired state, and the worker
//! reports its observed state. Messages can be lost, repeated or delayed without harm: each one contains numbers that
//! show whether it is outdated.
//!
//! A *fleet* is one deployment of controllers and workers, and the *table* is the controllers' replicated state. A
//! *route* is a replication flow between two clusters. A *session* is one registration of a worker. It keeps its
//! partitions for the time of a *lease* after its last heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::batch_filter::BatchFilter;
use crate::config::RouteConfig;
use crate::ids::{
    ControllerEpoch, Epoch, FleetId, FleetIncarnation, PoolName, Revision, RouteName, RoutePartition, SessionId,
    TopicId, TopicName, TopicPartition, WorkerId,
};
use crate::known_clusters::KnownClusters;
use crate::lag::{Basis, Lag};
use crate::offset_syncs::OffsetSyncs;
use crate::offsets::{NextOffset, StartPosition};
use crate::rack::Rack;
use crate::reason::{Reason, Side};
use crate::schema_id::WrittenIds;
use crate::weight::Weight;

/// The right to copy one partition, under an epoch that fences earlier owners.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Grant {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    pub target_topic: TopicName,
    pub source_topic_id: TopicId,
    pub target_topic_id: TopicId,
    /// Where copying starts if no offset was ever committed.
    pub start: StartPosition,
    /// Where copying starts if Kafka has expired the committed offset: the last committed offset that the leader noted.
    pub noted_offset: Option<NextOffset>,
    /// Whether this grant accepts an offset that was committed by another fleet or route, or for other topic ids.
    pub accept_foreign_offset: bool,
    /// The source batches that must not be copied after a failover, or during a rolling switch.
    pub filter: Option<Box<BatchFilter>>,
    /// Whether applications write to the target partition too, and the opposite route copies from it. A worker restarts
    /// the partition when this changes.
    pub is_rolling: bool,
}

impl Grant {
    /// Whether the grant's filter ends copying at or before this source offset.
    #[inline]
    pub fn ends_before(&self, offset: i64) -> bool {
        self.filter.as_ref().is_some_and(|filter| filter.ends_before(offset))
    }

    /// The target partition.
    pub fn target(&self) -> TopicPartition {
        TopicPartition::new(self.target_topic.clone(), self.partition.partition)
    }
}

/// The version of a snapshot. Compared field by field, in this order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Version {
    /// Grows when the controllers are restored from a backup.
    pub incarnation: FleetIncarnation,
    /// Grows with each new controller leader.
    pub controller_epoch: ControllerEpoch,
    /// Grows with each change of the table.
    pub revision: Revision,
}

/// The complete desired state of one session, never a difference.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    pub session: SessionId,
    /// The fleet of the controllers. A worker registers a new session to join another fleet.
    pub fleet: FleetId,
    pub version: Version,
    /// The routes of the grants and of the expected partitions.
    pub routes: Vec<RouteConfig>,
    /// The partitions to copy. The worker releases running partitions that are not listed.
    pub grants: Vec<Grant>,
    /// A sample of the partitions that the worker may be granted soon. It connects to their brokers in advance.
    pub expected: Vec<ExpectedPartition>,
    pub known_clusters: KnownClusters,
}

/// A partition that a worker may be granted soon. It gives no right to copy.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ExpectedPartition {
    pub partition: RoutePartition,
    pub target_topic: TopicName,
}

/// The phase of a running partition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Phase {
    /// The worker finds the start offset and commits it under the grant's epoch. Nothing is copied yet.
    Claiming,
    Copying,
    /// Copying is stalled. `Reason::heals` shows whether it resumes by itself.
    Held(Box<Reason>),
    /// The partition is being released: its in-flight records are completed.
    Draining,
}

impl Phase {
    pub fn held(reason: Reason) -> Self {
        Self::Held(Box::new(reason))
    }
}

/// A running partition, as listed in an inventory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Running {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    pub phase: Phase,
}

/// The progress of a partition. Kept in memory: the replicated table contains only the committed offset, with a delay.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    /// The acked offset: the first source offset that the target has not acknowledged.
    pub next_offset: Option<NextOffset>,
    /// The last committed offset.
    pub stored_offset: Option<NextOffset>,
    /// The source's last stable offset at the last check.
    pub source_end: Option<NextOffset>,
    /// The source's high watermark at the last check. An open transaction blocks the records between `source_end` and
    /// this offset.
    pub source_high_watermark: Option<NextOffset>,
    /// Whether the source did not respond to the last check. Both source offsets are then stale.
    pub source_silent: bool,
    /// Whether a broker has recently paused the connections that carry this partition, because of a quota.
    pub source_throttled: bool,
    pub target_throttled: bool,
    /// When the open transaction at `source_end` was first seen, if there is one. In milliseconds since the Unix epoch,
    /// by the worker's clock.
    pub transaction_since_ms: Option<i64>,
    /// The age of the last copied record, but at most the duration of the lag; zero without lag.
    pub lag_time: Duration,
    /// The number of records that this worker has copied under this epoch.
    pub records: u64,
    /// The size of their keys, values and headers in bytes.
    pub bytes: u64,
    /// Why records were recently copied again, and from which source offset on.
    pub copied_again: Option<String>,
    /// How many records this worker has copied again under this epoch, or has found a second time at the target. Only
    /// the worker's metrics use it; it is not sent to the leader.
    pub repeated: u64,
    /// How many records the filter has dropped under this epoch; `None` without a filter. Only a mirror's leader gets it.
    pub dropped: Option<u64>,
    /// Records that other producers have written to the target partition.
    pub foreign: Option<Incident>,
    /// Records that the target acknowledged and then lost, and that are not copied again.
    pub lost: Option<Incident>,
    /// Pairs of matching source and target offsets, if whole batches are copied.
    pub offset_syncs: Option<OffsetSyncs>,
    /// With identical offsets: the number of offsets that must be filled at the target before the next record. Short
    /// gaps are not reported.
    pub offsets_to_fill: u64,
    /// With identical offsets: whether the lag grows because gaps cannot be filled as fast as the source makes them.
    pub gaps_too_slow: bool,
    /// A description of the latest event that affected identical offsets or schema ids.
    pub offsets_event: Option<String>,
    /// A report leaves out the pairs that are as in the previous one of its connection.
    pub schema_ids: Option<Box<WrittenIds>>,
}

/// The number of foreign or lost records that a worker has detected under one epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Incident {
    pub records: u64,
    /// When it noticed the last of them, in milliseconds since the Unix epoch.
    pub at_ms: i64,
}

impl Incident {
    /// Adds further records to the earlier ones.
    pub fn after(earlier: Option<Self>, records: u64, at_ms: i64) -> Self {
        Self { records: records.saturating_add(earlier.map_or(0, |earlier| earlier.records)), at_ms }
    }
}

impl Progress {
    /// The clusters that slow the partition down because of a quota.
    pub fn throttled(&self) -> impl Iterator<Item = Side> + use<> {
        let sides = [self.source_throttled.then_some(Side::Source), self.target_throttled.then_some(Side::Target)];
        sides.into_iter().flatten()
    }

    /// The progress of a partition before anything is known about it.
    pub fn unknown(partition: RoutePartition, epoch: Epoch) -> Self {
        Self {
            partition,
            epoch,
            next_offset: None,
            stored_offset: None,
            source_end: None,
            source_high_watermark: None,
            source_silent: false,
            source_throttled: false,
            target_throttled: false,
            transaction_since_ms: None,
            lag_time: Duration::ZERO,
            records: 0,
            bytes: 0,
            copied_again: None,
            repeated: 0,
            dropped: None,
            foreign: None,
            lost: None,
            offset_syncs: None,
            offsets_to_fill: 0,
            gaps_too_slow: false,
            offsets_event: None,
            schema_ids: None,
        }
    }

    /// The open transaction that blocks further copying, if there is one. `now_ms` is the wall clock.
    pub fn open_transaction(&self, now_ms: i64) -> Option<Reason> {
        let (since_ms, from) = self.transaction_since_ms.zip(self.source_end)?;
        let seconds = u64::try_from(now_ms.saturating_sub(since_ms) / 1_000).unwrap_or(0);
        (self.next_offset? >= from).then_some(Reason::OpenTransaction { from, seconds })
    }

    /// Like `open_transaction`, but only after `OPEN_TRANSACTION_MAX`.
    pub fn long_transaction(&self, now_ms: i64) -> Option<Reason> {
        let is_long = |reason: &Reason| match reason {
            Reason::OpenTransaction { seconds, .. } => *seconds >= OPEN_TRANSACTION_MAX.as_secs(),
            _ => false,
        };
        self.open_transaction(now_ms).filter(is_long)
    }

    /// Source records that are not at the target, including those behind an open transaction.
    pub fn lag(&self) -> Lag {
        let basis = if self.source_silent { Basis::LastKnown } else { Basis::Current };
        match (self.next_offset, self.source_high_watermark.or(self.source_end)) {
            (Some(next), Some(end)) => Lag::new(next.lag_to(end), basis),
            _ => Lag::UNKNOWN,
        }
    }
}

/// A transaction that is open for longer counts as a problem. This is the default `transaction.timeout.ms` of
/// producers, after which brokers abort a transaction.
pub const OPEN_TRANSACTION_MAX: Duration = Duration::from_secs(60);

/// A message from a worker to its leader. The first message of a connection is `Hello`, the second `Inventory`.
#[derive(Clone, PartialEq, Debug)]
pub enum Up {
    Hello(Hello),
    /// Sent after the hello, every 30 s, and whenever a partition starts, stops or changes its phase.
    Inventory(Inventory),
    Heartbeat(Heartbeat),
    /// The progress of partitions whose progress has changed.
    Progress(Vec<Progress>),
    /// The worker is shutting down and accepts no more partitions.
    Draining,
}

/// The first message of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hello {
    pub worker: WorkerId,
    pub session: SessionId,
    /// For display only.
    pub address: String,
    /// The worker's software version. The leader admits no release before the previous one.
    pub software: String,
    /// How many partitions it gets in proportion to other workers.
    pub weight: Weight,
    /// The pool, which selects the routes that it copies.
    pub pool: PoolName,
    pub rack: Option<Rack>,
    /// The fleet that it copies for; `None` before its first snapshot.
    pub fleet: Option<FleetId>,
}

/// All partitions that a session runs, and the snapshot that it has applied. It confirms releases: a partition is
/// *released* when the inventory does not list it and has applied the revision of the release or a later one.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    /// The version of the last applied snapshot.
    pub applied: Version,
    /// All partitions that the worker may still write.
    pub running: Vec<Running>,
    /// The latest releases after which records may be copied twice.
    pub unclean: Vec<UncleanRelease>,
    /// Whether the worker has no snapshot yet, or still connects to the brokers of its expected partitions.
    pub is_preparing: bool,
}

/// The time limit for the in-flight records of a released partition. After it, records without an acknowledgement are
/// discarded, and the next owner reads them again.
pub const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// An unclean release: discarded records may still have been written, or the last acked offset could not be committed.
/// The next owner starts at the committed offset and may copy records again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UncleanRelease {
    pub partition: RoutePartition,
    pub epoch: Epoch,
}

/// Shows that the worker is alive.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Heartbeat {
    /// Grows with each heartbeat of a connection. The first one is 1.
    pub number: u64,
    /// The resident memory of the worker's process in bytes; 0 if unknown.
    pub rss_bytes: u64,
    /// The demand of each of the worker's routes that has a rate limit.
    pub demands: BTreeMap<RouteName, Demand>,
    /// By route: the target has all records that the source had at this time, by the leader's clock. That holds for
    /// each partition of the last inventory whose last progress has an acked offset and a source that responds. A route
    /// is missing until each of them has caught up once.
    pub complete_at_ms: BTreeMap<RouteName, i64>,
}

/// What a worker has copied for a route with a rate limit since its last heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Demand {
    /// The rate of all partitions, in bytes per second.
    pub used: u64,
    /// The rate of the partitions without a backlog, in bytes per second.
    pub live: u64,
    /// Whether the limit has delayed any partition.
    pub has_waited: bool,
    /// Whether the limit has delayed a partition without a backlog.
    pub has_live_waited: bool,
}

/// A message from a leader to a worker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Down {
    Snapshot(Arc<Snapshot>),
    Renewed(Renewal),
    /// The leader does not serve the session. The connection ends after this message.
    Refused(Refusal),
}

/// A renewal of the lease. The lease counts from the time when the worker *sent* the acknowledged heartbeat.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Renewal {
    /// The number of the last received heartbeat; 0 if only the hello was received.
    pub heartbeat: u64,
    /// The heartbeat interval that the leader requests.
    pub every: Duration,
    /// The interval of progress reports that the leader requests.
    pub progress_every: Duration,
    /// How long the leader keeps the partitions of a session without heartbeats.
    pub lease: Duration,
    /// The current addresses of the fleet's controllers, as `HOST:PORT`.
    pub controllers: Vec<String>,
    /// The worker's share of the rate limit of each route in the heartbeat, in bytes per second.
    pub shares: BTreeMap<RouteName, u64>,
    /// The leader's clock, in milliseconds since the Unix epoch.
    pub sent_ms: i64,
}

/// Why the leader does not serve a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    pub kind: RefusalKind,
    /// How long the leader keeps the partitions and the worker id of a session without heartbeats.
    pub lease: Duration,
    /// For display only.
    pub text: String,
}

/// What a refused worker must do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefusalKind {
    /// Another process with this worker id is connected. Retry for one lease, then give up.
    InUse,
    /// The session has ended. Stop all partitions and register a new session.
    SessionEnded,
    /// The worker and the controller are incompatible. Give up.
    Fatal,
    /// The worker copies for another fleet. Continue copying and retry.
    OtherFleet,
}
