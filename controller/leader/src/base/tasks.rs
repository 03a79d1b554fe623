//! Spawns the tasks of a leader. Only `call_queue` has tasks of its own, which end with their last call.

use std::future::Future;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::error;

/// Tasks that stop together, when `stop` is called or this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct Tasks {
    cancellation: CancellationToken,
    running: JoinSet<Option<End>>,
}

/// Why a leadership ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    NotLeader,
    /// Workers can no longer connect.
    NetClosed,
    Failed,
}

impl Tasks {
    /// Spawns a task. Stopping cancels it at its next await. If it returns an `End`, the leadership ends; `None` means
    /// that its work is done.
    pub fn spawn(&mut self, task: impl Future<Output = Option<End>> + Send + 'static) {
        let cancelled = self.cancellation.clone();
        // Each enclosing future would have room for it again, and there are several tasks for each route.
        let task = Box::pin(task);
        self.running.spawn(async move { cancelled.run_until_cancelled_owned(task).await.flatten() });
    }

    /// Waits until a task ends the leadership, and forgets tasks whose work is done. Cancel-safe.
    pub async fn ended(&mut self) -> End {
        loop {
            match self.running.join_next().await {
                Some(Ok(None)) => {}
                Some(Ok(Some(end))) => return end,
                Some(Err(error)) => {
                    error!(%error, "a task of the leader failed");
                    return End::Failed;
                }
                None => std::future::pending().await,
            }
        }
    }

    /// Stops all tasks and waits for them.
    pub async fn stop(mut self) {
        self.cancellation.cancel();
        while self.running.join_next().await.is_some() {}
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.cancellation.cancel();
    }
}
