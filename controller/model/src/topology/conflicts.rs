//! Finds flows that cannot run beside each other.
//!
//! - In a loop, a record returns to its source topic and is copied again without end. A loop is no conflict if all its
//!   routes add a provenance header, or if it is the two directions of a rolling topic.
//! - If two routes copy one topic to the same target topic, that contains each record twice.
//! - A topic that two routes write can have neither identical offsets nor a consistent point.
//!
//! In a conflict one topic waits: one that is not copied yet, otherwise that of the newest route.

use std::collections::BTreeSet;

use common::command;
use common::ids::{RouteName, TopicName};

use super::flow::Rank;
use super::{ClusterTopic, Flow, Topology};
use crate::table::{Phase, Route, provenance_paths};

impl Topology<'_> {
    /// Why a topic that an inspection has found must wait, with the remedy.
    pub fn reason_to_wait(&self, flow: &Flow) -> Option<String> {
        let with_remedy = |conflict| {
            let remove = command!("replisome topic remove --route {} {}", flow.route, flow.source.topic);
            format!("{conflict}; remove the topic from one of the routes: {remove}")
        };
        let conflict = self.conflict(flow).or_else(|| self.not_switched(flow)).or_else(|| self.offsets_conflict(flow));
        conflict.or_else(|| self.rolling_conflict(flow)).map(with_remedy).or_else(|| self.wrong_way(flow))
    }

    /// Describes the conflict of a flow with one that comes first.
    pub fn conflict(&self, flow: &Flow) -> Option<String> {
        let Flow { route, source, target, .. } = flow;
        if let Some(back) = self.return_path(flow) {
            let back = back.iter().map(RouteName::as_str).collect::<Vec<_>>().join(", then ");
            return Some(format!(
                "route {route} would copy topic {} back to cluster {}, where it comes from (route {back}), and each record \
                 would be copied without end (unless all these routes have --provenance header)",
                source.topic, target.cluster
            ));
        }
        let twin = self.readers_before(source, flow).into_iter().find(|other| other.target.is(target))?;
        let topic = &source.topic;
        Some(format!(
            "route {} already copies topic {topic} to the same target topic, which would contain each record twice",
            twin.route
        ))
    }

    /// Describes the conflict of a new flow with another writer of its target, if one of both needs it for itself.
    /// A paused writer counts, because it could never continue. A switch has checked its reverse route already.
    pub fn offsets_conflict(&self, flow: &Flow) -> Option<String> {
        if flow.has_started || flow.is_recovery {
            return None;
        }
        let other = self.writers(&flow.target).into_iter().find(|other| {
            let is_first = other.route != flow.route && (other.has_started || other.comes_before(flow));
            is_first
                && other.phase.is_active()
                && !other.is_parallel_to(flow)
                && flow.exclusive_by.or(other.exclusive_by).is_some()
        })?;
        if self.is_reverse(flow) {
            return None;
        }
        let (owner, flag) = [&other, flow].into_iter().find_map(|one| Some((&one.route, one.exclusive_by?)))?;
        Some(format!(
            "route {} already writes topic {} of cluster {}, and route {owner} has {flag}, which needs \
             the topic for itself",
            other.route, flow.target.topic, flow.target.cluster
        ))
    }

    /// Describes the conflict that a topic would cause if it were resumed now.
    pub fn conflict_of_resumed(&self, route: &RouteName, topic: &TopicName) -> Option<String> {
        let flow = self.flow(route, topic).filter(|flow| flow.phase != Phase::Leaving)?;
        self.conflict(&Flow { rank: Rank::RESUMED, ..flow })
    }

    /// Describes what would go wrong because the records of a topic take other ways than the patterns of the routes suggest: see
    /// `table/queries/provenance_paths.rs`.
    fn wrong_way(&self, flow: &Flow) -> Option<String> {
        let Flow { route, source, target, .. } = flow;
        let left_out = self.state.left_out(route)?;
        let copies_topic = |(name, other): &(&RouteName, &Route)| {
            other.settings.has_provenance()
                && self.expected_flow(name, &source.topic).is_some_and(|flow| flow.phase != Phase::Leaving)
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

    /// Describes what would go wrong if a reverse route started a topic that the opposite route has copied and not switched. Only a switch
    /// stores where the copies end, so a pause of that route does not suffice.
    fn not_switched(&self, flow: &Flow) -> Option<String> {
        let Flow { route, target, .. } = flow;
        if !flow.rank.is_waiting {
            return None;
        }
        let other = self.state.routes().get(route)?.settings.reverse_of.as_ref()?;
        let copies = self.flow(other, &target.topic).filter(|copies| copies.is_opposite_of(flow))?;
        (copies.phase.is_active() && !copies.rank.is_waiting && !self.is_rolling(&copies)).then(|| {
            format!("route {other} has copied topic {} and not switched it, so its copies would return", target.topic)
        })
    }

    /// The routes that bring a record back from a flow's target to its source.
    fn return_path(&self, flow: &Flow) -> Option<Vec<RouteName>> {
        let mut seen = BTreeSet::new();
        // The header stops a record only if each route adds to it, and each cluster has one name.
        let mut open = vec![(flow.target.clone(), Vec::new(), flow.has_provenance)];
        while let Some((place, path, has_header)) = open.pop() {
            for next in self.readers_before(&place, flow) {
                let mut path = path.clone();
                path.push(next.route.clone());
                let has_header = has_header && next.has_provenance && next.source.cluster == place.cluster;
                if next.target.is(&flow.source) {
                    if !has_header || next.target.cluster != flow.source.cluster {
                        return Some(path);
                    }
                } else if seen.insert((next.route.clone(), next.source.topic.clone(), has_header)) {
                    open.push((next.target, path, has_header));
                }
            }
        }
        None
    }

    /// The active flows that read a topic and come before `flow`.
    fn readers_before(&self, topic: &ClusterTopic, flow: &Flow) -> Vec<Flow> {
        let mut readers = self.readers(topic);
        readers.retain(|reader| {
            reader.phase.is_running() && reader.comes_before(flow) && !self.leaves_out_copies(reader, flow)
        });
        readers
    }
}
