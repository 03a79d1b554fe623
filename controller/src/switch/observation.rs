//! What the lists of the admin API say about the topics of a switch and their groups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::TopicName;
use common::lag::{Basis, Lag};
use common::plural::listed;
use common::record_rules::RecordFilter;
use common::states::{GroupState, OffsetsState, RouteState, TopicState};
use proto::v1;

use crate::state::SwitchPlan;

/// The rows of one route.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    pub route: v1::Route,
    pub topics: Vec<v1::Topic>,
    /// A single judgement needs them only for identical offsets.
    pub partitions: Vec<v1::Assignment>,
    pub groups: v1::ListGroupsReply,
}

#[derive(Clone, Debug)]
pub struct Observation {
    pub(super) route: String,
    pub(super) is_route_paused: bool,
    pub(super) filter: RecordFilter,
    pub(super) had_filter: bool,
    pub(super) translates_since_update: bool,
    /// Whether the source can have topics that the route has not found.
    pub(super) may_lack_topics: bool,
    /// What the target lacks, and as of when.
    pub lag: Lag,
    pub source_seen_ms: Option<i64>,
    /// How far each partition is copied at least.
    pub positions: Vec<v1::SourcePosition>,
    pub has_workers: bool,
    /// Whether a partition has no worker, or its worker does not copy it.
    pub(super) has_stalls: bool,
    /// Whether a worker fills a target for identical offsets, or has not reported yet whether it must.
    pub is_preparing: bool,
    pub(super) topics: Topics,
    /// `None` if the route keeps no groups.
    pub(super) groups: Option<Groups>,
}

/// The topics of the switch, by finding.
#[derive(Clone, Debug, Default)]
pub(super) struct Topics {
    /// Some records are not at the target, or not certainly.
    pub behind: BTreeSet<String>,
    /// Those of them that do not continue by themselves.
    pub waiting: BTreeSet<String>,
    /// Those of them that are paused, and are known to lack records.
    pub paused: BTreeSet<String>,
    /// Other producers have written to their copies.
    pub shared: BTreeSet<String>,
    /// Their copies have lost records for good.
    pub damaged: BTreeSet<String>,
    /// They are named as Kafka Streams names the changelogs of its state stores.
    pub changelogs: BTreeSet<String>,
    /// With identical offsets: the topics that have a partition in each state.
    pub offsets: BTreeMap<OffsetsState, BTreeSet<String>>,
}

#[derive(Clone, Debug)]
pub(super) struct Groups {
    pub all: Vec<Group>,
    /// How long ago they were read, and why they are not read now.
    pub age: Option<Duration>,
    pub unread: Option<String>,
}

/// A group that reads topics of the switch.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub name: String,
    /// By all topics of the route.
    pub state: GroupState,
    pub trouble: String,
    /// Whether its offsets cannot move, however long the switch waits.
    pub is_unsupported: bool,
    /// In the topics of the switch.
    pub offsets: Vec<v1::GroupOffset>,
    /// Its other topics: those that the route goes on copying, and those that it does not copy.
    pub staying: BTreeSet<String>,
    pub left_out: Vec<String>,
}

impl Observation {
    pub fn of(listing: &Listing, plan: &SwitchPlan) -> Self {
        let route = &listing.route;
        let state = RouteState::parse(&route.state);
        let mut observed = Self {
            route: route.name.clone(),
            is_route_paused: state == Some(RouteState::Paused),
            may_lack_topics: !matches!(state, Some(RouteState::Running | RouteState::Paused)),
            filter: route.spec().options.record_filter(),
            had_filter: route.had_record_filter,
            translates_since_update: route.translates_since_update,
            lag: Lag::ZERO,
            source_seen_ms: route.source_seen_ms,
            positions: Vec::new(),
            has_workers: false,
            has_stalls: false,
            is_preparing: false,
            topics: Topics::default(),
            groups: (!route.groups.is_empty()).then(|| Groups::of(listing, plan)),
        };
        let mut moving = BTreeSet::new();
        for topic in listing.topics.iter().filter(|topic| moves(plan, topic)) {
            moving.insert(&topic.topic);
            observed.add_topic(topic);
        }
        for row in &listing.partitions {
            if let Some(partition) = row.partition.as_ref().filter(|partition| moving.contains(&partition.topic)) {
                observed.add_partition(partition, row);
            }
        }
        if observed.may_lack_topics {
            let basis = if moving.is_empty() { Basis::Partial } else { Basis::LastKnown };
            observed.lag = observed.lag + Lag::new(0, basis);
        }
        observed
    }

    fn add_topic(&mut self, topic: &v1::Topic) {
        let lag = Lag::read(topic.lag_records, &topic.lag_state).unwrap_or(Lag::UNKNOWN);
        self.lag = self.lag + lag;
        let is_paused = TopicState::parse(&topic.state) == Some(TopicState::Paused);
        // Even if the new topic is empty, groups would get the records of the deleted one.
        let awaits_decision = topic.source_recreated && topic.reason.as_ref().is_some_and(|reason| !reason.heals);
        let is_behind = lag != Lag::ZERO || awaits_decision;
        let findings = [
            (&mut self.topics.behind, is_behind),
            (&mut self.topics.waiting, is_behind && (is_paused || topic.reason.is_some())),
            (&mut self.topics.paused, is_paused && lag.current().is_some_and(|records| records > 0)),
            (&mut self.topics.shared, topic.foreign_records > 0),
            (&mut self.topics.damaged, topic.lost_records > 0),
            (&mut self.topics.changelogs, topic.topic.ends_with("-changelog")),
        ];
        for (topics, applies) in findings {
            if applies {
                topics.insert(topic.topic.clone());
            }
        }
    }

