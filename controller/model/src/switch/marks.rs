//! Compares the [marks](common::switch_mark) at a route's target with the table.
//!
//! | the topic in the table | no mark | a mark of a known switch | a mark of a later switch |
//! | --- | --- | --- | --- |
//! | switched or rolling | write one | keep it from expiring | leave it |
//! | copied | | remove it: the topic has failed back | pause the topic |

use std::collections::BTreeMap;

use common::command;
use common::ids::{ClusterName, FleetIncarnation, Revision, RouteName, TopicName};
use common::plural::listed;
use common::switch_mark::{MarkKind, SwitchMark};
use kafka_core::switch_marks::Marks;

use crate::condition::{Code, Condition};
use crate::table::{Command, RollingRole, State};

/// What the table says about the marks of one route.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WantedMarks {
    route: RouteName,
    target: ClusterName,
    incarnation: FleetIncarnation,
    known_until: Revision,
    missed_switch: Revision,
    is_paused: bool,
    is_switched: bool,
    /// By target topic.
    marks: Marks,
    /// The topics that are not switched, by target topic.
    copied: BTreeMap<TopicName, CopiedTopic>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct CopiedTopic {
    source: TopicName,
    is_paused: bool,
}

/// A switch that Kafka knows and the table lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnknownSwitch {
    /// The newest of its marks.
    pub mark: SwitchMark,
    /// The source topics with a mark.
    topics: Vec<TopicName>,
    /// What stops the route from copying them.
    pub pauses: Vec<Command>,
}

impl WantedMarks {
    /// `None` if the route is unknown.
    pub fn of(state: &State, name: &RouteName) -> Option<Self> {
        let route = state.routes().get(name)?;
        let mut wanted = Self {
            route: name.clone(),
            target: route.settings.target.clone(),
            incarnation: state.incarnation(),
            known_until: route.knows_marks_until(),
            missed_switch: route.missed_switch,
            is_paused: !route.is_running(),
            is_switched: route.is_switched(),
            marks: Marks::new(),
            copied: BTreeMap::new(),
        };
        let reverse = route.handovers.last().map(|handover| &handover.reverse);
        for (source, topic) in state.topics_of(name) {
            let is_switched = route.has_switched(topic);
            if !is_switched {
                let copied = CopiedTopic { source: source.clone(), is_paused: !topic.is_running() };
                wanted.copied.insert(topic.target.clone(), copied);
            }
            let (kind, back) = match &route.rolling {
                _ if route.is_switched() => (MarkKind::Route, reverse),
                _ if topic.is_switched() => (MarkKind::Topic, reverse),
                Some(rolling) if state.rolling_role(name, source) == Some(RollingRole::Forward) => {
                    (MarkKind::Rolling, Some(&rolling.reverse_route))
                }
                _ => continue,
            };
            if let Some(back) = back.filter(|_| route.last_switch > Revision(0)).cloned() {
                let mark = SwitchMark { kind, revision: route.last_switch, incarnation: wanted.incarnation, back };
                wanted.marks.insert(topic.target.clone(), mark);
            }
        }
        Some(wanted)
    }

    /// The marks to write, and with `None` those to remove. With `renews`, also those that stay.
    ///
    /// A mark keeps its revision while its kind stays. The workers of a rolling topic know no later one.
    pub fn changes(&self, found: &Marks, renews: bool) -> BTreeMap<TopicName, Option<SwitchMark>> {
        let is_known = |mark: &SwitchMark| !mark.is_after(self.known_until);
        let outdated = found.iter().filter(|(topic, mark)| {
            is_known(mark) && self.copied.contains_key(*topic) && !self.marks.contains_key(*topic)
        });
        let mut changes = BTreeMap::from_iter(outdated.map(|(topic, _)| (topic.clone(), None)));
        for (topic, wanted) in &self.marks {
            let mark = match found.get(topic) {
                Some(mark) if !is_known(mark) => continue,
                Some(mark) if mark.kind == wanted.kind && renews => mark,
                Some(mark) if mark.kind == wanted.kind => continue,
                _ => wanted,
            };
            changes.insert(topic.clone(), Some(mark.clone()));
        }
        changes
    }

    pub fn unknown_switch(&self, found: &Marks) -> Option<UnknownSwitch> {
        let is_unknown = |(topic, mark): &(&TopicName, &SwitchMark)| {
            let is_copied = self.copied.contains_key(*topic) || mark.kind == MarkKind::Route && !self.is_switched;
            is_copied && mark.is_after(self.known_until)
        };
        let unknown = Vec::from_iter(found.iter().filter(is_unknown));
        let mark = unknown.iter().map(|(_, mark)| *mark).max_by_key(|mark| mark.revision)?.clone();
        let topics = Vec::from_iter(unknown.iter().filter_map(|(topic, _)| self.copied.get(*topic)));
        let route = || self.route.clone();
        let reason = || format!("applications have moved to cluster {} in a switch that this fleet lacks", self.target);
        let pauses = if self.is_paused {
            Vec::new()
        } else if mark.kind == MarkKind::Route {
            vec![Command::PauseRoute { route: route(), reason: reason() }]
        } else {
            let pause = |topic: &&CopiedTopic| Command::PauseTopic {
                route: route(),
                topic: topic.source.clone(),
                partition: None,
                reason: reason(),
            };
            topics.iter().filter(|topic| !topic.is_paused).map(pause).collect()
        };
        Some(UnknownSwitch { mark, topics: topics.iter().map(|topic| topic.source.clone()).collect(), pauses })
    }

    /// The command that lets all controllers know what was found, unless they do.
    pub fn note(&self, unknown: Option<&UnknownSwitch>) -> Option<Command> {
        let revision = unknown.map_or(Revision(0), |unknown| unknown.mark.revision);
        (self.missed_switch != revision).then(|| Command::NoteMissedSwitch { route: self.route.clone(), revision })
    }

    pub fn condition(&self, UnknownSwitch { mark, topics, .. }: &UnknownSwitch) -> Condition {
        let Self { route, target, .. } = self;
        let mut adopt = command!("replisome route failover {} --back {}", route, mark.back);
        let mut what = format!("route {route}");
        if mark.kind != MarkKind::Route {
            what = format!("topics {} of {what}", listed(topics));
            adopt = adopt.with("--topic", topics);
        }
        let how = if mark.kind == MarkKind::Rolling { "begun a rolling switch of" } else { "switched" };
        let (who, remedy) = if mark.incarnation > self.incarnation {
            let remedy = format!(
                "stop these controllers and workers, and delete their data; only if the restored fleet is lost too, \
                 adopt its switch: {adopt}"
            );
            ("a fleet that was restored from a backup of this one", remedy)
        } else if mark.kind == MarkKind::Rolling {
            let remedy = format!("restore a newer backup, or move all applications to cluster {target}: {adopt}");
            ("after the backup that it was restored from, the fleet", remedy)
        } else {
            ("after the backup that it was restored from, the fleet", format!("adopt the switch: {adopt}"))
        };
        let detail = format!("{who} has {how} {what} to cluster {target}, so nothing is copied there");
        let condition = Condition::failed(Code::UnknownSwitch, detail, remedy).on_route(route);
        if mark.kind == MarkKind::Route { condition } else { condition.on_topics(topics) }
    }
}
