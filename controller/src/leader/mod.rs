//! The tasks that run only on the leader. They stop when the `Leader` is dropped.
//!
//! They talk to Kafka and to workers. The table says what is wanted, the planner decides about moves, and each change is a command.
//!
//! ```text
//!  Kafka ---> topics ----- ReportTopics ------+
//!  worker --> sessions --- Register, Expire --+--> CommandLog --> table --> assignment --- Snapshot --> worker
//!                |                            +------------ Moves -------------+
//!                +--> observed: inventories and progress, in memory -----------^
//!
//!  checkpoints  keeps the progress of partitions in the table, for a failover
//!  claims       fences lost workers of partitions that nobody may copy
//!  groups       keeps the offsets of consumer groups at the target
//!  lag          reads the lag of partitions that no worker reports
//!  purges       deletes or reports the copies of records that a source has deleted
//!  retire       deletes the offsets of removed routes
//!  schema_ids   finds copies whose schema ids are wrong at the target
//!  schemas      replicates or compares the subjects of schema registries
//!  stranded     counts the records that switches have left behind
//!  tombstones   finds keys whose tombstones a source has removed before they were copied
//! ```
//!
//! All of them build on `base/`, and reach Kafka through `clusters/`.
//!
//! - A leadership starts with a barrier in the log, `BeginLeadership`. All its commands follow that entry.
//! - Each round starts from the table. So a lost message, an outdated plan or a proposal with an unknown outcome only costs a round.
//! - Calls to Kafka and work on the whole table run on a limited number of blocking threads, never on those of the runtime.

mod assignment;
pub(crate) mod base;
mod checkpoints;
mod claims;
pub mod clusters;
#[cfg(test)]
pub(crate) mod fleet_test;
pub(crate) mod groups;
mod handle;
mod lag;
pub(crate) mod last_copy;
#[cfg(test)]
mod leader_test;
pub(crate) mod metrics;
pub(crate) mod observed;
#[cfg(test)]
mod operators_test;
pub(crate) mod purges;
mod retire;
mod routes;
pub(crate) mod schema_ids;
pub(crate) mod schemas;
mod sessions;
pub(crate) mod stranded;
pub mod tombstones;
pub mod topics;
pub(crate) mod translation;

use std::sync::Arc;

use common::bug::{self, Bug};
use net::Net;
use tokio::time::Instant;
use tracing::info;

use crate::command_log::{CommandLog, ProposeError};
use crate::state::Command;
use assignment::{offsets, push, reconcile, traffic};
use base::context::Context;
use base::tasks::Tasks;
use clusters::ClusterAccess;

pub(crate) use base::catch_panic::catch_panic;
pub use base::checker::Checker;
pub use base::config::LeaderConfig;
pub(crate) use base::context::own_envelope;
pub(crate) use base::entries::entries;
pub use base::latest::Latest;
pub use base::net;
pub use base::task_health::{Health, TaskId};
pub use base::tasks::End;
pub use handle::{LeaderHandle, RequestContext};
pub use observed::registry::Liveness;

/// A leadership.
pub struct Leader {
    tasks: Tasks,
    handle: LeaderHandle,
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
        let handle = LeaderHandle::new(context.clone());
        let mut tasks = Tasks::default();
        tasks.spawn(sessions::serve::accept(context.clone(), handle.observations.clone(), net));
        tasks.spawn(sessions::leases::watch(context.clone()));
        for task in routes::start_all(&handle, &clusters) {
            tasks.spawn(task);
        }
        tasks.spawn(reconcile::run(context.clone(), handle.observations.clone()));
        tasks.spawn(traffic::run(context.clone(), handle.observations.clone()));
        tasks.spawn(push::run(context.clone()));
        tasks.spawn(checkpoints::run(handle.clone()));
        tasks.spawn(offsets::run(context));
        Ok(Self { tasks, handle })
    }

    /// A handle for users in the same process.
    pub fn handle(&self) -> LeaderHandle {
        self.handle.clone()
    }

    /// Waits until the leadership ends. Cancel-safe.
    pub async fn ended(&mut self) -> End {
        self.tasks.ended().await
    }

    /// Stops leading and waits for its tasks. Running calls to Kafka finish on their threads.
    pub async fn stop(self) {
        self.tasks.stop().await;
    }
}
