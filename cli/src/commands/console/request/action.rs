//! The changes that the console offers: as parameters of a form, in words, and as requests.

use proto::v1::{
    ChangeReply, DrainWorkerRequest, MoveAssignmentRequest, PauseRouteRequest, RequestContext, ResumeRouteRequest,
    RoutePartition, UndrainWorkerRequest,
};

use super::query::{Query, link};
use crate::client::{Admin, Fleet};
use crate::output::failure::Failure;

#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    Pause(String),
    Resume(String),
    Drain(String),
    Undrain(String),
    Move(RoutePartition),
}

impl Action {
    /// The action that `parameters` has written. The leader checks the names.
    pub fn parse(query: &Query) -> Result<Self, Failure> {
        let text = |key| query.get(key).to_owned();
        Ok(match query.get("action") {
            "pause" => Self::Pause(text("route")),
            "resume" => Self::Resume(text("route")),
            "drain" => Self::Drain(text("worker")),
            "undrain" => Self::Undrain(text("worker")),
            "move" => {
                let number = query.get("partition");
                let partition = crate::input::values::partition(number)
                    .map_err(|why| Failure::usage(format!("partition {number}: {why}")))?;
                Self::Move(RoutePartition { route: text("route"), topic: text("topic"), partition })
            }
            other => return Err(Failure::usage(format!("action {other}: give pause, resume, drain, undrain or move"))),
        })
    }

    pub fn parameters(&self) -> Vec<(&'static str, String)> {
        let subject = match self.clone() {
            Self::Pause(route) | Self::Resume(route) => vec![("route", route)],
            Self::Drain(worker) | Self::Undrain(worker) => vec![("worker", worker)],
            Self::Move(RoutePartition { route, topic, partition }) => {
                vec![("route", route), ("topic", topic), ("partition", partition.to_string())]
            }
        };
        [vec![("action", self.verb().to_lowercase())], subject].concat()
    }

    pub fn verb(&self) -> &'static str {
        match self {
            Self::Pause(_) => "Pause",
            Self::Resume(_) => "Resume",
            Self::Drain(_) => "Drain",
            Self::Undrain(_) => "Undrain",
            Self::Move(_) => "Move",
        }
    }

    pub fn subject(&self) -> String {
        match self {
            Self::Pause(route) | Self::Resume(route) => format!("route {route}"),
            Self::Drain(worker) | Self::Undrain(worker) => format!("worker {worker}"),
            Self::Move(RoutePartition { topic, partition, .. }) => format!("partition {topic}/{partition}"),
        }
    }

    pub fn effect(&self) -> &'static str {
        match self {
            Self::Pause(_) => {
                "Its workers finish the records in flight and stop. The lag grows until the route is resumed."
            }
            Self::Resume(_) => "Its partitions continue at their committed offsets.",
            Self::Drain(_) => {
                "Its partitions move to the other workers of its pool. It gets no new ones, even after a restart."
            }
            Self::Undrain(_) => "It can get partitions again.",
            Self::Move(_) => "Its worker finishes the records in flight. Then the other worker continues.",
        }
    }

    /// The page that shows the result.
    pub fn page(&self) -> String {
        match self {
            Self::Pause(route) | Self::Resume(route) => link("route", &[("route", route)]),
            Self::Drain(worker) | Self::Undrain(worker) => link("worker", &[("worker", worker)]),
            Self::Move(RoutePartition { route, topic, .. }) => link("topic", &[("route", route), ("topic", topic)]),
        }
    }

    /// Makes the change. `form` has the reason for a pause, and the worker for a move.
    pub async fn send(&self, fleet: &Fleet, form: &Query) -> Result<ChangeReply, Failure> {
        let call = async |mut admin: Admin, context: RequestContext| {
            let (context, text) = (Some(context), |key| form.get(key).to_owned());
            match self.clone() {
                Self::Pause(name) => {
                    admin.pause_route(PauseRouteRequest { context, name, reason: text("reason") }).await
                }
                Self::Resume(name) => admin.resume_route(ResumeRouteRequest { context, name }).await,
                Self::Drain(id) => admin.drain_worker(DrainWorkerRequest { context, id }).await,
                Self::Undrain(id) => admin.undrain_worker(UndrainWorkerRequest { context, id }).await,
                Self::Move(partition) => {
                    admin
                        .move_assignment(MoveAssignmentRequest {
                            context,
                            partition: Some(partition),
                            worker: text("worker"),
                        })
                        .await
                }
            }
        };
        fleet.client.change("replisome event list", call).await
    }
}
