//! The gRPC services for operators and workers. They validate requests; the table and the leader decide and act.
//!
//! ```text
//!  a change --parse--> Command --LeaderHandle::propose_request--> Outcome ----> ChangeReply
//!  a read   --parse--> RaftNode::linearize --> table, board --view--> rows ---> …Reply
//!  an error ---------------------------------------------- errors ------------> status, with the leader's address
//!
//!  a worker's stream <--fleet--> LeaderLink of the current leader
//! ```
//!
//! Defines which requests are refused and what clients see. Stores nothing, and ends each stream when its leadership
//! ends.
//!
//! Reads are linearizable: only a leader whose barrier entry is committed answers, after a quorum has confirmed it. So
//! a read sees every change that was answered before.

pub(crate) mod access;
#[cfg(test)]
mod access_test;
mod admin;
pub(crate) mod answers;
#[cfg(test)]
mod api_test;
mod certificates;
#[cfg(test)]
mod controllers_test;
mod errors;
pub(crate) mod figures;
#[cfg(test)]
mod figures_test;
mod fleet;
mod history;
#[cfg(test)]
mod incidents_test;
#[cfg(test)]
mod lag_test;
mod page;
mod parse;
mod probes;
#[cfg(test)]
mod rebalance_test;
mod releases;
#[cfg(test)]
mod routes_test;
mod seat;
#[cfg(test)]
mod served_test;
pub(crate) mod view;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use proto::v1::admin_server::AdminServer;
use proto::v1::fleet_server::FleetServer;
use proto::{MESSAGE_BYTES_MAX, v1};
use tls::{Member, Peer, Who, token};
use tokio::time::timeout;
use tonic::{Response, Status};

use crate::leader::topics::ClusterAccess;
use crate::leader::{Asked, now_ms};
use crate::raft::RaftNode;
use crate::state::stored::format_of;
use crate::state::{Command, Effect, State};
use certificates::Certificates;
use errors::ApiError;
use probes::Probes;

pub use admin::check_new_route;
pub use seat::{Leading, Seat};

/// How long a request waits for a leadership that is starting on this node.
const LEADER_PATIENCE: Duration = Duration::from_secs(1);

const NO_TOKEN: &str = "the token is not valid: it was revoked, has expired, or is incomplete";

/// The maximum size of an operator's request. It becomes part of a log entry.
const REQUEST_BYTES_MAX: usize = 256 * 1024;

/// The shared state of the services. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    node: u64,
    raft: RaftNode,
    seat: Seat,
    probes: Probes,
    certificates: Certificates,
    /// Who sends the requests, if the connection proves it.
    caller: Option<Caller>,
}

/// The owner of a certificate or a token.
#[derive(Clone)]
struct Caller {
    member: Member,
    address: String,
    /// The hash of the token, if it uses one.
    token: Option<Vec<u8>>,
}

impl Api {
    /// The services of a node.
    pub fn new(node: u64, raft: RaftNode, seat: Seat, clusters: Arc<dyn ClusterAccess>) -> Self {
        Self { node, raft, seat, probes: Probes::new(clusters), certificates: Certificates::default(), caller: None }
    }

    /// The same for the requests of one connection.
    fn of(&self, peer: Option<&Peer>) -> Self {
        let caller = peer.and_then(|Peer { address, who, .. }| {
            let (member, token) = match who {
                Who::Member { member, .. } => (member.clone(), None),
                Who::Token { member, hash } => (member.clone(), Some(hash.clone())),
                _ => return None,
            };
            Some(Caller { member, address: address.map(|address| address.to_string()).unwrap_or_default(), token })
        });
        Self { caller, ..self.clone() }
    }

    /// Replaces what the client says about itself by what the connection proves.
    fn signed(&self, asked: Asked) -> Asked {
        match self.caller.clone() {
            Some(Caller { member, address, token }) => {
                // A token can have the name of a certificate.
                let actor = if token.is_some() { format!("{member} (token)") } else { member.to_string() };
                Asked { actor, address: Some(address), ..asked }
            }
            None => asked,
        }
    }

    /// How long the caller's token remains valid: no time if it was revoked since the request began. `None` without a token.
    fn token_left(&self, state: &State) -> Option<Duration> {
        let hash = self.caller.as_ref()?.token.as_ref()?;
        let token = state.tokens().values().find(|token| token.hash == *hash);
        let left_ms = token.map_or(0, |token| token.expires_ms - now_ms());
        Some(Duration::from_millis(u64::try_from(left_ms).unwrap_or(0)))
    }

