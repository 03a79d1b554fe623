//! Shows what a new or changed route would do. The command is checked as usual, but applied to a copy of the table.

use common::clock::now_ms;
use common::ids::{RouteName, TopicName};
use leader::base::errors::RequestError;
use leader::clusters::probes::TIMEOUT;
use leader::routes::filters::Sampler;
use leader::routes::filters::admission::try_filter;
use leader::routes::topics::change::Change;
use leader::routes::topics::markers::Markers;
use leader::routes::topics::preview::first_copies;
use leader::routes::topics::preview::{Planned, old_records, preview};
use leader::routes::topics::view::RouteView;
use leader::routes::{checks, coverage, fence, schemas};
use model::condition::{Code, Condition, refresh};
use model::table::Command;
use proto::v1;
use tokio::time::Instant;

use super::{check_new, check_update, consistent, group};
use crate::base::{Leadership, Server, parse};
use crate::status::stalls::{Stall, stall_conditions};
use crate::views::current_conditions;
use crate::views::partitions::Observed;

pub async fn plan(server: &Server, request: v1::PlanRouteRequest) -> Result<v1::PlanRouteReply, RequestError> {
    let received_at = Instant::now();
    let request = request.route.unwrap_or_default();
    let route: RouteName = parse::name(&request.name)?;
    let checker = &server.checker().await?;
    let exists = checker.handle.state().routes().contains_key(&route);
    let (command, choices) = if exists {
        let update = check_update(server, request).await?;
        (update.command, update.choices)
    } else if request.source.is_empty() || request.target.is_empty() {
        return Err(RequestError::NotFound(format!(
            "there is no route {route}; to plan a new one, add --source and --target"
        )));
    } else {
        let new = check_new(server, &route, as_new(request)).await?;
        (Command::AddRoute { route: route.clone(), settings: new.settings }, new.choices)
    };
    // A change may end what the leader has found.
    let is_unchanged = matches!(&command, Command::UpdateRoute { from, to, .. } if from == to);
    let earlier = if is_unchanged { conditions_of_route(server, &route).await? } else { Vec::new() };
    let name = route.clone();
    let mut stalls = server.read_table(move |leading| stalled_partitions(leading, &name)).await?;
    let name = route.clone();
    let preview = server.read_table(move |leading| preview(&leading.handle.state(), &name, command)).await??;
    let clusters = preview.view.clusters();
    let settings = preview.view.settings.clone();
    let view = preview.view.clone();
    let registries = schemas::setup_of(&view)?;
    let sampler = Sampler::new(&preview.config, server.probes.access());
    let markers = Markers::of(checker, preview.view.clone());
    let copies = first_copies::forecast(checker, view.clone(), preview.config.clone(), first_copies::PLAN_TIMEOUT);
    let config = preview.config.clone();
    let denial = group::denial(server, &settings, view.source.clone());
    let responses = tokio::try_join!(
        server.probes.send_to_both(clusters, TIMEOUT, move |source, target| preview.changes(source, target)),
        async { Ok(tokio::join!(markers, denial)) }
    );
    let (Planned { mut changes, mut conditions, topics }, (markers, denial)) =
        responses.map_err(|error| RequestError::Conflict(format!("a plan needs both clusters: {error}")))?;
    if let Some(markers) = markers {
        markers.add_to_plan(&mut changes, &mut conditions);
    }
    let (mut trial, advice, of_schemas, copies, checked, of_checks, of_producers, of_transactions) = tokio::join!(
        try_filter(checker, sampler, topics.keys().cloned().collect()),
        speed_advice(server, view.clone(), topics.keys().cloned().collect()),
        schemas::plan(checker, &route, registries, &topics, received_at),
        copies,
        coverage::of_change(checker, &route, &settings),
        checks::for_plan(checker, &view, &topics, &earlier),
        fence::check_producers(checker, &view, config, &topics),
        consistent::advice(server, &view, &topics)
    );
    let checked = checked?;
    conditions.extend(checked.conditions);
    copies.add_to_plan(&mut changes, &mut conditions);
    conditions.extend(advice.into_iter().chain(denial));
    if is_unchanged && trial.summary.is_some() {
        // The leader has judged by the route's copies, which a sample cannot do.
        trial.conditions.retain(|condition| condition.code != Code::FilterDropsAll);
    }
    changes.extend(trial.summary);
    conditions.extend(trial.conditions);
    conditions.extend(of_schemas);
    conditions.extend(of_checks?);
    conditions.extend(of_producers);
    conditions.extend(of_transactions);
    leader::routes::topics::settings::drop_gaps_of_held(&mut conditions, &earlier);
    let mut conditions = refresh(earlier, conditions);
    stalls.retain(|stall| topics.contains_key(&stall.topic) && (is_unchanged || !stall.reason.heals()));
    conditions.extend(stall_conditions(stalls));
    conditions.retain(|condition| condition.concerns(settings.options.purpose));
    Ok(v1::PlanRouteReply {
        changes: rows(Planned { changes, conditions, topics }),
        coverage: checked.coverage.summary(),
        choices,
    })
}