    fn add_partition(&mut self, partition: &v1::RoutePartition, row: &v1::Assignment) {
        self.has_workers |= !row.worker.is_empty();
        self.has_stalls |= row.worker.is_empty() || row.reason.is_some();
        if row.offsets_to_fill > 0 {
            self.is_preparing = true;
            self.topics.behind.insert(partition.topic.clone());
        }
        if !row.offsets.is_empty() {
            let state = OffsetsState::parse(&row.offsets).unwrap_or(OffsetsState::Unknown);
            self.is_preparing |= state == OffsetsState::Unknown && !row.worker.is_empty();
            self.topics.offsets.entry(state).or_default().insert(partition.topic.clone());
        }
        self.positions.push(v1::SourcePosition {
            topic: partition.topic.clone(),
            partition: partition.partition,
            next_offset: row.next_offset.or(row.noted_offset),
            end_offset: None,
        });
    }

    /// Adds topics whose copies are followed by records of other producers.
    pub fn add_shared(&mut self, topics: &BTreeSet<TopicName>) {
        self.topics.shared.extend(topics.iter().map(TopicName::to_string));
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().flat_map(|groups| &groups.all)
    }

    /// The groups whose offsets a planned switch waits for.
    pub(super) fn groups_left(&self) -> impl Iterator<Item = &Group> {
        let behind = self.groups().filter(|group| group.state == GroupState::Failing || group.is_behind());
        behind.filter(|group| !group.is_unsupported)
    }

    /// Why the source is not quiet or not completely copied. `before` is the previous observation.
    pub(super) fn obstacles(&self, before: &Self) -> Vec<String> {
        let earlier: BTreeSet<_> =
            before.positions.iter().map(|at| (&at.topic, at.partition, at.next_offset)).collect();
        let moved = self.positions.iter().filter(|at| !earlier.contains(&(&at.topic, at.partition, at.next_offset)));
        let copying = self.topics.behind.difference(&self.topics.waiting);
        let active: BTreeSet<&String> = moved.map(|at| &at.topic).chain(copying).collect();
        let mut texts = Vec::new();
        if !active.is_empty() {
            texts.push(format!("these topics still receive records or are being copied: {}", listed(active)));
        }
        if !self.topics.waiting.is_empty() {
            texts.push(format!(
                "these topics wait or are paused, and can lack records: {}",
                listed(&self.topics.waiting)
            ));
        }
        let behind: Vec<&String> = self.groups_left().map(|group| &group.name).collect();
        if !behind.is_empty() {
            texts.push(format!("the offsets of these groups are not at the target yet: {}", listed(behind)));
        } else if self.committed_offsets().ne(before.committed_offsets()) {
            texts.push("consumer groups still commit offsets".to_owned());
        }
        texts
    }

    /// Those of all groups at the source, in a stable order.
    fn committed_offsets(&self) -> impl Iterator<Item = i64> {
        self.groups().flat_map(|group| &group.offsets).map(|offset| offset.source_offset)
    }
}

impl Groups {
    fn of(listing: &Listing, plan: &SwitchPlan) -> Self {
        let switched: BTreeSet<&String> =
            listing.topics.iter().filter(|topic| topic.switched).map(|topic| &topic.topic).collect();
        let mut all = Vec::new();
        for group in &listing.groups.groups {
            let (offsets, staying): (Vec<_>, Vec<_>) =
                group.offsets.iter().cloned().partition(|offset| covers(plan, &offset.topic));
            if offsets.is_empty() && !staying.is_empty() {
                continue;
            }
            all.push(Group {
                name: group.name.clone(),
                state: GroupState::parse(&group.state).unwrap_or(GroupState::Failing),
                trouble: group.trouble.clone(),
                is_unsupported: group.is_unsupported,
                offsets,
                staying: staying.into_iter().map(|offset| offset.topic).collect(),
                left_out: group.left_out.iter().filter(|topic| !switched.contains(topic)).cloned().collect(),
            });
        }
        let unread = listing.groups.unread.get(&listing.route.name).cloned();
        Self { all, age: listing.groups.age_ms.map(Duration::from_millis), unread }
    }
}

impl Group {
    /// Whether some offsets are still to be translated. The state shows only the most severe finding.
    pub fn is_behind(&self) -> bool {
        self.has_own_state(GroupState::Copying) || self.offsets.iter().any(|offset| offset.target_offset.is_none())
    }

    /// Whether it has this state, and not just because of the topics that stay.
    pub fn has_own_state(&self, state: GroupState) -> bool {
        let is_synced =
            |offset: &v1::GroupOffset| offset.target_offset.is_some() && offset.stored_offset == offset.target_offset;
        self.state == state && (self.staying.is_empty() || !self.offsets.iter().all(is_synced))
    }
}

impl Listing {
    /// The topics that this plan has still to switch.
    pub fn moving_topics(&self, plan: &SwitchPlan) -> impl Iterator<Item = &v1::Topic> {
        self.topics.iter().filter(move |topic| moves(plan, topic))
    }
}

pub(super) fn moves(plan: &SwitchPlan, topic: &v1::Topic) -> bool {
    !topic.switched && !is_leaving(topic) && covers(plan, &topic.topic)
}

pub(super) fn is_leaving(topic: &v1::Topic) -> bool {
    TopicState::parse(&topic.state) == Some(TopicState::Leaving)
}

fn covers(plan: &SwitchPlan, topic: &str) -> bool {
    plan.is_whole() || topic.parse::<TopicName>().is_ok_and(|topic| plan.covers(&topic))
}
