//! What a route selects, by the table.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::config::{NameFilter, RouteSettings};
use common::ids::{RouteName, TopicName};

use super::cause::matching;
use crate::name_matcher::{BadPattern, NameMatcher};
use crate::pattern_syntax::{alternatives, from_glob, literal};
use crate::table::State;
use crate::topology::Topology;
use crate::topology::origins::Origins;

#[derive(Clone, Debug)]
pub struct Selection {
    pub route: RouteName,
    pub settings: RouteSettings,
    pub(super) topics: Patterns,
    pub(super) groups: Patterns,
    /// The topics of `topic add` that the source has never shown.
    pub unseen_topics: BTreeSet<TopicName>,
    removed_topics: BTreeSet<TopicName>,
}

/// The patterns for topics, or those for groups.
#[derive(Clone, Debug)]
pub(super) struct Patterns {
    pub filter: NameFilter,
    matcher: Option<NameMatcher>,
    /// The names that the route copies already.
    pub known: BTreeSet<String>,
    /// The patterns that a switch has taken from the opposite route. They were written for the other cluster.
    pub inherited: Vec<String>,
}

/// What the other routes do with the source of one.
pub struct Neighbours {
    pub(super) readers: Vec<Selection>,
    /// The routes in the opposite direction, each with its target topics.
    pub(super) opposite: Vec<(Selection, BTreeSet<TopicName>)>,
    pub(super) origins: Arc<Origins>,
}

impl Selection {
    /// The route need not exist, or have these settings yet.
    pub fn of(state: &State, route: &RouteName, settings: &RouteSettings) -> Self {
        let stored = state.routes().get(route);
        let mut topics = Patterns::new(settings.filter.clone());
        let mut groups = Patterns::new(settings.groups.clone().unwrap_or_default());
        let has_same_filter = stored.is_some_and(|stored| stored.settings.filter == settings.filter);
        let mut unseen_topics = BTreeSet::new();
        for (name, row) in state.staying_topics(route) {
            if has_same_filter || row.by_name || topics.selects(name.as_str()) {
                topics.known.insert(name.to_string());
            }
            if row.by_name && row.facts.is_none() && !row.is_switched() {
                unseen_topics.insert(name.clone());
            }
        }
        if let Some(opposite) = settings.reverse_of.as_ref().and_then(|name| state.routes().get(name)) {
            topics.inherited = opposite.settings.filter.include.clone();
            groups.inherited = opposite.settings.groups.clone().unwrap_or_default().include;
        }
        let removed_topics = stored.map(|stored| stored.removed_topics.clone()).unwrap_or_default();
        Self { route: route.clone(), settings: settings.clone(), topics, groups, unseen_topics, removed_topics }
    }

    pub fn with_synced_groups(mut self, groups: impl IntoIterator<Item = String>) -> Self {
        self.groups.known.extend(groups);
        self
    }

    /// Whether the table has a topic of the route, even a switched one.
    pub fn has_topics(&self) -> bool {
        !self.topics.known.is_empty()
    }

    /// The alternatives that only the source can judge. A usual route has none.
    pub fn unconfirmed(&self) -> Vec<String> {
        [&self.topics, &self.groups].into_iter().flat_map(Patterns::unconfirmed).collect()
    }

    /// The topics to request by name.
    pub fn named_topics(&self) -> BTreeSet<TopicName> {
        let names = self.topics.named().into_iter().filter_map(|name| TopicName::new(name).ok());
        let wanted = names.filter(|name| !name.is_internal() && !self.removed_topics.contains(name));
        wanted.chain(self.unseen_topics.iter().cloned()).collect()
    }

    pub fn named_groups(&self) -> BTreeSet<String> {
        self.groups.named()
    }

    /// Whether the topics of the target can explain a pattern, or decide about the state of a tool.
    pub fn needs_target(&self, listed: &BTreeSet<TopicName>) -> bool {
        let names = BTreeSet::from_iter(listed.iter().map(ToString::to_string));
        self.topics.unconfirmed().iter().any(|alternative| !has_match(alternative, &names))
            || listed.iter().any(|topic| self.guarded_target(topic).is_some())
    }

