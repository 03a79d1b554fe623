//! One admin client for each cluster, so that a series of requests connects and logs in once.

use std::collections::HashMap;
use std::sync::Arc;

use common::blocking::{Blocking, Call, Made};
use common::config::ClusterConfig;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::batches::BatchClient;
use kafka_core::client::offsets::OffsetStore;
use kafka_core::client::reader::ReadClusters;
use kafka_core::error::Error;
use kafka_registry::Registry;
use parking_lot::Mutex;

use crate::clusters::{ClusterAccess, OffRuntime};

type Admins = HashMap<ClusterConfig, Arc<dyn ClusterAdmin>>;

pub struct SharedAdmins {
    access: Arc<dyn ClusterAccess>,
    admins: OffRuntime<Mutex<Admins>>,
}

impl SharedAdmins {
    pub fn new(access: Arc<dyn ClusterAccess>) -> Self {
        Self { admins: OffRuntime::new(access.clone(), Mutex::default()), access }
    }
}

impl ClusterAccess for SharedAdmins {
    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        if let Some(admin) = self.admins.lock().get(cluster) {
            return Ok(admin.clone());
        }
        let admin = self.access.admin(cluster)?;
        self.admins.lock().entry(cluster.clone()).or_insert_with(|| admin.clone());
        Ok(admin)
    }

    fn offset_store(&self, cluster: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
        self.access.offset_store(cluster)
    }

    fn fetch_client(&self, clusters: ReadClusters<'_>) -> Result<Box<dyn BatchClient>, Error> {
        self.access.fetch_client(clusters)
    }

    fn batch_client(&self, source: &ClusterConfig, target: &ClusterConfig) -> Result<Box<dyn BatchClient>, Error> {
        self.access.batch_client(source, target)
    }

    fn registry(&self, cluster: &ClusterConfig) -> Result<Registry, Error> {
        self.access.registry(cluster)
    }
}

impl Blocking for SharedAdmins {
    fn run(&self, call: Call) -> Made {
        self.access.run(call)
    }
}
