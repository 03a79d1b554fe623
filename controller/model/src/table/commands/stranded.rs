//! Keeps account of stranded records, from a switch until they are recovered or dismissed.
//!
//! Invariant: the cursors of a topic do not change while a recovery copies it, because its grants are made from them.
//! They pass the records in the same log entry that removes the recovery.
//!
//! In a recovery, a partition without stranded records has an owner but no grant, and commands and metrics leave it
//! out.

use std::collections::{BTreeMap, BTreeSet};

use common::batch_filter::BatchFilter;
use common::config::{Engine, RouteSettings};
use common::ids::{Revision, RouteName, RoutePartition, TopicId, TopicName};
use common::offsets::StartPosition;
use common::plural::counted;
use common::route_options::{RouteOptions, Schemas};

use crate::table::rows::{AssignmentState, PartitionRow, State, UnassignedReason};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::feature::Feature;
use crate::table::types::handover::{
    Cursor, HandedTopic, Handover, LastKnown, Recovers, SettledRecords, StrandedAction,
};
use crate::table::types::outcome::{Effect, Rejection};
use crate::table::types::synced::ConfigBaseline;

impl State {
    /// Starts the account of a switch of these topics, or of the whole route. Call it before the routes change.
    pub(super) fn begin_handover(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        reverse: &RouteName,
        only: Option<&BTreeSet<TopicName>>,
    ) {
        if !self.supports(Feature::StrandedRecords) || self.routes[route].switched {
            return;
        }
        // A topic that was deleted before the switch strands nothing, so it gets no cursors.
        let deleted = if self.supports(Feature::TopicHistory) { self.deleted_topics(route) } else { BTreeSet::new() };
        let is_failover =
            self.supports(Feature::FailoverAccounts) && self.routes[route].fails_over(only.unwrap_or(&BTreeSet::new()));
        let mut topics = BTreeMap::new();
        for (name, topic) in self.topics_of(route) {
            if topic.leaving || topic.switched || only.is_some_and(|only| !only.contains(name)) {
                continue;
            }
            let source_topic_id = topic.facts.map_or(TopicId::NONE, |facts| facts.source_topic_id);
            let mut handed = HandedTopic::new(topic.target.clone(), source_topic_id);
            if topic.facts.is_none() || deleted.contains(name) {
                topics.insert(name.clone(), handed);
                continue;
            }
            // The first scan reads the settings that the table lacks.
            let settings = self.routes[route].synced.baseline(name).map(ConfigBaseline::at_source).unwrap_or_default();
            handed.is_compacted = self.supports(Feature::CompactedAccounts)
                && settings.get("cleanup.policy").is_none_or(|policy| policy.contains("compact"));
            for (id, row) in self.partitions_of(route, name) {
                let opposite =
                    RoutePartition { route: reverse.clone(), topic: topic.target.clone(), partition: id.partition };
                handed.cursors.resize_with(id.partition.0 as usize, Cursor::unknown);
                let cutover = self.routes[route].switches.iter().find_map(|switch| switch.start_offset(id));
                let rolling_until = self.rolling_role(route, name).map(|_| cutover.map_or(i64::MAX, |end| end.0));
                let mut cursor = first_cursor(row, self.partitions.get(&opposite), cutover.is_some(), rolling_until);
                if self.first_rolling(route, topic).is_some()
                    && let Some(filter) = self.batch_filter(id, topic)
                {
                    add_reverse_copies(&mut cursor, filter);
                }
                if let Some(known) = cursor.unconfirmed.as_mut().filter(|_| self.routes[route].lacks_switch()) {
                    // It can be from after the real switch, and would count the copies of the reverse route as lost.
                    known.source_end = None;
                }
                cursor.awaits_count = is_failover && handed.is_compacted;
                let mut pauses = self.routes[route].switches.iter().filter_map(|switch| switch.pause.as_ref());
                cursor.copied_ahead = pauses.find_map(|pause| pause.copied_ahead.get(id)).cloned().unwrap_or_default();
                handed.cursors.push(cursor);
            }
            topics.insert(name.clone(), handed);
        }
        let returned = only.map(|_| BTreeSet::from_iter(topics.values().map(|topic| topic.target.clone())));
        self.return_topics(stamp, reverse, returned.as_ref());
        let handover = Handover {
            id: stamp.revision,
            changed: stamp.revision,
            reverse: reverse.clone(),
            finds_topics: only.is_none(),
            accepts_unknown: false,
            is_failover,
            topics,
        };
        self.routes.add_handover(route, handover);
    }

