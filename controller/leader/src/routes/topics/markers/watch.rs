//! Keeps markers from pushing records out of target topics with `retention.bytes`. Blocks.
//!
//! ```text
//! the target has a limit      --> survey --> too small: the topic waits
//! the source gets a lower one --> survey --> too small: the target does not follow
//! ```
//!
//! Copying does not wait for a survey, because workers check the gaps that they read. A mirror has no plan, so it also
//! surveys its other topics, and warns about their markers.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicName;
use common::reason::Reason;
use kafka_core::client::reader::IsolationLevel;
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use model::table::command::Finding;
use model::table::{EventKind, NewEvent};
use tokio::time::Instant;
use tracing::debug;

use super::report::{EFFECTS, amount, larger_limit, reason_to_wait};
use super::survey::{Deadline, Subject, Survey, Surveyor, TopicSurvey};
use crate::clusters::Cluster;
use crate::routes::topics::observe::Observed;
use crate::routes::topics::outcome::{Findings, Inspection};
use crate::routes::topics::settings::sync::ConfigSync;
use crate::routes::topics::view::RouteView;

/// How long one inspection reads. The next one continues.
const READ_TIME_MAX: Duration = Duration::from_secs(1);
/// The least time between two surveys of a topic.
const INTERVAL_MIN: Duration = Duration::from_secs(10);
/// The average rate of the surveys of a route that nothing waits for.
const ROUTINE_BYTES_PER_SECOND: u64 = 32 << 10;

pub(crate) struct MarkerWatch {
    is_mirror: bool,
    topics: BTreeMap<TopicName, Watched>,
    routine_at: Instant,
}

struct Watched {
    /// With the retention that the target has or is about to get.
    subject: Subject,
    /// Whether its survey is exempt from the rate.
    is_urgent: bool,
    partial: Survey,
    /// The last complete survey of this subject.
    survey: Option<Survey>,
    last_error: Option<Error>,
    ended_at: Option<Instant>,
    has_warned_of_markers: bool,
    has_warned_of_limit: bool,
}

/// Why a topic waits in the table, if this module is the cause.
pub(crate) fn held_for<'a>(view: &'a RouteView, topic: &TopicName) -> Option<&'a Reason> {
    view.topics.get(topic)?.waiting.as_ref().filter(|reason| matches!(reason, Reason::NoRoomForMarkers { .. }))
}

impl MarkerWatch {
    pub fn new(is_mirror: bool) -> Self {
        Self { is_mirror, topics: BTreeMap::new(), routine_at: Instant::now() }
    }

    /// Surveys the topics that are ready to be copied, and changes the findings of those that must wait.
    pub fn inspect(
        &mut self,
        view: &RouteView,
        clusters: &[Cluster; 2],
        observed: &Observed,
        sync: &mut ConfigSync,
        findings: &mut Findings,
        inspection: &mut Inspection,
    ) {
        self.select(view, observed, sync, findings);
        if let Err(error) = self.survey(view, clusters) {
            debug!(route = %view.route, %error, "no survey of markers");
        }
        for watched in self.topics.values_mut() {
            watched.judge_lower_limit(view, sync, inspection);
            if self.is_mirror {
                watched.warn_of_markers(view, inspection);
            }
        }
        for (topic, finding) in findings.iter_mut().filter(|(_, finding)| matches!(finding, Finding::Ready { .. })) {
            let survey = self.topics.get(topic).and_then(|watched| watched.survey);
            let reason = match (sync.retention(topic), survey) {
                (Some(retention), _) if retention.bytes.is_none() => None,
                (Some(retention), Some(survey)) => reason_to_wait(&observed.selected.topics[topic], &survey, retention),
                _ => held_for(view, topic).cloned(),
            };
            if let Some(reason) = reason {
                *finding = Finding::Waiting(reason);
                inspection.stop.insert(topic.clone());
            }
        }
    }

    fn select(&mut self, view: &RouteView, observed: &Observed, sync: &ConfigSync, findings: &Findings) {
        let mut earlier = std::mem::take(&mut self.topics);
        for (topic, finding) in findings {
            let Finding::Ready { facts, .. } = finding else { continue };
            let lower = sync.lower_retention(topic);
            let Some(retention) = lower.or(sync.retention(topic)) else { continue };
            let subject = Subject {
                topic: topic.clone(),
                target: observed.selected.topics[topic].clone(),
                partitions: facts.partitions,
                target_partitions: facts.partitions,
                retention,
            };
            let watched = match earlier.remove(topic) {
                Some(known) if known.subject == subject => known,
                Some(known) => {
                    Watched { has_warned_of_markers: known.has_warned_of_markers, ..Watched::new(subject, true) }
                }
                None => {
                    let is_new = self.is_mirror || view.facts(topic).is_none();
                    Watched::new(subject, is_new || lower.is_some() || held_for(view, topic).is_some())
                }
            };
            self.topics.insert(topic.clone(), watched);
        }
    }

