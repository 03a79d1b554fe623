//! Asks both clusters of a route whether applications can move: are they the clusters that the route knew, and does the
//! target have the permissions and users of the source? A question without a response has the outcome "unknown".

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::{RouteName, TopicId, TopicName};
use common::plural::counted;
use kafka::client::acl::{Acl, ScramUser};
use kafka::client::admin::ClusterAdmin;
use kafka::error::Error;
use proto::v1::{self, CheckOutcome, RouteCheck};

use super::check_result::{failed, passed, unknown};
use super::{deleted_records, lookup, marker_check, schemas, settings_check, stranded, tombstones};
use crate::api::base::errors::ApiError;
use crate::api::base::probes::TIMEOUT;
use crate::api::base::{Api, parse};
use crate::leader::topics::permissions::{Names, is_for_fleet};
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

/// What one cluster tells about access to it.
pub struct Access {
    cluster: ClusterConfig,
    /// `None` without an authorizer.
    acls: Result<Option<BTreeSet<Acl>>, Error>,
    users: Result<BTreeSet<ScramUser>, Error>,
    /// Only on request.
    groups: Result<Vec<String>, Error>,
}

pub async fn check(api: &Api, asked: v1::CheckRouteRequest) -> Result<v1::CheckRouteReply, ApiError> {
    let route: RouteName = parse::name(&asked.name)?;
    let moving: BTreeSet<TopicName> = parse::names(&asked.topics)?;
    let of_routes = neighbours(api, &route, &moving).await?.checks();
    let name = route.clone();
    let RouteView { settings, clusters, topics, source_ids, target_ids } =
        api.look(move |leading| RouteView::of(&leading.handle.state(), &name)).await??;
    let (source, target, deleted, tombstones, access, markers, of_topics, of_schemas, stranded) = tokio::join!(
        identity(api, &route, "source", clusters.0.clone(), source_ids),
        identity(api, &route, "target", clusters.1.clone(), target_ids),
        deleted_records::check(api, &route, &moving, clusters.clone()),
        tombstones::check(api, &route, &moving),
        Access::of_both(api, &settings, clusters),
        marker_check::check(api, &route, &moving),
        settings_check::check(api, &route, &moving),
        schemas::check(api, &route, &moving),
        stranded::check(api, &route)
    );
    // The check of a cluster names the cause, and stops the switch. The target alone can show that it has deleted copies.
    let is_known = |check: &RouteCheck| check.outcome() != CheckOutcome::Unknown;
    let has_target = target.outcome() == CheckOutcome::Passed;
    let has_both = has_target && source.outcome() == CheckOutcome::Passed;
    let deleted = deleted?.into_iter().filter(|check| has_target || is_known(check));
    let of_contents = deleted.chain(tombstones?.filter(|check| has_both || is_known(check)));
    let checks = [source, target].into_iter().chain(compare(&settings, &topics, &access)).chain(stranded?);
    let checks = checks.chain(markers?).chain(of_topics?).chain(of_schemas?);
    Ok(v1::CheckRouteReply { checks: checks.chain(of_contents).chain(of_routes).collect() })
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
        for (name, topic) in state.topics_of(route).filter(|(_, topic)| !topic.leaving && !topic.switched) {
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
    subject: &str,
    cluster: ClusterConfig,
    known: BTreeMap<TopicName, TopicId>,
) -> RouteCheck {
    let (name, topics) = (cluster.name.clone(), known.clone());
    // The id is only requested so that a cluster without topics has to answer, too.
    let question = move |admin: &dyn ClusterAdmin| admin.cluster_id().and_then(|_| describe(admin, topics.keys()));
    let found = api.probes.ask(cluster, TIMEOUT, question).await.and_then(|(found, _)| replaced(&known, found));
    let findings = match found {
        Ok(findings) => findings,
        Err(error) => return unknown(subject, format_args!("cluster {name} cannot be checked: {error}")),
    };
    let summary = match findings.len() {
        0 if known.values().any(|id| *id == TopicId::NONE) => {
            return passed(
                subject,
                format_args!("cluster {name} has the route's topics, by their names: it has no topic ids"),
            );
        }
        0 => return passed(subject, format_args!("cluster {name} has the topics that the route knew")),
        count if count == known.len() => {
            format!("cluster {name} has none of the topics that the route knew: it may have been rebuilt")
        }
        count => format!("cluster {name} has lost {} that the route knew", counted(count, "topic")),
    };
    let remedy =
        format!("each of these topics names its remedy: {}", command!("replisome topic list --route {}", route));
    failed(subject, summary, findings, remedy)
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

impl Access {
    /// Asks the source and the target at the same time.
    pub async fn of_both(
        api: &Api,
        settings: &RouteSettings,
        (source, target): (ClusterConfig, ClusterConfig),
    ) -> (Self, Self) {
        tokio::join!(Self::of(api, source, settings.groups.is_some()), Self::of(api, target, false))
    }

    async fn of(api: &Api, cluster: ClusterConfig, with_groups: bool) -> Self {
        let question = move |admin: &dyn ClusterAdmin| {
            let acls = admin.acls();
            let has_acls = matches!(acls, Ok(Some(_)));
            Ok((acls, admin.scram_users(), if with_groups && has_acls { admin.groups() } else { Ok(Vec::new()) }))
        };
        let answer = api.probes.ask(cluster.clone(), TIMEOUT, question).await;
        let (acls, users, groups) = answer.unwrap_or_else(|error| (Err(error.clone()), Err(error.clone()), Err(error)));
        Self { cluster, acls, users, groups }
    }

    /// An answer of this cluster, or why there is none.
    fn told<'a, T>(&self, answer: &'a Result<T, Error>) -> Result<&'a T, String> {
        answer.as_ref().map_err(|error| format!("cluster {}: {error}", self.cluster.name))
    }
}

