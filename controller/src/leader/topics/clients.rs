//! The leader's clients for the clusters of a route.

use std::sync::Arc;

use kafka::client::admin::ClusterAdmin;
use kafka::client::offsets::GroupStore;
use kafka::error::Error;

use super::view::RouteView;
use crate::leader::clusters::ClusterAccess;

pub(crate) struct RouteClients {
    pub source: Arc<dyn ClusterAdmin>,
    pub target: Arc<dyn ClusterAdmin>,
    pub offsets: GroupStore,
}

impl RouteClients {
    /// Creates the clients, which connect in the background. Only the first call fails if a cluster is unreachable.
    pub fn new(access: &dyn ClusterAccess, view: &RouteView) -> Result<Self, Error> {
        Ok(Self {
            source: access.admin(&view.source)?,
            target: access.admin(&view.target)?,
            offsets: access.offsets(&view.source, &view.settings.group)?,
        })
    }
}
