//! Keeps the subjects of routes with `--schemas` at their targets, and reports what is missing there.
//!
//! ```text
//!   table ──> view ──┬──> task: passes, in turn ──> results ──> status, metrics, checks
//!                    └──> last_pass: one more pass for a switch, then the target becomes writable
//!   table ──> left_imports: ends the IMPORT mode after a removal, also under a new leader
//! ```
//!
//! No record depends on this: workers replicate the schemas of their records themselves. The leader adds the versions
//! that no record has used yet, soft deletions and compatibility levels.

mod guid_keys;
mod last_pass;
mod left_imports;
mod priority;
mod task;
mod view;

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::leader::base::context::Context;
use crate::leader::base::each_route::each_route;
use crate::leader::base::tasks::End;
use crate::leader::clusters::Pools;
use crate::state::State;
use task::SchemasTask;

pub use guid_keys::read_guid_keys;
pub use last_pass::{LastPass, LastPassResult};
pub use left_imports::ImportErrors;
pub(super) use left_imports::run as end_imports;
pub(super) use priority::in_background_until;
pub use task::{KeyedTopics, Results, RouteResult};
pub use view::{Setup, View, has_schemas, routes_with_schemas};

/// How many routes have a pass at once. Each has several threads.
const PASSES_MAX: usize = 16;

pub(super) async fn run(context: Context, pools: Pools<1>, results: Results) -> Option<End> {
    let permits = Arc::new(Semaphore::new(PASSES_MAX));
    let routes = |state: &State| routes_with_schemas(state).collect();
    each_route(context.clone(), routes, results, move |route| {
        SchemasTask::new(context.clone(), pools.clone(), permits.clone(), route)
    })
    .await
}
