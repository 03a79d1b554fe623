//! What follows from the handovers of switched routes: their recoveries, and the filters of grants.

use common::assignment::Grant;
use common::batch_filter::BatchFilter;
use common::command;
use common::ids::{ClusterName, Revision, RouteName, RoutePartition, TopicId, TopicName};
use common::offsets::{NextOffset, StartPosition};
use common::reason::Reason;

use crate::table::rows::{AssignmentState, PartitionRow, Route, State, Topic};
use crate::table::types::command::TopicFacts;
use crate::table::types::handover::{Cursor, HandedTopic, Handover};

impl Route {
    pub fn handover(&self, id: Revision) -> Option<&Handover> {
        self.handovers.iter().find(|handover| handover.id == id)
    }

    /// Those that have stranded records, or can get some.
    pub fn open_handovers(&self) -> impl Iterator<Item = &Handover> {
        self.handovers.iter().filter(|handover| !handover.is_settled())
    }

    /// The last change of its handovers that was not a scan. `None` if there is nothing to scan.
    pub fn handovers_changed(&self) -> Option<Revision> {
        if self.leaving {
            return None;
        }
        self.open_handovers().map(|handover| handover.changed).max()
    }

    /// A source topic that the route has handed over, and has not got back.
    pub fn handed_over(&self, topic: &TopicName) -> Option<&HandedTopic> {
        self.handovers.iter().filter_map(|handover| handover.topics.get(topic)).find(|topic| !topic.is_returned)
    }

    /// The cluster on which the applications of a source topic run.
    pub fn active_cluster(&self, topic: &TopicName) -> &ClusterName {
        if self.switched || self.handed_over(topic).is_some() { &self.settings.target } else { &self.settings.source }
    }

    /// Where a partition starts after a switch back if it has no committed offset, because no route has copied it yet.
    /// Its earlier records are accounted for as stranded ones.
    fn start_after_return(&self, grant: &Grant) -> Option<NextOffset> {
        let topic = self.handovers.iter().rev().find_map(|handover| handover.topics.get(&grant.partition.topic))?;
        let cursor = topic.cursors.get(grant.partition.partition.0 as usize)?;
        let is_counted = topic.source_topic_id == grant.source_topic_id && cursor.unconfirmed.is_none();
        let offset = cursor.end.unwrap_or(cursor.until);
        (topic.is_returned && is_counted && offset > 0).then_some(NextOffset(offset))
    }

    /// The stranded records that are counted so far.
    pub fn stranded_records(&self) -> u64 {
        self.handovers.iter().flat_map(|handover| handover.topics.values()).map(HandedTopic::records).sum()
    }
}

