//! Records since when this leader waits for each release. For display only: no decision depends on it, because a worker
//! that has not released a partition may still write it.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::{Epoch, Revision, RoutePartition, SessionId};
use parking_lot::Mutex;
use tokio::time::Instant;

/// A partition that a session must release.
pub(crate) struct Releasing<'a> {
    pub partition: &'a RoutePartition,
    pub session: SessionId,
    pub epoch: Epoch,
    /// The revision of the release.
    pub since: Revision,
}

/// The pending releases.
#[derive(Debug, Default)]
pub(crate) struct Releases(Mutex<BTreeMap<RoutePartition, (Revision, Instant)>>);

impl Releases {
    /// Adds new releases and removes completed ones.
    pub fn note(&self, releasing: &[Releasing<'_>], now: Instant) {
        let mut known = self.0.lock();
        let before = std::mem::take(&mut *known);
        for Releasing { partition, since, .. } in releasing {
            let entry = before.get(*partition).filter(|(release, _)| release == since);
            known.insert((*partition).clone(), entry.copied().unwrap_or((*since, now)));
        }
    }

    /// The releases that have been pending for at least this time, with their duration.
    pub fn overdue(&self, now: Instant, at_least: Duration) -> BTreeMap<RoutePartition, Duration> {
        let lasted = |(_, since): &(Revision, Instant)| now.saturating_duration_since(*since);
        let all = self.0.lock();
        let overdue = all.iter().map(|(id, entry)| (id.clone(), lasted(entry)));
        overdue.filter(|(_, lasted)| *lasted >= at_least).collect()
    }
}
