//! The reads of routes that also send requests to their clusters.

use std::time::Duration;

use common::ids::RouteName;
use proto::v1;
use tls::Role;

use super::engines;
use crate::api::base::errors::RequestError;
use crate::api::base::{Api, parse};
use crate::api::checks::{coverage, filters, stranded};
use crate::api::views;

/// Lists routes. On request, it adds what only their clusters can tell.
pub async fn list(api: &Api, request: v1::ListRoutesRequest) -> Result<v1::ListRoutesReply, RequestError> {
    let mut reply = views::routes::list(api, request.clone()).await?;
    if request.with_engine_reason {
        for route in &mut reply.routes {
            engines::explain(api, route).await?;
            if !request.name.is_empty() {
                filters::confirm_counts(&api.checker().await?, route).await?;
            }
        }
    }
    Ok(reply)
}

pub async fn coverage(api: &Api, request: v1::GetCoverageRequest) -> Result<v1::GetCoverageReply, RequestError> {
    let checker = api.with_shared_admins().checker().await?;
    let route: RouteName = parse::name(&request.route)?;
    let mut checked = coverage::of_route(&checker, &route, request.without_groups).await?;
    checked.coverage.hides_uncovered = api.caller.as_ref().is_some_and(|caller| caller.member.role != Role::Operator);
    let mut reply = checked.coverage.reply(checked.notes());
    if request.without_groups {
        reply.groups = None;
    }
    Ok(reply)
}

pub async fn stranded(api: &Api, request: v1::ListStrandedRequest) -> Result<v1::ListStrandedReply, RequestError> {
    let route = parse::name(&request.route)?;
    stranded::list(&api.checker().await?, route, Duration::from_millis(request.age_max_ms)).await
}
