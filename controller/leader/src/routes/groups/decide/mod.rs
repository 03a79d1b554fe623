//! Decides what a sync does with a group. Pure. The first row that applies wins:
//!
//! | the group | at its standby |
//! | --- | --- |
//! | is being moved | gets what the move needs, once `moves` has found it ready |
//! | has an offset there that somebody else has committed | nothing changes, until a switch gives it its `translations` |
//! | is not in the table yet, and the next leader must know it | nothing changes in this sync |
//! | any other | follows its home: see `offsets` |

pub(crate) mod offsets;
pub(crate) mod translations;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::client::admin::GroupType;
use kafka_core::client::offsets::GroupOffset;
use model::table::{Command, HomeCause, SyncChange};

use self::offsets::{CommitPlan, Commits, Rules, Standby, is_signed};
use super::group::{Group, Lead};
use super::memory::Author;
use super::move_requests::RouteMoves;
use super::moves::MoveOptions;
use super::status::{GroupState, Position, Standing};
use super::view::GroupsView;

/// How often unchanged offsets are committed again. Kafka deletes the offsets of a group without members after a week
/// (`offsets.retention.minutes`).
const RECOMMIT_INTERVAL: Duration = Duration::from_secs(3_600);
/// With the longest usual names, such a command is far below the limit of a log entry. The next sync records more.
const CHANGES_MAX: usize = 1_000;

/// What all groups of a sync have in common.
pub(crate) struct Context<'a> {
    pub view: &'a GroupsView,
    pub requested: &'a RouteMoves,
    /// Whether each cluster has listed its groups.
    pub has_list: BySide<bool>,
    /// The start of the sync.
    pub now: Instant,
}

#[derive(Default)]
pub(crate) struct Decision {
    pub plan: CommitPlan,
    pub rules: Rules,
    /// What the comparison has found, before a move has had its say.
    pub divergence: Divergence,
    pub is_left_alone: bool,
    /// Whether a move replaces the commits of others.
    pub overwrites: bool,
    /// Whether the table must have it among the groups that the route follows.
    pub is_followed: bool,
}

/// See `CommitPlan`.
#[derive(Default)]
pub(crate) struct Divergence {
    pub doubted: BTreeSet<TopicPartition>,
    pub has_other_commits: bool,
    pub has_home_commits: bool,
}

