//! The clusters that a reader is opened for.

use common::config::ClusterConfig;
use common::reason::Side;

use crate::client::batches::IsolationLevel;

/// The isolation level is that of the target. A source is always read with `read_committed`.
#[derive(Clone, Copy)]
pub enum ReadClusters<'a> {
    Source(&'a ClusterConfig),
    /// Needs nothing of the source, which may be lost together with the files that its properties name.
    Target(&'a ClusterConfig, IsolationLevel),
    Both(&'a ClusterConfig, &'a ClusterConfig, IsolationLevel),
}

impl<'a> ReadClusters<'a> {
    /// The source, the target and its isolation level for a client, which always has two sides. A side that is not read
    /// gets the configuration of the other one, and never connects.
    pub fn client_sides(self) -> (&'a ClusterConfig, &'a ClusterConfig, IsolationLevel) {
        match self {
            Self::Source(source) => (source, source, IsolationLevel::ReadCommitted),
            Self::Target(target, isolation_level) => (target, target, isolation_level),
            Self::Both(source, target, isolation_level) => (source, target, isolation_level),
        }
    }

    pub(super) fn name(self, side: Side) -> Option<String> {
        match (side, self) {
            (Side::Source, Self::Source(cluster) | Self::Both(cluster, ..))
            | (Side::Target, Self::Target(cluster, _) | Self::Both(_, cluster, _)) => Some(cluster.name.to_string()),
            _ => None,
        }
    }
}
