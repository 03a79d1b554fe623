//! The first step of an inspection: reads the topics of a route on both clusters, and the offsets in its group. Changes nothing. Blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::by_side::BySide;
use common::identity::CommittedOffset;
use common::ids::{Epoch, Partition, TopicId, TopicName, TopicPartition};
use common::offsets::{NextOffset, StartPosition};
use common::reason::{Reason, Side};
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::offsets::{GroupOffset, GroupStore};
use kafka_core::error::{Error, ErrorKind};
use model::table::command::Finding;
use model::table::{EventKind, NewEvent};

use super::loops::announcement::is_provisional;
use super::offsets::parse;
use super::outcome::Inspection;
use super::selection::{Described, Selected, describe_shared, describe_with_permissions, guarded_tool};
use super::targets::decide::is_first_start;
use super::view::RouteView;
use crate::clusters::Cluster;
use crate::observed::first_offsets::TopicOffsets;

/// The responses of both clusters.
pub(crate) struct Observed {
    pub selected: Selected,
    pub source: BTreeMap<TopicName, Described>,
    /// By target name.
    pub target: BTreeMap<TopicName, Described>,
    /// The offsets of partitions that the table does not contain.
    pub stored: BTreeMap<TopicPartition, CommittedOffset>,
    /// The ends of partitions whose topic was added with the start `latest`.
    pub ends: BTreeMap<TopicPartition, NextOffset>,
}

impl Observed {
    /// The committed offsets of the partitions that these findings add to the table.
    pub fn committed(&self, findings: &BTreeMap<TopicName, Finding>) -> BTreeMap<TopicName, TopicOffsets> {
        let mut topics = BTreeMap::<TopicName, TopicOffsets>::new();
        for (topic, finding) in findings {
            let Finding::Ready { new_partitions, .. } = finding else { continue };
            for &partition in new_partitions.keys() {
                let stored = self.stored.get(&TopicPartition::new(topic.clone(), partition));
                topics.entry(topic.clone()).or_default().insert(partition, stored.map(|it| it.position.next_offset));
            }
        }
        topics
    }

    /// The ids of the topics that both clusters have.
    pub fn ids(&self) -> BTreeMap<TopicName, (TopicId, TopicId)> {
        let ids = |(topic, target): (&TopicName, &TopicName)| match (&self.source[topic], &self.target[target]) {
            (Ok(Some(source)), Ok(Some(target))) => Some((topic.clone(), (source.id, target.id))),
            _ => None,
        };
        self.selected.topics.iter().filter_map(ids).collect()
    }
}

/// The state at the first inspection of the route.
pub(crate) struct FirstInspection {
    /// Whether the group had no offset of Replisome.
    pub is_fresh: bool,
    /// The greatest stored epoch.
    pub epoch: Epoch,
    /// The topics of the source with their number of partitions. Empty once the route has discovered its topics.
    pub partitions: Arc<BTreeMap<TopicName, u32>>,
    /// The ends of the partitions, if the route starts at the latest records. Records after the first inspection are copied, however
    /// long it takes until a partition is claimed.
    pub ends: BTreeMap<TopicPartition, NextOffset>,
}

/// Observes one route repeatedly.
#[derive(Default)]
pub(crate) struct Observer {
    pub first: Option<FirstInspection>,
    /// Whether each cluster is known to be unable to describe topics.
    without_ids: BySide<bool>,
}

impl Observer {
    pub fn observe(
        &mut self,
        view: &RouteView,
        clusters: &[Cluster; 2],
        inspection: &mut Inspection,
    ) -> Result<Observed, Error> {
        let [source, target] = clusters;
        let selected = Selected::of_round(view, source)?;
        let mut at_source = describe_shared(source, selected.topics.keys())?;
        let mut at_target = describe_shared(target, selected.topics.values())?;
        let starting = BTreeMap::from_iter(selected.topics.iter().filter(|(topic, _)| needs_permissions(view, topic)));
        add_permissions(source, starting.keys().copied(), &mut at_source.0)?;
        add_permissions(target, starting.values().copied(), &mut at_target.0)?;
        for (side, lacks_ids) in [(Side::Source, at_source.1), (Side::Target, at_target.1)] {
            if lacks_ids && !self.without_ids[side] {
                self.without_ids[side] = true;
                let text = format!(
                    "the {side} cluster does not support describing topics, so recreated topics are not detected"
                );
                inspection.events.push(NewEvent::new(EventKind::Topic, text).on_route(&view.route));
            }
        }
        let mut new_partitions = Vec::new();
        for (topic, described) in &at_source.0 {
            if let Ok(Some(described)) = described {
                let new = view.facts(topic).map_or(0, |facts| facts.partitions)..described.partitions;
                new_partitions.extend(new.map(|partition| TopicPartition::new(topic.clone(), Partition(partition))));
            }
        }
        let stored = self.stored(view, source, &new_partitions)?;
        new_partitions.retain(|partition| {
            added_start(view, &partition.topic) == Some(StartPosition::Latest) && !stored.contains_key(partition)
        });
        let ends = if new_partitions.is_empty() { BTreeMap::new() } else { ends(source.admin(), &new_partitions)? };
        Ok(Observed { selected, source: at_source.0, target: at_target.0, stored, ends })
    }

