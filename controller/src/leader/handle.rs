//! The interface of a leader within its process: proposes commands, and reads the table and the leader's observations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLockReadGuard};
use std::time::Duration;

use common::assignment::{Abilities, Phase, Progress, RELEASE_TIMEOUT};
use common::clock::now_ms;
use common::id_ranges::IdRanges;
use common::ids::{Epoch, FleetId, Revision, RouteName, RoutePartition, SessionId, TopicName, WorkerId};
use common::lag::{Basis, Lag};
use common::offset_syncs::OffsetSyncs;
use common::offsets::NextOffset;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::base::config::LeaderConfig;
use super::base::context::{Context, envelope};
use super::base::route_errors::RouteErrors;
use super::base::table_work::TableWork;
use super::base::task_health::{Health, TaskId, TaskName};
use super::groups::{self, SyncResult};
use super::lag::{self, Lags};
use super::observed::Observations;
use super::observed::incidents::{self, Subject};
use super::observed::positions::Reached;
use super::observed::registry::Liveness;
use super::observed::throughput::Copied;
use super::observed::writes::Writes;
use super::topics::notes::Notes;
use super::{purges, schema_ids, schemas, stranded, tombstones, topics};
use crate::command_log::ProposeError;
use crate::compare::transactions::TransactionWatch;
use crate::condition::Condition;
use crate::state::{Command, Envelope, Outcome, PartitionRow, RequestId, State, Topic};
use crate::topology::Topology;

/// The origin of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestContext {
    /// The same for each repetition of a request.
    pub request: RequestId,
    /// For display only.
    pub actor: String,
    /// The address of the actor, if the connection proves who it is.
    pub address: Option<String>,
}

/// Cheap to clone. It may outlive the leader.
#[derive(Clone)]
pub struct LeaderHandle {
    pub(super) context: Context,
    pub(super) observations: Arc<Observations>,
    pub(super) topics: Arc<topics::Results>,
    pub(super) claim_errors: Arc<RouteErrors>,
    pub(super) groups: Arc<groups::Results>,
    pub(super) lags: Arc<Lags>,
    pub(super) purges: Arc<purges::Results>,
    pub(super) schema_ids: schema_ids::Results,
    pub(super) schemas: schemas::Results,
    pub(super) imports: schemas::ImportErrors,
    pub(super) stranded: stranded::Reports,
    pub(super) tombstones: tombstones::Findings,
    pub(super) transactions: Arc<Mutex<TransactionWatch>>,
    work: TableWork,
}

impl LeaderHandle {
    pub(super) fn new(context: Context) -> Self {
        let (observations, topics, claim_errors, groups, lags) = Default::default();
        Self {
            work: context.table_work(),
            purges: Arc::default(),
            transactions: Arc::default(),
            schema_ids: schema_ids::Results::default(),
            schemas: schemas::Results::default(),
            imports: schemas::ImportErrors::default(),
            stranded: stranded::Reports::default(),
            tombstones: tombstones::Findings::default(),
            context,
            observations,
            topics,
            claim_errors,
            groups,
            lags,
        }
    }

    /// Proposes an operator's command under a new request id.
    pub async fn propose(&self, actor: &str, command: Command) -> Result<Outcome, ProposeError> {
        self.context.log.propose(envelope(Some(RequestId(ulid::Ulid::generate())), actor, command)).await
    }

    /// Proposes an operator's command under the client's request id.
    pub async fn propose_request(
        &self,
        request_context: RequestContext,
        command: Command,
    ) -> Result<Outcome, ProposeError> {
        let RequestContext { request, actor, address } = request_context;
        self.context.log.propose(Envelope { address, ..envelope(Some(request), &actor, command) }).await
    }

    /// The liveness of each session.
    pub fn liveness(&self) -> BTreeMap<SessionId, Liveness> {
        self.context.registry.liveness(Instant::now())
    }

    /// Whether a session has applied a snapshot of this revision or a later one.
    pub fn has_applied(&self, session: SessionId, revision: Revision) -> bool {
        self.context.registry.has_applied(session, revision)
    }

    /// The workers that lack an ability.
    pub fn workers_without(&self, ability: impl Fn(Abilities) -> bool) -> Vec<WorkerId> {
        let older = self.context.registry.without(ability);
        let state = self.state();
        older.iter().filter_map(|session| Some(state.sessions().get(session)?.worker.clone())).collect()
    }

    /// For reads of the whole table. All requests share its threads.
    pub(crate) fn table_work(&self) -> TableWork {
        self.work.clone()
    }

    pub fn config(&self) -> LeaderConfig {
        self.context.config
    }

