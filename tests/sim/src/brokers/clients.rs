//! The Kafka clients of one process.

use std::sync::Arc;

use common::blocking::{Blocking, Call, Made};
use common::config::ClusterConfig;
use kafka_core::client::Clients;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::offsets::OffsetStore;
use kafka_core::client::reader::ReadClusters;
use kafka_core::client::sink::SinkBounds;
use kafka_core::client::source::SourceBounds;
use kafka_core::error::Error;
use kafka_core::fake::FakeClients;

use super::admin::ViewedAdmin;
use super::batch_client::ViewedBatchClient;
use super::offsets::ViewedOffsets;
use super::sink::ViewedSink;
use super::source::ViewedSource;
use super::{Brokers, Process, SOURCE, TARGET};
use crate::dice::Dice;
use crate::world::lock;

/// One process's access to the clusters.
#[derive(Clone)]
pub struct View {
    pub(super) brokers: Arc<Brokers>,
    pub(super) process: Process,
    clients: FakeClients,
    dice: Arc<std::sync::Mutex<Dice>>,
}

impl View {
    pub fn new(brokers: &Arc<Brokers>, process: Process) -> Self {
        let named = |name: &str| name.parse().expect("a legal name");
        let clusters = [(named(SOURCE), brokers.source.clone()), (named(TARGET), brokers.target.clone())];
        let dice = Arc::new(std::sync::Mutex::new(brokers.world.dice(&format!("calls of {process}"))));
        Self { brokers: brokers.clone(), process, clients: FakeClients::new(clusters), dice }
    }

    /// Fails if the process cannot reach the cluster.
    pub(super) fn reach(&self, cluster: &str) -> Result<(), Error> {
        self.brokers.reach(&self.process.host, cluster)
    }
}

impl Blocking for View {
    /// Runs the call after a random delay, so it sees the state at that time.
    fn run(&self, call: Call) -> Made {
        let latency = lock(&self.dice).millis(1, 30);
        let made = tokio::spawn(async move {
            tokio::time::sleep(latency).await;
            call();
        });
        Box::pin(async {
            let _ = made.await;
        })
    }
}

impl Clients for View {
    type Source = ViewedSource;
    type Sink = ViewedSink;
    type BatchClient = ViewedBatchClient;

    fn source(&self, cluster: &ClusterConfig, bounds: SourceBounds) -> Result<ViewedSource, Error> {
        Ok(ViewedSource::new(self.clone(), cluster.name.as_str(), self.clients.source(cluster, bounds)?))
    }

    fn sink(&self, cluster: &ClusterConfig, bounds: SinkBounds) -> Result<ViewedSink, Error> {
        Ok(ViewedSink::new(self.clone(), cluster.name.as_str(), self.clients.sink(cluster, bounds)?))
    }

    fn batch_client(
        &self,
        source: &ClusterConfig,
        target: &ClusterConfig,
        bounds: SourceBounds,
    ) -> Result<ViewedBatchClient, Error> {
        let inner = self.clients.batch_client(source, target, bounds)?;
        Ok(ViewedBatchClient::new(self.clone(), source.name.as_str(), target.name.as_str(), inner))
    }

    fn fetch_client(&self, clusters: ReadClusters<'_>) -> Result<ViewedBatchClient, Error> {
        let (source, target, _) = clusters.client_sides();
        let inner = self.clients.fetch_client(clusters)?;
        Ok(ViewedBatchClient::new(self.clone(), source.name.as_str(), target.name.as_str(), inner))
    }

    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        let (name, inner) = (cluster.name.to_string(), self.clients.admin(cluster)?);
        Ok(Arc::new(ViewedAdmin { view: self.clone(), cluster: name, inner }))
    }

    fn offset_store(&self, cluster: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
        let (name, inner) = (cluster.name.to_string(), self.clients.offset_store(cluster)?);
        Ok(Box::new(ViewedOffsets { view: self.clone(), cluster: name, inner }))
    }

    fn secrets(&self, _: &ClusterConfig) -> Option<u64> {
        None
    }
}
