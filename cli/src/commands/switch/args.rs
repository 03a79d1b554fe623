//! The flags of `route switch`.

use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use common::ids::{ClusterName, RouteName, TopicName};
use model::table::{Risk, SwitchPlan};
use proto::v1::Route;

#[derive(clap::Args, Default)]
pub struct SwitchArgs {
    /// Name of the route
    #[arg(required_unless_present_any = ["from", "to"], conflicts_with_all = ["from", "to"])]
    pub name: Option<RouteName>,
    /// Switch all routes from this cluster to that of --to
    #[arg(long, value_name = "CLUSTER", requires = "to", conflicts_with_all = ["topic", "back"])]
    pub from: Option<ClusterName>,
    /// The cluster that the applications move to
    #[arg(long, value_name = "CLUSTER", requires = "from")]
    pub to: Option<ClusterName>,
    /// Switch only these source topics and their groups; the others are still copied. Repeatable
    #[arg(long, short, value_name = "TOPIC", value_delimiter = ',')]
    pub topic: Vec<TopicName>,
    /// Name of the reverse route [default: NAME-back, or NAME without -back]
    #[arg(long, value_name = "ROUTE")]
    pub back: Option<RouteName>,
    /// How long to wait until the producers have stopped and everything is copied
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = crate::input::values::duration)]
    pub wait: Duration,
    /// Switch at once, although records may be missing: for a source that is lost
    #[arg(long, group = "asking", conflicts_with = "wait")]
    pub now: bool,
    /// On a terminal, do not ask: with --now if the source still responds, with --rolling if two registries assign ids
    #[arg(long, requires = "asking")]
    pub yes: bool,
    /// Copy in both directions, so that applications can move one by one; a switch without this flag ends that
    #[arg(long, group = "asking", conflicts_with_all = ["now", "cancel"])]
    pub rolling: bool,
    /// Switch although a check has found that records can be lost or skipped
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = risk_parser())]
    pub accept: Vec<Risk>,
    /// Only print the checks; the exit code is 4 if the switch would wait or stop
    #[arg(long)]
    pub dry_run: bool,
    /// Return at once, and let the leader switch as soon as the checks pass
    #[arg(long, conflicts_with_all = ["wait", "dry_run"])]
    pub detach: bool,
    /// End a switch in progress, and resume what it has paused; without one, end a rolling switch at the source
    #[arg(long, conflicts_with = "back")]
    pub cancel: bool,
}

impl SwitchArgs {
    pub fn selects(&self, route: &Route) -> bool {
        let clusters = self.from.as_ref().zip(self.to.as_ref());
        self.name.as_ref().is_some_and(|name| route.name == name.as_str())
            || clusters.is_some_and(|(from, to)| route.source == from.as_str() && route.target == to.as_str())
    }

    pub fn plan(&self, back: RouteName) -> SwitchPlan {
        SwitchPlan {
            topics: self.topic.iter().cloned().collect(),
            back,
            now: self.now,
            accepted: self.accept.iter().copied().collect(),
            detached: self.detach,
            rolling: self.rolling,
        }
    }
}

fn risk_parser() -> impl TypedValueParser<Value = Risk> {
    let values = Risk::ALL.iter().map(|risk| PossibleValue::new(risk.name()).help(help(*risk)));
    PossibleValuesParser::new(values).map(|name| Risk::parse(&name).expect("clap has checked it"))
}

fn help(risk: Risk) -> &'static str {
    match risk {
        Risk::GroupsAhead => "A group has greater offsets at the target than it should have",
        Risk::UnreadRecords => "The target lacks records that a group has not read, or cannot get its offsets",
        Risk::LostRecords => "The target has lost or deleted records that are not copied again",
        Risk::OtherCluster => "A cluster does not have the topics that the route knew, or does not tell",
        Risk::SplitGroups => "A group reads topics that move and topics that stay",
        Risk::OffsetsDiffer => "The route has --offsets identical, but some offsets are not",
        Risk::StrandedRecords => "The target has stranded records that are neither recovered nor dismissed",
        Risk::SharedTarget => "Another route writes a target topic, and its records would be copied to the source",
        Risk::FedSource => "Another route writes a source topic, and its records would stay there",
        Risk::OpenTransactions => "An open transaction at the target blocks consumers with read_committed",
        Risk::RepeatedRecords => "A group would read stranded records that were recovered or dismissed",
        Risk::StaleKeys => "The target has keys that the source has deleted",
        Risk::MissingSchemas => {
            "Schemas, their settings or keys are missing, different or unknown at the target, or copies have wrong ids"
        }
    }
}
