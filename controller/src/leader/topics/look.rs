//! One look at the topics of a route: queries both clusters, creates and grows target topics, and reports news. Blocks, so it runs
//! outside of the runtime's threads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use common::identity::StoredOffset;
use common::ids::{Epoch, Partition, TopicId, TopicName, TopicPartition};
use common::offsets::{NextOffset, StartPosition};
use common::reason::{Reason, Side};
use kafka::admin::{ClusterAdmin, OffsetQuery, TopicConfigs, TopicDescription};
use kafka::error::{Error, ErrorKind};
use kafka::offsets::GroupOffset;
use tokio::time::Instant;
use tracing::debug;

use super::super::off_runtime::OffRuntime;
use super::acls::Acls;
use super::alterations::Alterations;
use super::clusters::{ClusterAccess, RouteClients};
use super::configs::select;
use super::create::create;
use super::decide::{Decision, Sight, StoredIds, copy_what_fits, decide, is_first_start, is_ours, not_created};
use super::deletions::Deletions;
use super::notes::{self, Notes};
use super::opposite::{Opposite, Verdict};
use super::selection::{Found, Selected, describe};
use super::state_topics;
use super::view::RouteView;
use crate::state::command::{Finding, TopicReport};
use crate::state::{EventKind, NewEvent, PartitionFacts, Topic, TopicFacts};

/// The results of a look.
#[derive(Debug, Default)]
pub(crate) struct Look {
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
    /// Topics to stop, because they are copied back.
    pub stop: BTreeSet<TopicName>,
    /// Topics to forget, because the source has deleted them.
    pub forget: Vec<TopicName>,
    /// When the first topic was created or grown.
    changing_since: Option<Instant>,
}

/// Looks at one route repeatedly, and remembers what it must not ask or report again.
pub(crate) struct Looker {
    access: Arc<dyn ClusterAccess>,
    clients: OffRuntime<RouteClients>,
    may_have_rival: bool,
    first: Option<FirstLook>,
    created: BTreeSet<TopicName>,
    /// The target topics whose settings the target rejected, when and why.
    rejected: BTreeMap<TopicName, (Instant, Reason)>,
    noted: BTreeSet<&'static str>,
    opposite: Opposite,
    /// Whether there was a look before.
    has_looked: bool,
    /// Shared with the next incarnation of the route.
    alterations: Arc<Mutex<Alterations>>,
    deletions: Deletions,
    acls: Acls,
    /// Topics of tools that were already reported.
    named: BTreeSet<TopicName>,
}

/// How long one look creates and grows topics. Its other results are reported afterwards.
const CHANGES_MAX: Duration = Duration::from_secs(2);

/// The pause before the next attempt to create a topic after the target rejected its settings. An attempt takes several requests.
const REJECTED_PAUSE: Duration = Duration::from_secs(15);

/// The number of missing topics with suggestions. Each is compared with all topics of the source.
const MISSING_NAMED_MAX: usize = 10;

/// The state at the first look at the route.
struct FirstLook {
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
    source: BTreeMap<TopicName, Found>,
    target: BTreeMap<TopicName, Found>,
    stored: BTreeMap<TopicPartition, StoredOffset>,
    /// The ends of partitions whose topic was added with the start `latest`.
    ends: BTreeMap<TopicPartition, NextOffset>,
}

impl Look {
    /// Whether this look may create or grow one more topic. If not, the next look follows soon.
    pub(super) fn may_change(&mut self) -> bool {
        let may = self.changing_since.get_or_insert_with(Instant::now).elapsed() < CHANGES_MAX;
        self.again |= !may;
        may
    }
}

impl Looker {
    pub fn new(access: Arc<dyn ClusterAccess>, may_have_rival: bool, alterations: Arc<Mutex<Alterations>>) -> Self {
        let clients = OffRuntime::new(access.clone());
        Self {
            access,
            clients,
            may_have_rival,
            first: None,
            created: BTreeSet::new(),
            rejected: BTreeMap::new(),
            noted: BTreeSet::new(),
            opposite: Opposite::default(),
            has_looked: false,
            alterations,
            deletions: Deletions::default(),
            acls: Acls::default(),
            named: BTreeSet::new(),
        }
    }

