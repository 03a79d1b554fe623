//! The worker copies the partitions that the leader assigns to it.
//!
//! ```text
//!  leader  <--- session --->  supervisor  --- start, stop --->  engine: lanes, committer  <--->  Kafka
//!           snapshots down,    desired state                      copies, claims, stores
//!           inventories up     against running partitions
//! ```
//!
//! Owns one session at a time, applies snapshots by starting and stopping lanes, and copies records. Never joins a
//! consumer group, never chooses partitions, and stores nothing on disk.
//!
//! On shutdown the session announces that it drains. Each partition finishes its in-flight records and stores its
//! offset. Then the threads end and `run` returns.

mod batches;
pub mod clock;
pub mod crash_point;
pub mod dial;
pub mod engine;
pub mod host;
pub mod lane;
pub mod lease;
pub mod metrics;
pub mod offsets;
mod say;
pub mod session;
pub mod supervisor;

use std::sync::Arc;

use common::assignment::{Abilities, Hello, PROTOCOL};
use common::ids::{PoolName, SessionId, WorkerId};
use common::weight::Weight;
use kafka::client::Clients;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::clock::Moment;
pub use crate::dial::Dial;
use crate::engine::pools::LaneEngine;
use crate::host::Host;
use crate::lease::Lease;
pub use crate::session::RunError;
use crate::session::{End, Session};
use crate::supervisor::Supervisor;

#[derive(Clone, Debug)]
pub struct WorkerConfig {
    /// The worker id, which is the same after each restart.
    pub id: WorkerId,
    /// For display only.
    pub address: String,
    /// The maximum number of copying threads per route.
    pub lanes: usize,
    /// The memory limit for all lanes of a route in bytes: records in librdkafka's queues and in flight.
    pub memory_bytes: usize,
    /// How many partitions it gets in proportion to other workers.
    pub weight: Weight,
    /// The pool, which selects the routes that it copies.
    pub pool: PoolName,
}

/// Runs a worker until `shutdown`, then releases all partitions: finishes their in-flight records and stores their
/// offsets. `readiness` is `None` while a leader renews the lease, otherwise the reason.
///
/// # Errors
/// If the leader refuses the worker, another process uses its id, a thread panics, or partitions cannot be released in
/// time.
pub async fn run<C: Clients>(
    config: WorkerConfig,
    clients: Arc<C>,
    host: Arc<dyn Host>,
    mut dial: impl Dial,
    readiness: &watch::Sender<Option<String>>,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    loop {
        let session = SessionId::generate();
        let lease = Arc::new(Lease::new(Moment::now()));
        let (tied, lanes) = (lease.clone(), config.lanes);
        let engine = LaneEngine::new(clients.clone(), session, tied, host.clone(), lanes, config.memory_bytes);
        let engine = Arc::new(engine);
        let hello = Hello {
            protocol: PROTOCOL,
            worker: config.id.clone(),
            session,
            address: config.address.clone(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            weight: config.weight,
            pool: config.pool.clone(),
            fleet: None,
            abilities: Abilities::ALL,
        };
        let supervisor = Supervisor::new(engine.clone(), session);
        let session = Session {
            hello,
            engine: engine.as_ref(),
            supervisor,
            host: host.as_ref(),
            lease: &lease,
            readiness,
            shutdown: shutdown.clone(),
        };
        let end = tokio::select! {
            end = session.keep(&mut dial) => end?,
            never = metrics::publish(&config, engine.as_ref()) => match never {},
        };
        match end {
            End::Shutdown => return Ok(()),
            End::Expired => {}
        }
    }
}
