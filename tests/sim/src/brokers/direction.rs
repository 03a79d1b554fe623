//! The two directions in which records are copied between the clusters.

use common::ids::RouteName;

use super::{SOURCE, TARGET};

/// The route that a switch adds.
pub const REVERSE_ROUTE: &str = "reverse";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Direction {
    Forward,
    /// After a switch: from the cluster `TARGET` to the cluster `SOURCE`.
    Reverse,
}

impl Direction {
    pub const ALL: [Self; 2] = [Self::Forward, Self::Reverse];

    pub fn of_route(route: &RouteName) -> Self {
        if route.as_str() == REVERSE_ROUTE { Self::Reverse } else { Self::Forward }
    }

    pub fn with_source(cluster: &str) -> Self {
        if cluster == SOURCE { Self::Forward } else { Self::Reverse }
    }

    pub fn with_target(cluster: &str) -> Self {
        if cluster == TARGET { Self::Forward } else { Self::Reverse }
    }

    /// The cluster that is read.
    pub fn source(self) -> &'static str {
        match self {
            Self::Forward => SOURCE,
            Self::Reverse => TARGET,
        }
    }

    /// The cluster that is written.
    pub fn target(self) -> &'static str {
        match self {
            Self::Forward => TARGET,
            Self::Reverse => SOURCE,
        }
    }
}
