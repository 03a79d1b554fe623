//! Follows the deletion of source topics, for routes that ask for it.
//!
//! ```text
//! copied ── missing at the source ──> grace period ── over ──> target topic kept or deleted, topic forgotten
//!    ^                                   │    ^  │
//!    └── back, paused, or no answer ─────┘    └──┘ the target topic gets records
//! ```
//!
//! The grace period is kept in memory. With a new leader or new settings it starts again, so it is never too short.

use std::collections::BTreeMap;

use common::ids::{Partition, TopicId, TopicName, TopicPartition};
use common::route_options::OnDelete;
use kafka::client::admin::{ClusterAdmin, OffsetQuery, TopicDescription};
use tokio::time::Instant;

use super::outcome::Inspection;
use super::selection::{Described, describe};
use super::view::RouteView;
use crate::leader::clusters::Cluster;
use crate::state::{EventKind, NewEvent, Topic};

/// What the source and the target say about their topics.
pub(super) type Sides<'a> = (&'a BTreeMap<TopicName, Described>, &'a BTreeMap<TopicName, Described>);

/// The topics in their grace period.
#[derive(Debug, Default)]
pub(super) struct Deletions(BTreeMap<TopicName, Missing>);

#[derive(Debug)]
struct Missing {
    since: Instant,
    /// The end offsets of the target topic then.
    target_ends: Vec<i64>,
    /// The last warning.
    warning: String,
}

/// What becomes of a topic that the source has deleted.
pub(super) enum Action<'a> {
    Forget,
    /// Delete this target topic, then forget the topic.
    Delete(&'a TopicDescription),
    /// It waits for an operator, for this reason.
    Wait(&'static str),
}

/// The fates of the topics that were copied and are missing at the source. Paused topics have none: after a switch, the old cluster is
/// cleared while applications use the target.
pub(super) fn actions<'a>(view: &'a RouteView, (source, target): Sides<'a>) -> BTreeMap<&'a TopicName, Action<'a>> {
    if view.settings.options.on_delete == OnDelete::Stop || view.paused {
        return BTreeMap::new();
    }
    let copied = view.topics.iter().filter(|(_, topic)| topic.facts.is_some() && !topic.leaving);
    // Producers create topics again on a cluster that has lost them.
    let is_left = |(name, topic): (&TopicName, &Topic)| {
        let id = topic.facts.map(|facts| facts.source_topic_id);
        matches!(source.get(name), Some(Ok(Some(found))) if Some(found.id) == id)
    };
    let has_several = copied.clone().count() > 1;
    let missing = copied.clone().filter(|(name, _)| matches!(source.get(*name), Some(Ok(None))));
    let left = copied.filter(|entry| is_left(*entry)).map(|(_, topic)| topic);
    let intact_since = Topic::source_intact_since(left, missing.clone().map(|(_, topic)| topic));
    let may_be_lost = |topic: &Topic| {
        has_several && intact_since.is_none_or(|intact| topic.waiting_since.is_some_and(|since| since <= intact))
    };
    let action = |topic: &Topic| {
        Some(match target.get(&topic.target)?.as_ref().ok()? {
            None => Action::Forget,
            Some(_) if view.settings.options.on_delete == OnDelete::Keep => Action::Forget,
            Some(_) if may_be_lost(topic) => {
                Action::Wait("no topic of the route is left, so the source may have lost its data")
            }
            Some(_) if view.other_writers.contains_key(&topic.target) => Action::Wait("another route writes to it"),
            Some(_) if !topic.former_writers.is_empty() => Action::Wait("it also has the records of a removed route"),
            Some(found) if found.id == TopicId::NONE || found.id != topic.facts?.target_topic_id => {
                Action::Wait("its id does not show that it is the copy")
            }
            Some(found) => Action::Delete(found),
        })
    };
    missing.filter(|(_, topic)| !topic.paused).filter_map(|(name, topic)| Some((name, action(topic)?))).collect()
}

impl Deletions {
    pub fn inspect(
        &mut self,
        view: &RouteView,
        [source, target]: &[Cluster; 2],
        sides: Sides<'_>,
        inspection: &mut Inspection,
    ) {
        let (actions, route) = (actions(view, sides), &view.route);
        self.0.retain(|topic, _| actions.contains_key(topic));
        let admin = target.admin();
        let grace = view.settings.options.on_delete_after;
        for (topic, action) in actions {
            let target = &view.topics[topic].target;
            let new = || Missing { since: Instant::now(), target_ends: Vec::new(), warning: String::new() };
            let missing = self.0.entry(topic.clone()).or_insert_with(new);
            let outcome = match action {
                Action::Wait(why) => {
                    missing.since = Instant::now();
                    Err(format!("target topic {target} is not deleted: {why}"))
                }
                Action::Forget if missing.since.elapsed() < grace => continue,
                Action::Forget => Ok(format!("route {route} copies it no longer")),
                Action::Delete(found) => {
                    let Some(ends) = ends(admin, target, found.partitions) else { continue };
                    if ends != missing.target_ends {
                        (missing.since, missing.target_ends) = (Instant::now(), ends);
                    }
                    if missing.since.elapsed() < grace {
                        Err(format!(
                            "target topic {target} will be deleted after {grace:?} without new records; to keep it: `replisome \
                             topic remove --route {route} {topic}`"
                        ))
                    } else if inspection.may_change()
                        && is_unchanged((source.admin(), topic), (admin, target), found.id)
                    {
                        let deleted = admin.delete_topic(target).map_err(|error| error.text);
                        deleted.map(|()| format!("target topic {target} was deleted"))
                    } else {
                        continue;
                    }
                }
            };
            let event = |text: &str| {
                let text = format!("topic {topic} was deleted at the source; {text}");
                NewEvent::new(EventKind::Topic, text).on_topic(route, topic)
            };
            match outcome {
                Ok(text) => {
                    inspection.events.push(event(&text));
                    if view.topics[topic].by_name {
                        inspection
                            .warnings
                            .push(event("it was added by name, so a new topic with this name must be added again"));
                    }
                    inspection.forget.push(topic.clone());
                }
                Err(text) if text == missing.warning => {}
                Err(text) => {
                    inspection.warnings.push(event(&text));
                    missing.warning = text;
                }
            }
        }
    }
}

/// Whether the source topic is still missing, and the target topic is still the copy. A deletion must not rely on a shared answer.
fn is_unchanged(
    source: (&dyn ClusterAdmin, &TopicName),
    target: (&dyn ClusterAdmin, &TopicName),
    copy: TopicId,
) -> bool {
    let id = |(admin, topic): (&dyn ClusterAdmin, &TopicName)| {
        let described = describe(admin, [topic].into_iter()).ok()?.0.remove(topic)?.ok()?;
        Some(described.map(|described| described.id))
    };
    id(source) == Some(None) && id(target) == Some(Some(copy))
}

/// The end offsets of a topic, if all are known.
fn ends(admin: &dyn ClusterAdmin, topic: &TopicName, partitions: u32) -> Option<Vec<i64>> {
    let query = |number| (TopicPartition::new(topic.clone(), Partition(number)), OffsetQuery::HighWatermark);
    let ends = admin.offsets(&(0..partitions).map(query).collect::<Vec<_>>()).ok()?;
    ends.into_iter().map(|end| Some(end.ok()?.0)).collect()
}
