//! Whether a topic is copied, waits, is paused or is being removed.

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

    /// Topics that are not copied, or only partly, although they are neither paused nor being removed.
    pub fn waiting_topics(&self) -> impl Iterator<Item = (&RouteName, &TopicName, &Reason)> {
        self.topics.iter().filter_map(|((route, name), topic)| {
            let is_meant = !topic.paused && !topic.leaving && self.routes.get(route).is_some_and(|route| !route.paused);
            let reason = topic.waiting.as_ref().or(topic.beyond.as_ref())?;
            is_meant.then_some((route, name, reason))
        })
    }
}
