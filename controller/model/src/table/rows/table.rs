//! The whole table, and read access to its rows.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use common::config::ClusterConfig;
use common::ids::{
    ClusterName, ControllerEpoch, FleetId, FleetIncarnation, MemberName, PoolName, Revision, RouteName, RoutePartition,
    SessionId, TopicId, TopicName, WorkerId,
};
use common::known_clusters::ClusterIdentity;

use super::requests::Requests;
use super::{
    Balance, Events, LeftImport, PartitionRow, ReassignmentDelay, Retired, Route, Rows, Session, Token, Topic, Worker,
};
use crate::derived::Derived;
use crate::table::types::event::Event;
use crate::table::types::feature::Feature;
use crate::table::types::fence::Fence;
use crate::table::types::format::NEWEST;
use crate::table::types::outcome::Outcome;
use crate::table::types::request_id::RequestId;
use crate::table::types::synced::FormerCopy;

/// The fleet id of a table before the fleet is created.
const UNFOUNDED: &str = "unfounded";

/// The whole table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct State {
    pub(in crate::table) fleet: FleetId,
    pub(in crate::table) incarnation: FleetIncarnation,
    pub(in crate::table) controller_epoch: ControllerEpoch,
    pub(in crate::table) revision: Revision,
    /// The format of the last `EnableFormat`. 0 in old tables without one.
    pub(in crate::table) enabled_format: u8,
    pub(in crate::table) clusters: BTreeMap<ClusterName, ClusterConfig>,
    /// Of the clusters that have responded.
    pub(in crate::table) identities: BTreeMap<ClusterName, ClusterIdentity>,
    pub(in crate::table) routes: Rows<RouteName, Route>,
    pub(in crate::table) topics: Rows<(RouteName, TopicName), Topic>,
    pub(in crate::table) partitions: Rows<RoutePartition, PartitionRow>,
    pub(in crate::table) retired: BTreeMap<RouteName, Retired>,
    pub(in crate::table) left_imports: Vec<LeftImport>,
    /// Oldest first, bounded.
    pub(in crate::table) former_copies: VecDeque<FormerCopy>,
    /// None is empty. They are shared with the tasks that read them.
    pub(in crate::table) fences: BTreeMap<ClusterName, Arc<Fence>>,
    pub(in crate::table) sessions: Rows<SessionId, Session>,
    /// The most recently ended sessions, oldest first, bounded. None of them can register again.
    pub(in crate::table) ended_sessions: VecDeque<SessionId>,
    pub(in crate::table) workers: Rows<WorkerId, Worker>,
    pub(in crate::table) holds: BTreeMap<PoolName, ReassignmentDelay>,
    pub(in crate::table) balance: Balance,
    pub(in crate::table) tokens: BTreeMap<MemberName, Token>,
    pub(in crate::table) requests: Requests,
    pub(in crate::table) events: Events,
    pub(in crate::table) derived: Derived,
}

impl State {
    pub fn new(fleet: FleetId, incarnation: FleetIncarnation) -> Self {
        Self {
            fleet,
            incarnation,
            controller_epoch: ControllerEpoch::default(),
            revision: Revision::default(),
            enabled_format: 0,
            clusters: BTreeMap::new(),
            identities: BTreeMap::new(),
            routes: Rows::default(),
            topics: Rows::default(),
            partitions: Rows::default(),
            retired: BTreeMap::new(),
            left_imports: Vec::new(),
            former_copies: VecDeque::new(),
            fences: BTreeMap::new(),
            sessions: Rows::default(),
            ended_sessions: VecDeque::new(),
            workers: Rows::default(),
            holds: BTreeMap::new(),
            balance: Balance::default(),
            tokens: BTreeMap::new(),
            requests: Requests::default(),
            events: Events::default(),
            derived: Derived::default(),
        }
    }

    /// The empty table of a fleet without an id.
    pub fn unfounded() -> Self {
        Self::new(FleetId::new(UNFOUNDED).expect("legal"), FleetIncarnation::default())
    }

    /// Sets the id of a new fleet.
    ///
    /// # Panics
    /// If a command was applied already: workers may know the old id.
    pub fn found(&mut self, fleet: FleetId) {
        assert_eq!(self.revision, Revision::default(), "fleet {} can't become {fleet}", self.fleet);
        self.fleet = fleet;
    }

