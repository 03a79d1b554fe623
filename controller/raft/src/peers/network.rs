//! Sends requests to peers. Each request names both stores, and a peer with another store refuses it.
//!
//! Each peer has two connections, so that heartbeats, votes and probes never wait behind a large request.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{NetworkError, RPCError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use parking_lot::Mutex;
use proto::MESSAGE_BYTES_MAX;
use proto::v1::raft_client::RaftClient;
use proto::v1::{ProbeReply, ProbeRequest, RaftRequest};
use proto::wire::{self, CONNECT_TIMEOUT, Wire};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tracing::{info, warn};

use super::append;
use super::messages::{AppendResponse, Chunk, Reply, VoteRequest, VoteResponse};
use crate::storage::store_id::StoreId;
use crate::types::{FORMAT, Member, MetricsReceiver, Types, Vote};

/// The timeout of a request without entries, including a new connection.
pub(crate) const REQUEST_TIMEOUT: Duration = CONNECT_TIMEOUT.saturating_add(Duration::from_secs(1));
/// The timeout of a request with entries or a chunk of a snapshot. The peer may have to sync a whole snapshot.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// Larger requests use the bulk connection. This much fits into TCP's initial window (RFC 6928).
const CONTROL_BYTES_MAX: usize = 14_000;
/// A connection without a response for this time is replaced. TCP alone would keep using it for minutes after a network
/// failure.
const KEEPALIVE: Duration = Duration::from_secs(2);
/// A peer that fails for longer than this is logged.
const SILENT_AFTER: Duration = Duration::from_secs(1);

pub(crate) type RpcResult<T> = Result<T, RPCError<Types>>;
type Clients = BTreeMap<(String, Connection), RaftClient<Channel>>;

/// The connections to peers. Clones share them.
#[derive(Clone)]
pub(crate) struct Network {
    /// Runs the connections, whichever task first needs one.
    pub runtime: Handle,
    own: Arc<StoreId>,
    wire: Arc<dyn Wire>,
    clients: Arc<Mutex<Clients>>,
    failing: Arc<Mutex<BTreeMap<u64, Failing>>>,
    /// By store id, because a node id can return with another store.
    followers: Arc<Mutex<BTreeMap<String, Follower>>>,
    is_muted: Arc<AtomicBool>,
    closed: CancellationToken,
    /// Set once openraft runs.
    metrics: Arc<OnceLock<MetricsReceiver>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Connection {
    Control,
    Bulk,
}

/// What a leader knows about a peer from its responses.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Follower {
    has_responded: bool,
    /// Whether it refused the last entries or snapshot, for example because it does not support their format.
    pub refuses_data: bool,
    /// How much of a snapshot it has received; 0 once that is complete.
    pub snapshot_bytes: u64,
}

/// When a peer started to fail, and whether this was logged.
#[derive(Debug)]
struct Failing {
    since: Instant,
    said: bool,
}

impl Network {
    pub fn new(own: Arc<StoreId>, wire: Arc<dyn Wire>) -> Self {
        Self {
            runtime: Handle::current(),
            own,
            wire,
            clients: Arc::default(),
            failing: Arc::default(),
            followers: Arc::default(),
            is_muted: Arc::default(),
            closed: CancellationToken::new(),
            metrics: Arc::default(),
        }
    }

    /// Supplies the membership. No append request is sent before this call.
    pub fn watch_metrics(&self, metrics: MetricsReceiver) {
        assert!(self.metrics.set(metrics).is_ok(), "a network belongs to one node");
    }

    /// Ends the requests of openraft, which would keep the log open while it waits for a peer.
    pub fn close(&self) {
        self.closed.cancel();
    }

    pub fn set_muted(&self, is_muted: bool) {
        self.is_muted.store(is_muted, Ordering::Relaxed);
    }

    pub fn target(&self, id: u64, member: &Member) -> Target {
        Target { network: self.clone(), id, member: member.clone() }
    }

    /// Requests the status of the controller at an address, and waits for at most `limit`.
    pub async fn probe(&self, address: &str, request: ProbeRequest, limit: Duration) -> Result<ProbeReply, Status> {
        let mut client = self.client(address, Connection::Control)?;
        // A channel connects only while a request waits. If that takes too long for this probe, the next one profits.
        let task = tokio::spawn(async move { timeout(REQUEST_TIMEOUT, client.probe(request)).await });
        match timeout(limit, task).await {
            Ok(Ok(Ok(reply))) => Ok(reply?.into_inner()),
            _ => Err(timed_out(limit)),
        }
    }

    /// Drops the connections to an address. An unused channel keeps its last attempt to connect, and fails the next
    /// request with the timeout of that attempt.
    pub fn disconnect(&self, address: &str) {
        self.clients.lock().retain(|(known, _), _| known != address);
    }

