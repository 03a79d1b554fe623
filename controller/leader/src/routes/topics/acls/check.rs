//! Whether the target has the permissions, users and quotas that applications have at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::by_side::BySide;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::TopicName;
use common::plural::counted;
use common::protection::Protection;
use kafka_core::client::acl::{Acl, ScramUser};
use kafka_core::client::admin::{AccessWithoutAcls, ClusterAdmin};
use kafka_core::client::quota::{Quota, Quotas};
use kafka_core::error::{Error, ErrorKind};
use model::condition::{Code, Condition};
use model::coverage::SourceGroups;

use super::without_fence;
use crate::Checker;
use crate::clusters::probes::TIMEOUT;
use crate::driver::scope::{CheckScope, Purpose};
use crate::routes::readers;
use crate::routes::topics::acls::exposure::{Exposure, Readers};
use crate::routes::topics::acls::permissions::{Names, is_for_fleet};

pub(crate) async fn check(scope: &CheckScope) -> Vec<Condition> {
    let CheckScope { settings, topics, purpose, .. } = scope;
    if matches!(purpose, Purpose::Status { is_thorough: false }) {
        return Vec::new();
    }
    let access = &*Access::shared(scope).await;
    // The task `topics` adds its ACLs within seconds, or reports why it cannot.
    let notes = scope.checker.handle.topic_notes_of(&scope.route);
    let is_stuck = notes.conditions.iter().any(|condition| condition.code == Code::AclsNotSynced);
    let mut conditions = compare_at(if is_stuck { Moment::Now } else { Moment::AfterCopy }, settings, topics, access);
    if matches!(purpose, Purpose::Switch(_)) || is_stuck && matches!(purpose, Purpose::Plan) {
        conditions.push(exposed(settings, topics, access));
    }
    if matches!(purpose, Purpose::Switch(_)) {
        conditions.push(pending(settings, topics, access, &conditions));
    }
    conditions
}

/// What one cluster tells about access to it.
#[derive(Clone)]
pub struct Access {
    cluster: ClusterConfig,
    /// `None` without an authorizer. Those of the fence are left out.
    pub(super) acls: Result<Option<BTreeSet<Acl>>, Error>,
    users: Result<BTreeSet<ScramUser>, Error>,
    quotas: Result<Quotas, Error>,
    pub(super) may_allow_everyone: Result<bool, Error>,
    /// Only on request, and with their topics only for a route without `--groups`.
    groups: Result<SourceGroups, Error>,
}

/// What a route needs to know about the groups of its source.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
enum Groups {
    None,
    Names,
    WithTopics,
}

impl Groups {
    fn of(settings: &RouteSettings) -> Self {
        match settings.groups {
            None => Self::None,
            Some(_) if settings.has_unnamed_groups() => Self::WithTopics,
            Some(_) => Self::Names,
        }
    }
}

impl Access {
    /// Like `of_both`, but once for all checks.
    pub(super) async fn shared(scope: &CheckScope) -> Arc<BySide<Self>> {
        let CheckScope { checker, settings, clusters, .. } = scope;
        let key = (settings.source.clone(), settings.target.clone(), Groups::of(settings));
        scope.responses.get(key, Self::of_both(checker, settings, clusters.clone())).await
    }

    /// Reads from the source and the target at the same time.
    pub async fn of_both(
        checker: &Checker,
        settings: &RouteSettings,
        BySide { source, target }: BySide<ClusterConfig>,
    ) -> BySide<Self> {
        let (source, target) =
            tokio::join!(Self::of(checker, source, Groups::of(settings)), Self::of(checker, target, Groups::None));
        BySide { source, target }
    }

