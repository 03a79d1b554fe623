//! Proposes the outcome of an inspection to the table, and logs it.

use std::collections::BTreeSet;

use common::ids::{Revision, RouteName, RoutePartition, TopicName};
use futures_util::future::try_join_all;
use model::table::command::{Finding, TopicReport};
use model::table::{AssignmentState, Cause, Command, Effect, Move, Outcome, PartitionRow, State, Step};
use tracing::{info, warn};

use crate::base::context::Context;
use crate::base::entries::entries;
use crate::base::tasks::End;
use crate::routes::topics::outcome::Inspection;

/// How many commands of one route are proposed at a time. It leaves room in the queue for other tasks.
const PROPOSALS_MAX: usize = 64;

pub(crate) async fn report(
    context: &Context,
    route: &RouteName,
    incarnation: Revision,
    inspection: Inspection,
) -> Result<(), End> {
    let Inspection { reports, leader_racks, synced, mut events, warnings, stop, forget, is_complete, .. } = inspection;
    for event in &events {
        info!(%route, topic = event.topic.as_ref().map(tracing::field::display), "{}", event.text);
    }
    for event in &warnings {
        warn!(%route, topic = event.topic.as_ref().map(tracing::field::display), "{}", event.text);
    }
    events.extend(warnings);
    if !events.is_empty() {
        for entry in entries(events, |_| 1) {
            context.propose_or_log(Command::RecordEvents(entry)).await?;
        }
    }
    for TopicReport { topic, finding, .. } in &reports {
        match finding {
            Finding::Waiting(reason) => warn!(%route, %topic, %reason, "topic waits"),
            Finding::Ready { extra_partitions: Some(reason), .. } => {
                warn!(%route, %topic, %reason, "partitions beyond the target's wait");
            }
            Finding::Ready { extra_partitions: None, .. } => {}
        }
    }
    let mut all_committed = true;
    for entry in entries(reports, weight) {
        let outcome = context.propose_or_log(Command::ReportTopics(entry)).await?;
        all_committed &= outcome.is_some();
        if let Some(Outcome { effect: Effect::Batch { refused, .. }, .. }) = outcome {
            for refused in refused {
                warn!(%route, reason = %refused.rejection, "a report on a topic was refused");
            }
        }
    }
    let note = |(topic, racks)| Command::NoteLeaderRacks { route: route.clone(), topic, racks };
    propose_all(context, &Vec::from_iter(leader_racks.into_iter().map(note))).await?;
    let releases = releases(&context.log.read(), route, &stop);
    for entry in entries(releases, |_| 1) {
        context.propose_or_log(Command::Moves(entry)).await?;
    }
    for changes in entries(synced, |_| 1) {
        context.propose_or_log(Command::UpdateSynced { route: route.clone(), incarnation, changes }).await?;
    }
    let forget = Vec::from_iter(forget.into_iter().map(|topic| Command::ForgetTopic { route: route.clone(), topic }));
    propose_all(context, &forget).await?;
    let has_discovered_topics = context.log.read().routes().get(route).is_none_or(|route| route.has_discovered_topics);
    if is_complete && all_committed && !has_discovered_topics {
        context.propose_or_log(Command::SurveyRoute { route: route.clone(), incarnation }).await?;
    }
    Ok(())
}

/// Proposes commands that do not depend on each other.
pub(crate) async fn propose_all(context: &Context, commands: &[Command]) -> Result<(), End> {
    for chunk in commands.chunks(PROPOSALS_MAX) {
        // Raft combines waiting commands into one entry.
        let mut proposals = Vec::new();
        for command in chunk {
            proposals.push(context.propose_or_log(command.clone()));
        }
        try_join_all(proposals).await?;
    }
    Ok(())
}

/// Releases the partitions of these topics. The topics wait, so their partitions are not granted again.
fn releases(state: &State, route: &RouteName, topics: &BTreeSet<TopicName>) -> Vec<Move> {
    let release = |(partition, row): (&RoutePartition, &PartitionRow)| {
        let AssignmentState::Assigned { session: from, .. } = row.assignment else { return None };
        let step = Step::Release { from };
        Some(Move { partition: partition.clone(), planned_on: row.epoch, step, cause: Cause::Paused })
    };
    topics.iter().flat_map(|topic| state.partitions_of(route, topic)).filter_map(release).collect()
}

/// The size of a report in an entry of the log.
fn weight(report: &TopicReport) -> usize {
    match &report.finding {
        Finding::Ready { new_partitions, .. } => 1 + new_partitions.len(),
        Finding::Waiting(_) => 1,
    }
}
