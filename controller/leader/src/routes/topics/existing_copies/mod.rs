//! Finds out what the target of a new topic has, and lets the topic continue after its copies. Blocks.
//!
//! ```text
//!   ready ──> search ──┬─ copies are growing ──> the topic waits, and so do the others that have a target topic
//!                      └─ final ──> admission ──> commit the end of the copies as the route's offset
//! ```
//!
//! For a route, an offset that another tool has committed is only a lower limit, because that tool may have been killed.
//!
//! The commit has no metadata, like those of `--take-over-group`, so workers and the translation of groups treat both
//! alike. Nothing else is stored: the next leader searches the partitions that still lack an offset.

mod contents;
pub(crate) mod forecast;
mod progress;
pub(crate) mod report;
pub(crate) mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::config::RouteConfig;
use common::identity::{CommittedBy, CommittedOffset, Identity};
use common::ids::{RoutePartition, TopicName, TopicPartition};
use common::offsets::{NextOffset, Position, StartPosition};
use common::reason::Reason;
use common::route_options::OnExistingCopies;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::client::reader::IsolationLevel;
use kafka_core::error::{Error, ErrorKind};
use logs::compare::existing::{Beginning, ExistingCopies};
use model::command_log::CommandLog;
use model::table::command::Finding;
use model::table::{EventKind, NewEvent, State, TopicFacts};
use model::topology::{Flow, Topology};
use tokio::time::Instant;

use self::contents::{Filled, foreign_records};
use self::progress::{Progress, Stage};
use self::report::{CopyCount, TopicCopies};
use self::search::{LogOffsets, Searcher, Subject, TASK, log_offsets};
use super::admission::{Contents, Foreign, other_replicator};
use super::observe::Observed;
use super::offsets::partitions_of;
use super::outcome::{Findings, Inspection};
use super::requests::each;
use super::settings::gap_report::Reporter;
use super::view::RouteView;
use crate::clusters::Cluster;

/// How many partitions one inspection searches, and for how long. After a timeout, the next one searches fewer.
const SEARCHES_MAX: usize = 2_048;
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct CopyFinder {
    is_mirror: bool,
    log: Arc<dyn CommandLog>,
    topics: BTreeMap<TopicName, StartingTopic>,
    searches_max: usize,
}

/// A topic whose start is not decided.
struct StartingTopic {
    facts: TopicFacts,
    partitions: Vec<StartingPartition>,
    /// Whether other records in the target topic are no surprise: a route of the fleet writes it, or the route's group
    /// has offsets for it.
    is_known_target: bool,
    /// See `State::has_copied`.
    was_copied: bool,
}

struct StartingPartition {
    subject: Subject,
    committed: Option<Committed>,
    progress: Progress,
    /// As of this inspection; `None` if they are unknown.
    target_offsets: Option<LogOffsets>,
}

/// Where a partition starts unless copies go further.
#[derive(Clone, Copy)]
enum Committed {
    /// By this route. A worker finds the later copies with this producer id itself.
    Own { next_offset: i64, producer: Option<i64> },
    /// By another tool or fleet.
    Other { next_offset: i64 },
    /// An operator has chosen a late start or `copy-again`, so only foreign records matter.
    ChosenStart,
}

/// What the search has found for one topic.
pub(crate) enum SearchResult {
    /// The next inspection decides.
    Pending,
    Wait(Reason),
    Final(Found),
}

#[derive(Default)]
pub(crate) struct Found {
    pub contents: Contents,
    /// The other partitions start at their committed offsets, or at their first records.
    start_after: TopicCopies,
    /// Those of all partitions whose beginning matters.
    copies: TopicCopies,
}

impl CopyFinder {
    pub fn new(is_mirror: bool, log: Arc<dyn CommandLog>) -> Self {
        Self { is_mirror, log, topics: BTreeMap::new(), searches_max: SEARCHES_MAX }
    }

