//! Finds the routes and clusters that a request names. An unknown name is a `NotFound` error.

use common::config::ClusterConfig;
use common::ids::{ClusterName, RouteName};
use model::table::{Rejection, Route, State};

use crate::base::errors::RequestError;

pub fn route<'a>(state: &'a State, name: &RouteName) -> Result<&'a Route, RequestError> {
    state.routes().get(name).ok_or_else(|| Rejection::UnknownRoute(name.clone()).into())
}

pub fn cluster(state: &State, name: &ClusterName) -> Result<ClusterConfig, RequestError> {
    state.clusters().get(name).cloned().ok_or_else(|| Rejection::UnknownCluster(name.clone()).into())
}
