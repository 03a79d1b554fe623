//! Finds the copied topics whose target has more partitions than their source. `admission` decides about new topics.

use std::collections::BTreeMap;

use common::by_side::BySide;
use common::command;
use common::ids::{RouteName, TopicName};
use common::plural::counted;
use model::condition::{Code, Condition};

use crate::clusters::probes::TIMEOUT;
use crate::driver::scope::{CheckScope, Purpose};

/// Takes the counts of the source from the table, so it needs no response of it.
pub(crate) async fn check(scope: &CheckScope) -> Vec<Condition> {
    let CheckScope { checker, route, clusters: BySide { target, .. }, .. } = scope;
    if matches!(scope.purpose, Purpose::Plan) {
        // Its preview has described both topics, and calls `evaluate`.
        return Vec::new();
    }
    let at_source = source_counts(scope);
    let mut conditions = vec![Condition::cleared(Code::TargetWider).on_topics(scope.moving())];
    if at_source.is_empty() {
        return conditions;
    }
    let request = checker.probes.topics(target.clone(), TIMEOUT);
    let at_target = scope.responses.get(target.name.clone(), request).await;
    let at_target = match &*at_target {
        Ok(counts) => counts,
        Err(error) => {
            return vec![Condition::unknown(
                Code::TargetWider,
                format!("the target may have more partitions: {error}"),
            )];
        }
    };
    conditions.extend(at_source.iter().filter_map(|(topic, (name, source))| {
        evaluate(route, topic, BySide { source: *source, target: *at_target.get(name)? })
    }));
    conditions
}

/// `None` unless the target is wider.
pub(crate) fn evaluate(route: &RouteName, topic: &TopicName, counts: BySide<u32>) -> Option<Condition> {
    if counts.target <= counts.source {
        return None;
    }
    let detail = format!(
        "topic {topic} has {}: after a switch, producers send keys to other partitions than those with their copies, \
         and the reverse route waits for equal partition counts",
        describe(counts)
    );
    let grow =
        command!("kafka-topics --bootstrap-server SOURCE --alter --topic {} --partitions {}", topic, counts.target);
    let condition = Condition::failed(Code::TargetWider, detail, format!("add them after the switch, as in {grow}"));
    Some(condition.on_route(route).on_topic(topic))
}

pub(crate) fn describe(BySide { source, target }: BySide<u32>) -> String {
    format!("{} at the source and {target} at the target", counted(source, "partition"))
}

/// By source topic: the name of its target, and its own partitions.
fn source_counts(scope: &CheckScope) -> BTreeMap<TopicName, (TopicName, u32)> {
    let state = scope.checker.handle.state();
    let route = &scope.route;
    let mut counts = BTreeMap::new();
    if state.routes().get(route).is_none_or(|row| row.is_recovery()) {
        return counts;
    }
    for (topic, row) in
        state.active_topics(route).filter(|(topic, row)| scope.covers(topic) && !row.is_source_missing())
    {
        // In `status`, the reverse route of a rolling topic reports the partitions that it cannot copy.
        let is_reported = matches!(scope.purpose, Purpose::Status { .. }) && state.rolling_role(route, topic).is_some();
        if let Some(facts) = row.facts
            && !is_reported
        {
            counts.insert(topic.clone(), (row.target.clone(), facts.partitions));
        }
    }
    counts
}
