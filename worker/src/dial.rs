//! Finds the leader: contacts all controllers at once and keeps the connection to the one that serves this worker.
//!
//! Owns the gRPC connection from start to end. Does not interpret its messages.
//!
//! A controller that does not lead refuses at once and can name the leader, which is then contacted too. A removed
//! controller names a current member. Each renewal contains the addresses of all controllers. The worker contacts them
//! in addition to the configured ones, so it finds the fleet even after all controllers have been replaced.
//!
//! A deposed leader has no quorum and closes its streams within a second. Its snapshots have a lower controller epoch,
//! so they are ignored. The session detects a frozen leader by missing answers to its heartbeats.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::Down;
use common::net::{Closed, LeaderLink, ToWorker, in_process};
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

/// The timeout for the answer of one controller. A running one needs four round trips with TLS.
const ANSWER_MAX: Duration = Duration::from_secs(2);

pub trait Dial: Send {
    /// Makes one attempt.
    fn dial(&mut self) -> impl Future<Output = Result<LeaderLink, Closed>> + Send;

    /// Receives the current addresses of the fleet's controllers.
    fn learn(&mut self, _controllers: &[String]) {}
}

/// The controllers of a fleet, by address (`host:port`).
#[derive(Clone, Debug)]
pub struct Controllers {
    /// The configured addresses.
    given: Vec<String>,
    /// The addresses from the last renewal, and leaders that controllers have named since.
    learned: Vec<String>,
    wire: Arc<dyn Wire>,
    /// The refusals that were last logged. They are logged again only when they change.
    told: BTreeSet<String>,
}

impl Controllers {
    /// Connects over TCP.
    pub fn new(addresses: Vec<String>) -> Self {
        Self::over(Arc::new(Tcp), addresses)
    }

    /// Like `new`, with another transport.
    pub fn over(wire: Arc<dyn Wire>, addresses: Vec<String>) -> Self {
        Self { given: addresses, learned: Vec::new(), wire, told: BTreeSet::new() }
    }

    fn known(&self) -> BTreeSet<String> {
        self.given.iter().chain(&self.learned).cloned().collect()
    }

    async fn find(&mut self) -> Option<(LeaderLink, String)> {
        let mut attempts = JoinSet::new();
        let mut asked = self.known();
        for address in &asked {
            attempts.spawn(ask(self.wire.clone(), address.clone()));
        }
        let mut refusals = BTreeSet::new();
        while let Some(attempt) = attempts.join_next().await {
            match attempt.ok()? {
                Ok(found) => {
                    self.told.clear();
                    return Some(found);
                }
                Err(NotServed { address, why, leader }) => {
                    refusals.insert(format!("{address}: {why}"));
                    if let Some(leader) = leader.filter(|leader| asked.insert(leader.clone())) {
                        // The controller that named the leader may have stopped by the next attempt.
                        self.learned.push(leader.clone());
                        attempts.spawn(ask(self.wire.clone(), leader));
                    }
                }
            }
        }
        if refusals != self.told {
            let controllers = refusals.iter().cloned().collect::<Vec<_>>().join("; ");
            tracing::warn!(controllers, "no controller serves this worker; assigned partitions continue");
            self.told = refusals;
        }
        None
    }
}

impl Dial for Controllers {
    async fn dial(&mut self) -> Result<LeaderLink, Closed> {
        let (link, address) = self.find().await.ok_or(Closed)?;
        tracing::debug!(controller = %address, "connected");
        Ok(link)
    }

    fn learn(&mut self, controllers: &[String]) {
        if self.learned != controllers {
            tracing::info!(controllers = controllers.join(", "), "the leader named the fleet's controllers");
            self.learned = controllers.to_vec();
        }
    }
}

struct NotServed {
    address: String,
    why: String,
    /// The leader's address, if the controller named one.
    leader: Option<String>,
}

/// Asks one controller to serve this worker.
async fn ask(wire: Arc<dyn Wire>, address: String) -> Result<(LeaderLink, String), NotServed> {
    let not_served = |why: String, leader| NotServed { address: address.clone(), why, leader };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|_| not_served("not an address of the form host:port".to_owned(), None))?
        .tcp_nodelay(true)
        .connect_timeout(wire::CONNECT_TIMEOUT);
    let (link, leader_end) = in_process();
    let (up, down) = leader_end.split();
    let outgoing = ReceiverStream::new(up).flat_map(|message| stream::iter(WorkerMessage::from(message).parts()));
    let attach = async {
        let mut client = FleetClient::new(wire::channel(&wire, &endpoint))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let refused = |status: Status| not_served(reason(&status), leader_of(status.metadata()));
        client.attach(outgoing).await.map_err(refused)
    };
    match timeout(ANSWER_MAX, attach).await {
        Ok(Ok(response)) => {
            tokio::spawn(hear(response.into_inner(), down, wire.renewed()));
            Ok((link, address))
        }
        Ok(Err(refusal)) => Err(refusal),
        Err(_) => Err(not_served("no answer".to_owned(), None)),
    }
}

/// Passes messages of the leader on, until either side closes.
async fn hear(mut incoming: Streaming<LeaderMessage>, link: ToWorker, mut renewed: Renewed) {
    let mut snapshot = Parts::<Snapshot>::default();
    loop {
        let message = tokio::select! {
            message = incoming.message() => message,
            () = link.closed() => return,
            () = &mut renewed => {
                tracing::info!("connecting again, with the new certificate");
                return;
            }
        };
        match message {
            Ok(Some(part)) => match snapshot.join(part).and_then(|message| message.map(Down::try_from).transpose()) {
                Ok(message) => message.into_iter().for_each(|message| link.send(message)),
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
    fn learned_and_configured_controllers_are_contacted() {
        let addresses = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let mut controllers = Controllers::new(addresses(&["a:1"]));
        controllers.learn(&addresses(&["a:1", "b:1"]));
        assert!(controllers.known().into_iter().eq(addresses(&["a:1", "b:1"])));
        controllers.learn(&addresses(&["c:1"]));
        assert!(controllers.known().into_iter().eq(addresses(&["a:1", "c:1"])));
    }
}
