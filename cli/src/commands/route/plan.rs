//! `replisome route plan`: what a new or changed route would do at its target.

use proto::v1::{PlanRouteRequest, TopicChange, UpdateRouteRequest};
use serde::Serialize;

use crate::client::{Fleet, check_options};
use crate::output::failure::Failure;
use crate::output::print::{self, Column, Row};

/// A change in JSON output.
#[derive(Serialize)]
struct ChangeRow {
    topic: String,
    target_topic: String,
    action: String,
    detail: String,
}

impl Row for ChangeRow {
    const COLUMNS: &'static [Column] =
        &[Column::text("TOPIC"), Column::text("TARGET TOPIC"), Column::text("ACTION"), Column::prose("DETAIL")];

    fn cells(&self) -> Vec<String> {
        vec![self.topic.clone(), self.target_topic.clone(), self.action.clone(), self.detail.clone()]
    }
}

pub async fn plan(fleet: Fleet, route: UpdateRouteRequest) -> Result<(), Failure> {
    check_options(&fleet, route.options.as_ref()).await?;
    let request = PlanRouteRequest { route: Some(route) };
    let reply = fleet.client.read(async |mut admin| admin.plan_route(request.clone()).await).await?;
    let row = |TopicChange { topic, target_topic, action, detail }| ChangeRow { topic, target_topic, action, detail };
    let rows: Vec<ChangeRow> = reply.changes.into_iter().map(row).collect();
    print::list(fleet.format, &rows, "no topic would change: the patterns match no further topic, and nothing differs")
}
