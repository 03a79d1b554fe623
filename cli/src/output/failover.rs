//! What a failover of a route would lose, and its switches in progress, for JSON output, tables and the console.

use std::fmt;

use common::plural::counted;
use proto::v1::{Route, SwitchInProgress};
use serde::Serialize;

use super::units;

/// A failover's loss in JSON output. Null means unknown.
#[derive(Serialize)]
pub struct LossFields {
    records: Option<u64>,
    seconds: Option<f64>,
    groups: Option<u32>,
    group_age_seconds: Option<f64>,
    lower_bound: bool,
    codes: Vec<String>,
}

impl LossFields {
    pub fn of(route: &Route) -> Option<Self> {
        let loss = route.failover_loss()?;
        Some(Self {
            records: loss.records(),
            seconds: loss.rpo_seconds,
            groups: loss.groups.count(),
            group_age_seconds: loss.group_age_seconds,
            lower_bound: loss.is_lower_bound() || loss.lacks_copies,
            codes: route.failover_codes.clone(),
        })
    }
}

/// A switch in progress.
#[derive(Serialize)]
pub struct SwitchRow {
    state: String,
    /// Empty for the whole route.
    topics: Vec<String>,
    back: String,
    started_at: String,
    started_by: String,
    detached: bool,
}

impl From<SwitchInProgress> for SwitchRow {
    fn from(switch: SwitchInProgress) -> Self {
        Self {
            state: switch.state,
            topics: switch.topics,
            back: switch.back,
            started_at: units::time(switch.started_ms),
            started_by: switch.started_by,
            detached: switch.detached,
        }
    }
}

impl SwitchRow {
    /// A few words for a list of routes.
    pub fn summary(&self) -> String {
        match &self.topics[..] {
            [] => format!("switching: {}", self.state),
            [topic] => format!("switching topic {topic}: {}", self.state),
            topics => format!("switching {}: {}", counted(topics.len(), "topic"), self.state),
        }
    }
}

impl fmt::Display for SwitchRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { state, topics, back, started_at, started_by, detached } = self;
        let detached = if *detached { " with --detach" } else { "" };
        write!(f, "{state}, started at {started_at} by {started_by}{detached}; reverse route {back}")?;
        if topics.is_empty() { Ok(()) } else { write!(f, "; topics: {}", topics.join(", ")) }
    }
}
