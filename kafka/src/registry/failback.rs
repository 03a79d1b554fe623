//! Finds out whether a reverse route could bring new schemas to the source's registry. It changes nothing.

use std::collections::BTreeSet;

use common::plural::listed;
use common::route_options::Schemas;

use super::client::Registry;
use super::modes::{IMPORT, READWRITE, can_change_modes, visible_mode};
use super::names::topic_of;
use super::registries::Registries;
use super::report::Report;
use super::threads;
use crate::client::schemas::TopicPair;
use crate::error::Error;
use crate::transform::{SchemaId, is_schemaless};

/// How many subjects of other applications are read in each registry. Applications wait for this in a switch.
const OTHER_SUBJECTS_MAX: usize = 32;
/// How many of the route's subjects are asked for their mode. Operators freeze all of them, or none.
const MODES_MAX: usize = 8;

/// Why a reverse route would hold or harm records, by its mode.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Failback {
    pub against_any: Option<String>,
    pub against_copy: Option<String>,
    pub against_translate: Option<String>,
}

impl Failback {
    /// # Errors
    /// If a registry does not respond.
    pub fn inspect(registries: &Registries, topics: &BTreeSet<TopicPair>, report: &Report) -> Result<Self, Error> {
        let source = &registries.source;
        let is_copy = registries.options.schemas == Schemas::Copy;
        let mut found = Self::default();
        if is_copy {
            let at_target = registries.target.subjects()?.names;
            found.against_copy = against_copy(registries, report, &at_target)?;
            found.against_translate = against_translate(registries, topics, report, at_target);
        }
        let of_topics = topics.iter().map(|pair| format!("{}-value", pair.source));
        let subjects = Vec::from_iter(of_topics.take(MODES_MAX));
        for mode in threads::map(&subjects, |subject| visible_mode(source, subject)) {
            let Some(mode) = mode?.filter(|mode| mode != READWRITE) else { continue };
            let why = Some(format!("{source} has subjects of the route in mode {mode}"));
            if is_copy && mode == IMPORT {
                found.against_translate = why;
            } else {
                found.against_any = why;
            }
        }
        Ok(found)
    }

    /// For a route with `copy`.
    ///
    /// # Errors
    /// If the target does not respond.
    pub fn without_source(
        registries: &Registries,
        topics: &BTreeSet<TopicPair>,
        report: &Report,
    ) -> Result<Self, Error> {
        Ok(Self {
            against_any: None,
            against_copy: Some(format!("{} may have ids that the target will assign", registries.source)),
            against_translate: against_translate(registries, topics, report, registries.target.subjects()?.names),
        })
    }
}

fn against_copy(
    registries: &Registries,
    report: &Report,
    at_target: &BTreeSet<String>,
) -> Result<Option<String>, Error> {
    let Registries { source, target, .. } = registries;
    if !can_change_modes(source)? {
        return Ok(Some(format!("{source} has no {IMPORT} mode")));
    }
    let mut others_at_source = source.subjects()?.names;
    let mut others_at_target = at_target.clone();
    for subject in report.subjects.keys() {
        others_at_source.remove(&subject.source);
        others_at_target.remove(&subject.target);
    }
    if others_at_source.is_empty() {
        return Ok(None);
    }
    // Workers copy record names that the report lacks.
    let only_at_source = &others_at_source - &others_at_target;
    if only_at_source.len() > OTHER_SUBJECTS_MAX {
        return Ok(Some(format!("{source} assigns ids to {} other subjects", only_at_source.len())));
    }
    // A registry assigns the id after its greatest one.
    let copied = report.subjects.values().filter_map(|found| found.latest).map(|(_, id)| id).max().unwrap_or(0);
    let next = greatest_id(target, others_at_target.iter())?.max(copied).saturating_add(1);
    let greatest = greatest_id(source, only_at_source.iter().chain(others_at_source.intersection(&others_at_target)))?;
    // The next id may also be that of a deleted version.
    for id in BTreeSet::from([next, greatest.max(next)]) {
        let has_id = |registry: &Registry| registry.schema(SchemaId::Number(id), None).map(|found| found.is_some());
        if has_id(source)? && !has_id(target)? {
            return Ok(Some(format!("{source} has id {id}, which the target will assign to another schema")));
        }
    }
    Ok(None)
}

/// Among the latest versions of the first subjects.
fn greatest_id<'a>(registry: &Registry, subjects: impl Iterator<Item = &'a String>) -> Result<i32, Error> {
    let subjects = Vec::from_iter(subjects.take(OTHER_SUBJECTS_MAX));
    let mut greatest = 0;
    for latest in threads::map(&subjects, |subject| registry.latest(subject)) {
        greatest = greatest.max(latest?.map_or(0, |(_, id)| id));
    }
    Ok(greatest)
}

fn against_translate(
    registries: &Registries,
    topics: &BTreeSet<TopicPair>,
    report: &Report,
    mut subjects: BTreeSet<String>,
) -> Option<String> {
    let reported = report.subjects.iter().filter(|(_, found)| found.has_versions || !found.used.is_empty());
    subjects.extend(reported.map(|(subject, _)| subject.target.clone()));
    let referenced = BTreeSet::from_iter(report.subjects.values().flat_map(|found| &found.references));
    let has_record_names = !registries.options.subjects.is_empty()
        || subjects.iter().any(|subject| topic_of(subject).is_none() && !referenced.contains(subject));
    let with_subject = BTreeSet::from_iter(subjects.iter().filter_map(|subject| topic_of(subject)));
    let mut keyed = Vec::new();
    let mut ambiguous = Vec::new();
    for TopicPair { source, target } in topics {
        if matches!(is_schemaless(&registries.options, source), Ok(true)) {
            continue;
        }
        if subjects.contains(&format!("{target}-key")) {
            keyed.push(source);
        } else if !with_subject.contains(target.as_str()) && !registries.schema_topics.matches(source.as_str()) {
            ambiguous.push(source);
        }
    }
    if !keyed.is_empty() {
        return Some(format!("keys have schemas, whose ids must stay the same, in {}", listed(keyed)));
    }
    (has_record_names && !ambiguous.is_empty()).then(|| {
        format!(
            "topics without a subject are in neither --schema-topics nor --schemaless-topics: {}",
            listed(ambiguous)
        )
    })
}
