//! Lists the routes, with their lag and throughput.

use std::collections::BTreeMap;

use common::clock::now_ms;
use common::config::Engine;
use common::ids::{RouteName, TopicName};
use common::route_options::RouteOptions;
use common::states::{PartitionState, RouteState, SwitchState};
use kafka_core::error::Error;
use leader::base::errors::RequestError;
use leader::base::lookup;
use model::switch::standby::Finding;
use model::table::{Phase, Rolling, Route, State, Switch};
use proto::v1;
use tokio::time::Instant;

use crate::base::{Server, parse};
use crate::views::partitions::{Observed, Sum};
use crate::views::pauses::Pauses;
use crate::views::{current_conditions, failover_loss, identical, standby};

/// Sends no request to a cluster.
pub async fn list(server: &Server, request: v1::ListRoutesRequest) -> Result<v1::ListRoutesReply, RequestError> {
    rows(server, parse::filter(&request.name)?, Vec::new()).await
}

/// The readiness of each route also counts the `failures` that a dry run has found.
pub async fn rows(
    server: &Server,
    only: Option<RouteName>,
    failures: Vec<Finding>,
) -> Result<v1::ListRoutesReply, RequestError> {
    let listed = server.read_table(move |leading| {
        let observed = Observed::of(&leading.handle);
        let errors = leading.handle.topic_errors();
        let state = leading.handle.state();
        if let Some(only) = &only {
            lookup::route(&state, only)?;
        }
        let mut offsets = identical::Findings::default();
        let mut sums = BTreeMap::new();
        for route in state.routes().keys().filter(|route| only.as_ref().is_none_or(|only| only == *route)) {
            for (name, topic) in state.topics_of(route) {
                let sum = observed.sum_of(&state, (route, name), topic, |row| offsets.note(&row));
                sums.insert((route.clone(), name.clone()), sum);
            }
        }
        let mut routes = all(&state, &observed, &sums, &errors);
        routes.retain(|route| only.as_ref().is_none_or(|only| route.name == only.as_str()));
        let mut current = current_conditions::all(&leading.handle, &state);
        current.of_targets.extend(offsets.conditions());
        standby::add_to(&mut routes, leading, &state, &current, &failures);
        Ok(v1::ListRoutesReply { routes, stores_choices: true })
    });
    listed.await?
}

/// Lag and throughput of routes during the last hour.
pub async fn history(server: &Server, request: v1::GetHistoryRequest) -> Result<v1::GetHistoryReply, RequestError> {
    let only: Option<RouteName> = parse::filter(&request.route)?;
    server
        .read_table(move |leading| {
            let state = leading.handle.state();
            if let Some(only) = &only {
                lookup::route(&state, only)?;
            }
            let routes = state.routes().keys().filter(|route| only.as_ref().is_none_or(|only| only == *route));
            Ok(v1::GetHistoryReply { routes: routes.map(|route| leading.history.of(route.as_str())).collect() })
        })
        .await?
}

/// All routes, by name.
pub fn all(
    state: &State,
    observed: &Observed,
    sums: &BTreeMap<(RouteName, TopicName), Sum>,
    errors: &BTreeMap<RouteName, Error>,
) -> Vec<v1::Route> {
    let mut by_route = BTreeMap::<&RouteName, (u32, Sum)>::new();
    for ((route, _), sum) in sums {
        let (topics, total) = by_route.entry(route).or_default();
        *topics += 1;
        total.add(*sum);
    }
    let pauses = Pauses::of(state);
    let groups = observed.groups();
    let with_hidden_sequences = observed.routes_with_hidden_sequences(state);
    let row = |(name, route): (&RouteName, &Route)| {
        let (topics, mut sum) = by_route.get(name).copied().unwrap_or_default();
        sum.lag = sum.lag + observed.lag_of_new_topics(state, name);
        let copied = observed.throughput(name, sum);
        let lag_time = observed.lag_time(name, sum);
        let now_ms = now_ms();
        let recovery_point_ms = failover_loss::recovery_point_ms(sum.lag, lag_time, sum.complete_at_ms, now_ms)
            .filter(|_| sum.partitions > 0 && !sum.has_undated_lag);
        let left_out = state.left_out(name).into_iter().flatten().map(String::from).collect();
        let switched = state.topics_of(name).filter(|(_, topic)| route.has_switched(topic));
        let switched = switched.filter_map(|(topic, _)| sums.get(&(name.clone(), topic.clone())));
        let filtered = observed.filter_counts(state, name);
        let at_source = failover_loss::GroupsAtSource::of(state, &groups, name);
        v1::Route {
            left_out,
            options: Some(RouteOptions { purpose: state.purpose(name), ..route.settings.options.clone() }.into()),
            rolling_with: state.rolling_partner(name).map(ToString::to_string).unwrap_or_default(),
            stalled_partitions: sum.count(PartitionState::Waiting) + sum.count(PartitionState::Failed),
            kept_records: filtered.map(|counts| counts.kept),
            dropped_records: filtered.map(|counts| counts.dropped),
            dropped_is_exact: filtered.is_some_and(|counts| counts.dropped == 0),
            switched_partitions: switched.map(|sum| sum.count(PartitionState::Paused)).sum(),
            delivery: match route.settings.engine {
                Engine::Batches if !with_hidden_sequences.contains(name) => v1::Delivery::ExactlyOnce.into(),
                Engine::Batches | Engine::Records => v1::Delivery::AtLeastOnce.into(),
            },
            bytes_per_second: copied.map(|copied| copied.bytes),
            records_per_second: copied.map(|copied| copied.records),
            lag_seconds: lag_time.map(|time| time.as_secs_f64()),
            rpo_seconds: recovery_point_ms.map(|at_ms| (now_ms - at_ms) as f64 / 1e3),
            recovery_point_ms,
            // The groups of a topic that was never copied are not known.
            group_age_seconds: at_source
                .age_max(Instant::now())
                .filter(|_| !sum.has_undated_lag)
                .map(|age| age.as_secs_f64()),
            groups_not_current: at_source.not_current(sum.lag),
            pause_reason: pauses.reason(name, None, None),
            source_seen_ms: observed.source_seen_ms(state, name),
            ..row(name, route, topics, sum, errors.get(name))
        }
    };
    state.routes().iter().map(row).collect()
}