    async fn of(checker: &Checker, cluster: ClusterConfig, wanted: Groups) -> Self {
        let config = cluster.clone();
        let log = checker.handle.context.log.clone();
        let request = move |admin: &dyn ClusterAdmin| {
            let acls = without_fence::read(&*log, &config.name, admin);
            let has_acls = matches!(acls, Ok(Some(_)));
            let groups = if wanted != Groups::None && has_acls {
                readers::read(admin, |_| wanted == Groups::WithTopics)
            } else {
                Ok(SourceGroups::new())
            };
            let may_allow_everyone = if has_acls {
                admin.access_without_acls().map(AccessWithoutAcls::may_allow_everyone)
            } else {
                Ok(false)
            };
            Ok(Self {
                cluster: config,
                acls,
                may_allow_everyone,
                users: admin.scram_users(),
                quotas: admin.quotas(),
                groups,
            })
        };
        let response = checker.probes.send_coalesced(cluster.clone(), wanted, TIMEOUT, request).await;
        response.map(Arc::unwrap_or_clone).unwrap_or_else(|error| Self {
            cluster,
            acls: Err(error.clone()),
            users: Err(error.clone()),
            quotas: Err(error.clone()),
            may_allow_everyone: Err(error.clone()),
            groups: Err(error),
        })
    }

    /// A response of this cluster, or why there is none.
    fn response_of<'a, T>(&self, response: &'a Result<T, Error>) -> Result<&'a T, String> {
        response.as_ref().map_err(|error| match error.kind {
            // The check of the cluster has the details.
            ErrorKind::Unreachable => format!("no response from cluster {}", self.cluster.name),
            _ => format!("cluster {}: {error}", self.cluster.name),
        })
    }
}

/// What a switch waits for. `found` has the result of the comparison that leaves those ACLs out.
fn pending(
    settings: &RouteSettings,
    topics: &BTreeMap<TopicName, TopicName>,
    access: &BySide<Access>,
    found: &[Condition],
) -> Condition {
    let lacking =
        |all: &[Condition]| all.iter().find(|it| it.code == Code::AclsMissing).map(|it| it.scope.names.clone());
    let mut names = lacking(&compare_at(Moment::Now, settings, topics, access)).unwrap_or_default();
    let manual = lacking(found).unwrap_or_default();
    names.retain(|name| !manual.contains(name));
    if names.is_empty() {
        return Condition::cleared(Code::AclsPending);
    }
    let detail = format!("cluster {} lacks {} for a few seconds", settings.target, counted(names.len(), "ACL"));
    Condition::failed(Code::AclsPending, detail, "").about(names)
}

/// The checks of permissions, users and quotas, for these topics with their target names. An ACL that the route adds is not
/// missing.
pub fn forecast(
    settings: &RouteSettings,
    topics: &BTreeMap<TopicName, TopicName>,
    access: &BySide<Access>,
) -> Vec<Condition> {
    compare_at(Moment::AfterCopy, settings, topics, access)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    Now,
    AfterCopy,
}

fn compare_at(
    moment: Moment,
    settings: &RouteSettings,
    topics: &BTreeMap<TopicName, TopicName>,
    BySide { source, target }: &BySide<Access>,
) -> Vec<Condition> {
    let none = BTreeSet::new();
    let acls = source.acls.as_ref().ok().and_then(Option::as_ref).unwrap_or(&none);
    // Without the ACLs or the groups, more users count as needed, and the permissions are unknown.
    let groups = source.groups.as_ref().ok();
    let read_by = |group: &str| groups.and_then(|groups| groups.get(group)).into_iter().flatten();
    let is_reader = |group: &str| read_by(group).any(|topic| topics.contains_key(topic));
    let unrelated = groups.into_iter().flatten().filter(|(group, read)| !read.is_empty() && !is_reader(group));
    let names = Names::new(settings, topics.iter(), groups.into_iter().flat_map(SourceGroups::keys), acls)
        .with_readers(settings, is_reader)
        .with_unrelated(unrelated.map(|(group, _)| group.clone()));
    vec![
        lacking(moment, settings, &names, source, target).unwrap_or_else(|why| {
            Condition::unknown(Code::AclsMissing, format_args!("the target may lack permissions: {why}"))
        }),
        withdrawn(&names, source, target).unwrap_or_else(|why| {
            Condition::unknown(Code::AclsExtra, format_args!("the target may have withdrawn permissions: {why}"))
        }),
        users(&names, acls, source, target).unwrap_or_else(|why| {
            Condition::unknown(Code::UsersMissing, format_args!("the target may lack SCRAM users: {why}"))
        }),
        quotas(&names, acls, source, target).unwrap_or_else(|why| {
            Condition::unknown(Code::QuotasMissing, format_args!("the target may lack quotas: {why}"))
        }),
    ]
}

