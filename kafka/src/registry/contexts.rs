//! What the contexts of two registries mean for the consumers of a topic, judged by the names of subjects. Pure.
//!
//! Each context has its own ids. A consumer with the plain address finds its topic's subject in any of them, so an
//! operator need not know that there are any. A consumer with the address of a context finds only the ids of its subject.

use common::ids::TopicName;

use super::client::SubjectList;
use super::names::{is_key_or_value, subject_of, topic_of};
use crate::transform::Field;

/// The name of the default context in `--schema-context`.
const DEFAULT_CONTEXT: &str = ".";

/// A subject in another context than the route's.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ForeignSubject {
    name: String,
    context: String,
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
            "subject {name} is in {place} of the source, so topic {topic} needs a route with --schemas copy \
             --schema-context {context}:{context} and no topics of other contexts"
        )
    }
}

/// Whether the route's context has a subject that is named after this field of a topic.
pub(super) fn has_subject(list: &SubjectList, topic: &TopicName, field: Field) -> bool {
    let prefix = format!("{topic}-");
    let mut candidates = list.names.range(prefix.clone()..).take_while(|name| name.starts_with(&prefix));
    candidates.any(|name| is_named_after(name, topic, field))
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
