//! Finds copies whose schema ids mean another schema at the target than those of their originals, or none.
//!
//! ```text
//!   read: the oldest and the newest copies ──> sample: pairs of ids ──> topic ──> NoteSchemaIds
//!                     and their originals                                 ^
//!                                                both registries ──> Judge
//! ```
//!
//! It looks at records and not at causes, so a wiped registry, a reassigned id and a late `--schemas translate` are the
//! same case, whoever was running at that time. Each affects the copies up to some moment, and so the oldest ones.
//! The table keeps the pairs, because the source can delete the originals.

mod read;
mod sample;
#[cfg(test)]
mod schema_ids_test;
mod task;
mod topic;

use crate::leader::base::context::Context;
use crate::leader::base::each_route::each_route;
use crate::leader::base::tasks::End;
use crate::leader::clusters::Pools;
use crate::leader::schemas::{self, has_schemas};
use crate::state::State;
use task::SchemaIdsTask;

pub use task::{Results, RouteResult};

pub(super) async fn run(context: Context, pools: Pools<2>, passes: schemas::Results, results: Results) -> Option<End> {
    let routes = |state: &State| {
        let routes = state.routes().iter().filter(|(_, route)| has_schemas(route));
        routes.map(|(name, route)| (name.clone(), route.incarnation)).collect()
    };
    each_route(context.clone(), routes, results, move |route| {
        SchemaIdsTask::new(context.clone(), pools.clone(), passes.clone(), route)
    })
    .await
}
