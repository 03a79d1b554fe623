//! What the last scan of each route has found besides the cursors, and requests for a newer one. Only in memory.

use std::collections::BTreeMap;
use std::fmt;

use common::ids::{Revision, RouteName, TopicName};
use kafka::client::admin::TopicConfigs;
use kafka::error::Error;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::compare::transactions::{OpenTransaction, TransactionWatch};
use crate::leader::topics::configs::is_compacted;

#[derive(Default)]
pub struct Reports {
    /// The checks of switches use it too, so a failback need not watch a transaction again.
    pub transactions: Mutex<TransactionWatch>,
    last: watch::Sender<BTreeMap<RouteName, Report>>,
    requested: watch::Sender<BTreeMap<RouteName, Instant>>,
}

#[derive(Clone, Debug)]
pub struct Report {
    /// The table has all records that were written before, unless the findings say otherwise.
    pub begun: Instant,
    /// That of the table from which the scan has started.
    pub revision: Revision,
    pub findings: Result<Findings, Obstacle>,
}

#[derive(Clone, Debug, Default)]
pub struct Findings {
    pub obstacles: BTreeMap<TopicName, Obstacle>,
    /// Where counts stop for now. The records before them can be recovered.
    pub open_transactions: BTreeMap<TopicName, Vec<OpenTransaction>>,
    /// For the topics with stranded records.
    pub cleanups: BTreeMap<TopicName, Cleanup>,
}

/// Why a count is incomplete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// The next scan will tell.
    Outdated,
    /// It passes by itself.
    Pending(String),
    Failed(Error),
}

/// How a topic loses records.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cleanup {
    pub retention_ms: Option<i64>,
    pub retention_bytes: Option<i64>,
    pub is_compacted: bool,
}

impl Reports {
    pub fn last(&self, route: &RouteName) -> Option<Report> {
        self.last.borrow().get(route).cloned()
    }

    /// Waits for a scan that has begun at this time or later. The caller must limit the wait.
    pub async fn wait_for_scan(&self, route: &RouteName, since: Instant) {
        self.requested.send_modify(|all| {
            let requested = all.entry(route.clone()).or_insert(since);
            *requested = since.max(*requested);
        });
        let _ = self.last.subscribe().wait_for(|all| all.get(route).is_some_and(|report| report.begun >= since)).await;
    }

    /// Waits until somebody needs a scan that begins after this time.
    pub(super) async fn wait_for_request(&self, route: &RouteName, begun: Instant) {
        let _ = self.requested.subscribe().wait_for(|all| all.get(route).is_some_and(|since| *since > begun)).await;
    }

    pub(super) fn set(&self, route: &RouteName, report: Report) {
        self.last.send_modify(|all| drop(all.insert(route.clone(), report)));
    }

    pub(super) fn clear(&self, route: &RouteName) {
        self.last.send_modify(|all| all.retain(|other, _| other != route));
        self.requested.send_modify(|all| all.retain(|other, _| other != route));
    }
}

impl Cleanup {
    pub fn of(configs: &TopicConfigs) -> Self {
        Self {
            retention_ms: configs.retention_ms(),
            retention_bytes: configs
                .retention_bytes()
                .and_then(|bytes| bytes.try_into().ok())
                .filter(|bytes| *bytes < i64::MAX),
            is_compacted: is_compacted(configs),
        }
    }

    pub fn keeps_age(self, age_ms: i64) -> bool {
        !self.is_compacted && self.retention_bytes.is_none() && self.retention_ms.is_none_or(|limit| limit >= age_ms)
    }
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Outdated => f.write_str("the count has not finished"),
            Self::Pending(why) => f.write_str(why),
            // The route has copied from this cluster.
            Self::Failed(error) => error.without_advice_on_settings().fmt(f),
        }
    }
}