    pub(super) fn covers(&self, topic: &TopicName, target_topics: &BTreeSet<TopicName>) -> bool {
        if self.topics.known.contains(topic.as_str()) {
            return true;
        }
        self.topics.selects(topic.as_str())
            && !self.removed_topics.contains(topic)
            && self.guarded_target(topic).is_none_or(|target| !target_topics.contains(&target))
    }

    pub(super) fn may_carry(&self, topic: &TopicName) -> bool {
        self.settings.rename.is_none()
            && !self.removed_topics.contains(topic)
            && self.topics.matcher.as_ref().is_some_and(|matcher| matcher.may_carry(topic))
    }

    /// The target name of a new topic with the state of a tool. It is copied only if the target lacks it.
    fn guarded_target(&self, topic: &TopicName) -> Option<TopicName> {
        let matcher = self.topics.matcher.as_ref()?;
        if self.topics.known.contains(topic.as_str()) || !matcher.matches(topic) || matcher.always_matches(topic) {
            return None;
        }
        matcher.renamed(self.settings.rename.as_deref(), topic)
    }
}

impl Patterns {
    fn new(filter: NameFilter) -> Self {
        Self { matcher: NameMatcher::new(&filter).ok(), filter, known: BTreeSet::new(), inherited: Vec::new() }
    }

    pub fn selects(&self, name: &str) -> bool {
        self.matcher.as_ref().is_some_and(|matcher| matcher.selects(name) != Ok(false))
    }

    fn unconfirmed(&self) -> Vec<String> {
        let is_glob = |alternative: &String| from_glob(alternative).is_some();
        let included = self.filter.include.iter().flat_map(|pattern| alternatives(pattern));
        let excluded = self.filter.exclude.iter().flat_map(|pattern| alternatives(pattern));
        included.filter(|one| is_glob(one) || !has_match(one, &self.known)).chain(excluded.filter(is_glob)).collect()
    }

    fn named(&self) -> BTreeSet<String> {
        self.unconfirmed().iter().filter_map(|one| literal(one)).filter(|name| self.selects(name)).collect()
    }
}

impl Neighbours {
    pub fn of(state: &State, own: &Selection) -> Self {
        let RouteSettings { source, target, .. } = &own.settings;
        let aliases = Topology::of(state).aliases().remove(source).unwrap_or_default();
        let mut neighbours = Self { readers: Vec::new(), opposite: Vec::new(), origins: Origins::of(state) };
        for (name, route) in state.routes() {
            let settings = &route.settings;
            if *name == own.route || !route.is_in_service() {
                continue;
            }
            if settings.source == *source || aliases.contains(&settings.source) {
                neighbours.readers.push(Selection::of(state, name, settings));
            } else if settings.source == *target && settings.target == *source {
                let copies = route.sources.keys().cloned().collect();
                neighbours.opposite.push((Selection::of(state, name, settings), copies));
            }
        }
        neighbours
    }
}

/// Compiles no pattern that spells out one of the names.
pub(super) fn has_match(alternative: &str, names: &BTreeSet<String>) -> bool {
    literal(alternative).is_some_and(|name| names.contains(&name)) || matching(alternative, names).next().is_some()
}

/// The topics that a route copies because of its stored patterns, and that these patterns no longer match.
pub fn unmatched_topics(
    state: &State,
    route: &RouteName,
    filter: &NameFilter,
) -> Result<BTreeSet<TopicName>, BadPattern> {
    let Some(stored) = state.routes().get(route).filter(|route| route.settings.filter != *filter) else {
        return Ok(BTreeSet::new());
    };
    let matcher = NameMatcher::new(filter)?;
    let before = NameMatcher::new(&stored.settings.filter).ok();
    // It has come with its Kafka Streams application.
    let is_carried =
        |name: &TopicName| matcher.may_carry(name) && before.as_ref().is_some_and(|before| !before.matches(name));
    let topics = state
        .topics_of(route)
        .filter(|(name, topic)| !topic.by_name && !topic.is_leaving() && !matcher.matches(name) && !is_carried(name));
    Ok(topics.map(|(name, _)| name.clone()).collect())
}
