//! What the contexts of two registries mean for the consumers of a topic, judged by the names of subjects. Pure.
//!
//! Each context has its own ids. A consumer with the plain address finds its topic's subject in any of them, so an
//! operator need not know that there are any. A consumer with the address of a context finds only the ids of its subject.

use std::collections::BTreeSet;

use common::ids::TopicName;
use common::route_options::{RouteOptions, Schemas};
use kafka_core::client::schemas::TopicPair;
use kafka_core::schema_names::{Contexts, NamePatterns, is_key_or_value, is_topic_record_name, subject_of, topic_of};
use kafka_core::transform::{Field, is_schemaless};

use crate::client::SubjectList;
use crate::report::{Finding, FindingKind};

/// The name of the default context in `--schema-context`.
const DEFAULT_CONTEXT: &str = ".";

/// The subjects of both registries, as a route sees them.
pub(super) struct ContextCheck<'a> {
    pub options: &'a RouteOptions,
    pub schema_topics: &'a NamePatterns,
    pub at_source: &'a SubjectList,
    pub at_target: &'a SubjectList,
    /// The names `TOPIC-key` and `TOPIC-value` of the fields that have an alias or an association at the source.
    pub linked: &'a BTreeSet<String>,
    /// Whether no copies show yet which topics use the subject of another topic, as a dead letter queue does.
    pub is_plan: bool,
}

/// A subject in another context than the route's.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ForeignSubject {
    name: String,
    context: String,
}

impl ContextCheck<'_> {
    /// With the source topic of each.
    pub fn findings(&self, topics: &BTreeSet<TopicPair>) -> Vec<(TopicName, Finding)> {
        let contexts = Contexts::parse(&self.options.schema_context).unwrap_or_default();
        let has_shared_subjects =
            !self.options.subjects.is_empty() || self.at_source.names.iter().any(|subject| topic_of(subject).is_none());
        let may_use_any_subject = self.is_plan && contexts.target.is_some() && !self.at_source.names.is_empty();
        let mut findings = Vec::new();
        for pair in topics {
            let topic = &pair.source;
            let may_have_schemas = has_shared_subjects
                || may_use_any_subject
                || self.schema_topics.matches(topic.as_str())
                || self.at_source.has_subject(topic, Field::Value);
            let at_source = [Field::Value, Field::Key].map(|field| self.check_source(topic, field, &contexts));
            let mut finding = at_source.into_iter().flatten().min_by_key(|it| it.kind != FindingKind::OtherContext);
            if finding.is_none() && may_have_schemas {
                finding = self.check_target(pair, &contexts);
            }
            if let Some(finding) = finding
                && !is_schemaless(self.options, topic).unwrap_or(false)
            {
                findings.push((topic.clone(), finding));
            }
        }
        findings
    }

    fn check_source(&self, topic: &TopicName, field: Field, contexts: &Contexts) -> Option<Finding> {
        let foreign = foreign_subject(self.at_source, topic, field)?;
        let is_local = self.at_source.has_subject(topic, field) || self.linked.contains(&subject_of(topic, field));
        if !is_local && !self.schema_topics.matches(topic.as_str()) {
            return Some(Finding::new(FindingKind::OtherContext, &foreign.explain(topic)));
        }
        // Only the records show which context they use. A worker looks at them, unless the route only checks.
        if self.options.schemas != Schemas::Check || contexts.source.is_some() {
            return None;
        }
        let ForeignSubject { name, context } = foreign;
        let text = format!(
            "context {context} of the source has a subject {name}, which is not compared; if the records of topic \
             {topic} use it, check them with --schema-context {context}:{context}"
        );
        Some(Finding::new(FindingKind::ContextLookup, &text))
    }

    /// Consumers send `TOPIC-value` also for ids that are not in that subject.
    fn check_target(&self, topics: &TopicPair, contexts: &Contexts) -> Option<Finding> {
        let topic = &topics.source;
        let own = subject_of(topic, Field::Value);
        let has_own = self.at_source.names.contains(&own) || self.linked.contains(&own) || !self.at_source.is_complete;
        let record_name = with_prefix_of(self.at_source, topic).find(|name| is_topic_record_name(name, topic, ""));
        let cause = match record_name {
            _ if !has_own => format!("has no subject {own}"),
            Some(subject) if contexts.target.is_some() => format!("has the subject {subject}"),
            _ => return None,
        };
        let text = match (&contexts.source, &contexts.target) {
            // Its consumers have that setting already.
            (Some(_), Some(_)) => return None,
            (None, Some(context)) => format!(
                "topic {topic} {cause}, so in context {context} its consumers find a schema only if they \
                 have the subject name strategy of the producer; set it, or use --schemas translate without a context"
            ),
            (_, None) => {
                let shadow = foreign_subject(self.at_target, &topics.target, Field::Value);
                let ForeignSubject { name, context } = shadow.filter(|shadow| is_key_or_value(&shadow.name))?;
                format!(
                    "topic {topic} {cause}, so its consumers at the target first try the ids of subject \
                     {name} in context {context}; delete that subject permanently, or use a new route with --rename"
                )
            }
        };
        Some(Finding::new(FindingKind::ContextLookup, &text))
    }
}

impl ForeignSubject {
    /// From a name in the list of all subjects.
    pub fn new(subject: &str) -> Self {
        Self::parse(subject).unwrap_or_else(|| Self { name: subject.to_owned(), context: DEFAULT_CONTEXT.to_owned() })
    }

