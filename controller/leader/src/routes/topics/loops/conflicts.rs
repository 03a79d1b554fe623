//! Makes the topics of an inspection wait that conflict with another route: see `topology/conflicts.rs`. Pure.

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use common::reason::Reason;
use model::table::command::{Finding, TopicReport};
use model::table::{Phase, State};
use model::topology::{Flow, Topology};

use crate::routes::topics::outcome::{Inspection, is_known};

/// Makes topics wait that conflict with another route. `is_thorough` includes topics without news: two routes that were added at
/// the same time did not know of each other. Drops the topics that belong to the route's partner.
pub(crate) fn hold_back(state: &State, route: &RouteName, inspection: &mut Inspection, is_thorough: bool) {
    let Some(row) = state.routes().get(route) else { return };
    let topology = Topology::of(state);
    let known = |topic: &TopicName| state.topics().get(&(route.clone(), topic.clone()));
    inspection.reports.retain(|report| match report.finding {
        Finding::Ready { .. } | Finding::Waiting(Reason::TooFewPartitions { .. }) => {
            !topology.is_left_to_partner(&Flow::new(route, row, &report.topic, &report.target, None))
        }
        Finding::Waiting(_) => topology.one_way_writer(route, &report.topic).is_none(),
    });
    for report in &mut inspection.reports {
        let Finding::Ready { facts, .. } = &report.finding else { continue };
        let flow = Flow::new(route, row, &report.topic, &report.target, known(&report.topic)).with_ids(facts.ids());
        if let Some(finding) = waits(&topology, &flow) {
            report.finding = finding;
            inspection.stop.insert(report.topic.clone());
        }
    }
    if is_thorough {
        let reported: BTreeSet<&TopicName> = inspection.reports.iter().map(|report| &report.topic).collect();
        let running =
            state.topics_of(route).filter(|(name, topic)| topic.phase() == Phase::Copying && !reported.contains(name));
        let conflicts: Vec<TopicReport> = running
            .filter_map(|(name, topic)| {
                let flow = Flow::new(route, row, name, &topic.target, Some(topic));
                Some(TopicReport {
                    route: route.clone(),
                    incarnation: row.incarnation,
                    seen: state.revision(),
                    leader_racks: None,
                    topic: name.clone(),
                    target: topic.target.clone(),
                    finding: waits(&topology, &flow)?,
                })
            })
            .collect();
        inspection.stop.extend(conflicts.iter().map(|report| report.topic.clone()));
        inspection.reports.extend(conflicts);
    }
    inspection.reports.retain(|report| !is_known(known(&report.topic), &report.finding));
}

fn waits(topology: &Topology<'_>, flow: &Flow) -> Option<Finding> {
    topology.reason_to_wait(flow).map(|text| Finding::Waiting(Reason::Waiting { text }))
}

#[cfg(test)]
#[path = "conflicts_test.rs"]
mod tests;
