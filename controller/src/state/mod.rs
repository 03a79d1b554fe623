//! ISLAND. The replicated table: operator intent, inspected Kafka facts, and the owner of each partition.
//!
//! Stores all durable facts of a fleet except offsets. Kafka stores those; the table keeps only a copy that can be a
//! minute old (`offsets`). This module never reads a clock, draws a random number, does I/O or waits. The `Envelope`
//! carries times and ids as data, so every controller computes the same table from the same log.
//!
//! ```text
//! Envelope {request, actor, time, command} --State::apply(revision)--> Outcome, or a Rejection and no change at all
//!
//! clusters   routes --< topics --< slots >-- sessions >-- workers      requests   events
//!            intent     intent,    owner     live          known        answers    bounded
//!              |        facts      and epoch registrations workers      by id      history
//!              v
//!            retired: groups of removed routes, not deleted yet            holds: missing workers keep partitions
//!            balance: the budget for balancing moves       tokens: hashes of the secrets of people and scripts
//! ```
//!
//! `rows` owns the rows: the only code that writes their fields. The other files check commands against the whole table
//! and coordinate the changes.
//!
//! Each command validates first and then changes the table. Batches (`Moves`, `NoteOffsets` and others) do so item by
//! item and return the refused items. `invariants.rs` lists the invariants; debug builds check them around each apply.
//!
//! # Epochs never fall
//!
//! A slot stores the greatest epoch that was granted or found stored. A slot is deleted when its topic is removed or
//! shrinks. Its epoch then becomes the route's *floor*, and later slots of the route start above it. So no epoch is
//! granted twice within one route incarnation, even if a session was lost before it claimed. A later incarnation starts
//! from the stored epochs that `ReportTopics` reports.

mod apply;
mod audit;
pub mod balance;
#[cfg(test)]
mod balance_test;
pub mod claims;
#[cfg(test)]
mod claims_test;
mod clusters;
pub mod command;
pub mod events;
mod exchanges;
#[cfg(test)]
mod exchanges_test;
pub mod hold;
#[cfg(test)]
mod hold_test;
pub mod invariants;
mod lookup;
mod moves;
pub mod offsets;
#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod operators_test;
pub mod outcome;
mod pins;
mod pools;
#[cfg(test)]
mod pools_test;
#[cfg(test)]
mod random_test;
mod requests;
mod restore;
#[cfg(test)]
mod restore_test;
pub mod retired;
mod routes;
mod rows;
pub mod sessions;
#[cfg(test)]
pub(crate) mod state_test;
pub mod stored;
mod tokens;
#[cfg(test)]
mod tokens_test;
mod topics;
pub mod ways;
mod wish;
pub mod workers;

use std::collections::{BTreeMap, VecDeque};

use common::config::{ClusterConfig, RouteConfig};
use common::ids::{
    ClusterName, ControllerEpoch, FleetId, FleetIncarnation, MemberName, PoolName, Revision, RouteName, RoutePartition,
    SessionId, TopicName, WorkerId,
};

pub use audit::Change;
pub use balance::{Balance, Run};
pub use claims::{ClaimBegin, ClaimEnd, ClaimOutcome, LeaderClaim};
pub use command::{Cause, Command, Envelope, Exchange, Given, Move, RequestId, Step};
pub use events::{Event, EventKind, NewEvent};
pub use hold::Hold;
pub use offsets::NotedOffset;
pub use outcome::{Effect, Outcome, Rejection};
pub(crate) use restore::beyond;
pub use retired::Retired;
use rows::Rows;
pub use rows::{
    Accept, Accepting, Destination, Life, PartitionFacts, Presence, Route, Session, Slot, Topic, TopicFacts, Vacancy,
    Worker,
};
pub use tokens::Token;
pub use topics::TopicState;
pub use wish::Wish;

/// The fleet id of a table before the fleet is created.
const UNFOUNDED: &str = "unfounded";

