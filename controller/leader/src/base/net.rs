//! The source of worker connections. The leader does not depend on the transport.

use common::net::{Closed, LeaderLink, WorkerLink};
use model::command_log::BoxFuture;
use tokio::sync::mpsc;

/// The maximum number of connections that wait to be accepted. Further workers wait.
const BACKLOG_MAX: usize = 64;

pub trait Net: Send + 'static {
    /// The next connection; `None` if there will be no more. Cancel-safe.
    fn accept(&mut self) -> BoxFuture<'_, Option<WorkerLink>>;
}

#[derive(Debug)]
pub struct InProcessNet(mpsc::Receiver<WorkerLink>);

/// The workers' side of an `InProcessNet`.
#[derive(Clone, Debug)]
pub struct Dialer(mpsc::Sender<WorkerLink>);

/// Creates both sides of an in-process net.
pub fn in_process() -> (Dialer, InProcessNet) {
    let (sender, receiver) = mpsc::channel(BACKLOG_MAX);
    (Dialer(sender), InProcessNet(receiver))
}

impl Dialer {
    pub async fn dial(&self) -> Result<LeaderLink, Closed> {
        let (worker_end, leader_end) = common::net::in_process();
        self.0.send(leader_end).await.map_err(|_| Closed)?;
        Ok(worker_end)
    }
}

impl Net for InProcessNet {
    fn accept(&mut self) -> BoxFuture<'_, Option<WorkerLink>> {
        Box::pin(self.0.recv())
    }
}
