//! Tables with several routes, for tests.
#![allow(clippy::unwrap_used, reason = "only tests use this")]

use std::fmt::Debug;
use std::str::FromStr;

use common::config::{ClientProperties, ClusterConfig, Engine, NameFilter};
use common::ids::{FleetId, FleetIncarnation, Partition};
use common::offsets::StartPosition;
use common::reason::Reason;
use common::route_options::Offsets;

use super::*;
use crate::table::command::{Finding, TopicReport};
use crate::table::stored::NEWEST;
use crate::table::{Command, ConfigBaseline, Envelope, PartitionFacts, SwitchCommand, SyncChange, TopicFacts};

pub fn name<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

/// A route such as `ab` copies all topics from cluster `a` to cluster `b`.
pub fn settings(route: &str, offsets: Offsets) -> RouteSettings {
    let mut settings = RouteSettings::new(name(&route[..1]), name(&route[1..2]), route.to_owned());
    settings.filter = NameFilter { include: vec![".*".to_owned()], exclude: Vec::new() };
    settings.engine = Engine::Batches;
    settings.options.offsets = offsets;
    settings
}

/// Cluster `x` is another name of cluster `c`.
pub fn topic_id(cluster: &str, topic: &str) -> TopicId {
    let number = common::offset_syncs::computed_producer_id(&format!("{} {topic}", cluster.replace('x', "c")));
    TopicId(uuid::Uuid::from_u128(number.unsigned_abs().into()))
}

pub struct Table(State);

impl Table {
    /// Routes with their topics, separated by spaces.
    pub fn copying(routes: &[(&str, &str)]) -> Self {
        let mut table = Self(State::new(FleetId::new("f").unwrap(), FleetIncarnation::default()));
        for cluster in ["a", "b", "c", "x"] {
            table.apply(Command::AddCluster(ClusterConfig {
                name: name(cluster),
                properties: ClientProperties::default(),
            }));
        }
        for (route, topics) in routes {
            table.add(route, Offsets::Translated);
            for topic in topics.split(' ') {
                table.copy(route, topic, topic);
            }
        }
        table
    }

    /// Routes `ab` and `ba` in a whole rolling switch of topic `t`. Only `ab` copies topic `table`.
    pub fn rolling() -> Self {
        let mut table = Self::rolling_uninspected();
        table.copy("ba", "t", "t");
        table
    }

    pub fn rolling_uninspected() -> Self {
        let mut table = Self::copying(&[("ab", "t table")]);
        table.apply(Command::EnableFormat { format: NEWEST });
        table.pause("ab");
        table.apply(Command::Switch(SwitchCommand {
            route: name("ab"),
            reverse_route: name("ba"),
            settings: settings("ba", Offsets::Translated),
            topics: BTreeSet::from([name("t")]),
            named: BTreeSet::new(),
            is_whole: true,
            paused: BTreeSet::new(),
            left_out: BTreeSet::new(),
            rolling: true,
            staying_groups: BTreeSet::new(),
            returning_groups: BTreeSet::new(),
            own_topics: [].into(),
            is_adopted: false,
        }));
        table.apply(Command::ResumeRoute { route: name("ab") });
        table
    }

    pub fn state(&self) -> &State {
        &self.0
    }

    pub fn topology(&self) -> Topology<'_> {
        Topology::of(&self.0)
    }

    pub fn pause(&mut self, route: &str) {
        self.apply(Command::PauseRoute { route: name(route), reason: String::new() });
    }

    pub fn switch(&mut self, route: &str, reverse: &str) {
        self.pause(route);
        let settings = RouteSettings { reverse_of: Some(name(route)), ..settings(reverse, Offsets::Translated) };
        let topics: BTreeSet<TopicName> = self.0.topics_of(&name(route)).map(|(topic, _)| topic.clone()).collect();
        self.apply(Command::Switch(SwitchCommand {
            route: name(route),
            reverse_route: name(reverse),
            settings,
            topics: topics.clone(),
            named: BTreeSet::new(),
            is_whole: true,
            paused: BTreeSet::new(),
            left_out: BTreeSet::new(),
            rolling: false,
            staying_groups: BTreeSet::new(),
            returning_groups: BTreeSet::new(),
            own_topics: [].into(),
            is_adopted: false,
        }));
        for topic in topics {
            self.copy(reverse, topic.as_str(), topic.as_str());
        }
    }

    pub fn add(&mut self, route: &str, offsets: Offsets) {
        self.apply(Command::AddRoute { route: name(route), settings: settings(route, offsets) });
    }

    pub fn copy(&mut self, route: &str, topic: &str, target: &str) {
        let facts = TopicFacts {
            source_topic_id: topic_id(&route[..1], topic),
            target_topic_id: topic_id(&route[1..2], target),
            partitions: 1,
        };
        let partition = PartitionFacts { stored_epoch: Default::default(), start: StartPosition::Earliest };
        let finding =
            Finding::Ready { facts, new_partitions: [(Partition(0), partition)].into(), extra_partitions: None };
        self.report(route, topic, target, finding);
    }

    pub fn set_baseline(&mut self, route: &str, topic: &str, baseline: ConfigBaseline) {
        if self.0.enabled_format() < NEWEST {
            self.apply(Command::EnableFormat { format: NEWEST });
        }
        let route: RouteName = name(route);
        let incarnation = self.0.routes()[&route].incarnation;
        let changes = vec![SyncChange::SetBaseline { baseline, topics: BTreeSet::from([name(topic)]) }];
        self.apply(Command::UpdateSynced { route, incarnation, changes });
    }

    pub fn wait(&mut self, route: &str, topic: &str, reason: Reason) {
        self.report(route, topic, topic, Finding::Waiting(reason));
    }

    pub fn report(&mut self, route: &str, topic: &str, target: &str, finding: Finding) {
        let report = TopicReport {
            route: name(route),
            incarnation: self.0.routes()[&name::<RouteName>(route)].incarnation,
            seen: self.0.revision(),
            leader_racks: None,
            topic: name(topic),
            target: name(target),
            finding,
        };
        self.apply(Command::ReportTopics(vec![report]));
    }

    pub fn apply(&mut self, command: Command) {
        let envelope = Envelope { request: None, actor: "test".into(), address: None, time_ms: 0, command };
        self.0.apply(self.0.revision().next(), envelope).unwrap();
    }

    /// Why topic `t` waits when an inspection finds it.
    pub fn reason_to_wait(&self, route: &str) -> Option<String> {
        let topology = self.topology();
        topology.reason_to_wait(&topology.expected_flow(&name(route), &name("t")).unwrap())
    }
}
