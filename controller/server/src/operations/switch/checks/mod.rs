//! Runs the leader's checks for a switch, and adds those that belong to single steps of it.

pub(crate) mod producer_ids;
pub(crate) mod source_writes;

use common::ids::RouteName;
use leader::base::errors::RequestError;
use leader::routes::checks::{for_switch, with_earlier};
use model::condition::Condition;
use model::switch::{refusal_by, reverse};
use model::table::{SwitchKind, SwitchPlan};
use proto::v1;

use crate::base::switches::SwitchWork;
use crate::base::{Server, parse};
use producer_ids::ScratchTopic;

/// `CheckRoute`.
pub async fn check(server: &Server, request: v1::CheckRouteRequest) -> Result<v1::CheckRouteReply, RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    let reverse_route = parse::filter(&request.back)?.or_else(|| reverse::default_name(&request.name).parse().ok());
    let plan = SwitchPlan {
        topics: parse::names(&request.topics)?,
        kind: SwitchKind::from_flags(false, request.rolling),
        ..SwitchPlan::whole(reverse_route.unwrap_or_else(|| route.clone()))
    };
    let conditions = for_dry_run(server, &route, &plan).await?;
    Ok(v1::CheckRouteReply { checks: conditions.iter().filter_map(Condition::check).collect() })
}

/// All conditions of a dry run. It adds what a switch finds out at its start, or after its pause.
pub async fn for_dry_run(
    server: &Server,
    route: &RouteName,
    plan: &SwitchPlan,
) -> Result<Vec<Condition>, RequestError> {
    let checker = &server.checker().await?;
    let of_steps = async {
        if plan.starts_rolling() {
            producer_ids::check(server, route, ScratchTopic::Forbidden).await
        } else {
            source_writes::check(server, route, &plan.topics).await.map(Vec::from_iter)
        }
    };
    let (mut fresh, of_steps) = tokio::try_join!(for_switch(checker, route, plan), of_steps)?;
    fresh.extend(of_steps);
    Ok(with_earlier(checker, route, plan, fresh).await)
}

/// All conditions for a step of a switch.
pub async fn for_step(
    server: &Server,
    route: &RouteName,
    plan: &SwitchPlan,
    work: &mut SwitchWork,
) -> Result<Vec<Condition>, RequestError> {
    let checker = &server.checker().await?;
    let mut fresh = for_switch(checker, route, plan).await?;
    if plan.starts_rolling() && !work.has_checked_producer_ids {
        let found = producer_ids::check(server, route, ScratchTopic::Allowed).await?;
        work.has_checked_producer_ids = refusal_by(&found, plan).is_none();
        fresh.extend(found);
    }
    Ok(with_earlier(checker, route, plan, fresh).await)
}