    /// Computes a value once for this table and key, so that work for each route need not read all routes. `compute` may
    /// depend on nothing else. The type names the value, so each use has a type of its own.
    pub fn derived<K, T>(&self, key: K, compute: impl FnOnce() -> T) -> Arc<T>
    where
        K: Eq + Clone + Send + Sync + 'static,
        T: Send + Sync + 'static,
    {
        self.derived.get(key, compute)
    }

    pub fn fleet(&self) -> &FleetId {
        &self.fleet
    }

    /// Grows each time the fleet is restored from a backup. Not a count: see `beyond`.
    pub fn incarnation(&self) -> FleetIncarnation {
        self.incarnation
    }

    /// Whether the fleet was restored from a backup, and the source of this route has not responded since.
    pub fn lacks_source_since_restore(&self, route: &Route) -> bool {
        // A restore sets the incarnation to its time.
        let seen_ms = route.source_seen.and_then(|seen| u64::try_from(seen.at_ms).ok());
        self.incarnation != FleetIncarnation::default() && seen_ms < Some(self.incarnation.0)
    }

    /// Whether a route has copied between the topics with these ids, and no longer does.
    pub fn has_copied(&self, ids: (TopicId, TopicId)) -> bool {
        self.former_copies.iter().any(|copy| copy.ids == ids)
    }

    /// The number of leaderships so far.
    pub fn controller_epoch(&self) -> ControllerEpoch {
        self.controller_epoch
    }

    /// The revision of the last change.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    pub fn enabled_format(&self) -> u8 {
        self.enabled_format
    }

    /// The one gate of an upgrade. Until it opens, nothing may be stored that the previous release cannot read. Its
    /// meaning changes with each format, so commands ask for a `Feature` instead.
    pub fn has_newest_format(&self) -> bool {
        self.enabled_format >= NEWEST
    }

    /// Whether the fleet is in its first leadership, and has no clusters yet.
    pub fn is_new(&self) -> bool {
        self.controller_epoch <= ControllerEpoch(1) && self.clusters().is_empty()
    }

    /// For the rules by which old commands are applied.
    pub(in crate::table) fn supports(&self, feature: Feature) -> bool {
        self.enabled_format >= feature.format()
    }

    pub fn clusters(&self) -> &BTreeMap<ClusterName, ClusterConfig> {
        &self.clusters
    }

    pub fn identities(&self) -> &BTreeMap<ClusterName, ClusterIdentity> {
        &self.identities
    }

    pub fn routes(&self) -> &BTreeMap<RouteName, Route> {
        &self.routes
    }

    /// The topics by route and source topic name.
    pub fn topics(&self) -> &BTreeMap<(RouteName, TopicName), Topic> {
        &self.topics
    }

    pub fn partitions(&self) -> &BTreeMap<RoutePartition, PartitionRow> {
        &self.partitions
    }

    pub fn sessions(&self) -> &BTreeMap<SessionId, Session> {
        &self.sessions
    }

    /// All known workers: those with a session, and those without one that are still remembered.
    pub fn workers(&self) -> &BTreeMap<WorkerId, Worker> {
        &self.workers
    }

    /// The pools whose missing workers keep their partitions.
    pub fn holds(&self) -> &BTreeMap<PoolName, ReassignmentDelay> {
        &self.holds
    }

    pub fn balance(&self) -> Balance {
        self.balance
    }

    pub fn tokens(&self) -> &BTreeMap<MemberName, Token> {
        &self.tokens
    }

    /// Removed routes whose offsets are not deleted yet.
    pub fn retired(&self) -> &BTreeMap<RouteName, Retired> {
        &self.retired
    }

    pub fn left_imports(&self) -> &[LeftImport] {
        &self.left_imports
    }

    pub fn fences(&self) -> &BTreeMap<ClusterName, Arc<Fence>> {
        &self.fences
    }

    /// The stored events, oldest first.
    pub fn events(&self) -> Vec<&Event> {
        self.events.list()
    }

    /// What a request has done; `None` if the request is unknown or forgotten.
    pub fn outcome_of(&self, request: RequestId) -> Option<Outcome> {
        self.requests.result(request, None)?.ok()
    }
}
