//! The Kafka clients of one process of the product. They find a cluster by its `bootstrap.servers`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use common::blocking::{Blocking, Call, Made};
use common::config::ClusterConfig;
use common::ids::RouteName;
use common::route_options::RouteOptions;
use kafka_core::client::Clients;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::offsets::OffsetStore;
use kafka_core::client::reader::ReadClusters;
use kafka_core::client::schemas::{RegistryTransport, SchemaResolver, no_registry};
use kafka_core::client::sink::SinkBounds;
use kafka_core::client::source::SourceBounds;
use kafka_core::error::Error;
use kafka_core::fake::{FakeBatchClient, FakeClients, FakeCluster, FakeSink, FakeSource, Link};
use kafka_registry::{Registries, Registry, Resolver};

use super::registry::Transport;
use super::{Listener, find_listener};
use crate::network::Machine;
use crate::{faults, libc};

/// The clock must move, even for a task that repeats its call at once.
const CALL_TIME: Duration = Duration::from_millis(1);

pub struct KafkaAccess {
    /// `controller`, `worker` or `command`.
    sender: &'static str,
    machine: Machine,
}

/// From one process to one address.
#[derive(Debug)]
struct Connection {
    sender: &'static str,
    machine: Machine,
    listener: Arc<Listener>,
}

impl KafkaAccess {
    pub fn new(sender: &'static str, machine: &Machine) -> Self {
        Self { sender, machine: machine.clone() }
    }

    fn clients(&self, clusters: &[&ClusterConfig]) -> FakeClients {
        FakeClients::new(clusters.iter().map(|config| (config.name.clone(), self.connect(config))))
    }

    fn connect(&self, config: &ClusterConfig) -> FakeCluster {
        let Some(listener) = config.properties.0.get("bootstrap.servers").and_then(|address| find_listener(address))
        else {
            let nothing = FakeCluster::new("nothing");
            nothing.set_unreachable(true);
            return nothing;
        };
        listener.cluster.clone().through(Arc::new(Connection {
            sender: self.sender,
            machine: self.machine.clone(),
            listener,
        }))
    }
}

impl Link for Connection {
    fn is_down(&self) -> bool {
        self.machine.is_dead() || !self.listener.is_reachable()
    }

    fn holds_writes(&self) -> bool {
        self.listener.holds_writes.load(Ordering::Relaxed)
    }

    fn loses(&self, api: &'static str) -> bool {
        !self.is_down() && faults::on_request(self.sender, api, self.listener.port)
    }
}

impl Blocking for KafkaAccess {
    fn run(&self, call: Call) -> Made {
        let made = tokio::spawn(async move {
            tokio::time::sleep(CALL_TIME).await;
            libc::run_blocking(call);
        });
        Box::pin(async {
            let _ = made.await;
        })
    }
}

impl Clients for KafkaAccess {
    type Source = FakeSource;
    type Sink = FakeSink;
    type BatchClient = FakeBatchClient;

    fn source(&self, cluster: &ClusterConfig, bounds: SourceBounds) -> Result<FakeSource, Error> {
        self.clients(&[cluster]).source(cluster, bounds)
    }

    fn sink(&self, cluster: &ClusterConfig, bounds: SinkBounds) -> Result<FakeSink, Error> {
        self.clients(&[cluster]).sink(cluster, bounds)
    }

    fn batch_client(
        &self,
        source: &ClusterConfig,
        target: &ClusterConfig,
        bounds: SourceBounds,
    ) -> Result<FakeBatchClient, Error> {
        self.clients(&[source, target]).batch_client(source, target, bounds)
    }

    fn fetch_client(&self, clusters: ReadClusters<'_>) -> Result<FakeBatchClient, Error> {
        let (source, target, _) = clusters.client_sides();
        self.clients(&[source, target]).fetch_client(clusters)
    }

    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        self.clients(&[cluster]).admin(cluster)
    }

    fn offset_store(&self, cluster: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
        self.clients(&[cluster]).offset_store(cluster)
    }

    fn registry_transport(&self, cluster: &ClusterConfig) -> Result<Box<dyn RegistryTransport>, Error> {
        let url = cluster.properties.0.get("schema.registry.url").ok_or_else(|| no_registry(&cluster.name))?;
        Ok(Box::new(Transport { url: url.clone(), machine: self.machine.clone() }))
    }

    fn schema_resolver(
        &self,
        route: &RouteName,
        source: &ClusterConfig,
        target: &ClusterConfig,
        options: &RouteOptions,
    ) -> Result<Box<dyn SchemaResolver>, Error> {
        let source = Registry::new(source.name.clone(), self.registry_transport(source)?);
        let target = Registry::new(target.name.clone(), self.registry_transport(target)?);
        Ok(Box::new(Resolver::new(route.clone(), Registries::new(source, target, options)?)))
    }

    fn secrets(&self, _: &ClusterConfig) -> Option<u64> {
        None
    }
}
