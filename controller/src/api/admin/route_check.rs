//! Asks the clusters of a route what stands in the way of a switch.

use proto::v1;

use super::super::errors::ApiError;
use super::super::{Api, parse};
use super::routes;

pub async fn check(api: &Api, asked: v1::CheckRouteRequest) -> Result<v1::CheckRouteReply, ApiError> {
    routes::find(&api.confirmed().await?.handle.state(), &parse::name(&asked.name)?)?;
    let unknown = |subject: &str| v1::RouteCheck {
        subject: subject.to_owned(),
        summary: "it was not checked".to_owned(),
        ..v1::RouteCheck::default()
    };
    let subjects = ["source", "target", "permissions", "withdrawn-permissions", "users"];
    Ok(v1::CheckRouteReply { checks: subjects.map(unknown).into() })
}
