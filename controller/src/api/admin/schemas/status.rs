//! The problems and metrics of routes with `--schemas`.

use std::collections::BTreeSet;

use common::ids::RouteName;
use common::states::Severity;
use kafka::registry::FindingKind;
use proto::v1::Problem;

use super::summary::summaries;
use crate::leader::schemas::{Results, RouteResult, has_schemas};
use crate::state::{Route, State};

const CHECK_REGISTRY: &str = "check that the registry runs, and its properties in `replisome cluster describe`";

/// NaN stands for unknown.
pub struct Gauges {
    pub route: RouteName,
    pub subjects: f64,
    pub missing: f64,
}

pub fn problems(state: &State, results: &Results) -> Vec<Problem> {
    let all_topics = BTreeSet::new();
    let mut problems = Vec::new();
    for (name, route) in state.routes().iter().filter(|(_, route)| has_schemas(route)) {
        let mut add = |severity, what: &str, remedy| {
            problems.push(Problem::new(severity, format!("route {name}: {what}"), remedy).on_route(name));
        };
        let RouteResult { report, mode_error, .. } = results.of(name);
        if let Some(error) = mode_error {
            let what = format!("the target may refuse new schemas, because subjects are still in IMPORT mode: {error}");
            add(Severity::Critical, &what, CHECK_REGISTRY);
        }
        if !is_compared(route) {
            continue;
        }
        let Some(report) = report else {
            add(Severity::Info, "its schemas are not compared yet", "wait for the first pass over its subjects");
            continue;
        };
        if let Some(why) = report.doubt(&all_topics) {
            add(Severity::Warning, &format!("it is unknown whether the target has all schemas: {why}"), CHECK_REGISTRY);
        }
        for summary in summaries(&report, route.settings.options.schemas, &all_topics) {
            let severity = match summary.kind {
                FindingKind::Conflict => Severity::Critical,
                FindingKind::Missing | FindingKind::KeyId | FindingKind::Unknown => Severity::Warning,
                FindingKind::Pending | FindingKind::Setting => Severity::Info,
            };
            add(severity, &summary.line(), summary.remedy);
        }
    }
    problems
}

pub fn gauges(state: &State, results: &Results) -> Vec<Gauges> {
    let all_topics = BTreeSet::new();
    let of_route = |route: &RouteName| {
        let mut gauges = Gauges { route: route.clone(), subjects: f64::NAN, missing: f64::NAN };
        let Some(report) = results.of(route).report else { return gauges };
        let kinds = [FindingKind::Conflict, FindingKind::Missing, FindingKind::Pending];
        let missing: usize = kinds.iter().map(|kind| report.findings(*kind, &all_topics).len()).sum();
        let is_certain = report.doubt(&all_topics).is_none();
        if is_certain {
            gauges.subjects = report.subject_count() as f64;
        }
        if is_certain || missing > 0 {
            gauges.missing = missing as f64;
        }
        gauges
    };
    state.routes().iter().filter(|(_, route)| is_compared(route)).map(|(name, _)| of_route(name)).collect()
}

fn is_compared(route: &Route) -> bool {
    has_schemas(route) && !route.switched && !route.leaving
}
