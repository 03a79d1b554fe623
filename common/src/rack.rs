//! The rack of a broker or a worker. In a cloud, that is its zone.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::ids::{InvalidName, NAME_LENGTH_MAX};

/// A value of `broker.rack`. Kafka has no rule for it, so names such as `/eu/1a` are valid too.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Rack(Arc<str>);

impl Rack {
    /// Validates and creates a name. It becomes a client property, in which `$` would begin a reference.
    pub fn new(value: impl AsRef<str>) -> Result<Self, InvalidName> {
        let value = value.as_ref();
        let has_illegal = value.chars().any(|c| c.is_control() || c == '$');
        if value.is_empty() || value.len() > NAME_LENGTH_MAX || value.trim() != value || has_illegal {
            let rule = "1 to 249 bytes without '$', control characters, or spaces at either end";
            return Err(InvalidName { kind: "rack", value: value.to_owned(), rule });
        }
        Ok(Self(value.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Rack {
    type Err = InvalidName;

    fn from_str(value: &str) -> Result<Self, InvalidName> {
        Self::new(value)
    }
}

impl fmt::Display for Rack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_racks_of_brokers_are_valid_and_unexpanded_variables_are_not() {
        for valid in ["use1-az1", "/eu/1a", "DC 1:R2", "0"] {
            assert_eq!(Rack::new(valid).unwrap().as_str(), valid);
        }
        for invalid in ["", "a ", "a\nb", "${env:ZONE}", "$(ZONE)", &"x".repeat(250)] {
            assert!(Rack::new(invalid).is_err(), "{invalid:?}");
        }
    }
}
