//! The value of `--replication-factor`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Kafka's requests have a signed field of 16 bits for it.
const FACTOR_MAX: u16 = i16::MAX as u16;

/// How many replicas a new target topic gets.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplicationFactor {
    /// Those of the source topic as far as the target has brokers, and at least the target's default.
    Auto,
    Source,
    /// The default of the target's brokers.
    Target,
    Exactly(u16),
}

impl FromStr for ReplicationFactor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match (text, text.parse()) {
            ("auto", _) => Ok(Self::Auto),
            ("source", _) => Ok(Self::Source),
            ("target", _) => Ok(Self::Target),
            (_, Ok(factor @ 1..=FACTOR_MAX)) => Ok(Self::Exactly(factor)),
            _ => Err(format!("give a number from 1 to {FACTOR_MAX}, source, target or auto")),
        }
    }
}

impl fmt::Display for ReplicationFactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Auto => f.write_str("auto"),
            Self::Source => f.write_str("source"),
            Self::Target => f.write_str("target"),
            Self::Exactly(factor) => write!(f, "{factor}"),
        }
    }
}