fn lacking(
    moment: Moment,
    settings: &RouteSettings,
    names: &Names,
    source: &Access,
    target: &Access,
) -> Result<Condition, String> {
    let code = Code::AclsMissing;
    let from = &source.cluster.name;
    let to = &target.cluster.name;
    let Some(there) = target.response_of(&target.acls)? else {
        return Ok(Condition::ok(code, format_args!("cluster {to} has no authorizer, and allows everything")));
    };
    let Some(here) = source.response_of(&source.acls)? else {
        return Err(format!(
            "cluster {to} has an authorizer and cluster {from} has none, so nothing tells what applications need"
        ));
    };
    source.response_of(&source.groups)?;
    let translated = names.translate(here);
    if translated.is_empty() {
        let summary =
            format_args!("cluster {from} has no ACLs for the route; super users and defaults are not compared");
        return Ok(Condition::ok(code, summary));
    }
    let copied = if settings.options.acls && settings.reverse_of.is_none() { translated } else { BTreeMap::new() };
    let (pending, manual): (Vec<Acl>, Vec<Acl>) =
        names.lacking(here, there).into_keys().partition(|acl| copied.contains_key(acl));
    let mut findings = Vec::from_iter(manual.iter().map(Acl::to_string));
    if moment == Moment::Now {
        findings.extend(pending.iter().map(|acl| format!("{acl} (the route adds it)")));
    }
    if findings.is_empty() {
        return Ok(Condition::ok(code, format_args!("cluster {to} has the ACLs of the applications")));
    }
    let summary =
        format!("cluster {to} lacks {} that applications have at cluster {from}", counted(findings.len(), "ACL"));
    let remedy = match (moment, pending.len()) {
        (_, 0) => "add them with kafka-acls; --acls on copies only those of the route's topics and groups".to_owned(),
        (Moment::AfterCopy, count) => format!("add them with kafka-acls; the route itself adds {count} more"),
        (Moment::Now, _) if manual.is_empty() => "wait until the route has added them".to_owned(),
        (Moment::Now, count) => format!("the route adds {count} of them; add the others with kafka-acls"),
    };
    Ok(Condition::failed(code, summary, remedy).about(findings))
}

fn withdrawn(names: &Names, source: &Access, target: &Access) -> Result<Condition, String> {
    let code = Code::AclsExtra;
    let from = &source.cluster.name;
    let to = &target.cluster.name;
    let Some(there) = target.response_of(&target.acls)? else {
        return Ok(Condition::ok(code, format_args!("cluster {to} has no ACLs")));
    };
    let Some(here) = source.response_of(&source.acls)? else {
        return Ok(Condition::ok(code, format_args!("cluster {from} has no ACLs to withdraw")));
    };
    source.response_of(&source.groups)?;
    let mut extra: BTreeSet<&Acl> = names.reversed().lacking(there, here).into_values().collect();
    extra.retain(|acl| !is_for_fleet(acl, &target.cluster));
    if extra.is_empty() {
        return Ok(Condition::ok(
            code,
            format_args!("cluster {to} gives the applications no other ACLs than cluster {from}"),
        ));
    }
    let summary =
        format!("cluster {to} has {} that cluster {from} has withdrawn or never had", counted(extra.len(), "ACL"));
    Ok(Condition::failed(code, summary, "unless they are intended, remove them with kafka-acls").about(extra))
}