    /// Searches the ready topics that have no first copy. `created` has the target topics that this route has just
    /// created.
    pub fn inspect(
        &mut self,
        view: &RouteView,
        clusters: &[Cluster; 2],
        created: &BTreeSet<TopicName>,
        observed: &Observed,
        findings: &Findings,
    ) -> BTreeMap<TopicName, SearchResult> {
        let Some(config) = self.log.read().route_config(&view.route) else { return BTreeMap::new() };
        let mut results = self.select(view, &config, created, observed, findings);
        let now = Instant::now();
        self.read_target_offsets(clusters, now);
        // Somebody else may copy during a pause.
        for (topic, _) in self.topics.extract_if(.., |topic, new| view.is_paused(topic) && new.has_target_records()) {
            let text = "its target is searched for existing copies when it is resumed";
            results.insert(topic, SearchResult::wait(text.to_owned()));
        }
        self.search(&config, clusters, now);
        let growing = self.topics.iter().find(|(_, new)| new.has_stage(now, |stage| *stage == Stage::Growing));
        let may_grow = self.topics.values().any(|new| new.has_unsettled_copies(now));
        for (topic, new) in &self.topics {
            let reporter = self.reporter(view, observed, topic);
            let follows_others = !view.is_accepting(topic) && !new.is_continued();
            let result = match (new.decide(&reporter, now), growing) {
                (SearchResult::Final(_), Some((busy, _))) if follows_others && self.is_mirror => {
                    SearchResult::wait(other_replicator(busy))
                }
                (SearchResult::Final(mut found), Some((busy, _))) if follows_others => {
                    found.contents.growing_topic = Some(busy.clone());
                    SearchResult::Final(found)
                }
                (SearchResult::Final(_), None) if follows_others && may_grow => SearchResult::Pending,
                (result, _) => result,
            };
            results.insert(topic.clone(), result);
        }
        results
    }

    /// Commits where the admitted topics start.
    pub fn start(
        &self,
        view: &RouteView,
        clusters: &[Cluster; 2],
        admitted: BTreeMap<TopicName, Found>,
        observed: &mut Observed,
        findings: &mut Findings,
        inspection: &mut Inspection,
    ) -> Result<(), Error> {
        let mut commits = Vec::new();
        for (topic, Found { contents, start_after, copies }) in admitted {
            let reporter = self.reporter(view, observed, &topic);
            let event = |text: String| NewEvent::new(EventKind::Topic, text).on_topic(&view.route, &topic);
            if let Some(Foreign::Unknown(error)) = &contents.foreign {
                inspection.warnings.push(event(report::unreadable(&reporter, error)));
            }
            if !start_after.is_empty() {
                let records = report::records(&start_after);
                let continues = report::continues(CopyCount { records, is_unconfirmed: false });
                inspection.events.push(event(format!("topic {topic} {continues}")));
                inspection.warnings.extend(report::incomplete(&reporter, &start_after).map(event));
            }
            findings.entry(topic.clone()).and_modify(|finding| set_late_starts(finding, &copies));
            for (partition, copies) in start_after {
                let next_offset = NextOffset(copies.next_offset);
                let offset = GroupOffset { next_offset, leader_epoch: None, metadata: String::new() };
                commits.push((TopicPartition::new(topic.clone(), partition), offset));
            }
        }
        commit(view, clusters, commits, observed)
    }

