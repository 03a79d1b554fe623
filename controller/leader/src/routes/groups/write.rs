//! Executes the decisions of `commits` for the groups with one standby. The functions do blocking I/O.
//!
//! ```text
//!   plan ──> read the standby again, confirm the topics ──> plan ──> commit, delete
//! ```
//!
//! A sync commits nothing once the leader's lease has ended, but Kafka cannot fence a request that is already under
//! way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::ids::{TopicId, TopicName};
use common::reason::Side;
use kafka_core::client::admin::{GroupOffsets, GroupType};
use kafka_core::error::{Error, ErrorKind};
use tracing::{info, warn};

use super::commits::{self, CommitPlan, Commits, Lead, Rules, Standby};
use super::group_types;
use super::memory::Offsets;
use super::move_requests::RouteMoves;
use super::moves::MoveOptions;
use super::read::{Group, Lists, reread_standby};
use super::shared::LockedTopics;
use super::status::{GroupState, RereadReason, Standing};
use super::view::GroupsView;
use crate::clusters::Cluster;

/// How often unchanged offsets are committed again. Kafka deletes the offsets of a group without members after a week
/// (`offsets.retention.minutes`).
const RECOMMIT_INTERVAL: Duration = Duration::from_secs(3_600);

pub(super) struct Writer<'a> {
    pub view: &'a GroupsView,
    pub clusters: BySide<&'a Cluster>,
    pub lists: &'a Lists<'a>,
    pub requested: &'a RouteMoves,
    pub standby: Side,
    /// The start of the sync.
    pub now: Instant,
}

pub(super) struct Planned<'a> {
    group: &'a mut Group,
    rules: Rules,
    plan: CommitPlan,
}

