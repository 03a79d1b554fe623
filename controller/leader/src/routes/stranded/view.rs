//! The part of the table that a scan for stranded records needs.
//!
//! With the engine `records`, the count is an upper bound if the route's worker was lost, or if the reverse route has
//! written to a partition before its count began. If the reverse route has that engine, only the records up to the
//! first contact with the old source are counted, and later ones are reported as those of another producer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::{Engine, RouteConfig};
use common::ids::{Revision, RouteName, TopicId, TopicName, TopicPartition};
use model::name_matcher::NameMatcher;
use model::table::{Direction, HandedTopic, Handover, Route, State};
use model::topology::origins::Origins;

pub(super) struct StrandedView {
    pub revision: Revision,
    pub config: RouteConfig,
    pub route: Route,
    pub reverses: BTreeMap<RouteName, Reverse>,
    /// The partitions whose last owner may still write.
    pub unfenced: BTreeSet<TopicPartition>,
    pub recovery: Option<Recovery>,
    topics: BTreeSet<TopicName>,
    origins: Arc<Origins>,
    direction: Direction,
}

pub(super) struct Reverse {
    pub group: String,
    pub engine: Engine,
    /// Its source topic for each topic of the old source.
    pub sources: BTreeMap<TopicName, TopicName>,
    /// How many partitions it has of each topic of the old source.
    partitions: BTreeMap<TopicName, u32>,
}

pub(super) struct Recovery {
    pub name: RouteName,
    pub group: String,
    pub handover: Revision,
    pub topics: BTreeSet<TopicName>,
}

impl StrandedView {
    pub fn of(state: &State, name: &RouteName) -> Option<Self> {
        let route = state.routes().get(name).filter(|route| route.handovers_changed().is_some())?;
        let reverse = |handover: &Handover| {
            let Route { settings, sources, .. } = state.routes().get(&handover.reverse)?;
            let topics = state.topics_of(&handover.reverse);
            let partitions = topics.filter_map(|(_, topic)| Some((topic.target.clone(), topic.facts?.partitions)));
            let reverse = Reverse {
                group: settings.group.clone(),
                engine: settings.engine,
                sources: sources.clone(),
                partitions: partitions.collect(),
            };
            Some((handover.reverse.clone(), reverse))
        };
        let recovery = state.recovery_of(name).and_then(|(name, row)| {
            let topics = state.staying_topics(name);
            Some(Recovery {
                name: name.clone(),
                group: row.settings.group.clone(),
                handover: row.recovers()?.handover,
                topics: topics.map(|(topic, _)| topic.clone()).collect(),
            })
        });
        let unfenced = state
            .partitions_of_route(name)
            .filter(|(_, partition_row)| partition_row.assignment.owner().is_some() || partition_row.owes_claim());
        Some(Self {
            revision: state.revision(),
            config: state.route_config(name)?,
            route: route.clone(),
            reverses: route.handovers.iter().filter_map(reverse).collect(),
            unfenced: unfenced.map(|(id, _)| id.source()).collect(),
            recovery,
            topics: state.topics_of(name).map(|(topic, _)| topic.clone()).collect(),
            origins: Origins::of(state),
            direction: state.direction(route),
        })
    }

    pub fn is_recovering(&self, handover: &Handover, topic: &TopicName) -> bool {
        self.recovery
            .as_ref()
            .is_some_and(|recovery| recovery.handover == handover.id && recovery.topics.contains(topic))
    }

    /// Whether a partition that appears after the first count is left out if the reverse route writes it, because the
    /// copies of the engine `records` would look like stranded records. After a failover it is counted: it may be older
    /// than it seems, if a starting broker had outdated metadata.
    pub fn ignores_late_partitions(&self, handover: &Handover) -> bool {
        !handover.is_failover
            && self.reverses.get(&handover.reverse).is_some_and(|reverse| reverse.engine == Engine::Records)
    }

    /// How many partitions of a topic of the old source the reverse route writes.
    pub fn reverse_partitions(&self, handover: &Handover, topic: &TopicName) -> u32 {
        let reverse = self.reverses.get(&handover.reverse);
        reverse.and_then(|reverse| reverse.partitions.get(topic).copied()).unwrap_or(0)
    }

    /// The topics of a handover, and the further topics of the source that the route would have copied.
    pub fn topics_of(
        &self,
        handover: &Handover,
        listing: &BTreeMap<TopicName, u32>,
    ) -> BTreeMap<TopicName, HandedTopic> {
        let mut topics = handover.topics.clone();
        let settings = &self.route.settings;
        if !handover.finds_topics {
            return topics;
        }
        let Ok(matcher) = NameMatcher::new(&settings.filter) else { return topics };
        let was_source_seen = topics.values().any(HandedTopic::is_confirmed);
        let reverse = self.reverses.get(&handover.reverse);
        let is_watched_if_new = |name: &TopicName| match reverse.filter(|reverse| reverse.sources.contains_key(name)) {
            // The copies of the engine `records` would look like stranded records.
            Some(writer) => writer.engine != Engine::Records,
            // After a switch back, the new topics of the standby are its own.
            None => self.direction != Direction::Reverse,
        };
        for (name, _) in matcher.candidates(listing) {
            let is_known =
                topics.contains_key(name) || self.topics.contains(name) || self.route.removed_topics.contains(name);
            if is_known || !matcher.always_matches(name) || self.origins.excludes(settings, name) {
                continue;
            }
            if !was_source_seen || is_watched_if_new(name) {
                let target = matcher.renamed(settings.rename.as_deref(), name).unwrap_or_else(|| name.clone());
                topics.insert(name.clone(), HandedTopic::new(target, TopicId::NONE));
            }
        }
        topics
    }
}
