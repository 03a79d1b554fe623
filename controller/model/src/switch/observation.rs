//! Sorts the topics and groups of a switch by what stands in their way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::command;
use common::ids::{ClusterName, Partition, RouteName, TopicName};
use common::lag::{Basis, Lag};
use common::plural::listed;
use common::protection::Protection;
use common::reason::{Reason, Side};
use common::record_rules::RecordFilter;
use common::states::{OffsetsState, RouteState};

use super::groups::Groups;
use super::progress::{PartitionProgress, RouteProgress, TopicProgress};
use super::report::SourcePosition;
use super::rolling;
use crate::condition::{Code, Condition};
use crate::table::{Phase, SwitchPlan};

#[derive(Clone, Debug)]
pub struct Observation {
    pub(super) route: RouteName,
    target: ClusterName,
    pub(super) is_route_paused: bool,
    pub(super) filter: RecordFilter,
    pub(super) had_filter: bool,
    pub(super) has_rolling_topics: bool,
    pub(super) translates_since_update: bool,
    /// Whether the source can have topics that the route has not found.
    pub(super) may_lack_topics: bool,
    /// What the target lacks, and as of when.
    pub lag: Lag,
    pub source_seen_ms: Option<i64>,
    /// How far each partition is copied at least.
    pub positions: Vec<SourcePosition>,
    pub(super) has_workers: bool,
    /// Whether the route has the fence, and that does not deny writes at the source yet.
    pub is_source_open: bool,
    /// Whether a partition has no worker, or its worker does not copy it.
    pub(super) has_stalls: bool,
    /// Whether a worker fills a target for identical offsets, or has not reported yet whether it must.
    pub(super) is_preparing: bool,
    pub(super) topics: Topics,
    pub(super) rolling: RollingTopics,
    /// `None` if the route keeps no groups.
    pub(super) groups: Option<Arc<Groups>>,
    /// Whether it keeps none although nobody has declined them, and the switch does not look for them at the source.
    pub(super) may_leave_groups: bool,
}

/// The rolling topics of a planned switch. Their sources grow by copies, so offsets do not show whether they are quiet.
#[derive(Clone, Debug, Default)]
pub(super) struct RollingTopics {
    pub names: BTreeSet<TopicName>,
    pub partitions: BTreeMap<(TopicName, Partition), RollingPartition>,
    /// The lag of the switch's other topics. `None` if it has none.
    pub one_way_lag: Option<Lag>,
    /// Whether the source was read after the pause.
    pub are_confirmed: bool,
    /// Why that has failed.
    pub read_error: Option<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RollingPartition {
    /// It changes with each copied record.
    sequence: Option<u64>,
    next_offset: Option<i64>,
    lag: u64,
}

/// The rolling topics whose sources have more than copies after the route's position, or why that is unknown.
pub type SourceWrites = Result<BTreeSet<TopicName>, String>;

/// The topics of the switch, by finding.
#[derive(Clone, Debug, Default)]
pub(super) struct Topics {
    /// Some records are not at the target, or not certainly.
    pub behind: BTreeSet<TopicName>,
    /// Those of them that do not continue by themselves.
    pub waiting: BTreeSet<TopicName>,
    /// Those of them that wait for their first copy.
    pub uncopied: BTreeSet<TopicName>,
    /// Those of them that are paused, and are known to lack records.
    pub paused: BTreeSet<TopicName>,
    /// Those of them that are compacted, and wait for the recovery of stranded records.
    pub waiting_for_stranded: BTreeSet<TopicName>,
    /// Those of them whose targets lack partitions, with the target names and the needed counts.
    pub narrow: BTreeMap<TopicName, (TopicName, u32)>,
    /// Other producers have written to their copies.
    pub shared: BTreeSet<TopicName>,
    /// Their copies have lost records for good.
    pub damaged: BTreeSet<TopicName>,
    /// They are named as Kafka Streams names the changelogs of its state stores.
    pub changelogs: BTreeSet<TopicName>,
    /// They are written in transactions, or that is not known.
    pub transactional: BTreeSet<TopicName>,
    pub maybe_transactional: BTreeSet<TopicName>,
    /// With identical offsets: the topics that have a partition in each state.
    pub offsets: BTreeMap<OffsetsState, BTreeSet<TopicName>>,
}

impl Observation {
    pub fn of(route: &RouteProgress, plan: &SwitchPlan) -> Self {
        let settings = &route.settings;
        let mut observed = Self {
            route: route.name.clone(),
            target: settings.target.clone(),
            is_route_paused: route.state == RouteState::Paused,
            may_lack_topics: !matches!(route.state, RouteState::Running | RouteState::Paused),
            filter: settings.options.record_filter(),
            had_filter: settings.had_record_filter,
            has_rolling_topics: route.moving_topics(plan).any(|topic| topic.is_rolling),
            translates_since_update: settings.translates_since_update,
            lag: Lag::ZERO,
            source_seen_ms: route.source_seen_ms,
            positions: Vec::new(),
            has_workers: false,
            is_source_open: settings.options.fence,
            has_stalls: false,
            is_preparing: false,
            topics: Topics::default(),
            rolling: RollingTopics::default(),
            groups: route.groups.as_ref().map(|synced| Arc::new(Groups::of(route, synced, plan))),
            may_leave_groups: route.groups.is_none() && !plan.is_planned() && !settings.declines(Protection::Groups),
        };
        for topic in route.moving_topics(plan) {
            observed.add_topic(topic, plan);
            if plan.starts_rolling() {
                observed.topics.add_for_rolling_start(route, topic);
            }
            for partition in &topic.partitions {
                observed.add_partition(&topic.name, partition);
            }
        }
        if observed.may_lack_topics {
            let basis = if route.moving_topics(plan).next().is_none() { Basis::Partial } else { Basis::LastKnown };
            observed.lag = observed.lag + Lag::new(0, basis);
        }
        observed
    }