/// A topic that was copied can lose its protection later. The original of a reverse route is as open as it always was.
fn exposed(settings: &RouteSettings, topics: &BTreeMap<TopicName, TopicName>, access: &BySide<Access>) -> Condition {
    let code = Code::TopicsExposed;
    let BySide { source, target } = access;
    let (here, there, may_allow_everyone) = match (&source.acls, &target.acls, &target.may_allow_everyone) {
        _ if settings.declines(Protection::Acls) => return Condition::cleared(code),
        (Ok(None), ..) => return Condition::cleared(code),
        (Ok(Some(here)), Ok(there), Ok(may_allow_everyone)) => {
            (here, there, BySide { source: true, target: *may_allow_everyone })
        }
        (Err(error), ..) | (_, Err(error), _) | (.., Err(error)) if error.is_retryable() => {
            return Condition::unknown(code, format_args!("the copies may have more readers: {error}"));
        }
        // `acls-missing` names the refusal.
        _ => return Condition::cleared(code),
    };
    let readers = Readers::new(settings, here, (&target.cluster, there.as_ref()), may_allow_everyone);
    let mut exposed =
        Vec::from_iter(topics.iter().filter_map(|(topic, name)| Some((topic, readers.exposure(topic, name)?))));
    if settings.reverse_of.is_some() {
        exposed.retain(|(_, exposure)| matches!(exposure, Exposure::Broad(_) | Exposure::Specific(_)));
    }
    let Some((_, first)) = exposed.first() else { return Condition::cleared(code) };
    let detail = format!("ACLs protect topics at the source, but {}", first.describe(&target.cluster.name));
    let remedy =
        "protect the copies with kafka-acls; if they need no such protection, update the route with --acls off";
    Condition::failed(code, detail, remedy).about(exposed.iter().map(|(topic, _)| topic))
}

fn users(names: &Names, acls: &BTreeSet<Acl>, source: &Access, target: &Access) -> Result<Condition, String> {
    let code = Code::UsersMissing;
    let from = &source.cluster.name;
    let to = &target.cluster.name;
    let here = source.response_of(&source.users)?;
    if here.is_empty() {
        return Ok(Condition::ok(code, format_args!("cluster {from} has no SCRAM users")));
    }
    let lacking = names.lacking_users(acls, here, target.response_of(&target.users)?);
    if lacking.is_empty() {
        return Ok(Condition::ok(code, format_args!("cluster {to} has the SCRAM users of the applications")));
    }
    let summary = format!("cluster {to} lacks {} of cluster {from}", counted(lacking.len(), "SCRAM user"));
    Ok(Condition::failed(code, summary, "create them with kafka-configs: Kafka does not tell their passwords")
        .about(lacking))
}

/// Values are not compared, because a quota holds for each broker, and clusters differ in size. Nothing is shown
/// for a source that has no quotas, or refuses to list them: most services do, and the permission is optional.
fn quotas(names: &Names, acls: &BTreeSet<Acl>, source: &Access, target: &Access) -> Result<Condition, String> {
    let code = Code::QuotasMissing;
    let from = &source.cluster.name;
    let to = &target.cluster.name;
    // `Other` includes INVALID_REQUEST.
    let refusals = [ErrorKind::ClusterDenied, ErrorKind::Unsupported, ErrorKind::Other];
    if source.quotas.as_ref().is_err_and(|error| refusals.contains(&error.kind)) {
        return Ok(Condition::cleared(code));
    }
    let may_use_route = names.user_filter(acls);
    let mut needed = source.response_of(&source.quotas)?.clone();
    // A limit on the connections of an address belongs to the network of its cluster.
    needed.retain(|quota, _| !quota.entity.contains_key("ip"));
    needed.retain(|quota, _| quota.user().is_none_or(&may_use_route) && !limits_fleet(quota, &source.cluster));
    if needed.is_empty() {
        return Ok(Condition::cleared(code));
    }
    let there = target.response_of(&target.quotas)?;
    needed.retain(|quota, _| !there.contains_key(quota));
    if needed.is_empty() {
        return Ok(Condition::ok(code, format_args!("cluster {to} has the quotas of the applications")));
    }
    let summary = format!("cluster {to} lacks {} of cluster {from}", counted(needed.len(), "quota"));
    let lacking = needed.iter().map(|(quota, value)| format!("{quota}={value}"));
    Ok(Condition::failed(code, summary, "set them with kafka-configs: no route copies quotas").about(lacking))
}

/// Whether a quota is for the fleet's own clients, which do not move.
fn limits_fleet(quota: &Quota, cluster: &ClusterConfig) -> bool {
    let property = |key: &str| cluster.properties.0.get(key).map(String::as_str);
    quota.user().is_some_and(|user| property("sasl.username") == Some(user))
        || quota.client_id() == Some(property("client.id").unwrap_or("replisome"))
}
