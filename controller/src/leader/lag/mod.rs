//! The lag that no worker reports. The leader asks the source for it. This concerns partitions without a worker, or whose
//! worker is silent or has not claimed them yet; topics that wait; and topics and partitions of the source that the table does
//! not contain yet.
//!
//! ```text
//!   table, reports --scan--> Wanted --look--> group's offsets, ends at the source --> Lags (memory) --> status, metrics
//! ```
//!
//! - If workers report all partitions, the leader sends no requests and has no connections for this.
//! - The results are only kept in memory. After each look the task rests several times as long as the look took.

mod read;
mod unreported;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use common::blocking::call;
use common::ids::{RouteName, RoutePartition, TopicName, TopicPartition};
use common::lag::{Basis, Lag};
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::leader::base::context::Context;
use crate::leader::base::each_route::{self, Incarnation, each_route};
use crate::leader::base::tasks::End;
use crate::leader::clusters::ClusterAccess;
use crate::leader::clusters::off_runtime::OffRuntime;
use read::Clients;
use unreported::LagQuery;

pub(super) use unreported::has_more;

/// The pause between two looks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long partitions must be unreported before the source is asked. A move takes less.
const ASK_AFTER: Duration = Duration::from_secs(1);
/// The rest after a look, as a multiple of its time.
const READ_REST: u32 = 4;
/// The rest after a scan of the table, as a multiple of its time: a tenth of a second for a hundred thousand partitions.
const SCAN_REST: u32 = 60;

/// The results, by route.
#[derive(Debug, Default)]
pub(crate) struct Lags(Mutex<BTreeMap<RouteName, RouteLags>>);

/// The results for one route.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct RouteLags {
    /// The partitions of the table.
    partitions: BTreeMap<TopicPartition, Lag>,
    /// The partitions that the table does not contain, by topic; `None` if the topics of the source were not listed.
    beyond: Option<BTreeMap<TopicName, Lag>>,
    /// Whether the source did not answer the last time.
    silent: bool,
    /// Since when each look has found records that wait.
    behind_since: Option<Instant>,
}

impl Lags {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RouteName, RouteLags>> {
        self.0.lock().expect("nothing panics while it is locked")
    }

    /// The lag of a partition that no worker reports.
    pub fn of(&self, id: &RoutePartition) -> Option<Lag> {
        self.lock().get(&id.route)?.partitions.get(&id.source()).copied()
    }

    /// The lag of the partitions of a topic that the table does not contain.
    pub fn beyond(&self, route: &RouteName, topic: &TopicName) -> Lag {
        let all = self.lock();
        let listed = all.get(route).and_then(|lags| lags.beyond.as_ref());
        listed.map_or(Lag::UNKNOWN, |topics| topics.get(topic).copied().unwrap_or(Lag::ZERO))
    }

    /// The lag of each topic with partitions that the table does not contain, and how certain it is that there are no others.
    pub fn all_beyond(&self, route: &RouteName) -> (BTreeMap<TopicName, Lag>, Basis) {
        match self.lock().get(route) {
            Some(RouteLags { beyond: Some(topics), .. }) => (topics.clone(), Basis::Current),
            // When the source last answered, the table contained all topics.
            Some(RouteLags { silent: true, .. }) => (BTreeMap::new(), Basis::LastKnown),
            _ => (BTreeMap::new(), Basis::Partial),
        }
    }

    /// Since when records have been waiting in these partitions.
    pub fn behind_since(&self, route: &RouteName) -> Option<Instant> {
        self.lock().get(route)?.behind_since
    }

    fn set(&self, route: &RouteName, mut lags: RouteLags) {
        let beyond = lags.beyond.iter().flat_map(BTreeMap::values);
        let is_behind = lags.partitions.values().chain(beyond).any(|lag| lag.records() > 0);
        lags.behind_since = is_behind.then(|| self.behind_since(route).unwrap_or_else(Instant::now));
        self.lock().insert(route.clone(), lags);
    }

    /// Marks the results as old, because the source did not answer.
    fn set_silent(&self, route: &RouteName) {
        let mut all = self.lock();
        let lags = all.entry(route.clone()).or_default();
        lags.silent = true;
        let beyond = lags.beyond.iter_mut().flat_map(BTreeMap::values_mut);
        for lag in lags.partitions.values_mut().chain(beyond) {
            *lag = *lag + Lag::new(0, Basis::LastKnown);
        }
    }

    fn clear(&self, route: &RouteName) {
        self.lock().remove(route);
    }
}

/// Watches each route of the table.
pub(crate) async fn run(context: Context, access: Arc<dyn ClusterAccess>) -> Option<End> {
    each_route(&context, each_route::all, |route| watch(context.clone(), access.clone(), route)).await
}

/// Watches one route until it is gone.
async fn watch(context: Context, access: Arc<dyn ClusterAccess>, incarnation: Incarnation) -> Option<End> {
    let route = incarnation.0.clone();
    let mut work = context.table_work();
    let mut clients: OffRuntime<Clients> = OffRuntime::new(access.clone());
    let mut wanted_since = None;
    loop {
        let (of, begun) = (context.clone(), Instant::now());
        let id = incarnation.clone();
        let query = work.run(move || LagQuery::of(&of, &id)).await;
        let mut rest = begun.elapsed() * SCAN_REST;
        let Some(query) = query else {
            context.lags.clear(&route);
            return None;
        };
        if query.is_empty() {
            context.lags.clear(&route);
            clients.clear();
            wanted_since = None;
        } else if wanted_since.get_or_insert(begun).elapsed() < ASK_AFTER {
            sleep(ASK_AFTER).await;
            continue;
        } else {
            let (connected, cluster_access, begun) = (clients.take(), access.clone(), Instant::now());
            let looked = call(&*access, move || {
                let mut connected = match connected {
                    Some(connected) => connected,
                    None => Clients::new(&*cluster_access, &query)?,
                };
                let found = read::read(&query, &mut connected);
                Ok((connected, found))
            });
            let found = looked.await.expect("a look does not panic").and_then(|(connected, found)| {
                clients.put_after(connected, &found);
                found
            });
            match found {
                Ok(found) => context.lags.set(&route, found),
                Err(error) => {
                    debug!(%route, %error, "could not read the lag of partitions that no worker reports");
                    context.lags.set_silent(&route);
                }
            }
            rest = rest.max(begun.elapsed() * READ_REST);
        }
        sleep(rest.max(CHECK_INTERVAL)).await;
    }
}
