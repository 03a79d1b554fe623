//! What all requests share: the current leader, the caller, and the validation of their fields.

mod certificates;
mod current_leader;
mod history;
pub(crate) mod page;
pub(crate) mod parse;
pub(crate) mod reachability;
pub(crate) mod releases;
pub(crate) mod rolling;
pub(crate) mod switches;

use std::sync::Arc;
use std::time::Duration;

use common::clock::now_ms;
use futures_util::{StreamExt, TryStreamExt, stream};
use leader::base::errors::RequestError;
use leader::clusters::ClusterAccess;
use leader::clusters::probes::Probes;
use leader::{Checker, RequestContext};
use model::table::{Command, Effect, Outcome, RequestId, State};
use proto::v1;
use raft::RaftNode;
use tls::{Member, Peer, Who};
use tokio::time::timeout;

use certificates::Certificates;

pub use current_leader::{CurrentLeader, Leadership};

/// How long a request waits for a leadership that is starting on this node.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) const NO_TOKEN: &str = "the token is not valid: it was revoked, has expired, or is incomplete";

/// What a request can use: Raft, the leadership on this node, clients for Kafka, and its caller. Cheap to clone.
#[derive(Clone)]
pub struct Server {
    pub(crate) node: u64,
    pub(crate) raft: RaftNode,
    pub(crate) current_leader: CurrentLeader,
    pub(crate) probes: Probes,
    pub(crate) certificates: Certificates,
    /// Held from the check of a drain to its change, so that two drains cannot each rely on the other's worker.
    pub(crate) drains: Arc<tokio::sync::Mutex<()>>,
    /// Who sends the requests, if the connection proves it.
    pub(crate) caller: Option<Caller>,
    /// The leadership that a quorum has confirmed during this request.
    confirmed: Option<Leadership>,
}

/// The owner of a certificate or a token.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) member: Member,
    pub(crate) address: String,
    /// The hash of the token, if it uses one.
    pub(crate) token: Option<Vec<u8>>,
}

impl Server {
    /// The services of a node.
    pub fn new(node: u64, raft: RaftNode, current_leader: CurrentLeader, clusters: Arc<dyn ClusterAccess>) -> Self {
        Self {
            node,
            raft,
            current_leader,
            probes: Probes::new(clusters),
            certificates: Certificates::default(),
            drains: Arc::default(),
            caller: None,
            confirmed: None,
        }
    }

    /// The same for one request, with its caller and its own clients for Kafka.
    pub(crate) fn for_request(&self, peer: Option<&Peer>) -> Self {
        let caller = peer.and_then(|Peer { address, who, .. }| {
            let (member, token) = match who {
                Who::Member { member, .. } => (member.clone(), None),
                Who::Token { member, hash } => (member.clone(), Some(hash.clone())),
                _ => return None,
            };
            Some(Caller { member, address: address.map(|address| address.to_string()).unwrap_or_default(), token })
        });
        Self { caller, probes: self.probes.with_new_clients(), ..self.clone() }
    }

    /// Replaces what the client says about itself by what the connection proves.
    pub(crate) fn signed(&self, context: RequestContext) -> RequestContext {
        match self.caller.clone() {
            Some(Caller { member, address, token }) => {
                // A token can have the name of a certificate.
                let actor = if token.is_some() { format!("{member} (token)") } else { member.to_string() };
                RequestContext { actor, address: Some(address), ..context }
            }
            None => context,
        }
    }

    /// How long the caller's token remains valid: no time if it was revoked since the request began. `None` without a token.
    pub(crate) fn token_left(&self, state: &State) -> Option<Duration> {
        let hash = self.caller.as_ref()?.token.as_ref()?;
        let token = state.tokens().values().find(|token| token.hash == *hash);
        let left_ms = token.map_or(0, |token| token.expires_ms - now_ms());
        Some(Duration::from_millis(u64::try_from(left_ms).unwrap_or(0)))
    }

    /// The current leadership on this node. Waits briefly for one that is starting.
    pub(crate) async fn leading(&self) -> Result<Leadership, RequestError> {
        let mut current_leader = self.current_leader.changes();
        let max_wait = if self.raft_status().leads.is_some() { LEADER_TIMEOUT } else { Duration::ZERO };
        let started = timeout(max_wait, current_leader.wait_for(Option::is_some)).await;
        let leading = started.ok().and_then(|started| started.ok().and_then(|leading| leading.clone()));
        leading.ok_or_else(|| RequestError::NotLeading(self.why_not_leading()))
    }

