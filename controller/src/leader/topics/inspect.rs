//! One look at the topics of a route: queries both clusters, creates and grows target topics, and reports news. Blocks, so it runs
//! outside of the runtime's threads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use common::command;
use common::identity::StoredOffset;
use common::ids::{Epoch, Partition, SessionId, TopicId, TopicName, TopicPartition};
use common::offsets::{NextOffset, StartPosition};
use common::reason::{Reason, Side};
use kafka::client::admin::{ClusterAdmin, OffsetQuery, TopicDescription};
use kafka::client::offsets::GroupOffset;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;
use tracing::debug;

use super::acls::Acls;
use super::clients::RouteClients;
use super::config_sync::ConfigSync;
use super::create::{Missing, TopicCreator};
use super::decide::{Decision, Observation, StoredIds, copy_what_fits, decide, is_first_start, is_ours};
use super::deletions::Deletions;
use super::notes::{self, Notes};
use super::opposite::{Opposite, Verdict};
use super::selection::{Described, Selected, describe};
use super::view::RouteView;
use super::{announcement, state_topics, way_back};
use crate::leader::clusters::ClusterAccess;
use crate::leader::clusters::off_runtime::OffRuntime;
use crate::state::command::{Finding, TopicReport};
use crate::state::{EventKind, NewEvent, PartitionFacts, Topic, TopicFacts};

/// What a look has found out, by source topic. The next look decides about the other topics.
pub(super) type Findings = BTreeMap<TopicName, Finding>;

/// The results of a look.
#[derive(Debug, Default)]
pub(crate) struct Inspection {
    /// Facts that are not in the table yet.
    pub reports: Vec<TopicReport>,
    /// Information for operators.
    pub events: Vec<NewEvent>,
    /// Events that an operator should react to.
    pub warnings: Vec<NewEvent>,
    /// Conditions that last.
    pub notes: Notes,
    /// Whether each topic has its facts or a reason to wait.
    pub is_complete: bool,
    /// Whether the next look should follow soon, because something was changed or remains to be changed.
    pub again: bool,
    /// Whether the target does not show all created topics yet.
    pub awaits_topics: bool,
    /// Topics whose partitions are released. They are granted again unless the topic waits.
    pub stop: BTreeSet<TopicName>,
    /// Topics to forget, because the source has deleted them, or they are copies.
    pub forget: Vec<TopicName>,
    /// When the first topic was created or grown.
    changing_since: Option<Instant>,
}

/// Looks at one route repeatedly, and remembers what it must not ask or report again.
pub(crate) struct Inspector {
    access: Arc<dyn ClusterAccess>,
    clients: OffRuntime<RouteClients>,
    may_have_rival: bool,
    first: Option<FirstInspection>,
    creator: TopicCreator,
    noted: BTreeSet<&'static str>,
    opposite: Opposite,
    /// Whether there was a look before.
    has_inspected: bool,
    memory: Arc<Mutex<Memory>>,
    deletions: Deletions,
    /// Topics of tools that were already reported.
    named: BTreeSet<TopicName>,
}

/// What the next incarnation of a route must know, so that it misses no change at the source.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    config_sync: ConfigSync,
    acls: Acls,
}

/// How long one look creates and grows topics. Its other results are reported afterwards.
const CHANGES_MAX: Duration = Duration::from_secs(2);

/// The number of missing topics with suggestions. Each is compared with all topics of the source.
const MISSING_NAMED_MAX: usize = 10;

/// The state at the first look at the route.
struct FirstInspection {
    /// Whether the group had no offset of Replisome.
    is_fresh: bool,
    /// The greatest stored epoch.
    epoch: Epoch,
    /// The topics of the source with their number of partitions.
    partitions: BTreeMap<TopicName, u32>,
    /// The ends of the partitions, if the route starts at the latest records. Records after the first look are copied, however
    /// long it takes until a partition is claimed.
    ends: BTreeMap<TopicPartition, NextOffset>,
}

/// The answers of both clusters.
struct Answers {
    source: BTreeMap<TopicName, Described>,
    target: BTreeMap<TopicName, Described>,
    stored: BTreeMap<TopicPartition, StoredOffset>,
    /// The ends of partitions whose topic was added with the start `latest`.
    ends: BTreeMap<TopicPartition, NextOffset>,
}

