use std::fmt::Debug;
use std::str::FromStr;

use common::config::{ClientProperties, ClusterConfig, Engine, NameFilter};
use common::ids::{FleetId, FleetIncarnation, Partition};
use common::offsets::StartPosition;
use common::reason::Reason;
use common::route_options::Offsets;

use super::*;
use crate::state::command::{Finding, TopicReport};
use crate::state::stored::TARGETS;
use crate::state::{Command, ConfigBaseline, Envelope, PartitionFacts, SwitchCommand, SyncChange, TopicFacts};

pub(crate) fn name<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

/// A route such as `ab` copies all topics from cluster `a` to cluster `b`.
fn settings(route: &str, offsets: Offsets) -> RouteSettings {
    let mut settings = RouteSettings::new(name(&route[..1]), name(&route[1..2]), route.to_owned());
    settings.filter = NameFilter { include: vec![".*".to_owned()], exclude: Vec::new() };
    settings.engine = Engine::Batches;
    settings.options.offsets = offsets;
    settings
}

/// Cluster `x` is another name of cluster `c`.
fn topic_id(cluster: &str, topic: &str) -> TopicId {
    let number = common::offset_syncs::computed_producer_id(&format!("{} {topic}", cluster.replace('x', "c")));
    TopicId(uuid::Uuid::from_u128(number.unsigned_abs().into()))
}

