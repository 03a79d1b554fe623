//! Implements openraft's network for one peer. `network` sets the timeouts, because openraft's are too short for a distant peer.

use std::time::Duration;

use openraft::RaftNetworkFactory;
use openraft::errors::{ReplicationClosed, StreamingError};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};

use super::network::{Network, RpcResult, Target, unreachable};
use super::{chunks, messages};
use crate::types::{Member, Snapshot, Types, Vote};

/// How long no request is sent to a peer that refused one or is unreachable. Shorter than an election timeout.
const BACKOFF: Duration = Duration::from_millis(200);

pub(crate) struct Peer {
    target: Target,
    is_for_heartbeats: bool,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, member: &Member) -> Peer {
        Peer { target: self.target(id, member), is_for_heartbeats: false }
    }

    async fn new_heartbeat_client(&mut self, id: u64, member: &Member) -> Peer {
        Peer { target: self.target(id, member), is_for_heartbeats: true }
    }
}

impl Peer {
    async fn send_snapshot(&self, vote: Vote, snapshot: &Snapshot) -> RpcResult<SnapshotResponse<Types>> {
        for chunk in chunks::split(vote, snapshot) {
            let followers_vote = self.target.send_chunk(&chunk).await?;
            if chunk.is_last || followers_vote > vote {
                return Ok(SnapshotResponse::new(followers_vote));
            }
        }
        Err(unreachable("the snapshot is empty"))
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        // Followers that cannot read this leader's entries must be free to elect another one.
        if self.is_for_heartbeats && self.target.follower().refuses_data {
            return Err(unreachable("it refuses the entries of this leader"));
        }
        self.target.append(&request).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::select! {
            closed = cancel => Err(closed.into()),
            response = self.send_snapshot(vote, &snapshot) => Ok(response?),
        }
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> RpcResult<VoteResponse<Types>> {
        let request = messages::VoteRequest { vote: request.vote, last_log_id: request.last_log_id };
        let response = self.target.vote(&request).await?;
        Ok(VoteResponse::new(response.vote, response.last_log_id, response.is_granted))
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}
