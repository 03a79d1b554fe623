//! Says what a switch would find now, and changes nothing.

use common::ids::RouteName;
use leader::base::errors::RequestError;
use model::condition::Condition;
use model::switch::request::Validity;
use model::switch::{Observation, Report};
use model::table::{SwitchKind, SwitchPlan};

use super::{checks, final_state, validity};
use crate::base::Server;
use crate::views::progress;

/// Without `checks_clusters`, it sends no request to them.
pub async fn dry_run(
    server: &Server,
    route: &RouteName,
    plan: &SwitchPlan,
    checks_clusters: bool,
) -> Result<Report, RequestError> {
    let server = &server.for_switch().await?;
    if validity(server, route, plan).await? == Validity::Done {
        return Ok(Report::new(final_state(plan)));
    }
    let observed = Observation::of(&progress::read(server, route).await?, plan);
    let clusters = if checks_clusters { check_clusters(server, route, plan).await? } else { Vec::new() };
    Ok(Report::dry_run(observed, &clusters, plan))
}

/// A dry run has time for the source, so it also shows what a failover would not wait for, or what is accepted.
async fn check_clusters(server: &Server, route: &RouteName, plan: &SwitchPlan) -> Result<Vec<Condition>, RequestError> {
    let kind = if plan.is_failover() { SwitchKind::Planned } else { plan.kind };
    let thorough = SwitchPlan { topics: plan.topics.clone(), kind, ..SwitchPlan::whole(plan.reverse_route.clone()) };
    checks::for_dry_run(server, route, &thorough).await
}
