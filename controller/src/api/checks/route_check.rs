//! Checks with both clusters of a route whether applications can move. Without a response, a condition is unknown.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::{RouteName, TopicId, TopicName};
use common::plural::counted;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::Error;
use proto::v1;

use super::access::{Access, compare};
use super::deleted_records::{self, Depth};
use super::producer_ids::{self, ScratchTopic};
use super::{
    coverage, filters, marker_check, open_transactions, own_topics, reverse_access, rolling_start, schema_ids, schemas,
    settings_check, source_writes, standing, stranded, tombstones, unselected_groups,
};
use crate::api::base::errors::ApiError;
use crate::api::base::probes::TIMEOUT;
use crate::api::base::{Api, lookup, parse};
use crate::condition::{Code, Condition, ConditionState, merge_topics, refresh};
use crate::leader::topics::selection::{Described, describe};
use crate::leader::topics::view::originals;
use crate::state::{State, SwitchPlan};
use crate::switch::{Neighbours, reverse};
use crate::topology::Topology;

/// What the table knows of a route.
pub(super) struct RouteView {
    pub settings: RouteSettings,
    pub clusters: (ClusterConfig, ClusterConfig),
    /// The topics with their target names.
    pub topics: BTreeMap<TopicName, TopicName>,
    source_ids: BTreeMap<TopicName, TopicId>,
    target_ids: BTreeMap<TopicName, TopicId>,
}

/// `CheckRoute`, for dry runs. It adds what a switch finds out at its start, or after its pause.
pub async fn check(api: &Api, request: v1::CheckRouteRequest) -> Result<v1::CheckRouteReply, ApiError> {
    let route: RouteName = parse::name(&request.name)?;
    let back = parse::filter(&request.back)?.or_else(|| reverse::default_name(&request.name).parse().ok());
    let plan = SwitchPlan {
        topics: parse::names(&request.topics)?,
        back: back.unwrap_or_else(|| route.clone()),
        now: false,
        accepted: BTreeSet::new(),
        detached: false,
        rolling: request.rolling,
    };
    let of_dry_run = async {
        if plan.rolling {
            producer_ids::check(api, &route, ScratchTopic::Forbidden).await
        } else {
            source_writes::check(api, &route, &plan.topics).await.map(Vec::from_iter)
        }
    };
    let (mut fresh, of_dry_run) = tokio::try_join!(check_all(api, &route, &plan), of_dry_run)?;
    fresh.extend(of_dry_run);
    Ok(v1::CheckRouteReply { checks: with_earlier(api, route, &plan, fresh).await? })
}

/// The checks for a step of a switch.
pub async fn for_step(api: &Api, route: &RouteName, plan: &SwitchPlan) -> Result<Vec<v1::RouteCheck>, ApiError> {
    let fresh = check_all(api, route, plan).await?;
    with_earlier(api, route.clone(), plan, fresh).await
}

async fn check_all(api: &Api, route: &RouteName, plan: &SwitchPlan) -> Result<Vec<Condition>, ApiError> {
    let (of_clusters, of_records, of_topics, of_plan, of_groups, of_coverage, of_reverse, ()) = tokio::try_join!(
        check_clusters(api, route),
        check_records(api, route, &plan.topics),
        check_topics(api, route, &plan.topics),
        check_plan(api, route, plan),
        unselected_groups::check(api, route, plan),
        coverage::for_switch(api, route, plan),
        reverse_access::check(api, route, plan),
        filters::running::refresh(api, route)
    )?;
    Ok([of_clusters, of_coverage, of_topics, of_records, of_plan, of_groups, of_reverse].concat())
}

/// Adds what the leader's tasks have found.
async fn with_earlier(
    api: &Api,
    route: RouteName,
    plan: &SwitchPlan,
    mut fresh: Vec<Condition>,
) -> Result<Vec<v1::RouteCheck>, ApiError> {
    explain_outage_once(&mut fresh);
    let mut earlier = api.look(move |leading| standing::for_switch(leading, &leading.handle.state(), &route)).await?;
    earlier.retain(|condition| condition.covers_any(&plan.topics));
    let mut conditions = refresh(earlier, fresh);
    if plan.rolling {
        // Compacted topics do not move yet.
        conditions.retain(|one| !matches!(one.code, Code::StaleKeys | Code::KeysNotCompared | Code::TombstonesAtRisk));
    }
    Ok(merge_topics(conditions).iter().filter_map(Condition::check).collect())
}

