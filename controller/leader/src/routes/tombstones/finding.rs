//! What is known about the tombstones of a topic.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicName;
use common::plural::{counted, grouped};
use kafka_core::error::Error;

use crate::driver::latest::Latest;

pub type Findings = Latest<RouteFindings>;

/// By source topic. A topic without a finding has no entry.
pub type RouteFindings = BTreeMap<TopicName, Finding>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Finding {
    pub stale_keys: u64,
    /// The topic's `delete.retention.ms`, if tombstones have waited for more than half of it.
    pub waiting: Option<Duration>,
    /// Whether tombstones may have been missed, and no read has checked that yet.
    pub is_unchecked: bool,
    /// Whether that read waits until further stranded records are recovered or dismissed.
    pub waits_for_recovery: bool,
    /// Whether a read has not ended yet, so that the other fields may be outdated.
    pub is_pending: bool,
    /// Whether tombstones may have been missed in a partition that is too large for the leader to compare.
    pub is_too_large: bool,
    /// Why its settings or records cannot be read.
    pub error: Option<Error>,
}

pub fn describe_stale_keys(keys: u64) -> String {
    format!(
        "the target still has {} with values that the source has deleted or never had",
        counted(grouped(keys), "key")
    )
}

pub fn describe_waiting(retention: Duration) -> String {
    format!(
        "tombstones are not copied yet after more than half of delete.retention.ms={}, so deleted keys may stay at the \
         target",
        retention.as_millis()
    )
}
