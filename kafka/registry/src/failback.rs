//! Finds out whether a reverse route could bring new schemas to the source's registry. It changes nothing.

use std::collections::BTreeSet;

use common::plural::listed;
use common::route_options::{RouteOptions, Schemas};
use kafka_core::client::schemas::TopicPair;
use kafka_core::error::Error;
use kafka_core::schema_names::{is_key_or_value, topic_of};
use kafka_core::transform::{SchemaId, is_schemaless};

use crate::client::Registry;
use crate::modes::{IMPORT, ImportSupport, READWRITE, visible_mode};
use crate::registries::Registries;
use crate::report::Report;
use crate::threads;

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
            let at_source = source.subjects()?.names;
            found.against_translate =
                against_translate(&registries.options, topics, report, &(&at_source & &at_target));
            found.against_copy = against_copy(registries, report, at_source, at_target)?;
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
            against_translate: against_translate(
                &registries.options,
                topics,
                report,
                &registries.target.subjects()?.names,
            ),
        })
    }
}

fn against_copy(
    registries: &Registries,
    report: &Report,
    mut others_at_source: BTreeSet<String>,
    mut others_at_target: BTreeSet<String>,
) -> Result<Option<String>, Error> {
    let Registries { source, target, .. } = registries;
    match source.import_support()? {
        ImportSupport::Likely => {}
        ImportSupport::Absent => return Ok(Some(format!("{source} has no {IMPORT} mode"))),
        ImportSupport::Unknown => return Ok(Some(format!("{source} does not show whether it has {IMPORT} mode"))),
    }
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

/// `translate` carries all that `copy` does only if each id is in a value that has a subject. `copied` has the target's
/// subjects that workers may have written.
fn against_translate(
    options: &RouteOptions,
    topics: &BTreeSet<TopicPair>,
    report: &Report,
    copied: &BTreeSet<String>,
) -> Option<String> {
    if !options.ignore_schema_id.is_empty() {
        return Some("the route has --ignore-schema-id".to_owned());
    }
    let reported = || report.subjects.iter().filter(|(_, found)| found.has_versions || !found.used.is_empty());
    let subjects = BTreeSet::from_iter(reported().map(|(subject, _)| &subject.target).chain(copied));
    let with_keys = reported().filter(|(_, found)| found.is_for_keys).filter_map(|(_, found)| found.topic.as_ref());
    let with_keys = BTreeSet::from_iter(with_keys);
    let mut keyed = Vec::new();
    let mut ambiguous = Vec::new();
    for TopicPair { source, target } in topics {
        if matches!(is_schemaless(options, source), Ok(true)) {
            continue;
        }
        if with_keys.contains(source) || subjects.contains(&format!("{target}-key")) {
            keyed.push(source);
        } else if !subjects.contains(&format!("{target}-value")) {
            ambiguous.push(source);
        }
    }
    if !keyed.is_empty() {
        return Some(format!("keys have schemas, whose ids must stay the same, in {}", listed(keyed)));
    }
    let linked = BTreeSet::from_iter(reported().flat_map(|(_, found)| found.references.iter().chain(&found.used)));
    let named = reported().map(|(subject, _)| &subject.source).filter(|subject| !is_key_or_value(subject));
    let met = copied.iter().filter(|subject| topic_of(subject).is_none());
    if let Some(subject) = named.chain(met).find(|subject| !linked.contains(*subject)) {
        return Some(format!("keys may use a record name, such as {subject}"));
    }
    (!ambiguous.is_empty())
        .then(|| format!("topics without a subject are not in --schemaless-topics: {}", listed(ambiguous)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translate_replaces_copy_only_if_each_id_is_in_a_value_with_a_subject() {
        let is_safe = |options: &RouteOptions, subjects: &[&str]| {
            let topics =
                ["sales", "counts"].map(|it| TopicPair { source: it.parse().unwrap(), target: it.parse().unwrap() });
            let copied = BTreeSet::from_iter(subjects.iter().copied().map(str::to_owned));
            against_translate(options, &BTreeSet::from(topics), &Report::default(), &copied).is_none()
        };
        let mut options = RouteOptions::default();
        assert!(is_safe(&options, &["sales-value", "counts-value", "other-key"]));
        assert!(!is_safe(&options, &["sales-value"]));
        options.schemaless_topics.push("counts".to_owned());
        assert!(is_safe(&options, &["sales-value"]));
        assert!(!is_safe(&options, &["sales-value", "sales-key"]));
        assert!(!is_safe(&options, &["sales-value", "shop.Buyer"]));
        options.ignore_schema_id.push("7".to_owned());
        assert!(!is_safe(&options, &["sales-value"]));
    }
}