pub(crate) struct Table(State);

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

    fn rolling_uninspected() -> Self {
        let mut table = Self::copying(&[("ab", "t table")]);
        table.apply(Command::EnableFormat { format: TARGETS });
        table.pause("ab");
        table.apply(Command::Switch(SwitchCommand {
            route: name("ab"),
            back: name("ba"),
            settings: settings("ba", Offsets::Translated),
            topics: BTreeSet::from([name("t")]),
            named: BTreeSet::new(),
            is_whole: true,
            paused: BTreeSet::new(),
            left_out: BTreeSet::new(),
            rolling: true,
            staying_groups: BTreeSet::new(),
            returning_groups: BTreeSet::new(),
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
        let settings = RouteSettings { way_back_of: Some(name(route)), ..settings(reverse, Offsets::Translated) };
        let topics: BTreeSet<TopicName> = self.0.topics_of(&name(route)).map(|(topic, _)| topic.clone()).collect();
        self.apply(Command::Switch(SwitchCommand {
            route: name(route),
            back: name(reverse),
            settings,
            topics: topics.clone(),
            named: BTreeSet::new(),
            is_whole: true,
            paused: BTreeSet::new(),
            left_out: BTreeSet::new(),
            rolling: false,
            staying_groups: BTreeSet::new(),
            returning_groups: BTreeSet::new(),
        }));
        for topic in topics {
            self.copy(reverse, topic.as_str(), topic.as_str());
        }
    }

    fn add(&mut self, route: &str, offsets: Offsets) {
        self.apply(Command::AddRoute { route: name(route), settings: settings(route, offsets) });
    }

    pub fn copy(&mut self, route: &str, topic: &str, target: &str) {
        let facts = TopicFacts {
            source_topic_id: topic_id(&route[..1], topic),
            target_topic_id: topic_id(&route[1..2], target),
            partitions: 1,
        };
        let partition = PartitionFacts { stored_epoch: Default::default(), start: StartPosition::Earliest };
        let finding = Finding::Ready { facts, new_partitions: [(Partition(0), partition)].into(), beyond: None };
        self.report(route, topic, target, finding);
    }

    pub fn set_baseline(&mut self, route: &str, topic: &str, baseline: ConfigBaseline) {
        if !self.0.keeps_failover_state() {
            self.apply(Command::EnableFormat { format: TARGETS });
        }
        let route: RouteName = name(route);
        let incarnation = self.0.routes()[&route].incarnation;
        let changes = vec![SyncChange::SetBaseline { baseline, topics: BTreeSet::from([name(topic)]) }];
        self.apply(Command::UpdateSynced { route, incarnation, changes });
    }

    pub fn wait(&mut self, route: &str, topic: &str, reason: Reason) {
        self.report(route, topic, topic, Finding::Waiting(reason));
    }

    fn report(&mut self, route: &str, topic: &str, target: &str, finding: Finding) {
        let report = TopicReport {
            route: name(route),
            incarnation: self.0.routes()[&name::<RouteName>(route)].incarnation,
            seen: self.0.revision(),
            topic: name(topic),
            target: name(target),
            finding,
        };
        self.apply(Command::ReportTopics(vec![report]));
    }

    fn apply(&mut self, command: Command) {
        let envelope = Envelope { request: None, actor: "test".into(), address: None, time_ms: 0, command };
        self.0.apply(self.0.revision().next(), envelope).unwrap();
    }

    /// Why topic `t` waits when an inspection finds it.
    fn reason_to_wait(&self, route: &str) -> Option<String> {
        let topology = self.topology();
        topology.reason_to_wait(&topology.expected_flow(&name(route), &name("t")).unwrap())
    }
}

#[test]
fn shared_topics_are_found_across_renames_and_cluster_names() {
    let mut table = Table::copying(&[("bc", "k m t z"), ("ab", "l m n z"), ("ba", "t"), ("ca", "k y"), ("ax", "t")]);
    table.copy("ax", "other", "z");
    let topology = table.topology();
    let links = |relation| {
        let text = |Link { own, other }| format!("{} {} {}", own.source.topic, other.route, other.source.topic);
        Vec::from_iter(topology.links(&name("bc"), relation).into_iter().map(text))
    };
    assert_eq!(links(Relation::WritesSource), ["m ab m", "z ab z"]);
    assert_eq!(links(Relation::ReadsSource), ["t ba t"]);
    assert_eq!(links(Relation::WritesTarget), ["t ax t", "z ax other"]);
    assert_eq!(links(Relation::ReadsTarget), ["k ca k"]);
    assert_eq!(Vec::from_iter(topology.aliases().keys().map(|cluster| cluster.as_str())), ["c", "x"]);
}

#[test]
fn a_topic_with_identical_offsets_gets_no_second_writer() {
    use Offsets::{Identical, Translated};
    for (first, second, waits) in [
        (Identical, Identical, true),
        (Identical, Translated, true),
        (Translated, Identical, true),
        (Translated, Translated, false),
    ] {
        let mut table = Table::copying(&[]);
        table.add("bc", second);
        table.add("ac", first);
        assert_eq!(table.reason_to_wait("ac"), None, "patterns alone reserve no topic");
        table.copy("ac", "t", "t");
        assert_eq!(table.reason_to_wait("bc").is_some_and(|reason| reason.contains("route ac")), waits);
        table.pause("ac");
        assert_eq!(table.reason_to_wait("bc").is_some(), waits);
        table.copy("bc", "t", "t");
        assert_eq!(table.reason_to_wait("bc"), None, "what an earlier release has started continues");
    }
}

#[test]
fn a_new_route_writes_the_topics_of_its_source_before_its_first_inspection() {
    let mut table = Table::copying(&[]);
    table.add("ac", Offsets::Identical);
    let flow = Flow::requested(&name("bc"), &settings("bc", Offsets::Identical), &name("t"), &name("t"));
    let mut topology = table.topology();
    assert_eq!(topology.offsets_conflict(&flow), None);
    topology.add_source_topics(&name("ac"), &[name("t")]);
    assert!(topology.offsets_conflict(&flow).is_some());
}

#[test]
fn identical_offsets_do_not_stop_a_reverse_route() {
    let mut table = Table::copying(&[("ab", "t"), ("bc", "t")]);
    let flow = Flow::requested(&name("cb"), &settings("cb", Offsets::Identical), &name("t"), &name("t"));
    assert!(table.topology().offsets_conflict(&flow).is_some());
    table.switch("bc", "cb");
    assert_eq!(table.topology().offsets_conflict(&flow), None);
}

#[test]
fn a_reverse_route_leaves_out_the_topics_of_other_regions() {
    let mut table = Table::copying(&[("ac", "of-a shared"), ("bc", "of-b shared")]);
    table.switch("bc", "cb");
    let reverse = &table.0.routes()[&name::<RouteName>("cb")].settings;
    let excluded = ["of-a", "of-b", "shared", "new"].map(|topic| table.topology().excludes(reverse, &name(topic)));
    assert_eq!(excluded, [true, false, false, false]);
}

#[test]
fn a_route_that_was_switched_back_still_continues_a_chain() {
    let mut table = Table::copying(&[("ab", "t"), ("bc", "t")]);
    table.switch("bc", "cb");
    table.switch("cb", "bc");
    table.copy("ab", "new", "new");
    assert!(!table.topology().excludes(&table.0.routes()[&name::<RouteName>("bc")].settings, &name("new")));
}

#[test]
fn only_a_rolling_topic_runs_in_both_directions_and_it_gets_no_third_writer() {
    for mut table in [Table::rolling_uninspected(), Table::rolling()] {
        assert_eq!(["ab", "ba"].map(|route| table.reason_to_wait(route)), [None, None]);
        assert_eq!(table.topology().conflict_of_resumed(&name("ab"), &name("t")), None);
        let back = Flow::requested(&name("ba"), &settings("ba", Offsets::Translated), &name("table"), &name("table"));
        assert!(table.topology().conflict(&back).is_some());
        for third in ["ca", "cb"] {
            table.add(third, Offsets::Translated);
            assert!(table.reason_to_wait(third).is_some_and(|reason| reason.contains("rolling switch")), "{third}");
        }
    }
}

#[test]
fn a_new_topic_belongs_to_the_route_that_creates_its_copy_and_otherwise_to_the_forward_one() {
    let is_left = |table: &Table| {
        ["ab", "ba"].map(|route| {
            let flow = Flow::requested(&name(route), &settings(route, Offsets::Translated), &name("n"), &name("n"));
            table.topology().is_left_to_partner(&flow)
        })
    };
    let mut table = Table::rolling();
    assert_eq!(is_left(&table), [false, true]);
    table.wait("ba", "n", Reason::TopicMissing { side: common::reason::Side::Target });
    assert_eq!(is_left(&table), [true, false]);
    let topology = table.topology();
    assert_eq!(topology.reason_to_wait(&topology.flow(&name("ba"), &name("n")).unwrap()), None);
    assert_eq!(topology.one_way_copies(&name("ab")), BTreeSet::from([name("n")]));
}
