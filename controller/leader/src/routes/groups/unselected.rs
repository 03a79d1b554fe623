//! Finds the groups that a switch back would leave with old offsets, because the route does not select them.
//!
//! A reverse route inherits `--groups` and `--exclude-groups`. So a group that was left out after it had moved still has
//! the offsets from before that move at its first cluster.

use std::collections::BTreeSet;

use common::command;
use common::ids::{RouteName, TopicName};
use kafka_core::client::admin::{ClusterAdmin, GroupType};
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use model::name_matcher::NameMatcher;
use model::table::{RollingRole, State, SwitchPlan};

use crate::Checker;
use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::clusters::probes::TIMEOUT;
use crate::routes::groups::{ROUTE_GROUP_PREFIX, is_of_replisome};
use crate::routes::topics::copied::CopiedTopics;

pub async fn check(checker: &Checker, route: &RouteName, plan: &SwitchPlan) -> Result<Vec<Condition>, RequestError> {
    let name = route.clone();
    let CopiedTopics { settings, clusters: common::by_side::BySide { source, target }, mut topics, .. } =
        checker.look(move |handle| CopiedTopics::of(&handle.state(), &name)).await?;
    if settings.way_back_of.is_none() {
        return Ok(Vec::new());
    }
    topics.retain(|topic, _| plan.covers(topic));
    let handle = &checker.handle;
    let route = syncing_route(&handle.state(), route, topics.keys());
    let filter = lookup::route(&handle.state(), &route)?.settings.groups.clone();
    let Some(filter) = filter else { return Ok(Vec::new()) };
    let matcher = NameMatcher::new(&filter)?;
    let read = |cluster, topics: BTreeSet<TopicName>| {
        let matcher = matcher.clone();
        checker.probes.send(cluster, TIMEOUT, move |admin| unselected_readers(admin, &matcher, &topics))
    };
    let found =
        tokio::join!(read(source, topics.keys().cloned().collect()), read(target, topics.values().cloned().collect()));
    let groups = match found {
        (Ok(at_source), Ok(at_target)) => &at_source & &at_target,
        // Without the source, each of those at the target may have moved on.
        (Err(_), Ok(at_target)) => at_target,
        (_, Err(error)) => {
            let detail = format!("the groups that the route does not select cannot be read: {error}");
            return Ok(vec![Condition::unknown(Code::GroupsUnselected, detail)]);
        }
    };
    if groups.is_empty() {
        return Ok(Vec::new());
    }
    let detail = format!(
        "the route does not select them, so they would continue at the old offsets that cluster {} has",
        settings.target
    );
    let update = if filter.exclude.is_empty() {
        command!("replisome route update {} --groups REGEX", route)
    } else {
        command!("replisome route update {} --no-exclude-groups", route)
    };
    Ok(vec![Condition::failed(Code::GroupsUnselected, detail, format!("to take them along: {update}")).about(groups)])
}

/// The route whose patterns select the groups of these topics. For rolling topics, that is the forward route.
fn syncing_route<'a>(state: &State, route: &RouteName, mut topics: impl Iterator<Item = &'a TopicName>) -> RouteName {
    let is_cancel = topics.all(|topic| state.rolling_role(route, topic) == Some(RollingRole::Reverse));
    match state.rolling_of(route) {
        Some((forward, _)) if is_cancel => forward.clone(),
        _ => route.clone(),
    }
}

/// The consumer groups of applications that have offsets in these topics, and that the patterns leave out.
fn unselected_readers(
    admin: &dyn ClusterAdmin,
    matcher: &NameMatcher,
    topics: &BTreeSet<TopicName>,
) -> Result<BTreeSet<String>, Error> {
    let consumers = admin.list_groups()?.into_iter().filter(|group| group.group_type == GroupType::Consumer);
    let names = consumers.map(|group| group.name).filter(|name| !name.starts_with(ROUTE_GROUP_PREFIX));
    let names = Vec::from_iter(BTreeSet::from_iter(names.filter(|name| matcher.selects(name) == Ok(false))));
    let mut readers = BTreeSet::new();
    for (name, offsets) in names.iter().zip(admin.offsets_of_groups(&names)?) {
        match offsets {
            Ok(offsets) if is_of_replisome(&offsets) => {}
            Ok(offsets) if offsets.iter().any(|(partition, _)| topics.contains(&partition.topic)) => {
                readers.insert(name.clone());
            }
            Err(error) if error.is_retryable() => return Err(error),
            // No route can have synced a group that it must not read.
            _ => {}
        }
    }
    Ok(readers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::topology::fixtures::{Table, name};

    #[test]
    fn the_patterns_of_the_forward_route_count_for_a_cancel() {
        let table = Table::rolling();
        for (route, topic, expected) in [("ba", "t", "ab"), ("ab", "t", "ab"), ("ba", "other", "ba")] {
            let topics = [name::<TopicName>(topic)];
            assert_eq!(syncing_route(table.state(), &name(route), topics.iter()).as_str(), expected);
        }
    }
}
