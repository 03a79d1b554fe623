//! Keeps the subjects of routes with `--schemas` at their targets, and reports what is missing there.
//!
//! ```text
//!   table ──> view ──┬──> task: passes, in turn ──> results ──> status, metrics, checks
//!                    └──> last_pass: one more pass for a switch, then the target becomes writable
//! ```
//!
//! No record depends on this: workers replicate the schemas of their records themselves. The leader adds the versions
//! that no record has used yet, soft deletions and compatibility levels. It stores nothing in the table.

mod last_pass;
mod task;
mod view;

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::leader::base::context::Context;
use crate::leader::base::each_route::each_route;
use crate::leader::base::tasks::End;
use crate::leader::clusters::ClusterAccess;
use crate::state::State;
use task::SchemasTask;

pub use last_pass::{LastPass, LastPassResult};
pub use task::{Results, RouteResult};
pub use view::{Setup, View, has_schemas};

/// How many routes have a pass at once. Each has several threads.
const PASSES_MAX: usize = 16;

pub(super) async fn run(context: Context, access: Arc<dyn ClusterAccess>, results: Results) -> Option<End> {
    let permits = Arc::new(Semaphore::new(PASSES_MAX));
    let routes = |state: &State| {
        let routes = state.routes().iter().filter(|(_, route)| has_schemas(route));
        routes.map(|(name, route)| (name.clone(), route.incarnation)).collect()
    };
    each_route(context.clone(), routes, results, move |route| {
        SchemasTask::new(context.clone(), access.clone(), permits.clone(), route)
    })
    .await
}
