//! Finds the internal topics of the Kafka Streams applications whose groups a route keeps. Blocks.
//!
//! Once the table has such a topic, it stays until an operator excludes or removes it. A failed request finds none, and
//! the next inspection tries again.

use std::collections::{BTreeMap, BTreeSet};

use common::config::{NameFilter, RouteSettings};
use common::ids::{ClusterName, RouteName, TopicName};
use common::streams::owner;
use kafka_core::client::admin::GroupOffsets;
use kafka_core::error::Error;
use model::name_matcher::NameMatcher;
use model::table::Route;

/// A route that can write topics with their source names to the same cluster.
#[derive(Clone, Debug)]
pub struct Rival {
    name: RouteName,
    filter: NameFilter,
    has_other_source: bool,
    has_unnamed_groups: bool,
}

/// What a route knows without a request.
pub(super) struct Search<'a> {
    pub route: &'a RouteName,
    /// The internal topics of the source that the route could add.
    pub candidates: Vec<&'a TopicName>,
    pub groups: &'a NameFilter,
    /// Set if the route keeps only these of the selected groups.
    pub followed: Option<&'a BTreeSet<String>>,
    pub rivals: &'a [Rival],
}

/// Whether a route adds internal topics. Under another name, an application would not find them.
pub(super) fn carries_topics(settings: &RouteSettings) -> bool {
    let has_only_switched_topics = settings.reverse_of.is_some() && settings.filter.include.is_empty();
    settings.groups.is_some() && settings.rename.is_none() && !has_only_switched_topics
}

impl Rival {
    /// For a route into the same cluster as one from `source`.
    pub(super) fn of(name: &RouteName, route: &Route, source: &ClusterName) -> Option<Self> {
        let settings = &route.settings;
        (settings.rename.is_none() && route.is_in_service()).then(|| Self {
            name: name.clone(),
            filter: settings.filter.clone(),
            has_other_source: settings.source != *source,
            has_unnamed_groups: settings.has_unnamed_groups(),
        })
    }

    /// Whether a route leaves an application alone that also reads topics of this one. Either this one takes its
    /// internal topics, or it has another source: the state of two applications must not be mixed.
    fn goes_before(&self, route: &RouteName) -> bool {
        self.has_other_source || self.name < *route && self.has_unnamed_groups
    }
}

impl Search<'_> {
    /// Sends no request unless a candidate can belong to a group of the route.
    pub fn run(
        mut self,
        is_copied: impl Fn(&TopicName) -> bool,
        list: impl FnOnce() -> Result<BTreeSet<String>, Error>,
        read: impl FnOnce(&[String]) -> Result<Vec<Result<GroupOffsets, Error>>, Error>,
    ) -> Result<BTreeSet<TopicName>, Error> {
        let Ok(matcher) = NameMatcher::new(self.groups) else { return Ok(BTreeSet::new()) };
        let followed = self.followed;
        let is_kept = |id: &str| matcher.selects(id) == Ok(true) && followed.is_none_or(|groups| groups.contains(id));
        self.candidates.retain(|topic| owner(topic.as_str(), is_kept).is_some());
        if self.candidates.is_empty() {
            return Ok(BTreeSet::new());
        }
        let others = self.rivals.iter().filter(|rival| rival.name != *self.route);
        let rivals = others.filter_map(|rival| Some((NameMatcher::new(&rival.filter).ok()?, rival)));
        let rivals = Vec::from_iter(rivals);
        self.candidates.retain(|topic| !rivals.iter().any(|(matcher, _)| matcher.matches(topic)));
        let listed = list()?;
        let mut topics = BTreeMap::<String, Vec<&TopicName>>::new();
        for topic in self.candidates {
            if let Some(id) = owner(topic.as_str(), |id| listed.contains(id)).filter(|id| is_kept(id)) {
                topics.entry(id.to_owned()).or_default().push(topic);
            }
        }
        if topics.is_empty() {
            return Ok(BTreeSet::new());
        }
        let offsets = read(&Vec::from_iter(topics.keys().cloned()))?;
        let mut found = BTreeSet::new();
        for (internal, offsets) in topics.into_values().zip(offsets) {
            let inputs = || offsets.iter().flatten().map(|(partition, _)| &partition.topic);
            let mut first = rivals.iter().filter(|(_, rival)| rival.goes_before(self.route));
            if inputs().any(&is_copied) && !first.any(|(matcher, _)| inputs().any(|topic| matcher.matches(topic))) {
                found.extend(internal.into_iter().cloned());
            }
        }
        Ok(found)
    }
}
