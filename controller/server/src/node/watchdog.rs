//! Keeps a controller whose main runtime hangs from leading. Raft has its own runtime, and would continue to send
//! heartbeats and to win elections.

use std::time::Duration;

use raft::RaftNode;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tracing::{error, info};

const INTERVAL: Duration = Duration::from_millis(500);
/// A worker's default lease. Load alone must not reach it, because an election adds more.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Belongs on Raft's runtime.
pub(super) async fn run(main_runtime: Handle, raft: RaftNode) {
    loop {
        sleep(INTERVAL).await;
        let mut probe = main_runtime.spawn(async {});
        if timeout(TIMEOUT, &mut probe).await.is_err() {
            error!(after = ?TIMEOUT, "this controller hangs, so it lets another one lead");
            raft.set_muted(true);
            let _ = probe.await;
            raft.set_muted(false);
            info!("this controller no longer hangs");
        }
    }
}
