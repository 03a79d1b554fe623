//! Passes requests to move groups to the tasks that sync them, and their results back.
//!
//! ```text
//!   added ───> one sync of each route ──> results ──> the caller decides, and changes the homes ──> dropped
//!                                            └───── no sync commits for the groups that have stopped ─────┘
//! ```
//!
//! A task takes its requests before it reads the table. So each sync either knows the new home, or leaves the group alone.
//! Nothing is stored: after an election, the client repeats its call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use common::ids::RouteName;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::moves::MoveOptions;
use super::status::SyncResult;

/// The error says why the groups of a route are not completely known.
pub type MoveSyncs = BTreeMap<RouteName, Result<SyncResult, String>>;

#[derive(Debug, Default)]
pub(crate) struct MoveRequests(Mutex<Vec<Weak<PendingMove>>>);

/// For one sync of each route. One call of a client can make several.
#[derive(Clone, Debug)]
pub struct MoveRequest {
    pub options: MoveOptions,
    pub groups: BTreeSet<String>,
    pub routes: BTreeSet<RouteName>,
    /// The groups for which an earlier request has found `Arrival::needs_overwrite`.
    pub overwritten: BTreeSet<String>,
}

/// A guard: until it is dropped, no sync commits for those of its groups that have stopped.
#[derive(Debug)]
pub struct PendingMove {
    request: MoveRequest,
    results: watch::Sender<MoveSyncs>,
}

/// What is requested of one sync.
#[derive(Clone, Default)]
pub(crate) struct RouteMoves {
    pub moves: BTreeMap<String, MoveOptions>,
    pub overwritten: BTreeSet<String>,
    /// The groups whose home may be about to change.
    pub frozen: BTreeSet<String>,
    open: Vec<Weak<PendingMove>>,
}

impl MoveRequests {
    /// `None` while another request has one of the groups on one of the routes.
    pub fn add(&self, request: &MoveRequest) -> Option<Arc<PendingMove>> {
        let mut all = self.0.lock();
        all.retain(|pending| pending.strong_count() > 0);
        let overlaps = |other: &MoveRequest| {
            !other.groups.is_disjoint(&request.groups) && !other.routes.is_disjoint(&request.routes)
        };
        if all.iter().filter_map(Weak::upgrade).any(|pending| overlaps(&pending.request)) {
            return None;
        }
        let pending = Arc::new(PendingMove { request: request.clone(), results: watch::Sender::new(BTreeMap::new()) });
        all.push(Arc::downgrade(&pending));
        Some(pending)
    }

    pub fn of(&self, route: &RouteName) -> RouteMoves {
        let mut requested = RouteMoves::default();
        for pending in
            self.0.lock().iter().filter_map(Weak::upgrade).filter(|pending| pending.request.routes.contains(route))
        {
            let MoveRequest { options, groups, overwritten, .. } = &pending.request;
            let results = pending.results.borrow();
            match results.get(route) {
                Some(Ok(result)) => {
                    let found = groups.iter().filter_map(|name| result.group(name));
                    let stopped = found.filter(|group| !group.has_members_at(group.home));
                    requested.frozen.extend(stopped.map(|group| group.name.clone()));
                }
                Some(Err(_)) => {}
                None => {
                    requested.moves.extend(groups.iter().map(|group| (group.clone(), options.clone())));
                    requested.overwritten.extend(overwritten.iter().cloned());
                    requested.open.push(Arc::downgrade(&pending));
                }
            }
        }
        requested
    }
}

impl PendingMove {
    /// Those of the routes that have synced so far.
    pub fn results(&self) -> MoveSyncs {
        self.results.borrow().clone()
    }

    pub(crate) async fn all_synced(&self) {
        let _ = self.results.subscribe().wait_for(|results| results.len() == self.request.routes.len()).await;
    }
}

impl RouteMoves {
    pub fn concern(&self, group: &str) -> bool {
        self.moves.contains_key(group) || self.frozen.contains(group)
    }

    pub fn respond(&self, route: &RouteName, result: &Result<SyncResult, String>) {
        for pending in self.open.iter().filter_map(Weak::upgrade) {
            pending.results.send_modify(|results| _ = results.insert(route.clone(), result.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use common::reason::Side;

    use super::*;
    use crate::routes::groups::status::GroupStatus;

    #[test]
    fn a_group_is_left_alone_from_its_result_until_the_request_is_dropped() {
        let route: RouteName = "r".parse().unwrap();
        let request = MoveRequest {
            options: MoveOptions::towards("east".parse().unwrap()),
            groups: ["g".to_owned()].into(),
            routes: [route.clone()].into(),
            overwritten: BTreeSet::new(),
        };
        let requested = MoveRequests::default();
        let pending = requested.add(&request).unwrap();
        assert!(requested.add(&request).is_none());
        let first = requested.of(&route);
        assert!(first.moves.contains_key("g"));
        let groups = [GroupStatus::new("g", Side::Source)].into();
        first.respond(&route, &Ok(SyncResult { groups, ..SyncResult::default() }));
        assert!(requested.of(&route).moves.is_empty());
        assert_eq!(requested.of(&route).frozen, request.groups);
        drop(pending);
        assert!(requested.of(&route).frozen.is_empty());
    }
}
