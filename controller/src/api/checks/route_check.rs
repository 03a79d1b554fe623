//! Checks with both clusters of a route whether applications can move. Without a response, a condition is unknown.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::{RouteName, TopicId, TopicName};
use common::plural::counted;
use kafka::client::admin::ClusterAdmin;
use kafka::error::Error;
use proto::v1;

use super::access::{Access, compare};
use super::{
    deleted_records, deleted_topics, marker_check, open_transactions, own_topics, schemas, settings_check, standing,
    stranded, tombstones,
};
use crate::api::base::errors::ApiError;
use crate::api::base::probes::TIMEOUT;
use crate::api::base::{Api, lookup, parse};
use crate::condition::{Code, Condition, ConditionState, merge_topics, refresh};
use crate::leader::topics::selection::{Described, describe};
use crate::leader::topics::view::originals;
use crate::state::State;
use crate::switch::Neighbours;
use crate::topology::Topology;

/// What the table knows of a route.
struct RouteView {
    settings: RouteSettings,
    clusters: (ClusterConfig, ClusterConfig),
    /// The topics with their target names.
    topics: BTreeMap<TopicName, TopicName>,
    source_ids: BTreeMap<TopicName, TopicId>,
    target_ids: BTreeMap<TopicName, TopicId>,
}

pub async fn check(api: &Api, asked: v1::CheckRouteRequest) -> Result<v1::CheckRouteReply, ApiError> {
    let route: RouteName = parse::name(&asked.name)?;
    let moving: BTreeSet<TopicName> = parse::names(&asked.topics)?;
    let of_routes = neighbours(api, &route, &moving).await?.conditions();
    let name = route.clone();
    let RouteView { settings, clusters, topics, source_ids, target_ids } =
        api.look(move |leading| RouteView::of(&leading.handle.state(), &name)).await??;
    let (source, target, deleted, tombstones, access, markers, of_topics, of_schemas, stranded, transactions, own) = tokio::join!(
        identity(api, &route, Code::SourceReplaced, clusters.0.clone(), source_ids),
        identity(api, &route, Code::TargetReplaced, clusters.1.clone(), target_ids),
        deleted_records::check(api, &route, &moving),
        tombstones::check(api, &route, &moving),
        Access::of_both(api, &settings, clusters),
        marker_check::check(api, &route, &moving),
        settings_check::check(api, &route, &moving),
        schemas::check(api, &route, &moving),
        stranded::check(api, &route),
        open_transactions::check(api, &route, &moving),
        own_topics::check(api, &route, moving.is_empty())
    );
    // The check of a cluster names the cause, and stops the switch. The target alone can show that it has deleted copies.
    let is_known = |condition: &Condition| condition.state != ConditionState::Unknown;
    let has_target = target.state == ConditionState::Ok;
    let has_both = has_target && source.state == ConditionState::Ok;
    let mut fresh = vec![source, target];
    fresh.extend(compare(&settings, &topics, &access));
    fresh.extend(stranded?);
    fresh.extend(markers?);
    let repeats_outage = |one: &Condition| {
        !has_both && !is_known(one) && [Code::TargetKeepsLess, Code::SettingsHidden].contains(&one.code)
    };
    fresh.extend(of_topics?.into_iter().filter(|condition| !repeats_outage(condition)));
    fresh.extend(of_schemas?);
    fresh.extend(
        deleted?.into_iter().chain(transactions?).chain(own?).filter(|condition| has_target || is_known(condition)),
    );
    fresh.extend(tombstones?.filter(|condition| has_both || is_known(condition)));
    fresh.extend(of_routes);
    let conditions = merge_topics(refresh(earlier(api, &route, &moving).await?, fresh));
    Ok(v1::CheckRouteReply { checks: conditions.iter().filter_map(Condition::check).collect() })
}

/// What inspections and earlier checks have found out about these topics. A failover has nothing else.
async fn earlier(api: &Api, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Vec<Condition>, ApiError> {
    let leading = api.leading().await?;
    let mut conditions = leading.handle.topic_notes().remove(route).unwrap_or_default().conditions;
    let checked = standing::of_last_checks(&leading, &leading.handle.state());
    conditions.extend(checked.into_iter().filter(|condition| condition.is_on_route(route)));
    conditions.extend(deleted_topics::of_route(&leading.handle.state(), &leading.handle, route));
    conditions.retain(|condition| condition.covers_any(moving));
    Ok(conditions)
}

/// The other routes that a switch of these topics affects. `topics` is empty for the whole route.
pub async fn neighbours(api: &Api, route: &RouteName, topics: &BTreeSet<TopicName>) -> Result<Neighbours, ApiError> {
    let route = route.clone();
    let topics = topics.clone();
    api.look(move |leading| Neighbours::of(&Topology::of(&leading.handle.state()), &route, &topics)).await
}

impl RouteView {
    fn of(state: &State, route: &RouteName) -> Result<Self, ApiError> {
        let settings = lookup::route(state, route)?.settings.clone();
        let clusters = (lookup::cluster(state, &settings.source)?, lookup::cluster(state, &settings.target)?);
        let originals = originals(state, &settings);
        let (mut topics, mut source_ids, mut target_ids) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let deleted = state.deleted_topics(route);
        for (name, topic) in state.switchable_topics(route).filter(|(name, _)| !deleted.contains(*name)) {
            topics.insert(name.clone(), topic.target.clone());
            source_ids.extend(topic.facts.map(|facts| (name.clone(), facts.source_topic_id)));
            let id = topic.facts.map(|facts| facts.target_topic_id).or_else(|| originals.get(name).copied());
            target_ids.extend(id.map(|id| (topic.target.clone(), id)));
        }
        // A reverse route has no topics in the table before both clusters have answered.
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
    let (name, topics) = (cluster.name.clone(), known.clone());
    // The id is only requested so that a cluster without topics has to answer, too.
    let question = move |admin: &dyn ClusterAdmin| admin.cluster_id().and_then(|_| describe(admin, topics.keys()));
    let found = api.probes.ask(cluster, TIMEOUT, question).await.and_then(|(found, _)| replaced(&known, found));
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