    fn reporter<'a>(&self, view: &'a RouteView, observed: &'a Observed, topic: &'a TopicName) -> Reporter<'a> {
        Reporter { view, is_mirror: self.is_mirror, topic, name: &observed.selected.topics[topic] }
    }

    /// Selects the partitions to search. Returns the topics that must first wait for another route.
    fn select(
        &mut self,
        view: &RouteView,
        config: &RouteConfig,
        created: &BTreeSet<TopicName>,
        observed: &Observed,
        findings: &Findings,
    ) -> BTreeMap<TopicName, SearchResult> {
        let mut earlier = std::mem::take(&mut self.topics);
        let mut decisions = BTreeMap::new();
        for (topic, finding) in findings.iter().filter(|(topic, _)| is_searched(view, topic)) {
            let Finding::Ready { facts, new_partitions, .. } = finding else { continue };
            let name = &observed.selected.topics[topic];
            let state = self.log.read();
            let mut partitions = Vec::new();
            for (&partition, new) in new_partitions {
                let id = RoutePartition { route: view.route.clone(), topic: topic.clone(), partition };
                let stored = observed.stored.get(&id.source());
                let needs_search = match stored.map(|stored| &stored.committed_by) {
                    Some(_) if copies_again(view) => false,
                    // Another route may have copied the topic since, or a lost fleet beyond its last commit.
                    Some(CommittedBy::Us(identity)) => {
                        !self.is_mirror && (is_own(config, identity) || config.accept_foreign_offsets)
                    }
                    // A switch commits where its reverse route starts, and an operator where a mirror does.
                    Some(CommittedBy::OtherTool) => {
                        !self.is_mirror && !view.originals.contains_key(topic) && !view.was_switched
                    }
                    Some(_) => false,
                    None if created.contains(name) => false,
                    None => view.has_discovered_topics || state.start_after_switch(&id, name, *facts).is_none(),
                };
                let is_chosen = new.start != StartPosition::Earliest || copies_again(view);
                if needs_search && !(is_chosen && self.is_mirror) {
                    let subject = Subject { source: id.source(), target: TopicPartition::new(name.clone(), partition) };
                    let committed = stored.map(|stored| Committed::of(config, stored));
                    let committed = committed.or(is_chosen.then_some(Committed::ChosenStart));
                    partitions.push(StartingPartition {
                        subject,
                        committed,
                        progress: Progress::default(),
                        target_offsets: None,
                    });
                }
            }
            if partitions.is_empty() {
                continue;
            }
            if let Some(decision) = decide_by_other_routes(&state, view, (topic, name), *facts) {
                decisions.insert(topic.clone(), decision);
                continue;
            }
            let has_offsets = observed.stored.range(partitions_of(topic)).next().is_some();
            let is_known_target = has_offsets || has_other_route(&state, view, topic, name);
            let mut new =
                StartingTopic { facts: *facts, partitions, is_known_target, was_copied: state.has_copied(facts.ids()) };
            if let Some(known) = earlier.remove(topic) {
                new.keep_progress(known);
            }
            self.topics.insert(topic.clone(), new);
        }
        decisions
    }

    fn partitions(&mut self) -> Vec<&mut StartingPartition> {
        self.topics.values_mut().flat_map(|topic| &mut topic.partitions).collect()
    }

    fn read_target_offsets(&mut self, [_, target]: &[Cluster; 2], now: Instant) {
        let partitions = self.partitions();
        if partitions.is_empty() {
            return;
        }
        let results = log_offsets(target.admin(), partitions.iter().map(|partition| &partition.subject.target));
        let results = each(results, partitions.len());
        for (partition, result) in partitions.into_iter().zip(results) {
            partition.target_offsets = result.clone().ok();
            if let Err(error) = result {
                partition.progress.on_result(Err(error), now);
            }
        }
    }

    fn search(&mut self, config: &RouteConfig, [source, target]: &[Cluster; 2], now: Instant) {
        let searches_max = self.searches_max;
        let mut due = self.partitions();
        due.retain(|partition| partition.has_target_records());
        let partitions = due.len();
        due.retain(|partition| {
            partition.target_offsets.iter().any(|offsets| partition.progress.needs_search(offsets, now))
        });
        due.sort_by_key(|partition| partition.progress.searched_at());
        due.truncate(searches_max);
        if due.is_empty() {
            return;
        }
        let subjects =
            due.iter().filter_map(|partition| Some((&partition.subject, partition.target_offsets.as_ref()?)));
        let results = source.reader(TASK, target, IsolationLevel::ReadCommitted).and_then(|reader| {
            let searcher =
                Searcher { config, source: source.admin(), target: target.admin(), reader: &reader, partitions };
            searcher.run(&Vec::from_iter(subjects), SEARCH_TIMEOUT)
        });
        let count = due.len();
        let mut has_timed_out = false;
        for (partition, result) in due.into_iter().zip(each(results, count)) {
            match result {
                Err(error) if error.kind == ErrorKind::BudgetExhausted && count > 1 => has_timed_out = true,
                result => partition.progress.on_result(result, now),
            }
        }
        self.searches_max = if has_timed_out { count.div_ceil(4) } else { (searches_max * 2).min(SEARCHES_MAX) };
    }
}

impl SearchResult {
    fn wait(text: String) -> Self {
        Self::Wait(Reason::Waiting { text })
    }
}

impl StartingTopic {
    fn has_target_records(&self) -> bool {
        self.partitions.iter().any(StartingPartition::has_target_records)
    }

    fn sources(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter().map(|partition| &partition.subject.source)
    }

    fn keep_progress(&mut self, earlier: Self) {
        if earlier.facts == self.facts && earlier.sources().eq(self.sources()) {
            for (partition, earlier) in self.partitions.iter_mut().zip(earlier.partitions) {
                partition.progress = earlier.progress;
            }
        }
    }

    fn has_stage(&self, now: Instant, is_meant: impl Fn(&Stage) -> bool) -> bool {
        self.partitions.iter().any(|partition| is_meant(&partition.stage(now)))
    }

    fn has_unsettled_copies(&self, now: Instant) -> bool {
        let is_unsettled =
            |one: &StartingPartition| one.stage(now) == Stage::Settling && one.progress.copies().is_some();
        self.partitions.iter().any(is_unsettled)
    }

    /// Whether its start does not depend on another replicator.
    fn is_continued(&self) -> bool {
        self.partitions.iter().all(|one| matches!(one.committed, Some(Committed::Own { .. } | Committed::ChosenStart)))
    }

