//! Speaks the protocol directly: a worker that does not answer, a leader that sends wrong messages, an operator that
//! writes faster than a command line. Owns the connections; the test chooses the messages.

mod leader;
mod operator;
mod worker;

use std::future::Future;
use std::pin::pin;
use std::sync::OnceLock;
use std::time::Duration;

use proto::v1;
use tokio::runtime::Runtime;

use crate::simulated;

pub use leader::FakeLeader;
pub use operator::Operator;
pub use worker::{Attached, FakeWorker};

/// Longest time to connect to a local address.
const CONNECT_DEADLINE: Duration = Duration::from_secs(2);

/// A new id, ordered by time.
pub fn ulid() -> String {
    ulid::Ulid::generate().to_string()
}

/// A partition of a route.
pub fn route_partition(route: &str, topic: &str, partition: u32) -> v1::RoutePartition {
    v1::RoutePartition { route: route.to_owned(), topic: topic.to_owned(), partition }
}

/// The report of a worker that copies the partition of this grant.
pub fn copying(grant: &v1::Grant) -> v1::Running {
    let phase = v1::Phase::Copying.into();
    v1::Running { partition: grant.partition.clone(), epoch: grant.epoch, phase, reason: None }
}

/// The inventory of a worker that has applied this snapshot: it runs exactly the granted partitions.
pub fn obedient(snapshot: &v1::Snapshot) -> v1::Inventory {
    v1::Inventory {
        applied: snapshot.version,
        running: snapshot.grants.iter().map(copying).collect(),
        ..v1::Inventory::default()
    }
}

/// The inventory of a worker that has not received a snapshot yet.
pub fn nothing() -> v1::Inventory {
    v1::Inventory { applied: Some(v1::Version::default()), ..v1::Inventory::default() }
}

fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(2).enable_all().build().expect("start a runtime")
    })
}

fn block_on<F: Future>(future: F) -> F::Output {
    let Some(simulation) = simulated::current() else { return runtime().block_on(future) };
    let mut output = None;
    simulation.block_on(pin!(async { output = Some(future.await) }));
    output.expect("the future has completed")
}

async fn connect(address: &str) -> Result<tonic::transport::Channel, tonic::Status> {
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|error| tonic::Status::invalid_argument(error.to_string()))?;
    let endpoint = endpoint.connect_timeout(CONNECT_DEADLINE);
    let connected = match simulated::current() {
        Some(simulation) => proto::wire::connect(&simulation.wire(), &endpoint).await,
        None => endpoint.connect().await,
    };
    connected.map_err(|error| tonic::Status::unavailable(error.to_string()))
}
