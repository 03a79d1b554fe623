//! The requests behind the pages. Each asks only for the rows that a page shows.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use common::route_options::RouteSpec;
use proto::v1::{
    Assignment, Event, GetHistoryRequest, GetStatusReply, GetTopologyRequest, Group, ListAssignmentsRequest,
    ListEventsRequest, ListGroupsRequest, ListTopicsRequest, Route, RouteHistory, RoutePartition, Topic,
    TopologyCluster,
};
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::Response;

use super::request::query::{Part, Window};
use crate::client::{self, Admin, Fleet, coverage};
use crate::output::coverage::CoverageFields;
use crate::output::failure::Failure;
use crate::output::print;

/// The status serves all browsers for so many times as long as it took, so that a team does not keep the leader of a large fleet busy.
const STATUS_REUSE: u32 = 4;
/// For the coverage of a route, the leader reads the offsets of all groups of its source.
const COVERAGE_REUSE: Duration = Duration::from_secs(30);

pub struct Reads {
    pub fleet: Fleet,
    /// The last status, and until when it is used.
    status: Mutex<Option<(Rc<GetStatusReply>, Instant)>>,
    coverages: Mutex<BTreeMap<String, CachedCoverage>>,
}

struct CachedCoverage {
    /// The options and the number of topics that the route had.
    version: (RouteSpec, u32),
    read_at: Instant,
    fields: Option<CoverageFields>,
}

impl Reads {
    pub fn new(fleet: Fleet) -> Self {
        Self { fleet, status: Mutex::default(), coverages: Mutex::default() }
    }

    /// The status of the leader, or without one, what a controller knows.
    pub async fn status(&self) -> Result<Rc<GetStatusReply>, Failure> {
        let mut last = self.status.lock().await;
        let began = Instant::now();
        if let Some((status, _)) = last.as_ref().filter(|(_, until)| began < *until) {
            return Ok(status.clone());
        }
        let status = Rc::new(client::status(&self.fleet).await?);
        *last = Some((status.clone(), Instant::now() + (began.elapsed() * STATUS_REUSE).min(super::pages::REFRESH)));
        Ok(status)
    }

    /// Makes the next page show the effect of a change.
    pub async fn forget_status(&self) {
        *self.status.lock().await = None;
    }

    pub async fn coverage(&self, route: &Route) -> Result<Option<CoverageFields>, Failure> {
        let version = (route.spec(), route.topics);
        let mut cache = self.coverages.lock().await;
        cache.retain(|_, cached| cached.read_at.elapsed() < COVERAGE_REUSE);
        if let Some(cached) = cache.get(&route.name).filter(|cached| cached.version == version && !route.switched) {
            return Ok(cached.fields.clone());
        }
        let fields = coverage::read_all(&self.fleet, route).await?;
        cache.insert(route.name.clone(), CachedCoverage { version, read_at: Instant::now(), fields: fields.clone() });
        Ok(fields)
    }

    /// The history of one route, or of all if the name is empty.
    pub async fn history(&self, route: &str) -> Result<Vec<RouteHistory>, Failure> {
        let call = async |mut admin: Admin| admin.get_history(GetHistoryRequest { route: route.to_owned() }).await;
        Ok(self.fleet.client.read(call).await?.routes)
    }

    /// The clusters of the topology.
    pub async fn clusters(&self) -> Result<Vec<TopologyCluster>, Failure> {
        let call = async |mut admin: Admin| admin.get_topology(GetTopologyRequest::default()).await;
        Ok(self.fleet.client.read(call).await?.clusters)
    }

    pub async fn topics(&self, route: &str, topic: &str, window: Window) -> Result<Part<Topic>, Failure> {
        let request = ListTopicsRequest {
            route: route.to_owned(),
            topic: topic.to_owned(),
            skip: window.skip,
            limit: window.limit,
        };
        let reply = self.fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?;
        Ok(Part { rows: reply.topics, window, total: reply.total })
    }

    /// The partitions that match the names in `filter`.
    pub async fn partitions(
        &self,
        filter: ListAssignmentsRequest,
        window: Window,
    ) -> Result<Part<Assignment>, Failure> {
        let request = ListAssignmentsRequest { skip: window.skip, limit: window.limit, ..filter };
        let reply = self.fleet.client.read(async |mut admin| admin.list_assignments(request.clone()).await).await?;
        Ok(Part { rows: reply.assignments, window, total: reply.total })
    }

    pub async fn partition(&self, id: &RoutePartition) -> Result<Assignment, Failure> {
        let filter = ListAssignmentsRequest { route: id.route.clone(), topic: id.topic.clone(), ..Default::default() };
        let mut rows = self.partitions(filter, Window { key: "", skip: id.partition, limit: 1 }).await?.rows;
        rows.retain(|row| row.partition.as_ref() == Some(id));
        print::only(rows, &format!("partition {}/{}", id.topic, id.partition))
    }

    /// The groups of a route, and why they are not known, if so.
    pub async fn groups(&self, route: &str, window: Window) -> Result<(Part<Group>, Option<String>), Failure> {
        let (skip, limit) = (window.skip, window.limit);
        let request =
            ListGroupsRequest { route: route.to_owned(), skip, limit, without_offsets: true, ..Default::default() };
        let mut reply = self.fleet.client.read(async |mut admin| admin.list_groups(request.clone()).await).await?;
        Ok((Part { rows: reply.groups, window, total: reply.total }, reply.unread.remove(route)))
    }

    /// The events that `is_wanted`, the newest first. The leader keeps a limited number.
    pub async fn events(&self, is_wanted: impl Fn(&Event) -> bool) -> Result<Vec<Event>, Failure> {
        let call = async |mut admin: Admin| {
            let (mut stream, mut events) =
                (admin.list_events(ListEventsRequest::default()).await?.into_inner(), Vec::new());
            while let Some(event) = stream.message().await? {
                events.extend(Some(event).filter(&is_wanted));
            }
            events.reverse();
            Ok(Response::new(events))
        };
        self.fleet.client.read(call).await
    }
}
