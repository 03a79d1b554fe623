//! The worker copies the partitions that the leader of Replisome's controllers assigns to it.
//!
//! It may use `common`, `proto`, `kafka/core` and `kafka/registry`, and nothing of the controller.
//!
//! A *session* is one registration with the controllers, kept alive by heartbeats. The *supervisor* starts and stops
//! partitions to match the assignment. A *lane* is a copy thread. A *claim* is the first offset commit of a new owner,
//! and a *check* verifies that no newer owner has committed.
//!
//! ```text
//!  leader <──> session ──> supervisor ──> engine ──> lanes: batches or records <──> Kafka
//!                                                      │  ^
//!                                                      v  │
//!                                            offsets: claims, checks, commits <───> Kafka
//! ```
//!
//! A worker runs one session at a time. It never joins a consumer group, never chooses partitions, and stores nothing
//! on disk.
//!
//! On shutdown the session announces that it drains. Each partition finishes its in-flight records and commits its
//! offset. Then the threads end and `run` returns.

mod batches;
mod clock;
mod consistent_lane;
mod crash_point;
pub mod dial;
mod engine;
pub mod host;
mod lane;
mod lease;
mod log;
pub mod metrics;
mod offsets;
mod rates;
mod records;
mod schemas;
pub mod session;
mod supervisor;
mod table_guard;

#[cfg(test)]
mod incidents_test;
#[cfg(test)]
mod lanes_test;
#[cfg(test)]
mod purges_test;
#[cfg(test)]
mod random_test;
#[cfg(test)]
mod world_test;

use std::sync::Arc;

use common::assignment::Hello;
use common::ids::{PoolName, SessionId, WorkerId};
use common::rack::Rack;
use common::weight::Weight;
use kafka_core::client::Clients;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::clock::Moment;
use crate::engine::{Environment, LaneEngine};
use crate::host::Host;
use crate::lane::pulse::Pulse;
use crate::lease::Lease;
use crate::rates::Rates;
use crate::session::{Session, SessionEnd};
use crate::supervisor::Supervisor;

pub use crate::dial::{Dial, Dialing};
pub use crate::engine::Bounds;
pub use crate::session::RunError;

#[derive(Clone, Debug)]
pub struct WorkerConfig {
    /// The worker id, which is the same after each restart.
    pub id: WorkerId,
    /// For display only.
    pub address: String,
    pub bounds: Bounds,
    /// How many partitions it gets in proportion to other workers.
    pub weight: Weight,
    /// The group of workers that it belongs to. It copies only the routes (replication flows) of this pool.
    pub pool: PoolName,
    /// It gets the partitions that the target leads from this rack, and reads from the source's replicas in it.
    pub rack: Option<Rack>,
}

/// Runs a worker until `shutdown`, then releases all partitions: finishes their in-flight records and commits their
/// offsets. `unready_reason` is `None` while a leader renews the lease.
///
/// # Errors
/// If the leader refuses the worker, another process uses its id, a thread panics, or partitions cannot be released in
/// time.
pub async fn run<C: Clients>(
    config: WorkerConfig,
    clients: Arc<C>,
    host: Arc<dyn Host>,
    mut dial: Box<dyn Dial>,
    unready_reason: &watch::Sender<Option<String>>,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    let pulse = Pulse::start(host.as_ref());
    loop {
        let session = SessionId::generate();
        let lease = Arc::new(Lease::new(Moment::now()));
        let rates = Arc::new(Rates::default());
        let env = Environment {
            clients: clients.clone(),
            host: host.clone(),
            session,
            lease: lease.clone(),
            pulse: pulse.clone(),
            rates: rates.clone(),
            rack: config.rack.clone(),
        };
        let engine = Arc::new(LaneEngine::new(env, config.bounds));
        let hello = Hello {
            worker: config.id.clone(),
            session,
            address: config.address.clone(),
            software: common::version::full().to_owned(),
            weight: config.weight,
            pool: config.pool.clone(),
            rack: config.rack.clone(),
            fleet: None,
        };
        let supervisor = Supervisor::new(engine.clone(), session);
        let session = Session {
            hello,
            engine: engine.as_ref(),
            supervisor,
            host: host.as_ref(),
            lease: &lease,
            rates: &rates,
            unready_reason,
            shutdown: shutdown.clone(),
        };
        let end = tokio::select! {
            end = session.run(&mut *dial) => end?,
            never = metrics::publish(&config.id, &config.pool, engine.as_ref()) => never,
        };
        match end {
            SessionEnd::Shutdown => return Ok(()),
            SessionEnd::Expired => {}
        }
    }
}
