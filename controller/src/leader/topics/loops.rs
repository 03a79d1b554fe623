//! Finds loops between routes, in which a record returns to its source topic and is copied again without end. Also finds two
//! routes that copy a topic to the same target topic, which would contain each record twice. Pure.
//!
//! Compares the names of clusters and topics, and known topic ids, because two cluster names may mean the same Kafka cluster.
//! A loop is no conflict if all its routes add a provenance header.
//!
//! In a conflict one topic waits: one that is not copied yet, otherwise that of the newest route.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use common::ids::{ClusterName, Revision, RouteName, TopicId, TopicName};
use common::reason::Reason;

use super::filter::NameMatcher;
use super::origins::Origins;
use super::outcome::{Inspection, is_known};
use crate::state::command::{Finding, TopicReport};
use crate::state::{Route, State, Topic, provenance_paths};

/// A topic that a route copies or will copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Flow {
    /// The route.
    pub route: RouteName,
    /// In a conflict the flow with the greater rank waits.
    pub rank: Rank,
    /// The source topic.
    pub source: Place,
    /// The target topic.
    pub target: Place,
    /// Whether records get a provenance header.
    pub provenance: bool,
}

/// Whether the topic is not copied yet, then the age of its route.
pub type Rank = (bool, Revision);

/// The rank of a flow that an operator wants to add. Every existing flow comes first.
pub const ASKED_FOR: Rank = (true, Revision(u64::MAX));

/// A topic of a cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Place {
    /// Its name in the fleet.
    pub cluster: ClusterName,
    /// The topic.
    pub topic: TopicName,
    /// The topic id; nil if unknown.
    pub id: TopicId,
}

/// The flows of a table.
pub struct Flows<'a> {
    state: &'a State,
    origins: Origins,
    matchers: BTreeMap<&'a RouteName, OnceCell<Option<NameMatcher>>>,
}

impl Place {
    fn is(&self, other: &Self) -> bool {
        (self.cluster == other.cluster && self.topic == other.topic)
            || (self.id != TopicId::NONE && self.id == other.id)
    }
}

impl<'a> Flows<'a> {
    /// The flows of this table.
    pub fn of(state: &'a State) -> Self {
        let staying = state.routes().iter().filter(|(_, route)| !route.leaving);
        Self {
            state,
            origins: Origins::of(state),
            matchers: staying.map(|(name, _)| (name, OnceCell::new())).collect(),
        }
    }

    /// Describes the conflict of a flow with one that comes first.
    pub fn conflict(&self, flow: &Flow) -> Option<String> {
        let Flow { route, source, target, .. } = flow;
        if let Some(back) = self.way_back(flow) {
            let back = back.iter().map(RouteName::as_str).collect::<Vec<_>>().join(", then ");
            return Some(format!(
                "route {route} would copy topic {} back to cluster {}, where it comes from (route {back}), and each record \
                 would be copied without end (unless all these routes have --provenance header)",
                source.topic, target.cluster
            ));
        }
        let twin = self.from(source).find(|other| comes_first(other, flow) && other.target.is(target))?;
        let topic = &source.topic;
        Some(format!(
            "route {} already copies topic {topic} to the same target topic, which would contain each record twice",
            twin.route
        ))
    }

    /// Describes the conflict that a topic would cause if it were resumed now.
    pub fn conflict_of_resumed(&self, route: &RouteName, topic: &TopicName) -> Option<String> {
        let row = self.state.topics().get(&(route.clone(), topic.clone())).filter(|row| !row.leaving)?;
        let rank = (false, Revision(u64::MAX));
        self.conflict(&Flow { rank, ..flow(route, self.state.routes().get(route)?, topic, &row.target, Some(row)) })
    }

    /// Describes what would go wrong because the records of a topic take other ways than the patterns of the routes suggest: see
    /// `state/queries/provenance_paths.rs`.
    fn wrong_way(&self, flow: &Flow) -> Option<String> {
        let Flow { route, source, target, .. } = flow;
        let left_out = self.state.left_out(route)?;
        let copies_topic = |(name, other): &(&RouteName, &Route)| {
            other.settings.has_provenance() && self.flow_of(name, &source.topic).is_some()
        };
        let own = (&source.cluster, &target.cluster);
        let others =
            self.state.routes().iter().filter(copies_topic).map(|(_, other)| provenance_paths::hop(&other.settings));
        let needed = provenance_paths::left_out(&others.chain([own]).collect(), own);
        let origin = needed.symmetric_difference(&left_out).next()?;
        Some(format!(
            "records of cluster {origin} could {} cluster {}; give the same patterns and topics to all routes with --provenance \
             header that connect these clusters",
            if needed.contains(origin) { "arrive twice at" } else { "be missing at" },
            target.cluster
        ))
    }

    /// Describes what would go wrong if a way back started a topic that the opposite route has copied and not switched. Only a switch
    /// stores where the copies end, so a pause of that route does not suffice.
    fn not_switched(&self, flow: &Flow) -> Option<String> {
        let Flow { route, source, target, rank: (is_new, _), .. } = flow;
        let other = self.state.routes().get(route)?.settings.way_back_of.as_ref().filter(|_| *is_new)?;
        let row = self.state.topics().get(&(other.clone(), target.topic.clone()))?;
        let copies = self.flow_of(other, &target.topic).filter(|it| it.source.is(target) && it.target.is(source))?;
        let is_switched = row.switched || self.state.routes()[other].switched;
        (!is_switched && !copies.rank.0).then(|| {
            format!("route {other} has copied topic {} and not switched it, so its copies would return", target.topic)
        })
    }

