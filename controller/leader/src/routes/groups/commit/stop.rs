//! Confirms at the end of a sync that the groups which are to leave a cluster have stopped there. Blocks.
//!
//! ```text
//!   members? ──> offsets of an unfinished transaction? ──> commits since the sync began?
//! ```
//!
//! In this order, a consumer or a transaction that ends meanwhile shows in the next step.

use std::collections::BTreeSet;
use std::time::Instant;

use common::reason::Side;
use kafka_core::client::admin::{GroupOffsets, GroupType};
use kafka_core::error::Error;
use tracing::info;

use crate::clusters::Cluster;
use crate::routes::groups::group::Group;
use crate::routes::groups::move_requests::RouteMoves;
use crate::routes::groups::status::{GroupState, GroupStatus, Running};
use crate::routes::groups::view::GroupsView;

pub(crate) struct StopCheck<'a> {
    pub view: &'a GroupsView,
    pub requested: &'a RouteMoves,
    pub cluster: &'a Cluster,
    pub side: Side,
}

impl StopCheck<'_> {
    /// Completes `GroupStatus::running`.
    pub fn run(&self, groups: &mut [Group]) -> Result<(), Error> {
        let moving = |group: &GroupStatus| self.is_moving(group);
        let at_home = |group: &GroupStatus| group.home == self.side && !group.positions.is_empty();
        // Which members linger is of interest even if the list of groups has shown some.
        self.with(groups, moving, Self::describe_members)?;
        self.with(groups, |group| self.is_to_be_emptied(group), Self::remove_members)?;
        let leaving = |group: &GroupStatus| moving(group) || at_home(group) && self.is_switching(group);
        self.with(groups, |group| leaving(group) && self.may_have_stopped(group), Self::find_pending_offsets)?;
        self.with(groups, |group| moving(group) && at_home(group) && self.may_have_stopped(group), Self::find_commits)
    }

    fn with(
        &self,
        groups: &mut [Group],
        is_meant: impl Fn(&GroupStatus) -> bool,
        step: fn(&Self, Vec<&mut Group>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let consumers = groups.iter_mut().filter(|group| group.status.group_type == GroupType::Consumer);
        let meant = Vec::from_iter(consumers.filter(|group| group.is_synced_by_route && is_meant(&group.status)));
        if meant.is_empty() { Ok(()) } else { step(self, meant) }
    }

    fn is_moving(&self, group: &GroupStatus) -> bool {
        self.requested.moves.get(&group.name).is_some_and(|request| request.to != *self.view.cluster(self.side))
    }

    fn is_switching(&self, group: &GroupStatus) -> bool {
        let switching = &self.view.switching[self.side];
        !switching.is_empty() && group.positions.iter().any(|position| switching.contains(&position.source.topic))
    }

    fn is_to_be_emptied(&self, group: &GroupStatus) -> bool {
        let request = self.requested.moves.get(&group.name);
        request.is_some_and(|request| request.removes_members && !request.is_dry_run)
            && !group.members_at(self.side).is_empty()
    }

    fn may_have_stopped(&self, group: &GroupStatus) -> bool {
        group.running[self.side].as_ref().is_none_or(Running::is_presumed)
    }

    /// A consumer can have started during the sync, and ListGroups shows no members before Kafka 2.6.
    fn describe_members(&self, groups: Vec<&mut Group>) -> Result<(), Error> {
        let responses = self.cluster.admin().members_of_groups(&names(&groups))?;
        for (Group { status, .. }, response) in groups.into_iter().zip(responses) {
            match response {
                Ok(members) if !members.is_empty() => status.running[self.side] = Some(Running::Members(members)),
                Ok(_) => {}
                Err(error) => self.on_failure(status, error),
            }
        }
        Ok(())
    }

    fn remove_members(&self, mut groups: Vec<&mut Group>) -> Result<(), Error> {
        // Waiting is never slower than no removal: the session of a stopped member ends by itself.
        groups.retain(|group| {
            self.requested.moves.get(&group.status.name).is_some_and(|request| request.assumes_stopped)
                || !group.memory.activity[self.side].may_have_busy_members(Instant::now())
        });
        if groups.is_empty() {
            return Ok(());
        }
        let members =
            groups.iter().map(|group| (group.status.name.clone(), group.status.members_at(self.side).to_vec()));
        let responses = self.cluster.admin().remove_members(&Vec::from_iter(members));
        let responses = responses.unwrap_or_else(|error| vec![Err(error); groups.len()]);
        for (Group { status, memory, .. }, response) in groups.into_iter().zip(responses) {
            // A request that has failed can still have had its effect.
            memory.activity[self.side].on_removal(Instant::now());
            match response {
                Ok(()) => {
                    info!(group = %status.name, cluster = %self.view.cluster(self.side), "members of a group removed");
                    status.running[self.side] = Some(Running::MayRejoin);
                }
                Err(error) => self.on_failure(status, error),
            }
        }
        Ok(())
    }

    fn find_pending_offsets(&self, groups: Vec<&mut Group>) -> Result<(), Error> {
        let request = |status: &GroupStatus| {
            let partitions =
                status.topics_at(self.side).into_iter().flat_map(|topic| self.view.partitions(self.side, topic));
            (status.name.clone(), partitions.collect())
        };
        let requests = Vec::from_iter(groups.iter().map(|group| request(&group.status)));
        let responses = self.cluster.admin().has_pending_offsets(&requests)?;
        for (Group { status, .. }, response) in groups.into_iter().zip(responses) {
            match response {
                Ok(false) => continue,
                Ok(true) => status.running[self.side] = Some(Running::Transaction),
                Err(error) => self.on_failure(status, error),
            }
            // A switch waits for this state.
            status.state.escalate(GroupState::Copying);
        }
        Ok(())
    }

    fn find_commits(&self, groups: Vec<&mut Group>) -> Result<(), Error> {
        let responses = self.cluster.fresh().offsets_of_groups(&names(&groups))?;
        for (Group { status, .. }, response) in groups.into_iter().zip(responses) {
            match response {
                Ok(offsets) if self.has_committed(status, &offsets) => {
                    status.running[self.side] = Some(Running::NewCommit)
                }
                Ok(_) => {}
                Err(error) => self.on_failure(status, error),
            }
        }
        Ok(())
    }

    fn has_committed(&self, status: &GroupStatus, offsets: &GroupOffsets) -> bool {
        let copied = offsets.iter().filter(|(partition, _)| self.view.has_topic(self.side, &partition.topic));
        let copied = copied.filter(|(partition, _)| self.side == Side::Source || !self.view.is_beyond_copy(partition));
        let now = BTreeSet::from_iter(copied.map(|(partition, offset)| (partition, offset.next_offset.0)));
        now.into_iter().ne(status.positions.iter().map(|position| (&position.source, position.next_at_source)))
    }

    fn on_failure(&self, status: &mut GroupStatus, error: Error) {
        status.record_rejection(&error);
        status.running[self.side] = Some(Running::Unknown(error));
    }
}

fn names(groups: &[&mut Group]) -> Vec<String> {
    groups.iter().map(|group| group.status.name.clone()).collect()
}
