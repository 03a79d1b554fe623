//! Which subjects belong to a topic, and what they are called at the target. Pure.

use common::ids::TopicName;
use common::route_options::RouteOptions;
use regex::bytes::Regex;

use crate::client::schemas::TopicPair;
use crate::transform::{Field, whole_match};

/// The limit of Confluent's registry.
const CONTEXT_BYTES_MAX: usize = 255;

/// The names of a subject in both registries, without their contexts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SubjectPair {
    pub source: String,
    pub target: String,
}

impl SubjectPair {
    /// The names of a subject that a topic uses. A worker knows no other topic, so the subjects of other topics get
    /// the prefix and the suffix that this one gets.
    pub fn new(subject: &str, topics: Option<&TopicPair>) -> Self {
        let renamed = || {
            let topics = topics?;
            let topic = topic_of(subject)?;
            let ending = &subject[topic.len()..];
            if topic == topics.source.as_str() {
                return Some(format!("{}{ending}", topics.target));
            }
            Some(rename_like(topic, topics).filter(|_| is_key_or_value(subject))? + ending)
        };
        Self { source: subject.to_owned(), target: renamed().unwrap_or_else(|| subject.to_owned()) }
    }
}

fn rename_like(topic: &str, example: &TopicPair) -> Option<String> {
    let source = example.source.as_str();
    let target = example.target.as_str();
    if let Some((prefix, suffix)) = target.split_once(source) {
        return Some(format!("{prefix}{topic}{suffix}"));
    }
    if let Some((prefix, suffix)) = source.split_once(target) {
        return Some(topic.strip_prefix(prefix)?.strip_suffix(suffix)?.to_owned());
    }
    let (start, _) = source.match_indices(['.', '-', '_']).find(|(start, _)| target.ends_with(&source[*start..]))?;
    let (old_prefix, kept) = source.split_at(start + 1);
    Some(format!("{}{}", target.strip_suffix(kept)?, topic.strip_prefix(old_prefix)?))
}

/// The topic in `TOPIC-key`, `TOPIC-value` and `TOPIC-RECORDNAME`. A record's name has no hyphen, and is no file name.
pub fn topic_of(subject: &str) -> Option<&str> {
    let is_file = subject.contains('/') || [".proto", ".json", ".avsc"].iter().any(|end| subject.ends_with(end));
    subject.rsplit_once('-').filter(|_| !is_file).map(|(topic, _)| topic)
}

/// The subject that a consumer with default settings sends with each id.
pub fn subject_of(topic: &TopicName, field: Field) -> String {
    format!("{topic}-{field}")
}

/// Whether `TopicRecordNameStrategy` can have given this subject to a schema. A name such as `shop-common` only happens
/// to begin like a topic.
pub fn is_topic_record_name(subject: &str, topic: &TopicName, schema_text: &str) -> bool {
    if is_key_or_value(subject) || topic_of(subject) != Some(topic.as_str()) {
        return false;
    }
    let name = &subject[topic.as_str().len() + 1..];
    name.contains('.') || [format!("\"{name}\""), format!("message {name}")].iter().any(|it| schema_text.contains(it))
}

pub fn is_key_or_value(subject: &str) -> bool {
    subject.ends_with("-key") || subject.ends_with("-value")
}

/// The value of `--schema-context`: `[SOURCE:]TARGET`. A name begins with a dot, and `None` is the default context.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Contexts {
    pub source: Option<String>,
    pub target: Option<String>,
}

impl Contexts {
    /// # Errors
    /// With the flag, the value and the remedy.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(Self::default());
        }
        let parse_one = |context: &str| {
            let name = context.strip_prefix('.').unwrap_or(context);
            let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
            if context.is_empty() || context.len() > CONTEXT_BYTES_MAX || name.starts_with('.') || !is_plain {
                return Err(format!("--schema-context {text:?}: give a name of letters, digits and .-_ such as .west"));
            }
            Ok((!name.is_empty()).then(|| format!(".{name}")))
        };
        let (source, target) = text.split_once(':').unwrap_or((".", text));
        Ok(Self { source: parse_one(source)?, target: parse_one(target)? })
    }

    /// The value for a route in the opposite direction.
    pub fn reversed(text: &str) -> String {
        match text.split_once(':') {
            None if text.is_empty() => String::new(),
            None => format!("{text}:."),
            Some((source, ".")) => source.to_owned(),
            Some((source, target)) => format!("{target}:{source}"),
        }
    }
}

/// Patterns that match whole names of subjects or topics.
pub struct NamePatterns(Vec<Regex>);

impl NamePatterns {
    /// # Errors
    /// With the first invalid pattern.
    pub fn new(patterns: &[String]) -> Result<Self, String> {
        let compile = |pattern: &String| whole_match(pattern).map_err(|why| format!("{pattern:?}: {why}"));
        patterns.iter().map(compile).collect::<Result<_, _>>().map(Self)
    }

    pub fn matches(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| pattern.is_match(name.as_bytes()))
    }
}

/// Validates the options that name contexts and subjects.
///
/// # Errors
/// With the flag, the value and the remedy.
pub fn check_options(options: &RouteOptions) -> Result<(), String> {
    Contexts::parse(&options.schema_context)?;
    NamePatterns::new(&options.subjects).map_err(|why| format!("--subjects {why}"))?;
    NamePatterns::new(&options.schema_topics).map_err(|why| format!("--schema-topics {why}"))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_follow_their_topic_there_and_back() {
        let renamed = |subject, source: &str, target: &str| {
            let topics = TopicPair { source: source.parse().unwrap(), target: target.parse().unwrap() };
            SubjectPair::new(subject, Some(&topics)).target
        };
        for (source, target, subject, expected) in [
            ("orders", "sales", "orders-key", "sales-key"),
            ("orders", "sales", "orders-com.shop.Order", "sales-com.shop.Order"),
            ("orders", "sales", "orders-eu-value", "orders-eu-value"),
            ("orders", "west.orders", "users-value", "west.users-value"),
            ("prod.orders", "dr.orders", "prod.users-value", "dr.users-value"),
            ("orders", "west.orders", "com.shop.Order", "com.shop.Order"),
            ("orders", "west.orders", "orders-types.proto", "orders-types.proto"),
        ] {
            assert_eq!(renamed(subject, source, target), expected);
            assert_eq!(renamed(expected, target, source), subject);
        }
    }

    #[test]
    fn only_the_name_of_a_record_ties_a_subject_to_a_topic() {
        let is_tied = |subject| is_topic_record_name(subject, &"shop".parse().unwrap(), r#"{"name":"Sale"}"#);
        assert_eq!(["shop-Sale", "shop-com.shop.Sale"].map(is_tied), [true; 2]);
        assert_eq!(["shop-common", "shop-key", "shop-eu-Sale", "shop-a.proto", "shop"].map(is_tied), [false; 5]);
    }

    #[test]
    fn the_reverse_route_exchanges_the_contexts() {
        for text in ["", ".west", "west", ".west:.", ".a:.b"] {
            let Contexts { source, target } = Contexts::parse(text).unwrap();
            assert_eq!(Contexts::parse(&Contexts::reversed(text)), Ok(Contexts { source: target, target: source }));
            assert_eq!(Contexts::reversed(&Contexts::reversed(text)), text);
        }
        for wrong in [":.west:", ".a/b", "..", "*", ".a:", "a b"] {
            assert!(Contexts::parse(wrong).is_err(), "{wrong}");
        }
    }
}