    /// The current leadership, confirmed by a quorum for a linearizable read.
    pub(crate) async fn confirmed(&self) -> Result<Leadership, RequestError> {
        if let Some(leading) = self.confirmed.clone().filter(|leading| !leading.over.is_cancelled()) {
            return Ok(leading);
        }
        let leading = self.leading().await?;
        match self.raft.linearize().await {
            Ok(()) if !leading.over.is_cancelled() => Ok(leading),
            _ => Err(RequestError::NotLeading(self.why_not_leading())),
        }
    }

    /// The same for one request with several reads. Each confirmation takes a round trip to another controller.
    pub(crate) async fn confirmed_once(&self) -> Result<Self, RequestError> {
        Ok(Self { confirmed: Some(self.confirmed().await?), ..self.clone() })
    }

    /// Like `confirmed_once`. A command sends such a request for each of its routes, so they share their clients for Kafka.
    pub(crate) async fn for_switch(&self) -> Result<Self, RequestError> {
        Ok(Self { probes: self.probes.with_recent_clients(), ..self.confirmed_once().await? })
    }

    /// The context for checks, after a quorum has confirmed the leadership.
    pub(crate) async fn checker(&self) -> Result<Checker, RequestError> {
        Ok(Checker { handle: self.confirmed().await?.handle, probes: self.probes.clone() })
    }

    /// Reads the whole table outside of the runtime's threads.
    pub(crate) async fn read_table<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Leadership) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let leading = self.confirmed().await?;
        Ok(leading.handle.table_work().run(move || read(&leading)).await)
    }

    pub(crate) async fn change(
        &self,
        context: RequestContext,
        command: Command,
        notes: Vec<String>,
    ) -> Result<v1::ChangeReply, RequestError> {
        let Leadership { handle, .. } = self.leading().await?;
        let context = self.signed(context);
        let outcome = handle.propose_request(context, command).await?;
        Ok(v1::ChangeReply { notes, ..change_reply(&outcome) })
    }

    /// Proposes further commands of a request concurrently, each under a new request id.
    pub(crate) async fn change_all(
        &self,
        context: &RequestContext,
        commands: Vec<Command>,
    ) -> Result<(), RequestError> {
        /// Leaves room in the queue of proposals for the leader's own.
        const IN_FLIGHT_MAX: usize = 64;
        let changes = stream::iter(commands).map(|command| {
            self.change(
                RequestContext { request: RequestId(ulid::Ulid::generate()), ..context.clone() },
                command,
                Vec::new(),
            )
        });
        changes.buffer_unordered(IN_FLIGHT_MAX).map_ok(drop).try_collect().await
    }

    /// The reply to a repeated request that was applied before. A handler needs it only if it would otherwise propose
    /// another command, or repeat an effect outside the table. `respond_to_change` covers the checks of all handlers.
    pub(crate) async fn repeated(&self, context: &RequestContext) -> Result<Option<v1::ChangeReply>, RequestError> {
        let handle = self.leading().await?.handle;
        Ok(handle.state().outcome_of(context.request).as_ref().map(change_reply))
    }

    pub(crate) fn raft_status(&self) -> raft::RaftStatus {
        self.raft.status().borrow().clone()
    }

    /// The address of the leader, if it is another node. On a removed node, the address of a member.
    pub(crate) fn other_leader(&self) -> Option<String> {
        let status = self.raft_status();
        let leader = status.leader.filter(|(node, _)| *node != self.node).map(|(_, address)| address);
        leader.or(status.referral)
    }

    pub(crate) fn why_not_leading(&self) -> String {
        let status = self.raft_status();
        match (status.leader, status.trouble) {
            (Some((node, address)), _) if node != self.node => {
                format!("this controller does not lead; controller {node} at {address} leads")
            }
            (_, Some(trouble)) => format!("this controller does not lead: {trouble}"),
            (Some(_), None) => "no quorum confirms that this controller leads".to_owned(),
            (None, None) => "no controller leads now; an election is running".to_owned(),
        }
    }
}

fn change_reply(outcome: &Outcome) -> v1::ChangeReply {
    v1::ChangeReply { revision: outcome.revision.0, existed: outcome.effect == Effect::Exists, ..Default::default() }
}