    /// The table. No command is applied while the guard is held, so never hold it across an await.
    pub fn state(&self) -> RwLockReadGuard<'_, State> {
        self.context.log.read()
    }

    /// The phase and the progress of a partition, as its owner last reported them under this epoch. The progress has no offset syncs (see
    /// `reached`) and no incidents.
    pub fn reported(&self, owner: (SessionId, Epoch), partition: &RoutePartition) -> (Option<Phase>, Option<Progress>) {
        self.context.registry.reported(owner, partition)
    }

    /// See `OffsetSyncs::hides_sequences`.
    pub fn routes_with_hidden_sequences(&self, state: &State) -> BTreeSet<RouteName> {
        self.observations.positions.routes_with_hidden_sequences(state)
    }

    /// By source topic, what looks like a schema id in the keys that workers took for binary data.
    pub fn passed_keys(&self, route: &RouteName) -> BTreeMap<TopicName, IdRanges> {
        self.observations.reported_ids.passed_keys(route)
    }

    /// How far a partition is copied and where its copies are, also if it has no owner or its source is lost.
    pub fn reached(&self, partition: &RoutePartition, row: &PartitionRow) -> Option<Reached> {
        self.observations.positions.of(partition, row)
    }

    /// Forgets that for partitions that are gone.
    pub fn prune_reached(&self, state: &State) {
        self.observations.positions.prune(state);
        self.lags.opposite_copies.retain(|id| state.partitions().contains_key(id));
    }

    /// What this leader has seen of the applications that write to a source partition.
    pub fn writes(&self, partition: &RoutePartition, row: &PartitionRow) -> Option<Writes> {
        self.observations.positions.writes(partition, row)
    }

    /// When a worker has last noticed records of other producers in the target of a topic, if that was recently.
    pub fn last_foreign_ms(&self, route: &RouteName, topic: &TopicName) -> Option<i64> {
        self.observations.incidents.last_foreign_ms(route, topic)
    }

    /// When the source of a route last responded to this leader or an earlier one, in milliseconds since the Unix epoch.
    /// For a switched route, the last time before the switch.
    pub fn source_seen_ms(&self, state: &State, name: &RouteName) -> Option<i64> {
        let route = state.routes().get(name)?;
        let observed = if route.switched { None } else { self.observations.positions.source_seen_ms(name) };
        observed.max(route.source_seen.map(|seen| seen.at_ms))
    }

    /// The routes whose partitions wait for their rate limit.
    pub fn rate_limited(&self) -> BTreeSet<RouteName> {
        self.observations.shares.exhausted(Instant::now())
    }

    /// The lag of a partition. `progress` is the last report of its owner, and `is_responsive` says whether that owner is connected.
    pub fn lag(
        &self,
        state: &State,
        partition: &RoutePartition,
        row: &PartitionRow,
        progress: Option<&Progress>,
        is_responsive: bool,
    ) -> Lag {
        let (lag, next_offset) = match progress.filter(|progress| progress.next_offset.is_some()) {
            Some(progress) if is_responsive && !progress.source_silent => (progress.lag(), progress.next_offset),
            _ => {
                let reached = self.reached(partition, row);
                let lag = self.lags.of(partition).or_else(|| Some(reached?.checkpoint().lag()));
                (lag.unwrap_or(Lag::UNKNOWN), reached.map(|reached| reached.next_offset))
            }
        };
        next_offset.map_or(lag, |next_offset| self.without_opposite_copies(state, partition, next_offset, lag))
    }

    /// Reduces the lag after an offset by the copies that the other direction of a rolling switch has written there.
    pub fn without_opposite_copies(
        &self,
        state: &State,
        partition: &RoutePartition,
        from: NextOffset,
        lag: Lag,
    ) -> Lag {
        let Some(opposite) = self.opposite_syncs(state, partition) else { return lag };
        let offsets = from.0..from.0.saturating_add_unsigned(lag.records());
        lag.without(self.lags.opposite_copies.count(partition, offsets, &opposite))
    }

    fn opposite_syncs(&self, state: &State, id: &RoutePartition) -> Option<OffsetSyncs> {
        let route = state.routes().get(&id.route).filter(|route| route.settings.tags_copies)?;
        let own = state.topics().get(&(id.route.clone(), id.topic.clone())).filter(|own| !own.is_source_recreated())?;
        let (source_id, target_id) = own.facts?.ids();
        let topology = Topology::of(state);
        let (other, _) = topology.opposite_routes(&route.settings).find(|&(name, other)| {
            let facts = state.topics().get(&(name.clone(), own.target.clone())).and_then(|topic| topic.facts);
            other.settings.tags_copies && facts.is_some_and(|facts| facts.ids() == (target_id, source_id))
        })?;
        let opposite = RoutePartition { route: other.clone(), topic: own.target.clone(), partition: id.partition };
        self.reached(&opposite, state.partitions().get(&opposite)?)?.offset_syncs
    }

    /// The lag of those partitions of a topic that the table does not contain.
    pub fn lag_beyond(&self, route: &RouteName, name: &TopicName, topic: &Topic) -> Lag {
        if lag::has_more(topic) { self.lags.beyond(route, name) } else { Lag::ZERO }
    }

    /// The lag of each topic that the table does not contain yet, and how certain it is that there are no others. A successful
    /// inspection adds all of them to the table.
    pub fn new_topics(&self, state: &State, route: &RouteName) -> (BTreeMap<TopicName, Lag>, Basis) {
        let is_surveyed = state.routes().get(route).is_none_or(|route| route.surveyed || route.leaving);
        let is_recovery = state.routes().get(route).is_some_and(|route| route.recovers.is_some());
        if is_recovery || is_surveyed && !self.topics.errors.has(route) {
            return (BTreeMap::new(), Basis::Current);
        }
        let (mut topics, basis) = self.lags.all_beyond(route);
        topics.retain(|topic, _| !state.topics().contains_key(&(route.clone(), topic.clone())));
        // Before the first inspection, the table has no topics to rely on.
        (topics, if basis == Basis::LastKnown && !is_surveyed { Basis::Partial } else { basis })
    }

    /// For how long leaders have seen lag in partitions of a route that no worker reports.
    pub fn unreported_lag_time(&self, route: &RouteName) -> Duration {
        self.lags.behind_since(route).map(|since| since.elapsed()).unwrap_or_default()
    }

    /// The recent throughput of a route, per second.
    pub fn throughput(&self, route: &RouteName) -> Option<Copied> {
        self.observations.route_throughput.per_second(route, Instant::now())
    }

    /// The recent throughput of a session, per second.
    pub fn session_throughput(&self, session: SessionId) -> Option<Copied> {
        self.observations.session_throughput.per_second(&session, Instant::now())
    }

    /// The rate of a partition in bytes per second; `None` until shortly after its first report.
    pub fn rate(&self, partition: &RoutePartition) -> Option<u64> {
        self.observations.meters.of(partition).map(|meter| meter.rate)
    }

    /// The rate of each partition in bytes per second.
    pub fn rates(&self) -> BTreeMap<RoutePartition, u64> {
        self.observations.meters.rates()
    }

    /// Whether each route was inspected completely once. Each topic found then has its facts or a reason to wait.
    pub fn topics_ready(&self) -> bool {
        self.state().routes().values().all(|route| route.surveyed)
    }

    /// Waits for `topics_ready`.
    pub async fn wait_for_topics(&self) {
        self.wait_until(|state| state.routes().values().all(|route| route.surveyed)).await;
    }

    /// The releases that take longer than they may, with their duration.
    pub fn overdue_releases(&self) -> BTreeMap<RoutePartition, Duration> {
        self.observations.releases.overdue(Instant::now(), RELEASE_TIMEOUT)
    }

    /// The workers that restart repeatedly.
    pub fn flapping(&self) -> Vec<WorkerId> {
        self.observations.quick_returns.flapping(Instant::now())
    }

    /// The workers of other fleets that try to register, with their fleets.
    pub fn foreign_workers(&self) -> BTreeMap<WorkerId, FleetId> {
        self.observations.foreign_workers.all(Instant::now())
    }

    /// The consumer groups whose offsets are kept at the target, by route.
    pub fn groups(&self) -> BTreeMap<RouteName, SyncResult> {
        self.groups.all()
    }

    /// The current error of each route in the inspection of its topics. For a removed route, in the deletion of its offsets.
    pub fn topic_errors(&self) -> BTreeMap<RouteName, kafka_core::error::Error> {
        self.topics.errors.all()
    }

    /// The target topics that keep records which their sources have purged.
    pub fn purge_conditions(&self) -> Vec<Condition> {
        self.purges.conditions.lock().values().flatten().cloned().collect()
    }

    /// The current error of each route that cannot look for purges.
    pub fn purge_errors(&self) -> BTreeMap<RouteName, kafka_core::error::Error> {
        self.purges.errors.all()
    }

    /// How far this leader has followed the purges of a route's source.
    pub(crate) fn purged(&self, state: &State, route: &RouteName) -> purges::Purged {
        let key = state.routes().get(route).map(|row| (route.clone(), row.incarnation));
        key.and_then(|key| self.purges.purged.lock().get(&key).cloned()).unwrap_or_default()
    }

    /// Starts a sync of a route's groups now, and waits for one that succeeds. `None` if the route syncs no groups, or
    /// its task has failed. The caller must limit the wait.
    pub async fn sync_groups(&self, route: &RouteName) -> Option<SyncResult> {
        // In a rolling switch, the other route can be the one that syncs the groups.
        let partner = self.state().rolling_partner(route).cloned();
        let of_partner = async { self.groups.refresh(partner.as_ref()?).await };
        tokio::join!(self.groups.refresh(route), of_partner).0
    }

    /// Starts a sync of each route that prepares a move of these groups, and waits for their verdicts. Keep the order
    /// until the table has the new homes. `None` while one of the groups has another order.
    pub async fn order_move(
        &self,
        request: &groups::Move,
        names: &BTreeSet<String>,
        routes: &BTreeSet<RouteName>,
        timeout: Duration,
    ) -> Option<Arc<groups::Order>> {
        self.groups.order(request, names, routes, timeout).await
    }

    /// Reads the lag of a route's partitions that no worker reports. The caller must limit the wait.
    pub async fn read_lag(&self, route: &RouteName) {
        self.lags.reads.refresh(route).await;
    }

    /// The health of each route's tasks.
    pub fn tasks(&self) -> BTreeMap<TaskId, Health> {
        self.context.health.all()
    }

    /// Adds an entry to `tasks`, until the result is dropped.
    pub(crate) fn register_task(&self, task: TaskName, route: &RouteName) -> Arc<Mutex<Health>> {
        self.context.health.open(task, route)
    }

    /// Scans for stranded records and checks of switches share it, so a failback need not watch a transaction again.
    pub fn transactions(&self) -> &Mutex<TransactionWatch> {
        &self.transactions
    }

    /// The last scans for stranded records.
    pub fn stranded(&self) -> &stranded::Reports {
        &self.stranded
    }

    /// Why the left imports of each route have not ended.
    pub fn import_errors(&self) -> &schemas::ImportErrors {
        &self.imports
    }

    /// The last pass over the schemas of each route.
    pub fn schemas(&self) -> &schemas::Results {
        &self.schemas
    }

    pub fn schema_ids(&self) -> &schema_ids::Results {
        &self.schema_ids
    }

    /// The topics whose tombstones were not copied in time.
    pub fn tombstones(&self) -> &tombstones::Findings {
        &self.tombstones
    }

    /// The notes of the last inspection of each route.
    pub fn topic_notes(&self) -> BTreeMap<RouteName, Notes> {
        self.topics.notes.all()
    }

    /// Refreshes the conditions of a route whose inspections fail. The next successful one replaces them.
    pub fn note_uninspected(&self, route: &RouteName, conditions: Vec<Condition>) {
        if self.topics.errors.has(route) {
            self.topics.notes.refresh(route, conditions);
        }
    }

    /// How many foreign or lost records workers have noticed at target topics recently.
    pub fn incidents(&self, state: &State) -> BTreeMap<Subject, u64> {
        self.observations.incidents.recent(state, now_ms())
    }

    /// Ends the report of a topic's lost records, because they are copied again.
    pub fn forget_lost_records(&self, route: &RouteName, topic: &TopicName) {
        self.observations.incidents.forget(incidents::Kind::Lost, route, topic);
    }

    /// Ends the report of other producers' records, because they were deleted with the target topic.
    pub fn forget_foreign_records(&self, route: &RouteName, topic: &TopicName) {
        self.observations.incidents.forget(incidents::Kind::Foreign, route, topic);
    }

    /// The current error of each route in claiming the partitions of lost workers.
    pub fn claim_errors(&self) -> BTreeMap<RouteName, kafka_core::error::Error> {
        self.claim_errors.all()
    }

    /// The current error of each route in keeping consumer groups at the target.
    pub fn group_errors(&self) -> BTreeMap<RouteName, kafka_core::error::Error> {
        self.groups.errors.all()
    }

    /// Releases all partitions of a session, and waits until it owns none. The caller must limit the wait.
    pub async fn drain(&self, session: SessionId) -> Result<(), ProposeError> {
        self.propose("drain", Command::DrainSession { session }).await?;
        let owns = |state: &State| {
            let mut owners = state.partitions().values().filter_map(|row| row.assignment.owner());
            owners.any(|(owner, _)| owner == session)
        };
        self.wait_until(|state| !owns(state)).await;
        Ok(())
    }

    /// Waits until the table meets a condition. Only commands for which `Command::is_news` holds cause a check.
    pub async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        let mut revisions = self.context.log.revisions();
        while !condition(&self.state()) {
            if revisions.changed().await.is_err() {
                return;
            }
        }
    }

    /// Changes with the table, except for commands that need no reaction.
    pub fn revisions(&self) -> watch::Receiver<Revision> {
        self.context.log.revisions()
    }

    /// Changes when a session connects, disconnects, or reports another inventory.
    pub fn inventories(&self) -> watch::Receiver<u64> {
        self.context.registry.changes()
    }

    /// Changes when progress is reported.
    pub fn reports(&self) -> watch::Receiver<u64> {
        self.context.registry.reports()
    }
}
