//! The options of `common::route_options` as flags, as keys of TOML and JSON, and as lines of `route describe`.

use clap::builder::{PossibleValuesParser, TypedValueParser, ValueParser};
use clap::{Arg, ArgMatches, Command};
use common::route_options::{GivenOptions, Kind, OPTIONS, OnDelete, RouteOption, RouteOptions, Value};
use jiff::SignedDuration;
use proto::v1;
use serde::Serializer;
use serde::de::Error;

use super::values::{long_duration, rate};

/// The flags that `route add`, `route update` and `route plan` have in common.
pub struct OptionArgs(GivenOptions);

impl OptionArgs {
    /// `None` if no flag is given.
    pub fn given(self) -> Option<v1::RouteOptions> {
        (self.0 != GivenOptions::default()).then(|| self.0.into())
    }
}

impl clap::Args for OptionArgs {
    fn augment_args(command: Command) -> Command {
        command.args(OPTIONS.iter().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for OptionArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut args = Self(GivenOptions::default());
        args.update_from_arg_matches(matches).map(|()| args)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for option in OPTIONS {
            if let Some(value) = matches.get_one(option.name) {
                (option.set)(&mut self.0, *value);
            }
        }
        Ok(())
    }
}

fn flag(option: &RouteOption) -> Arg {
    let (value_name, parser): (String, ValueParser) = match option.kind {
        Kind::Switch => {
            let parser = PossibleValuesParser::new(["on", "off"]).map(|text| Value::Switch(text == "on"));
            ("on|off".to_owned(), parser.into())
        }
        Kind::Choice(names) => {
            (names.join("|"), PossibleValuesParser::new(names).try_map(move |text| choose(names, &text)).into())
        }
        Kind::Time => ("TIME".to_owned(), long_duration.map(Value::Time).into()),
        Kind::Rate => ("SIZE|none".to_owned(), rate.map(Value::Rate).into()),
    };
    // Clap takes only static names.
    Arg::new(option.name)
        .long(&*option.key().leak())
        .value_name(&*value_name.leak())
        .value_parser(parser)
        .hide_possible_values(true)
        .help(format!("{} [default: {}]", option.help, text(option.default_value())))
}

/// Parses the value of an option's key in a file.
pub fn from_toml(option: &RouteOption, value: toml::Value) -> Result<Value, toml::de::Error> {
    let parse = |value: toml::Value, parse: fn(&str) -> Result<Value, String>| {
        let text: String = value.try_into()?;
        parse(&text).map_err(|why| Error::custom(format!("{} {text:?}: {why}", option.key())))
    };
    match option.kind {
        Kind::Switch => value.try_into().map(Value::Switch),
        Kind::Choice(names) => choose(names, &value.try_into::<String>()?),
        Kind::Time => parse(value, |text| long_duration(text).map(Value::Time)),
        Kind::Rate => parse(value, |text| rate(text).map(Value::Rate)),
    }
}

fn choose(names: &'static [&'static str], text: &str) -> Result<Value, toml::de::Error> {
    let name = names.iter().copied().find(|name| *name == text);
    name.map(Value::Choice).ok_or_else(|| Error::unknown_variant(text, names))
}

/// A value as TOML and JSON have it.
pub fn to_toml(value: Value) -> toml::Value {
    match value {
        Value::Switch(is_on) => is_on.into(),
        other => text(other).into(),
    }
}

/// A value as its flag takes it.
fn text(value: Value) -> String {
    match value {
        Value::Time(time) => format!("{:#}", SignedDuration::try_from(time).unwrap_or(SignedDuration::MAX)),
        other => other.to_string(),
    }
}

/// Writes all options as fields of JSON output.
pub fn json_fields<S: Serializer>(options: &RouteOptions, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(options.values().map(|(option, value)| (option.name, to_toml(value))))
}

/// Writes the options that do not have their defaults as keys of a file.
pub fn toml_keys<S: Serializer>(options: &RouteOptions, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(options.changed().map(|(option, value)| (option.key(), to_toml(value))))
}

/// The lines for `route describe`.
pub fn lines(options: RouteOptions) -> Vec<(&'static str, String)> {
    let line = |option: &RouteOption, value| match option.name {
        "on_delete" if options.on_delete != OnDelete::Stop => {
            format!("{value}, after {}", text(Value::Time(options.on_delete_after)))
        }
        _ => text(value),
    };
    options.values().filter_map(|(option, value)| Some((option.label?, line(option, value)))).collect()
}