async fn conditions_of_route(server: &Server, route: &RouteName) -> Result<Vec<Condition>, RequestError> {
    let mut conditions = server
        .read_table(|leading| current_conditions::all(&leading.handle, &leading.handle.state()).of_targets)
        .await?;
    conditions.retain(|condition| condition.is_on_route(route));
    Ok(conditions)
}

/// The preview itself finds the topics that wait as a whole.
fn stalled_partitions(leading: &Leadership, route: &RouteName) -> Vec<Stall> {
    let observed = Observed::of(&leading.handle);
    let state = leading.handle.state();
    let mut stalls = Vec::new();
    for (name, topic) in state.topics_of(route) {
        observed.sum_of(&state, (route, name), topic, |row| {
            stalls.extend(row.standstill().map(|reason| Stall::of_partition(row.id, reason)));
        });
    }
    stalls
}

/// The row about old records. A cluster that refuses the requests for it gets none; other rows name that.
async fn speed_advice(server: &Server, view: RouteView, topics: Vec<TopicName>) -> Option<Condition> {
    let clusters = view.clusters();
    let advice = server.probes.send_to_both(clusters, TIMEOUT, move |source, target| {
        old_records::advice(&view, (source, target), &topics, now_ms())
    });
    match advice.await {
        Ok(advice) => Some(Condition::failed(Code::OldRecords, advice?, "")),
        Err(error) if error.is_retryable() => {
            Some(Condition::unknown(Code::OldRecords, format!("old records may slow down the copy: {error}")))
        }
        Err(_) => None,
    }
}

/// Ordered by topic. A target without markers comes first, and the other rows without a topic last.
fn rows(Planned { changes, conditions, topics }: Planned) -> Vec<v1::TopicChange> {
    let row = |Change { topics, action, detail }| {
        let (topic, target_topic) = topics.map(|(topic, target)| (topic.into(), target.into())).unwrap_or_default();
        v1::TopicChange { topic, target_topic, action: action.to_string(), detail, code: String::new() }
    };
    let mut rows = Vec::from_iter(changes.into_iter().map(row));
    for row in conditions.iter().flat_map(Condition::plan_rows) {
        let target = row.topic.parse::<TopicName>().ok().and_then(|topic| topics.get(&topic));
        rows.push(v1::TopicChange { target_topic: target.map(ToString::to_string).unwrap_or_default(), ..row });
    }
    rows.sort_by_cached_key(|row| (row.code != Code::MarkersRefused.name(), row.topic.is_empty(), row.topic.clone()));
    rows
}

fn as_new(request: v1::UpdateRouteRequest) -> v1::AddRouteRequest {
    let patterns = |request: Option<v1::TopicPatterns>| request.unwrap_or_default().patterns;
    v1::AddRouteRequest {
        name: request.name,
        source: request.source,
        target: request.target,
        include: patterns(request.include),
        exclude: patterns(request.exclude),
        delivery: request.delivery.unwrap_or_default(),
        start: request.start,
        leave_topics: request.leave_topics.unwrap_or_default(),
        accept_foreign_offsets: request.accept_foreign_offsets.unwrap_or_default(),
        pool: request.pool,
        engine: request.engine.unwrap_or_default(),
        no_groups: request.groups.as_ref().is_some_and(|groups| groups.patterns.is_empty()),
        groups: patterns(request.groups),
        exclude_groups: patterns(request.exclude_groups),
        rename: request.rename.unwrap_or_default(),
        options: request.options,
        ..v1::AddRouteRequest::default()
    }
}
