//! Tells a plan and a new route which copies their target already has.

use std::time::Duration;

use common::config::RouteConfig;
use common::ids::RouteName;
use tokio::time::{Instant, timeout_at};

use crate::api::base::Api;
use crate::api::base::probes::TIMEOUT;
use crate::leader::topics::existing_copies::forecast::Forecast;
use crate::leader::topics::view::RouteView;

pub const PLAN_TIMEOUT: Duration = Duration::from_secs(15);
const NOTES_TIMEOUT: Duration = Duration::from_secs(3);
/// The CLI waits ten seconds for the response to a change.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(8);

pub async fn forecast(api: &Api, view: RouteView, config: RouteConfig, timeout: Duration) -> Forecast {
    let clusters = (view.source.clone(), view.target.clone());
    let access = api.probes.access();
    let response = api.probes.send_to_both(clusters, timeout + TIMEOUT, move |source, target| {
        Forecast::of(&view, &config, &*access, [source, target], timeout)
    });
    response.await.unwrap_or_else(|error| Forecast::unknown(&error))
}

/// For a route that was just added. Its events have the result if that takes too long for a response.
pub async fn notes(api: &Api, route: &RouteName, received_at: Instant) -> Vec<String> {
    let name = route.clone();
    let found = api.look(move |leading| {
        let state = leading.handle.state();
        let config = state.route_config(&name)?;
        Some((RouteView::of(&state, &name, config.incarnation)?, config))
    });
    let Ok(Some((view, config))) = found.await else { return Vec::new() };
    let forecast = timeout_at(received_at + RESPONSE_TIME_MAX, forecast(api, view, config, NOTES_TIMEOUT));
    forecast.await.map(Forecast::notes).unwrap_or_default()
}