impl State {
    /// The topics that a switch of the route can hand over. Of several with the same target, only its writer counts.
    pub fn switchable_topics<'a>(&'a self, route: &'a RouteName) -> impl Iterator<Item = (&'a TopicName, &'a Topic)> {
        self.topics_of(route).filter(move |(name, topic)| {
            !topic.leaving && !topic.switched && self.routes[route].sources.get(&topic.target) == Some(*name)
        })
    }

    /// The internal route that is copying stranded records of a route. There is at most one.
    pub fn recovery_of(&self, route: &RouteName) -> Option<(&RouteName, &Route)> {
        struct Recoveries(Vec<RouteName>);
        let is_recovery = |(_, other): &(&RouteName, &Route)| other.recovers.is_some() && !other.leaving;
        let all = self
            .derived((), || Recoveries(self.routes.iter().filter(is_recovery).map(|(name, _)| name.clone()).collect()));
        let recovers = |other: &Route| other.recovers.as_ref().is_some_and(|recovers| recovers.route == *route);
        all.0.iter().filter_map(|name| self.routes.get_key_value(name)).find(|(_, other)| recovers(other))
    }

    /// The account from which a recovery copies a topic. `None` for other routes.
    pub fn recovered_topic(&self, recovery: &RouteName, topic: &TopicName) -> Option<&HandedTopic> {
        let recovers = self.routes.get(recovery)?.recovers.as_ref()?;
        self.routes.get(&recovers.route)?.handover(recovers.handover)?.topics.get(topic)
    }

    /// The same for a partition. `None` also if it has no stranded records.
    pub fn recovered_cursor(&self, id: &RoutePartition) -> Option<&Cursor> {
        let cursors = &self.recovered_topic(&id.route, &id.topic)?.cursors;
        cursors.get(id.partition.0 as usize).filter(|cursor| cursor.records > 0)
    }

    /// Whether operators see a partition. No worker gets one that has nothing to recover, but its release can stall.
    pub fn is_listed(&self, id: &RoutePartition, row: &PartitionRow) -> bool {
        self.routes.get(&id.route).is_none_or(|route| route.recovers.is_none())
            || self.recovered_cursor(id).is_some()
            || matches!(row.assignment, AssignmentState::Releasing { .. })
    }

    /// The records that a recovery must copy from those partitions of a topic that the table does not contain yet.
    pub fn recovery_records_beyond(&self, recovery: &RouteName, name: &TopicName, topic: &Topic) -> Option<u64> {
        let known = topic.facts.map_or(0, |facts| facts.partitions);
        let cursors = self.recovered_topic(recovery, name)?.cursors.iter().skip(known as usize);
        Some(cursors.map(|cursor| cursor.records).sum())
    }

    /// Where the copies of the switched route end in a source partition of its reverse route. The switch has committed
    /// that offset, but Kafka expires it if the reverse route cannot start for a week. `None` unless both topics are
    /// known to be those of the switch.
    pub fn start_after_switch(&self, id: &RoutePartition, target: &TopicName, facts: TopicFacts) -> Option<NextOffset> {
        let route = self.routes.get(&id.route)?.settings.reverse_of.clone()?;
        let original = self.topics.get(&(route.clone(), target.clone()))?;
        let switched = self.routes.get(&route)?;
        let has_same_topics = original.facts?.ids() == (facts.target_topic_id, facts.source_topic_id)
            && facts.source_topic_id != TopicId::NONE
            && facts.target_topic_id != TopicId::NONE;
        // After a rolling switch, uncopied records can precede the last copy.
        let has_handed_over =
            (switched.switched || original.switched) && self.first_rolling(&route, original).is_none();
        if !has_same_topics || !has_handed_over {
            return None;
        }
        let row = self.partitions.get(&RoutePartition { route, topic: target.clone(), partition: id.partition })?;
        let checkpoint = row.checkpoint.as_deref()?;
        Some(NextOffset(checkpoint.offset_syncs?.newest.target.saturating_add_unsigned(checkpoint.records_beyond)))
    }

    /// Why a reverse route must not write a partition: compaction would replace stranded records with its copies.
    pub fn wait_for_stranded(&self, id: &RoutePartition, topic: &Topic) -> Option<Reason> {
        let switched = self.routes.get(&id.route)?.settings.reverse_of.as_ref()?;
        let original = self.routes.get(switched).filter(|route| !route.leaving)?.handed_over(&topic.target)?;
        let cursor = original.cursors.get(id.partition.0 as usize)?;
        if !original.holds_copies(cursor) || original.source_topic_id.contradicts(topic.facts?.target_topic_id) {
            return None;
        }
        // Another route into the topic strands records without end, and its source has them too.
        let target = &self.routes[&id.route].settings.target;
        let feeds = |(name, other): (&RouteName, &Route)| {
            *name != id.route
                && other.is_active()
                && other.settings.target == *target
                && other.sources.contains_key(&topic.target)
        };
        if self.routes.iter().any(feeds) {
            return None;
        }
        let text = if cursor.records > 0 {
            format!(
                "compaction would replace stranded records with the copies, so recover or dismiss them first: {}",
                command!("replisome route recover {} --to {}", switched, "{topic}.recovered")
            )
        } else {
            format!(
                "compaction could replace stranded records with the copies, and they are not counted yet: {}",
                command!("replisome route recover {}", switched)
            )
        };
        Some(Reason::Waiting { text })
    }

    /// Restricts a grant to the records that its route may copy. `None` if a recovery has none in the partition.
    pub fn filtered(&self, grant: Grant, topic: &Topic) -> Option<Grant> {
        let id = &grant.partition;
        let route = self.routes.get(&id.route)?;
        if route.recovers.is_none() {
            let start = if grant.start == StartPosition::Earliest { route.start_after_return(&grant) } else { None };
            let after_copies = topic.facts.and_then(|facts| self.start_after_switch(id, &topic.target, facts));
            let reverse_start = after_copies.map(|offset| offset.max(start.unwrap_or(offset)));
            return Some(Grant {
                start: start.map_or(grant.start, StartPosition::Offset),
                noted_offset: grant.noted_offset.max(reverse_start),
                filter: self.batch_filter(id, topic).map(Box::new),
                ..grant
            });
        }
        let stranded = self.recovered_topic(&id.route, &id.topic)?;
        if topic.leaving || stranded.source_topic_id.contradicts(grant.source_topic_id) {
            return None;
        }
        let cursor = self.recovered_cursor(id)?;
        let copied_ahead = cursor.copied_ahead.clone();
        let filter = BatchFilter { end_offset: Some(cursor.until), copied_ahead, ..cursor.reverse_filter() };
        let start = StartPosition::Offset(NextOffset(cursor.from));
        Some(Grant { start, filter: Some(Box::new(filter)), ..grant })
    }
}
