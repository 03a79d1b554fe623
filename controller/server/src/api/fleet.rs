//! The streams of workers. Passes messages between a worker and the current leader. Stores at most one message to the
//! worker; others stay in the link, where newer messages replace older ones.

use std::time::Duration;

use common::assignment::{Down, Refusal, RefusalKind, Up};
use common::net::LeaderLink;
use leader::base::errors::RequestError;
use proto::parts::Parts;
use proto::v1;
use tls::{Peer, Who};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::base::{Leadership, Server};

/// The queue between the link and the connection. A longer one would only contain outdated messages.
const DOWN_QUEUE_MAX: usize = 1;

type ToWorker = mpsc::Sender<Result<v1::LeaderMessage, Status>>;

/// The gRPC service for workers.
pub struct Service(pub Server);

#[tonic::async_trait]
impl v1::fleet_server::Fleet for Service {
    type AttachStream = ReceiverStream<Result<v1::LeaderMessage, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<v1::WorkerMessage>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let leading = self.0.leading().await.map_err(|error| self.0.status(error))?;
        let (down, receiver) = mpsc::channel(DOWN_QUEUE_MAX);
        let peer = request.extensions().get::<Peer>().cloned();
        let up = Checked { peer, up: request.into_inner() };
        tokio::spawn(serve(self.0.clone(), leading, up, down));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// The messages of a worker.
struct Checked {
    peer: Option<Peer>,
    up: Streaming<v1::WorkerMessage>,
}

impl Checked {
    /// Why the worker may not send this message.
    fn refusal(&self, message: &Up) -> Option<Refusal> {
        let (Up::Hello(hello), Some(Peer { who: Who::Member { member, .. }, .. })) = (message, &self.peer) else {
            return None;
        };
        let text =
            format!("the certificate belongs to {member}, not to worker/{}: use its own certificate", hello.worker);
        let is_own = member.is_worker(&hello.worker);
        (!is_own).then_some(Refusal { kind: RefusalKind::Fatal, lease: Duration::ZERO, text })
    }
}

/// Serves one connection until the worker, the leader or the end of the leadership closes it.
async fn serve(server: Server, leading: Leadership, up: Checked, down: ToWorker) {
    let _noted = server.certificates.note(up.peer.as_ref());
    let over = leading.over.clone();
    let error = tokio::select! {
        end = pump(&leading, up, &down) => match end {
            Ok(()) => return,
            Err(error) => error,
        },
        () = over.cancelled() => RequestError::NotLeading("this controller no longer leads".into()),
    };
    // The worker may have disconnected.
    let _ = down.send(Err(server.status(error))).await;
}

/// Passes messages in both directions. A pending message to the worker never delays a heartbeat from it.
async fn pump(leading: &Leadership, mut worker: Checked, down: &ToWorker) -> Result<(), RequestError> {
    let closed = |_| RequestError::NotLeading("the leader closed the connection".into());
    let mut link: LeaderLink = leading.dialer.dial().await.map_err(closed)?;
    let mut inventory = Parts::<v1::Inventory>::default();
    let mut parts = Vec::new().into_iter();
    let mut room = None;
    let mut is_forwarding = true;
    loop {
        tokio::select! {
            message = worker.up.message(), if is_forwarding => match message {
                Ok(Some(part)) => if let Some(message) = inventory.join(part)? {
                    let message = Up::try_from(message)?;
                    if let Some(refusal) = worker.refusal(&message) {
                        let refusal = v1::LeaderMessage::from(Down::Refused(refusal));
                        drop(room);
                        // The worker may have disconnected.
                        let _ = down.send(Ok(refusal)).await;
                        return Ok(());
                    }
                    // The leader may have closed the link after a refusal, which must still reach the worker.
                    is_forwarding = link.send(message).await.is_ok();
                },
                Ok(None) => return Ok(()),
                Err(status) => return Err(RequestError::Invalid(format!("cannot read the message: {}", status.message()))),
            },
            permit = down.reserve(), if room.is_none() => match permit {
                Ok(permit) => match parts.next() {
                    Some(part) => permit.send(Ok(part)),
                    None => room = Some(permit),
                },
                Err(_) => return Ok(()),
            },
            message = link.receive(), if room.is_some() => {
                let message = message.map_err(closed)?;
                let refused = matches!(message, Down::Refused(_));
                parts = v1::LeaderMessage::from(message).parts().into_iter();
                room.take().expect("checked").send(Ok(parts.next().expect("a message has a part at least")));
                if refused {
                    return Ok(());
                }
            }
        }
    }
}
