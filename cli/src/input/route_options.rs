//! The values of `common::route_options` as text, in TOML and JSON, and as lines of `route describe`.

use common::ids::PoolName;
use common::offsets::StartPosition;
use common::protection::Protection;
use common::route_options::{Heading, Kind, OnDelete, RouteOption, RouteSpec, Value};
use jiff::SignedDuration;
use serde::Serializer;
use serde::de::Error;

use super::start;
use super::values::{long_duration, rate};
use crate::output::units;

/// Parses one value of a flag.
pub fn parse(kind: Kind, text: &str) -> Result<Value, String> {
    match kind {
        Kind::Switch => choose(&["on", "off"], text).map(|name| Value::Switch(name == "on")),
        Kind::Choice(names) => choose(names, text).map(Value::Choice),
        Kind::Time => long_duration(text).map(Value::Time),
        Kind::Rate => rate(text).map(Value::Rate),
        Kind::Text => Ok(Value::Text(text.to_owned())),
        Kind::Patterns => Ok(Value::Patterns(vec![text.to_owned()])),
        Kind::Pool => PoolName::new(text).map(Value::Pool).map_err(|error| error.to_string()),
        Kind::Replicas => text.parse().map(Value::Replicas),
        Kind::Start => {
            StartPosition::try_from(start::parse(text)?).map(Value::Start).map_err(|error| error.to_string())
        }
    }
}

fn choose(names: &[&'static str], text: &str) -> Result<&'static str, String> {
    let name = names.iter().copied().find(|name| *name == text);
    name.ok_or_else(|| format!("unknown variant `{text}`, expected one of `{}`", names.join("`, `")))
}

/// Parses the value of an option's key in a file.
pub fn from_toml(option: &RouteOption, value: toml::Value) -> Result<Value, toml::de::Error> {
    match option.kind {
        Kind::Switch => value.try_into().map(Value::Switch),
        Kind::Patterns => value.try_into().map(Value::Patterns),
        // The errors of these kinds contain the value.
        Kind::Choice(_) | Kind::Pool => parse(option.kind, &value.try_into::<String>()?).map_err(Error::custom),
        Kind::Time | Kind::Rate | Kind::Text | Kind::Start | Kind::Replicas => {
            let text: String = match value {
                toml::Value::Integer(number) if option.kind == Kind::Replicas => number.to_string(),
                other => other.try_into()?,
            };
            parse(option.kind, &text).map_err(|why| Error::custom(format!("{} {text:?}: {why}", option.key())))
        }
    }
}

/// A value as TOML and JSON have it.
pub fn to_toml(value: Value) -> toml::Value {
    match value {
        Value::Switch(is_on) => is_on.into(),
        Value::Patterns(patterns) => patterns.into(),
        other => to_text(other).into(),
    }
}

/// A value as the help and `route describe` show it.
pub fn to_text(value: Value) -> String {
    match value {
        Value::Time(time) => format!("{:#}", SignedDuration::try_from(time).unwrap_or(SignedDuration::MAX)),
        Value::Patterns(patterns) => units::names(&patterns),
        Value::Start(position) => start::shown(Some(&position.into())),
        other => other.to_string(),
    }
}

/// Writes the options as fields of JSON output. A text that is not set is `null`.
pub fn json_fields<S: Serializer>(spec: &RouteSpec, serializer: S) -> Result<S::Ok, S::Error> {
    let fields = spec.values().filter(|(option, _)| option.is_in_json).map(|(option, value)| match value {
        Value::Text(text) if text.is_empty() => (option.name, None),
        value => (option.name, Some(to_toml(value))),
    });
    serializer.collect_map(fields)
}

/// An option in `route describe`.
pub struct Line {
    pub option: &'static RouteOption,
    pub label: &'static str,
    pub text: String,
    pub is_default: bool,
}

/// Most routes have no filter and no schemas, so those appear only if they are set.
pub fn lines(spec: &RouteSpec, chosen: &[String], declined: &[String]) -> Vec<Line> {
    let mut lines = Vec::new();
    for (option, value) in spec.values() {
        let Some(label) = option.label else { continue };
        let is_default = value == option.default_value() && !declined.contains(&option.key());
        if matches!(option.heading, Heading::Records | Heading::Schemas) && is_default {
            continue;
        }
        let is_chosen = chosen.contains(&option.key());
        let mut text = match option.protection() {
            Some(Protection::Groups) if is_chosen => "all that read its topics".to_owned(),
            Some(Protection::Groups) if spec.groups.is_empty() => "none".to_owned(),
            Some(Protection::Schemas) if is_chosen => format!("{value}, because the registries differ"),
            _ => to_text(value),
        };
        if option.name == "on_delete" && spec.options.on_delete != OnDelete::Stop {
            text = format!("{text}, after {}", to_text(Value::Time(spec.options.on_delete_after)));
        }
        lines.push(Line { option, label, text, is_default });
    }
    lines
}
