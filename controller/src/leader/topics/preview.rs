//! Shows what inspections of a route would do, by the same decisions. Changes nothing. Blocks.

use std::collections::BTreeMap;

use common::ids::{RouteName, TopicName};
use common::plural::counted;
use common::reason::{Reason, Side};
use kafka::client::admin::{ClusterAdmin, TopicConfigs};
use kafka::error::Error;

use super::config_sync::settings;
use super::configs::{comparable, listed, select};
use super::decide::{Decision, Observation, StoredIds, decide};
use super::deletions::{Action, actions};
use super::fill_cost;
use super::selection::{Selected, describe};
use super::view::RouteView;
use crate::condition::Condition;
use crate::state::State;

/// What follows if a target topic has more partitions than its source.
pub(crate) const WIDER_TARGET: &str = "after a switch, producers send keys to other partitions than those with their \
                                       copies, which breaks the order and the compaction of a key, and the reverse \
                                       route waits until the source topic has as many partitions";

/// A route after a change of the table.
pub(crate) struct Preview {
    pub view: RouteView,
    /// The topics that it copied before, with their target names.
    before: BTreeMap<TopicName, TopicName>,
}

/// What would happen to a topic: see `TopicChange` in `admin.proto`.
pub(crate) struct Change {
    /// The source topic and the target topic. `None` if it concerns all.
    pub topics: Option<(TopicName, TopicName)>,
    pub action: &'static str,
    pub detail: String,
}

/// What inspections would do and find.
pub(crate) struct Planned {
    pub changes: Vec<Change>,
    pub conditions: Vec<Condition>,
    /// All topics of the route with their target names.
    pub topics: BTreeMap<TopicName, TopicName>,
}

impl Preview {
    pub fn of(before: &State, after: &State, route: &RouteName) -> Option<Self> {
        let view = RouteView::of(after, route, after.routes().get(route)?.incarnation)?;
        let before = before.topics_of(route).filter(|(_, topic)| !topic.leaving);
        Some(Self { view, before: before.map(|(name, topic)| (name.clone(), topic.target.clone())).collect() })
    }

    /// All topics of the route with their target names.
    pub fn topics(&self, source: &dyn ClusterAdmin) -> Result<BTreeMap<TopicName, TopicName>, Error> {
        Ok(Selected::of(&self.view, &source.topics()?)?.topics)
    }

    pub fn changes(&self, source: &dyn ClusterAdmin, target: &dyn ClusterAdmin) -> Result<Planned, Error> {
        let view = &self.view;
        let Selected { topics, misnamed, .. } = Selected::of(view, &source.topics()?)?;
        let (at_source, at_target) = (describe(source, topics.keys())?.0, describe(target, topics.values())?.0);
        let (source_settings, target_settings) = (
            settings(|names| source.topic_configs(names), topics.keys()),
            settings(|names| target.topic_configs(names), topics.values()),
        );
        let defaults = target.topic_defaults().ok();
        let actions = actions(view, (&at_source, &at_target));
        let wait = |reason: &Reason| Some(("wait", reason.to_string()));
        let action = |topic: &TopicName, name: &TopicName| {
            let (source, target) = match (&at_source[topic], &at_target[name]) {
                _ if misnamed.contains_key(topic) => return wait(&misnamed[topic]),
                (Err(error), _) | (_, Err(error)) => return Some(("wait", error.to_string())),
                (Ok(None), _) => return Some(of_missing(actions.get(topic))),
                (Ok(Some(source)), Ok(target)) => (source, target.as_ref()),
            };
            let (known, configs) = (view.facts(topic), &source_settings[topic]);
            let observation = Observation {
                place: (&view.route, topic),
                target_name: name,
                source,
                target,
                known,
                stored: &StoredIds::default(),
                is_created_by_us: false,
                manage: view.settings.manage_topics,
                accept_foreign: view.settings.accept_foreign_offsets,
                accept_recreated: false,
            };
            let partitions = counted(source.partitions, "partition");
            match decide(&observation) {
                Decision::Create => Some(match configs {
                    Ok(configs) => {
                        ("create", format!("{partitions}, {}", listed(&select(configs, &defaults).configs())))
                    }
                    Err(error) => ("create", format!("{partitions}, with unknown settings: {error}")),
                }),
                Decision::Grow => Some(("grow", partitions)),
                Decision::Wait(reason) | Decision::Copy { beyond: Some(reason), .. } => wait(&reason),
                Decision::Copy { .. } if known.is_none() => Some(("copy", partitions)),
                Decision::Copy { .. } => match (configs, &target_settings[name]) {
                    (Ok(source), Ok(target)) => Some(("differs", differences(source, target)?)),
                    (Err(error), _) | (_, Err(error)) => Some(("unknown", format!("settings may differ: {error}"))),
                },
            }
        };
        let all: BTreeMap<_, _> = self.before.iter().chain(&topics).collect();
        let keeps_offsets = view.settings.options.keeps_offsets();
        let mut costs = if keeps_offsets { fill_cost::rows(view, (source, target), &topics)? } else { BTreeMap::new() };
        let changes = all.into_iter().flat_map(|(topic, name)| {
            let change = match topics.contains_key(topic) {
                true => action(topic, name),
                false => Some(("remove", "no pattern matches it; the target topic remains".to_owned())),
            };
            let wider = match (at_source.get(topic), at_target.get(name)) {
                (Some(Ok(Some(source))), Some(Ok(Some(target)))) if target.partitions > source.partitions => {
                    let counts = partition_counts(source.partitions, target.partitions);
                    Some(("differs", format!("{counts}: {WIDER_TARGET}")))
                }
                _ => None,
            };
            let rows = change.into_iter().chain(wider).chain(costs.remove(topic).unwrap_or_default());
            rows.map(|(action, detail)| Change { topics: Some((topic.clone(), name.clone())), action, detail })
        });
        let needs = keeps_offsets.then(|| Change { topics: None, action: "needs", detail: fill_cost::needs(view) });
        let changes = changes.chain(needs).collect();
        Ok(Planned { changes, conditions: Vec::new(), topics })
    }
}

pub(crate) fn partition_counts(source: u32, target: u32) -> String {
    format!("{} at the source and {target} at the target", counted(source, "partition"))
}

fn of_missing(action: Option<&Action<'_>>) -> (&'static str, String) {
    let later = "after the grace period, because the source topic was deleted".to_owned();
    match action {
        None => ("wait", Reason::TopicMissing { side: Side::Source }.to_string()),
        Some(Action::Wait(why)) => ("wait", format!("the target topic is not deleted: {why}")),
        Some(Action::Forget) => ("remove", later),
        Some(Action::Delete(_)) => ("delete", later),
    }
}

/// The settings that are set on one of both topics and differ. `None` if there are none.
fn differences(source: &TopicConfigs, target: &TopicConfigs) -> Option<String> {
    let difference = |(key, value): (String, String)| {
        let there = target.value(&key).filter(|there| *there != value)?;
        let is_set = source.0[&key].is_override || target.0[&key].is_override;
        is_set.then(|| format!("{key} is {value} at the source and {there} at the target"))
    };
    let all: Vec<String> = comparable(source).into_iter().filter_map(difference).collect();
    (!all.is_empty()).then(|| all.join("; "))
}
