//! Implements openraft's network for one peer. `network` sets the timeouts, because openraft's are too short for a distant peer.

use std::future::ready;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use openraft::RaftNetworkFactory;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{Backoff, RPCOption, stream_append_sequential};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use tokio::time::sleep;

use super::network::{Network, RpcResult, Target, unreachable};
use super::{chunks, messages};
use crate::types::{Member, Snapshot, Types, Vote};

/// How long no request is sent to a peer that refused one or is unreachable. Shorter than an election timeout.
const BACKOFF: Duration = Duration::from_millis(200);
/// How often a chunk is repeated before the transfer of its snapshot starts again.
const CHUNK_RETRIES: usize = 4;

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
            let followers_vote = self.send_chunk(&chunk).await?;
            if chunk.is_last || followers_vote > vote {
                return Ok(SnapshotResponse::new(followers_vote));
            }
        }
        Err(unreachable("the snapshot is empty"))
    }

    async fn send_chunk(&self, chunk: &messages::Chunk) -> RpcResult<Vote> {
        for _ in 0..CHUNK_RETRIES {
            match self.target.send_chunk(chunk).await {
                Err(RPCError::Unreachable(_)) if chunk.offset > 0 => sleep(BACKOFF).await,
                result => return result,
            }
        }
        self.target.send_chunk(chunk).await
    }
}

/// Passes on the requests whose responses matter, and gives the others to `notify`: a request without entries that follows
/// another one only announces a commit. Waiting for its response would delay the next entry by a round trip.
fn without_notices(
    requests: impl Stream<Item = AppendEntriesRequest<Types>> + Unpin,
    mut notify: impl FnMut(AppendEntriesRequest<Types>),
) -> impl Stream<Item = AppendEntriesRequest<Types>> + Unpin {
    requests.enumerate().filter_map(move |(position, request)| {
        if position == 0 || !request.entries.is_empty() {
            return ready(Some(request));
        }
        notify(request);
        ready(None)
    })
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

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        let target = self.target.clone();
        // If a notice is lost, the next heartbeat announces the commit.
        let notify = move |notice| {
            let target = target.clone();
            tokio::spawn(async move { target.append(&notice).await });
        };
        stream_append_sequential(self, without_notices(requests, notify), option)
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

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use openraft::testing::{blank_ent, log_id};

    use super::*;

    #[tokio::test]
    async fn only_the_first_request_and_those_with_entries_are_awaited() {
        let request = |previous, count| AppendEntriesRequest {
            vote: Vote::new(1, 1),
            prev_log_id: Some(log_id::<Types>(1, 1, previous)),
            entries: (1..=count).map(|number| blank_ent::<Types>(1, 1, previous + number)).collect(),
            leader_commit: None,
        };
        let shape = |request: AppendEntriesRequest<Types>| (request.prev_log_id.unwrap().index, request.entries.len());
        let requests = stream::iter([request(3, 0), request(3, 2), request(5, 0), request(5, 1)]);
        let mut notices = Vec::new();
        let awaited: Vec<_> =
            without_notices(requests, |notice| notices.push(shape(notice))).map(shape).collect().await;
        assert_eq!((awaited, notices), (vec![(3, 0), (3, 2), (5, 1)], vec![(5, 0)]));
    }
}
