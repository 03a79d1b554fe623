//! What the script of a drill asks of the fleet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::ids::{Partition, TopicPartition};
use common::offsets::NextOffset;
use common::states::PartitionState;
use proto::v1::{
    Assignment, GroupOffset, ListAssignmentsRequest, ListGroupsRequest, ListRoutesRequest, ListWorkersRequest,
    MoveAssignmentRequest, PauseRouteRequest, ResumeRouteRequest, Route, RoutePartition,
};

use super::plan::{Plan, live_workers};
use super::scratch::Scratch;
use super::waiting::{TIMEOUT, until};
use crate::client::{self, Admin, Fleet};
use crate::commands::switch::switch_drill;
use crate::output::failure::Failure;
use crate::output::print;
use crate::trial::claims::{Owner, Owners};

const FIND_OUT: &str = "replisome route list";

#[derive(Clone, Copy)]
pub struct Requests<'a> {
    pub fleet: &'a Fleet,
    pub plan: &'a Plan,
}

pub async fn find_route(fleet: &Fleet, name: &str) -> Result<Route, Failure> {
    let request = ListRoutesRequest { name: name.to_owned(), ..Default::default() };
    let reply = fleet.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?;
    print::only(reply.routes, &format!("route {name}"))
}

impl Requests<'_> {
    /// Those of the assigned partitions.
    pub async fn owners(self, route: &str) -> Result<Owners, Failure> {
        let owner = |Assignment { partition, state, worker, session, epoch, .. }| {
            let id = partition.filter(|_| state == PartitionState::Assigned.name())?;
            Some((
                TopicPartition::new(id.topic.parse().ok()?, Partition(id.partition)),
                Owner { worker, session, epoch },
            ))
        };
        Ok(self.assignments(route).await?.into_iter().filter_map(owner).collect())
    }

    pub async fn all_assigned(self, scratch: &Scratch) -> Result<Owners, Failure> {
        let count = scratch.partitions().len();
        let all = async || Ok(Some(self.owners(&self.plan.name).await?).filter(|owners| owners.len() == count));
        until("assigning the partitions", all).await
    }

    pub async fn other_worker(self, owner: &str) -> Result<Option<String>, Failure> {
        let call = async |mut admin: Admin| admin.list_workers(ListWorkersRequest::default()).await;
        let workers = self.fleet.client.read(call).await?.workers;
        Ok(live_workers(&workers, &self.plan.route).map(|worker| worker.id.clone()).find(|id| id != owner))
    }

    pub async fn move_partition(self, partition: &TopicPartition, worker: &str) -> Result<(), Failure> {
        let route = self.plan.name.clone();
        let partition = RoutePartition { route, topic: partition.topic.to_string(), partition: partition.partition.0 };
        let request = MoveAssignmentRequest { context: None, partition: Some(partition), worker: worker.to_owned() };
        let call = async |mut admin: Admin, context| {
            admin.move_assignment(MoveAssignmentRequest { context: Some(context), ..request.clone() }).await
        };
        self.fleet.client.change(FIND_OUT, call).await.map(drop)
    }

    /// Waits until the workers have released all partitions.
    pub async fn pause(self) -> Result<(), Failure> {
        let name = &self.plan.name;
        let call = async |mut admin: Admin, context| {
            admin
                .pause_route(PauseRouteRequest { context: Some(context), name: name.clone(), reason: "drill".into() })
                .await
        };
        self.fleet.client.change(FIND_OUT, call).await?;
        let is_released =
            async || Ok(self.assignments(name).await?.iter().all(|row| row.worker.is_empty()).then_some(()));
        until("pausing the route", is_released).await
    }

    pub async fn resume(self) -> Result<(), Failure> {
        let call = async |mut admin: Admin, context| {
            admin.resume_route(ResumeRouteRequest { context: Some(context), name: self.plan.name.clone() }).await
        };
        self.fleet.client.change(FIND_OUT, call).await.map(drop)
    }

    /// Whether the leader has translated these offsets of the group, and committed them at the target.
    pub async fn has_synced(self, offsets: &BTreeMap<TopicPartition, NextOffset>) -> Result<bool, Failure> {
        let request = ListGroupsRequest { route: self.plan.name.clone(), ..Default::default() };
        let reply = self.fleet.client.read(async |mut admin| admin.list_groups(request.clone()).await).await?;
        let is_committed = |row: &&GroupOffset| row.target_offset.is_some() && row.stored_offset >= row.target_offset;
        let rows = reply.groups.iter().flat_map(|group| &group.offsets).filter(is_committed);
        let synced = BTreeSet::from_iter(rows.map(|row| (row.topic.as_str(), row.partition, row.source_offset)));
        Ok(offsets.iter().all(|(id, offset)| synced.contains(&(id.topic.as_str(), id.partition.0, offset.0))))
    }

    /// Returns how long it has taken.
    pub async fn switch(self, route: &str, is_failover: bool) -> Result<Duration, Failure> {
        let started = Instant::now();
        switch_drill(self.fleet, find_route(self.fleet, route).await?, is_failover, TIMEOUT).await?;
        Ok(started.elapsed())
    }

    /// Why the routes of the drill do not copy, as far as the fleet tells. `status` does not show that.
    pub async fn trouble(self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        let routes = client::routes(self.fleet).await.unwrap_or_default();
        for route in routes.into_iter().filter(|route| route.drill() == Some(&self.plan.name) && !route.switched) {
            let topics = client::topics(self.fleet, &route.name).await.unwrap_or_default();
            lines.extend(topics.into_iter().filter_map(|topic| Some(topic.reason?.text)));
            let request = ListGroupsRequest { route: route.name, without_offsets: true, ..Default::default() };
            let groups = self.fleet.client.read(async |mut admin| admin.list_groups(request.clone()).await).await;
            lines.extend(groups.unwrap_or_default().groups.into_iter().map(|group| group.trouble));
            lines.insert(route.trouble);
        }
        lines.remove("");
        lines
    }

    async fn assignments(self, route: &str) -> Result<Vec<Assignment>, Failure> {
        let request = ListAssignmentsRequest { route: route.to_owned(), ..Default::default() };
        Ok(self.fleet.client.read(async |mut admin| admin.list_assignments(request.clone()).await).await?.assignments)
    }
}
