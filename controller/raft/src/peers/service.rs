//! Receives requests from peers, checks the stores of both sides, and passes them to openraft.

use std::sync::Arc;

use model::table::stored::NEWEST;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::RaftError;
use openraft::raft::VoteRequest;
use parking_lot::Mutex;
use proto::v1::raft_server::Raft as RaftApi;
use proto::v1::{ProbeReply, ProbeRequest, RaftReply, RaftRequest};
use proto::wire::Wire;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::{Request, Response, Status};

use super::append;
use super::chunks::Incoming;
use super::heard::Heard;
use super::messages::{self, AppendResponse, Chunk, Reply, VoteResponse};
use crate::log::Raft;
use crate::membership::removal;
use crate::membership::status::role;
use crate::storage::store_id::StoreId;
use crate::storage::watched::Health;
use crate::types::{FORMAT, Types};

/// The gRPC service for peers.
#[derive(Clone)]
pub struct PeerService {
    own: Arc<StoreId>,
    advertise: String,
    raft: Raft,
    heard: Arc<Heard>,
    health: Arc<Health>,
    wire: Arc<dyn Wire>,
    incoming: Arc<Mutex<Incoming>>,
}

impl PeerService {
    pub(crate) fn new(
        own: Arc<StoreId>,
        advertise: String,
        raft: Raft,
        heard: Arc<Heard>,
        health: Arc<Health>,
        wire: Arc<dyn Wire>,
    ) -> Self {
        Self { own, advertise, raft, heard, health, wire, incoming: Arc::default() }
    }

    /// The status of this node, as the response to a probe.
    pub(crate) async fn who(&self, request: &ProbeRequest) -> Result<ProbeReply, Status> {
        let empty = !self.raft.is_initialized().await.map_err(stopped)?;
        let committed = self.raft.with_raft_state(|state| state.membership_state.committed().clone());
        let committed = committed.await.map_err(stopped)?;
        let metrics = self.raft.metrics().borrow_watched().clone();
        Ok(ProbeReply {
            node: self.own.node,
            store: self.own.store.clone(),
            empty,
            role: role(&metrics).to_owned(),
            term: metrics.current_term,
            applied: metrics.last_applied.map_or(0, |last| last.index),
            leader: metrics.current_leader.unwrap_or(0),
            software: common::version::full().to_owned(),
            format: FORMAT.into(),
            newest_format: NEWEST.into(),
            address: self.advertise.clone(),
            removed: removal::is_removed(request, &committed),
            warning: self.health.warning().or_else(|| self.wire.warning()).unwrap_or_default(),
        })
    }

    /// Decodes a request if it names the right stores.
    fn accept<Q: DeserializeOwned>(&self, request: &RaftRequest) -> Result<Q, Status> {
        self.check(request)?;
        postcard::from_bytes(&request.payload).map_err(|error| Status::invalid_argument(format!("payload: {error}")))
    }

    /// Refuses a request of a later release, or one that names other stores.
    fn check(&self, request: &RaftRequest) -> Result<(), Status> {
        if !(FORMAT.into()..=NEWEST.into()).contains(&request.format) {
            let text = format!(
                "the request has data format {}, but this controller (version {}) supports only formats {FORMAT} to \
                 {NEWEST}: upgrade it",
                request.format,
                common::version::full()
            );
            return Err(Status::failed_precondition(text));
        }
        let StoreId { node, store } = &*self.own;
        if (request.to_node, &request.to_store) != (*node, store) {
            if request.to_node == *node {
                self.heard.mistaken_for(&request.to_store);
            }
            let text = format!(
                "wrong store: this is controller {node} with store {store}, not {} with {}",
                request.to_node, request.to_store
            );
            return Err(Status::failed_precondition(text));
        }
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        if let Some(known) = membership.membership().get_node(&request.from_node)
            && known.store != request.from_store
        {
            let text = format!(
                "wrong store: the fleet knows controller {} with store {}, not {}",
                request.from_node, known.store, request.from_store
            );
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }
}

/// A node whose log has stopped responds like an unreachable one.
fn stopped(error: impl Into<RaftError<Types>>) -> Status {
    Status::unavailable(format!("the log has stopped: {}", error.into()))
}

fn response<A: Serialize>(reply: Reply<A>) -> Result<Response<RaftReply>, Status> {
    let payload = postcard::to_vec(&reply).map_err(|error| Status::internal(error.to_string()))?;
    Ok(Response::new(RaftReply { payload }))
}

#[tonic::async_trait]
impl RaftApi for PeerService {
    async fn append(&self, request: Request<RaftRequest>) -> Result<Response<RaftReply>, Status> {
        let request = request.into_inner();
        self.check(&request)?;
        let append =
            append::decode(&request).map_err(|error| Status::failed_precondition(format!("payload: {error}")))?;
        let result = AppendResponse::from(self.raft.append_entries(append).await.map_err(stopped)?);
        if !matches!(result, AppendResponse::HigherVote(_)) {
            self.heard.leader(request.from_node);
        }
        response(Ok(result))
    }

    async fn vote(&self, request: Request<RaftRequest>) -> Result<Response<RaftReply>, Status> {
        let messages::VoteRequest { vote, last_log_id } = self.accept(request.get_ref())?;
        let result = self.raft.vote(VoteRequest::new(vote, last_log_id)).await.map_err(stopped)?;
        response(Ok(VoteResponse {
            vote: result.vote,
            is_granted: result.vote_granted,
            last_log_id: result.last_log_id,
        }))
    }

    async fn install_snapshot(&self, request: Request<RaftRequest>) -> Result<Response<RaftReply>, Status> {
        let chunk: Chunk = self.accept(request.get_ref())?;
        let (leaders_vote, own_vote) = (chunk.vote, self.raft.metrics().borrow_watched().vote);
        // A deposed leader must not disturb the transfer of its successor.
        let added = if own_vote > leaders_vote { Ok(None) } else { self.incoming.lock().add(chunk) };
        response(match added {
            Ok(Some(snapshot)) => {
                Ok(self.raft.install_full_snapshot(leaders_vote, snapshot).await.map_err(stopped)?.vote)
            }
            Ok(None) => Ok(own_vote),
            Err(unexpected) => Err(unexpected),
        })
    }

    async fn probe(&self, request: Request<ProbeRequest>) -> Result<Response<ProbeReply>, Status> {
        self.who(request.get_ref()).await.map(Response::new)
    }
}