    /// Notes that a route copies these source topics again, or all. Their accounts end where it continues.
    pub(super) fn return_topics(&mut self, stamp: &Stamp, route: &RouteName, only: Option<&BTreeSet<TopicName>>) {
        if !self.routes.contains_key(route) {
            return;
        }
        for handover in self.routes.handovers_mut(route) {
            handover.changed = stamp.revision;
            handover.finds_topics = false;
            for (name, topic) in &mut handover.topics {
                topic.is_returned |= only.is_none_or(|only| only.contains(name));
            }
        }
    }

    pub(super) fn apply_stranded(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        action: StrandedAction,
    ) -> Result<Effect, Rejection> {
        if self.routes.get(route).is_none_or(|known| known.leaving) {
            return Err(Rejection::UnknownRoute(route.clone()));
        }
        match action {
            StrandedAction::Note { handover, seen, topics } => self.record_stranded(route, handover, seen, topics),
            StrandedAction::Recover { handover, sources } => self.begin_recovery(stamp, route, handover, sources),
            StrandedAction::Finish { recovery } => self.finish_recovery(stamp, route, &recovery),
            StrandedAction::Dismiss { with_unknown } => self.dismiss_stranded(stamp, route, with_unknown),
        }
    }

    fn record_stranded(
        &mut self,
        route: &RouteName,
        id: Revision,
        seen: Revision,
        topics: BTreeMap<TopicName, HandedTopic>,
    ) -> Result<Effect, Rejection> {
        let current = self.routes.handover_mut(route, id).filter(|handover| handover.changed <= seen);
        current.ok_or_else(|| Rejection::RouteChanged(route.clone()))?.topics.extend(topics);
        Ok(Effect::Done)
    }

    fn begin_recovery(
        &mut self,
        stamp: &Stamp,
        route: &RouteName,
        id: Revision,
        sources: BTreeMap<TopicName, TopicName>,
    ) -> Result<Effect, Rejection> {
        let changed = || Rejection::RouteChanged(route.clone());
        let name = RouteName::new(format!("recovery-{}", stamp.revision)).expect("a short name of legal characters");
        if self.recovery_of(route).is_some() || self.routes.contains_key(&name) || self.retired.contains_key(&name) {
            return Err(changed());
        }
        let handover = self.routes[route].handover(id).ok_or_else(changed)?;
        let settings = self.recovery_settings(route, handover, &name, &sources).ok_or_else(changed)?;
        let text = format!("route {name} copies the stranded records of route {route} to cluster {}", settings.target);
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_route(route));

