//! Which topics a route copies, under which names, and what a cluster says about them.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::ids::{TopicId, TopicName};
use common::reason::Reason;
use kafka_core::client::admin::{AuthorizedOperations, ClusterAdmin, TopicDescription};
use kafka_core::error::{Error, ErrorKind};
use model::topology::origins::is_named_after_target;

use super::streams::Search;
use super::view::RouteView;
use crate::clusters::{Cluster, streams_topics};

/// A topic of a cluster: `Ok(None)` if it does not exist.
pub type Described = Result<Option<TopicDescription>, Error>;

/// The topics that match the filter, the internal topics of their Kafka Streams applications, and the topics of the table,
/// except those that an operator removed.
pub(crate) struct Selected {
    /// With their target names.
    pub topics: BTreeMap<TopicName, TopicName>,
    /// Those that have to wait because of their names.
    pub misnamed: BTreeMap<TopicName, Reason>,
    /// Topics of the table that were never copied, and have turned out to be copies or the state of a tool.
    pub returning: Vec<TopicName>,
}

impl Selected {
    /// For an inspection. Of the groups that nobody has named, only those count that the route follows already.
    pub fn of_round(view: &RouteView, source: &Cluster) -> Result<Self, Error> {
        let listing = source.topics()?;
        let followed = view.settings.has_unnamed_groups().then_some(&view.synced.groups);
        let list = || Ok(source.groups()?.iter().cloned().collect());
        let read = |groups: &[String]| {
            Ok(source
                .offsets_of_groups(groups)?
                .into_iter()
                .map(|found| found.map(|offsets| offsets.to_vec()))
                .collect())
        };
        let search = search(view, source.streams_topics()?, followed);
        let internal = search.and_then(|search| search.run(|topic| is_selected(view, topic), list, read).ok());
        Self::with(view, listing, &internal.unwrap_or_default())
    }

    /// For a forecast.
    pub fn of(view: &RouteView, source: &dyn ClusterAdmin, listing: &BTreeMap<TopicName, u32>) -> Result<Self, Error> {
        let list = || Ok(source.list_groups()?.into_iter().map(|group| group.name).collect());
        let read = |groups: &[String]| source.offsets_of_groups(groups);
        let names = streams_topics(listing);
        let search = search(view, &names, None);
        let internal = search.and_then(|search| search.run(|topic| is_selected(view, topic), list, read).ok());
        Self::with(view, listing, &internal.unwrap_or_default())
    }

    fn with(
        view: &RouteView,
        listing: &BTreeMap<TopicName, u32>,
        internal: &BTreeSet<TopicName>,
    ) -> Result<Self, Error> {
        let matcher = view.matcher.as_ref().map_err(|error| Error::new(ErrorKind::Config, error))?;
        let candidates = BTreeSet::from_iter(matcher.candidates(listing).map(|(name, _)| name).chain(internal));
        let matched = candidates
            .into_iter()
            .filter(|name| !view.topics.contains_key(*name) && (is_selected(view, name) || internal.contains(*name)));
        let known = view.topics.iter().filter(|(_, topic)| !topic.is_leaving()).map(|(name, _)| name);
        let route = &view.route;
        let mut sources = view.sources.clone();
        let mut topics = BTreeMap::new();
        let mut misnamed = BTreeMap::new();
        let mut returning = Vec::new();
        for topic in known.chain(matched) {
            let known = view.topics.get(topic);
            let by_name = known.is_some_and(|known| known.by_name);
            let is_handed_over = |target| view.origins.is_handed_over(&view.settings, topic, target);
            let is_new = !by_name
                && !view.rolling.contains_key(topic)
                && known.is_none_or(|known| known.facts.is_none() && !is_handed_over(&known.target));
            if is_new && view.origins.excludes(&view.settings, topic) {
                returning.extend(known.map(|_| topic.clone()));
                continue;
            }
            let renamed = match known {
                Some(known) if !is_new => Some(known.target.clone()),
                _ => matcher.renamed(view.settings.rename.as_deref(), topic),
            };
            let target = known.map(|known| &known.target).or(renamed.as_ref()).unwrap_or(topic);
            topics.insert(topic.clone(), target.clone());
            let other = sources.entry(target.clone()).or_insert_with(|| topic.clone());
            let remove = || command!("replisome topic remove --route {} {}", route, topic);
            let text = if !by_name && let Err(undecided) = matcher.selects(topic.as_str()) {
                undecided.to_string()
            } else if other != topic {
                format!(
                    "topic {other} is already copied to target topic {target}; to aggregate them, add one route for \
                     each topic; otherwise remove one of the two, or choose another target topic: {}",
                    command!("replisome topic add --route {} {} --target NAME", route, topic)
                )
            } else if renamed.is_none() {
                format!(
                    "its name at the target would be too long or empty; leave the topic out: {}; to copy it under \
                     another name, then add it again: {}",
                    remove(),
                    command!("replisome topic add --route {} {} --target NAME", route, topic)
                )
            } else if is_new && is_named_after_target(&view.settings, topic) {
                format!(
                    "its name says that it is a copy from cluster {}, and its records would return there; to leave it out: {}; \
                     to copy it: {}",
                    view.settings.target,
                    remove(),
                    command!("replisome topic add --route {} {}", route, topic)
                )
            } else {
                continue;
            };
            misnamed.insert(topic.clone(), Reason::Waiting { text });
        }
        Ok(Self { topics, misnamed, returning })
    }
}