    /// Looks once. An error means that there are no results.
    pub fn look(&mut self, view: &RouteView) -> Result<Look, Error> {
        let mut clients = match self.clients.take() {
            Some(clients) => clients,
            None => RouteClients::new(&*self.access, view)?,
        };
        let look = self.look_with(view, &mut clients);
        self.clients.put_after(clients, &look);
        if look.is_err() {
            // Time without answers does not count for a grace period.
            self.deletions = Deletions::default();
        }
        look
    }

    fn look_with(&mut self, view: &RouteView, clients: &mut RouteClients) -> Result<Look, Error> {
        let mut look = Look { is_complete: true, ..Look::default() };
        let listing = clients.source.topics()?;
        let Selected { topics, misnamed } = Selected::of(view, &listing)?;
        let answers = self.ask(view, clients, &listing, &topics, &mut look)?;
        self.name_new_names(view, &topics, &answers, &mut look);
        self.follow(view, clients, &topics, &answers, &mut look);
        self.search_opposite(view, clients, &topics, &answers);
        for (topic, target) in &topics {
            let finding = match (&answers.source[topic], &answers.target[target]) {
                _ if misnamed.contains_key(topic) => Some(Finding::Waiting(misnamed[topic].clone())),
                (Ok(Some(source)), Ok(found)) => {
                    self.settle(view, clients, &answers, (topic, target), (source, found.as_ref()), &mut look)
                }
                (Ok(None), _) => {
                    if look.notes.similar.len() < MISSING_NAMED_MAX {
                        look.notes.similar.insert(topic.clone(), notes::similar(topic, listing.keys()));
                    }
                    Some(Finding::Waiting(Reason::TopicMissing { side: Side::Source }))
                }
                (Err(error), _) => failed(Side::Source, error),
                (_, Err(error)) => failed(Side::Target, error),
            };
            match finding.and_then(|finding| self.judge_opposite(view, topic, finding, &mut look)) {
                Some(finding) if is_known(view.topics.get(topic), &finding) => {}
                Some(finding) => look.reports.push(TopicReport {
                    route: view.route.clone(),
                    incarnation: view.incarnation,
                    seen: view.revision,
                    topic: topic.clone(),
                    target: target.clone(),
                    finding,
                }),
                None => look.is_complete = false,
            }
        }
        look.again |= view.topics.is_empty() && !look.is_complete;
        Ok(look)
    }

    /// Lets the target topics follow their source topics: settings, ACLs and deletion.
    fn follow(
        &mut self,
        view: &RouteView,
        clients: &RouteClients,
        topics: &BTreeMap<TopicName, TopicName>,
        answers: &Answers,
        look: &mut Look,
    ) {
        let (source, target) = (&*clients.source, &*clients.target);
        let existing = topics.iter().filter(|(topic, target)| {
            matches!((&answers.source[*topic], &answers.target[*target]), (Ok(Some(_)), Ok(Some(_))))
        });
        let may_change = |topic: &TopicName| {
            let is_copied = |known: &Topic| known.facts.is_some() && known.waiting.is_none() && !known.paused;
            !view.paused && view.topics.get(topic).is_some_and(is_copied)
        };
        let mut alterations = self.alterations.lock().unwrap_or_else(PoisonError::into_inner);
        let news = alterations
            .look(source, target, existing.clone(), |topic| view.settings.manage_topics && may_change(topic));
        let event = |(topic, text)| NewEvent::new(EventKind::Topic, text).on_topic(&view.route, &topic);
        look.events.extend(news.followed.into_iter().map(event));
        look.warnings.extend(news.warnings.into_iter().map(event));
        look.notes.restamped = alterations.restamped();
        if view.settings.copies_acls {
            self.acls.look(
                &view.route,
                source,
                target,
                existing.filter(|(topic, _)| may_change(topic)).collect(),
                look,
            );
        }
        self.deletions.look(view, target, (&answers.source, &answers.target), look);
    }

