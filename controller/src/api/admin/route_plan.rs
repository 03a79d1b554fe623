//! Shows what a new or changed route would do. The command is checked as usual, but applied to a copy of the table.

use common::ids::{RouteName, TopicName};
use proto::v1::{self, CheckOutcome, RouteCheck};

use super::marker_check::Markers;
use super::route_check::{Access, compare};
use super::route_preview::preview;
use super::{routes, schemas};
use crate::api::base::errors::ApiError;
use crate::api::base::probes::TIMEOUT;
use crate::api::base::{Api, parse};
use crate::leader::now_ms;
use crate::leader::topics::old_records;
use crate::leader::topics::preview::Change;
use crate::leader::topics::view::RouteView;
use crate::state::Command;

pub async fn plan(api: &Api, asked: v1::PlanRouteRequest) -> Result<v1::PlanRouteReply, ApiError> {
    let asked = asked.route.unwrap_or_default();
    let route: RouteName = parse::name(&asked.name)?;
    let exists = api.confirmed().await?.handle.state().routes().contains_key(&route);
    let command = if exists {
        routes::check_update(api, asked).await?.0
    } else if asked.source.is_empty() || asked.target.is_empty() {
        return Err(ApiError::NotFound(format!(
            "there is no route {route}; to plan a new one, add --source and --target"
        )));
    } else {
        Command::AddRoute { route: route.clone(), settings: routes::check_new(api, &route, as_new(asked)).await?.0 }
    };
    let preview = api.look(move |leading| preview(&leading.handle.state(), &route, command)).await??;
    let clusters = (preview.view.source.clone(), preview.view.target.clone());
    let settings = preview.view.settings.clone();
    let view = preview.view.clone();
    let registries = schemas::setup_of(&view)?;
    let markers = Markers::of(api, preview.view.clone());
    let responses = tokio::try_join!(
        api.probes.ask_both(clusters.clone(), TIMEOUT, move |source, target| preview.changes(source, target)),
        async { Ok(tokio::join!(Access::of_both(api, &settings, clusters), markers)) }
    );
    let ((mut changes, topics), (access, markers)) =
        responses.map_err(|error| ApiError::Conflict(format!("a plan needs both clusters: {error}")))?;
    if let Some(markers) = markers {
        markers.add_to_plan(&mut changes);
    }
    let (advice, of_schemas) = tokio::join!(
        speed_advice(api, view, topics.keys().cloned().collect()),
        schemas::plan(api, registries, &topics)
    );
    changes.extend(advice);
    changes.extend(of_schemas);
    let row = |Change { topics, action, detail }| {
        let (topic, target_topic) = topics.map(|(topic, target)| (topic.into(), target.into())).unwrap_or_default();
        v1::TopicChange { topic, target_topic, action: action.to_owned(), detail }
    };
    let of_access = compare(&settings, &topics, &access).into_iter().flat_map(rows);
    Ok(v1::PlanRouteReply { changes: changes.into_iter().map(row).chain(of_access).collect() })
}

/// The row about old records. A cluster that refuses the requests for it gets none; other rows name that.
async fn speed_advice(api: &Api, view: RouteView, topics: Vec<TopicName>) -> Option<Change> {
    let clusters = (view.source.clone(), view.target.clone());
    let advice = api.probes.ask_both(clusters, TIMEOUT, move |source, target| {
        old_records::advice(&view, (source, target), &topics, now_ms())
    });
    let (action, detail) = match advice.await {
        Ok(advice) => ("slow", advice?),
        Err(error) if error.is_retryable() => ("unknown", format!("old records may slow down the copy: {error}")),
        Err(_) => return None,
    };
    Some(Change { topics: None, action, detail })
}

/// A check of permissions or users as rows without a topic: the result, then each finding.
fn rows(check: RouteCheck) -> Vec<v1::TopicChange> {
    let (action, details) = match check.outcome() {
        CheckOutcome::Passed => return Vec::new(),
        CheckOutcome::Unknown => ("unknown", vec![check.summary]),
        CheckOutcome::Failed => (
            if check.subject == "withdrawn-permissions" { "extra" } else { "lacks" },
            std::iter::once(format!("{}; {}", check.summary, check.remedy)).chain(check.findings).collect(),
        ),
    };
    let row = |detail| v1::TopicChange { action: action.to_owned(), detail, ..v1::TopicChange::default() };
    details.into_iter().map(row).collect()
}

fn as_new(asked: v1::UpdateRouteRequest) -> v1::AddRouteRequest {
    let patterns = |asked: Option<v1::TopicPatterns>| asked.unwrap_or_default().patterns;
    v1::AddRouteRequest {
        name: asked.name,
        source: asked.source,
        target: asked.target,
        include: patterns(asked.include),
        exclude: patterns(asked.exclude),
        delivery: asked.delivery.unwrap_or_default(),
        start: asked.start,
        leave_topics: asked.leave_topics.unwrap_or_default(),
        accept_foreign_offsets: asked.accept_foreign_offsets.unwrap_or_default(),
        pool: asked.pool,
        engine: asked.engine.unwrap_or_default(),
        groups: patterns(asked.groups),
        exclude_groups: patterns(asked.exclude_groups),
        rename: asked.rename.unwrap_or_default(),
        options: asked.options,
        ..v1::AddRouteRequest::default()
    }
}
