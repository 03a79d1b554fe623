//! Formats of property values, and their translation for librdkafka.

use super::{brokers, ciphers};

/// The format of a value.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Anything.
    Text,
    /// Broker addresses.
    Brokers,
    /// TLS cipher suites.
    Ciphers,
    /// A whole number. A value outside these limits is replaced by the nearest limit.
    Within(u64, u64),
    /// Like `Within`, from 0. Java's -1 ("none" or "system default") becomes librdkafka's 0.
    UpTo(u64),
    /// A compression level; -1 is the default of the codec. Limited as in `Within`.
    Level,
    /// `true` or `false`.
    Switch,
    /// One of these values.
    OneOf(&'static [&'static str]),
    /// Some of these values, separated by commas.
    ListOf(&'static [&'static str]),
    /// One of the first names. The second is librdkafka's name for it.
    Renamed(&'static [(&'static str, &'static str)]),
}

/// librdkafka's bounds of `compression.level`.
const LEVELS: (i64, i64) = (-1, 12);

const NO_NUMBER: &str = "must be a whole number";

impl Kind {
    /// The value for librdkafka, or a description of valid values.
    pub(super) fn check(self, value: &str) -> Result<String, String> {
        match (self, value) {
            (Self::Text, _) => Ok(value.to_owned()),
            (Self::Brokers, "") => Ok(String::new()),
            (Self::Brokers, _) => brokers::normalized(value),
            (Self::Ciphers, _) => ciphers::openssl_names(value),
            (Self::UpTo(_), "-1") => Ok("0".to_owned()),
            (Self::Level, _) => match value.parse::<i64>() {
                Ok(level) => Ok(level.clamp(LEVELS.0, LEVELS.1).to_string()),
                Err(_) => Err(NO_NUMBER.to_owned()),
            },
            (Self::UpTo(max), _) => Self::Within(0, max).check(value),
            (Self::Within(min, max), _) => match value.parse::<u64>() {
                Ok(number) => Ok(number.clamp(min, max).to_string()),
                Err(_) => Err(NO_NUMBER.to_owned()),
            },
            (Self::Switch, _) => Self::OneOf(&["true", "false"]).check(value),
            (Self::OneOf(values), _) => found(values.iter().map(|name| (*name, *name)), value),
            (Self::ListOf(values), _) => {
                let items = value.split(',').map(|item| Self::OneOf(values).check(item.trim()));
                Ok(items.collect::<Result<Vec<_>, _>>()?.join(","))
            }
            (Self::Renamed(pairs), _) => found(pairs.iter().copied(), value),
        }
    }
}

/// Translates a name. Upper and lower case are the same.
fn found(pairs: impl Iterator<Item = (&'static str, &'static str)> + Clone, name: &str) -> Result<String, String> {
    let found = pairs.clone().find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, meant)| meant.to_owned()).ok_or_else(|| {
        let mut meant: Vec<&str> = Vec::new();
        for (_, name) in pairs {
            if !meant.contains(&name) {
                meant.push(name);
            }
        }
        format!("must be one of {}", meant.join(", "))
    })
}
