//! A condition as a problem, a check, rows of a plan, a note, and part of the failover outlook.

use std::collections::{BTreeMap, BTreeSet};

use common::plural::{and_more, counted, listed};
use common::route_options::Purpose;
use proto::v1::{self, CheckOutcome};

use super::{Code, Condition, ConditionState, Effect, NAMES_MAX};
use crate::table::Risk;

/// How many objects other than topics one line names. A plan lists more.
const NAMED_MAX: usize = 5;
/// How many notes `status` has for one code.
const NOTES_MAX: usize = 5;

impl Condition {
    /// `None` if it is ok, or matters only when applications move.
    pub fn problem(&self) -> Option<v1::Problem> {
        let route = self.scope.route.as_ref().map(|route| format!("route {route}: ")).unwrap_or_default();
        Some(v1::Problem {
            what: format!("{route}{}", self.line()),
            remedy: self.remedy.clone(),
            severity: self.severity()?.to_string(),
            routes: self.scope.routes().cloned().collect(),
            unreachable_cluster: self.scope.unreachable_cluster.clone().unwrap_or_default(),
            code: self.code.to_string(),
            state: self.state.to_string(),
            since_ms: self.since_ms,
            topics: self.topic_names(),
            workers: self.scope.workers.clone(),
        })
    }

    /// Whether `status` and plans show it for a route with this purpose.
    pub fn concerns(&self, purpose: Purpose) -> bool {
        purpose != Purpose::Feed || !self.code.rule().is_for_standbys
    }

    /// Whether a switch lists it: it matters to applications, and has a detail.
    pub fn is_check(&self) -> bool {
        self.code.rule().if_failed != Effect::None && !self.detail.is_empty()
    }

    /// A row of `CheckRoute`.
    pub fn check(&self) -> Option<v1::RouteCheck> {
        let rule = self.code.rule();
        if !self.is_check() {
            return None;
        }
        let outcome = match self.state {
            ConditionState::Ok => CheckOutcome::Passed,
            ConditionState::Failed => CheckOutcome::Failed,
            ConditionState::Unknown => CheckOutcome::Unknown,
        };
        Some(v1::RouteCheck {
            subject: rule.check.to_owned(),
            outcome: outcome.into(),
            summary: self.detail.clone(),
            findings: self.names(),
            remedy: self.remedy.clone(),
            risk: rule.risk_in(self.state).map(|risk| risk.to_string()).unwrap_or_default(),
            code: self.code.to_string(),
        })
    }

    /// One row if it is about one topic; the caller adds the target name. Otherwise the result, then each name.
    pub fn plan_rows(&self) -> Vec<v1::TopicChange> {
        let action = match self.state {
            ConditionState::Ok => return Vec::new(),
            ConditionState::Failed => self.code.rule().action,
            ConditionState::Unknown => "unknown",
        };
        let row = |detail| v1::TopicChange {
            action: action.to_owned(),
            detail,
            code: self.code.to_string(),
            ..v1::TopicChange::default()
        };
        let result = row(self.followed_by_remedy(&self.detail));
        match &self.topic_names()[..] {
            [topic] => vec![v1::TopicChange { topic: topic.clone(), ..result }],
            _ => std::iter::once(result).chain(self.scope.names.iter().cloned().map(row)).collect(),
        }
    }

    /// For the response to a change, an event or a log.
    pub fn note(&self) -> String {
        self.followed_by_remedy(&self.line())
    }

    /// The detail with the first names.
    fn line(&self) -> String {
        let detail = &self.detail;
        let names = &self.scope.names;
        match self.scope.topics.len() {
            _ if names.is_empty() => detail.clone(),
            0 => followed_by_names(detail, names),
            1 => format!("topic {}: {detail}", listed(names)),
            count => format!("{} ({}): {detail}", counted(count, "topic"), listed(names)),
        }
    }

    /// The topics, groups, permissions or users that it is about.
    pub fn names(&self) -> Vec<String> {
        if self.scope.names.is_empty() { self.topic_names() } else { self.scope.names.clone() }
    }

    pub(crate) fn followed_by_remedy(&self, text: &str) -> String {
        if self.remedy.is_empty() { text.to_owned() } else { format!("{text}; {}", self.remedy) }
    }

    fn topic_names(&self) -> Vec<String> {
        self.scope.topics.iter().take(NAMES_MAX).map(ToString::to_string).collect()
    }
}

pub fn followed_by_names(detail: &str, names: &[String]) -> String {
    let (named, others) = names.split_at(names.len().min(NAMED_MAX));
    let more = and_more(others.len()).map(|more| format!("; {more}")).unwrap_or_default();
    format!("{detail}: {}{more}", named.join("; "))
}

/// The most severe first. A lost site also takes controllers and workers with it, but its cluster needs the first
/// decision, so unreachable clusters come before all others.
pub fn problems(conditions: &[Condition]) -> Vec<v1::Problem> {
    let mut problems = Vec::from_iter(conditions.iter().filter_map(Condition::problem));
    problems.sort_by_key(|problem| (problem.unreachable_cluster.is_empty(), problem.severity()));
    problems
}

/// The notes of `status`. Routes with the same text share one.
pub fn notes(conditions: &[Condition]) -> Vec<v1::CodedNote> {
    let mut by_code = BTreeMap::<Code, BTreeMap<String, BTreeSet<&String>>>::new();
    for condition in conditions.iter().filter(|condition| condition.is_note()) {
        let texts = by_code.entry(condition.code).or_default();
        texts.entry(condition.note()).or_default().extend(condition.scope.routes());
    }
    let mut notes = Vec::new();
    for (code, texts) in by_code {
        let note = |routes: BTreeSet<&String>, text: &str| {
            let noun = if routes.len() == 1 { "route" } else { "routes" };
            v1::CodedNote {
                code: code.to_string(),
                text: format!("{noun} {} ({code}): {text}", listed(&routes)),
                routes: routes.into_iter().cloned().collect(),
            }
        };
        let mut texts = texts.into_iter();
        notes.extend(texts.by_ref().take(NOTES_MAX).map(|(text, routes)| note(routes, &text)));
        let others = BTreeSet::from_iter(texts.flat_map(|(_, routes)| routes));
        if !others.is_empty() {
            notes.push(note(others, "likewise; the plan of each route has the details"));
        }
    }
    notes
}

/// Adds what a failover would meet besides the lag. `routes` are sorted by name.
pub fn add_outlook(routes: &mut [v1::Route], conditions: &[Condition]) {
    for condition in conditions {
        let rule = condition.code.rule();
        let Some(name) = &condition.scope.route else { continue };
        let Ok(index) = routes.binary_search_by(|route| route.name.cmp(name)) else { continue };
        let route = &mut routes[index];
        let code = condition.code.to_string();
        if rule.effect(condition.state) != Effect::None && !route.failover_codes.contains(&code) {
            route.failover_codes.push(code);
        }
        route.lacks_copies |= condition.state == ConditionState::Failed && rule.risk == Some(Risk::LostRecords);
    }
}