        // No route between the two clusters may take a recovered topic to the other one.
        let ours = &self.routes[route];
        let outgoing = self
            .routes
            .iter()
            .filter(|(_, other)| other.settings.source == settings.target && ours.uses(&other.settings.target));
        let outgoing: Vec<RouteName> = outgoing.map(|(other, _)| other.clone()).collect();
        self.routes.add(name.clone(), settings, stamp.revision);
        self.routes.set_recovers(&name, Recovers { route: route.clone(), handover: id });
        for (target, topic) in sources {
            for other in &outgoing {
                self.leave_out(other, &target);
            }
            self.ensure_topic(&name, &topic, target);
            self.topics.add_by_name(&name, &topic, None);
        }
        self.routes.handover_mut(route, id).expect("just looked up").changed = stamp.revision;
        Ok(Effect::Done)
    }

    /// `RouteSettings::holds_ambiguous_ids` for a recovery of the stranded records of this route.
    fn recovery_holds_ambiguous_ids(&self, route: &RouteSettings) -> bool {
        match route.options.schemas {
            Schemas::Copy => self.supports(Feature::AmbiguousIds) || !route.options.schema_topics.is_empty(),
            _ => route.holds_ambiguous_ids,
        }
    }

    /// `None` unless the topics belong to the handover, and are active on the same cluster.
    fn recovery_settings(
        &self,
        route: &RouteName,
        handover: &Handover,
        name: &RouteName,
        sources: &BTreeMap<TopicName, TopicName>,
    ) -> Option<RouteSettings> {
        let route = &self.routes[route];
        let active = route.active_cluster(sources.values().next()?);
        let group = format!("replisome.{}.{name}", self.fleet);
        let mut settings = RouteSettings::new(route.settings.source.clone(), active.clone(), group);
        // The pool of a switched route may have been lost with its site.
        let running = if route.switched { self.routes.get(&handover.reverse).unwrap_or(route) } else { route };
        settings.pool = running.settings.pool.clone();
        settings.engine = route.settings.engine;
        settings.recompresses = route.settings.recompresses;
        settings.options = recovery_options(&route.settings.options, *active != route.settings.source);
        settings.holds_ambiguous_ids =
            settings.options.schemas == Schemas::Translate && self.recovery_holds_ambiguous_ids(&route.settings);
        for topic in sources.values() {
            let stranded = handover.topics.get(topic)?;
            if route.active_cluster(topic) != active {
                return None;
            }
            settings.tags_copies |= stranded.has_tagged_copies();
            let has_copies = |cursor: &Cursor| !cursor.reverse_producers.is_empty() || !cursor.copied_ahead.is_empty();
            if settings.tags_copies || stranded.cursors.iter().any(has_copies) {
                settings.engine = Engine::Batches;
            }
        }
        Some(settings)
    }

    fn finish_recovery(&mut self, stamp: &Stamp, route: &RouteName, recovery: &RouteName) -> Result<Effect, Rejection> {
        let running = self.recovery_of(route).filter(|(name, _)| *name == recovery);
        let recovers = running.and_then(|(_, row)| row.recovers.as_ref());
        let id = recovers.ok_or_else(|| Rejection::UnknownRoute(recovery.clone()))?.handover;
        let mut settled = Vec::new();
        if let Some(handover) = self.routes.handover_mut(route, id) {
            handover.changed = stamp.revision;
            for (name, topic) in &mut handover.topics {
                let copied = self.topics.get(&(recovery.clone(), name.clone()));
                let Some(copied) = copied.filter(|copied| !copied.leaving) else { continue };
                let records = counted(topic.records(), "stranded record");
                let text = format!("{records} of topic {name} recovered into topic {}", copied.target);
                self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_topic(route, name));
                settled.extend(topic.settle(name, Some(copied.target.clone())));
            }
        }
        self.record_settled(route, settled);
        self.cancel_recovery(stamp, route)?;
        Ok(Effect::Done)
    }

    fn dismiss_stranded(&mut self, stamp: &Stamp, route: &RouteName, with_unknown: bool) -> Result<Effect, Rejection> {
        self.cancel_recovery(stamp, route)?;
        let mut events = Vec::new();
        let mut settled = Vec::new();
        for handover in self.routes.handovers_mut(route) {
            handover.changed = stamp.revision;
            handover.accepts_unknown |= with_unknown;
            for (name, topic) in &mut handover.topics {
                let known = (topic.records() > 0).then(|| counted(topic.records(), "stranded record"));
                let lost = topic.loss.take().map(|loss| format!("lost stranded records ({loss})"));
                for what in known.into_iter().chain(lost) {
                    let text = format!("{what} of topic {name} dismissed");
                    events.push(NewEvent::new(EventKind::Audit, text).on_topic(route, name));
                }
                settled.extend(topic.settle(name, None));
                topic.cursors.iter_mut().for_each(|cursor| cursor.awaits_count &= !with_unknown);
            }
        }
        self.record_settled(route, settled);
        if with_unknown {
            let text = format!("an unknown number of stranded records of route {route} dismissed");
            events.push(NewEvent::new(EventKind::Audit, text).on_route(route));
        }
        for event in events {
            self.events.record(stamp, event);
        }
        Ok(Effect::Done)
    }

    fn record_settled(&mut self, route: &RouteName, settled: Vec<SettledRecords>) {
        if self.supports(Feature::SettledRecords) {
            self.routes.add_settled(route, settled);
        }
    }

    /// Removes the internal route that copies the stranded records of this one, if there is one.
    pub(super) fn cancel_recovery(&mut self, stamp: &Stamp, route: &RouteName) -> Result<(), Rejection> {
        let Some(recovery) = self.recovery_of(route).map(|(name, _)| name.clone()) else { return Ok(()) };
        self.remove_route(stamp, &recovery, false).map(drop)
    }
}