/// Whether the route and its neighbours allow this kind of switch.
pub async fn check_plan(api: &Api, route: &RouteName, plan: &SwitchPlan) -> Result<Vec<Condition>, ApiError> {
    Ok(if plan.rolling {
        rolling_start::select(api, route, plan).await?.conditions
    } else {
        neighbours(api, route, &plan.topics).await?.conditions()
    })
}

/// Whether they are still the same clusters, and let the same applications in.
async fn check_clusters(api: &Api, route: &RouteName) -> Result<Vec<Condition>, ApiError> {
    let name = route.clone();
    let RouteView { settings, clusters, topics, source_ids, target_ids } =
        api.look(move |leading| RouteView::of(&leading.handle.state(), &name)).await??;
    let (source, target, access) = tokio::join!(
        identity(api, route, Code::SourceReplaced, clusters.0.clone(), source_ids),
        identity(api, route, Code::TargetReplaced, clusters.1.clone(), target_ids),
        Access::of_both(api, &settings, clusters)
    );
    let of_access = compare(&settings, &topics, &access);
    let leading = api.leading().await?;
    standing::remember(&leading, route, of_access.clone());
    Ok([source, target].into_iter().chain(of_access).collect())
}

/// Whether consumers get the same records at the target.
async fn check_records(api: &Api, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Vec<Condition>, ApiError> {
    let (stranded, deleted, transactions, tombstones, schema_ids) = tokio::try_join!(
        stranded::check(api, route),
        deleted_records::check(api, route, moving, Depth::Full),
        open_transactions::check(api, route, moving),
        tombstones::check(api, route, moving),
        schema_ids::check(api, route, moving)
    )?;
    Ok(stranded.into_iter().chain(deleted).chain(transactions).chain(tombstones).chain(schema_ids).collect())
}

/// What else is different about the topics of the target.
async fn check_topics(api: &Api, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Vec<Condition>, ApiError> {
    let (markers, settings, schemas, own) = tokio::try_join!(
        marker_check::check(api, route, moving),
        settings_check::check(api, route, moving),
        schemas::check(api, route, moving),
        own_topics::check(api, route, moving.is_empty())
    )?;
    let mut conditions = Vec::from_iter(markers.into_iter().chain(settings).chain(schemas).chain(own));
    if conditions.iter().all(|condition| condition.code != Code::TargetWider) {
        conditions.push(Condition::cleared(Code::TargetWider));
    }
    Ok(conditions)
}

/// The check of a cluster names the cause, and stops the switch. The target alone can show that it has deleted copies.
fn explain_outage_once(conditions: &mut Vec<Condition>) {
    let is_ok = |code: Code| conditions.iter().any(|one| one.code == code && one.state == ConditionState::Ok);
    let has_target = is_ok(Code::TargetReplaced);
    let has_both = has_target && is_ok(Code::SourceReplaced);
    conditions.retain(|condition| match condition.code {
        _ if condition.state != ConditionState::Unknown => true,
        Code::TargetKeepsLess
        | Code::RecordsBehind
        | Code::Coverage
        | Code::NoTopics
        | Code::TopicsDenied
        | Code::GroupsDenied
        | Code::ReverseDenied
        | Code::SettingsHidden
        | Code::StaleKeys
        | Code::TombstonesAtRisk
        | Code::WrongSchemaIds => has_both,
        Code::CopiesDeleted
        | Code::CopiesExpired
        | Code::ContentsUnreadable
        | Code::BlockingTransaction
        | Code::GroupsUnselected
        | Code::OwnTopics => has_target,
        _ => true,
    });
}

/// The other routes that a switch of these topics affects. `topics` is empty for the whole route.
pub async fn neighbours(api: &Api, route: &RouteName, topics: &BTreeSet<TopicName>) -> Result<Neighbours, ApiError> {
    let route = route.clone();
    let topics = topics.clone();
    api.look(move |leading| Neighbours::of(&Topology::of(&leading.handle.state()), &route, &topics)).await
}

impl RouteView {
    pub fn of(state: &State, route: &RouteName) -> Result<Self, ApiError> {
        let settings = lookup::route(state, route)?.settings.clone();
        let clusters = (lookup::cluster(state, &settings.source)?, lookup::cluster(state, &settings.target)?);
        let originals = originals(state, &settings);
        let mut topics = BTreeMap::new();
        let mut source_ids = BTreeMap::new();
        let mut target_ids = BTreeMap::new();
        let deleted = state.deleted_topics(route);
        for (name, topic) in state.switchable_topics(route).filter(|(name, _)| !deleted.contains(*name)) {
            topics.insert(name.clone(), topic.target.clone());
            source_ids.extend(topic.facts.map(|facts| (name.clone(), facts.source_topic_id)));
            let id = topic.facts.map(|facts| facts.target_topic_id).or_else(|| originals.get(name).copied());
            target_ids.extend(id.map(|id| (topic.target.clone(), id)));
        }
        // A reverse route has no topics in the table before both clusters have responded.
        if !lookup::route(state, route)?.surveyed && settings.rename.is_none() && !settings.filter.include.is_empty() {
            target_ids.extend(originals.into_iter().filter(|(name, _)| !topics.contains_key(name)));
        }
        Ok(Self { settings, clusters, topics, source_ids, target_ids })
    }
}

/// Whether a cluster still has the topics with these ids. The id of the cluster proves nothing: a rebuilt one can have the old id.
async fn identity(
    api: &Api,
    route: &RouteName,
    code: Code,
    cluster: ClusterConfig,
    known: BTreeMap<TopicName, TopicId>,
) -> Condition {
    let name = cluster.name.clone();
    let topics = known.clone();
    // The id is only requested so that a cluster without topics has to respond, too.
    let request = move |admin: &dyn ClusterAdmin| admin.cluster_id().and_then(|_| describe(admin, topics.keys()));
    let found = api.probes.send(cluster, TIMEOUT, request).await.and_then(|(found, _)| replaced(&known, found));
    let findings = match found {
        Ok(findings) => findings,
        Err(error) => {
            let error = if known.is_empty() { error } else { error.without_advice_on_settings() };
            return Condition::unknown(code, format_args!("cluster {name} cannot be checked: {error}"));
        }
    };
    let summary = match findings.len() {
        0 if known.values().any(|id| *id == TopicId::NONE) => {
            return Condition::ok(
                code,
                format_args!("cluster {name} has the route's topics, by their names: it has no topic ids"),
            );
        }
        0 => return Condition::ok(code, format_args!("cluster {name} has the topics that the route knew")),
        count if count == known.len() => {
            format!("cluster {name} has none of the topics that the route knew: it may have been rebuilt")
        }
        count => format!("cluster {name} has lost {} that the route knew", counted(count, "topic")),
    };
    let remedy =
        format!("each of these topics names its remedy: {}", command!("replisome topic list --route {}", route));
    Condition::failed(code, summary, remedy).about(findings)
}

/// The known topics that are missing or have another id.
fn replaced(known: &BTreeMap<TopicName, TopicId>, found: BTreeMap<TopicName, Described>) -> Result<Vec<String>, Error> {
    let mut findings = Vec::new();
    for (topic, found) in found {
        match found? {
            None => findings.push(format!("topic {topic} does not exist")),
            Some(found) if found.id.contradicts(known[&topic]) => {
                findings.push(format!("topic {topic} was created again"))
            }
            Some(_) => {}
        }
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_source_is_explained_once() {
        let unknown_codes = |source: Condition| {
            let mut conditions = vec![source, Condition::ok(Code::TargetReplaced, "the same")];
            conditions.extend([Code::TargetKeepsLess, Code::StaleKeys].map(|code| Condition::unknown(code, "timeout")));
            explain_outage_once(&mut conditions);
            conditions.retain(|one| one.state == ConditionState::Unknown);
            Vec::from_iter(conditions.into_iter().map(|one| one.code))
        };
        assert_eq!(unknown_codes(Condition::unknown(Code::SourceReplaced, "timeout")), [Code::SourceReplaced]);
        assert_eq!(
            unknown_codes(Condition::ok(Code::SourceReplaced, "the same")),
            [Code::TargetKeepsLess, Code::StaleKeys]
        );
    }
}
