//! The worker with real Kafka clients and threads.
//!
//! The worker is generic over its clients, and generic code gets the optimisation level of the crate that calls it. This crate is that
//! caller, so the copy loop is compiled for speed while the command line is compiled for size.

use std::pin::Pin;
use std::sync::Arc;

use kafka_net::clients::KafkaClients;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use worker::host::ThisHost;
use worker::{Dial, RunError, WorkerConfig};

/// See [`worker::run`]. The future is boxed because the code of an `async fn` would be compiled with its caller, too.
#[inline(never)]
pub fn run(
    config: WorkerConfig,
    dial: Box<dyn Dial>,
    unready_reason: &watch::Sender<Option<String>>,
    shutdown: CancellationToken,
) -> Pin<Box<dyn Future<Output = Result<(), RunError>> + Send + '_>> {
    Box::pin(worker::run(config, Arc::new(KafkaClients), Arc::new(ThisHost), dial, unready_reason, shutdown))
}
