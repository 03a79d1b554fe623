//! Keeps a pattern from copying the state of a tool into a topic that the target already has. Pure.
//!
//! Such a topic never enters the table, so neither a switch nor the lag waits for it. A missing target topic is
//! recorded in the table before it is created, so that the next leader does not take it for the target's own.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::ids::TopicName;
use common::reason::{Reason, Side};
use common::route_options::Schemas;
use model::condition::{Code, Condition};
use model::state_topics;
use model::table::command::{Finding, TopicReport};

use crate::routes::topics::observe::Observed;
use crate::routes::topics::offsets::partitions_of;
use crate::routes::topics::selection::guarded_tool;
use crate::routes::topics::targets::missing::Missing;
use crate::routes::topics::view::RouteView;

/// Takes out the topics that the table must have before they are created, and returns their reports. Besides guarded
/// topics, these are all of a route with a partner, which would take the copy for a new topic of its own source.
pub(crate) fn take_unrecorded(view: &RouteView, create: &mut Vec<Missing>) -> Vec<TopicReport> {
    let unrecorded = create.extract_if(.., |one| {
        !view.topics.contains_key(&one.topic) && (view.has_partner || guarded_tool(view, &one.topic).is_some())
    });
    let report = |one: Missing| TopicReport {
        route: view.route.clone(),
        incarnation: view.incarnation,
        seen: view.revision,
        leader_racks: None,
        topic: one.topic,
        target: one.name,
        finding: Finding::Waiting(Reason::TopicMissing { side: Side::Target }),
    };
    unrecorded.map(report).collect()
}

/// Whether a leader was about to create the target topic of a guarded topic.
pub(crate) fn is_being_created(view: &RouteView, topic: &TopicName) -> bool {
    let reason = view.topics.get(topic).and_then(|known| known.waiting.as_ref());
    view.settings.manage_topics
        && matches!(reason, Some(Reason::TopicMissing { side: Side::Target }))
        && guarded_tool(view, topic).is_some()
}

/// Removes the guarded topics whose target topic `is_foreign`, which gets both names.
pub(crate) fn remove(
    view: &RouteView,
    topics: &mut BTreeMap<TopicName, TopicName>,
    is_foreign: impl Fn(&TopicName, &TopicName) -> bool,
) -> Vec<LeftOut> {
    let mut left_out = Vec::new();
    topics.retain(|topic, target| match guarded_tool(view, topic) {
        Some(tool) if is_foreign(topic, target) => {
            left_out.push(LeftOut { topic: topic.clone(), target: target.clone(), tool });
            false
        }
        _ => true,
    });
    left_out
}

/// Removes them from an observation. `created` are the target topics that this leader has created.
pub(crate) fn remove_observed(
    view: &RouteView,
    observed: &mut Observed,
    created: &BTreeSet<TopicName>,
) -> Vec<LeftOut> {
    let left_out = remove(view, &mut observed.selected.topics, |topic, target| {
        let has_offsets = observed.stored.range(partitions_of(topic)).next().is_some();
        matches!(observed.target[target], Ok(Some(_))) && !created.contains(target) && !has_offsets
    });
    for LeftOut { topic, .. } in &left_out {
        observed.source.remove(topic);
        if view.topics.contains_key(topic) {
            observed.selected.returning.push(topic.clone());
        }
    }
    left_out
}

pub(crate) struct LeftOut {
    pub topic: TopicName,
    target: TopicName,
    tool: &'static str,
}

impl LeftOut {
    pub fn condition(&self, view: &RouteView, is_mirror: bool) -> Condition {
        let Self { topic, target, tool } = self;
        let detail = format!(
            "topic {topic} is left out: {tool} keeps its state in it, and a copy would overwrite the state in the \
             existing target topic {target}"
        );
        let copies_schemas = matches!(view.settings.options.schemas, Schemas::Copy | Schemas::Translate);
        let remedy = if copies_schemas && state_topics::is_of_registry(topic) {
            "the route copies the schemas without it, so add it to --exclude".to_owned()
        } else if is_mirror {
            "to copy it nevertheless, name it in --whitelist".to_owned()
        } else {
            format!("to copy it nevertheless: {}", command!("replisome topic add --route {} {}", view.route, topic))
        };
        Condition::failed(Code::StateTopicLeftOut, detail, remedy).on_route(&view.route).on_topic(topic)
    }
}
