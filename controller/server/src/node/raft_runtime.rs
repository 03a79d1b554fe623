//! A runtime for Raft alone.
//!
//! A leadership ends if no quorum acknowledges a heartbeat for a second. On a shared runtime, heartbeats would wait behind
//! the messages of all workers. Each end makes all workers reconnect, and that load would end the next leadership too.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};

/// Threads for blocking calls are woken in turn, so surplus ones only end if this is short.
const THREAD_KEEP_ALIVE: Duration = Duration::from_millis(250);

/// Unlike a `Runtime`, it can be dropped in async code.
pub(super) struct RaftRuntime(Option<Runtime>);

impl RaftRuntime {
    pub fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("raft")
            .thread_keep_alive(THREAD_KEEP_ALIVE)
            .enable_all()
            .build()?;
        Ok(Self(Some(runtime)))
    }

    pub fn handle(&self) -> &Handle {
        self.0.as_ref().expect("only `drop` takes it").handle()
    }
}

impl Drop for RaftRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