    fn add_topic(&mut self, topic: &TopicProgress, plan: &SwitchPlan) {
        let TopicProgress { name, lag, reason, .. } = topic;
        self.lag = self.lag + *lag;
        let ends_rolling = topic.is_rolling && !plan.is_failover();
        if ends_rolling {
            self.rolling.names.insert(name.clone());
        } else {
            self.rolling.one_way_lag = Some(self.rolling.one_way_lag.unwrap_or(Lag::ZERO) + *lag);
        }
        let is_paused = topic.phase == Phase::Paused;
        // Even if the new topic is empty, groups would get the records of the deleted one.
        let awaits_decision = topic.is_source_recreated && reason.as_ref().is_some_and(|reason| !reason.heals());
        let may_lag_by_copies = ends_rolling && !is_paused && reason.is_none() && lag.current().is_some();
        // Even if it is empty, applications would find its target unprotected, unsuitable or absent.
        let awaits_first_copy = topic.partitions.is_empty()
            && reason.as_ref().is_some_and(|reason| *reason != Reason::TopicMissing { side: Side::Source });
        let mut is_behind = *lag != Lag::ZERO && !may_lag_by_copies || awaits_decision || awaits_first_copy;
        // The source of a rolling topic is never confirmed without all partitions, even if the further ones are empty.
        if (is_behind || ends_rolling)
            && let Some(Reason::TooFewPartitions { topic: target, source, .. }) = reason
        {
            self.topics.narrow.insert(name.clone(), (target.clone(), *source));
            is_behind = true;
        }
        let findings = [
            (&mut self.topics.behind, is_behind),
            (&mut self.topics.waiting, is_behind && (is_paused || reason.is_some())),
            (&mut self.topics.uncopied, awaits_first_copy),
            (&mut self.topics.paused, is_paused && lag.current().is_some_and(|records| records > 0)),
            (&mut self.topics.shared, topic.has_foreign_records && !topic.is_rolling),
            (&mut self.topics.damaged, topic.has_lost_records),
            (&mut self.topics.changelogs, name.as_str().ends_with("-changelog")),
            (&mut self.topics.transactional, topic.is_transactional == Some(true)),
            (&mut self.topics.maybe_transactional, topic.is_transactional.is_none()),
        ];
        for (topics, applies) in findings {
            if applies {
                topics.insert(name.clone());
            }
        }
    }

    fn add_partition(&mut self, topic: &TopicName, row: &PartitionProgress) {
        self.has_workers |= row.has_worker;
        self.has_stalls |= !row.has_worker || row.is_stalled;
        if row.waits_for_stranded && row.lag_records > 0 {
            self.topics.waiting_for_stranded.insert(topic.clone());
        }
        if row.offsets_to_fill > 0 {
            self.is_preparing = true;
            self.topics.behind.insert(topic.clone());
        }
        if let Some(state) = row.offsets {
            self.is_preparing |= state == OffsetsState::Unknown && row.has_worker;
            self.topics.offsets.entry(state).or_default().insert(topic.clone());
        }
        if self.rolling.names.contains(topic) {
            let progress =
                RollingPartition { sequence: row.sequence, next_offset: row.next_offset, lag: row.lag_records };
            self.rolling.partitions.insert((topic.clone(), row.partition), progress);
        }
        self.positions.push(SourcePosition {
            topic: topic.clone(),
            partition: row.partition,
            next_offset: row.next_offset.or(row.noted_offset),
            end_offset: None,
        });
    }

    /// The groups that read topics of the switch.
    pub fn group_names(&self) -> impl Iterator<Item = &String> {
        self.groups().map(|group| &group.name)
    }

    /// Whether the switch only starts or ends rolling. It can then resume the route even after the cutover.
    pub fn is_only_rolling(&self, plan: &SwitchPlan) -> bool {
        plan.starts_rolling() || !self.rolling.names.is_empty() && self.rolling.one_way_lag.is_none()
    }

