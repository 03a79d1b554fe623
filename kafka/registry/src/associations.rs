//! Compares the subjects to which a topic is tied. An association is never written: it has the ids under which the
//! target's owners know their cluster and the topic, and its deletion can delete the subject.

use std::collections::BTreeSet;

use kafka_core::client::schemas::TopicPair;
use kafka_core::error::Error;
use kafka_core::schema_names::SubjectPair;

use crate::client::Association;
use crate::registries::Registries;
use crate::report::{Finding, FindingKind, SubjectReport};

/// `report` is that of `TOPIC-value`. Returns the associations of the source.
pub(super) fn compare(
    registries: &Registries,
    topics: &TopicPair,
    report: &mut SubjectReport,
) -> Result<Vec<Association>, Error> {
    let at_source = registries.source.associations(topics.source.as_str())?;
    report.used.extend(at_source.iter().map(|association| association.subject.clone()));
    if report.used.is_empty() && !report.has_versions {
        return Ok(at_source);
    }
    let at_target = registries.target.associations(topics.target.as_str())?;
    for field in ["key", "value"] {
        let found = subjects(&at_target, topics.target.as_str(), field);
        for subject in subjects(&at_source, topics.source.as_str(), field) {
            let wanted = SubjectPair::new(&subject, Some(topics)).target;
            if !found.contains(&wanted) {
                let text = format!(
                    "topic {} needs an association of its {field}s with subject {wanted} at the target",
                    topics.target
                );
                report.findings.push(Finding::new(FindingKind::Setting, &text));
            }
        }
    }
    Ok(at_source)
}

/// Without an association, serializers use the subject that is named after the topic.
fn subjects(associations: &[Association], topic: &str, field: &str) -> BTreeSet<String> {
    let mut subjects =
        BTreeSet::from_iter(associations.iter().filter(|it| it.field == field).map(|it| it.subject.clone()));
    if subjects.is_empty() {
        subjects.insert(format!("{topic}-{field}"));
    }
    subjects
}
