//! Tells load balancers whether a cluster is the active one of a route. Each controller answers from its own table.
//!
//! ```text
//!   once a second: confirm_table ──> Knowledge ─┐
//!                                    the table ─┴─> Answer
//! ```

mod knowledge;

use std::sync::Arc;
use std::time::Duration;

use model::command_log::CommandLog;
use parking_lot::Mutex;
use raft::RaftNode;
use tokio::time::{Instant, sleep};

pub use knowledge::Answer;
use knowledge::Knowledge;

/// The pause between two confirmations. A change of the active cluster takes two of them.
const INTERVAL: Duration = Duration::from_secs(1);

/// Cheap to clone. It knows nothing until a controller runs with it.
#[derive(Clone, Default)]
pub struct ActiveClusters(Arc<Mutex<Shared>>);

#[derive(Default)]
struct Shared {
    log: Option<Arc<dyn CommandLog>>,
    knowledge: Knowledge,
}

impl ActiveClusters {
    /// Waits for no other process. It can wait for the table, and reads each topic of the route.
    pub fn answer(&self, route: &str, cluster: &str) -> Answer {
        let Shared { log, knowledge } = &*self.0.lock();
        let Some(log) = log else { return Answer::No("unknown: this controller is starting".to_owned()) };
        knowledge.answer(&log.read(), route, cluster, Instant::now())
    }

    pub(super) async fn keep_current(self, raft: RaftNode) -> ! {
        let log = raft.log();
        self.0.lock().log = Some(log.clone());
        loop {
            if let Some(confirmation) = raft.confirm_table().await {
                let knowledge = &mut self.0.lock().knowledge;
                let state = log.read();
                let (_, applied) = raft.position();
                knowledge.confirm(&state, applied, confirmation, Instant::now());
            }
            sleep(INTERVAL).await;
        }
    }
}
