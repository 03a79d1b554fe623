//! The result of each route's last pass, and requests for a new one.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::ids::RouteName;
use kafka::error::Error;
use kafka::registry::Report;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// A result ends with the task of its route.
#[derive(Default)]
pub struct Results(Mutex<BTreeMap<RouteName, Weak<Channel>>>);

#[derive(Default)]
pub(super) struct Channel {
    pub result: watch::Sender<RouteResult>,
    pub pass_wanted: Notify,
}

#[derive(Clone, Default)]
pub struct RouteResult {
    /// `None` before the first pass of this leader.
    pub report: Option<Arc<Report>>,
    pub started_at: Option<Instant>,
    pub took: Duration,
    /// Why subjects that belong to applications may still be in IMPORT mode.
    pub mode_error: Option<Error>,
}

impl Results {
    pub(super) fn open(&self, route: &RouteName) -> Arc<Channel> {
        let channel = Arc::default();
        let mut channels = self.0.lock();
        channels.retain(|_, channel| channel.strong_count() > 0);
        channels.insert(route.clone(), Arc::downgrade(&channel));
        channel
    }

    pub fn of(&self, route: &RouteName) -> RouteResult {
        self.channel(route).map(|channel| channel.result.borrow().clone()).unwrap_or_default()
    }

    /// Waits for a pass that begins after this call. Callers need a timeout.
    pub async fn refreshed(&self, route: &RouteName) -> Option<Arc<Report>> {
        let requested_at = Some(Instant::now());
        let channel = self.channel(route)?;
        channel.pass_wanted.notify_one();
        let mut results = channel.result.subscribe();
        results.wait_for(|result| result.started_at >= requested_at).await.ok()?.report.clone()
    }

    fn channel(&self, route: &RouteName) -> Option<Arc<Channel>> {
        self.0.lock().get(route)?.upgrade()
    }
}
