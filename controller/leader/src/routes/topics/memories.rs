//! Carries the `Memory` of a route's inspections from one task to the next, as after `route update`.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::ids::{Revision, RouteName};
use model::table::State;
use parking_lot::Mutex;

use super::inspection::Memory;

/// Each memory has its own lock, because the last inspection of the old task can still run when the new one starts.
#[derive(Default)]
pub(super) struct Memories(BTreeMap<AddedRoute, Arc<Mutex<Memory>>>);

/// With the revision that has added it: a route that is added again starts afresh.
type AddedRoute = (RouteName, Option<Revision>);

impl Memories {
    /// Also forgets the routes that are gone.
    pub fn of(&mut self, state: &State, route: &RouteName) -> Arc<Mutex<Memory>> {
        let added = |name: &RouteName| state.routes().get(name).map(|known| known.offsets_since);
        // Seldom enough that the start of many routes takes linear time.
        if self.0.len() > state.routes().len() {
            self.0.retain(|(name, revision), _| added(name) == *revision);
        }
        let restore = || Arc::new(Mutex::new(Memory::restore(state, route)));
        self.0.entry((route.clone(), added(route))).or_insert_with(restore).clone()
    }
}