impl Answers {
    /// The ids of the topics that both clusters have.
    fn ids(&self, topics: &BTreeMap<TopicName, TopicName>) -> BTreeMap<TopicName, (TopicId, TopicId)> {
        let ids = |(topic, target): (&TopicName, &TopicName)| match (&self.source[topic], &self.target[target]) {
            (Ok(Some(source)), Ok(Some(target))) => Some((topic.clone(), (source.id, target.id))),
            _ => None,
        };
        topics.iter().filter_map(ids).collect()
    }
}

impl Inspection {
    /// Whether it has changed nothing, and waits for topics that earlier looks have created.
    pub(super) fn only_waits(&self) -> bool {
        self.awaits_topics && self.changing_since.is_none()
    }

    /// Whether this look may make one more change at the target. If not, the next look follows soon.
    pub(super) fn may_change(&mut self) -> bool {
        let may = self.changing_since.get_or_insert_with(Instant::now).elapsed() < CHANGES_MAX;
        self.again |= !may;
        may
    }
}

impl Inspector {
    pub fn new(access: Arc<dyn ClusterAccess>, may_have_rival: bool, memory: Arc<Mutex<Memory>>) -> Self {
        let clients = OffRuntime::new(access.clone());
        Self {
            access,
            clients,
            may_have_rival,
            first: None,
            creator: TopicCreator::default(),
            noted: BTreeSet::new(),
            opposite: Opposite::new(may_have_rival.then(|| announcement::session(SessionId::generate()))),
            has_inspected: false,
            memory,
            deletions: Deletions::default(),
            named: BTreeSet::new(),
        }
    }

    /// Looks once. An error means that there are no results.
    pub fn inspect(&mut self, view: &RouteView) -> Result<Inspection, Error> {
        let mut clients = match self.clients.take() {
            Some(clients) => clients,
            None => RouteClients::new(&*self.access, view)?,
        };
        let inspection = self.look_with(view, &mut clients);
        self.clients.put_after(clients, &inspection);
        if inspection.is_err() {
            // Time without answers does not count for a grace period.
            self.deletions = Deletions::default();
        }
        inspection
    }