impl Writer<'_> {
    pub fn plan<'g>(&self, groups: &'g mut [Group], shared: &mut LockedTopics<'_>) -> Result<Vec<Planned<'g>>, Error> {
        let is_meant = |group: &&mut Group| group.is_synced_by_route && group.standby_side() == self.standby;
        let mut groups = Vec::from_iter(groups.iter_mut().filter(is_meant));
        for group in &mut groups {
            if self.view.deletes && group.standby.is_some() {
                group.memory.deletions.watch(&group.status, self.now);
            } else {
                group.memory.deletions.interrupt();
            }
        }
        // A commit must not replace a newer offset, and another route may have committed during this round.
        let may_change = |group: &Group| {
            group.status.is_shared()
                || self.requested.moves.contains_key(&group.status.name)
                || !self.has_foreign_offsets(group) && plan(group, self.rules(group)).has_changes()
        };
        let outdated = groups.iter_mut().map(|group| &mut **group);
        let outdated = outdated.filter(|group| group.standby.is_some() && may_change(group));
        reread_standby(self.view, self.cluster(self.standby), self.standby, outdated.collect())?;
        let mut planned = Vec::with_capacity(groups.len());
        let none = Offsets::new();
        for group in groups {
            if group.status.is_shared() {
                let current = group.standby.as_ref().map_or(&none, |standby| &standby.known);
                shared.restrict(&mut group.status, current, &mut group.memory.synced.at_standby);
            }
            planned.push(self.plan_group(group));
        }
        self.confirm_topics(&mut planned)?;
        planned.iter_mut().for_each(|one| self.protect_unnamed(one));
        Ok(planned)
    }

    pub fn execute(&self, mut planned: Vec<Planned<'_>>, shared: &mut LockedTopics<'_>) -> Result<(), Error> {
        self.commit(&mut planned, shared)?;
        self.delete(&mut planned);
        planned.iter_mut().for_each(Planned::set_state);
        Ok(())
    }

    fn cluster(&self, side: Side) -> &Cluster {
        self.clusters[side]
    }

    /// A group that has moved to the target was named by that.
    fn has_foreign_offsets(&self, group: &Group) -> bool {
        group.status.home == Side::Source
            && self.view.unnamed.as_ref().is_some_and(|unnamed| unnamed.has_foreign_offsets(group))
    }

    /// Holds the first commit of a group that nobody has named back until the table has the group.
    fn protect_unnamed(&self, Planned { group, plan, .. }: &mut Planned<'_>) {
        let Some(unnamed) = &self.view.unnamed else { return };
        let name = &group.status.name;
        let request = self.requested.moves.get(name);
        if group.status.home == Side::Target || request.is_some_and(|request| !request.is_dry_run) {
            group.is_followed = group.status.home == Side::Target || plan.has_changes() || !plan.current.is_empty();
        } else if self.has_foreign_offsets(group) {
            plan.cancel_changes();
            plan.current.clear();
        } else if plan.standings.contains(&Standing::Ahead) && request.is_none() {
            // Someone else has committed while no leader has watched.
            plan.leave_alone(&group.status.positions, group.status.has_members_at(self.standby));
            group.status.is_left_alone = true;
        } else {
            group.is_followed = plan.has_changes() || !plan.current.is_empty();
            if plan.has_changes() && !unnamed.follows(name) {
                plan.cancel_changes();
                plan.state.escalate(GroupState::Copying);
            }
        }
    }

    /// The rules without a request to move.
    fn rules(&self, Group { status, memory, leads, .. }: &Group) -> Rules {
        let follows_home = !memory.has_run_at_standby && self.lists.error(self.standby).is_none();
        let is_exact = status.positions.iter().all(|position| position.is_exact);
        let fails_back = status.positions.iter().any(|position| {
            leads.get(&position.target) == Some(&Lead::BeforeFailover)
                && self.view.switching.source.contains(&position.source.topic)
        });
        let mut rules = Rules { signs_commits: self.view.unnamed.is_some(), ..Rules::default() };
        if self.view.rewinds && status.home == Side::Source && is_exact {
            rules.rewinds = Commits::All;
        } else if fails_back && status.home == Side::Source {
            // It may have been reset at home, to read those records again.
            rules.rewinds = Commits::Presumed;
        } else if follows_home && (self.view.is_running || !status.is_shared()) {
            rules.rewinds = Commits::Known;
        }
        if follows_home && memory.deletions.due_at().is_some_and(|at| at <= self.now) {
            rules.deletes = Commits::Known;
        }
        // The start offsets of a share group do not expire, and setting one drops the acknowledgements after it.
        rules.recommits_unchanged = status.group_type == GroupType::Consumer
            && memory.recommitted_at.is_none_or(|recommitted_at| self.now - recommitted_at >= RECOMMIT_INTERVAL);
        rules
    }

    fn plan_group<'g>(&self, group: &'g mut Group) -> Planned<'g> {
        let request = self.requested.moves.get(&group.status.name);
        let mut rules = self.rules(group);
        if request.is_some() {
            // Not even `--rewind-groups` decides between the commits of two clusters for a move.
            rules.rewinds = rules.rewinds.min(Commits::Known);
        }
        let mut planned = Planned { plan: plan(group, rules), group, rules };
        if request.is_none() && self.has_foreign_offsets(planned.group) {
            let Planned { group: Group { status, .. }, plan, .. } = &mut planned;
            plan.leave_alone(&status.positions, status.has_members_at(self.standby));
            status.is_left_alone = true;
        }
        planned.remember(self.now);
        if self.requested.frozen.contains(&planned.group.status.name) {
            planned.plan.cancel_changes();
        }
        let Some(request) = request else { return planned };
        if request.takes_offsets_from(self.view.cluster(self.standby)) {
            // Only the partitions without an offset get one.
            let mut commits = std::mem::take(&mut planned.plan.commits);
            let standby = planned.group.standby.as_ref();
            commits.retain(|partition, _| standby.is_some_and(|standby| !standby.known.contains_key(partition)));
            planned.plan.cancel_changes();
            planned.plan.commits = commits;
            planned.rules.recommits_unchanged = false;
        } else if self.overwrites(request, planned.group) {
            let Group { status, memory, .. } = &mut *planned.group;
            memory.has_run_at_standby &= status.has_members_at(self.standby);
            let commits = if request.offsets_from.is_some() { Commits::All } else { Commits::Presumed };
            // Offsets that may just have expired at the old home are still needed at the new one.
            let keeps_extra = request.offsets_from.is_none() && memory.deletions.due_at().is_none();
            planned.replan(Rules {
                rewinds: commits,
                deletes: if keeps_extra { Commits::None } else { commits },
                ..rules
            });
        }
        planned
    }

    /// A move overwrites only once the whole group was found ready. A repair depends on no other route.
    fn overwrites(&self, request: &MoveOptions, Group { status, .. }: &Group) -> bool {
        let home = self.view.cluster(status.home);
        let is_requested = if request.to == *home {
            request.takes_offsets_from(home)
        } else {
            self.requested.overwritten.contains(&status.name)
        };
        is_requested
            && !request.is_dry_run
            && self.lists.why_incomplete(self.view).is_none()
            && status.positions.iter().all(|position| position.next_at_target.is_some())
    }

    /// Offsets also vanish or begin again with their topic. That must not reach the standby, which may be all that is left.
    fn confirm_topics(&self, planned: &mut [Planned<'_>]) -> Result<(), Error> {
        let home = self.standby.other();
        let topics_of = |one: &Planned<'_>| {
            let mut partitions = Vec::from_iter(&one.plan.deletions);
            if one.plan.has_rewinds {
                partitions.extend(one.plan.commits.keys());
            }
            let at_home = partitions.into_iter().filter_map(|partition| self.view.counterpart(self.standby, partition));
            BTreeSet::from_iter(at_home.map(|partition| partition.topic))
        };
        let topics = Vec::from_iter(BTreeSet::from_iter(planned.iter().flat_map(topics_of)));
        let descriptions = BTreeMap::from_iter(topics.iter().zip(self.cluster(home).fresh().describe_topics(&topics)?));
        for one in planned {
            let needs_id = !one.plan.deletions.is_empty() && one.rules.deletes == Commits::Known;
            let is_same = |topic: &TopicName| {
                let known = self.view.topic_id(home, topic);
                descriptions[topic].as_ref().is_ok_and(|found| {
                    if needs_id { found.id == known && known != TopicId::NONE } else { !found.id.contradicts(known) }
                })
            };
            if !topics_of(one).iter().all(is_same) {
                one.group.memory.deletions.interrupt();
                one.replan(Rules { rewinds: Commits::None, deletes: Commits::None, ..one.rules });
            }
        }
        Ok(())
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
        let outcomes = group_types::commit(self.cluster(self.standby), &commits)?;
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
                Some(_) => memory.deletions.on_change(&position.target.topic, self.now),
                None => memory.deletions.on_use(self.now),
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
            memory.recommitted_at = Some(self.now);
        }
        if plan.has_rewinds {
            let cluster = self.view.cluster(self.standby);
            info!(route = %self.view.route, group = %status.name, %cluster, "offsets of a group set back");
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
        let outcomes = self.cluster(self.standby).admin().delete_offsets_of_groups(&deletions);
        let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); deletions.len()]);
        let route = &self.view.route;
        let cluster = self.view.cluster(self.standby);
        for (one, outcome) in pending.into_iter().zip(outcomes) {
            let Group { status, memory, .. } = &mut *one.group;
            match outcome {
                Ok(()) => {
                    info!(%route, group = %status.name, %cluster, "offsets that a group lacks at its home deleted");
                    memory.synced.at_standby.retain(|partition, _| !status.standby_only.contains(partition));
                    status.standby_only.clear();
                    memory.deletions.watch(status, self.now);
                }
                Err(error) => {
                    warn!(%route, group = %status.name, %cluster, %error, "offsets of a group not deleted");
                    memory.deletions.retry_later(self.now);
                    status.record_rejection(&error);
                }
            }
        }
    }
}

