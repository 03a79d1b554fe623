//! What a user in the same process sees of a leader: commands in, state out.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLockReadGuard};
use std::time::Duration;

use common::assignment::{Abilities, Phase, Progress, RELEASE_TIMEOUT};
use common::ids::{Epoch, FleetId, Revision, RouteName, RoutePartition, SessionId, TopicName, WorkerId};
use common::lag::{Basis, Lag};
use tokio::sync::watch;
use tokio::time::Instant;

use super::base::command_log::ProposeError;
use super::base::config::LeaderConfig;
use super::base::context::{Context, envelope, now_ms};
use super::base::route_errors::RouteErrors;
use super::base::table_work::TableWork;
use super::groups::{self, SyncResult};
use super::lag::{self, Lags};
use super::observed::Observations;
use super::observed::incidents::Subject;
use super::observed::registry::Liveness;
use super::observed::throughput::Copied;
use super::topics;
use super::topics::notes::Notes;
use crate::state::{Command, Envelope, Outcome, RequestId, State, Topic};

/// The origin of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Asked {
    /// The same for each repetition of a request.
    pub request: RequestId,
    /// For display only.
    pub actor: String,
    /// The address of the actor, if the connection proves who it is.
    pub address: Option<String>,
}

/// A leader, seen from the same process. Cheap to clone; outlives the leader harmlessly.
#[derive(Clone)]
pub struct LeaderHandle {
    pub(super) context: Context,
    pub(super) observations: Arc<Observations>,
    pub(super) topics: Arc<topics::Results>,
    pub(super) claim_errors: Arc<RouteErrors>,
    pub(super) groups: Arc<groups::Results>,
    pub(super) lags: Arc<Lags>,
    work: TableWork,
}

impl LeaderHandle {
    pub(super) fn new(context: Context) -> Self {
        let (observations, topics, claim_errors, groups, lags) = Default::default();
        Self { work: context.table_work(), context, observations, topics, claim_errors, groups, lags }
    }

    /// Proposes an operator's command under a request id of its own.
    pub async fn propose(&self, actor: &str, command: Command) -> Result<Outcome, ProposeError> {
        self.context.log.propose(envelope(Some(RequestId(ulid::Ulid::generate())), actor, command)).await
    }

    /// Proposes an operator's command under the request id that the operator's tool gave it.
    pub async fn propose_request(&self, asked: Asked, command: Command) -> Result<Outcome, ProposeError> {
        let Asked { request, actor, address } = asked;
        self.context.log.propose(Envelope { address, ..envelope(Some(request), &actor, command) }).await
    }

    /// How alive each session looks.
    pub fn liveness(&self) -> BTreeMap<SessionId, Liveness> {
        self.context.registry.liveness(Instant::now())
    }

    /// The workers that lack an ability.
    pub fn workers_without(&self, ability: fn(Abilities) -> bool) -> Vec<WorkerId> {
        let older = self.context.registry.without(ability);
        let state = self.state();
        older.iter().filter_map(|session| Some(state.sessions().get(session)?.worker.clone())).collect()
    }

    /// Rounds over the whole table.
    pub(crate) fn table_work(&self) -> TableWork {
        self.work.clone()
    }

    /// How the leader times its work.
    pub fn config(&self) -> LeaderConfig {
        self.context.config
    }