    /// `None` for a name without a context.
    pub fn parse(subject: &str) -> Option<Self> {
        let (context, name) = subject.strip_prefix(":.")?.split_once(':')?;
        Some(Self { name: name.to_owned(), context: format!(".{context}") })
    }

    /// Why the route cannot copy a topic with this subject, with the remedy.
    pub fn explain(&self, topic: &TopicName) -> String {
        let Self { name, context } = self;
        let place = if context == DEFAULT_CONTEXT { "the default context" } else { &format!("context {context}") };
        format!(
            "subject {name} is in {place} of the source, so topic {topic} needs a route with --schema-context \
             {context}:{context} and no topics of other contexts"
        )
    }
}

impl SubjectList {
    /// Whether the route's context has a subject that is named after this field of a topic. No list shows an alias.
    pub(super) fn has_subject(&self, topic: &TopicName, field: Field) -> bool {
        with_prefix_of(self, topic).any(|name| is_named_after(name, topic, field))
    }
}

fn with_prefix_of<'a>(list: &'a SubjectList, topic: &TopicName) -> impl Iterator<Item = &'a String> {
    let prefix = format!("{topic}-");
    list.names.range(prefix.clone()..).take_while(move |name| name.starts_with(&prefix))
}

/// A subject of another context that is named after this field of a topic.
pub(super) fn foreign_subject(list: &SubjectList, topic: &TopicName, field: Field) -> Option<ForeignSubject> {
    let prefix = format!("{topic}-");
    let first = ForeignSubject { name: prefix.clone(), context: String::new() };
    let candidates = list.foreign.range(first..).take_while(|subject| subject.name.starts_with(&prefix));
    let named = candidates.filter(|subject| is_named_after(&subject.name, topic, field));
    named.min_by_key(|subject| !is_key_or_value(&subject.name)).cloned()
}

/// `TOPIC-RECORDNAME` counts for values.
fn is_named_after(subject: &str, topic: &TopicName, field: Field) -> bool {
    subject == subject_of(topic, field)
        || (field == Field::Value && !is_key_or_value(subject) && topic_of(subject) == Some(topic.as_str()))
}

#[cfg(test)]
mod tests {
    use super::FindingKind::{ContextLookup, OtherContext};
    use super::*;

    /// A subject of another context has its prefix, which is `:.:` for the default one.
    fn list(subjects: &str) -> SubjectList {
        let all = subjects.split_whitespace();
        let names = all.clone().filter(|name| !name.starts_with(':')).map(str::to_owned).collect();
        SubjectList { names, foreign: all.filter_map(ForeignSubject::parse).collect(), is_complete: true }
    }

    fn finding(options: &RouteOptions, at_source: &str, at_target: &str) -> Option<Finding> {
        let check = ContextCheck {
            options,
            schema_topics: &NamePatterns::new(&options.schema_topics).unwrap(),
            at_source: &list(at_source),
            at_target: &list(at_target),
            linked: &BTreeSet::new(),
            is_plan: false,
        };
        let topics = TopicPair { source: "pay".parse().unwrap(), target: "pay".parse().unwrap() };
        check.findings(&BTreeSet::from([topics])).pop().map(|(_, finding)| finding)
    }

    #[test]
    fn only_a_context_that_consumers_can_reach_is_a_finding() {
        for (schemas, context, at_source, at_target, expected) in [
            (Schemas::Copy, "", ":.team:pay-value refunds-value", "", Some(OtherContext)),
            (Schemas::Translate, "", ":.team:pay-shop.Pay", "", Some(OtherContext)),
            (Schemas::Check, "", "pay-value :.team:pay-value :.team:pay-key", "", Some(OtherContext)),
            (Schemas::Copy, ".team:.team", ":.:pay-value", "", Some(OtherContext)),
            (Schemas::Copy, "", ":.team:pay-eu-value :.team:payroll-value", "", None),
            (Schemas::Copy, "", "pay-value :.old:pay-value", ":.old:pay-value", None),
            (Schemas::Check, "", "pay-value :.old:pay-value", "", Some(ContextLookup)),
            (Schemas::Translate, "", "shop.Pay", ":.old:pay-value", Some(ContextLookup)),
            (Schemas::Translate, "", "shop.Pay", "", None),
            (Schemas::Copy, ".west", "shop.Pay", "", Some(ContextLookup)),
            (Schemas::Copy, ".west", "pay-shop.Pay", "", Some(ContextLookup)),
            (Schemas::Copy, ".west", "pay-value pay-shop.Key", "", Some(ContextLookup)),
            (Schemas::Copy, ".west", "pay-value pay-common shop.Pay", "", None),
            (Schemas::Copy, ".west", "refunds-value", "", None),
            (Schemas::Copy, ".team:.team", "shop.Pay", "", None),
        ] {
            let options = RouteOptions { schemas, schema_context: context.to_owned(), ..Default::default() };
            let kind = finding(&options, at_source, at_target).map(|finding| finding.kind);
            assert_eq!(kind, expected, "{schemas:?} {context:?} from {at_source:?} to {at_target:?}");
            let schemaless = RouteOptions { schemaless_topics: vec!["pay".to_owned()], ..options };
            assert_eq!(finding(&schemaless, at_source, at_target), None);
        }
    }
}
