//! Finds the topics that a file gives to another route, as when it renames or splits one. Pure.
//!
//! The new route continues after the copies at the target. It knows nothing of switches, so their topics cannot move.

use std::collections::BTreeMap;

use common::command;
use common::offsets::StartPosition;
use common::plural::listed;
use common::route_options::OnExistingCopies;
use common::states::TopicState;
use proto::v1::Topic;

use super::current::{Current, ListedRoute};
use super::file::{FleetFile, RouteFile};
use super::selection::Selection;

/// Source topics that one route gives up, and that another one copies to the same target topics.
pub struct Transfer {
    pub from: String,
    pub to: String,
    pub topics: Vec<String>,
}

/// `reverses` are the routes that stay although the file does not name them.
///
/// # Errors
/// If a route would undo a switch, or would skip or repeat records of the topics that it gets.
pub fn find(
    current: &Current,
    wanted: &FleetFile,
    reverses: &BTreeMap<String, RouteFile>,
    prune: bool,
) -> Result<Vec<Transfer>, Vec<String>> {
    let mut transfers = Vec::new();
    let mut wrong = Vec::new();
    for (name, route) in &wanted.routes {
        let known = current.file.routes.get(name);
        let has_same_topics = |known: &RouteFile| {
            (&known.spec.include, &known.spec.exclude, &known.topics)
                == (&route.spec.include, &route.spec.exclude, &route.topics)
        };
        if known.is_some_and(has_same_topics) {
            continue;
        }
        let receiver = Receiver { name, route, old: known.map(Selection::of), new: Selection::of(route) };
        for (from, other) in current.routes.iter().filter(|(from, _)| *from != name) {
            let mut topics = receiver.topics_of(other);
            if let Some(why) = receiver.against_switch(current, other, &topics) {
                wrong.push(format!("routes.{name}: {why}"));
                continue;
            }
            if topics.is_empty() {
                continue;
            }
            if let Some(staying) = wanted.routes.get(from).map(Selection::of) {
                topics.retain(|topic| !staying.contains(&topic.topic) && (prune || !topic.by_name));
            } else if reverses.contains_key(from) || !prune {
                if topics.iter().any(|topic| topic.state != TopicState::Paused.name())
                    && !current.file.routes[from].paused
                {
                    let remedy = if reverses.contains_key(from) {
                        "a switch has started that route, so keep its name"
                    } else {
                        "to replace that route, add --prune"
                    };
                    wrong.push(format!("routes.{name}: route {from} already copies {}; {remedy}", names(&topics)));
                }
                continue;
            }
            if topics.is_empty() {
                continue;
            }
            if let Some(key) = receiver.own_start(other, &topics) {
                wrong.push(format!(
                    "routes.{name}: with {key}, it would skip or repeat records of the topics that it gets from route \
                     {from}: {}; leave out {key}, so that it continues after their copies",
                    names(&topics)
                ));
            }
            let topics = topics.iter().map(|topic| topic.topic.clone()).collect();
            transfers.push(Transfer { from: from.clone(), to: name.clone(), topics });
        }
    }
    if wrong.is_empty() { Ok(transfers) } else { Err(wrong) }
}

/// A route of the file that may get further topics.
struct Receiver<'a> {
    name: &'a str,
    route: &'a RouteFile,
    /// `None` for a new route.
    old: Option<Selection<'a>>,
    new: Selection<'a>,
}

impl Receiver<'_> {
    fn gets(&self, topic: &str, target: &str) -> bool {
        self.new.target_of(topic).as_deref() == Some(target)
            && !self.old.as_ref().is_some_and(|old| old.contains(topic))
    }

    /// The topics of another route that this one would begin to copy in the same way.
    fn topics_of<'a>(&self, other: &'a ListedRoute) -> Vec<&'a Topic> {
        if other.route.source != self.route.source || other.route.target != self.route.target {
            return Vec::new();
        }
        other.topics.values().filter(|topic| self.gets(&topic.topic, &topic.target_topic)).collect()
    }

    fn against_switch(&self, current: &Current, other: &ListedRoute, topics: &[&Topic]) -> Option<String> {
        let from = &other.route.name;
        let is_switching = |topic: &&Topic| {
            let mut switches = other.route.switches.iter();
            topic.rolling || switches.any(|switch| switch.topics.is_empty() || switch.topics.contains(&topic.topic))
        };
        if let Some(topic) = topics.iter().copied().find(is_switching) {
            return Some(format!(
                "topic {} is in a switch of route {from}; leave it in that route until the switch has ended",
                topic.topic
            ));
        }
        if current.partners(&other.route).next().is_none() {
            return self.against_reverse_route(other);
        }
        let switched = topics.iter().find(|topic| other.has_switched(topic))?;
        Some(format!(
            "it would copy topic {} from cluster {} again, which route {from} has switched to cluster {}; leave the \
             topic in a route with the name {from}, or switch back first",
            switched.topic, other.route.source, other.route.target
        ))
    }

    /// After a switched route is removed, only its reverse route shows the switch.
    fn against_reverse_route(&self, other: &ListedRoute) -> Option<String> {
        let reverse = &other.route;
        if !other.has_taken_over() || reverse.source != self.route.target || reverse.target != self.route.source {
            return None;
        }
        let returns = |topic: &Topic| !other.has_switched(topic) && self.gets(&topic.target_topic, &topic.topic);
        let is_original = other.topics.is_empty() && reverse.way_back_of == self.name;
        (is_original || other.topics.values().any(returns)).then(|| {
            format!(
                "its topics were switched to cluster {}, and route {} copies them back; put that route in the file \
                 instead, or switch back: {}",
                reverse.source,
                reverse.name,
                command!("replisome route switch {} --back {}", reverse.name, self.name)
            )
        })
    }

    /// The key that lets one of these topics start elsewhere than after its copies.
    fn own_start(&self, other: &ListedRoute, topics: &[&Topic]) -> Option<&'static str> {
        let is_new = self.old.is_none();
        let group = &self.route.take_over_group;
        if is_new && !group.is_empty() {
            // A route with the same id is added only after that group is deleted.
            let continues = *group == other.route.group && *group != self.route.spec.options.group_id;
            return (!continues).then_some("take-over-group");
        }
        if self.route.spec.options.existing_copies == OnExistingCopies::CopyAgain {
            return Some("existing-copies");
        }
        let starts_late =
            |topic: &&Topic| match self.route.topics.get(&topic.topic).and_then(|topic| topic.start.as_ref()) {
                Some(start) => start != "earliest",
                None => is_new && self.route.spec.start != StartPosition::Earliest,
            };
        // An operator who replaces a switched route knows where its records begin.
        (!other.route.switched && topics.iter().any(starts_late)).then_some("start")
    }
}

fn names(topics: &[&Topic]) -> String {
    listed(topics.iter().map(|topic| &topic.topic))
}
