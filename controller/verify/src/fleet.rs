//! The requests to the fleet's leader. The CLI sends them.

use std::sync::Arc;

use leader::clusters::ClusterAccess;
use proto::v1::{
    Assignment, GetAuditReply, GetTopologyReply, ListClustersReply, ListStrandedReply, ListStrandedRequest,
    ReportAuditRequest, Route, Topic,
};

use super::failure::Failure;

/// A request about a route that does not exist fails with `NotFound`.
#[expect(async_fn_in_trait, reason = "one thread sends all requests, so the futures need not be Send")]
pub trait Fleet {
    /// Creates the clients for the clusters of this fleet.
    fn kafka(&self) -> Arc<dyn ClusterAccess>;

    async fn clusters(&self) -> Result<ListClustersReply, Failure>;

    async fn route(&self, name: &str) -> Result<Route, Failure>;

    async fn routes(&self) -> Result<Vec<Route>, Failure>;

    /// Without recoveries, and without the routes that are being removed.
    async fn lasting_routes(&self) -> Result<Vec<Route>, Failure>;

    async fn topics(&self, route: &str) -> Result<Vec<Topic>, Failure>;

    /// Without the topics that are being removed.
    async fn lasting_topics(&self, route: &str) -> Result<Vec<Topic>, Failure>;

    /// An empty topic stands for all.
    async fn assignments(&self, route: &str, topic: &str) -> Result<Vec<Assignment>, Failure>;

    async fn topology(&self, route: &str) -> Result<GetTopologyReply, Failure>;

    /// Each attempt calls `request`, because it contains an age.
    async fn stranded(&self, request: impl Fn() -> ListStrandedRequest) -> Result<ListStrandedReply, Failure>;

    async fn audit(&self, route: &str) -> Result<GetAuditReply, Failure>;

    async fn report_audit(&self, report: ReportAuditRequest) -> Result<(), Failure>;
}
