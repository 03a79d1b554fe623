//! Keeps the findings on patterns current for `status`. A route causes requests only while one of its patterns looks
//! like a glob, or matches nothing that it copies.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use common::ids::RouteName;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::read::{self, Groups};
use super::{clusters, selection};
use crate::api::base::probes::{Probes, TIMEOUT};
use crate::api::base::{Api, Leadership};
use crate::api::checks::standing;
use crate::condition::Condition;
use crate::coverage::{CODES, Selection, findings};
use crate::leader::catch_panic;

const INTERVAL: Duration = Duration::from_secs(2);
/// How often the same patterns are looked up. A broker logs each denial.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(15);

/// The unconfirmed patterns of each route at its last lookup.
type Lookups = BTreeMap<RouteName, (Vec<String>, Instant)>;

pub async fn run(api: &Api, leading: &Leadership) -> Infallible {
    // A lost cluster must not use up the threads for operators' requests.
    let mut api = api.clone();
    api.probes = Probes::new(api.probes.access());
    let mut lookups = Lookups::new();
    loop {
        sleep(INTERVAL).await;
        if let Err(error) = catch_panic(round(&api.with_shared_admins(), leading, &mut lookups)).await {
            warn!(%error, "the patterns of the routes were not checked");
        }
    }
}

async fn round(api: &Api, leading: &Leadership, lookups: &mut Lookups) {
    let leadership = leading.clone();
    let routes = leading.handle.table_work().run(move || inspected_routes(&leadership)).await;
    let mut earlier = std::mem::take(lookups);
    let mut due = BTreeMap::<_, Vec<Selection>>::new();
    for (own, unconfirmed) in routes {
        if unconfirmed.is_empty() {
            standing::remember(leading, &own.route, CODES.map(Condition::cleared).into());
            continue;
        }
        match earlier.remove(&own.route) {
            Some((patterns, at)) if patterns == unconfirmed && at.elapsed() < LOOKUP_INTERVAL => {
                lookups.insert(own.route, (patterns, at));
            }
            _ => {
                lookups.insert(own.route.clone(), (unconfirmed, Instant::now()));
                due.entry((own.settings.source.clone(), own.settings.target.clone())).or_default().push(own);
            }
        }
    }
    join_all(due.into_values().map(|routes| look_up(api, leading, routes))).await;
}

/// Each with its unconfirmed patterns.
fn inspected_routes(leading: &Leadership) -> Vec<(Selection, Vec<String>)> {
    let syncs = leading.handle.groups();
    let state = leading.handle.state();
    let mut routes = Vec::new();
    for (name, route) in state.routes() {
        if standing::is_active(route) && route.surveyed && route.recovers.is_none() {
            let mut own = selection(&state, &syncs, name, &route.settings);
            // They wait with their own reason.
            own.unseen_topics.clear();
            routes.push(own);
        }
    }
    drop(state);
    let unconfirmed = Vec::from_iter(routes.iter().map(Selection::unconfirmed));
    routes.into_iter().zip(unconfirmed).collect()
}

/// The routes have the same clusters.
async fn look_up(api: &Api, leading: &Leadership, routes: Vec<Selection>) {
    let Ok(clusters) = clusters(&leading.handle.state(), &routes[0].settings) else { return };
    let listing = read::listing(api, clusters, &routes, Groups::Names, TIMEOUT).await;
    for own in routes {
        standing::remember(leading, &own.route, findings(&own, &listing));
        // A pattern is compared with each name of the source.
        tokio::task::yield_now().await;
    }
}
