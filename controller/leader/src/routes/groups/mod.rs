//! Translates the committed offsets of consumer groups and commits them at the other cluster, so that their applications
//! can continue there. One such pass over a route's groups is a *sync*. `docs/design/groups.md` has a worked example.
//!
//! ```text
//!   the table ──> view ──┬──────────────┐
//!   both clusters ────> read ──> group ──> decide ──> commit ──> the standby; status, advice
//!                        memory ──┘           └──> the table: homes, translations
//! ```
//!
//! - Offsets go from a group's *home*, where its consumers run, to the other cluster, its *standby*. The home is the
//!   source unless the table says otherwise. `moves` decides about a change.
//! - A route commits its own progress in the *route group*, with *offset syncs*: pairs of a source offset and its target
//!   offset. `logs::translation` finds by them the first record that a group has not read.
//! - If several routes write a target partition, it is *shared*, and a group gets the lowest of their *limits*.
//! - `read` and `commit` block, and send the requests for all groups together. `decide`, `group` and `memory` are pure.

mod advice;
mod commit;
mod decide;
mod group;
mod group_types;
pub mod homes;
mod memory;
mod move_requests;
mod moves;
mod read;
mod shared;
mod status;
mod sync;
mod task;
mod view;

use std::collections::BTreeMap;
use std::future;
use std::sync::Arc;
use std::time::Duration;

use common::ids::RouteName;
use futures_util::future::join_all;
use kafka_core::error::Error;
use tokio::time::sleep;

use crate::LeaderHandle;
use task::{GroupsTask, Shared, syncs};

pub use advice::at_switch::{CHECKED_CODES, EarlierWaves, check};
pub(crate) use advice::unselected::check as check_unselected;
pub use commit::hand_over::hand_over;
pub use memory::OffsetsByGroup;
pub use move_requests::{MoveRequest, MoveSyncs, PendingMove};
pub use moves::{Arrival, Decision, MoveOptions, Part, WholeGroup};
pub use status::{GroupState, GroupStatus, Position, RereadReason, Running, Standing, SyncResult};
pub(crate) use task::start;

impl LeaderHandle {
    /// The consumer groups whose offsets are kept at the target, by route.
    pub fn groups(&self) -> BTreeMap<RouteName, SyncResult> {
        syncs(&self.results::<GroupsTask>())
    }

    /// The same for one route.
    pub(crate) fn groups_of(&self, route: &RouteName) -> Option<SyncResult> {
        self.results::<GroupsTask>().of(route)
    }

    /// The current error of each route in keeping consumer groups at the target.
    pub fn group_errors(&self) -> BTreeMap<RouteName, Error> {
        self.shared::<Shared>().errors.all()
    }

    /// Starts a sync of a route's groups now, and waits for one that succeeds. `None` if the route syncs no groups, or
    /// its task has failed. The caller must limit the wait.
    pub async fn sync_groups(&self, route: &RouteName) -> Option<SyncResult> {
        let results = self.results::<GroupsTask>();
        // In a rolling switch, the other route can be the one that syncs the groups.
        let partner = self.state().rolling_partner(route).cloned();
        let of_partner = async { results.refresh(partner.as_ref()?).await };
        tokio::join!(results.refresh(route), of_partner).0?
    }

    /// Tells a reverse route which offsets the groups had at its source when a planned switch ended.
    pub fn record_switched_groups(&self, reverse: RouteName, offsets: OffsetsByGroup) {
        self.shared::<Shared>().switched.lock().insert(reverse, offsets);
    }

    /// Starts a sync of each route that prepares a move of these groups, and waits for their results. Keep the result
    /// until the table has the new homes. `None` while one of the groups is in another request.
    pub async fn sync_for_move(&self, request: &MoveRequest, timeout: Duration) -> Option<Arc<PendingMove>> {
        let pending = self.shared::<Shared>().moves.add(request)?;
        let results = self.results::<GroupsTask>();
        let start_syncs = async {
            join_all(request.routes.iter().map(|route| results.refresh(route))).await;
            future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = pending.all_synced() => {}
            () = start_syncs => {}
            () = sleep(timeout) => {}
        }
        Some(pending)
    }
}
