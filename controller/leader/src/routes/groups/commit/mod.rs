//! Executes the decisions for the groups with one standby. Blocks.
//!
//! ```text
//!   decide ──> read the standby again ──> decide ──> confirm the topics ──> commit, delete
//! ```
//!
//! A sync commits nothing once the leader's lease has ended, but Kafka cannot fence a request that is already under
//! way.

pub(crate) mod hand_over;
pub(crate) mod recreated;
pub(crate) mod stop;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use common::by_side::BySide;
use common::ids::{TopicId, TopicName};
use common::reason::Side;
use kafka_core::client::admin::GroupOffsets;
use kafka_core::error::{Error, ErrorKind};
use tracing::{info, warn};

use super::decide::offsets::{CommitPlan, Commits, Rules};
use super::decide::{Context, Decision, Divergence};
use super::group::Group;
use super::group_types;
use super::memory::Offsets;
use super::read::reread_standby;
use super::shared::LockedTopics;
use super::status::{GroupState, Position, RereadReason};
use crate::clusters::Cluster;

pub(crate) struct Writer<'a> {
    pub context: &'a Context<'a>,
    pub clusters: BySide<&'a Cluster>,
    pub standby: Side,
}

pub(crate) struct Planned<'a> {
    group: &'a mut Group,
    rules: Rules,
    plan: CommitPlan,
}

