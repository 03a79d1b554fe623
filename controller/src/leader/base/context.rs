//! What every part of a leader shares.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use common::assignment::Renewal;
use common::blocking::Blocking;
use common::ids::SessionId;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::warn;

use super::command_log::{CommandLog, ProposeError};
use super::config::LeaderConfig;
use super::route_errors::RouteErrors;
use super::table_work::TableWork;
use super::tasks::End;
use crate::leader::assignment::traffic;
use crate::leader::groups::Groups;
use crate::leader::lag::Lags;
use crate::leader::observed::foreign_workers::ForeignWorkers;
use crate::leader::observed::incidents::Incidents;
use crate::leader::observed::meters::Meters;
use crate::leader::observed::previous_assignments::PreviousAssignments;
use crate::leader::observed::quick_returns::QuickReturns;
use crate::leader::observed::registry::Registry;
use crate::leader::observed::releases::Releases;
use crate::leader::observed::throughput::Throughput;
use crate::leader::sessions::worker_events::WorkerEvents;
use crate::leader::topics;
use crate::state::{Command, Envelope, Outcome, RequestId};

/// What every part of a leader shares. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Context {
    pub log: Arc<dyn CommandLog>,
    pub registry: Arc<Registry>,
    pub config: LeaderConfig,
    pub quick_returns: Arc<QuickReturns>,
    pub previous_assignments: Arc<PreviousAssignments>,
    pub foreign_workers: Arc<ForeignWorkers>,
    pub releases: Arc<Releases>,
    /// Reports of records that workers copy again.
    pub worker_events: Arc<WorkerEvents>,
    pub incidents: Arc<Incidents>,
    /// What fails at a route's clusters in looking at its topics, or in deleting what it left behind.
    pub topic_errors: Arc<RouteErrors>,
    /// The same in claiming its partitions.
    pub claim_errors: Arc<RouteErrors>,
    /// The same in keeping consumer groups at the target.
    pub group_errors: Arc<RouteErrors>,
    /// What looks at the topics found for people to know.
    pub topic_notes: Arc<topics::notes::TopicNotes>,
    /// Under which session the leader itself claims.
    pub session: SessionId,
    pub meters: Arc<Meters>,
    pub throughput: Arc<Throughput>,
    /// How far behind is what no worker reports.
    pub lags: Arc<Lags>,
    /// The consumer groups whose offsets are kept at the target.
    pub groups: Arc<Groups>,
    /// Held by whoever places what a leaving worker had: of hundreds that leave at once, not each is to plan the whole table.
    pub leaving: Arc<Mutex<()>>,
    blocking: Arc<dyn Blocking>,
}

/// How often progress is reported. For people to see, and for rates over tens of seconds: what is to be acted upon comes at
/// once, with an inventory.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);
/// In a fleet of more sessions each reports more seldom: with twice as many half as often, so that the leader is as busy with
/// a large one.
const PROGRESS_SESSIONS: u32 = 100;

/// Who proposes what nobody asked for.
const ACTOR: &str = "leader";

impl Context {
    /// `blocking` is where what takes long is done.
    pub fn new(log: Arc<dyn CommandLog>, blocking: Arc<dyn Blocking>, config: LeaderConfig) -> Self {
        Self {
            log,
            registry: Arc::default(),
            config,
            quick_returns: Arc::default(),
            previous_assignments: Arc::default(),
            foreign_workers: Arc::default(),
            releases: Arc::default(),
            worker_events: Arc::default(),
            incidents: Arc::default(),
            topic_errors: Arc::default(),
            topic_notes: Arc::default(),
            claim_errors: Arc::default(),
            group_errors: Arc::default(),
            session: SessionId::generate(),
            meters: Arc::default(),
            throughput: Arc::default(),
            lags: Arc::default(),
            groups: Arc::default(),
            leaving: Arc::default(),
            blocking,
        }
    }

    /// One loop's rounds over the whole table.
    pub fn table_work(&self) -> TableWork {
        TableWork::new(self.blocking.clone())
    }

    /// The sessions that can't be heard.
    pub fn missing(&self) -> BTreeSet<SessionId> {
        self.registry.missing(Instant::now(), self.config.missing_after())
    }

    /// The answer to a heartbeat.
    pub fn renewal(&self, heartbeat: u64) -> Renewal {
        let LeaderConfig { heartbeat: every, lease, .. } = self.config;
        let progress_every = PROGRESS_EVERY * self.registry.registered().div_ceil(PROGRESS_SESSIONS).max(1);
        // A look at rates without news would measure nothing.
        let progress_every = progress_every.min(traffic::CHECK_INTERVAL);
        Renewal { heartbeat, every, progress_every, lease, controllers: self.log.controllers() }
    }

    /// Proposes on the leader's own behalf: safe to repeat by the command's own checks.
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        self.log.propose(envelope(None, ACTOR, command)).await
    }

    /// The same, where the only thing left to do about a failure is to say so: what is still true is proposed again by
    /// the next round. `Err` when the leadership is over.
    pub async fn propose_or_log(&self, command: Command) -> Result<Option<Outcome>, End> {
        match self.propose(command).await {
            Ok(outcome) => Ok(Some(outcome)),
            Err(ProposeError::NotLeader) => Err(End::NotLeader),
            Err(error) => {
                warn!(%error, "a proposal failed");
                Ok(None)
            }
        }
    }
}

/// Wraps a command.
pub(crate) fn envelope(request: Option<RequestId>, actor: &str, command: Command) -> Envelope {
    Envelope { request, actor: actor.to_owned(), address: None, time_ms: now_ms(), command }
}

/// The wall clock, in milliseconds since the Unix epoch; for display only.
pub fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