    fn look_with(&mut self, view: &RouteView, clients: &mut RouteClients) -> Result<Inspection, Error> {
        let mut inspection = Inspection { is_complete: true, ..Inspection::default() };
        let listing = clients.source.topics()?;
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).acls.begin(view, &*clients.source);
        let Selected { topics, misnamed, returning } = Selected::of(view, &listing)?;
        inspection.forget = returning;
        inspection.stop.extend(misnamed.keys().cloned());
        let answers = self.ask(view, clients, &listing, &topics, &mut inspection)?;
        self.name_new_names(view, &topics, &answers, &mut inspection);
        self.follow(view, clients, &topics, &answers, &mut inspection);
        let (mut findings, mut missing) = (Findings::new(), Vec::new());
        for (topic, target) in &topics {
            let finding = match (&answers.source[topic], &answers.target[target]) {
                _ if misnamed.contains_key(topic) => Some(Finding::Waiting(misnamed[topic].clone())),
                (Ok(Some(source)), Ok(found)) => {
                    let stored = StoredIds::of(answers.stored.range(partitions_of(topic)).map(|(_, offset)| offset));
                    let observation = self.observation(view, (topic, target), (source, found.as_ref()), &stored);
                    self.settle(view, clients, &answers, &observation, &mut missing, &mut inspection)
                }
                (Ok(None), _) => {
                    if inspection.notes.similar.len() < MISSING_NAMED_MAX {
                        inspection.notes.similar.insert(topic.clone(), notes::similar(topic, listing.keys()));
                    }
                    Some(Finding::Waiting(Reason::TopicMissing { side: Side::Source }))
                }
                (Err(error), _) => failed(Side::Source, error),
                (_, Err(error)) => failed(Side::Target, error),
            };
            findings.extend(finding.map(|finding| (topic.clone(), finding)));
        }
        self.creator.create(&view.route, clients, missing, &mut findings, &mut inspection);
        way_back::check(view, clients, &topics, &answers.stored, &mut findings, &mut inspection)?;
        if let Some(session) = self.opposite.session() {
            let new = |topic: &TopicName| view.facts(topic).is_none() && !self.opposite.has_announced(topic);
            let announced = announcement::store(view, clients, session, &findings, new)?;
            self.opposite.announced(announced);
        }
        self.search_opposite(view, clients, &topics, &answers);
        for (topic, target) in topics {
            match findings
                .remove(&topic)
                .and_then(|finding| self.judge_opposite(view, &topic, finding, &mut inspection))
            {
                Some(finding) if is_known(view.topics.get(&topic), &finding) => {}
                Some(finding) => inspection.reports.push(TopicReport {
                    route: view.route.clone(),
                    incarnation: view.incarnation,
                    seen: view.revision,
                    topic,
                    target,
                    finding,
                }),
                None => inspection.is_complete = false,
            }
        }
        inspection.again |= view.topics.is_empty() && !inspection.is_complete;
        Ok(inspection)
    }

    /// Lets the target topics follow their source topics: settings, ACLs and deletion.
    fn follow(
        &mut self,
        view: &RouteView,
        clients: &RouteClients,
        topics: &BTreeMap<TopicName, TopicName>,
        answers: &Answers,
        inspection: &mut Inspection,
    ) {
        let (source, target) = (&*clients.source, &*clients.target);
        let ids = answers.ids(topics);
        let existing = topics.iter().filter(|(topic, _)| ids.contains_key(*topic));
        // The table learns only after this look that a topic was created again, perhaps on a rebuilt cluster.
        let may_change = |topic: &TopicName| {
            let is_same = |facts: TopicFacts| ids.get(topic) == Some(&facts.ids());
            let is_copied =
                |known: &Topic| known.facts.is_some_and(is_same) && known.waiting.is_none() && !known.paused;
            !view.paused && view.topics.get(topic).is_some_and(is_copied)
        };
        let Memory { config_sync, acls } = &mut *self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let news = config_sync
            .inspect(source, target, existing.clone(), |topic| view.settings.manage_topics && may_change(topic));
        let event = |(topic, text)| NewEvent::new(EventKind::Topic, text).on_topic(&view.route, &topic);
        inspection.events.extend(news.followed.into_iter().map(event));
        inspection.warnings.extend(news.warnings.into_iter().map(event));
        inspection.notes.restamped = config_sync.restamped();
        acls.inspect(view, (source, target), existing.filter(|(topic, _)| may_change(topic)), inspection);
        self.deletions.inspect(view, target, (&answers.source, &answers.target), inspection);
    }

    /// Warns of topics that earlier versions did not copy: those that begin with `__` but are not Kafka's own.
    fn name_new_names(
        &mut self,
        view: &RouteView,
        topics: &BTreeMap<TopicName, TopicName>,
        answers: &Answers,
        inspection: &mut Inspection,
    ) {
        let was_here = view.surveyed || self.first.as_ref().is_some_and(|first| !first.is_fresh);
        if std::mem::replace(&mut self.has_inspected, true) || !was_here {
            return;
        }
        let is_new = |topic: &&TopicName| {
            let has_offsets = || answers.stored.keys().any(|partition| partition.topic == **topic);
            topic.as_str().starts_with("__") && !view.topics.contains_key(*topic) && !has_offsets()
        };
        inspection.warnings.extend(topics.keys().filter(is_new).map(|topic| {
            let text = format!(
                "topic {topic} is copied from now on: earlier versions left out all topics that begin with __; to leave it out: {}",
                self.leave_out(view, topic)
            );
            NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic)
        }));
    }

    /// The flag or command that excludes a topic. Only a mirror may have a rival.
    fn leave_out(&self, view: &RouteView, topic: &TopicName) -> String {
        match self.may_have_rival {
            true => format!("--exclude {topic}"),
            false => command!("replisome topic remove --route {} {}", view.route, topic).to_string(),
        }
    }

    /// Searches the target for copiers in the opposite direction, if it lists its groups.
    fn search_opposite(
        &mut self,
        view: &RouteView,
        clients: &RouteClients,
        topics: &BTreeMap<TopicName, TopicName>,
        answers: &Answers,
    ) {
        let (ids, now) = (answers.ids(topics), Instant::now());
        if let Err(error) = self.opposite.search(&*clients.target, ids, &view.groups_at_target, now) {
            debug!(route = %view.route, %error, "no search for copiers in the opposite direction");
        }
        self.opposite.forget_ended(&*clients.target, now);
    }

    /// Makes a topic wait if another copier copies it in the opposite direction.
    fn judge_opposite(
        &mut self,
        view: &RouteView,
        topic: &TopicName,
        finding: Finding,
        inspection: &mut Inspection,
    ) -> Option<Finding> {
        if !matches!(finding, Finding::Ready { .. }) {
            return Some(finding);
        }
        if view.is_accepting(topic) {
            self.opposite.forget(topic);
        }
        match self.opposite.judge(topic, view.sessions.get(topic).copied(), Instant::now()) {
            Verdict::Clear => Some(finding),
            Verdict::Answer => {
                inspection.stop.insert(topic.clone());
                Some(finding)
            }
            Verdict::Unchecked => {
                let text = format!(
                    "topic {topic} is copied although not all consumer groups of the target could be searched for a mirror in \
                     the opposite direction; the search continues"
                );
                inspection.warnings.push(NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic));
                Some(finding)
            }
            Verdict::Unknown => {
                inspection.again = true;
                None
            }
            Verdict::Conflict(group) => {
                inspection.stop.insert(topic.clone());
                // While all is copied, one that has ended looks like one that runs.
                let resume = match self.may_have_rival {
                    true => "restart this mirror".to_owned(),
                    false => command!("replisome topic resume --route {} {} --continue", view.route, topic).to_string(),
                };
                let text = format!(
                    "consumer group {group} on the target cluster belongs to a mirror or fleet that copies the topic in the \
                     opposite direction, and each record would be copied without end; leave the topic out of one of the two, \
                     or stop the other one, then {resume}"
                );
                Some(Finding::Waiting(Reason::Waiting { text }))
            }
        }
    }

    /// Whether to watch the offsets of other copiers between two looks.
    pub fn is_watching(&self) -> bool {
        self.opposite.is_watching()
    }

    /// Reads the offsets of other copiers. Returns whether the next look should follow immediately.
    pub fn watch(&mut self) -> bool {
        let Some(clients) = self.clients.take() else { return false };
        let has_moved = self.opposite.watch(&*clients.target);
        self.clients.put(clients);
        has_moved
    }

    /// Asks both clusters and the group.
    fn ask(
        &mut self,
        view: &RouteView,
        clients: &mut RouteClients,
        listing: &BTreeMap<TopicName, u32>,
        topics: &BTreeMap<TopicName, TopicName>,
        inspection: &mut Inspection,
    ) -> Result<Answers, Error> {
        let source = describe(&*clients.source, topics.keys())?;
        let target = describe(&*clients.target, topics.values())?;
        for (side, is_missing) in [("source", source.1), ("target", target.1)] {
            if is_missing && self.noted.insert(side) {
                let text = format!(
                    "the {side} cluster does not support describing topics, so recreated topics are not detected"
                );
                inspection.events.push(NewEvent::new(EventKind::Topic, text).on_route(&view.route));
            }
        }
        let mut new_partitions = Vec::new();
        for (topic, found) in &source.0 {
            if let Ok(Some(found)) = found {
                let known = view.facts(topic).map_or(0, |facts| facts.partitions);
                let new =
                    (known..found.partitions).map(|partition| TopicPartition::new(topic.clone(), Partition(partition)));
                new_partitions.extend(new);
            }
        }
        let stored = self.stored(view, clients, listing, &new_partitions)?;
        new_partitions.retain(|partition| {
            added_start(view, &partition.topic) == Some(StartPosition::Latest) && !stored.contains_key(partition)
        });
        let ends = if new_partitions.is_empty() { BTreeMap::new() } else { ends(&*clients.source, &new_partitions)? };
        Ok(Answers { source: source.0, target: target.0, stored, ends })
    }

    /// The stored offsets of partitions that the table does not contain. The first look reads all offsets of the group, because
    /// the start of partitions depends on whether there are any.
    fn stored(
        &mut self,
        view: &RouteView,
        clients: &mut RouteClients,
        listing: &BTreeMap<TopicName, u32>,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, StoredOffset>, Error> {
        if !view.surveyed && self.first.is_none() {
            let all = match clients.offsets.read_all() {
                Err(error) if error.kind == ErrorKind::Unsupported => {
                    let known = listing.iter().flat_map(|(topic, count)| {
                        (0..*count).map(|partition| TopicPartition::new(topic.clone(), Partition(partition)))
                    });
                    read(clients, &known.collect::<Vec<_>>())?
                }
                all => all?,
            };
            let stored = parsed(all);
            let is_fresh = is_first_start(stored.values());
            let ends = match view.settings.start {
                StartPosition::Latest if is_fresh => ends(&*clients.source, partitions)?,
                _ => BTreeMap::new(),
            };
            let epoch = stored.values().map(StoredOffset::epoch).max().unwrap_or_default();
            self.first = Some(FirstInspection { is_fresh, epoch, partitions: listing.clone(), ends });
            return Ok(stored);
        }
        let read = if partitions.is_empty() { Vec::new() } else { read(clients, partitions)? };
        Ok(parsed(read))
    }

    /// All facts about a topic of the source.
    fn observation<'a>(
        &self,
        view: &'a RouteView,
        (topic, target_name): (&'a TopicName, &'a TopicName),
        (source, target): (&'a TopicDescription, Option<&'a TopicDescription>),
        stored: &'a StoredIds,
    ) -> Observation<'a> {
        Observation {
            place: (&view.route, topic),
            target_name,
            source,
            target,
            known: view.facts(topic),
            stored,
            is_created_by_us: self.creator.has_created(target_name),
            manage: view.settings.manage_topics,
            accept_foreign: view.settings.accept_foreign_offsets,
            accept_recreated: view.is_accepting(topic),
        }
    }

    /// Decides about a topic of the source and acts on the decision. `None` if the next look has to decide, or the topic was added to
    /// `missing`.
    fn settle(
        &mut self,
        view: &RouteView,
        clients: &RouteClients,
        answers: &Answers,
        observation: &Observation<'_>,
        missing: &mut Vec<Missing>,
        inspection: &mut Inspection,
    ) -> Option<Finding> {
        let Observation { place: (_, topic), target_name, source, target, .. } = *observation;
        let decision = match decide(observation) {
            Decision::Create => {
                missing.push(Missing {
                    topic: topic.clone(),
                    name: target_name.clone(),
                    partitions: source.partitions,
                });
                return None;
            }
            Decision::Grow if !inspection.may_change() => return None,
            Decision::Grow => match clients.target.grow_topic(target_name, source.partitions) {
                Ok(()) => {
                    let text = format!("target topic {target_name} was grown to {} partitions", source.partitions);
                    inspection.events.push(NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic));
                    inspection.again = true;
                    return None;
                }
                Err(error) if error.is_retryable() => return None,
                Err(error) => {
                    let text = format!("the target topic cannot be grown to {} partitions: {error}", source.partitions);
                    copy_what_fits(observation, Reason::Waiting { text })
                }
            },
            decision => decision,
        };
        match decision {
            Decision::Copy { partitions, beyond } => {
                let target = target.expect("only what both sides have is copied");
                if let Some(tool) = state_topics::tool(topic).filter(|_| !is_ours(observation))
                    && self.named.insert(topic.clone())
                {
                    let text = format!(
                        "{tool} keeps its state in topic {topic}, and the target has topic {target_name} already: the copy mixes \
                         both states; unless this is intended, leave the topic out: {}",
                        self.leave_out(view, topic)
                    );
                    inspection.warnings.push(NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic));
                }
                Some(self.ready(view, answers, topic, (source.id, target.id), partitions, beyond))
            }
            Decision::Wait(reason) => Some(Finding::Waiting(reason)),
            Decision::Create | Decision::Grow => unreachable!("done above"),
        }
    }

    /// The facts of a topic and of its new partitions.
    fn ready(
        &self,
        view: &RouteView,
        answers: &Answers,
        topic: &TopicName,
        (source_topic_id, target_topic_id): (TopicId, TopicId),
        partitions: u32,
        beyond: Option<Reason>,
    ) -> Finding {
        let known = view.facts(topic);
        let is_same = known.is_some_and(|known| known.ids() == (source_topic_id, target_topic_id));
        let known_partitions = known.map_or(0, |known| known.partitions);
        // Kafka never shrinks a topic, so an answer with fewer partitions is outdated.
        let partitions = if is_same { partitions.max(known_partitions) } else { partitions };
        // Ignores what a rival has stored since then: one of the two must have the greater epoch for all partitions.
        let first = self.first.as_ref().filter(|_| self.may_have_rival).map(|first| first.epoch);
        let new_partitions = (known_partitions..partitions).map(Partition).map(|partition| {
            let stored = answers.stored.get(&TopicPartition::new(topic.clone(), partition));
            let stored_epoch = first.or_else(|| Some(stored?.epoch())).unwrap_or_default();
            // If the stored offset expires, it is better to repeat records than to skip some.
            let start = stored.map_or_else(|| self.start(view, answers, topic, partition), |_| StartPosition::Earliest);
            (partition, PartitionFacts { stored_epoch, start })
        });
        let new_partitions = new_partitions.collect();
        Finding::Ready { facts: TopicFacts { source_topic_id, target_topic_id, partitions }, new_partitions, beyond }
    }

    /// Where a partition starts without a stored offset.
    fn start(&self, view: &RouteView, answers: &Answers, topic: &TopicName, partition: Partition) -> StartPosition {
        let place = TopicPartition::new(topic.clone(), partition);
        if let Some(start) = added_start(view, topic) {
            return answers.ends.get(&place).map_or(start, |end| StartPosition::Offset(*end));
        }
        let Some(first) = self.first.as_ref().filter(|first| first.is_fresh && !view.surveyed) else {
            return StartPosition::Earliest;
        };
        if first.partitions.get(topic).is_none_or(|partitions| partition.0 >= *partitions) {
            return StartPosition::Earliest;
        }
        first.ends.get(&place).map_or(view.settings.start, |end| StartPosition::Offset(*end))
    }
}

