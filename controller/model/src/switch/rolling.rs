//! What a rolling switch needs of a route and of its topics. In such a switch, both routes copy, and each leaves out the
//! batches of the other by their producer ids.
//!
//! If the pause at the start or the end lasts too long, the route copies again. An end that includes one-way topics
//! stays paused instead, because their producers may have started at the target.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::by_side::BySide;
use common::config::{Engine, RouteSettings};
use common::ids::{ClusterName, TopicId, TopicName};
use common::lag::Lag;
use common::route_options::Schemas;
use kafka_core::client::admin::TopicDescription;

use super::progress::RouteProgress;
use crate::condition::{Code, Condition};
use crate::state_topics::is_repartition;
use crate::table::SwitchPlan;

/// A producer keeps its order across its move only if it pauses for longer than the lag.
const START_LAG_MAX: Duration = Duration::from_secs(10);

/// The option that rules out a rolling switch, if the route has one.
pub fn unsupported(settings: &RouteSettings) -> Option<String> {
    let options = &settings.options;
    let flags = [
        (settings.engine == Engine::Records, "--engine records"),
        (options.keeps_offsets(), "--offsets identical"),
        (options.consistent, "--consistent on"),
        (settings.has_provenance(), "--provenance header"),
        (options.schemas == Schemas::Translate, "--schemas translate"),
    ];
    let flag = flags.into_iter().find_map(|(is_set, flag)| is_set.then(|| flag.to_owned()));
    let filter = options.record_filter();
    flag.or_else(|| (!filter.is_empty()).then(|| filter.to_string()))
}

/// What to do about an `unsupported` option.
pub fn remedy_for_unsupported(settings: &RouteSettings) -> &'static str {
    if settings.options.schemas == Schemas::Translate {
        "keep --schemas translate, because the copies have the target's ids: stop the producers of one topic at a time, \
         and switch it with --topic and without --rolling"
    } else {
        "change that with `route update`, or stop the applications and switch without --rolling"
    }
}

/// A topic as one cluster describes it.
#[derive(Clone, Debug)]
pub struct ClusterTopic {
    pub cluster: ClusterName,
    pub description: TopicDescription,
    pub is_compacted: bool,
}

/// The topics that begin to roll, and the findings about the others.
#[derive(Debug, Default)]
pub struct Selection {
    pub topics: BTreeSet<TopicName>,
    pub conditions: Vec<Condition>,
}

impl Selection {
    /// `topics` has each one at the source and at the target.
    pub fn of(plan: &SwitchPlan, topics: BTreeMap<TopicName, BySide<ClusterTopic>>) -> Self {
        let mut selected = BTreeSet::new();
        let mut findings = BTreeMap::<String, Condition>::new();
        for (name, sides) in topics {
            match one_way(plan, &name, &sides).or_else(|| obstacle(&sides)) {
                Some(found) => findings.entry(found.detail.clone()).or_insert(found).scope.names.push(name.to_string()),
                None => _ = selected.insert(name),
            }
        }
        Self { topics: selected, conditions: findings.into_values().collect() }
    }
}

fn one_way(plan: &SwitchPlan, name: &TopicName, sides: &BySide<ClusterTopic>) -> Option<Condition> {
    let cause = if sides.source.is_compacted || sides.target.is_compacted {
        "compacted, so two writers could leave the clusters with different values"
    } else if is_repartition(name) {
        "used by Kafka Streams, which purges what it has read"
    } else {
        return None;
    };
    Some(if plan.is_whole() {
        let remedy = "such a topic stays one-way: stop its applications to switch it, with --topic or at the end";
        Condition::failed(Code::OneWayTopics, cause, remedy)
    } else {
        Condition::failed(Code::RollingRefused, cause, "stop the applications, and switch without --rolling")
    })
}

fn obstacle(sides: &BySide<ClusterTopic>) -> Option<Condition> {
    let refused = |detail: String, remedy: &str| Some(Condition::failed(Code::RollingRefused, detail, remedy));
    let BySide { source, target } = sides;
    for ClusterTopic { cluster, description, .. } in [source, target] {
        if description.id == TopicId::NONE {
            let remedy = "upgrade it to Kafka 2.8 or later, or switch without --rolling";
            return refused(format!("cluster {cluster} has no topic ids"), remedy);
        }
        if !description.may_read || !description.may_write {
            let operation = if description.may_read { "Write" } else { "Read" };
            let remedy = "grant the fleet Read and Write on both clusters";
            return refused(format!("cluster {cluster} denies {operation}"), remedy);
        }
    }
    if source.description.partitions == target.description.partitions {
        return None;
    }
    let narrower = if source.description.partitions < target.description.partitions { source } else { target };
    let detail = format!("cluster {} has fewer partitions, so it would not get all records", narrower.cluster);
    refused(detail, "add the missing partitions")
}

/// Whether a lag is low enough for the start. The lag in time alone is too high for records with old timestamps.
pub(super) fn is_low_lag(route: &RouteProgress, lag: Lag) -> bool {
    let records_max = route.records_per_second.unwrap_or(0).saturating_mul(START_LAG_MAX.as_secs());
    let is_recent = route.lag_time.is_some_and(|time| time <= START_LAG_MAX);
    lag.current().is_some_and(|records| records <= records_max || is_recent)
}