impl Writer<'_> {
    pub fn plan<'g>(&self, groups: &'g mut [Group], shared: &mut LockedTopics<'_>) -> Result<Vec<Planned<'g>>, Error> {
        let context @ Context { view, requested, now, .. } = self.context;
        let is_meant = |group: &&mut Group| group.is_synced_by_route && group.standby_side() == self.standby;
        let mut groups = Vec::from_iter(groups.iter_mut().filter(is_meant));
        for group in &mut groups {
            if view.deletes && group.standby.is_some() {
                group.memory.deletions.watch(&group.status, *now);
            } else {
                group.memory.deletions.interrupt();
            }
        }
        // A commit must not replace a newer offset, and another route may have committed during this round.
        let may_change = |group: &Group| {
            group.status.is_shared()
                || requested.moves.contains_key(&group.status.name)
                || context.decide(group, true).plan.has_changes()
        };
        let outdated = groups.iter_mut().map(|group| &mut **group);
        let outdated = outdated.filter(|group| group.standby.is_some() && may_change(group));
        reread_standby(view, self.clusters[self.standby], self.standby, outdated.collect())?;
        let none = Offsets::new();
        for group in groups.iter_mut().filter(|group| group.status.is_shared()) {
            let current = group.standby.as_ref().map_or(&none, |standby| &standby.known);
            shared.restrict(&mut group.status, current, &mut group.memory.synced.at_standby);
        }
        let mut decisions = Vec::from_iter(groups.iter().map(|group| context.decide(group, true)));
        for index in self.with_unconfirmed_topics(&decisions)? {
            groups[index].memory.deletions.interrupt();
            decisions[index] = context.decide(groups[index], false);
        }
        Ok(groups.into_iter().zip(decisions).map(|(group, decision)| Planned::new(group, decision, *now)).collect())
    }

    pub fn execute(&self, mut planned: Vec<Planned<'_>>, shared: &mut LockedTopics<'_>) -> Result<(), Error> {
        self.commit(&mut planned, shared)?;
        self.delete(&mut planned);
        planned.iter_mut().for_each(Planned::set_state);
        Ok(())
    }

    /// Offsets also vanish or begin again with their topic. That must not reach the standby, which may be all that is left.
    /// Returns the indexes of the decisions that depend on such a topic.
    fn with_unconfirmed_topics(&self, decisions: &[Decision]) -> Result<Vec<usize>, Error> {
        let view = self.context.view;
        let home = self.standby.other();
        let topics_of = |Decision { plan, .. }: &Decision| {
            let partitions = plan.deletions.iter().chain(plan.commits.keys().filter(|_| plan.has_rewinds));
            BTreeSet::from_iter(
                partitions.filter_map(|partition| Some(view.counterpart(self.standby, partition)?.topic)),
            )
        };
        let topics = Vec::from_iter(BTreeSet::from_iter(decisions.iter().flat_map(topics_of)));
        let descriptions =
            BTreeMap::from_iter(topics.iter().zip(self.clusters[home].fresh().describe_topics(&topics)?));
        let is_confirmed = |one: &Decision| {
            let needs_id = !one.plan.deletions.is_empty() && one.rules.deletes == Commits::Known;
            let is_same = |topic: &TopicName| {
                let known = view.topic_id(home, topic);
                descriptions[topic].as_ref().is_ok_and(|found| {
                    if needs_id { found.id == known && known != TopicId::NONE } else { !found.id.contradicts(known) }
                })
            };
            topics_of(one).iter().all(is_same)
        };
        Ok((0..decisions.len()).filter(|index| !is_confirmed(&decisions[*index])).collect())
    }

    fn commit(&self, planned: &mut [Planned<'_>], shared: &mut LockedTopics<'_>) -> Result<(), Error> {
        for Planned { group, plan, .. } in planned.iter_mut() {
            group.memory.synced.record(&group.status.positions, &plan.current);
        }
        let mut pending = Vec::from_iter(planned.iter_mut().filter(|one| !one.plan.commits.is_empty()));
        let mut offsets = Vec::new();
        for one in &mut pending {
            offsets.push(GroupOffsets::from_iter(one.plan.commits.clone()));
            // Committing a presumed offset again does not make it known.
            let CommitPlan { commits, kept, .. } = &mut one.plan;
            commits.retain(|partition, _| !kept.contains(partition));
            one.group.memory.unconfirmed = commits.clone();
        }
        let commits = Vec::from_iter(pending.iter().map(|one| &one.group.status).zip(&offsets));
        let outcomes = group_types::commit(self.clusters[self.standby], &commits)?;
        for (one, outcome) in pending.into_iter().zip(outcomes) {
            match outcome {
                Ok(()) => self.on_commit(one, shared),
                Err(error) => one.on_failure(error),
            }
        }
        Ok(())
    }

    fn on_commit(&self, Planned { group, plan, rules, .. }: &mut Planned<'_>, shared: &mut LockedTopics<'_>) {
        let Group { status, memory, .. } = &mut **group;
        for position in &mut status.positions {
            let Some(offset) = plan.commits.get(&position.target) else { continue };
            match position.committed_at_target {
                Some(current) if current == offset.next_offset.0 => continue,
                Some(_) => memory.deletions.on_change(&position.target.topic, self.context.now),
                None => memory.deletions.on_use(self.context.now),
            }
            memory.activity[self.standby].on_sync();
            memory.has_run_at_standby = false;
            position.committed_at_target = Some(offset.next_offset.0);
        }
        if status.is_shared() {
            shared.record_commit(&status.name, &plan.commits);
        }
        memory.unconfirmed.clear();
        memory.synced.record(&status.positions, &plan.commits);
        if rules.recommits_unchanged {
            memory.recommitted_at = Some(self.context.now);
        }
        if plan.has_rewinds {
            let cluster = self.context.view.cluster(self.standby);
            info!(route = %self.context.view.route, group = %status.name, %cluster, "offsets of a group set back");
        }
    }

    /// A failure leaves the offsets in `standby_only`, which has its own condition.
    fn delete(&self, planned: &mut [Planned<'_>]) {
        let pending = Vec::from_iter(planned.iter_mut().filter(|one| !one.plan.deletions.is_empty()));
        if pending.is_empty() {
            return;
        }
        let deletions =
            Vec::from_iter(pending.iter().map(|one| (one.group.status.name.clone(), one.plan.deletions.clone())));
        let outcomes = self.clusters[self.standby].admin().delete_offsets_of_groups(&deletions);
        let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); deletions.len()]);
        let route = &self.context.view.route;
        let cluster = self.context.view.cluster(self.standby);
        for (one, outcome) in pending.into_iter().zip(outcomes) {
            let Group { status, memory, .. } = &mut *one.group;
            match outcome {
                Ok(()) => {
                    info!(%route, group = %status.name, %cluster, "offsets that a group lacks at its home deleted");
                    memory.synced.at_standby.retain(|partition, _| !status.standby_only.contains_key(partition));
                    status.standby_only.clear();
                    memory.deletions.watch(status, self.context.now);
                }
                Err(error) => {
                    warn!(%route, group = %status.name, %cluster, %error, "offsets of a group not deleted");
                    memory.deletions.retry_later(self.context.now);
                    status.record_rejection(&error);
                }
            }
        }
    }
}