    fn survey(&mut self, view: &RouteView, [source, target]: &[Cluster; 2]) -> Result<(), Error> {
        let allows_routine = Instant::now() >= self.routine_at && !view.paused;
        let is_mirror = self.is_mirror;
        let mut due: Vec<&mut Watched> = self.topics.values_mut().collect();
        due.retain(|watched| {
            let matters = watched.subject.retention.bytes.is_some() || is_mirror && !watched.has_warned_of_markers;
            let is_old = watched.ended_at.is_none_or(|at| at.elapsed() >= INTERVAL_MIN);
            matters && is_old && (watched.is_urgent || allows_routine)
        });
        if due.is_empty() {
            return Ok(());
        }
        due.sort_by_key(|watched| (!watched.is_urgent, watched.ended_at, watched.subject.retention.bytes.is_none()));
        let reader = source.reader("markers", target, IsolationLevel::ReadUncommitted)?;
        let surveyor = Surveyor { view, source: source.admin(), target: target.admin(), reader: &reader };
        let mut surveys = Vec::from_iter(due.iter().map(|watched| TopicSurvey::new(&watched.subject, watched.partial)));
        surveyor.advance(&mut surveys, &Deadline::Soft(Instant::now() + READ_TIME_MAX))?;
        for (watched, topic) in due.into_iter().zip(surveys) {
            if !watched.is_urgent {
                let millis = topic.fetched_bytes * 1_000 / ROUTINE_BYTES_PER_SECOND;
                self.routine_at = self.routine_at.max(Instant::now()) + Duration::from_millis(millis);
            }
            if topic.error.is_none() && topic.survey == watched.partial {
                // The time was up before its turn.
                continue;
            }
            watched.partial = topic.survey;
            watched.last_error = topic.error;
            if watched.last_error.is_some() {
                watched.ended_at = Some(Instant::now());
            } else if watched.partial.partitions == watched.subject.partitions {
                watched.survey = Some(std::mem::take(&mut watched.partial));
                watched.ended_at = Some(Instant::now());
                watched.is_urgent = false;
            }
        }
        Ok(())
    }
}

impl Watched {
    fn new(subject: Subject, is_urgent: bool) -> Self {
        Self {
            subject,
            is_urgent,
            partial: Survey::default(),
            survey: None,
            last_error: None,
            ended_at: None,
            has_warned_of_markers: false,
            has_warned_of_limit: false,
        }
    }

    /// Lets the target follow a lower limit of its source, or reports why it does not.
    fn judge_lower_limit(&mut self, view: &RouteView, sync: &mut ConfigSync, inspection: &mut Inspection) {
        let Subject { topic, target, retention, .. } = &self.subject;
        let Some(limit) = sync.lower_retention(topic).and_then(|lower| lower.bytes) else { return };
        let (why, remedy) = match (&self.survey, &self.last_error) {
            (Some(survey), _) if survey.exceeded(*retention).is_none() => {
                sync.approve_lower_retention(topic);
                inspection.again = true;
                return;
            }
            (Some(survey), _) => (
                format!(
                    "markers for identical offsets would push records out, because a partition needs {} bytes",
                    survey.retention_bytes_min
                ),
                format!("raise it at the source, or {}", larger_limit(target, survey)),
            ),
            (None, Some(error)) => (
                format!("the size of its markers is unknown: {error}"),
                "let the controllers read both topics, or set the limit on the target topic yourself".to_owned(),
            ),
            (None, None) => return,
        };
        let what = format!("target topic {target} does not follow retention.bytes={limit} of its source: {why}");
        if !self.has_warned_of_limit {
            self.has_warned_of_limit = true;
            let event = NewEvent::new(EventKind::Topic, format!("{what}; {remedy}"));
            inspection.warnings.push(event.on_topic(&view.route, topic));
        }
        let condition = Condition::failed(Code::LimitNotFollowed, what, remedy);
        inspection.notes.conditions.push(condition.on_route(&view.route).on_topic(topic));
    }

    fn warn_of_markers(&mut self, view: &RouteView, inspection: &mut Inspection) {
        let survey = self.survey.unwrap_or(self.partial);
        if survey.added_markers == 0 || self.has_warned_of_markers {
            return;
        }
        self.has_warned_of_markers = true;
        let text = format!("target topic {} gets {}: {EFFECTS}", self.subject.target, amount(&self.subject, &survey));
        inspection.warnings.push(NewEvent::new(EventKind::Topic, text).on_topic(&view.route, &self.subject.topic));
    }
}
