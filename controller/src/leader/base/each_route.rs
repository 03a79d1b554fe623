//! Runs one task per route, so that a cluster that does not answer blocks no other route.

use std::collections::BTreeSet;
use std::future::Future;

use common::ids::{Revision, RouteName};

use super::context::Context;
use super::tasks::{End, Tasks};
use crate::state::State;

/// A route and its incarnation.
pub(crate) type Incarnation = (RouteName, Revision);

/// Starts a task for each route that `which` returns. A task ends by itself when its route no longer exists.
pub(crate) async fn each_route<T>(
    context: &Context,
    which: impl Fn(&State) -> BTreeSet<Incarnation>,
    mut task: impl FnMut(Incarnation) -> T,
) -> Option<End>
where
    T: Future<Output = Option<End>> + Send + 'static,
{
    let mut known = BTreeSet::new();
    let mut tasks = Tasks::default();
    let mut revisions = context.log.revisions();
    loop {
        revisions.mark_unchanged();
        let named = which(&context.log.read());
        for route in named.difference(&known) {
            tasks.spawn(task(route.clone()));
        }
        known = named;
        tokio::select! {
            changed = revisions.changed() => if changed.is_err() { return Some(End::NotLeader) },
            end = tasks.ended() => return Some(end),
        }
    }
}

/// All routes of the table.
pub(crate) fn all(state: &State) -> BTreeSet<Incarnation> {
    state.routes().iter().map(|(name, route)| (name.clone(), route.incarnation)).collect()
}
