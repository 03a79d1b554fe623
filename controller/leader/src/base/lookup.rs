//! Finds the routes and clusters that a request names. An unknown name is a `NotFound` error.

use common::by_side::BySide;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::{ClusterName, RouteName};
use model::table::{Rejection, Route, State};

use crate::base::errors::RequestError;

pub fn route<'a>(state: &'a State, name: &RouteName) -> Result<&'a Route, RequestError> {
    state.routes().get(name).ok_or_else(|| Rejection::UnknownRoute(name.clone()).into())
}

pub fn cluster(state: &State, name: &ClusterName) -> Result<ClusterConfig, RequestError> {
    state.clusters().get(name).cloned().ok_or_else(|| Rejection::UnknownCluster(name.clone()).into())
}

/// The source and the target of a route.
pub fn clusters(state: &State, settings: &RouteSettings) -> Result<BySide<ClusterConfig>, RequestError> {
    Ok(BySide { source: cluster(state, &settings.source)?, target: cluster(state, &settings.target)? })
}
