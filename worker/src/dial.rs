//! Finds the leader of Replisome's controllers: contacts all controllers at once and keeps the connection to the one
//! that serves this worker.
//!
//! Owns the gRPC connection from start to end. Does not interpret its messages.
//!
//! A controller that does not lead refuses at once and can name the leader, which is then contacted too. A removed
//! controller names a current member. Each lease renewal (a heartbeat response) contains the addresses of all
//! controllers. The worker contacts them in addition to the configured ones, so it finds its *fleet* (the Replisome
//! deployment) even after all controllers have been replaced.
//!
//! A deposed leader has no quorum and closes its streams within a second. Its *snapshots* (partition assignments) have
//! a lower controller epoch, so they are ignored. The session detects a frozen leader by missing responses to its
//! heartbeats.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::Down;
use common::net::{Closed, LeaderLink, ToWorker, in_process};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use proto::parts::Parts;
use proto::v1::fleet_client::FleetClient;
use proto::v1::{LeaderMessage, Snapshot, WorkerMessage};
use proto::wire::{self, Renewed, Tcp, Wire, reason};
use proto::{MESSAGE_BYTES_MAX, leader_of};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Endpoint;
use tonic::{Status, Streaming};

/// The timeout for the response of one controller. A running one needs four round trips with TLS.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(2);

/// An attempt to connect to the leader.
pub type Dialing<'a> = BoxFuture<'a, Result<LeaderLink, Closed>>;

pub trait Dial: Send {
    /// Makes one attempt to connect to the leader.
    fn dial(&mut self) -> Dialing<'_>;

    /// Receives the current addresses of the fleet's controllers.
    fn update_addresses(&mut self, _controllers: &[String]) {}
}

/// The controllers of a fleet, by address (`host:port`).
#[derive(Clone, Debug)]
pub struct Controllers {
    configured_addresses: Vec<String>,
    /// The addresses from the last renewal, and leaders that controllers have named since.
    discovered_addresses: Vec<String>,
    wire: Arc<dyn Wire>,
    /// The refusals that were last logged. They are logged again only when they change.
    logged_refusals: BTreeSet<String>,
}

impl Controllers {
    /// Connects over TCP.
    pub fn new(addresses: Vec<String>) -> Self {
        Self::over(Arc::new(Tcp), addresses)
    }

    /// Like `new`, with another transport.
    pub fn over(wire: Arc<dyn Wire>, addresses: Vec<String>) -> Self {
        Self {
            configured_addresses: addresses,
            discovered_addresses: Vec::new(),
            wire,
            logged_refusals: BTreeSet::new(),
        }
    }

    fn all_addresses(&self) -> BTreeSet<String> {
        self.configured_addresses.iter().chain(&self.discovered_addresses).cloned().collect()
    }

    async fn find_leader(&mut self) -> Option<Connection> {
        let mut attempts = JoinSet::new();
        let mut contacted_addresses = self.all_addresses();
        for address in &contacted_addresses {
            attempts.spawn(attach_to(self.wire.clone(), address.clone()));
        }
        let mut refusals = BTreeSet::new();
        while let Some(attempt) = attempts.join_next().await {
            match attempt.ok()? {
                Ok(found) => {
                    self.logged_refusals.clear();
                    return Some(found);
                }
                Err(AttachError { address, why, leader }) => {
                    refusals.insert(format!("{address}: {why}"));
                    if let Some(leader) = leader
                        && !contacted_addresses.contains(&leader)
                    {
                        contacted_addresses.insert(leader.clone());
                        // The controller that named the leader may have stopped by the next attempt.
                        self.discovered_addresses.push(leader.clone());
                        attempts.spawn(attach_to(self.wire.clone(), leader));
                    }
                }
            }
        }
        if refusals != self.logged_refusals {
            let controllers = refusals.iter().cloned().collect::<Vec<_>>().join("; ");
            tracing::warn!(controllers, "no controller serves this worker; assigned partitions continue");
            self.logged_refusals = refusals;
        }
        None
    }
}

impl Dial for Controllers {
    fn dial(&mut self) -> Dialing<'_> {
        Box::pin(async move {
            let Connection { link, address } = self.find_leader().await.ok_or(Closed)?;
            tracing::debug!(controller = %address, "connected");
            Ok(link)
        })
    }

    fn update_addresses(&mut self, controllers: &[String]) {
        if self.discovered_addresses != controllers {
            tracing::info!(controllers = controllers.join(", "), "the leader named the fleet's controllers");
            self.discovered_addresses = controllers.to_vec();
        }
    }
}

/// A connection that the leader has accepted.
struct Connection {
    link: LeaderLink,
    address: String,
}

struct AttachError {
    address: String,
    why: String,
    /// The leader's address, if the controller named one.
    leader: Option<String>,
}

/// Sends an `Attach` request to one controller.
async fn attach_to(wire: Arc<dyn Wire>, address: String) -> Result<Connection, AttachError> {
    let attach_error = |why: String, leader| AttachError { address: address.clone(), why, leader };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|_| attach_error("not an address of the form host:port".to_owned(), None))?
        .tcp_nodelay(true)
        .connect_timeout(wire::CONNECT_TIMEOUT);
    let (link, leader_end) = in_process();
    let (from_worker, to_worker) = leader_end.split();
    let outgoing =
        ReceiverStream::new(from_worker).flat_map(|message| stream::iter(WorkerMessage::from(message).parts()));
    let attach = async {
        let mut client = FleetClient::new(wire::channel(&wire, &endpoint))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let refused = |status: Status| attach_error(reason(&status), leader_of(status.metadata()));
        client.attach(outgoing).await.map_err(refused)
    };
    match timeout(ATTACH_TIMEOUT, attach).await {
        Ok(Ok(response)) => {
            tokio::spawn(forward_messages(response.into_inner(), to_worker, wire.renewed()));
            Ok(Connection { link, address })
        }
        Ok(Err(refusal)) => Err(refusal),
        Err(_) => Err(attach_error("no response".to_owned(), None)),
    }
}

/// Passes messages of the leader on, until either side closes or the worker's certificate is renewed.
async fn forward_messages(mut incoming: Streaming<LeaderMessage>, link: ToWorker, mut certificate_renewed: Renewed) {
    let mut snapshot = Parts::<Snapshot>::default();
    loop {
        let message = tokio::select! {
            message = incoming.message() => message,
            () = link.closed() => return,
            () = &mut certificate_renewed => {
                tracing::info!("connecting again, with the new certificate");
                return;
            }
        };
        match message {
            Ok(Some(part)) => match snapshot.join(part).and_then(|message| message.map(Down::try_from).transpose()) {
                Ok(Some(message)) => link.send(message),
                // Further parts of the snapshot follow.
                Ok(None) => {}
                Err(error) => {
                    tracing::error!(%error, "the controller sent a message that cannot be decoded");
                    return;
                }
            },
            Ok(None) => return,
            Err(status) => {
                tracing::warn!(why = status.message(), "the connection to the controller ended");
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovered_and_configured_controllers_are_contacted() {
        let addresses = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let mut controllers = Controllers::new(addresses(&["a:1"]));
        controllers.update_addresses(&addresses(&["a:1", "b:1"]));
        assert!(controllers.all_addresses().into_iter().eq(addresses(&["a:1", "b:1"])));
        controllers.update_addresses(&addresses(&["c:1"]));
        assert!(controllers.all_addresses().into_iter().eq(addresses(&["a:1", "c:1"])));
    }
}