/// The whole table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct State {
    fleet: FleetId,
    incarnation: FleetIncarnation,
    controller_epoch: ControllerEpoch,
    revision: Revision,
    clusters: BTreeMap<ClusterName, ClusterConfig>,
    routes: Rows<RouteName, Route>,
    topics: Rows<(RouteName, TopicName), Topic>,
    slots: Rows<RoutePartition, Slot>,
    retired: BTreeMap<RouteName, Retired>,
    sessions: Rows<SessionId, Session>,
    /// The most recently ended sessions, oldest first, bounded. None of them can register again.
    ended_sessions: VecDeque<SessionId>,
    workers: Rows<WorkerId, Worker>,
    holds: BTreeMap<PoolName, Hold>,
    balance: Balance,
    tokens: BTreeMap<MemberName, Token>,
    requests: requests::Requests,
    events: events::Events,
    later: stored::UnknownRows,
}

impl State {
    pub fn new(fleet: FleetId, incarnation: FleetIncarnation) -> Self {
        Self {
            fleet,
            incarnation,
            controller_epoch: ControllerEpoch::default(),
            revision: Revision::default(),
            clusters: BTreeMap::new(),
            routes: Rows::default(),
            topics: Rows::default(),
            slots: Rows::default(),
            retired: BTreeMap::new(),
            sessions: Rows::default(),
            ended_sessions: VecDeque::new(),
            workers: Rows::default(),
            holds: BTreeMap::new(),
            balance: Balance::default(),
            tokens: BTreeMap::new(),
            requests: requests::Requests::default(),
            events: events::Events::default(),
            later: stored::UnknownRows::default(),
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

    pub fn fleet(&self) -> &FleetId {
        &self.fleet
    }

    /// Grows each time the fleet is restored from a backup. Not a count: see `beyond`.
    pub fn incarnation(&self) -> FleetIncarnation {
        self.incarnation
    }

    /// The number of leaderships so far.
    pub fn controller_epoch(&self) -> ControllerEpoch {
        self.controller_epoch
    }

    /// The revision of the last change.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    pub fn clusters(&self) -> &BTreeMap<ClusterName, ClusterConfig> {
        &self.clusters
    }

    pub fn routes(&self) -> &BTreeMap<RouteName, Route> {
        &self.routes
    }

    /// The topics by route and source topic name.
    pub fn topics(&self) -> &BTreeMap<(RouteName, TopicName), Topic> {
        &self.topics
    }

    pub fn slots(&self) -> &BTreeMap<RoutePartition, Slot> {
        &self.slots
    }

    pub fn sessions(&self) -> &BTreeMap<SessionId, Session> {
        &self.sessions
    }

    /// All known workers: those with a session, and those without one that are still remembered.
    pub fn workers(&self) -> &BTreeMap<WorkerId, Worker> {
        &self.workers
    }

    pub fn tokens(&self) -> &BTreeMap<MemberName, Token> {
        &self.tokens
    }

    /// Removed routes whose offsets are not deleted yet.
    pub fn retired(&self) -> &BTreeMap<RouteName, Retired> {
        &self.retired
    }

    /// The stored events, oldest first.
    pub fn events(&self) -> Vec<&Event> {
        self.events.list()
    }

    /// The revision in which a request was applied; `None` if the request is unknown or forgotten.
    pub fn change_of(&self, request: RequestId) -> Option<Revision> {
        self.requests.change_of(request)
    }

    /// The configuration of a route that workers receive.
    pub fn route_config(&self, name: &RouteName) -> Option<RouteConfig> {
        let route = self.routes.get(name)?;
        let settings = &route.settings;
        Some(RouteConfig {
            name: name.clone(),
            fleet: self.fleet.clone(),
            incarnation: route.incarnation,
            offsets_since: route.offsets_since,
            source: self.clusters.get(&settings.source)?.clone(),
            target: self.clusters.get(&settings.target)?.clone(),
            group: settings.group.clone(),
            delivery: settings.delivery,
            engine: settings.engine,
            accept_foreign_offsets: settings.accept_foreign_offsets,
            commit_interval: settings.commit_interval,
            left_out: self.left_out(name),
        })
    }
}
