//! Whether two names lead to one Kafka cluster.

use std::sync::Arc;

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::ClusterName;
use kafka_core::error::Error;
use kafka_core::properties::bootstrap;
use kafka_core::same_cluster::ClusterPicture;
use leader::clusters::probes::{Probes, TIMEOUT};

/// What the clusters say of themselves, compared.
pub enum Comparison {
    /// They are two: the source, the target.
    Two(Arc<ClusterPicture>, Arc<ClusterPicture>),
    /// They are one.
    One,
    /// These did not respond.
    NoResponse(Vec<(ClusterName, Error)>),
}

/// Probes both at once.
pub async fn compare(probes: &Probes, source: ClusterConfig, target: ClusterConfig) -> Comparison {
    let names = BySide { source: source.name.clone(), target: target.name.clone() };
    let look = |cluster: ClusterConfig| {
        let bootstrap = bootstrap(&cluster.properties);
        probes.send_coalesced(cluster, (), TIMEOUT, move |admin| ClusterPicture::of(admin, &bootstrap))
    };
    match tokio::join!(look(source), look(target)) {
        (Ok(source), Ok(target)) if source.is_same(&target) => Comparison::One,
        (Ok(source), Ok(target)) => Comparison::Two(source, target),
        (source, target) => {
            let failed = [(names.source, source.err()), (names.target, target.err())];
            Comparison::NoResponse(failed.into_iter().filter_map(|(name, error)| Some((name, error?))).collect())
        }
    }
}
