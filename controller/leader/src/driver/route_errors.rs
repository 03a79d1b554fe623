//! Stores the current failure of each route's clusters for display, and logs each change once.

use std::collections::BTreeMap;

use common::ids::RouteName;
use kafka_core::error::Error;
use parking_lot::Mutex;
use tracing::{info, warn};

/// Why the last attempt of a task has failed for one route.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastError(Option<Error>);

/// The same for all routes, if other tasks depend on it.
#[derive(Debug, Default)]
pub(crate) struct RouteErrors(Mutex<BTreeMap<RouteName, LastError>>);

impl LastError {
    /// Records a failure. Only a different kind of error is logged, because the texts can differ each time.
    pub fn note(&mut self, route: &RouteName, doing: &str, error: Error) {
        if self.0.as_ref().is_none_or(|before| before.kind != error.kind) {
            warn!(%route, error = error.to_string(), "{doing} failed; will retry");
        }
        self.0 = Some(error);
    }

    /// The last attempt succeeded.
    pub fn clear(&mut self, route: &RouteName) {
        if self.0.is_some() {
            info!(%route, "recovered");
        }
        self.0 = None;
    }

    pub fn get(&self) -> Option<&Error> {
        self.0.as_ref()
    }
}

impl RouteErrors {
    pub fn note(&self, route: &RouteName, doing: &str, error: Error) {
        self.0.lock().entry(route.clone()).or_default().note(route, doing, error);
    }

    pub fn clear(&self, route: &RouteName) {
        let mut last = self.0.lock().remove(route).unwrap_or_default();
        last.clear(route);
    }

    /// There will be no further attempt.
    pub fn forget(&self, route: &RouteName) {
        self.0.lock().remove(route);
    }

    pub fn has(&self, route: &RouteName) -> bool {
        self.0.lock().contains_key(route)
    }

    pub fn all(&self) -> BTreeMap<RouteName, Error> {
        self.0.lock().iter().filter_map(|(route, last)| Some((route.clone(), last.get()?.clone()))).collect()
    }
}