/// The addresses of a route with partitions have worked, so advice to correct them would mislead in an outage.
fn error_text(route: &Route, error: &Error) -> String {
    if route.partitions == 0 { error.to_string() } else { error.without_advice_on_settings().to_string() }
}

/// `is_failing` tells whether its last inspection has failed.
pub fn state_of(route: &Route, is_failing: bool) -> RouteState {
    match route.phase() {
        Phase::Leaving => RouteState::Leaving,
        Phase::Paused | Phase::Switched => RouteState::Paused,
        _ if is_failing => RouteState::Failing,
        _ if !route.has_discovered_topics => RouteState::Starting,
        _ => RouteState::Running,
    }
}

fn row(name: &RouteName, route: &Route, topics: u32, sum: Sum, error: Option<&Error>) -> v1::Route {
    let settings = route.settings.clone();
    v1::Route {
        name: name.to_string(),
        source: settings.source.into(),
        target: settings.target.into(),
        engine: v1::Engine::from(settings.engine).into(),
        state: state_of(route, error.is_some()).to_string(),
        topics,
        partitions: sum.partitions,
        lag: sum.lag.certain(),
        lag_records: sum.lag.records(),
        lag_state: sum.lag.state().to_owned(),
        trouble: error.map(|error| error_text(route, error)).unwrap_or_default(),
        pool: settings.pool.into(),
        group: settings.group,
        include: settings.filter.include,
        exclude: settings.filter.exclude,
        start: Some(settings.start.into()),
        leave_topics: !settings.manage_topics,
        incarnation: route.incarnation.0,
        groups: settings.groups.as_ref().map(|groups| groups.include.clone()).unwrap_or_default(),
        exclude_groups: settings.groups.map(|groups| groups.exclude).unwrap_or_default(),
        rename: settings.rename.unwrap_or_default(),
        accept_foreign_offsets: settings.accept_foreign_offsets,
        removed_topics: route.removed_topics.iter().map(ToString::to_string).collect(),
        chosen: settings.chosen.iter().map(ToString::to_string).collect(),
        declined: settings.declined.iter().map(ToString::to_string).collect(),
        had_record_filter: settings.had_record_filter,
        translates_since_update: settings.translates_since_update,
        switched: route.is_switched(),
        recovers: route.recovers().map(|recovers| recovers.route.to_string()).unwrap_or_default(),
        switches: route.switches.iter().map(switch_row).chain(route.rolling.iter().map(rolling_row)).collect(),
        way_back_of: settings.reverse_of.map(String::from).unwrap_or_default(),
        ..v1::Route::default()
    }
}

fn switch_row(switch: &Switch) -> v1::SwitchInProgress {
    v1::SwitchInProgress {
        state: switch.state().to_string(),
        topics: switch.plan.topics.iter().map(ToString::to_string).collect(),
        back: switch.plan.reverse_route.to_string(),
        started_ms: switch.started_ms,
        started_by: switch.started_by.clone(),
        detached: switch.plan.detached,
        starts_rolling: switch.plan.starts_rolling(),
    }
}

fn rolling_row(rolling: &Rolling) -> v1::SwitchInProgress {
    v1::SwitchInProgress {
        state: SwitchState::Rolling.to_string(),
        topics: if rolling.is_whole { Vec::new() } else { rolling.topics.iter().map(ToString::to_string).collect() },
        back: rolling.reverse_route.to_string(),
        started_ms: rolling.started_ms,
        started_by: rolling.started_by.clone(),
        ..v1::SwitchInProgress::default()
    }
}