    /// Whether a paused switch needs `on_source_writes` before its next step.
    pub fn needs_source_writes(&self) -> bool {
        !self.has_workers && !self.rolling.names.is_empty()
    }

    /// Replaces what the lag says about the rolling topics.
    pub fn on_source_writes(&mut self, writes: SourceWrites) {
        let written = match writes {
            Ok(written) => written,
            Err(error) => {
                self.rolling.read_error = Some(error);
                return;
            }
        };
        self.rolling.are_confirmed = true;
        for topics in [&mut self.topics.behind, &mut self.topics.waiting, &mut self.topics.paused] {
            topics.retain(|topic| !self.rolling.names.contains(topic));
            topics.extend(written.iter().cloned());
        }
        if written.is_empty() && !self.may_lack_topics {
            self.lag = self.rolling.one_way_lag.unwrap_or(Lag::ZERO);
        }
    }

    /// Adds topics whose copies are followed by records of other producers.
    pub fn add_shared(&mut self, topics: &BTreeSet<TopicName>) {
        self.topics.shared.extend(topics.iter().cloned());
    }

    /// No switch adds them, because producers at the target would then send keys to other partitions.
    pub(super) fn missing_partitions(&self) -> Option<Condition> {
        let (topic, count) = self.topics.narrow.values().next()?;
        let grow = command!("kafka-topics --bootstrap-server BROKER --alter --topic {} --partitions {}", topic, count);
        let detail = format!("cluster {} has too few partitions", self.target);
        let condition = Condition::failed(Code::CopyingWaits, detail, format!("add them there, as in {grow}"));
        Some(condition.about(self.topics.narrow.keys()))
    }

    /// Why the source is not quiet or not completely copied. `before` is the previous observation.
    pub(super) fn obstacles(&self, before: &Self) -> Vec<String> {
        let earlier: BTreeSet<_> =
            before.positions.iter().map(|at| (&at.topic, at.partition, at.next_offset)).collect();
        let moved = self.positions.iter().filter(|at| !earlier.contains(&(&at.topic, at.partition, at.next_offset)));
        let copying = self.topics.behind.difference(&self.topics.waiting);
        let moved = moved.map(|at| &at.topic).filter(|topic| !self.rolling.names.contains(*topic));
        let active: BTreeSet<&TopicName> = moved.chain(copying).collect();
        let mut texts = Vec::new();
        let written = self.rolling.copied_since(&before.rolling);
        if !written.is_empty() {
            texts.push(format!("applications still write to these topics at the source: {}", listed(written)));
        }
        if !active.is_empty() {
            texts.push(format!("these topics still receive records or are being copied: {}", listed(active)));
        }
        texts.extend(self.missing_partitions().as_ref().map(Condition::note));
        let waiting = self.topics.waiting_otherwise();
        if !waiting.is_empty() {
            texts.push(format!("these topics wait or are paused, and can lack records: {}", listed(waiting)));
        }
        texts.extend(self.group_obstacle(before));
        texts
    }
}

impl Topics {
    /// Those that wait for something else than partitions.
    pub fn waiting_otherwise(&self) -> Vec<&TopicName> {
        self.waiting.iter().filter(|topic| !self.narrow.contains_key(*topic)).collect()
    }

    /// The start of a rolling switch allows a low lag, but needs a worker even for a partition without lag.
    fn add_for_rolling_start(&mut self, route: &RouteProgress, topic: &TopicProgress) {
        match topic.phase {
            Phase::Paused => _ = self.paused.insert(topic.name.clone()),
            Phase::Copying if !topic.is_being_copied() => _ = self.waiting.insert(topic.name.clone()),
            Phase::Copying if rolling::is_low_lag(route, topic.lag) => _ = self.behind.remove(&topic.name),
            _ => {}
        }
    }
}

impl RollingTopics {
    /// The topics that have not reached the end offsets that their sources had earlier.
    pub fn behind_ends_of(&self, earlier: &Self) -> BTreeSet<&TopicName> {
        self.topics_where(earlier, |now, earlier| {
            now.next_offset < earlier.next_offset.map(|next| next.saturating_add_unsigned(earlier.lag))
        })
    }

    fn copied_since(&self, earlier: &Self) -> BTreeSet<&TopicName> {
        self.topics_where(earlier, |now, earlier| now.sequence != earlier.sequence)
    }

    fn topics_where(
        &self,
        earlier: &Self,
        applies: fn(RollingPartition, RollingPartition) -> bool,
    ) -> BTreeSet<&TopicName> {
        let found = self
            .partitions
            .iter()
            .filter(|(key, now)| earlier.partitions.get(*key).is_some_and(|earlier| applies(**now, *earlier)));
        found.map(|((topic, _), _)| topic).collect()
    }
}
