//! Finds the groups that a switch would leave without their offsets, because the route neither keeps nor excludes them.
//!
//! An exclusion is consent. But a reverse route inherits it, so a group that was excluded after it had moved still has
//! the offsets from before that move at its first cluster. A switch back warns of that.

use std::collections::BTreeSet;

use common::by_side::BySide;
use common::command;
use common::config::Engine;
use common::ids::{RouteName, TopicName};
use common::protection::Protection;
use model::condition::{Code, Condition};
use model::name_matcher::{NameMatcher, pattern_of};
use model::table::{RollingRole, Route, State, SwitchPlan};

use super::exclude_groups;
use crate::base::lookup;
use crate::clusters::probes::TIMEOUT;
use crate::driver::scope::{CheckOutput, CheckScope, Purpose};
use crate::routes::readers::{self, ReplicatorGroups};
use crate::routes::topics::copied::is_comparable;

const CODE: Code = Code::GroupsUnselected;

pub(crate) async fn check(scope: &CheckScope) -> CheckOutput {
    let whole = SwitchPlan::whole(scope.route.clone());
    let plan = match &scope.purpose {
        Purpose::Switch(plan) => plan,
        Purpose::Status { .. }
            if scope.settings.has_unnamed_groups() || scope.checker.handle.state().is_feed(&scope.route) =>
        {
            return Ok(vec![Condition::cleared(CODE)]);
        }
        // An operator waits for the end of a failure.
        Purpose::Status { is_thorough } if is_comparable(scope) && (*is_thorough || scope.failed.contains(&CODE)) => {
            &whole
        }
        Purpose::Status { .. } | Purpose::Plan => return Ok(Vec::new()),
    };
    let mut conditions = find(scope, plan).await?;
    if plan.is_whole() && plan.is_planned() && conditions.iter().all(|condition| condition.code != CODE) {
        conditions.push(Condition::cleared(CODE));
    }
    Ok(conditions)
}

async fn find(scope: &CheckScope, plan: &SwitchPlan) -> CheckOutput {
    let CheckScope { checker, route, settings, .. } = scope;
    let BySide { source, target } = scope.clusters.clone();
    let mut topics = scope.topics.clone();
    let is_reverse = settings.reverse_of.is_some();
    // No group moves at the start of a rolling switch, and a failover must not wait for the source.
    if plan.starts_rolling() || plan.is_failover() && !is_reverse {
        return Ok(Vec::new());
    }
    topics.retain(|topic, _| plan.covers(topic));
    let handle = &checker.handle;
    let name = syncing_route(&handle.state(), route, topics.keys());
    let route = lookup::route(&handle.state(), &name)?.clone();
    let filter = route.settings.groups.clone().unwrap_or_default();
    let has_old_offsets = is_reverse && !filter.exclude.is_empty();
    if route.settings.declines(Protection::Groups) || route.settings.has_unnamed_groups() && !has_old_offsets {
        return Ok(Vec::new());
    }
    let matcher = NameMatcher::new(&filter)?;
    let replicators = ReplicatorGroups::around(&handle.state(), settings);
    let is_left_out = {
        let matcher = matcher.clone();
        move |group: &str| {
            matcher.selects(group) == Ok(false)
                && (is_reverse || !matcher.excludes(group))
                && !replicators.contains(group)
        }
    };
    let read = |cluster, topics: BTreeSet<TopicName>| {
        let is_left_out = is_left_out.clone();
        checker.probes.send(cluster, TIMEOUT, move |admin| {
            let readers =
                readers::read(admin, &is_left_out)?.into_iter().filter(|(_, read)| !read.is_disjoint(&topics));
            Ok(BTreeSet::from_iter(readers.map(|(group, _)| group)))
        })
    };
    let at_target =
        async { if is_reverse { read(target, topics.values().cloned().collect()).await } else { Ok(BTreeSet::new()) } };
    let (at_source, at_target) = tokio::join!(read(source, topics.keys().cloned().collect()), at_target);
    let at_target = at_target.unwrap_or_default();
    let at_source = match at_source {
        Ok(groups) => groups,
        // Without the source, each of those at the target may have moved on.
        Err(_) if plan.is_failover() => at_target.clone(),
        Err(error) => {
            let detail = format!("the groups that the route does not keep cannot be read: {error}");
            if error.is_retryable() {
                return Ok(vec![Condition::unknown(CODE, detail)]);
            }
            let decline = command!("replisome route update {} --no-groups", name);
            return Ok(vec![Condition::failed(CODE, detail, format!("to keep none: {decline}"))]);
        }
    };
    let (mut excluded, forgotten): (Vec<_>, Vec<_>) = at_source.into_iter().partition(|group| matcher.excludes(group));
    excluded.retain(|group| at_target.contains(group));
    let mut conditions = Vec::new();
    if !forgotten.is_empty() {
        let detail = "the route does not keep them, so they would skip or repeat records at the target";
        conditions.push(Condition::failed(CODE, detail, remedy(&name, &route, &forgotten)).about(forgotten));
    }
    if !excluded.is_empty() {
        let detail = format!(
            "the route excludes them, so they would continue at the old offsets that cluster {} has",
            settings.target
        );
        let remedy = format!("to take them along: {}", command!("replisome route update {} --no-exclude-groups", name));
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, remedy).about(excluded));
    }
    Ok(conditions)
}

/// Each flag replaces its whole list.
fn remedy(name: &RouteName, route: &Route, groups: &[String]) -> String {
    let settings = &route.settings;
    let present = settings.groups.iter().flat_map(|filter| filter.include.clone());
    let keep = command!("replisome route update {}", name)
        .with("--engine", (settings.engine == Engine::Records).then_some("batches"))
        .with("--groups", present.chain([pattern_of(groups)]));
    let leave = match settings.groups {
        Some(_) => exclude_groups(name, route, groups),
        None => command!("replisome route update {} --no-groups", name),
    };
    format!("to take them along: {keep}; to leave them behind: {leave}")
}

/// The route whose patterns select the groups of these topics. For rolling topics, that is the forward route.
fn syncing_route<'a>(state: &State, route: &RouteName, mut topics: impl Iterator<Item = &'a TopicName>) -> RouteName {
    let is_cancel = topics.all(|topic| state.rolling_role(route, topic) == Some(RollingRole::Reverse));
    match state.rolling_of(route) {
        Some((forward, _)) if is_cancel => forward.clone(),
        _ => route.clone(),
    }
}
