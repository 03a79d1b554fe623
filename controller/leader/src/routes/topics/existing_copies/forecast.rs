//! Searches the targets of a plan once for existing copies. Changes nothing. Blocks.

use std::collections::BTreeMap;
use std::time::Duration;

use common::config::RouteConfig;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::StartPosition;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{IsolationLevel, ReadClusters};
use kafka_core::error::Error;
use model::command_log::CommandLog;
use model::condition::{Code, Condition};

use super::contents::{Filled, foreign_records};
use super::report::{self, CopyCount, TopicCopies};
use super::search::{Searcher, Subject, TASK, log_offsets};
use super::{copies_again, has_other_route, is_left_to_workers, is_refusal, is_searched};
use crate::clusters::ClusterAccess;
use crate::routes::topics::admission::{Contents, Evidence, Foreign};
use crate::routes::topics::observe::added_start;
use crate::routes::topics::settings::gap_report::Reporter;
use crate::routes::topics::view::RouteView;

/// Each map has source topics whose targets have records.
#[derive(Default)]
pub(crate) struct Searches {
    pub contents: BTreeMap<TopicName, Contents>,
    pub copies: BTreeMap<TopicName, CopyCount>,
    pub conditions: Vec<Condition>,
}

impl Searches {
    /// `topics` has the new topics with their target names.
    pub fn run(
        view: &RouteView,
        config: &RouteConfig,
        (log, access): (&dyn CommandLog, &dyn ClusterAccess),
        [source, target]: [&dyn ClusterAdmin; 2],
        topics: &BTreeMap<TopicName, (TopicName, Evidence)>,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let mut searches = Self::default();
        let subjects = subjects(view, topics);
        if subjects.is_empty() {
            return Ok(searches);
        }
        let logs = log_offsets(target, subjects.iter().map(|subject| &subject.target))?;
        let logs = logs.into_iter().collect::<Result<Vec<_>, _>>()?;
        let mut filled = Vec::from_iter(subjects.iter().zip(&logs).filter(|(_, log)| !log.is_empty()));
        if !filled.is_empty() {
            let committed = BTreeMap::from_iter(source.group_offsets(&view.settings.group)?);
            filled.retain(|(subject, _)| !committed.contains_key(&subject.source));
        }
        if filled.is_empty() {
            return Ok(searches);
        }
        let reader =
            access.reader(TASK, ReadClusters::Both(&view.source, &view.target, IsolationLevel::ReadCommitted))?;
        let searcher = Searcher { config, source, target, reader: &reader, partitions: filled.len() };
        let mut results = BTreeMap::new();
        for ((subject, _), result) in filled.iter().zip(searcher.run(&filled, timeout)?) {
            let partition = subject.source.partition;
            match (results.entry((&subject.source.topic, &subject.target.topic)).or_insert(Ok(Vec::new())), result) {
                (Ok(all), Ok(one)) => {
                    all.push(Filled { partition, copies: one.copies, source_start: one.source.readable.start });
                }
                (topic, Err(error)) => *topic = Err(error),
                (Err(_), Ok(_)) => {}
            }
        }
        for ((topic, name), partitions) in results {
            let is_known_target = has_other_route(&log.read(), view, topic, name);
            let Evidence { source, target, .. } = &topics[topic].1;
            let was_copied = target.as_ref().is_some_and(|target| log.read().has_copied((source.id, target.id)));
            searches.add(&Reporter { view, is_mirror: false, topic, name }, partitions, is_known_target, was_copied);
        }
        Ok(searches)
    }

    fn add(
        &mut self,
        reporter: &Reporter<'_>,
        partitions: Result<Vec<Filled>, Error>,
        is_known_target: bool,
        was_copied: bool,
    ) {
        let Reporter { view, topic, .. } = *reporter;
        let contents = self.contents.entry(topic.clone()).or_default();
        let partitions = match partitions {
            Ok(partitions) => partitions,
            Err(_) if starts_late(view, topic) || copies_again(view) => return,
            Err(error) if is_refusal(&error) => {
                contents.foreign = (!is_known_target).then_some(Foreign::Unknown(error));
                return;
            }
            Err(error) => {
                self.conditions.push(not_searched(&error).on_route(&view.route).on_topic(topic));
                return;
            }
        };
        if !is_known_target {
            contents.foreign = foreign_records(topic, was_copied, &partitions);
        }
        if copies_again(view) {
            return;
        }
        let copies = TopicCopies::from_iter(partitions.iter().filter_map(|one| Some((one.partition, one.copies?))));
        if starts_late(view, topic) {
            self.conditions.extend((!copies.is_empty()).then(|| report::ignored(reporter)));
            return;
        }
        let workers_compare = is_left_to_workers(view, &copies);
        if !workers_compare {
            contents.ambiguous = report::ambiguous(reporter, &copies);
            contents.incomplete = report::known_gap(topic, &copies);
        }
        self.copies
            .insert(topic.clone(), CopyCount { records: report::records(&copies), is_unconfirmed: workers_compare });
        if contents.ambiguous.is_none() && contents.incomplete.is_none() {
            let incomplete = report::incomplete(reporter, &copies);
            self.conditions.extend(incomplete.map(|text| reporter.failed(Code::CopiesIncomplete, text, String::new())));
        }
    }
}

pub(crate) fn not_searched(error: &Error) -> Condition {
    let detail =
        format!("the target topics are not compared with the source ({error}); the route does that before it writes");
    Condition::unknown(Code::CopiesNotSearched, detail)
}

fn starts_late(view: &RouteView, topic: &TopicName) -> bool {
    let route_start = if view.has_discovered_topics { StartPosition::Earliest } else { view.settings.start };
    added_start(view, topic).unwrap_or(route_start) != StartPosition::Earliest
}

/// The partitions that both clusters have.
fn subjects(view: &RouteView, topics: &BTreeMap<TopicName, (TopicName, Evidence)>) -> Vec<Subject> {
    let mut subjects = Vec::new();
    for (topic, (name, Evidence { source, target, .. })) in topics.iter().filter(|(topic, _)| is_searched(view, topic))
    {
        let count = target.as_ref().map_or(0, |target| target.partitions.min(source.partitions));
        subjects.extend((0..count).map(Partition).map(|partition| Subject {
            source: TopicPartition::new(topic.clone(), partition),
            target: TopicPartition::new(name.clone(), partition),
        }));
    }
    subjects
}
