//! Derives the rules of a topic from the options of its route, and validates them.

use common::ids::TopicName;
use common::record_rules::{IdMode, RULES_BYTES_MAX, RecordRules, SchemaRules};
use common::route_options::{RouteOptions, Schemas};

use super::filter::{Filter, InvalidRule, parse_all, whole_match};

/// The rules for the future records of a source topic.
///
/// # Errors
/// If the options have not passed `check_options`.
pub fn rules_of(options: &RouteOptions, topic: &TopicName) -> Result<RecordRules, InvalidRule> {
    let mut rules = route_rules(options)?;
    if rules.schemas.values.is_some() && is_schemaless(options, topic)? {
        rules.schemas = SchemaRules::default();
    }
    Ok(rules)
}

/// Validates the options that select or change records.
///
/// # Errors
/// With the first value that cannot be used.
pub fn check_options(options: &RouteOptions) -> Result<(), InvalidRule> {
    let rules = route_rules(options)?;
    let bytes = rules.encoded_bytes();
    if bytes > RULES_BYTES_MAX {
        return Err(InvalidRule(format!(
            "the values of --keep-…, --drop-… and --ignore-schema-id need {bytes} bytes, but a committed offset has \
             room for {RULES_BYTES_MAX}; give fewer or shorter ones"
        )));
    }
    Filter::shared(&rules.filter)?;
    parse_all("--schemaless-topics", &options.schemaless_topics, whole_match)?;
    Ok(())
}

/// Whether the records of a topic have no schema ids, whatever they begin with.
///
/// # Errors
/// If the options have not passed `check_options`.
pub fn is_schemaless(options: &RouteOptions, topic: &TopicName) -> Result<bool, InvalidRule> {
    let topic = topic.as_str();
    // The records of Kafka and MirrorMaker 2 begin with a version number of two bytes.
    let is_internal = ["__consumer_offsets", "__transaction_state"].contains(&topic)
        || topic.starts_with("mm2-offset-syncs.")
        || topic.ends_with(".checkpoints.internal");
    let patterns = parse_all("--schemaless-topics", &options.schemaless_topics, whole_match)?;
    Ok(is_internal || patterns.iter().any(|pattern| pattern.is_match(topic.as_bytes())))
}

fn route_rules(options: &RouteOptions) -> Result<RecordRules, InvalidRule> {
    let ignored_ids = parse_all("--ignore-schema-id", &options.ignore_schema_id, |text| {
        text.parse().ok().filter(|id| *id > 0).ok_or_else(|| format!("give a number from 1 to {}", i32::MAX))
    })?;
    let schemas = match options.schemas {
        Schemas::None | Schemas::Check => SchemaRules::default(),
        Schemas::Copy => SchemaRules { keys: Some(IdMode::Keep), values: Some(IdMode::Keep), ignored_ids },
        Schemas::Translate => SchemaRules {
            keys: options.translate_keys.then_some(IdMode::Translate),
            values: Some(IdMode::Translate),
            ignored_ids,
        },
    };
    Ok(RecordRules { filter: options.record_filter(), schemas })
}
