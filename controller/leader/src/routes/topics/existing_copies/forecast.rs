//! The part of a plan about existing copies. It searches once, and changes nothing. Blocks.

use std::collections::BTreeMap;
use std::time::Duration;

use common::config::RouteConfig;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::StartPosition;
use common::states::PlanAction;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{IsolationLevel, ReadClusters};
use kafka_core::error::Error;
use model::condition::{Code, Condition, Note, merge_topics};

use super::report::{self, TopicCopies};
use super::search::{Searcher, Subject, TASK, log_offsets};
use super::{is_left_to_workers, is_refusal, is_searched};
use crate::clusters::ClusterAccess;
use crate::routes::topics::change::Change;
use crate::routes::topics::observe::added_start;
use crate::routes::topics::selection::Selected;
use crate::routes::topics::settings::gap_report::Reporter;
use crate::routes::topics::view::RouteView;

/// Each map has source topics whose targets have records.
#[derive(Default)]
pub struct Forecast {
    /// How many of those are copies.
    copies: BTreeMap<TopicName, u64>,
    /// Why the topic would wait.
    waiting: BTreeMap<TopicName, String>,
    conditions: Vec<Condition>,
}

impl Forecast {
    pub fn of(
        view: &RouteView,
        config: &RouteConfig,
        access: &dyn ClusterAccess,
        [source, target]: [&dyn ClusterAdmin; 2],
        timeout: Duration,
    ) -> Result<Self, Error> {
        let mut forecast = Self::default();
        let subjects = subjects(view, source, target)?;
        if subjects.is_empty() {
            return Ok(forecast);
        }
        let logs = log_offsets(target, subjects.iter().map(|subject| &subject.target))?;
        let logs = logs.into_iter().collect::<Result<Vec<_>, _>>()?;
        let mut filled = Vec::from_iter(subjects.iter().zip(&logs).filter(|(_, log)| !log.is_empty()));
        if !filled.is_empty() {
            let committed = BTreeMap::from_iter(source.group_offsets(&view.settings.group)?);
            filled.retain(|(subject, _)| !committed.contains_key(&subject.source));
        }
        if filled.is_empty() {
            return Ok(forecast);
        }
        let reader =
            access.reader(TASK, ReadClusters::Both(&view.source, &view.target, IsolationLevel::ReadCommitted))?;
        let searcher = Searcher { config, source, target, reader: &reader, partitions: filled.len() };
        let mut topics = BTreeMap::new();
        for ((subject, _), result) in filled.iter().zip(searcher.run(&filled, timeout)?) {
            let topic = topics.entry((&subject.source.topic, &subject.target.topic)).or_insert(Ok(TopicCopies::new()));
            match (topic, result) {
                (Ok(all), Ok(searched)) => all.extend(searched.copies.map(|copies| (subject.source.partition, copies))),
                (topic, Err(error)) => *topic = Err(error),
                (Err(_), Ok(_)) => {}
            }
        }
        for ((topic, name), copies) in topics {
            forecast.add(&Reporter { view, is_mirror: false, topic, name }, copies);
        }
        Ok(forecast)
    }

    pub fn unknown(error: &Error) -> Self {
        Self { conditions: vec![not_searched(error)], ..Self::default() }
    }

    fn add(&mut self, reporter: &Reporter<'_>, copies: Result<TopicCopies, Error>) {
        let Reporter { view, topic, .. } = *reporter;
        let copies = match copies {
            Ok(copies) => copies,
            Err(_) if starts_late(view, topic) => return,
            Err(error) if is_refusal(&error) => {
                let remedy = "grant Read on the target topic before the route starts".to_owned();
                let detail = report::unreadable(reporter, &error);
                self.conditions.push(reporter.failed(Code::CopiesNotSearched, detail, remedy));
                return;
            }
            Err(error) => {
                self.conditions.push(not_searched(&error).on_route(&view.route).on_topic(topic));
                return;
            }
        };
        if starts_late(view, topic) {
            self.conditions.extend((!copies.is_empty()).then(|| report::ignored(reporter)));
            return;
        }
        match report::ambiguous(reporter, &copies) {
            Some(_) if is_left_to_workers(view, &copies) => {}
            Some(reason) => _ = self.waiting.insert(topic.clone(), reason.to_string()),
            None => {
                self.copies.insert(topic.clone(), report::records(&copies));
                let incomplete = report::incomplete(reporter, &copies);
                self.conditions
                    .extend(incomplete.map(|text| reporter.failed(Code::CopiesIncomplete, text, String::new())));
            }
        }
    }

    /// Corrects the changes of a plan, and adds its conditions.
    pub fn add_to_plan(self, changes: &mut [Change], conditions: &mut Vec<Condition>) {
        for change in changes.iter_mut().filter(|change| change.action == PlanAction::Copy) {
            let Some((topic, _)) = &change.topics else { continue };
            if let Some(reason) = self.waiting.get(topic) {
                change.action = PlanAction::Wait;
                change.detail.clone_from(reason);
            }
            match self.copies.get(topic) {
                Some(0) => change.detail += "; behind the other records that the target has",
                Some(records) => change.detail += &format!("; {}", report::continues(*records)),
                None => {}
            }
        }
        conditions.extend(self.conditions);
    }

    /// For `route add`.
    pub fn notes(self) -> Vec<Note> {
        let records: u64 = self.copies.values().sum();
        let mut notes =
            Vec::from_iter((records > 0).then(|| format!("the route {}", report::continues(records))).map(Note::from));
        let mut conditions = self.conditions;
        for (topic, reason) in self.waiting {
            let detail = format!("topic {topic} waits: {reason}");
            conditions.push(Condition::failed(Code::CopyingWaits, detail, "").on_topic(&topic));
        }
        notes.extend(merge_topics(conditions).iter().map(Note::from));
        notes
    }
}

fn not_searched(error: &Error) -> Condition {
    let detail = format!("the target may already have copies ({error}); the route searches for them before it writes");
    Condition::unknown(Code::CopiesNotSearched, detail)
}

fn starts_late(view: &RouteView, topic: &TopicName) -> bool {
    let route_start = if view.surveyed { StartPosition::Earliest } else { view.settings.start };
    added_start(view, topic).unwrap_or(route_start) != StartPosition::Earliest
}

/// The partitions of new topics that both clusters have.
fn subjects(view: &RouteView, source: &dyn ClusterAdmin, target: &dyn ClusterAdmin) -> Result<Vec<Subject>, Error> {
    let at_source = source.topics()?;
    let at_target = target.topics()?;
    let mut subjects = Vec::new();
    for (topic, name) in Selected::of(view, &at_source)?.topics {
        if !is_searched(view, &topic) {
            continue;
        }
        let count = at_source.get(&topic).min(at_target.get(&name)).copied().unwrap_or(0);
        subjects.extend((0..count).map(Partition).map(|partition| Subject {
            source: TopicPartition::new(topic.clone(), partition),
            target: TopicPartition::new(name.clone(), partition),
        }));
    }
    Ok(subjects)
}