    /// The stored offsets of partitions that the table does not contain. The first inspection reads all offsets of the group, because
    /// the start of partitions depends on whether there are any.
    fn stored(
        &mut self,
        view: &RouteView,
        source: &Cluster,

        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        if let Some(first) = self.first.as_mut().filter(|_| view.has_discovered_topics) {
            first.partitions = Arc::default();
        }
        let mut group = source.group(&view.settings.group);
        if !view.has_discovered_topics && self.first.is_none() {
            let all = match group.read_all() {
                Err(error) if error.kind == ErrorKind::Unsupported => {
                    let known = source.topics()?.iter().flat_map(|(topic, count)| {
                        (0..*count).map(|partition| TopicPartition::new(topic.clone(), Partition(partition)))
                    });
                    read(&mut group, &known.collect::<Vec<_>>())?
                }
                all => all?,
            };
            let stored = parsed(all);
            let is_fresh = is_first_start(stored.values());
            let ends = match view.settings.start {
                StartPosition::Latest if is_fresh => ends(source.admin(), partitions)?,
                _ => BTreeMap::new(),
            };
            let epoch = stored.values().map(CommittedOffset::epoch).max().unwrap_or_default();
            self.first = Some(FirstInspection {
                is_fresh,
                epoch,
                partitions: source.topic_listing()?.partition_counts.clone(),
                ends,
            });
            return Ok(stored);
        }
        let read = if partitions.is_empty() { Vec::new() } else { read(&mut group, partitions)? };
        Ok(parsed(read))
    }
}

/// Whether a topic is about to start, or waits for a permission. For the others, workers report a missing one.
fn needs_permissions(view: &RouteView, topic: &TopicName) -> bool {
    // A tool's topic that is left out never enters the table.
    let Some(row) = view.topics.get(topic) else { return guarded_tool(view, topic).is_none() };
    row.facts.is_none() || matches!(row.waiting, Some(Reason::Denied { .. }))
}

/// Describes those of the topics that exist again, with the permissions of the client.
fn add_permissions<'a>(
    cluster: &Cluster,
    topics: impl Iterator<Item = &'a TopicName>,
    described: &mut BTreeMap<TopicName, Described>,
) -> Result<(), Error> {
    let existing = topics.filter(|topic| matches!(described[*topic], Ok(Some(_))));
    let with_permissions = describe_with_permissions(cluster.admin(), existing)?;
    described.extend(with_permissions);
    Ok(())
}

/// The ends of partitions for readers of committed records, without those that are unknown now.
fn ends(
    admin: &dyn ClusterAdmin,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, NextOffset>, Error> {
    let queries: Vec<_> = partitions.iter().map(|partition| (partition.clone(), OffsetQuery::LastStable)).collect();
    let found = match admin.offsets(&queries) {
        Err(error) if error.kind == ErrorKind::Unsupported => return Ok(BTreeMap::new()),
        found => found?,
    };
    Ok(partitions.iter().cloned().zip(found).filter_map(|(partition, end)| Some((partition, end.ok()?))).collect())
}

/// The start that an operator chose for a new topic.
pub(crate) fn added_start(view: &RouteView, topic: &TopicName) -> Option<StartPosition> {
    view.topics.get(topic).filter(|known| known.facts.is_none())?.start
}

fn read(group: &mut GroupStore, partitions: &[TopicPartition]) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
    let read = group.read(partitions)?;
    Ok(partitions.iter().cloned().zip(read).filter_map(|(partition, offset)| Some((partition, offset?))).collect())
}

/// The offsets from which copying continues.
fn parsed(offsets: Vec<(TopicPartition, GroupOffset)>) -> BTreeMap<TopicPartition, CommittedOffset> {
    let parsed = offsets.into_iter().map(|(partition, offset)| (partition, parse(&offset)));
    parsed.filter(|(_, stored)| !is_provisional(stored)).collect()
}
