//! Which ACLs and users the applications of a route need on the other cluster. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use common::config::{ClusterConfig, RouteSettings};
use common::ids::TopicName;
use kafka_core::client::acl::{Acl, AclIndex, Resource, ScramUser, WILDCARD, WILDCARD_PRINCIPAL};
use model::name_matcher::NameMatcher;

use crate::routes::readers::ROUTE_GROUP_PREFIX;

/// The topics and groups of a route, each with its name on the other cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    topics: BTreeMap<String, String>,
    groups: BTreeMap<String, String>,
    /// The group in which the route commits its offsets.
    route_group: String,
    unrelated: BTreeSet<String>,
}

impl Names {
    /// These topics, and the groups that the route selects among `groups` and among those that `acls` name.
    pub fn new<'a>(
        settings: &RouteSettings,
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
        groups: impl IntoIterator<Item = &'a String>,
        acls: impl IntoIterator<Item = &'a Acl>,
    ) -> Self {
        let matcher = settings.groups.as_ref().and_then(|filter| NameMatcher::new(filter).ok());
        let named =
            acls.into_iter().filter(|acl| acl.resource == Resource::Group && !acl.is_prefix && acl.name != WILDCARD);
        let selected = groups.into_iter().chain(named.map(|acl| &acl.name)).filter(|group| {
            !group.starts_with(ROUTE_GROUP_PREFIX)
                && **group != settings.group
                && matcher.as_ref().is_some_and(|matcher| matcher.selects(group) == Ok(true))
        });
        Self {
            topics: topics.map(|(topic, target)| (topic.to_string(), target.to_string())).collect(),
            groups: selected.map(|group| (group.clone(), group.clone())).collect(),
            route_group: settings.group.clone(),
            unrelated: BTreeSet::new(),
        }
    }

    /// Without `--groups`, the patterns match every name, and the route keeps only the groups that read its topics.
    pub fn with_readers(mut self, settings: &RouteSettings, is_reader: impl Fn(&str) -> bool) -> Self {
        if settings.has_unnamed_groups() {
            self.groups.retain(|group, _| is_reader(group));
        }
        self
    }

    /// The groups that are known to read only other topics need no ACLs at the target.
    pub fn with_unrelated(self, groups: impl Iterator<Item = String>) -> Self {
        Self { unrelated: groups.collect(), ..self }
    }

    pub fn groups(&self) -> impl Iterator<Item = &String> {
        self.groups.keys()
    }

    /// The same from the view of the other cluster.
    pub fn reversed(&self) -> Self {
        let topics = self.topics.iter().map(|(here, there)| (there.clone(), here.clone())).collect();
        Self { topics, ..self.clone() }
    }

    /// The ACLs for the other cluster, each with the ACL that it follows. A prefix stays one if the other name ends with this one. Other
    /// prefixes, and `*`, become ACLs of single topics and groups.
    pub fn translate<'a>(&self, acls: &'a BTreeSet<Acl>) -> BTreeMap<Acl, &'a Acl> {
        let mut translated = BTreeMap::new();
        for acl in acls {
            let names = match acl.resource {
                Resource::Topic => &self.topics,
                Resource::Group => &self.groups,
                Resource::TransactionalId => continue,
            };
            let first = if acl.is_prefix || acl.name != WILDCARD { acl.name.as_str() } else { "" };
            let names = names.range::<str, _>((Bound::Included(first), Bound::Unbounded));
            for (here, there) in names.take_while(|(name, _)| acl.applies_to(name)) {
                let copy = match there.strip_suffix(here.as_str()).filter(|_| acl.is_prefix) {
                    Some(start) => Acl { name: format!("{start}{}", acl.name), ..acl.clone() },
                    None => Acl { name: there.clone(), is_prefix: false, ..acl.clone() },
                };
                translated.insert(copy, acl);
            }
        }
        translated
    }

    /// The ACLs of the applications that have no equivalent `there`, each with the ACL that it follows. Besides those of the topics and
    /// groups, these are the ACLs of the same principals for other groups and for transactional ids.
    pub fn lacking<'a>(&self, here: &'a BTreeSet<Acl>, there: &BTreeSet<Acl>) -> BTreeMap<Acl, &'a Acl> {
        let mut needed = self.translate(here);
        let followed: BTreeSet<&Acl> = needed.values().copied().collect();
        let principals = principals(&followed);
        let others = here.iter().filter(|acl| {
            let is_own = acl.resource == Resource::Group
                && (acl.name.starts_with(ROUTE_GROUP_PREFIX) || acl.name == self.route_group);
            acl.resource != Resource::Topic
                && !is_own
                && !(acl.resource == Resource::Group && !acl.is_prefix && self.unrelated.contains(&acl.name))
                && !followed.contains(acl)
                && is_among(&acl.principal, &principals)
        });
        needed.extend(others.map(|acl| (acl.clone(), acl)));
        let there = AclIndex::of(there);
        needed.retain(|acl, _| !there.covers(acl));
        needed
    }

    /// The users that `there` lacks, except those whose ACLs show that they belong to other applications.
    pub fn lacking_users<'a>(
        &self,
        acls: &BTreeSet<Acl>,
        here: &'a BTreeSet<ScramUser>,
        there: &'a BTreeSet<ScramUser>,
    ) -> Vec<&'a ScramUser> {
        let may_use_route = self.user_filter(acls);
        here.difference(there).filter(|user| may_use_route(&user.name)).collect()
    }

    /// Returns whether a user may be an application of the route. One with ACLs only for other topics is not.
    pub fn user_filter<'a>(&'a self, acls: &'a BTreeSet<Acl>) -> impl Fn(&str) -> bool + 'a {
        let ours = principals(&self.translate(acls).into_values().collect());
        let all = principals(&acls.iter().collect());
        move |user: &str| {
            let principal = format!("User:{user}");
            is_among(&principal, &ours) || !all.contains(principal.as_str())
        }
    }
}

/// Whether an ACL is for the user with which the fleet logs in. That user needs other permissions on each cluster.
pub(crate) fn is_for_fleet(acl: &Acl, cluster: &ClusterConfig) -> bool {
    let user = cluster.properties.0.get("sasl.username");
    user.is_some_and(|user| acl.principal.strip_prefix("User:") == Some(user))
}

/// The principals to which the ACLs allow something.
fn principals<'a>(acls: &BTreeSet<&'a Acl>) -> BTreeSet<&'a str> {
    acls.iter().filter(|acl| acl.allows).map(|acl| acl.principal.as_str()).collect()
}

fn is_among(principal: &str, principals: &BTreeSet<&str>) -> bool {
    principals.contains(principal)
        || principals.contains(WILDCARD_PRINCIPAL)
        || principal == WILDCARD_PRINCIPAL && !principals.is_empty()
}

#[cfg(test)]
#[path = "permissions_test.rs"]
pub(crate) mod tests;
