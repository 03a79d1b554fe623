//! Creates clients of in-memory clusters, by cluster name.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::blocking::Blocking;
use common::config::ClusterConfig;
use common::ids::ClusterName;

use crate::client::Clients;
use crate::client::admin::ClusterAdmin;
use crate::client::offsets::OffsetStore;
use crate::client::reader::ReadClusters;
use crate::client::sink::SinkBounds;
use crate::client::source::SourceBounds;
use crate::error::{Error, ErrorKind};
use crate::fake::admin::FakeAdmin;
use crate::fake::batch_client::FakeBatchClient;
use crate::fake::cluster::FakeCluster;
use crate::fake::offsets::FakeOffsets;
use crate::fake::sink::FakeSink;
use crate::fake::source::FakeSource;

/// Creates clients of in-memory clusters. Uses only the name of a cluster, not its properties.
#[derive(Clone, Debug, Default)]
pub struct FakeClients(BTreeMap<ClusterName, FakeCluster>);

impl FakeClients {
    pub fn new(clusters: impl IntoIterator<Item = (ClusterName, FakeCluster)>) -> Self {
        Self(clusters.into_iter().collect())
    }

    fn cluster(&self, config: &ClusterConfig) -> Result<FakeCluster, Error> {
        let missing = || Error::new(ErrorKind::Config, format_args!("no cluster {} in memory", config.name));
        self.0.get(&config.name).cloned().ok_or_else(missing)
    }
}

impl Blocking for FakeClients {}

impl Clients for FakeClients {
    type Source = FakeSource;
    type Sink = FakeSink;
    type BatchClient = FakeBatchClient;

    fn source(&self, cluster: &ClusterConfig, _bounds: SourceBounds) -> Result<FakeSource, Error> {
        Ok(FakeSource::new(self.cluster(cluster)?))
    }

    fn sink(&self, cluster: &ClusterConfig, bounds: SinkBounds) -> Result<FakeSink, Error> {
        Ok(FakeSink::new(self.cluster(cluster)?, bounds))
    }

    fn batch_client(
        &self,
        source: &ClusterConfig,
        target: &ClusterConfig,
        _: SourceBounds,
    ) -> Result<FakeBatchClient, Error> {
        Ok(FakeBatchClient::new(self.cluster(source)?, self.cluster(target)?))
    }

    fn fetch_client(&self, clusters: ReadClusters<'_>) -> Result<FakeBatchClient, Error> {
        let (source, target, isolation_level) = clusters.client_sides();
        let mut client = FakeBatchClient::new(self.cluster(source)?, self.cluster(target)?);
        client.target_isolation = isolation_level;
        Ok(client)
    }

    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        Ok(Arc::new(FakeAdmin::new(self.cluster(cluster)?)))
    }

    fn offset_store(&self, cluster: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
        Ok(Box::new(FakeOffsets::new(self.cluster(cluster)?)))
    }

    fn secrets(&self, cluster: &ClusterConfig) -> Option<u64> {
        self.cluster(cluster).ok()?.secrets()
    }
}
