//! The clients for both clusters of a plan.

use std::sync::Arc;

use common::config::ClusterConfig;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{IsolationLevel, ReadClusters, Reader};
use kafka_core::error::Error;

use super::failure::Failure;
use super::plan::Plan;

pub struct Connections {
    pub source: Arc<dyn ClusterAdmin>,
    pub target: Arc<dyn ClusterAdmin>,
    pub reader: Reader,
}

impl Connections {
    pub fn open(plan: &Plan) -> Result<Self, Failure> {
        let admin = |cluster: &ClusterConfig| plan.kafka.admin(cluster).map_err(|error| on(cluster, error));
        let source = admin(&plan.source)?;
        let target = admin(&plan.target)?;
        let clusters = ReadClusters::Both(&plan.source, &plan.target, IsolationLevel::ReadCommitted);
        Ok(Self { source, target, reader: plan.reader(clusters).map_err(Failure::failed)? })
    }
}

pub fn on(cluster: &ClusterConfig, error: Error) -> Failure {
    Failure::failed(format!("cluster {}: {error}", cluster.name))
}
