//! The current findings of each route, and requests for newer ones.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::ids::{RouteName, TopicName};
use common::plural::{counted, grouped};
use kafka::error::Error;
use parking_lot::Mutex;
use tokio::sync::watch;

#[derive(Default)]
pub struct Findings(Mutex<BTreeMap<RouteName, Weak<Channel>>>);

/// By source topic. A topic without a finding has no entry.
pub type RouteFindings = BTreeMap<TopicName, Finding>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Finding {
    pub stale_keys: u64,
    /// The topic's `delete.retention.ms`, if tombstones have waited for more than half of it.
    pub waiting: Option<Duration>,
    /// Whether tombstones may have been missed, and no read has told yet.
    pub is_unchecked: bool,
    /// Why its settings or records cannot be read.
    pub error: Option<Error>,
}

/// The task of a route owns it.
#[derive(Default)]
pub(super) struct Channel {
    pub findings: watch::Sender<RouteFindings>,
    /// The number of requests for a round, and how many of them a completed round has served.
    pub requested: watch::Sender<u64>,
    pub served: watch::Sender<u64>,
}

impl Findings {
    pub fn of(&self, route: &RouteName) -> RouteFindings {
        self.channel(route).map(|channel| channel.findings.borrow().clone()).unwrap_or_default()
    }

    /// Waits until the findings cover all that is copied now. That can take as long as reading the topics.
    pub async fn refresh(&self, route: &RouteName) {
        let Some(channel) = self.channel(route) else { return };
        channel.requested.send_modify(|requested| *requested += 1);
        let request = *channel.requested.borrow();
        let mut served = channel.served.subscribe();
        // So the wait also ends with the task.
        drop(channel);
        let _ = served.wait_for(|served| *served >= request).await;
    }

    pub(super) fn open(&self, route: &RouteName) -> Arc<Channel> {
        let channel = Arc::default();
        let mut channels = self.0.lock();
        channels.retain(|_, channel| channel.strong_count() > 0);
        channels.insert(route.clone(), Arc::downgrade(&channel));
        channel
    }

    fn channel(&self, route: &RouteName) -> Option<Arc<Channel>> {
        self.0.lock().get(route)?.upgrade()
    }
}

pub fn describe_stale_keys(keys: u64) -> String {
    format!(
        "the target still has {} that the source has deleted: compaction removed the tombstones before they were \
         copied (delete.retention.ms), or a failover has stranded them",
        counted(grouped(keys), "key")
    )
}

pub fn describe_waiting(retention: Duration) -> String {
    format!(
        "tombstones are not copied yet, and the copy has been behind for more than half of delete.retention.ms={}; if \
         the source removes them first, their keys stay at the target",
        retention.as_millis()
    )
}
