//! One topic of one route.

use common::config::RouteSettings;
use common::ids::{ClusterName, Revision, RouteName, TopicId, TopicName};

use crate::table::{Phase, Route, Topic};

/// A topic that a route copies, has copied or will copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Flow {
    pub route: RouteName,
    pub source: ClusterTopic,
    pub target: ClusterTopic,
    pub phase: Phase,
    /// Whether it was ever ready to be copied, so that the target can have its records.
    pub has_started: bool,
    /// Whether its route copies stranded records.
    pub is_recovery: bool,
    pub has_provenance: bool,
    /// The option for which its route needs the target topic for itself.
    pub exclusive_by: Option<&'static str>,
    pub(super) rank: Rank,
}

/// A topic of a cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ClusterTopic {
    pub cluster: ClusterName,
    pub topic: TopicName,
    /// Nil if unknown.
    pub id: TopicId,
}

/// In a conflict, the flow with the greater rank waits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Rank {
    pub is_waiting: bool,
    pub route_added: Revision,
}

impl Rank {
    /// After each flow that is being copied.
    pub const RESUMED: Self = Self { is_waiting: false, route_added: Revision(u64::MAX) };
    /// After each flow of the table.
    const REQUESTED: Self = Self { is_waiting: true, route_added: Revision(u64::MAX) };
}

impl Flow {
    /// The flow of a route of the table. `row` is `None` until the table has the topic.
    pub fn new(name: &RouteName, route: &Route, topic: &TopicName, target: &TopicName, row: Option<&Topic>) -> Self {
        let facts = row.and_then(|row| row.facts);
        let is_waiting = facts.is_none() || row.is_some_and(|row| row.waiting.is_some());
        let phase = route.phase().max(row.map_or(Phase::Waiting, Topic::phase));
        let flow = Self {
            phase,
            has_started: facts.is_some(),
            is_recovery: route.is_recovery(),
            rank: Rank { is_waiting, route_added: route.offsets_since },
            ..Self::requested(name, &route.settings, topic, target)
        };
        flow.with_ids(facts.map(|facts| facts.ids()).unwrap_or_default())
    }

    /// A flow that an operator wants to add.
    pub fn requested(route: &RouteName, settings: &RouteSettings, topic: &TopicName, target: &TopicName) -> Self {
        Self {
            route: route.clone(),
            source: ClusterTopic::named(&settings.source, topic),
            target: ClusterTopic::named(&settings.target, target),
            phase: Phase::Waiting,
            has_started: false,
            is_recovery: false,
            has_provenance: settings.has_provenance(),
            exclusive_by: settings.options.exclusive_flag(),
            rank: Rank::REQUESTED,
        }
    }

    #[must_use]
    pub fn with_ids(mut self, (source_id, target_id): (TopicId, TopicId)) -> Self {
        self.source.id = source_id;
        self.target.id = target_id;
        self
    }

    /// Whether it connects the same two topics in the other direction.
    pub fn is_opposite_of(&self, other: &Self) -> bool {
        self.source.is(&other.target) && self.target.is(&other.source)
    }

    /// Whether it connects the same two topics in the same direction.
    pub fn is_parallel_to(&self, other: &Self) -> bool {
        self.source.is(&other.source) && self.target.is(&other.target)
    }

    pub(super) fn comes_before(&self, other: &Self) -> bool {
        self.route != other.route && self.rank < other.rank
    }
}

impl ClusterTopic {
    /// A topic whose id is unknown.
    pub fn named(cluster: &ClusterName, topic: &TopicName) -> Self {
        Self { cluster: cluster.clone(), topic: topic.clone(), id: TopicId::NONE }
    }

    /// Whether both mean one topic.
    pub fn is(&self, other: &Self) -> bool {
        (self.cluster == other.cluster && self.topic == other.topic)
            || (self.id != TopicId::NONE && self.id == other.id)
    }
}