    fn decide(&self, reporter: &Reporter<'_>, now: Instant) -> SearchResult {
        let Reporter { view, topic, name, .. } = *reporter;
        let mut found = Found::default();
        let mut searched = Vec::new();
        let mut is_pending = false;
        for partition in &self.partitions {
            let number = partition.subject.source.partition;
            if view.is_accepting(topic) && partition.is_rewound() {
                continue;
            }
            match partition.stage(now) {
                Stage::Final(copies) => found.start_after.extend(copies.map(|copies| (number, copies))),
                Stage::Settling => is_pending = true,
                Stage::Failed(error) if is_refusal(&error) => {
                    let foreign = (!self.is_known_target).then_some(Foreign::Unknown(error));
                    let contents = Contents { foreign, ..Contents::default() };
                    return SearchResult::Final(Found { contents, ..Found::default() });
                }
                Stage::Failed(error) => {
                    return SearchResult::wait(format!(
                        "the search for existing copies in target topic {name} fails: {error}"
                    ));
                }
                Stage::Growing => {
                    return SearchResult::wait(format!(
                        "another replicator or fleet still copies it to target topic {name}; stop that one, and copying \
                         continues after its last copy"
                    ));
                }
                Stage::OpenTransaction => {
                    return SearchResult::wait(format!(
                        "an open transaction hides where the existing copies in target topic {name} end; copying \
                         continues when it ends or times out"
                    ));
                }
            }
            if let Some(source_start) = partition.progress.source_start().filter(|_| partition.has_target_records()) {
                let copies = partition.progress.copies();
                searched.push(Filled { partition: number, copies, source_start });
                if matches!(partition.committed, None | Some(Committed::Other { .. })) {
                    found.copies.extend(copies.map(|copies| (number, copies)));
                }
            }
        }
        if is_pending {
            return SearchResult::Pending;
        }
        if is_left_to_workers(view, &found.start_after) {
            found.copies.retain(|partition, _| !found.start_after.contains_key(partition));
            found.start_after.clear();
        }
        found.contents = Contents {
            ambiguous: report::ambiguous(reporter, &found.start_after),
            incomplete: report::known_gap(topic, &found.copies),
            foreign: if self.is_known_target { None } else { foreign_records(topic, self.was_copied, &searched) },
            growing_topic: None,
        };
        SearchResult::Final(found)
    }
}

impl StartingPartition {
    fn has_target_records(&self) -> bool {
        self.target_offsets.as_ref().is_some_and(|offsets| !offsets.is_empty())
    }

    /// Whether somebody has committed the first offset, as `--from-start` does.
    fn is_rewound(&self) -> bool {
        let Some(Committed::Other { next_offset }) = self.committed else { return false };
        next_offset <= self.progress.source_start().unwrap_or(0)
    }

    /// `Final(None)` also stands for a committed offset that stays.
    fn stage(&self, now: Instant) -> Stage {
        let stage = match &self.target_offsets {
            Some(offsets) if offsets.is_empty() => Stage::Final(None),
            Some(offsets) => self.progress.stage(offsets, now),
            None => self.progress.stage_of_failure(now).unwrap_or(Stage::Settling),
        };
        if self.committed.is_some_and(|committed| committed.stays(&stage, self.progress.copies())) {
            return Stage::Final(None);
        }
        stage
    }
}

impl Committed {
    fn of(config: &RouteConfig, stored: &CommittedOffset) -> Self {
        let next_offset = stored.position.next_offset.0;
        match &stored.committed_by {
            CommittedBy::Us(identity) if is_own(config, identity) => {
                Self::Own { next_offset, producer: stored.offset_syncs.map(|syncs| syncs.producer) }
            }
            _ => Self::Other { next_offset },
        }
    }

    /// Whether nobody else has copied beyond this offset. `copies` is the latest result of the search.
    fn stays(self, stage: &Stage, copies: Option<ExistingCopies>) -> bool {
        let covers = |copies: ExistingCopies| match self {
            Self::Own { next_offset, producer } => {
                copies.next_offset <= next_offset || producer == Some(copies.last_producer)
            }
            Self::Other { next_offset } => copies.next_offset <= next_offset,
            Self::ChosenStart => true,
        };
        match stage {
            Stage::Settling => false,
            Stage::Failed(error) => is_refusal(error),
            // An earlier owner of this route may still write, and only a claim stops it.
            Stage::Final(_) | Stage::Growing | Stage::OpenTransaction => copies.is_none_or(covers),
        }
    }
}

