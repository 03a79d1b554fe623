//! Records the topic settings and ACLs that a route gives its target.

use common::ids::{Revision, RouteName, TopicName};

use crate::table::rows::State;
use crate::table::types::outcome::{Effect, Rejection};
use crate::table::types::synced::SyncChange;

impl State {
    pub(super) fn update_synced(
        &mut self,
        route: &RouteName,
        incarnation: Revision,
        changes: Vec<SyncChange>,
    ) -> Result<Effect, Rejection> {
        if self.routes.get(route).is_none_or(|known| known.incarnation != incarnation) {
            return Err(Rejection::UnknownRoute(route.clone()));
        }
        for mut change in changes {
            if let SyncChange::SetBaseline { topics, .. } = &mut change {
                // A topic may have been removed since the inspection.
                topics.retain(|topic| self.topics.contains_key(&(route.clone(), topic.clone())));
            }
            self.routes.synced_mut(route).apply(change);
        }
        Ok(Effect::Done)
    }

    /// Call it when a source topic was created again. Its cluster may be a rebuilt one, which has lost its settings and
    /// ACLs: that must change nothing at the target.
    pub(super) fn forget_synced(&mut self, route: &RouteName, topic: &TopicName) {
        let synced = self.routes.synced_mut(route);
        synced.forget_baseline(topic);
        synced.acls.clear();
    }
}