    /// The routes that bring a record back from a flow's target to its source.
    fn way_back(&self, flow: &Flow) -> Option<Vec<RouteName>> {
        let mut seen = BTreeSet::new();
        // The header stops a record only if each route adds to it, and each cluster has one name.
        let mut open = vec![(flow.target.clone(), Vec::new(), flow.provenance)];
        while let Some((place, way, is_marked)) = open.pop() {
            for next in self.from(&place).filter(|next| comes_first(next, flow)) {
                let mut way = way.clone();
                way.push(next.route.clone());
                let is_marked = is_marked && next.provenance && next.source.cluster == place.cluster;
                if next.target.is(&flow.source) {
                    if !is_marked || next.target.cluster != flow.source.cluster {
                        return Some(way);
                    }
                } else if seen.insert((next.route.clone(), next.source.topic.clone(), is_marked)) {
                    open.push((next.target, way, is_marked));
                }
            }
        }
        None
    }

    /// The flows that read a topic, except paused ones.
    fn from<'p>(&'p self, place: &'p Place) -> impl Iterator<Item = Flow> + 'p {
        let may_read = |(name, route): &(&RouteName, &Route)| {
            let row = self.state.topics().get(&((*name).clone(), place.topic.clone()));
            !route.paused && row.map_or(route.settings.source == place.cluster, |row| !row.paused)
        };
        let flows =
            self.state.routes().iter().filter(may_read).filter_map(|(name, _)| self.flow_of(name, &place.topic));
        flows.filter(|flow| flow.source.is(place))
    }

    /// The flow of a topic that a route copies or will copy.
    fn flow_of(&self, name: &RouteName, topic: &TopicName) -> Option<Flow> {
        let (matcher, route) = (self.matchers.get(name)?, &self.state.routes()[name]);
        if let Some(row) = self.state.topics().get(&(name.clone(), topic.clone())) {
            return (!row.leaving).then(|| flow(name, route, topic, &row.target, Some(row)));
        }
        let matcher = matcher.get_or_init(|| NameMatcher::new(&route.settings.filter).ok()).as_ref()?;
        if route.removed_topics.contains(topic)
            || !matcher.matches(topic)
            || self.origins.returns(&route.settings, topic)
        {
            return None;
        }
        Some(flow(name, route, topic, &matcher.renamed(route.settings.rename.as_deref(), topic)?, None))
    }
}

/// Makes topics wait that conflict with another route. `is_thorough` includes topics without news: two routes that were added at
/// the same time did not know of each other.
pub(super) fn hold_back(state: &State, route: &RouteName, inspection: &mut Inspection, is_thorough: bool) {
    let Some(row) = state.routes().get(route) else { return };
    let flows = Flows::of(state);
    let known = |topic: &TopicName| state.topics().get(&(route.clone(), topic.clone()));
    for report in &mut inspection.reports {
        let Finding::Ready { facts, .. } = &report.finding else { continue };
        let mut flow = flow(route, row, &report.topic, &report.target, known(&report.topic));
        (flow.source.id, flow.target.id) = facts.ids();
        if let Some(finding) = waits(&flows, &flow) {
            report.finding = finding;
            inspection.stop.insert(report.topic.clone());
        }
    }
    if is_thorough {
        let reported: BTreeSet<&TopicName> = inspection.reports.iter().map(|report| &report.topic).collect();
        let is_copied =
            |topic: &Topic| topic.facts.is_some() && topic.waiting.is_none() && !topic.leaving && !topic.paused;
        let running = state.topics_of(route).filter(|(name, topic)| is_copied(topic) && !reported.contains(name));
        let conflicts: Vec<TopicReport> = running
            .filter_map(|(name, topic)| {
                let flow = flow(route, row, name, &topic.target, Some(topic));
                Some(TopicReport {
                    route: route.clone(),
                    incarnation: row.incarnation,
                    seen: state.revision(),
                    topic: name.clone(),
                    target: topic.target.clone(),
                    finding: waits(&flows, &flow)?,
                })
            })
            .collect();
        inspection.stop.extend(conflicts.iter().map(|report| report.topic.clone()));
        inspection.reports.extend(conflicts);
    }
    inspection.reports.retain(|report| !is_known(known(&report.topic), &report.finding));
}

fn waits(flows: &Flows<'_>, flow: &Flow) -> Option<Finding> {
    let Flow { route, source: Place { topic, .. }, .. } = flow;
    let with_fix = |conflict| {
        format!("{conflict}; remove the topic from one of the routes: `replisome topic remove --route {route} {topic}`")
    };
    let text =
        flows.conflict(flow).or_else(|| flows.not_switched(flow)).map(with_fix).or_else(|| flows.wrong_way(flow))?;
    Some(Finding::Waiting(Reason::Waiting { text }))
}

fn comes_first(other: &Flow, flow: &Flow) -> bool {
    other.route != flow.route && other.rank < flow.rank
}

/// The flow of a topic on a route.
fn flow(name: &RouteName, route: &Route, topic: &TopicName, target: &TopicName, row: Option<&Topic>) -> Flow {
    let ids = row.and_then(|row| row.facts).map_or((TopicId::NONE, TopicId::NONE), |facts| facts.ids());
    let is_running = row.is_some_and(|row| row.facts.is_some() && row.waiting.is_none());
    let place =
        |cluster: &ClusterName, topic: &TopicName, id| Place { cluster: cluster.clone(), topic: topic.clone(), id };
    Flow {
        route: name.clone(),
        rank: (!is_running, route.offsets_since),
        source: place(&route.settings.source, topic, ids.0),
        target: place(&route.settings.target, target, ids.1),
        provenance: route.settings.has_provenance(),
    }
}

#[cfg(test)]
#[path = "loops_test.rs"]
mod tests;