/// A rolling switch and a recovery know which records they must copy.
fn is_searched(view: &RouteView, topic: &TopicName) -> bool {
    view.facts(topic).is_none() && !view.is_recovery && !view.rolling.contains_key(topic)
}

fn copies_again(view: &RouteView) -> bool {
    view.settings.options.existing_copies == OnExistingCopies::CopyAgain
}

/// Repeating the search does not help.
fn is_refusal(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::TopicDenied | ErrorKind::Unsupported | ErrorKind::Config)
}

/// For identical offsets, workers compare each record of copies that have the offsets of their originals.
fn is_left_to_workers(view: &RouteView, copies: &TopicCopies) -> bool {
    view.settings.options.keeps_offsets() && copies.values().all(|copies| copies.target_end == copies.next_offset)
}

fn is_own(config: &RouteConfig, identity: &Identity) -> bool {
    identity.fleet == config.fleet && identity.route_incarnation >= config.offsets_since
}

/// Whether another route of the fleet writes the target topic, or has written it.
pub(crate) fn has_other_route(state: &State, view: &RouteView, topic: &TopicName, name: &TopicName) -> bool {
    let target = Flow::requested(&view.route, &view.settings, topic, name).target;
    Topology::of(state).writers(&target).iter().any(|other| other.route != view.route && other.has_started)
}

/// `None` if no other route of the fleet can change the result of a search.
fn decide_by_other_routes(
    state: &State,
    view: &RouteView,
    (topic, name): (&TopicName, &TopicName),
    facts: TopicFacts,
) -> Option<SearchResult> {
    let route = state.routes().get(&view.route)?;
    let flow = Flow::new(&view.route, route, topic, name, view.topics.get(topic)).with_ids(facts.ids());
    let topology = Topology::of(state);
    if topology.is_left_to_partner(&flow) {
        // `loops::hold_back` drops its report.
        return Some(SearchResult::Final(Found::default()));
    }
    if let Some(reason) = topology.reason_to_wait(&flow) {
        return Some(SearchResult::wait(reason));
    }
    let is_releasing = |other: &Flow| {
        let mut partitions = state.partitions_of(&other.route, &other.source.topic);
        !other.phase.is_running()
            && other.is_parallel_to(&flow)
            && partitions.any(|(_, row)| row.assignment.owner().is_some())
    };
    topology.writers(&flow.target).iter().any(is_releasing).then_some(SearchResult::Pending)
}

/// Lets the table keep where the copies begin, as it does for `--start`.
fn set_late_starts(finding: &mut Finding, copies: &TopicCopies) {
    let Finding::Ready { new_partitions, .. } = finding else { return };
    for (partition, new) in new_partitions {
        if let Some(ExistingCopies { beginning: Beginning::Late(offset), .. }) = copies.get(partition) {
            new.start = StartPosition::Offset(NextOffset(*offset));
        }
    }
}

fn commit(
    view: &RouteView,
    [source, _]: &[Cluster; 2],
    offsets: Vec<(TopicPartition, GroupOffset)>,
    observed: &mut Observed,
) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    source.group(&view.settings.group).commit(&offsets)?.into_iter().collect::<Result<(), Error>>()?;
    for (partition, offset) in offsets {
        observed
            .stored
            .insert(partition, CommittedOffset::new(Position::at(offset.next_offset), CommittedBy::OtherTool));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logs::compare::existing::Ambiguity;

    #[test]
    fn an_earlier_offset_stays_only_if_nobody_else_has_copied_beyond_it() {
        let copies = |next_offset, last_producer| ExistingCopies {
            next_offset,
            ambiguity: Some(Ambiguity::EqualRecords),
            beginning: Beginning::Complete,
            target_end: next_offset,
            last_producer,
            ends_with_copy: true,
            records: 1,
            is_middle_short: false,
            has_foreign_records: false,
        };
        let committed = Committed::Own { next_offset: 10, producer: Some(1) };
        for (copies, stays) in [(copies(10, 2), true), (copies(11, 1), true), (copies(11, 2), false)] {
            for stage in [Stage::Final(Some(copies)), Stage::Growing, Stage::OpenTransaction] {
                assert_eq!(committed.stays(&stage, Some(copies)), stays, "{stage:?} {copies:?}");
            }
        }
        let failed = |kind| Stage::Failed(Error::new(kind, "failed"));
        assert!(!committed.stays(&failed(ErrorKind::Unreachable), None));
        assert!(committed.stays(&failed(ErrorKind::TopicDenied), None));
    }
}
