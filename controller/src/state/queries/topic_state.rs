//! Whether a topic is copied, waits, is paused or is being removed.

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use common::reason::Reason;

use crate::state::rows::State;

/// The state of a topic, for display.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TopicState {
    Active,
    /// It waits for a condition or for an operator.
    Waiting(Reason),
    /// An operator paused the topic or its route.
    Paused,
    /// It is being removed.
    Leaving,
}

impl State {
    pub fn topic_state(&self, route: &RouteName, name: &TopicName) -> Option<TopicState> {
        let topic = self.topics.get(&(route.clone(), name.clone()))?;
        let route = self.routes.get(route).expect("C4: a topic's route is known");
        Some(match &topic.waiting {
            _ if topic.leaving => TopicState::Leaving,
            _ if topic.paused || route.paused => TopicState::Paused,
            Some(reason) => TopicState::Waiting(reason.clone()),
            None if topic.facts.is_none() => TopicState::Waiting(Reason::Waiting { text: "not inspected yet".into() }),
            None => TopicState::Active,
        })
    }

    /// Topics that are not copied, or only partly, although they are neither paused, deleted nor being removed.
    pub fn waiting_topics(&self) -> impl Iterator<Item = (&RouteName, &TopicName, &Reason)> {
        self.routes.iter().filter(|(_, route)| !route.paused).flat_map(move |(route, _)| {
            let deleted = self.deleted_topics(route);
            self.topics_of(route).filter_map(move |(name, topic)| {
                let reason = topic.waiting.as_ref().or(topic.beyond.as_ref())?;
                (!topic.paused && !topic.leaving && !deleted.contains(name)).then_some((route, name, reason))
            })
        })
    }

    /// The copied topics that the source has deleted. Empty if no topic of the route is left, because the source may
    /// then have lost its data.
    pub fn deleted_topics(&self, route: &RouteName) -> BTreeSet<TopicName> {
        let copied = || self.topics_of(route).filter(|(_, topic)| topic.facts.is_some() && !topic.leaving);
        if copied().all(|(_, topic)| topic.is_source_missing() || topic.is_source_recreated()) {
            return BTreeSet::new();
        }
        let deleted = copied().filter(|(_, topic)| topic.is_source_missing() && !topic.switched);
        deleted.map(|(name, _)| name.clone()).collect()
    }
}