    /// Warns of topics that earlier versions did not copy: those that begin with `__` but are not Kafka's own.
    fn name_new_names(
        &mut self,
        view: &RouteView,
        topics: &BTreeMap<TopicName, TopicName>,
        answers: &Answers,
        look: &mut Look,
    ) {
        let was_here = view.surveyed || self.first.as_ref().is_some_and(|first| !first.is_fresh);
        if std::mem::replace(&mut self.has_looked, true) || !was_here {
            return;
        }
        let is_new = |topic: &&TopicName| {
            let has_offsets = || answers.stored.keys().any(|partition| partition.topic == **topic);
            topic.as_str().starts_with("__") && !view.topics.contains_key(*topic) && !has_offsets()
        };
        look.warnings.extend(topics.keys().filter(is_new).map(|topic| {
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
            false => format!("replisome topic remove --route {} {topic}", view.route),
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
        let ids = |(topic, target): (&TopicName, &TopicName)| match (&answers.source[topic], &answers.target[target]) {
            (Ok(Some(source)), Ok(Some(target))) => Some((topic.clone(), (source.id, target.id))),
            _ => None,
        };
        let (ids, now) = (topics.iter().filter_map(ids).collect(), Instant::now());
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
        look: &mut Look,
    ) -> Option<Finding> {
        if !matches!(finding, Finding::Ready { .. }) {
            return Some(finding);
        }
        if is_accepting(view, topic) {
            self.opposite.forget(topic);
        }
        match self.opposite.judge(topic, view.sessions.get(topic).copied(), Instant::now()) {
            Verdict::Clear => Some(finding),
            Verdict::Unknown => {
                look.again = true;
                None
            }
            Verdict::Conflict(group) => {
                look.stop.insert(topic.clone());
                // While all is copied, one that has ended looks like one that runs.
                let resume = match self.may_have_rival {
                    true => "restart this mirror".to_owned(),
                    false => format!("replisome topic resume --route {} {topic} --continue", view.route),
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
        look: &mut Look,
    ) -> Result<Answers, Error> {
        let source = describe(&*clients.source, topics.keys())?;
        let target = describe(&*clients.target, topics.values())?;
        for (side, is_missing) in [("source", source.1), ("target", target.1)] {
            if is_missing && self.noted.insert(side) {
                let text = format!(
                    "the {side} cluster does not support describing topics, so recreated topics are not detected"
                );
                look.events.push(NewEvent::new(EventKind::Topic, text).on_route(&view.route));
            }
        }
        let mut new_partitions = Vec::new();
        for (topic, found) in &source.0 {
            if let Ok(Some(found)) = found {
                let known = known_facts(view, topic).map_or(0, |facts| facts.partitions);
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
            let stored: BTreeMap<_, _> =
                all.into_iter().map(|(partition, offset)| (partition, parse(&offset))).collect();
            let is_fresh = is_first_start(stored.values());
            let ends = match view.settings.start {
                StartPosition::Latest if is_fresh => ends(&*clients.source, partitions)?,
                _ => BTreeMap::new(),
            };
            let epoch = stored.values().map(StoredOffset::epoch).max().unwrap_or_default();
            self.first = Some(FirstLook { is_fresh, epoch, partitions: listing.clone(), ends });
            return Ok(stored);
        }
        let read = if partitions.is_empty() { Vec::new() } else { read(clients, partitions)? };
        Ok(read.into_iter().map(|(partition, offset)| (partition, parse(&offset))).collect())
    }

    /// Decides about a topic of the source and acts on the decision. `None` if the next look has to decide.
    fn settle(
        &mut self,
        view: &RouteView,
        clients: &RouteClients,
        answers: &Answers,
        (topic, target_name): (&TopicName, &TopicName),
        (source, target): (&TopicDescription, Option<&TopicDescription>),
        look: &mut Look,
    ) -> Option<Finding> {
        let all =
            TopicPartition::new(topic.clone(), Partition(0))..=TopicPartition::new(topic.clone(), Partition(u32::MAX));
        let sight = Sight {
            target_name,
            source,
            target,
            known: known_facts(view, topic),
            stored: &StoredIds::of(answers.stored.range(all).map(|(_, offset)| offset)),
            is_created_by_us: self.created.contains(target_name),
            manage: view.settings.manage_topics,
            accept_foreign: view.settings.accept_foreign_offsets,
            accept_recreated: is_accepting(view, topic),
        };
        let decision = decide(&sight);
        if matches!(decision, Decision::Create | Decision::Grow) && !look.may_change() {
            return None;
        }
        let decision = match decision {
            Decision::Create => return self.create(view, clients, topic, &sight, look).map(Finding::Waiting),
            Decision::Grow => match clients.target.grow_topic(target_name, source.partitions) {
                Ok(()) => {
                    let text = format!("target topic {target_name} was grown to {} partitions", source.partitions);
                    look.events.push(NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic));
                    look.again = true;
                    return None;
                }
                Err(error) if error.is_retryable() => return None,
                Err(error) => {
                    let text = format!("the target topic cannot be grown to {} partitions: {error}", source.partitions);
                    copy_what_fits(&sight, Reason::Waiting { text })
                }
            },
            decision => decision,
        };
        match decision {
            Decision::Copy { partitions, beyond } => {
                let target = target.expect("only what both sides have is copied");
                if let Some(tool) = state_topics::tool(topic).filter(|_| !is_ours(&sight))
                    && self.named.insert(topic.clone())
                {
                    let text = format!(
                        "{tool} keeps its state in topic {topic}, and the target has topic {target_name} already: the copy mixes \
                         both states; unless this is intended, leave the topic out: {}",
                        self.leave_out(view, topic)
                    );
                    look.warnings.push(NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic));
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
        let known = known_facts(view, topic);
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

    /// Creates a target topic. Returns the reason if that is impossible; `None` if the next look finds it or tries again.
    fn create(
        &mut self,
        view: &RouteView,
        clients: &RouteClients,
        topic: &TopicName,
        sight: &Sight<'_>,
        look: &mut Look,
    ) -> Option<Reason> {
        let (name, partitions) = (sight.target_name.clone(), sight.source.partitions);
        if let Some((since, reason)) = self.rejected.get(&name)
            && since.elapsed() < REJECTED_PAUSE
        {
            return Some(reason.clone());
        }
        let defaults = match clients.target.topic_defaults() {
            Err(error) if error.is_retryable() => return None,
            defaults => defaults.ok(),
        };
        let (configs, note) = match clients.source.topic_configs(std::slice::from_ref(topic)).map(|mut all| all.pop()) {
            Ok(Some(Ok(configs))) => (configs, None),
            Ok(Some(Err(error))) | Err(error) if error.is_retryable() => return None,
            Ok(Some(Err(error))) | Err(error) => {
                let note =
                    format!("it has the target's default settings, because the source does not tell its own: {error}");
                (TopicConfigs::default(), Some(note))
            }
            Ok(None) => return None,
        };
        let mut selection = select(&configs, &defaults);
        selection.notes.extend(note);
        let left_out = match create(&*clients.target, &name, partitions, &selection) {
            Ok(left_out) => left_out,
            Err(error) if error.kind == ErrorKind::TopicExists => {
                look.again = true;
                return None;
            }
            Err(error) if error.kind == ErrorKind::Unreachable => return None,
            Err(error) => {
                let reason = not_created(sight, &selection, format_args!("cannot be created: {error}"));
                if error.kind == ErrorKind::InvalidConfig {
                    self.rejected.insert(name, (Instant::now(), reason.clone()));
                }
                return Some(reason);
            }
        };
        let text = format!("target topic {name} was created with {partitions} partitions");
        let left_out = left_out.into_iter().map(|key| {
            let default = defaults.as_ref().and_then(|defaults| defaults.get(&key));
            let default =
                default.map_or_else(|| "the target's default".to_owned(), |default| format!("{key}={default}"));
            format!("the target rejects {key}={}; the topic uses {default}", selection.settings[&key].value)
        });
        let notes = selection.notes.iter().cloned().chain(left_out).map(|note| format!("target topic {name}: {note}"));
        let events = std::iter::once(text).chain(notes);
        look.events.extend(events.map(|text| NewEvent::new(EventKind::Topic, text).on_topic(&view.route, topic)));
        self.rejected.remove(&name);
        self.created.insert(name);
        look.again = true;
        None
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

/// Whether an operator accepts a new topic with this name.
fn is_accepting(view: &RouteView, topic: &TopicName) -> bool {
    view.topics.get(topic).is_some_and(|known| known.accepting.is_some())
}

/// The start that an operator chose for a new topic.
fn added_start(view: &RouteView, topic: &TopicName) -> Option<StartPosition> {
    view.topics.get(topic).filter(|known| known.facts.is_none())?.start
}

fn known_facts(view: &RouteView, topic: &TopicName) -> Option<TopicFacts> {
    view.topics.get(topic)?.facts
}

fn read(
    clients: &mut RouteClients,
    partitions: &[TopicPartition],
) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
    let read = clients.offsets.read(partitions)?;
    Ok(partitions.iter().cloned().zip(read).filter_map(|(partition, offset)| Some((partition, offset?))).collect())
}

fn parse(offset: &GroupOffset) -> StoredOffset {
    StoredOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
