//! What applications find different in their topics after a switch: more partitions, less strict settings, and the
//! results of `gap_check`.
//!
//! The switch names the settings and does not restore them. A topic with `LogAppendTime` or a limit on timestamps would
//! change or refuse recovered records, and the copies after a switch back.

use std::collections::{BTreeMap, BTreeSet};

use common::by_side::BySide;
use common::command;
use common::config::ClusterConfig;
use common::ids::{RouteName, TopicName};
use kafka_core::client::admin::{ClusterAdmin, TopicConfigs};
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use model::table::{Route, State};
use model::topology::Topology;

use super::gap_check::{GapCheck, LateStarts, Responses};
use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::clusters::probes::TIMEOUT;
use crate::routes::topics::settings::gap_report::{WIDER_TARGET, partition_counts};
use crate::routes::topics::settings::new_topic::{listed, not_copied, relaxed};
use crate::{Checker, LeaderHandle};

type Configs = Vec<Result<TopicConfigs, Error>>;

/// What the table knows of a topic that moves.
struct Moving {
    topic: TopicName,
    target: TopicName,
    partitions: u32,
    /// The last known settings of the source topic that are not copied.
    at_source: Option<BTreeMap<String, String>>,
    /// For a switch back: those of the target topic when the applications left it.
    at_origin: Option<BTreeMap<String, String>>,
}

/// The findings for a switch of these topics, or of all if there are none. They need no response of the source.
pub async fn check(
    checker: &Checker,
    route: &RouteName,
    moving: &BTreeSet<TopicName>,
) -> Result<Vec<Condition>, RequestError> {
    let route = route.clone();
    let moving = moving.clone();
    let read = move |handle: &LeaderHandle| {
        let state = &*handle.state();
        let row = lookup::route(state, &route)?;
        let clusters = lookup::clusters(state, &row.settings)?;
        let topics = topics(state, &route, row, &moving);
        let gaps = GapCheck::new(handle, state, &route, topics.iter().map(|one| one.topic.clone()).collect());
        Ok::<_, RequestError>((clusters, topics, gaps))
    };
    let (BySide { source, target }, topics, gaps) = checker.look(read).await?;
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let starts = gaps.as_ref().map(GapCheck::late_starts).unwrap_or_default();
    let (at_source, at_target, counts) = tokio::join!(
        request(checker, source, topics.iter().map(|one| one.topic.clone()).collect(), starts),
        request(checker, target.clone(), topics.iter().map(|one| one.target.clone()).collect(), LateStarts::default()),
        checker.probes.send(target, TIMEOUT, |admin| admin.topics())
    );
    let mut conditions = gaps.map(|gaps| gaps.conditions(&at_source, &at_target)).unwrap_or_default();
    conditions.extend(partitions(&topics, counts));
    conditions.extend(settings(&topics, at_source.configs, at_target.configs));
    Ok(conditions)
}

fn topics(state: &State, name: &RouteName, route: &Route, moving: &BTreeSet<TopicName>) -> Vec<Moving> {
    let topology = Topology::of(state);
    let opposite = Vec::from_iter(topology.opposite_routes(&route.settings));
    let remembered = |route: &Route, topic: &TopicName| {
        let values = not_copied(&TopicConfigs::default().with(&route.synced.baseline(topic)?.copied));
        // Earlier releases have recorded none.
        (!values.is_empty()).then_some(values)
    };
    let mut topics = Vec::new();
    for (topic, row) in state.topics_of(name).filter(|(topic, _)| moving.is_empty() || moving.contains(*topic)) {
        if row.leaving || row.switched || row.is_source_missing() {
            continue;
        }
        let Some(facts) = row.facts else { continue };
        let origin = opposite.iter().find(|(_, other)| other.sources.get(topic) == Some(&row.target));
        topics.push(Moving {
            topic: topic.clone(),
            target: row.target.clone(),
            partitions: facts.partitions,
            at_source: remembered(route, topic),
            at_origin: origin.and_then(|(_, other)| remembered(other, &row.target)),
        });
    }
    topics
}

async fn request(checker: &Checker, cluster: ClusterConfig, topics: Vec<TopicName>, starts: LateStarts) -> Responses {
    let count = topics.len();
    let read = move |admin: &dyn ClusterAdmin| Responses::read(admin, &topics, &starts);
    checker.probes.send(cluster, TIMEOUT, read).await.unwrap_or_else(|error| Responses::failed(error, count))
}

fn partitions(topics: &[Moving], counts: Result<BTreeMap<TopicName, u32>, Error>) -> Option<Condition> {
    let counts = match counts {
        Ok(counts) => counts,
        Err(error) => {
            return Some(Condition::unknown(
                Code::TargetWider,
                format_args!("the target may have more partitions: {error}"),
            ));
        }
    };
    let mut wider = Vec::new();
    for one in topics {
        wider.extend(counts.get(&one.target).filter(|count| **count > one.partitions).map(|count| (one, *count)));
    }
    let (first, count) = wider.first()?;
    let grow =
        command!("kafka-topics --bootstrap-server SOURCE --alter --topic {} --partitions {}", first.topic, count);
    let findings =
        wider.iter().map(|(one, count)| format!("{} ({})", one.topic, partition_counts(one.partitions, *count)));
    Some(
        Condition::failed(Code::TargetWider, WIDER_TARGET, format!("add them after the switch, as in {grow}"))
            .about(findings),
    )
}

/// One check for the topics that lack the same values.
fn settings(topics: &[Moving], at_source: Configs, at_target: Configs) -> Vec<Condition> {
    let mut lacking: BTreeMap<String, Vec<&TopicName>> = BTreeMap::new();
    let mut last_error = None;
    let from_table = |values: &BTreeMap<String, String>| TopicConfigs::default().with(values);
    for ((one, source), target) in topics.iter().zip(at_source).zip(at_target) {
        let source = source.or_else(|error| one.at_source.as_ref().map(from_table).ok_or(error));
        match (source, target) {
            (Ok(source), Ok(target)) => {
                let origin = one.at_origin.as_ref().map(from_table).unwrap_or_default();
                let mut values = relaxed(&origin, &target);
                values.extend(relaxed(&source, &target));
                if !values.is_empty() {
                    lacking.entry(listed(&values)).or_default().push(&one.target);
                }
            }
            (Err(error), _) | (_, Err(error)) => last_error = Some(error),
        }
    }
    let check = |(values, names): (String, Vec<&TopicName>)| {
        let alter = command!(
            "kafka-configs --bootstrap-server TARGET --alter --topic {} --add-config {}",
            names[0],
            values.replace(' ', "")
        );
        let summary = format!("the applications had {values}, which the target lacks");
        Condition::failed(
            Code::SettingsRelaxed,
            summary,
            format!(
                "set that after the switch, before producers start, or when a rolling switch has ended, as in {alter}"
            ),
        )
        .about(names)
    };
    let unread = last_error
        .map(|error| Condition::unknown(Code::SettingsRelaxed, format_args!("the target may be less strict: {error}")));
    lacking.into_iter().map(check).chain(unread).collect()
}
