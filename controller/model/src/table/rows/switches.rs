//! A switch in progress. It is a part of its route's row until it is done or cancelled.

use std::collections::{BTreeMap, BTreeSet};

use common::batch_filter::CopiedAhead;
use common::ids::{Revision, RoutePartition, TopicName};
use common::offsets::NextOffset;
use common::states::SwitchState;

use crate::table::types::switch::SwitchPlan;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Switch {
    /// The revision that started it.
    pub id: Revision,
    pub plan: SwitchPlan,
    /// Milliseconds since the Unix epoch.
    pub started_ms: i64,
    pub started_by: String,
    /// `None` while it is draining.
    pub pause: Option<SwitchPause>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SwitchPause {
    /// What the switch has paused. If it is cancelled, what an operator had paused before stays paused.
    pub route: bool,
    pub topics: BTreeSet<TopicName>,
    /// The target offsets at which the reverse route starts, by the names of the source topics.
    pub start_offsets: BTreeMap<RoutePartition, NextOffset>,
    /// Whether a consistent failover may have copied records out of order, so that the route cannot continue. Since
    /// data format 17.
    pub copies_ahead: bool,
    /// Those records, where the target is known to have them.
    pub copied_ahead: BTreeMap<RoutePartition, Vec<CopiedAhead>>,
}

impl Switch {
    pub fn state(&self) -> SwitchState {
        if self.pause.is_some() { SwitchState::Paused } else { SwitchState::Draining }
    }

    /// The paused topics, if the switch is for the whole route and leaves its other topics running.
    pub fn partial_pause(&self) -> Option<&BTreeSet<TopicName>> {
        let topics = &self.pause.as_ref()?.topics;
        (self.plan.is_whole() && !topics.is_empty()).then_some(topics)
    }

    pub fn copies_ahead(&self) -> bool {
        self.pause.as_ref().is_some_and(|pause| pause.copies_ahead)
    }

    pub fn start_offset(&self, partition: &RoutePartition) -> Option<NextOffset> {
        self.pause.as_ref()?.start_offsets.get(partition).copied()
    }
}
