//! What nearly every task of a leader needs: the log, the configuration and the connected workers. A task takes anything else as
//! a parameter.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::assignment::Renewal;
use common::blocking::Blocking;
use common::clock::now_ms;
use common::ids::SessionId;
use model::command_log::{CommandLog, ProposeError};
use model::table::{Command, Envelope, Outcome, RequestId};
use tokio::time::Instant;
use tracing::warn;

use super::config::LeaderConfig;
use super::table_work::TableWork;
use super::tasks::End;
use crate::observed::meters;
use crate::observed::sessions::Sessions;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Context {
    pub log: Arc<dyn CommandLog>,
    pub config: LeaderConfig,
    pub sessions: Arc<Sessions>,
    /// The session of the leader's own claims.
    pub session: SessionId,
    blocking: Arc<dyn Blocking>,
}

/// How often workers report progress. It serves display and rates. What needs a reaction comes at once, in an inventory.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);
/// The number of sessions for each step of the report interval. A step adds `PROGRESS_EVERY`, which limits the load on
/// the leader.
const PROGRESS_SESSIONS: u32 = 100;

/// The actor of the leader's own commands.
const ACTOR: &str = "leader";

impl Context {
    pub fn new(log: Arc<dyn CommandLog>, blocking: Arc<dyn Blocking>, config: LeaderConfig) -> Self {
        Self { log, config, sessions: Arc::default(), session: SessionId::generate(), blocking }
    }

    /// Threads for a task that works on the whole table.
    pub fn table_work(&self) -> TableWork {
        TableWork::new(self.blocking.clone())
    }

    /// The sessions that are disconnected or silent.
    pub fn missing(&self) -> BTreeSet<SessionId> {
        self.sessions.missing(Instant::now(), self.config.missing_after())
    }

    /// The response to a heartbeat.
    pub fn renewal(&self, heartbeat: u64) -> Renewal {
        let LeaderConfig { heartbeat: every, lease, .. } = self.config;
        let progress_every = PROGRESS_EVERY * self.sessions.registered().div_ceil(PROGRESS_SESSIONS).max(1);
        // Each measurement of rates needs a new report.
        let progress_every = progress_every.min(meters::INTERVAL);
        Renewal {
            heartbeat,
            every,
            progress_every,
            lease,
            controllers: self.log.controllers(),
            shares: BTreeMap::new(),
            sent_ms: now_ms(),
        }
    }

    /// Proposes a command of the leader. The checks of such commands make them safe to repeat.
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        self.log.propose(own_envelope(command)).await
    }

    /// Like `propose`, but only logs a failure, because the next round proposes again. `Err` if the leadership has ended.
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

/// Wraps a command of the leader itself.
pub fn own_envelope(command: Command) -> Envelope {
    envelope(None, ACTOR, command)
}

/// Wraps a command.
pub(crate) fn envelope(request: Option<RequestId>, actor: &str, command: Command) -> Envelope {
    Envelope { request, actor: actor.to_owned(), address: None, time_ms: now_ms(), command }
}