/// The checks of permissions and users, for these topics with their target names.
pub fn compare(
    settings: &RouteSettings,
    topics: &BTreeMap<TopicName, TopicName>,
    (source, target): &(Access, Access),
) -> [RouteCheck; 3] {
    let none = BTreeSet::new();
    let acls = source.acls.as_ref().ok().and_then(Option::as_ref).unwrap_or(&none);
    // Without the ACLs or the groups, more users count as needed, and the permissions are unknown.
    let names = Names::new(settings, topics.iter(), source.groups.as_deref().unwrap_or_default(), acls);
    [
        lacking(settings, &names, source, target)
            .unwrap_or_else(|why| unknown("permissions", format_args!("the target may lack permissions: {why}"))),
        withdrawn(&names, source, target).unwrap_or_else(|why| {
            unknown("withdrawn-permissions", format_args!("the target may have withdrawn permissions: {why}"))
        }),
        users(&names, acls, source, target)
            .unwrap_or_else(|why| unknown("users", format_args!("the target may lack SCRAM users: {why}"))),
    ]
}

fn lacking(settings: &RouteSettings, names: &Names, source: &Access, target: &Access) -> Result<RouteCheck, String> {
    let (subject, from, to) = ("permissions", &source.cluster.name, &target.cluster.name);
    let Some(there) = target.told(&target.acls)? else {
        return Ok(passed(subject, format_args!("cluster {to} has no authorizer, and allows everything")));
    };
    let Some(here) = source.told(&source.acls)? else {
        return Err(format!(
            "cluster {to} has an authorizer and cluster {from} has none, so nothing tells what applications need"
        ));
    };
    source.told(&source.groups)?;
    let translated = names.translate(here);
    if translated.is_empty() {
        let summary =
            format_args!("cluster {from} has no ACLs for the route; super users and defaults are not compared");
        return Ok(passed(subject, summary));
    }
    let copied = if settings.options.acls && settings.way_back_of.is_none() { translated } else { BTreeMap::new() };
    let finding =
        |acl: Acl| if copied.contains_key(&acl) { format!("{acl} (the route adds it)") } else { acl.to_string() };
    let findings: Vec<String> = names.lacking(here, there).into_keys().map(finding).collect();
    if findings.is_empty() {
        return Ok(passed(subject, format_args!("cluster {to} has the ACLs of the applications")));
    }
    let summary =
        format!("cluster {to} lacks {} that applications have at cluster {from}", counted(findings.len(), "ACL"));
    let remedy = "add them with kafka-acls; --acls on copies only those of the route's topics and groups";
    Ok(failed(subject, summary, findings, remedy))
}

fn withdrawn(names: &Names, source: &Access, target: &Access) -> Result<RouteCheck, String> {
    let (subject, from, to) = ("withdrawn-permissions", &source.cluster.name, &target.cluster.name);
    let Some(there) = target.told(&target.acls)? else {
        return Ok(passed(subject, format_args!("cluster {to} has no ACLs")));
    };
    let Some(here) = source.told(&source.acls)? else {
        return Ok(passed(subject, format_args!("cluster {from} has no ACLs to withdraw")));
    };
    source.told(&source.groups)?;
    let mut extra: BTreeSet<&Acl> = names.reversed().lacking(there, here).into_values().collect();
    extra.retain(|acl| !is_for_fleet(acl, &target.cluster));
    if extra.is_empty() {
        return Ok(passed(
            subject,
            format_args!("cluster {to} gives the applications no other ACLs than cluster {from}"),
        ));
    }
    let summary =
        format!("cluster {to} has {} that cluster {from} has withdrawn or never had", counted(extra.len(), "ACL"));
    Ok(failed(subject, summary, extra, "unless they are intended, remove them with kafka-acls"))
}

fn users(names: &Names, acls: &BTreeSet<Acl>, source: &Access, target: &Access) -> Result<RouteCheck, String> {
    let (subject, from, to) = ("users", &source.cluster.name, &target.cluster.name);
    let here = source.told(&source.users)?;
    if here.is_empty() {
        return Ok(passed(subject, format_args!("cluster {from} has no SCRAM users")));
    }
    let lacking = names.lacking_users(acls, here, target.told(&target.users)?);
    if lacking.is_empty() {
        return Ok(passed(subject, format_args!("cluster {to} has the SCRAM users of the applications")));
    }
    let summary = format!("cluster {to} lacks {} of cluster {from}", counted(lacking.len(), "SCRAM user"));
    Ok(failed(subject, summary, lacking, "create them with kafka-configs: Kafka does not tell their passwords"))
}
