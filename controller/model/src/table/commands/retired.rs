//! Consumer groups of removed routes that must still be deleted on the source.
//!
//! ```text
//! RemoveRoute --last row deleted--> retired --the leader has deleted the group--> OffsetsDeleted: forgotten
//!                                       |
//!                                       +--RemoveRoute {keep_offsets}--> forgotten, the group stays
//! ```
//!
//! Until then the route's name cannot be used again and its source cluster cannot be removed, because a new route with
//! this name would store its offsets in the same group.

use common::ids::{Revision, RouteName};

use crate::table::rows::{Retired, State};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    /// Handles a repeated removal. It can still decide to keep the offsets.
    pub(super) fn remove_retired(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        keep_offsets: bool,
    ) -> Result<Effect, Rejection> {
        if !self.retired.contains_key(route) {
            return Err(Rejection::UnknownRoute(route.clone()));
        }
        if !keep_offsets {
            return Ok(Effect::Exists);
        }
        self.forget_retired(stamp, route, "are kept")
    }

    /// Forgets a removed route after the leader has deleted its offsets.
    pub(super) fn offsets_deleted(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        incarnation: Revision,
    ) -> Result<Effect, Rejection> {
        if self.retired.get(route).is_none_or(|retired| retired.incarnation != incarnation) {
            return Err(Rejection::UnknownRoute(route.clone()));
        }
        self.forget_retired(stamp, route, "were deleted")
    }

    fn forget_retired(&mut self, stamp: &Stamp, route: &RouteName, what: &str) -> Result<Effect, Rejection> {
        let retired = self.retired.remove(route).ok_or_else(|| Rejection::UnknownRoute(route.clone()))?;
        self.record_offsets_event(stamp, route, &retired, what);
        Ok(Effect::Done)
    }

    /// Records whether the offsets of a removed route were deleted or kept.
    pub(super) fn record_offsets_event(&mut self, stamp: &Stamp, route: &RouteName, retired: &Retired, what: &str) {
        let Retired { source, group, .. } = retired;
        let text = format!("the offsets of removed route {route} (group {group} on cluster {source}) {what}");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(route));
    }
}
