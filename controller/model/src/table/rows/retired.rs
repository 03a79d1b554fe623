//! Removed routes whose offsets are not deleted yet.

use common::ids::{ClusterName, Revision, RouteName};

use crate::table::types::outcome::Rejection;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Retired {
    /// The incarnation of the removed route.
    pub incarnation: Revision,
    pub source: ClusterName,
    /// The consumer group with the offsets.
    pub group: String,
}

impl Retired {
    /// The error for commands that must wait for the deletion.
    pub(in crate::table) fn pending(&self, route: &RouteName) -> Rejection {
        Rejection::OffsetsPending { route: route.clone(), cluster: self.source.clone() }
    }
}