    /// The owner of a token.
    ///
    /// # Errors
    /// If it is not valid, or not known here although it may be known to the leader.
    pub fn owner_of_token(&self, token: &str) -> Result<Who, Status> {
        let hash = token::hash(token);
        let owner = self.raft.log().read().owner_of_token(&hash, now_ms());
        let unknown = "this controller does not lead, and does not know the token";
        match (owner, self.standing().leads) {
            (Some(member), _) => Ok(Who::Token { member, hash }),
            (None, Some(_)) => Err(Status::unauthenticated(NO_TOKEN)),
            (None, None) => Err(self.status(ApiError::NotLeading(unknown.into()))),
        }
    }

    /// The gRPC service for operators.
    pub fn admin(&self) -> AdminServer<impl v1::admin_server::Admin + use<>> {
        AdminServer::new(admin::Service(self.clone()))
            .max_decoding_message_size(REQUEST_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The gRPC service for workers.
    pub fn fleet(&self) -> FleetServer<impl v1::fleet_server::Fleet + use<>> {
        FleetServer::new(fleet::Service(self.clone()))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The current leadership on this node. Waits briefly for one that is starting.
    async fn leading(&self) -> Result<Leading, ApiError> {
        let mut seat = self.seat.changes();
        let patience = if self.standing().leads.is_some() { LEADER_PATIENCE } else { Duration::ZERO };
        let seated = timeout(patience, seat.wait_for(Option::is_some)).await;
        let leading = seated.ok().and_then(|seated| seated.ok().and_then(|leading| leading.clone()));
        leading.ok_or_else(|| ApiError::NotLeading(self.why_not_leading()))
    }

    /// The current leadership, confirmed by a quorum for a linearizable read.
    async fn confirmed(&self) -> Result<Leading, ApiError> {
        let leading = self.leading().await?;
        match self.raft.linearize().await {
            Ok(()) if !leading.over.is_cancelled() => Ok(leading),
            _ => Err(ApiError::NotLeading(self.why_not_leading())),
        }
    }

    /// Reads the whole table outside of the runtime's threads.
    async fn look<T: Send + 'static>(&self, look: impl FnOnce(&Leading) -> T + Send + 'static) -> Result<T, ApiError> {
        let leading = self.confirmed().await?;
        Ok(leading.handle.table_work().run(move || look(&leading)).await)
    }

    async fn change(
        &self,
        asked: Asked,
        command: Command,
        mut notes: Vec<String>,
    ) -> Result<v1::ChangeReply, ApiError> {
        let Leading { handle, .. } = self.leading().await?;
        let asked = self.signed(asked);
        self.check_support(&command, asked.address.is_some()).await?;
        // In the first leadership of a fleet, no earlier release has run it.
        if handle.state().controller_epoch().0 > 1 {
            notes.extend(releases::note_on_format(self.raft.format(), format_of(&command, asked.address.is_some())));
        }
        let outcome = handle.propose_request(asked, command).await?;
        Ok(v1::ChangeReply { revision: outcome.revision.0, existed: outcome.effect == Effect::Exists, notes })
    }

    /// The reply to a repeated request that was applied before.
    async fn repeated(&self, asked: &Asked) -> Result<Option<v1::ChangeReply>, ApiError> {
        let change = self.leading().await?.handle.state().change_of(asked.request);
        Ok(change.map(|revision| v1::ChangeReply { revision: revision.0, existed: false, notes: Vec::new() }))
    }

    fn standing(&self) -> crate::raft::Standing {
        self.raft.standing().borrow().clone()
    }

    /// The address of the leader, if it is another node. On a removed node, the address of a member.
    fn other_leader(&self) -> Option<String> {
        let standing = self.standing();
        let leader = standing.leader.filter(|(node, _)| *node != self.node).map(|(_, address)| address);
        leader.or(standing.referral)
    }

    fn why_not_leading(&self) -> String {
        let standing = self.standing();
        match (standing.leader, standing.trouble) {
            (Some((node, address)), _) if node != self.node => {
                format!("this controller does not lead; controller {node} at {address} leads")
            }
            (_, Some(trouble)) => format!("this controller does not lead: {trouble}"),
            (Some(_), None) => "no quorum confirms that this controller leads".to_owned(),
            (None, None) => "no controller leads now; an election is running".to_owned(),
        }
    }

    fn status(&self, error: ApiError) -> Status {
        error.into_status(self.other_leader().as_deref())
    }

    /// An answer that every node can give, with the address of the leader, if another node leads.
    fn with_hint<T>(&self, reply: T) -> Response<T> {
        let mut response = Response::new(reply);
        if let Some(leader) = self.other_leader().as_deref() {
            errors::put_leader(response.metadata_mut(), leader);
        }
        response
    }

    async fn answer<T>(&self, work: impl Future<Output = Result<T, ApiError>>) -> Result<Response<T>, Status> {
        work.await.map(Response::new).map_err(|error| self.status(error))
    }
}