impl<'a> Planned<'a> {
    fn new(group: &'a mut Group, decision: Decision, now: Instant) -> Self {
        let Decision { plan, rules, divergence, is_left_alone, overwrites, is_followed } = decision;
        group.is_followed = is_followed;
        group.status.is_left_alone = is_left_alone;
        if overwrites {
            group.memory.has_run_at_standby &= group.status.has_members_at(group.standby_side());
        }
        if group.standby.is_some() {
            Self::remember(group, divergence, now);
        }
        Self { group, rules, plan }
    }

    fn remember(Group { status, memory, .. }: &mut Group, found: Divergence, now: Instant) {
        // What an unfinished translation leaves open stays as it was.
        let open = Vec::from_iter(status.positions.iter().filter(|position| position.next_at_target.is_none()));
        let mut doubted = found.doubted;
        doubted.extend(open.iter().filter_map(|position| memory.doubted.take(&position.target)));
        memory.doubted = doubted;
        let has_members = status.has_members_at(status.home.other());
        if found.has_other_commits || has_members {
            memory.has_conflict |= found.has_home_commits;
            memory.diverged_at.get_or_insert(now);
        } else if open.is_empty() {
            memory.has_conflict = false;
            memory.diverged_at = None;
        }
        if found.has_home_commits {
            memory.home_committed_at = Some(now);
        }
        if status.is_left_alone || has_members && memory.was_empty_at_standby {
            let skipped = |one: &Position| {
                u64::try_from(memory.synced.at_standby.get(&one.target)?.next_offset.0 - one.target_start).ok()
            };
            status.skipped_at_standby = status.positions.iter().filter_map(skipped).sum();
        }
        status.has_conflict = memory.has_conflict;
        status.diverged_at = memory.diverged_at;
        status.home_committed_at = memory.home_committed_at;
    }

    fn on_failure(&mut self, error: Error) {
        self.group.status.record_rejection(&error);
        self.plan.deletions.clear();
        if error.kind == ErrorKind::GroupHasMembers {
            self.plan.state = GroupState::InUse;
        } else {
            self.plan.state = GroupState::Failing(error);
        }
    }

    fn set_state(&mut self) {
        let Group { status, memory, .. } = &mut *self.group;
        status.has_other_commits = self.plan.has_other_commits;
        status.follows_deletion = memory.deletions.due_at().is_some();
        for (position, standing) in status.positions.iter_mut().zip(&self.plan.standings) {
            position.standing = *standing;
        }
        for position in &mut status.positions {
            if self.plan.kept.contains(&position.target) {
                position.next_at_target = position.committed_at_target;
                position.is_held = false;
            }
            let offsets = position.committed_at_target.zip(position.next_at_target);
            if position.purged_from.is_some() && offsets.is_some_and(|(committed, next)| committed < next) {
                position.reread_reason = Some(RereadReason::Purged);
            }
        }
        status.state.escalate(self.plan.state.clone());
        if status.awaits_partitions || !status.positions.iter().all(|position| position.is_copied) {
            status.state.escalate(GroupState::Copying);
        } else if status.home == Side::Source && status.missing() > 0 {
            status.state.escalate(GroupState::Incomplete);
        }
    }
}
