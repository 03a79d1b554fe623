//! Whether the clusters and the other controllers have responded to the leader's last requests.

use std::collections::BTreeMap;

use common::ids::ClusterName;
use kafka_core::error::Error;
use proto::v1;

/// The latest responses of one leadership. Whatever was not polled yet is missing.
#[derive(Clone, Default)]
pub struct Responses {
    pub controllers: Option<Vec<v1::Controller>>,
    pub clusters: BTreeMap<ClusterName, Reachability>,
}

/// What the leader reaches of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reachability {
    AllBrokers,
    SomeBrokers,
    NoBroker(Error),
}

impl Reachability {
    /// Why the cluster cannot be used at all.
    pub fn error(&self) -> Option<&Error> {
        if let Self::NoBroker(error) = self { Some(error) } else { None }
    }
}
