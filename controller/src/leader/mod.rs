//! What exists only while leading: one value, whose tasks stop when it is dropped.
//!
//! Owns the dealings with Kafka's administration and with workers, and the memory that goes with them. Never decides by
//! itself: what is wanted stands in the table, what follows from it is the planner's, and what is done is a command.
//! Knows a `CommandLog` and a `Net`, not what carries them.
//!
//! ```text
//!  Kafka --look--> topics ----ReportTopics----+            +--> reconcile: released? plan -> Moves
//!                                             v            |
//!  worker --Hello--> sessions --Register--> CommandLog --> table changed
//!     ^     Inventory    |    --Expire----->               |
//!     |     Progress     v                                 |
//!     |                board (memory) --changed------------+
//!     |                  |                                 |
//!     |                  +-rates-> traffic --Exchange------+
//!     |                  +-stored> offsets --NoteOffsets---> (wakes nobody)
//!     |                  +-untold> lag: asks the source what no worker reports
//!  Kafka --offsets of consumer groups--> groups --> Kafka
//!     |                                                    |
//!     +------------------- Snapshot (latest wins) <--------+--> push
//! ```
//!
//! - It begins with a barrier, `BeginLeadership`: all it does stands behind it in the log.
//! - Every round starts from the table, so a lost message, a stale plan or a proposal of unknown outcome costs a round
//!   and breaks nothing.
//! - Calls to Kafka and rounds over the whole table are made on blocking threads; a cluster that fails leaves the facts as
//!   they are.

mod assignment;
mod base;
mod claims;
pub mod clusters;
#[cfg(test)]
pub(crate) mod fleet_test;
pub mod groups;
mod handle;
mod lag;
#[cfg(test)]
mod leader_test;
pub mod observed;
#[cfg(test)]
mod operators_test;
mod retire;
mod sessions;
pub mod topics;

use std::sync::Arc;

use common::bug::{self, Bug};
use tokio::time::Instant;
use tracing::info;

use crate::state::Command;
use assignment::{offsets, push, reconcile, traffic};
use base::context::Context;
use base::tasks::Tasks;
use clusters::ClusterAccess;
use command_log::{CommandLog, ProposeError};
use net::Net;

pub use base::config::LeaderConfig;
pub use base::context::now_ms;
pub use base::tasks::End;
pub use base::{command_log, net};
pub use handle::{Asked, LeaderHandle};
pub use observed::registry::Liveness;

/// A leadership.
pub struct Leader {
    tasks: Tasks,
    context: Context,
}

impl Leader {
    /// Commits the barrier and starts to lead.
    pub async fn start(
        log: Arc<dyn CommandLog>,
        net: Box<dyn Net>,
        clusters: Arc<dyn ClusterAccess>,
        config: LeaderConfig,
    ) -> Result<Self, ProposeError> {
        let context = Context::new(log, clusters.clone(), config);
        if !bug::is(Bug::NoBarrier) {
            let outcome = context.propose(Command::BeginLeadership).await?;
            info!(revision = %outcome.revision, "leadership begins");
        }
        context.registry.align(context.log.read().sessions().keys(), Instant::now() + config.lease);
        let mut tasks = Tasks::default();
        tasks.spawn(sessions::serve::accept(context.clone(), net));
        tasks.spawn(sessions::leases::watch(context.clone()));
        tasks.spawn(topics::run(context.clone(), clusters.clone()));
        tasks.spawn(claims::run(context.clone(), clusters.clone()));
        tasks.spawn(lag::run(context.clone(), clusters.clone()));
        tasks.spawn(groups::run(context.clone(), clusters.clone()));
        tasks.spawn(retire::run(context.clone(), clusters));
        tasks.spawn(reconcile::run(context.clone()));
        tasks.spawn(push::run(context.clone()));
        tasks.spawn(traffic::run(context.clone()));
        tasks.spawn(offsets::run(context.clone()));
        tasks.spawn(sessions::worker_events::run(context.clone()));
        Ok(Self { tasks, context })
    }

    /// A handle for users in the same process.
    pub fn handle(&self) -> LeaderHandle {
        LeaderHandle::new(self.context.clone())
    }

    /// Waits until it can lead no more. Cancel-safe.
    pub async fn ended(&mut self) -> End {
        self.tasks.ended().await
    }

    /// Stops leading and waits for its tasks. Calls to Kafka that are under way are left to their threads.
    pub async fn stop(self) {
        self.tasks.stop().await;
    }
}