/// By the table and the patterns alone.
fn is_selected(view: &RouteView, topic: &TopicName) -> bool {
    match view.topics.get(topic) {
        Some(known) => !known.is_leaving(),
        None => {
            view.matcher.as_ref().is_ok_and(|matcher| matcher.matches(topic)) && !view.removed_topics.contains(topic)
        }
    }
}

fn search<'a>(
    view: &'a RouteView,
    names: &'a [TopicName],
    followed: Option<&'a BTreeSet<String>>,
) -> Option<Search<'a>> {
    let rivals = view.streams_rivals.as_ref()?;
    let matcher = view.matcher.as_ref().ok()?;
    let candidates = names.iter().filter(|topic| {
        matcher.may_carry(topic)
            && !view.topics.contains_key(*topic)
            && !view.removed_topics.contains(*topic)
            && !matcher.matches(topic)
    });
    Some(Search {
        route: &view.route,
        candidates: candidates.collect(),
        groups: view.settings.groups.as_ref()?,
        followed,
        rivals,
    })
}

/// Describes topics. If the cluster does not support that, uses its list of topics, which has no ids, and sets the flag.
pub fn describe<'a>(
    admin: &dyn ClusterAdmin,
    names: impl Iterator<Item = &'a TopicName>,
) -> Result<(BTreeMap<TopicName, Described>, bool), Error> {
    describe_with(names.cloned().collect(), |names| admin.describe_topics(names), || admin.topics())
}

/// Like `describe`, with the permissions of the client.
pub fn describe_with_permissions<'a>(
    admin: &dyn ClusterAdmin,
    names: impl Iterator<Item = &'a TopicName>,
) -> Result<BTreeMap<TopicName, Described>, Error> {
    let describe = |names: &[TopicName]| admin.describe_topics_with(names, AuthorizedOperations::Include);
    Ok(describe_with(names.cloned().collect(), describe, || admin.topics())?.0)
}

/// Like `describe`, with the responses of a round.
pub(crate) fn describe_shared<'a>(
    cluster: &Cluster,
    names: impl Iterator<Item = &'a TopicName>,
) -> Result<(BTreeMap<TopicName, Described>, bool), Error> {
    describe_with(names.cloned().collect(), |names| cluster.describe_topics(names), || cluster.topics().cloned())
}

fn describe_with(
    names: Vec<TopicName>,
    describe: impl FnOnce(&[TopicName]) -> Result<Vec<Result<TopicDescription, Error>>, Error>,
    list: impl FnOnce() -> Result<BTreeMap<TopicName, u32>, Error>,
) -> Result<(BTreeMap<TopicName, Described>, bool), Error> {
    if names.is_empty() {
        return Ok((BTreeMap::new(), false));
    }
    match describe(&names) {
        Ok(described) => {
            let found = described.into_iter().map(|found| match found {
                Ok(description) => Ok(Some(description)),
                Err(error) if error.kind == ErrorKind::UnknownTopic => Ok(None),
                Err(error) => Err(error),
            });
            Ok((names.into_iter().zip(found).collect(), false))
        }
        Err(error) if error.kind == ErrorKind::Unsupported => {
            let listing = list()?;
            let found = |name: &TopicName| {
                let partitions = *listing.get(name)?;
                Some(TopicDescription {
                    id: TopicId::NONE,
                    partitions,
                    replication_factor: None,
                    may_read: true,
                    may_write: true,
                    reports_authorized_operations: false,
                    leader_racks: Default::default(),
                })
            };
            Ok((names.into_iter().map(|name| (name.clone(), Ok(found(&name)))).collect(), true))
        }
        Err(error) => Err(error),
    }
}

/// The tool of a topic that only a wildcard selects, and that was not copied before in either direction.
pub(crate) fn guarded_tool(view: &RouteView, topic: &TopicName) -> Option<&'static str> {
    let is_accepted = view.topics.get(topic).is_some_and(|known| known.by_name || known.facts.is_some());
    if is_accepted || view.originals.contains_key(topic) {
        return None;
    }
    view.matcher.as_ref().ok()?.tool_of_unnamed(topic)
}
