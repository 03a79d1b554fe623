//! Reads the topics and positions of one route from the table and the observations. Sends no requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::clock::now_ms;
use common::config::{ClusterConfig, Engine};
use common::ids::{Partition, Revision, RouteName, RoutePartition, TopicName};
use logs::compare::RouteCopies;
use tokio::time::Instant;

use super::authority::{Authority, is_copying, settled_ranges};
use super::read::Job;
use super::topic::WatchedTopic;
use super::window::{Gaps, Read, WindowPosition};
use crate::base::context::Context;
use crate::observed::Observations;
use crate::routes::lag::Lags;

/// The route in the table and in the observations.
pub(super) struct Route {
    pub name: RouteName,
    pub added: Revision,
    pub context: Context,
    pub inputs: Inputs,
}

/// What the task shares with others.
#[derive(Clone)]
pub(crate) struct Inputs {
    pub observations: Arc<Observations>,
    pub lags: Arc<Lags>,
}

pub(super) type Topics = BTreeMap<TopicName, WatchedTopic>;

impl Route {
    /// The source and the target; `None` if the route is gone.
    pub fn clusters(&self) -> Option<[ClusterConfig; 2]> {
        let config = self.context.log.read().route_config(&self.name)?;
        (config.offsets_since == self.added).then_some([config.source, config.target])
    }

    /// Gives each window its position. Forgets the topics that are switched, removed or created again.
    pub fn observe(&self, mut before: Topics, now: Instant) -> Topics {
        let now_ms = now_ms();
        let missing = self.context.missing();
        let Observations { positions, first_offsets, .. } = &*self.inputs.observations;
        let state = self.context.log.read();
        let mut topics = Topics::new();
        if state.routes().get(&self.name).is_none_or(|route| !route.is_in_service()) {
            return topics;
        }
        for (name, row) in state.active_topics(&self.name) {
            let Some(facts) = row.facts else { continue };
            let found_at = first_offsets.take(&self.name, name, facts.partitions).unwrap_or_default();
            let is_new = found_at.contains_key(&Partition(0));
            let copy_epoch = state.copy_epoch(&self.name, name, facts);
            let is_same = |topic: &WatchedTopic| topic.facts.ids() == facts.ids() && topic.copy_epoch == copy_epoch;
            let known = before.remove(name).filter(|topic| is_same(topic) && !is_new);
            let mut topic = known.unwrap_or_else(|| WatchedTopic::new(facts, copy_epoch, row.tombstones.clone()));
            topic.facts = facts;
            topic.noted.clone_from(&row.tombstones);
            for (id, partition_row) in state.partitions_of(&self.name, name) {
                let from = || {
                    let noted = partition_row
                        .checkpoint
                        .as_deref()
                        .map(|it| it.next_offset)
                        .or(partition_row.noted_offset.get());
                    found_at.get(&id.partition).copied().unwrap_or(noted).map(|offset| offset.0)
                };
                let window = topic.window(id.partition, now, now_ms, from);
                // A read compares the records that were settled when it began.
                if window.read.is_none() {
                    window.settled_until = settled_ranges(&state, id, row).map(|range| range.until).max().unwrap_or(0);
                    let has_settled_records = window.settled_until > window.compared_until;
                    window.is_copying = has_settled_records && is_copying(&state, id);
                    window.waits_for_recovery = has_settled_records && state.wait_for_stranded(id, row).is_some();
                }
                let Some(reached) = positions.of(id, partition_row) else { continue };
                let owner = partition_row.assignment.owner().filter(|(session, _)| !missing.contains(session));
                let is_current = owner.is_some_and(|owner| self.context.sessions.reports_lag(owner, id))
                    || self.inputs.lags.of(id).is_some_and(|lag| lag.current().is_some());
                let next = reached.next_offset.0;
                let end = if is_current { reached.source_end.get().map(|end| end.0) } else { None };
                window.observe(
                    WindowPosition {
                        next,
                        end,
                        gaps: reached.offset_syncs.map(|offset_syncs| Gaps::of(offset_syncs, next)),
                    },
                    now,
                );
            }
            topics.insert(name.clone(), topic);
        }
        topics
    }

    /// A mirror only reports stale keys, because it knows neither the other writers nor who uses its target.
    pub fn may_write(&self, id: &RoutePartition) -> bool {
        let is_leader_of_fleet = !self.context.config.is_mirror && self.context.log.has_lease();
        is_leader_of_fleet && is_copying(&self.context.log.read(), id)
    }

    /// Those of the partitions that are still in the table.
    pub fn jobs(&self, reads: &[(RoutePartition, Read)]) -> (Vec<RoutePartition>, Vec<Job>) {
        let state = self.context.log.read();
        let copies = RouteCopies::of(&state, &self.name);
        let job = |(id, read): &(RoutePartition, Read)| {
            let reached = self.inputs.observations.positions.of(id, state.partitions().get(id)?)?;
            let partition = copies.partition(id, reached.next_offset, reached.offset_syncs)?;
            let other_writers = copies.other_writers(&partition.target.topic);
            let settings = &state.routes().get(&self.name)?.settings;
            let copies_batches = settings.engine == Engine::Batches;
            let switched = settings.reverse_of.as_ref().and_then(|name| state.routes().get(name));
            let handed_over = switched.and_then(|route| route.handed_over(&partition.target.topic));
            let cursor = handed_over.and_then(|topic| topic.cursors.get(id.partition.0 as usize));
            let stranded_until = cursor.map_or(0, |cursor| cursor.end.unwrap_or(i64::MAX));
            let authority = Authority::of(&state, id, &partition)?;
            let job = Job {
                id: id.clone(),
                read: *read,
                authority,
                partition,
                other_writers,
                copies_batches,
                stranded_until,
            };
            Some((id.clone(), job))
        };
        reads.iter().filter_map(job).unzip()
    }
}
