//! Stores the current failure of each route's clusters for display, and logs each change once.

use std::collections::BTreeMap;

use common::ids::RouteName;
use kafka_core::error::Error;
use parking_lot::Mutex;
use tracing::{info, warn};

/// The last failure of each route whose last attempt failed.
#[derive(Debug, Default)]
pub(crate) struct RouteErrors(Mutex<BTreeMap<RouteName, Error>>);

impl RouteErrors {
    /// Records a failure. Only a different kind of error is logged, because the texts can differ each time.
    pub fn note(&self, route: &RouteName, doing: &str, error: Error) {
        let kind = error.kind;
        let text = error.to_string();
        let before = self.0.lock().insert(route.clone(), error);
        if before.is_none_or(|before| before.kind != kind) {
            warn!(%route, error = text, "{doing} failed; will retry");
        }
    }

    /// The last attempt succeeded.
    pub fn clear(&self, route: &RouteName) {
        if self.0.lock().remove(route).is_some() {
            info!(%route, "recovered");
        }
    }

    /// There will be no further attempt.
    pub fn forget(&self, route: &RouteName) {
        self.0.lock().remove(route);
    }

    pub fn has(&self, route: &RouteName) -> bool {
        self.0.lock().contains_key(route)
    }

    pub fn all(&self) -> BTreeMap<RouteName, Error> {
        self.0.lock().clone()
    }
}