    fn client(&self, address: &str, connection: Connection) -> Result<RaftClient<Channel>, Status> {
        let key = (address.to_owned(), connection);
        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(&key) {
            return Ok(client.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| Status::unavailable(format!("{address} is not a valid address: {error}")))?;
        let endpoint = endpoint
            .tcp_nodelay(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE)
            .keep_alive_while_idle(true);
        let _entered = self.runtime.enter();
        let client = RaftClient::new(wire::channel(&self.wire, &endpoint))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        clients.insert(key, client.clone());
        Ok(client)
    }

    /// Logs once when a peer stops responding, and once when it responds again.
    fn note(&self, id: u64, address: &str, sent_at: Instant, failure: Option<&str>) {
        let mut failing = self.failing.lock();
        let Some(error) = failure else {
            if failing.remove(&id).is_some_and(|failing| failing.said) {
                info!(controller = id, address, "controller responds again");
            }
            return;
        };
        let entry = failing.entry(id).or_insert(Failing { since: sent_at, said: false });
        if !entry.said && entry.since.elapsed() >= SILENT_AFTER {
            entry.said = true;
            warn!(controller = id, address, error, "controller does not respond");
        }
    }
}

/// The receiver of requests: a peer, as stored in the membership.
#[derive(Clone)]
pub(crate) struct Target {
    network: Network,
    id: u64,
    member: Member,
}

/// The requests that carry a message of openraft.
#[derive(Clone, Copy, Debug)]
enum Rpc {
    Heartbeat,
    Append,
    Vote,
    InstallSnapshot,
}

impl Target {
    pub fn follower(&self) -> Follower {
        self.network.followers.lock().get(&self.member.store).copied().unwrap_or_default()
    }

    /// Whether the entry that added this peer is committed. Until then an election can drop that entry, so the peer
    /// must stay empty: a controller with a log or a vote cannot be added again.
    fn is_admitted(&self) -> bool {
        if self.follower().has_responded {
            return true;
        }
        let Some(metrics) = self.network.metrics.get() else { return false };
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let is_member = membership.get_node(&self.id) == Some(&self.member);
        let is_voter = membership.voter_ids().any(|voter| voter == self.id);
        let is_committed = *metrics.membership_config.log_id() <= metrics.last_applied;
        is_member && (is_voter || is_committed)
    }

    pub async fn append(&self, request: &AppendEntriesRequest<Types>) -> RpcResult<AppendResult<Types>> {
        if !self.is_admitted() {
            return Err(unreachable("its admission to the fleet is not committed yet"));
        }
        let rpc = if request.entries.is_empty() { Rpc::Heartbeat } else { Rpc::Append };
        let response: AppendResponse = self.call(rpc, append::encode(request)).await?;
        self.update(|follower| follower.has_responded = true);
        let result = response.into_result(request.prev_log_id, request.last_log_id());
        result.ok_or_else(|| unreachable("its response does not match the request"))
    }

    /// Returns the vote of the peer.
    pub async fn send_chunk(&self, chunk: &Chunk) -> RpcResult<Vote> {
        // The first chunk begins with the format of the table.
        let format = if chunk.offset == 0 { chunk.data.first().copied().unwrap_or(FORMAT) } else { FORMAT };
        let vote = self.call(Rpc::InstallSnapshot, (format, payload(chunk))).await?;
        let received = if chunk.is_last { 0 } else { chunk.offset + chunk.data.len() as u64 };
        self.update(|follower| follower.snapshot_bytes = received);
        Ok(vote)
    }

    pub async fn vote(&self, request: &VoteRequest) -> RpcResult<VoteResponse> {
        self.call(Rpc::Vote, (FORMAT, payload(request))).await
    }

    fn update(&self, change: impl FnOnce(&mut Follower)) {
        change(self.network.followers.lock().entry(self.member.store.clone()).or_default());
    }

    async fn call<A: DeserializeOwned>(&self, rpc: Rpc, request: (u8, Vec<u8>)) -> RpcResult<A> {
        if self.network.is_muted.load(Ordering::Relaxed) {
            return Err(unreachable("this controller is muted"));
        }
        let sent_at = Instant::now();
        let has_data = matches!(rpc, Rpc::Append | Rpc::InstallSnapshot);
        let limit = if has_data { TRANSFER_TIMEOUT } else { REQUEST_TIMEOUT };
        let sent = self.network.closed.run_until_cancelled(timeout(limit, self.send(rpc, request))).await;
        let result =
            sent.ok_or_else(|| unreachable("this controller stops"))?.unwrap_or_else(|_| Err(timed_out(limit)));
        self.network.note(self.id, &self.member.address, sent_at, result.as_ref().err().map(Status::message));
        if has_data {
            let is_refused = result.as_ref().is_err_and(|status| status.code() == Code::FailedPrecondition);
            self.update(|follower| follower.refuses_data = is_refused);
        }
        let payload = result.map_err(|status| match status.code() {
            // The peer is unreachable, or is another store: do not repeat the request at once.
            Code::Unavailable | Code::FailedPrecondition => RPCError::Unreachable(Unreachable::new(&status)),
            _ => RPCError::Network(NetworkError::new(&status)),
        })?;
        let response: Reply<A> =
            postcard::from_bytes(&payload).map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        response.map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }

    async fn send(&self, rpc: Rpc, (format, payload): (u8, Vec<u8>)) -> Result<Vec<u8>, Status> {
        let own = &self.network.own;
        let connection = if payload.len() > CONTROL_BYTES_MAX { Connection::Bulk } else { Connection::Control };
        let request = RaftRequest {
            format: format.into(),
            from_node: own.node,
            from_store: own.store.clone(),
            to_node: self.id,
            to_store: self.member.store.clone(),
            payload,
        };
        let mut client = self.network.client(&self.member.address, connection)?;
        let reply = match rpc {
            Rpc::Heartbeat | Rpc::Append => client.append(request).await,
            Rpc::Vote => client.vote(request).await,
            Rpc::InstallSnapshot => client.install_snapshot(request).await,
        };
        Ok(reply?.into_inner().payload)
    }
}

/// An error after which openraft backs off.
pub(crate) fn unreachable(why: &str) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(why))
}

fn timed_out(limit: Duration) -> Status {
    Status::unavailable(format!("no response within {} s", limit.as_secs()))
}

fn payload(request: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(request).expect("requests without commands can be encoded")
}
