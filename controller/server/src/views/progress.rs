//! What the table, the workers and the tasks say about one route, as the input of a switch.

use common::ids::{RouteName, TopicName};
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::observed::incidents::Kind;
use model::switch::progress::{PartitionProgress, RouteProgress, TopicProgress};
use model::table::{Phase, State, Topic};

use super::partitions::{Observed, Row, Sum};
use super::{groups, identical, routes, topics, transactions};
use crate::base::Server;

/// Sends no request to a cluster.
pub async fn read(server: &Server, route: &RouteName) -> Result<RouteProgress, RequestError> {
    let route = route.clone();
    server.read_table(move |leading| progress(&leading.handle, route)).await?
}

fn progress(handle: &LeaderHandle, name: RouteName) -> Result<RouteProgress, RequestError> {
    let observed = Observed::of(handle);
    let is_failing = handle.has_topic_error(&name);
    let syncs = handle.groups();
    let state = handle.state();
    let route = lookup::route(&state, &name)?;
    let incidents = handle.incidents(&state);
    let has_incident = |kind, topic: &TopicName| {
        incidents.get(&(kind, name.clone(), topic.clone())).is_some_and(|records| *records > 0)
    };
    let mut total = Sum::default();
    let mut all_topics = Vec::new();
    for (topic_name, topic) in state.topics_of(&name) {
        let mut partitions = Vec::new();
        let mut stalls = Vec::new();
        let sum = observed.sum_of(&state, (&name, topic_name), topic, |row| {
            stalls.extend(row.standstill().map(|reason| (row.id.partition, reason.clone())));
            partitions.push(partition(&state, &observed, topic, &row));
        });
        total.add(sum);
        let phase = route.phase_of(topic);
        all_topics.push(TopicProgress {
            name: topic_name.clone(),
            phase,
            is_rolling: state.rolling_role(&name, topic_name).is_some(),
            lag: sum.lag,
            reason: match phase {
                Phase::Copying => {
                    topics::worst_stall(&stalls).map(|(_, reason)| reason).or(topic.extra_partitions.as_ref()).cloned()
                }
                Phase::Waiting => Some(topic.reason_to_wait()),
                Phase::Paused | Phase::Switched | Phase::Leaving => None,
            },
            is_source_recreated: topic.follows_deleted_topic || topic.is_source_recreated(),
            has_foreign_records: has_incident(Kind::Foreign, topic_name),
            has_lost_records: has_incident(Kind::Lost, topic_name),
            is_transactional: transactions::is_transactional(handle, &state, &name, topic_name),
            partitions,
        });
    }
    total.lag = total.lag + observed.lag_of_new_topics(&state, &name);
    Ok(RouteProgress {
        settings: route.settings.clone(),
        state: routes::state_of(route, is_failing),
        is_rolling: state.rolling_partner(&name).is_some(),
        source_seen_ms: observed.source_seen_ms(&state, &name),
        records_per_second: observed.throughput(&name, total).map(|copied| copied.records),
        lag_time: observed.lag_time(&name, total),
        topics: all_topics,
        groups: groups::for_switch(&state, &syncs, &name),
        name,
    })
}

fn partition(state: &State, observed: &Observed, topic: &Topic, row: &Row<'_>) -> PartitionProgress {
    let owner = row.partition_row.assignment.owner();
    PartitionProgress {
        partition: row.id.partition,
        has_worker: owner.is_some_and(|(session, _)| state.sessions().contains_key(&session)),
        is_stalled: row.reason.is_some(),
        waits_for_stranded: state.wait_for_stranded(row.id, topic).is_some(),
        next_offset: row.progress.as_ref().and_then(|progress| Some(progress.next_offset?.0)),
        noted_offset: row.partition_row.noted_offset.get().map(|noted| noted.0),
        lag_records: row.lag.records(),
        sequence: observed.rolling_sequence(state, row.id, row.partition_row),
        offsets: identical::state(row),
        offsets_to_fill: identical::offsets_to_fill(row),
    }
}