/// A recovery has the filter of its route. It translates schema ids even for `--schemas copy`, because the target may
/// have given the id of a stranded schema to another one since the switch.
fn recovery_options(route: &RouteOptions, changes_cluster: bool) -> RouteOptions {
    let options = RouteOptions::default().with_record_filter(route.record_filter());
    if !changes_cluster || matches!(route.schemas, Schemas::None | Schemas::Check) {
        return options;
    }
    RouteOptions { schemas: Schemas::Translate, ..options.with_schemas_of(route) }
}

/// The cursor of a partition at its switch. `opposite` is its row in the reverse route. `is_searched` tells whether the
/// switch has confirmed the checkpoint at the target.
fn first_cursor(
    row: &PartitionRow,
    opposite: Option<&PartitionRow>,
    is_searched: bool,
    rolling_until: Option<i64>,
) -> Cursor {
    let checkpoint = row.checkpoint.as_deref();
    let offset_syncs = checkpoint.and_then(|checkpoint| checkpoint.offset_syncs);
    let beyond = checkpoint.map_or(0, |checkpoint| checkpoint.records_beyond);
    let start = if let StartPosition::Offset(start) = row.start { Some(start) } else { None };
    let acked_offset = checkpoint.map(|checkpoint| checkpoint.next_offset).or(row.noted_offset.get()).or(start);
    let is_clean =
        matches!(row.assignment, AssignmentState::Unassigned(UnassignedReason::New | UnassignedReason::Released));
    let known = LastKnown {
        acked_offset: acked_offset.map(|offset| offset.0),
        source_end: checkpoint.and_then(|checkpoint| checkpoint.source_end.get()).map(|end| end.0),
        offset_syncs,
        sequence: if is_searched { offset_syncs.map(|syncs| syncs.newest.sequence + beyond) } else { None },
        is_clean,
        rolling_until,
    };
    let late_copies = match offset_syncs {
        Some(offset_syncs) if !is_clean => Some(BatchFilter {
            producers: vec![offset_syncs.producer],
            from_offset: offset_syncs.newest.target.saturating_add_unsigned(beyond),
            ..BatchFilter::default()
        }),
        _ => None,
    };
    let reverse = opposite.and_then(|row| row.checkpoint.as_ref()?.offset_syncs);
    Cursor {
        unconfirmed: Some(Box::new(known)),
        reverse_producers: Vec::from_iter(reverse.map(|offset_syncs| offset_syncs.producer)),
        late_copies: late_copies.map(Box::new),
        ..Cursor::default()
    }
}

/// Lets a cursor recognise what the reverse route has copied into a two-way log before the switch.
fn add_reverse_copies(cursor: &mut Cursor, left_out: BatchFilter) {
    cursor.reverse_tag = left_out.origin;
    for producer in left_out.producers {
        if !cursor.is_reverse_producer(producer) {
            cursor.reverse_producers.insert(0, producer);
        }
    }
}