impl Planned<'_> {
    fn replan(&mut self, rules: Rules) {
        self.rules = rules;
        self.plan = plan(self.group, rules);
    }

    fn remember(&mut self, now: Instant) {
        let Group { status, memory, standby, .. } = &mut *self.group;
        if standby.is_none() {
            return;
        }
        // What an unfinished translation leaves open stays as it was.
        let open = Vec::from_iter(status.positions.iter().filter(|position| position.next_at_target.is_none()));
        let mut doubted = self.plan.doubted.clone();
        doubted.extend(open.iter().filter_map(|position| memory.doubted.take(&position.target)));
        memory.doubted = doubted;
        if self.plan.has_other_commits || status.has_members_at(status.home.other()) {
            memory.has_conflict |= self.plan.has_home_commits;
            memory.diverged_at.get_or_insert(now);
        } else if open.is_empty() {
            memory.has_conflict = false;
            memory.diverged_at = None;
        }
        if self.plan.has_home_commits {
            memory.home_committed_at = Some(now);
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

fn plan(group: &Group, rules: Rules) -> CommitPlan {
    let Some(current) = &group.standby else { return CommitPlan::default() };
    let has_members = group.status.has_members_at(group.standby_side());
    let standby = Standby { current, synced: &group.memory.synced, leads: &group.leads, has_members };
    commits::plan(&group.status.positions, &standby, rules)
}