/// The result for a topic that could not be described. `None` if the failure is temporary.
fn failed(side: Side, error: &Error) -> Option<Finding> {
    match error.kind {
        ErrorKind::TopicDenied => Some(Finding::Waiting(Reason::Denied { side })),
        _ if error.is_retryable() => None,
        _ => {
            Some(Finding::Waiting(Reason::Waiting { text: format!("the {side} cluster cannot describe it: {error}") }))
        }
    }
}

/// Whether the table contains this finding already.
pub(crate) fn is_known(known: Option<&Topic>, finding: &Finding) -> bool {
    let Some(known) = known else { return false };
    match finding {
        Finding::Ready { facts, beyond, .. } => {
            let is_fulfilled = known.waiting.is_none() && known.accepting.is_none();
            known.facts == Some(*facts) && known.beyond == *beyond && is_fulfilled
        }
        Finding::Waiting(reason) => known.waiting.as_ref() == Some(reason),
    }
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

/// All partitions that a topic can have.
pub(super) fn partitions_of(topic: &TopicName) -> RangeInclusive<TopicPartition> {
    TopicPartition::new(topic.clone(), Partition(0))..=TopicPartition::new(topic.clone(), Partition(u32::MAX))
}

/// The start that an operator chose for a new topic.
fn added_start(view: &RouteView, topic: &TopicName) -> Option<StartPosition> {
    view.topics.get(topic).filter(|known| known.facts.is_none())?.start
}

fn read(
    clients: &mut RouteClients,
    partitions: &[TopicPartition],
) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
    let read = clients.offsets.read(partitions)?;
    Ok(partitions.iter().cloned().zip(read).filter_map(|(partition, offset)| Some((partition, offset?))).collect())
}

/// The offsets from which copying continues.
fn parsed(offsets: Vec<(TopicPartition, GroupOffset)>) -> BTreeMap<TopicPartition, StoredOffset> {
    let parsed = offsets.into_iter().map(|(partition, offset)| (partition, parse(&offset)));
    parsed.filter(|(_, stored)| !announcement::is_provisional(stored)).collect()
}

pub(super) fn parse(offset: &GroupOffset) -> StoredOffset {
    StoredOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
