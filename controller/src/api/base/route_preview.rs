//! Applies a change of a route to a copy of the table.

use common::clock::now_ms;
use common::ids::RouteName;

use crate::api::base::errors::ApiError;
use crate::leader::topics::preview::Preview;
use crate::state::{Command, Envelope, State};

pub fn preview(before: &State, route: &RouteName, command: Command) -> Result<Preview, ApiError> {
    let mut after = before.clone();
    let envelope = Envelope { request: None, actor: "plan".into(), address: None, time_ms: now_ms(), command };
    after.apply(before.revision().next(), envelope).map_err(|rejection| ApiError::Conflict(rejection.to_string()))?;
    Preview::of(before, &after, route)
        .ok_or_else(|| ApiError::Conflict(format!("route {route} was switched or is being removed")))
}
