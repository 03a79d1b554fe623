//! Sends the requests of a comparison to the fleet, and gives its failures their exit codes.

use std::sync::Arc;

use leader::clusters::ClusterAccess;
use proto::v1::{
    Assignment, GetAuditReply, GetAuditRequest, GetTopologyReply, GetTopologyRequest, ListAssignmentsRequest,
    ListClustersReply, ListClustersRequest, ListRoutesRequest, ListStrandedReply, ListStrandedRequest,
    ListTopicsRequest, ReportAuditRequest, Route, Topic,
};
use verify::FailureKind;

use crate::client::{self, Fleet};
use crate::host;
use crate::output::failure::{Exit, Failure};
use crate::output::print;

impl verify::Fleet for Fleet {
    fn kafka(&self) -> Arc<dyn ClusterAccess> {
        host::current().kafka()
    }

    async fn clusters(&self) -> Result<ListClustersReply, verify::Failure> {
        Ok(self.client.read(async |mut admin| admin.list_clusters(ListClustersRequest::default()).await).await?)
    }

    async fn route(&self, name: &str) -> Result<Route, verify::Failure> {
        let request = ListRoutesRequest { name: name.to_owned(), ..Default::default() };
        let reply = self.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?;
        Ok(print::only(reply.routes, &format!("route {name}"))?)
    }

    async fn routes(&self) -> Result<Vec<Route>, verify::Failure> {
        Ok(client::routes(self).await?)
    }

    async fn lasting_routes(&self) -> Result<Vec<Route>, verify::Failure> {
        Ok(client::lasting_routes(self).await?)
    }

    async fn topics(&self, route: &str) -> Result<Vec<Topic>, verify::Failure> {
        let request = ListTopicsRequest { route: route.to_owned(), ..Default::default() };
        Ok(self.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?.topics)
    }

    async fn lasting_topics(&self, route: &str) -> Result<Vec<Topic>, verify::Failure> {
        Ok(client::topics(self, route).await?)
    }

    async fn assignments(&self, route: &str, topic: &str) -> Result<Vec<Assignment>, verify::Failure> {
        let request = ListAssignmentsRequest { route: route.to_owned(), topic: topic.to_owned(), ..Default::default() };
        Ok(self.client.read(async |mut admin| admin.list_assignments(request.clone()).await).await?.assignments)
    }

    async fn topology(&self, route: &str) -> Result<GetTopologyReply, verify::Failure> {
        let request = GetTopologyRequest { route: route.to_owned() };
        Ok(self.client.read(async |mut admin| admin.get_topology(request.clone()).await).await?)
    }

    async fn stranded(&self, request: impl Fn() -> ListStrandedRequest) -> Result<ListStrandedReply, verify::Failure> {
        Ok(self.client.read(async |mut admin| admin.list_stranded(request()).await).await?)
    }

    async fn audit(&self, route: &str) -> Result<GetAuditReply, verify::Failure> {
        let request = GetAuditRequest { route: route.to_owned() };
        Ok(self.client.read(async |mut admin| admin.get_audit(request.clone()).await).await?)
    }

    async fn report_audit(&self, report: ReportAuditRequest) -> Result<(), verify::Failure> {
        // It can be repeated like a read.
        self.client.read(async |mut admin| admin.report_audit(report.clone()).await).await?;
        Ok(())
    }
}

impl From<Failure> for verify::Failure {
    fn from(failure: Failure) -> Self {
        let kind = match failure.exit {
            Exit::Failed | Exit::TimedOut => FailureKind::Failed,
            Exit::Usage => FailureKind::Invalid,
            Exit::NotFound => FailureKind::NotFound,
            Exit::Conflict => FailureKind::Conflict,
            Exit::NoController | Exit::Unknown => FailureKind::Outage,
        };
        Self { kind, text: failure.text }
    }
}

impl From<verify::Failure> for Failure {
    fn from(failure: verify::Failure) -> Self {
        let exit = match failure.kind {
            FailureKind::Failed => Exit::Failed,
            FailureKind::Invalid => Exit::Usage,
            FailureKind::NotFound => Exit::NotFound,
            FailureKind::Conflict => Exit::Conflict,
            FailureKind::Outage => Exit::NoController,
        };
        // The text is printable already, and keeps its line breaks.
        Self { text: failure.text, ..Self::new(exit, "") }
    }
}