impl Context<'_> {
    /// Without `may_go_back`, no offset is set back or deleted.
    pub fn decide(&self, group: &Group, may_go_back: bool) -> Decision {
        let Group { status, memory, standby: Some(current), leads, .. } = group else { return Decision::default() };
        let has_members = status.has_members_at(group.standby_side());
        let standby = Standby { current, synced: &memory.synced, leads, has_members };
        let plan_by = |rules: &mut Rules| {
            if !may_go_back {
                *rules = Rules { rewinds: Commits::None, deletes: Commits::None, ..*rules };
            }
            offsets::plan(&status.positions, &standby, *rules)
        };
        let request = self.requested.moves.get(&status.name);
        let is_moving = request.is_some_and(|request| !request.is_dry_run);
        let is_protected = !(self.view.rewinds && status.home == Side::Source);
        let is_foreign = is_protected && self.has_foreign_offsets(group);
        let mut rules = self.rules(group, request.is_some());
        let mut plan = plan_by(&mut rules);
        let doubted = if is_foreign && request.is_none() { BTreeSet::new() } else { plan.doubted.clone() };
        // Someone else has committed that while no leader was watching.
        let is_ahead = is_protected && status.has_translations() && plan.standings.contains(&Standing::Ahead);
        let is_left_alone = request.is_none() && (is_foreign || is_ahead);
        if is_left_alone {
            plan.leave_alone(&status.positions, has_members);
        }
        let divergence =
            Divergence { doubted, has_other_commits: plan.has_other_commits, has_home_commits: plan.has_home_commits };
        if has_members && !plan.has_other_commits && memory.has_members_from_before_failover(&status.positions) {
            plan.state = GroupState::Copying;
        }
        let overwrites = request.is_some_and(|request| self.overwrites(request, group));
        if request.is_some_and(|request| request.takes_offsets_from(self.view.cluster(group.standby_side()))) {
            // Only the partitions without an offset get one.
            let mut commits = std::mem::take(&mut plan.commits);
            commits.retain(|partition, _| !current.known.contains_key(partition));
            plan.cancel_changes();
            plan.commits = commits;
            rules.recommits_unchanged = false;
        } else if let Some(request) = request.filter(|_| overwrites) {
            rules.rewinds = if request.offsets_from.is_some() { Commits::All } else { Commits::Presumed };
            // Offsets that may just have expired at the old home are still needed at the new one.
            let keeps_extra = request.offsets_from.is_none() && memory.deletions.due_at().is_none();
            rules.deletes = if keeps_extra { Commits::None } else { rules.rewinds };
            plan = plan_by(&mut rules);
        }
        if is_foreign && !is_moving {
            plan.cancel_changes();
            plan.current.clear();
        } else if self.requested.frozen.contains(&status.name) && request.is_none() {
            plan.cancel_changes();
        }
        let is_followed = status.home == Side::Target || !plan.commits.is_empty() || !plan.current.is_empty();
        if plan.has_changes() && !is_moving && self.must_record_first(group) {
            plan.cancel_changes();
            plan.state.escalate(GroupState::Copying);
        }
        Decision { plan, rules, divergence, is_left_alone, overwrites, is_followed }
    }

    /// Whether the standby has an offset that no route has committed, and that the group has not left there either.
    fn has_foreign_offsets(&self, Group { status, memory, standby, leads, .. }: &Group) -> bool {
        let unnamed = self.view.unnamed.as_ref().filter(|_| status.home == Side::Source);
        // Brokers move the start offsets of a share group by themselves.
        let Some(standby) = standby.as_ref().filter(|_| unnamed.is_some() || status.group_type == GroupType::Consumer)
        else {
            return false;
        };
        let was_in_use = self.view.synced.translations.get(&status.name).is_some_and(|stored| stored.is_in_use);
        let is_foreign = |position: Option<&Position>, partition: &TopicPartition, offset: &GroupOffset| {
            // The metadata of an application, with the offset that belongs to it, is the copy of an earlier route.
            let is_copy = position.is_some_and(|position| {
                !offset.metadata.is_empty()
                    && offset.metadata == position.metadata
                    && position.next_at_target == Some(offset.next_offset.0)
            });
            match memory.synced.author(partition, offset) {
                Author::Known => false,
                Author::Other => leads.get(partition) != Some(&Lead::BeforeFailover),
                Author::Unknown if status.home == Side::Target || is_signed(offset) => false,
                // No route commits a leader epoch.
                Author::Unknown if offset.leader_epoch.is_some() && !self.view.was_target_active => true,
                Author::Unknown if is_copy => false,
                Author::Unknown if was_in_use && !self.view.was_target_active => true,
                Author::Unknown => {
                    unnamed.is_some_and(|all| !all.is_known(&status.name, position.is_some_and(|one| one.is_shared)))
                }
            }
        };
        status
            .positions
            .iter()
            .any(|one| standby.known.get(&one.target).is_some_and(|offset| is_foreign(Some(one), &one.target, offset)))
            || unnamed.is_some() && standby.extra.iter().any(|(partition, offset)| is_foreign(None, partition, offset))
    }

    /// Kafka tells neither whose a commit is, nor where a group of a rolling switch has begun.
    fn must_record_first(&self, Group { status, .. }: &Group) -> bool {
        let view = self.view;
        match view.unnamed {
            _ if status.home == Side::Target || status.positions.is_empty() => false,
            Some(_) => !view.synced.groups.contains(&status.name),
            None => view.has_rolling_partner && status.has_translations() && !view.synced.has_group(&status.name),
        }
    }

    fn rules(&self, group @ Group { status, memory, leads, .. }: &Group, is_requested: bool) -> Rules {
        let follows_home = !memory.has_run_at_standby && self.has_list[group.standby_side()];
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
        if is_requested {
            // Not even `--rewind-groups` decides between the commits of two clusters for a move.
            rules.rewinds = rules.rewinds.min(Commits::Known);
        }
        let is_deleted = memory.deletions.due_at().is_some_and(|at| at <= self.now);
        if follows_home && (is_deleted || !status.unkept_topics.is_empty() && self.view.deletes) {
            rules.deletes = Commits::Known;
        }
        // The start offsets of a share group do not expire, and setting one drops the acknowledgements after it.
        rules.recommits_unchanged = status.group_type == GroupType::Consumer
            && memory.recommitted_at.is_none_or(|recommitted_at| self.now - recommitted_at >= RECOMMIT_INTERVAL);
        rules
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
            && !request.takes_offsets_from(self.view.cluster(status.home.other()))
            && self.is_complete()
            && status.positions.iter().all(|position| position.next_at_target.is_some())
    }

    /// Whether the sync can have missed no group, topic or member.
    fn is_complete(&self) -> bool {
        !self.view.is_starting && self.has_list.source && self.has_list.target
    }

    /// The home that a group gets without a command. `first_copy` returns that offset for a source partition.
    pub fn new_home(&self, group: &Group, first_copy: impl Fn(&TopicPartition) -> Option<i64>) -> Option<Side> {
        let Group { status, memory, .. } = group;
        if !self.is_complete() || self.requested.concern(&status.name) || status.has_members_at(status.home) {
            return None;
        }
        // A consumer can also come and go between two syncs.
        let has_advanced = |position: &Position| {
            let synced = memory.synced.at_standby.get(&position.target);
            synced.is_some_and(|synced| position.committed_at_target > Some(synced.next_offset.0))
        };
        let has_moved = match status.home {
            // Only the target of a rolling switch has ever had offsets, so a new application has started there.
            Side::Source => {
                self.view.is_rolling
                    && !status.is_listed()
                    && memory.synced.at_standby.is_empty()
                    && !self.view.synced.translations.contains_key(&status.name)
            }
            // The member that kept it at the old source was only the session of a killed consumer: it has read none of this
            // route's copies there, and the group has started at the new source.
            Side::Target => {
                self.view.groups_at_target.get(&status.name) == Some(&HomeCause::Stayed)
                    && status.failure().is_none()
                    && (memory.has_run_at_standby || !status.has_conflict && status.positions.iter().any(has_advanced))
                    && status.positions.iter().all(|one| Some(one.next_at_source) <= first_copy(&one.target))
            }
        };
        has_moved.then(|| status.home.other())
    }

    /// Records after a sync which groups the route follows, although nobody has named them. One that has only been started
    /// at the standby stays: its offsets at home are still those of the same application, which a reverse route may advance.
    pub fn records(&self, groups: &[Group], is_listed_at_target: impl Fn(&str) -> bool) -> Vec<Command> {
        let Some(unnamed) = &self.view.unnamed else { return Vec::new() };
        let followed = &self.view.synced.groups;
        let mut own = Vec::new();
        let mut given_up = Vec::new();
        for Group { status, is_followed, .. } in groups.iter().filter(|group| group.is_synced_by_route) {
            let is_set_back = status.positions.iter().any(|position| position.standing == Standing::SetBack);
            if !followed.contains(&status.name) {
                own.extend(is_followed.then(|| SyncChange::FollowGroup(status.name.clone())));
            } else if status.is_left_alone && (status.has_conflict || is_set_back) && !is_followed && self.view.deletes
            {
                given_up.push(&status.name);
            }
        }
        if self.has_list.target {
            let found = BTreeSet::from_iter(groups.iter().map(|group| &group.status.name));
            let gone = followed.iter().filter(|name| !found.contains(*name) && !is_listed_at_target(name));
            own.extend(gone.cloned().map(SyncChange::ForgetGroup));
        }
        let mut commands = Vec::new();
        for (route, (incarnation, synced)) in &unnamed.records {
            let recorded = given_up.iter().filter(|name| synced.groups.contains(**name));
            let mut changes = Vec::from_iter(recorded.map(|name| SyncChange::ForgetGroup((*name).clone())));
            if *route == self.view.route {
                changes.append(&mut own);
            }
            changes.truncate(CHANGES_MAX);
            if !changes.is_empty() {
                commands.push(Command::UpdateSynced { route: route.clone(), incarnation: *incarnation, changes });
            }
        }
        commands
    }
}