    /// The table. Hold it for a moment only, never over an await: nothing is applied meanwhile.
    pub fn state(&self) -> RwLockReadGuard<'_, State> {
        self.context.log.read()
    }

    /// In which phase a partition is and how far, as its owner last reported of what it was granted.
    pub fn reported(&self, owner: (SessionId, Epoch), partition: &RoutePartition) -> (Option<Phase>, Option<Progress>) {
        self.context.registry.reported(owner, partition)
    }

    /// How far behind a partition is of which its owner, if it has one, last reported `progress`; `is_heard` says whether that
    /// owner is still heard.
    pub fn lag(&self, partition: &RoutePartition, progress: Option<&Progress>, is_heard: bool) -> Lag {
        match progress.filter(|progress| progress.next_offset.is_some()) {
            Some(progress) if is_heard => progress.lag(),
            reported => {
                let last_known =
                    || reported.map_or(Lag::UNKNOWN, |reported| reported.lag() + Lag::new(0, Basis::LastKnown));
                self.lags.of(partition).unwrap_or_else(last_known)
            }
        }
    }

    /// How far behind are a topic's partitions that the table does not have.
    pub fn lag_beyond(&self, route: &RouteName, name: &TopicName, topic: &Topic) -> Lag {
        if lag::has_more(topic) { self.lags.beyond(route, name) } else { Lag::ZERO }
    }

    /// A route's topics that the table does not have yet with their lags, and how sure it is that there are no others. A look at
    /// the topics that succeeds puts all of them into the table.
    pub fn new_topics(&self, state: &State, route: &RouteName) -> (BTreeMap<TopicName, Lag>, Basis) {
        let is_surveyed = state.routes().get(route).is_none_or(|route| route.surveyed || route.leaving);
        if is_surveyed && !self.topics.errors.has(route) {
            return (BTreeMap::new(), Basis::Current);
        }
        let (mut topics, basis) = self.lags.all_beyond(route);
        topics.retain(|topic, _| !state.topics().contains_key(&(route.clone(), topic.clone())));
        // Of a route that was never looked at the table has no topics to rely on.
        (topics, if basis == Basis::LastKnown && !is_surveyed { Basis::Partial } else { basis })
    }

    /// How long records of a route have been waiting, as far as this leader has seen, in partitions that no worker reports.
    pub fn unreported_lag_time(&self, route: &RouteName) -> Duration {
        self.lags.behind_since(route).map(|since| since.elapsed()).unwrap_or_default()
    }

    /// What the workers have copied of a route per second lately.
    pub fn throughput(&self, route: &RouteName) -> Option<Copied> {
        self.observations.throughput.per_second(route, Instant::now())
    }

    /// What a partition brings, in bytes a second; known a while after it was first reported.
    pub fn rate(&self, partition: &RoutePartition) -> Option<u64> {
        self.observations.meters.of(partition).map(|meter| meter.rate)
    }

    /// What each partition brings, in bytes a second.
    pub fn rates(&self) -> BTreeMap<RoutePartition, u64> {
        self.observations.meters.rates()
    }

    /// Whether the first complete look at the source of every route is in the table: each topic found then has its
    /// facts or a reason to wait.
    pub fn topics_ready(&self) -> bool {
        self.state().routes().values().all(|route| route.surveyed)
    }

    /// Waits for `topics_ready`.
    pub async fn wait_for_topics(&self) {
        self.wait_until(|state| state.routes().values().all(|route| route.surveyed)).await;
    }

    /// The partitions that were to be given back longer than a release takes ago, and how long.
    pub fn overdue_releases(&self) -> BTreeMap<RoutePartition, Duration> {
        self.observations.releases.overdue(Instant::now(), RELEASE_TIMEOUT)
    }

    /// The workers that start anew again and again.
    pub fn flapping(&self) -> Vec<WorkerId> {
        self.observations.quick_returns.flapping(Instant::now())
    }

    /// The workers that ask to join and copy for another fleet, and for which.
    pub fn foreign_workers(&self) -> BTreeMap<WorkerId, FleetId> {
        self.observations.foreign_workers.all(Instant::now())
    }

    /// The consumer groups whose offsets are kept at the target, by route.
    pub fn groups(&self) -> BTreeMap<RouteName, SyncResult> {
        self.groups.all()
    }

    /// What fails at a route's clusters, for the routes where something does: the look at its topics, or, of a removed
    /// route, the deletion of its offsets. What was known goes on.
    pub fn topic_errors(&self) -> BTreeMap<RouteName, kafka::error::Error> {
        self.topics.errors.all()
    }

    /// What the last look at each route's topics found for people to know.
    pub fn topic_notes(&self) -> BTreeMap<RouteName, Notes> {
        self.topics.notes.all()
    }

    /// How many foreign or lost records workers have noticed at target topics recently.
    pub fn incidents(&self, state: &State) -> BTreeMap<Subject, u64> {
        self.observations.incidents.recent(state, now_ms())
    }

    /// Why partitions of a route that lost their owner can't be claimed, for the routes where they can't.
    pub fn claim_errors(&self) -> BTreeMap<RouteName, kafka::error::Error> {
        self.claim_errors.all()
    }

    /// Why the offsets of consumer groups cannot be kept at the target, for the routes where they cannot.
    pub fn group_errors(&self) -> BTreeMap<RouteName, kafka::error::Error> {
        self.groups.errors.all()
    }

    /// Takes everything back from a session and waits until nothing more can be written by it, or it is gone. Bound
    /// the wait from outside.
    pub async fn drain(&self, session: SessionId) -> Result<(), ProposeError> {
        self.propose("drain", Command::DrainSession { session }).await?;
        let owns = |state: &State| {
            let mut owners = state.slots().values().filter_map(|slot| slot.life.owner());
            owners.any(|(owner, _)| owner == session)
        };
        self.wait_until(|state| !owns(state)).await;
        Ok(())
    }

    /// Waits until the table fulfils a condition. What `Command::is_news` leaves out is seen with the next change.
    pub async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        let mut revisions = self.context.log.revisions();
        while !condition(&self.state()) {
            if revisions.changed().await.is_err() {
                return;
            }
        }
    }

    /// Changes when the table does, as far as anything may follow from it.
    pub fn revisions(&self) -> watch::Receiver<Revision> {
        self.context.log.revisions()
    }

    /// Changes when a session comes, goes, or reports another inventory.
    pub fn inventories(&self) -> watch::Receiver<u64> {
        self.context.registry.changes()
    }

    /// Changes when progress is reported.
    pub fn reports(&self) -> watch::Receiver<u64> {
        self.context.registry.reports()
    }
}
